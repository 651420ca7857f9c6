//! Selects the themes of a plan, and packs them into episodes for its target.
//!
//! A *theme* describes a dangerous situation, with alternatives for different systems. *Packing*
//! turns each theme into an *episode*: rounds of concrete steps that the target supports and that
//! fit the time.

use crate::plan::Plan;
use crate::plan::error::PlanError;
use crate::plan::fault_support::FaultSupport;
use crate::plan::faults::Episodes;
use crate::plan::themes::{OPTIONAL_THEMES, with_built_in_themes};
use crate::plan::variation::settings_of;
use crate::target::Target;
use crate::target::system::Description;
use ordeal_nemesis::internal::{
    Budget, Demand, Episode, Packed, Round, Subject, Theme, deal, pack, seeds_of_cycle,
};
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::internal::declared_names;
use ordeal_workloads::WorkloadName;
use ordeal_workloads::internal::mix_of_all;

/// The packer of episodes for one target, under the settings of a plan.
pub(in crate::plan) struct EpisodePacker<'a> {
    plan: &'a Plan,
    target: &'a dyn Target,
}

impl<'a> EpisodePacker<'a> {
    pub(in crate::plan) fn new(plan: &'a Plan, target: &'a dyn Target) -> Self {
        EpisodePacker { plan, target }
    }

    /// Returns those of the user's `own` and of the built-in themes that the nemesis selects, most
    /// valuable first.
    ///
    /// # Errors
    /// If it names themes together with other faults, or with a timing of faults.
    pub(super) fn select_themes(&self, own: &[Theme]) -> Result<Vec<Theme>, PlanError> {
        let nemesis = &self.plan.injection.nemesis;
        let has_custom_timing = self.plan.injection.timing.is_custom();
        if *nemesis == Nemesis::Mixed && !has_custom_timing {
            return Ok(self.default_themes(own));
        }

        // A name that is not a built-in nemesis is a fault that `model` declares, or else a theme.
        let model = self.plan.cluster.model();
        let names = nemesis.declared().iter().map(String::as_str);
        let (fault_names, theme_names): (Vec<_>, Vec<_>) =
            names.partition(|name| declared_names(&model).contains(name));
        let Some(first_theme) = theme_names.first() else {
            return Ok(Vec::new());
        };

        let has_only_themes = fault_names.is_empty() && nemesis.members() == [Nemesis::None];
        if !has_only_themes || has_custom_timing {
            return Err(PlanError::Invalid(format!(
                "the theme {first_theme} sets its own faults and their timing; use it with other \
                 themes only, and without --fault-duration or --fault-interval"
            )));
        }

        let mut themes = with_built_in_themes(own);
        themes.retain(|theme| theme_names.contains(&theme.name.as_str()));
        Ok(themes)
    }

    /// Returns the themes of a default run.
    fn default_themes(&self, own: &[Theme]) -> Vec<Theme> {
        let mut themes = with_built_in_themes(own);
        themes.retain(|theme| own.contains(theme) || !OPTIONAL_THEMES.contains(&&*theme.name));

        // Some themes are only for targets that report protocol events. For other targets, they are
        // dropped here, so that the verdict does not list them as omitted.
        if self.plan.reporting_nodes().is_empty() {
            themes.retain(|theme| !theme.is_for_events());
        }
        let model = self.plan.cluster.model();
        themes.retain(|theme| theme.concerns(&model));
        themes
    }

    /// Returns the plan's new episodes of `themes`. They keep the settings in `keys`.
    ///
    /// # Errors
    /// If a theme that the user named does not apply to the target, or if no theme does.
    pub(super) fn episodes(&self, themes: &[Theme], keys: Episodes) -> Result<Episodes, PlanError> {
        let plan = self.plan;
        let is_named = plan.injection.nemesis != Nemesis::Mixed;
        let budget = Budget {
            time: keys.fills_time().then_some(plan.phases.time.0),
            is_limited: keys.is_limited,
            is_named,
            ..self.unlimited_budget()
        };
        let mut packed = self.pack(themes, budget, plan.seed);

        // A default run may omit a theme that does not apply, unless no theme is left. A theme that
        // the user named must not be omitted.
        let needs_every_theme = is_named || packed.episodes.is_empty();
        if needs_every_theme && let Some((theme, reason)) = packed.omitted.first_key_value() {
            let target = &plan.cluster.target;
            return Err(PlanError::Invalid(format!(
                "theme {theme} does not apply to target {target}: {reason}; choose another \
                 --nemesis"
            )));
        }
        if plan.phases.crash_first_start {
            packed.episodes.insert(0, first_crash());
        }

        // A default run must see the data nodes change their leader, if the target can show that.
        // Themes that the user named need not cause a failover.
        let shows_failover =
            self.target.tells_leader() && !plan.cluster.data_groups_with_failover().is_empty();
        let must_fail_over = if is_named {
            None
        } else {
            keys.must_fail_over.or(shows_failover.then_some(true))
        };
        let episodes = Episodes {
            must_fail_over,
            omitted_themes: packed.omitted,
            availability: keys.availability.or(self.promised_availability()),
            list: packed.episodes,
            ..keys
        };
        episodes.checked(&plan.cluster.model(), plan.injection.unsurvivable)
    }

    /// Packs one `theme` without a limit on its time. `seed` selects its random choices.
    pub(in crate::plan) fn pack_one(&self, theme: Theme, seed: u64) -> Packed {
        self.pack(&[theme], self.unlimited_budget(), seed)
    }

    fn unlimited_budget(&self) -> Budget {
        let times = self.target.times();
        Budget {
            time: None,
            is_limited: false,
            is_named: false,
            election: times.elect,
            restart: times.serve,
        }
    }

    /// Returns the episodes of `themes` that suit the target and the `budget`.
    fn pack(&self, themes: &[Theme], budget: Budget, seed: u64) -> Packed {
        self.with_subject(seed, |subject| pack(themes, subject, budget, seed))
    }

    /// Deals the plan's episodes to at most `count` clusters.
    pub(super) fn deal(&self, count: u16) -> Vec<Vec<Episode>> {
        let episodes = self.plan.faults.episodes();
        self.with_subject(self.plan.seed, |subject| {
            deal(episodes, count, subject, self.unlimited_budget())
        })
    }

    /// Calls `work` with the description of the target in a run with this `seed`.
    fn with_subject<T>(&self, seed: u64, work: impl FnOnce(&Subject<'_>) -> T) -> T {
        let cluster = &self.plan.cluster;
        let target = self.target;
        let mut support = FaultSupport::new(self.plan, target);
        for role in &mut support.model.topology.roles {
            role.reports_leader &= target.tells_leader();
        }

        let subject = Subject {
            model: &support.model,
            groups: cluster.active_groups(&support.model),
            workloads: self.focusable_workloads(),
            // The flags and the cluster size of this seed and of the seeds before it. The packer
            // prefers the combinations that those earlier runs have used least.
            settings: seeds_of_cycle(seed)
                .map(|seed| settings_of(target, seed))
                .collect(),
            has_failover: cluster.gets_new_leaders(),
            // A custom binary may detect less corruption than the target's own node.
            detects_corruption: target.distrusts_disks() && cluster.node_binary.is_none(),
            may_exit_when_removed: cluster.system.as_ref().is_some_and(Description::has_join),
            obstacle: &|fault, group| support.obstacle(fault, group),
        };
        work(&subject)
    }

    /// Returns the workloads on which an episode may focus. Only the default mix has any, because
    /// the weights of a mix that the user wrote must stay as they are.
    fn focusable_workloads(&self) -> Vec<&'static str> {
        let served = self.target.serves_with(&self.plan.cluster.node_flags);
        match &self.plan.clients.mix {
            Some(mix) if *mix == mix_of_all(&served) => {
                mix.parts().into_iter().map(WorkloadName::as_str).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the faults under which the target promises service, if the run can hold it to that.
    fn promised_availability(&self) -> Option<Demand> {
        let cluster = &self.plan.cluster;
        if cluster.node_binary.is_some() || !self.plan.capabilities().has_history {
            return None;
        }
        self.target.demand(&cluster.node_flags)
    }
}

/// Returns the episode that `--crash-first-start` adds.
fn first_crash() -> Episode {
    let lines = ["inject power-loss all", "wait 1s", "heal all", "wait ok 1"];
    let steps = lines.map(|line| line.parse().expect("the steps are valid"));
    Episode {
        theme: "first-start".to_owned(),
        required: true,
        rounds: vec![Round::of(steps.into())],
        ..Episode::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{FaultGenerator, THEMES, Variants};
    use crate::target::Targets;
    use crate::tests::plan;
    use ordeal_nemesis::internal::{EventKind, Trigger};
    use std::collections::{BTreeMap, BTreeSet};

    const EVENT_THEME: &str = "held-steps";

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
            .filter(move |name| !others.contains(name) && !OPTIONAL_THEMES.contains(name))
    }

    #[test]
    fn every_theme_applies_to_the_bundled_node() {
        for text in ["nodes = 3", "nodes = 5"] {
            let episodes = plan(&format!("{text}; node_flags = []"))
                .unwrap()
                .faults
                .episode_keys();
            assert_eq!(episodes.omitted_themes, BTreeMap::new(), "{text}");
            assert!(themes_of_raft().eq(episodes.names()), "{text}");
        }
    }

    /// Returns the condition, the way out and the task of each round of `busy-leader`.
    fn combinations(seed: u64) -> Vec<[usize; 3]> {
        let plan = plan(&format!("target = 'etcd'; nodes = 3; seed = {seed}")).unwrap();
        let mut episodes = plan.faults.episodes().iter();
        let episode = episodes.find(|it| it.theme == "busy-leader").unwrap();

        let combination = |round: &Round| {
            let text = String::from_iter(round.steps.iter().map(|step| format!("{step};")));
            let (before, after) = text.split_once("heal out;").unwrap();
            let first_of = |text: &str, alternatives: &[&[&str]]| {
                let is_there = |words: &&[&str]| words.iter().any(|word| text.contains(word));
                let position = alternatives.iter().position(is_there);
                position.unwrap_or(alternatives.len())
            };
            let read = "$old;read all at $old;wait serves";
            [
                first_of(before, &[&["clock"], &["as error"], &["reset"]]),
                first_of(
                    before,
                    &[&["pause", "slow-fsync"], &["stop"], &["kill", "power-loss"]],
                ),
                first_of(after, &[&["as crash"], &[read]]),
            ]
        };
        episode.rounds.iter().map(combination).collect()
    }

    #[test]
    fn run_has_every_pair_and_a_campaign_every_combination() {
        let mut of_campaign = BTreeSet::new();
        for seed in 1..=24 {
            let rounds = combinations(seed);
            let pairs = [(0, 1), (0, 2), (1, 2)].map(|(first, second)| {
                BTreeSet::from_iter(rounds.iter().map(|it| (it[first], it[second]))).len()
            });
            assert_eq!(pairs, [4 * 4, 4 * 3, 4 * 3], "seed {seed}");
            of_campaign.extend(rounds);
        }
        assert_eq!(of_campaign.len(), 4 * 4 * 3);
    }

    #[test]
    fn theme_that_others_cover_runs_only_by_its_name() {
        let default = plan("nodes = 3").unwrap().faults.episode_keys();
        for name in OPTIONAL_THEMES {
            assert!(!default.names().contains(&name));
            let named = plan(&format!("nodes = 3; nemesis = '{name}'")).unwrap();
            assert_eq!(named.faults.episodes()[0].theme, name);
        }
    }

    #[test]
    fn clusters_share_every_round_once_and_evenly() {
        let whole = plan("nodes = 3; seed = 1").unwrap();
        let target = whole.resolve_target(&Targets::default()).target;
        let rounds = |episodes: &[Episode]| {
            let rounds = episodes.iter().flat_map(|episode| &episode.rounds);
            let mut texts = Vec::from_iter(rounds.map(|round| format!("{round:?}")));
            texts.sort();
            texts
        };

        let shares = Vec::from_iter((0..4).map(|index| {
            let mut share = whole.clone();
            FaultGenerator::new(&mut share, &*target)
                .keep_share(index, 4)
                .unwrap();
            share
        }));
        let episodes = shares.iter().flat_map(|share| share.faults.episodes());
        let episodes = Vec::from_iter(episodes.cloned());
        assert_eq!(rounds(&episodes), rounds(whole.faults.episodes()));

        let steps = |plan: &Plan| {
            plan.faults
                .episodes()
                .iter()
                .flat_map(Episode::steps)
                .count()
        };
        for share in &shares {
            assert!(steps(share) < steps(&whole) / 3);
            assert_eq!(plan(&share.to_toml()).unwrap().faults, share.faults);
        }
        assert!(shares.iter().any(|it| it.faults.requires_data_failover()));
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

    /// Returns the plan `text` as a run with a limit has it.
    fn limited(text: &str) -> Plan {
        let mut plan = plan(text).unwrap();
        let target = plan.resolve_target(&Targets::default()).target;
        FaultGenerator::new(&mut plan, &*target)
            .repack_for_limit()
            .unwrap();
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
        let names = plan.faults.episode_keys();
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
        let must = |plan: &Plan| plan.faults.requires_data_failover();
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

        let whole = plan("target = 'etcd'").unwrap();
        assert!(must(&plan(&whole.to_toml()).unwrap()));
        assert!(!must(
            &Variants::of(&whole).with_only_episodes(&[1]).unwrap()
        ));
        let first_round = Variants::of(&whole).with_rounds(|index, _| index == 0);
        assert!(!must(&first_round.unwrap()));
    }

    #[test]
    fn theme_stalls_at_every_kind_of_a_running_node() {
        let plan = plan("nodes = 3").unwrap();
        let possible = plan.possible_faults();
        for kind in EventKind::ALL {
            let mut faults = possible.faults.iter().map(|planned| &planned.fault);
            let is_stalled = faults.any(|fault| {
                let is_at_kind =
                    matches!(fault.trigger, Some(Trigger::Protocol(at, _)) if at == kind);
                fault.is_stall() && is_at_kind
            });
            assert_eq!(is_stalled, kind != EventKind::Start, "{kind}");
        }
    }

    #[test]
    fn target_without_events_never_hears_of_the_theme() {
        for text in ["target = 'etcd'", "node_flags = ['--trace=/dev/null']"] {
            assert!(!plan(text).unwrap().to_toml().contains(EVENT_THEME));
            let error = plan(&format!("{text}; nemesis = '{EVENT_THEME}'")).unwrap_err();
            assert!(error.to_string().contains("protocol_events"), "{error}");
        }
    }

    #[test]
    fn theme_takes_no_rounds_from_the_others() {
        let rounds = |keys: &str| {
            let text = format!(
                "nodes = 3; [system]; name = 'kv'; workloads = ['register']; port = 1; {keys}; \
                 command = ['kv']; client = {{ command = ['c'], reports_leader = true }}; \
                 timeouts = {{ election = '20s' }}"
            );
            let plan = plan(&text).unwrap();
            let episodes = plan.faults.episodes().iter();
            Vec::from_iter(episodes.map(|episode| (episode.theme.clone(), episode.rounds.len())))
        };
        let mut with_events = rounds("protocol_events = true");
        let own = [EVENT_THEME, "stale-logs", "stale-messages"];
        let own = with_events.extract_if(.., |(theme, _)| own.contains(&theme.as_str()));
        assert_eq!(own.count(), 3);
        assert_eq!(with_events, rounds(""));
    }
}
