//! The episodes of a plan: listed in its file, or packed from themes for this target.

use super::faults::{Episodes, FaultPolicy, FaultSource, Faults};
use super::size::sizes;
use super::themes::{self, THEMES, with_built_in_themes};
use super::variation::settings_of;
use super::{ClosingSteps, DiskSetting, Draft, Plan, PlanError};
use crate::config::span::Span;
use crate::target::Target;
use crate::target::system::{Description, External};
use ordeal_checker::render::counted;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::disk::DiskBackendPreference;
use ordeal_nemesis::internal::{
    Budget, ClusterModel, Demand, Episode, FaultPlan, FaultSpec, Forecast, Packed, Round, Subject,
    Theme, estimate, extension_factor, pack, seeds_of_cycle,
};
use ordeal_nemesis::network::BackendPreference;
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::internal::declared_names;
use ordeal_workloads::internal::mix_of_all;
use ordeal_workloads::{Mix, WorkloadName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The limit on the main phase of a run that finishes its episodes.
pub(super) const TIME_MAX: Span = Span::from_secs(20 * 60);
/// The fewest themes of which each can take less than a quarter of a run.
const SHARING_THEMES_MIN: usize = 5;

impl Draft {
    /// Takes the keys of episodes as they are written.
    pub(super) fn take_episodes(&mut self, model: &ClusterModel) -> Result<Episodes, PlanError> {
        // A stored plan no longer needs its themes, which an earlier release checked less strictly.
        if self.episode.is_none() {
            for theme in self.theme.iter().flatten() {
                themes::check(theme, model)?;
            }
        }
        let fills_time_by_default = self.time.is_some() && self.episode.is_none();
        Ok(Episodes {
            fills_time: Some(self.fills_time.unwrap_or(fills_time_by_default)),
            is_limited: false,
            must_fail_over: self.must_fail_over,
            availability: self.availability,
            omitted_themes: self.omitted_themes.take().unwrap_or_default(),
            themes: self.theme.take().unwrap_or_default(),
            list: self.episode.take().unwrap_or_default(),
            possible: FaultPlan::default(),
        })
    }

    /// Returns true if the draft leaves the choice of its faults to the default themes.
    pub(super) fn has_default_faults(&self) -> bool {
        let is_mixed = self
            .nemesis
            .as_deref()
            .is_none_or(|name| name == Nemesis::Mixed.name());
        let is_timed = self.fault_duration.is_some() || self.fault_interval.is_some();
        is_mixed && !is_timed && !self.lists_faults()
    }

    /// Returns the policy of the faults that the plan will have, on which its defaults depend.
    pub(super) fn fault_policy(&self, model: &ClusterModel) -> FaultPolicy {
        if self.scenario.is_some() {
            FaultPolicy::SCENARIO
        } else if self.has_episodes(model) {
            FaultPolicy::EPISODES
        } else {
            FaultPolicy::SCHEDULE
        }
    }

    /// Returns true if the plan will consist of episodes.
    pub(super) fn has_episodes(&self, model: &ClusterModel) -> bool {
        let own = self.theme.iter().flatten().map(|theme| theme.name.as_str());
        let themes = Vec::from_iter(own.chain(THEMES.iter().map(|(name, _)| *name)));
        let mut names = self
            .nemesis
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::trim);
        let is_theme = |name| themes.contains(&name) && !declared_names(model).contains(&name);
        // Without fault commands, an external cluster gets only its own faults by default.
        let mut external = self.system.iter().flat_map(|system| &system.external);
        let uses_default_themes = self.has_default_faults() && external.all(External::has_commands);
        let names_a_theme = !self.lists_faults() && names.any(is_theme);
        let lists_episodes = self.episode.as_ref().is_some_and(|list| !list.is_empty());
        lists_episodes || uses_default_themes || names_a_theme
    }

    /// Returns true if the draft has a schedule, a scenario or episodes.
    pub(super) fn lists_faults(&self) -> bool {
        self.fault.is_some() || self.scenario.is_some() || self.episode.is_some()
    }
}

impl Plan {
    /// Returns the user's `own` and the built-in themes that the nemesis selects, most valuable
    /// first.
    ///
    /// # Errors
    /// If it names themes together with other faults, or with a timing of faults.
    pub(super) fn selected_themes(&self, own: &[Theme]) -> Result<Vec<Theme>, PlanError> {
        let model = self.model();
        let is_default =
            self.injection.nemesis == Nemesis::Mixed && !self.injection.timing.is_custom();
        let names = Vec::from_iter(self.injection.nemesis.declared().iter().map(String::as_str));
        let (fault_names, theme_names): (Vec<_>, Vec<_>) = names
            .into_iter()
            .partition(|name| declared_names(&model).contains(name));
        if !is_default && theme_names.is_empty() {
            return Ok(Vec::new());
        }
        let has_only_themes =
            fault_names.is_empty() && self.injection.nemesis.members() == [Nemesis::None];
        if !is_default && (!has_only_themes || self.injection.timing.is_custom()) {
            return Err(PlanError::Invalid(format!(
                "the theme {} sets its own faults and their timing; use it with other themes only, \
                 and without --fault-duration or --fault-interval",
                theme_names[0]
            )));
        }
        let mut all = with_built_in_themes(own);
        all.retain(|theme| is_default || theme_names.contains(&theme.name.as_str()));

        // Most targets report no events, and their runs have no reason to mention those themes.
        if is_default && self.reporting_nodes().is_empty() {
            all.retain(|theme| !theme.is_for_events());
        }
        all.retain(|theme| !is_default || theme.concerns(&model));
        Ok(all)
    }

    /// Returns the episodes of `themes` that suit the target and the `budget`.
    pub(super) fn pack_within(
        &self,
        budget: Budget,
        themes: &[Theme],
        target: &dyn Target,
    ) -> Packed {
        let mut model = self.model();
        model.admin = target.orders(&self.cluster.node_flags);
        for role in &mut model.topology.roles {
            role.reports_leader &= target.tells_leader();
        }
        // The weights of a mix that the user wrote stay as they are.
        let served = target.serves_with(&self.cluster.node_flags);
        let mix = self
            .clients
            .mix
            .iter()
            .filter(|mix| **mix == mix_of_all(&served));
        let subject = Subject {
            model: &model,
            groups: self.active_groups(&model),
            workloads: mix.flat_map(Mix::parts).map(WorkloadName::as_str).collect(),
            settings: seeds_of_cycle(self.seed)
                .map(|seed| settings_of(target, seed))
                .collect(),
            has_failover: self.gets_new_leaders(),
            // A custom binary may detect less corruption than the target's own node.
            detects_corruption: target.distrusts_disks() && self.cluster.node_binary.is_none(),
            may_exit_when_removed: self
                .cluster
                .system
                .as_ref()
                .is_some_and(Description::has_join),
            obstacle: &|fault, group| self.obstacle(fault, &model, group, target),
        };
        pack(themes, &subject, budget, self.seed)
    }

    /// Returns new episodes of `themes`, with the other settings as they are `written`.
    pub(super) fn pack(
        &self,
        themes: &[Theme],
        written: Episodes,
        target: &dyn Target,
    ) -> Result<Faults, PlanError> {
        let budget = Budget {
            time: written.fills_time().then_some(self.phases.time.0),
            is_limited: written.is_limited,
            is_named: self.injection.nemesis != Nemesis::Mixed,
            election: target.times().elect,
            restart: target.times().serve,
        };
        let mut packed = self.pack_within(budget, themes, target);
        let needs_every_theme = budget.is_named || packed.episodes.is_empty();
        if needs_every_theme && let Some((theme, reason)) = packed.omitted.first_key_value() {
            let target = &self.cluster.target;
            return Err(PlanError::Invalid(format!(
                "theme {theme} does not apply to target {target}: {reason}; choose another \
                 --nemesis"
            )));
        }
        if self.phases.crash_first_start {
            packed.episodes.insert(0, first_crash());
        }

        let shows_failover = target.tells_leader() && !self.data_groups_with_failover().is_empty();
        let must_fail_over = written.must_fail_over.or(shows_failover.then_some(true));
        let episodes = Episodes {
            must_fail_over: must_fail_over.filter(|_| !budget.is_named),
            omitted_themes: packed.omitted,
            availability: written.availability.or(self.promised_availability(target)),
            list: packed.episodes,
            ..written
        };
        episodes.checked(self)
    }

    /// Generates the default episodes again, for a run that has a limit and may not finish them.
    ///
    /// # Errors
    /// As for their first generation.
    pub(crate) fn pack_for_limit(&mut self, target: &dyn Target) -> Result<(), PlanError> {
        if let Faults::Episodes(episodes) = &self.faults
            && self.injection.nemesis == Nemesis::Mixed
        {
            let themes = self.selected_themes(&episodes.themes)?;
            let settings = Episodes {
                is_limited: true,
                ..episodes.clone()
            };
            self.faults = self.pack(&themes, settings, target)?;
        }
        Ok(())
    }

    fn promised_availability(&self, target: &dyn Target) -> Option<Demand> {
        if self.cluster.node_binary.is_some() || !self.capabilities().has_history {
            return None;
        }
        target.demand(&self.cluster.node_flags)
    }

    /// Returns the reason why the target or the requested backends rule out `fault` in `group`.
    pub(super) fn obstacle(
        &self,
        fault: &FaultSpec,
        model: &ClusterModel,
        group: &str,
        target: &dyn Target,
    ) -> Option<String> {
        if let Some(kind) = fault.admin_kind() {
            if !model.admin.contains(&kind) || group != model.topology.admin_group() {
                return Some(format!("the admin command `{kind}` is not declared"));
            }
            let is_one_by_one = |system: &Description| !system.admin.changes_members_at_once();
            if fault.changes_members_at_once()
                && self.cluster.system.as_ref().is_some_and(is_one_by_one)
            {
                return Some("the admin operation `change_members` is not declared".to_owned());
            }
            if fault.changes_members_at_once()
                && !target.changes_members_at_once(&self.cluster.node_flags)
            {
                return Some("the node flags allow only changes of one voter".to_owned());
            }
        } else if fault.needs_switch() && self.backends.network == BackendPreference::Iptables {
            return Some("it needs `--network switch`".to_owned());
        }
        let is_simulated = match self.backends.disk {
            DiskSetting::Backend(backend) => backend != DiskBackendPreference::Seccomp,
            _ => false,
        };
        if self.backends.disk.lacks(fault) || !is_simulated && fault.watches_disk() {
            return Some("it needs the simulated disk".to_owned());
        }
        let mut classes = fault.needed_classes().into_iter();
        let exclusion_reason = |class: FaultClass| {
            let is_unsupported = self.unsupported_in(group).contains(&class);
            let reason = self.injection.excluded_faults.get(&class).cloned();
            let reason = reason.or_else(|| target.without().remove(&class));
            reason.or(is_unsupported.then(|| format!("{group} does not support {class} faults")))
        };
        classes
            .find_map(exclusion_reason)
            .or_else(|| self.lack_of_events(fault, group))
            .or_else(|| self.site_obstacle(fault))
    }

    /// Replaces the episodes by `list`.
    ///
    /// # Errors
    /// If a step is invalid, or if a correct cluster might not survive the faults.
    fn set_episodes(&mut self, list: Vec<Episode>) -> Result<(), PlanError> {
        if let Faults::Episodes(episodes) = &self.faults {
            let edited = Episodes {
                list,
                must_fail_over: None,
                ..episodes.clone()
            };
            self.faults = edited.checked(self)?;
        }
        Ok(())
    }

    /// Returns the plan with only the episode `number`, counted from 1.
    pub(crate) fn with_only_episode(&self, number: usize) -> Option<Plan> {
        let mut plan = self.clone();
        let episode = self.faults.episodes().get(number.checked_sub(1)?)?.clone();
        plan.phases.crash_first_start &= number == 1;
        plan.phases.time = plan.phases.time.max(TIME_MAX);
        let alone = Episodes {
            fills_time: Some(false),
            must_fail_over: None,
            omitted_themes: BTreeMap::new(),
            list: vec![episode],
            ..self.faults.keys().episodes
        };
        plan.faults = alone.checked(&plan).ok()?;
        Some(plan)
    }

    /// Returns the plan whose clients run for `time` without any fault.
    pub(crate) fn without_faults(&self, time: Span) -> Plan {
        let mut plan = self.clone();
        plan.faults = Faults::Schedule(FaultPlan::default());
        plan.injection.nemesis = Nemesis::None.into();
        plan.phases.crash_first_start = false;
        plan.phases.closing = ClosingSteps::default();
        plan.phases.time = time;
        plan
    }

    /// Returns the plan with the episodes of `list`, or `None` if they are invalid.
    pub(crate) fn with_episodes(&self, list: Vec<Episode>) -> Option<Plan> {
        let mut plan = self.clone();
        plan.set_episodes(list).ok().map(|()| plan)
    }

    /// Keeps the rounds that `keep` accepts, given each round and its index in the whole plan.
    ///
    /// # Errors
    /// If a remaining round depends on a removed one.
    pub(crate) fn retain_rounds(
        &mut self,
        mut keep: impl FnMut(usize, &Round) -> bool,
    ) -> Result<(), PlanError> {
        let mut list = self.faults.episodes().to_vec();
        let mut indexes = 0..;
        for episode in &mut list {
            episode
                .rounds
                .retain(|round| keep(indexes.next().unwrap_or(0), round));
        }
        list.retain(|episode| !episode.rounds.is_empty());
        self.set_episodes(list)
    }

    /// Returns each setting that seeds vary, and whether this plan has it.
    pub(crate) fn settings(&self, target: &dyn Target) -> BTreeMap<String, bool> {
        let sizes = target.sizes().into_iter().flat_map(|range| sizes(&range));
        let size = |count| {
            (
                counted(count, "node"),
                count == u32::from(self.cluster.nodes),
            )
        };
        let mut settings = BTreeMap::from_iter(sizes.map(size));
        for mut flags in target.variations() {
            // The flags are alternatives, and an empty one stands for passing none of them.
            let is_optional = flags.contains(&String::new());
            flags.retain(|flag| !flag.is_empty());
            flags.dedup();
            let has = |flag: &String| self.cluster.node_flags.contains(flag);
            let absence = (
                format!("without {}", flags.join(" or ")),
                !flags.iter().any(has),
            );
            settings.extend(is_optional.then_some(absence));
            settings.extend(flags.iter().map(|flag| (flag.clone(), has(flag))));
        }
        settings
    }

    /// Returns the time that the episodes take on a typical system with the target's timeouts.
    pub(super) fn estimate(&self) -> Duration {
        let episodes = self.faults.episodes();
        self.estimate_of(episodes) * extension_factor(episodes)
    }

    fn estimate_of(&self, episodes: &[Episode]) -> Duration {
        let times = self
            .cluster
            .system
            .as_ref()
            .map(Description::times)
            .unwrap_or_default();
        estimate(episodes, times.elect, times.serve)
    }

    /// Returns the first forecast of the episodes. Only those of a default run share its time.
    pub(crate) fn forecast(&self) -> Forecast {
        let episodes = self.faults.episodes();
        let themes = BTreeSet::from_iter(episodes.iter().map(|episode| &episode.theme));
        let has_shares =
            self.injection.nemesis == Nemesis::Mixed && themes.len() >= SHARING_THEMES_MIN;

        let estimates = episodes.chunks(1).map(|episode| self.estimate_of(episode));
        Forecast::new(estimates.collect(), has_shares)
    }
}

/// Returns the episode that `--crash-first-start` adds.
fn first_crash() -> Episode {
    let steps = ["inject power-loss all", "wait 1s", "heal all", "wait ok 1"];
    Episode {
        theme: "first-start".to_owned(),
        required: true,
        rounds: vec![Round::of(
            steps
                .map(|line| line.parse().expect("the steps are valid"))
                .into(),
        )],
        ..Episode::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::Targets;
    use crate::tests::plan;
    use std::collections::BTreeSet;

    fn themes_of_raft() -> impl Iterator<Item = &'static str> {
        let others = [
            "partial-writes",
            "refused-writes",
            "stale-replicas",
            "interrupted-moves",
        ];
        THEMES
            .iter()
            .map(|(name, _)| *name)
            .filter(move |name| !others.contains(name))
    }

    #[test]
    fn every_theme_applies_to_the_bundled_node() {
        for text in ["nodes = 3", "nodes = 5"] {
            let episodes = plan(&format!("{text}; node_flags = []"))
                .unwrap()
                .faults
                .keys()
                .episodes;
            assert_eq!(episodes.omitted_themes, BTreeMap::new(), "{text}");
            assert!(themes_of_raft().eq(episodes.names()), "{text}");
        }
    }

    #[test]
    fn theme_that_needs_the_switch_is_omitted_under_iptables() {
        let own = "[[theme]]; name = 'a'; summary = 'a'; rounds = 1; steps = ['inject hold n1: 1']";
        assert!(!plan(own).unwrap().faults.omitted_themes().contains_key("a"));
        let limited = plan(&format!("network = 'iptables'; {own}")).unwrap();
        assert!(limited.faults.omitted_themes()["a"].contains("--network switch"));
        let faults = limited.possible_faults().into_owned().faults;
        assert!(!faults.iter().any(|planned| planned.fault.needs_switch()));
        let error = plan(&format!("network = 'iptables'; nemesis = 'a'; {own}")).unwrap_err();
        assert!(error.to_string().contains("--network switch"), "{error}");
    }

    #[test]
    fn change_of_several_voters_is_planned_only_if_supported() {
        for (target, expected) in [
            ("node_flags = []", true),
            ("node_flags = ['--conf-change=single']", false),
            ("target = 'etcd'", false),
        ] {
            let plan = plan(&format!("{target}; nemesis = 'returning-leader,terms'"));
            let text = plan.unwrap().to_toml();
            assert_eq!(text.contains("inject shrink"), expected, "{target}");
            assert_eq!(text.contains("\"propose\""), expected, "{target}");
            assert!(text.contains("\"remove\""), "{target}");
            let has_join = target.contains("etcd");
            assert_eq!(text.contains("remove-several"), !has_join, "{target}");
        }
    }

    #[test]
    fn availability_is_demanded_only_if_declared() {
        for (text, expected) in [
            ("", true),
            ("target = 'etcd'", true),
            ("target = 'redis'", false),
            ("node_binary = '/bin/sh'", false),
        ] {
            let demand = plan(text).unwrap().faults.availability();
            assert_eq!(demand.is_some(), expected, "{text}");
        }
    }

    #[test]
    fn damage_cannot_be_repeated_among_other_episodes() {
        let text = plan("seed = 1").unwrap().to_toml();
        let error = plan(&text.replace("fills_time = false", "fills_time = true")).unwrap_err();
        assert!(error.to_string().contains("without --time"), "{error}");
    }

    #[test]
    fn each_episode_makes_a_plan_of_its_own() {
        let whole = plan("").unwrap();
        for (number, episode) in (1..).zip(whole.faults.episodes()) {
            let one = whole.with_only_episode(number).unwrap();
            assert_eq!(one.faults.episodes(), std::slice::from_ref(episode));
            assert_eq!(plan(&one.to_toml()).unwrap().faults, one.faults);
        }
    }

    /// Returns the plan `text` as a run with a limit has it.
    fn limited(text: &str) -> Plan {
        let mut plan = plan(text).unwrap();
        let target = plan.resolve_target(&Targets::default()).target;
        plan.pack_for_limit(&*target).unwrap();
        plan
    }

    #[test]
    fn consecutive_short_runs_begin_with_every_theme() {
        let first = |plan: Plan| plan.faults.episodes()[0].theme.clone();
        // This target has few themes, which keeps the test short.
        let keys = |seed| format!("target = 'postgres'; nodes = 3; seed = {seed}");
        let whole = plan(&keys(7)).unwrap();
        let episodes = whole.faults.episodes();
        let themes = BTreeSet::from_iter(episodes.iter().map(|episode| episode.theme.clone()));
        assert_eq!(episodes[0].theme, "blackout");
        let seeds = (7..).take(themes.len());

        let with_limit = seeds.clone().map(|seed| first(limited(&keys(seed))));
        assert_eq!(BTreeSet::from_iter(with_limit), themes);
        let timed = seeds.map(|seed| plan(&format!("{}; time = '5s'", keys(seed))).unwrap());
        assert_eq!(BTreeSet::from_iter(timed.map(first)), themes);
    }

    #[test]
    fn theme_that_must_come_last_has_no_turn_to_begin() {
        let seed = themes_of_raft().count();
        let plan = limited(&format!("nodes = 3; node_flags = []; seed = {seed}"));
        let names = plan.faults.keys().episodes;
        assert!(themes_of_raft().eq(names.names()));
    }

    #[test]
    fn limit_moves_one_episode_and_measures_an_election_for_it() {
        // These seeds select `leader-churn`, `blackout` and `lagging-node`.
        for (seed, needs_election) in [(1, false), (3, false), (6, true)] {
            let text = format!("target = 'etcd'; seed = {seed}");
            let mut usual = plan(&text).unwrap().faults.episodes().to_vec();
            let moved = usual.remove(seed - 1);
            let short = limited(&text);
            let (first, later) = short.faults.episodes().split_first().unwrap();
            assert_eq!((&first.rounds, later), (&moved.rounds, &*usual));

            let added = first.setup.strip_suffix(&*moved.setup).unwrap();
            let wait = "wait leader is not $old".parse().unwrap();
            assert_eq!(added.contains(&wait), needs_election, "{}", first.theme);
            let stored = plan(&short.to_toml()).unwrap();
            assert_eq!(stored.faults.episodes(), short.faults.episodes());
        }
    }

    #[test]
    fn limit_keeps_the_order_of_named_themes() {
        let text = "nemesis = 'leader-churn,blackout'; seed = 2";
        assert_eq!(limited(text), plan(text).unwrap());
    }

    #[test]
    fn default_run_deposes_a_leader_of_the_data_nodes() {
        for (target, group) in [("valkey", "data"), ("patroni", "db")] {
            for seed in 1..=4 {
                let plan = plan(&format!("target = '{target}'; seed = {seed}")).unwrap();
                let deposing = &plan.faults.episodes()[1];
                let steps = Vec::from_iter(deposing.steps().map(ToString::to_string));
                assert_eq!(steps[0], format!("let $old = $leader of {group}"));
                assert!(steps.iter().any(|step| step == "wait leader is not $old"));
            }
        }
    }

    #[test]
    fn only_a_whole_default_run_must_fail_over() {
        let must = |plan: &Plan| plan.faults.policy().requires_data_failover;
        for (text, expected) in [
            ("target = 'valkey'", true),
            ("target = 'mongodb-sharded'", true),
            ("target = 'galera'", false),
            ("target = 'postgres'", false),
            ("nodes = 1", false),
            ("node_flags = ['--replication=async']", false),
            ("nemesis = 'blackout'", false),
            ("must_fail_over = false", false),
        ] {
            assert_eq!(must(&plan(text).unwrap()), expected, "{text}");
        }

        let mut whole = plan("target = 'etcd'").unwrap();
        assert!(must(&plan(&whole.to_toml()).unwrap()));
        assert!(!must(&whole.with_only_episode(1).unwrap()));
        whole.retain_rounds(|index, _| index == 0).unwrap();
        assert!(!must(&whole));
    }

    #[test]
    fn most_default_plans_rotate_their_logs() {
        let rotates = |text: &str| {
            let flags = plan(text).unwrap().cluster.node_flags;
            flags
                .iter()
                .any(|flag| flag.starts_with("--log-file-bytes"))
        };
        let seeds = Vec::from_iter((1..=4).filter(|seed| rotates(&format!("seed = {seed}"))));
        assert_eq!(seeds.len(), 3);
        assert!(!rotates(&format!(
            "seed = {}; nemesis = 'memory'",
            seeds[0]
        )));
    }
}
