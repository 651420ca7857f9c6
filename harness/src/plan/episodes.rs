//! The episodes of a plan: listed in its file, or packed from themes for this target.

use super::size::sizes;
use super::themes::{self, THEMES, built_in_themes};
use super::{DiskSetting, Draft, Plan, PlanError};
use crate::config::span::Span;
use crate::target::Target;
use crate::target::system::{Description, External};
use ordeal_checker::render::counted;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::disk::DiskBackendPreference;
use ordeal_nemesis::internal::{
    Budget, ClusterModel, Demand, Episode, FaultPlan, FaultSpec, Round, Subject, Theme, estimate,
    pack, possible_faults, unsurvivable,
};
use ordeal_nemesis::network::BackendPreference;
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::internal::declared_names;
use ordeal_workloads::internal::mix_of_all;
use ordeal_workloads::{Mix, WorkloadName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The limit on the main phase of a run that finishes its episodes.
pub(super) const TIME_MAX: Span = Span::from_secs(20 * 60);

/// The plan keys that belong to episodes. A plan without episodes has none of them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Episodes {
    /// Whether the episodes repeat until `time` is up. Otherwise `time` is only a limit.
    pub(super) fills_time: Option<bool>,
    /// The faults under which the target promises service, if it promises any.
    pub(crate) availability: Option<Demand>,
    /// The themes that have no episode, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) omitted_themes: BTreeMap<String, String>,
    /// The user's own themes.
    #[serde(default, rename = "theme", skip_serializing_if = "Vec::is_empty")]
    pub(super) themes: Vec<Theme>,
    #[serde(default, rename = "episode", skip_serializing_if = "Vec::is_empty")]
    list: Vec<Episode>,
    /// The faults that `list` may inject.
    #[serde(skip)]
    pub(super) possible: FaultPlan,
}

impl Episodes {
    pub(crate) fn list(&self) -> &[Episode] {
        &self.list
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn fills_time(&self) -> bool {
        self.fills_time == Some(true)
    }

    pub(crate) fn rounds(&self) -> usize {
        self.list.iter().map(|episode| episode.rounds.len()).sum()
    }

    /// Returns the names of the themes that the plan defines or has episodes of.
    pub(super) fn names(&self) -> Vec<&str> {
        let defined = self.themes.iter().map(|theme| theme.name.as_str());
        defined
            .chain(self.list.iter().map(|it| it.theme.as_str()))
            .collect()
    }
}

impl Draft {
    /// Takes the keys of episodes as they are written.
    pub(super) fn take_episodes(&mut self) -> Result<Episodes, PlanError> {
        self.theme.iter().flatten().try_for_each(themes::check)?;
        Ok(Episodes {
            fills_time: self
                .fills_time
                .or(Some(self.time.is_some() && self.episode.is_none())),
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
            .is_none_or(|it| it == Nemesis::Mixed.name());
        let is_timed = self.fault_duration.is_some() || self.fault_interval.is_some();
        is_mixed && !is_timed && !self.lists_faults()
    }

    /// Returns true if the plan will consist of episodes.
    pub(super) fn has_episodes(&self, model: &ClusterModel) -> bool {
        let own = self.theme.iter().flatten().map(|it| it.name.as_str());
        let themes = Vec::from_iter(own.chain(THEMES.iter().map(|it| it.0)));
        let mut names = self
            .nemesis
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::trim);
        let is_theme = |name| themes.contains(&name) && !declared_names(model).contains(&name);
        // Without fault commands, an external cluster gets only its own faults by default.
        let mut external = self.system.iter().flat_map(|it| &it.external);
        self.episode.as_ref().is_some_and(|it| !it.is_empty())
            || self.has_default_faults() && external.all(External::has_commands)
            || !self.lists_faults() && names.any(is_theme)
    }

    /// Returns true if the draft has a schedule, a scenario or episodes.
    pub(super) fn lists_faults(&self) -> bool {
        self.fault.is_some() || self.scenario.is_some() || self.episode.is_some()
    }
}

impl Plan {
    /// Returns the themes that the nemesis selects, most valuable first.
    ///
    /// # Errors
    /// If it names themes together with other faults, or with a timing of faults.
    pub(super) fn selected_themes(&self) -> Result<Vec<Theme>, PlanError> {
        let (model, mut all) = (self.model(), self.episodes.themes.clone());
        let is_default = self.nemesis == Nemesis::Mixed && !self.timing.is_custom();
        let named = Vec::from_iter(self.nemesis.declared().iter().map(String::as_str));
        let (others, named): (Vec<_>, Vec<_>) = named
            .into_iter()
            .partition(|name| declared_names(&model).contains(name));
        if !is_default && named.is_empty() {
            return Ok(Vec::new());
        }
        let is_alone = others.is_empty() && self.nemesis.members() == [Nemesis::None];
        if !is_default && (!is_alone || self.timing.is_custom()) {
            return Err(PlanError::Invalid(format!(
                "the theme {} sets its own faults and their timing; use it with other themes only, \
                 and without --fault-duration or --fault-interval",
                named[0]
            )));
        }
        all.extend(
            built_in_themes()
                .into_iter()
                .filter(|it| self.episodes.themes.iter().all(|own| own.name != it.name)),
        );
        all.retain(|theme| is_default || named.contains(&theme.name.as_str()));
        Ok(all)
    }

    /// Replaces the episodes by new ones of `themes`.
    pub(super) fn pack(&mut self, themes: &[Theme], target: &dyn Target) -> Result<(), PlanError> {
        let mut model = self.model();
        model.admin = target.orders(&self.node_flags);
        model
            .topology
            .roles
            .iter_mut()
            .for_each(|it| it.reports_leader &= target.tells_leader());
        for theme in themes {
            let invalid = |why| PlanError::Invalid(format!("theme {}: {why}", theme.name));
            theme.check_names(&model.topology).map_err(invalid)?;
        }
        // The weights of a mix that the user wrote stay as they are.
        let served = target.serves_with(&self.node_flags);
        let mix = self.mix.iter().filter(|mix| **mix == mix_of_all(&served));
        let subject = Subject {
            model: &model,
            groups: self.active_groups(&model),
            workloads: mix.flat_map(Mix::parts).map(WorkloadName::as_str).collect(),
            has_failover: !self.capabilities().needs_promotion || self.promote_after.is_some(),
            // A custom binary may detect less corruption than the target's own node.
            detects_corruption: target.distrusts_disks() && self.node_binary.is_none(),
            obstacle: &|fault, group| self.obstacle(fault, (&model, group), target),
        };
        let budget = Budget {
            time: self.episodes.fills_time().then_some(self.time.0),
            is_named: self.nemesis != Nemesis::Mixed,
            election: target.times().elect,
            restart: target.times().serve,
        };
        let mut packed = pack(themes, &subject, budget, self.seed);
        let refusal = packed
            .omitted
            .iter()
            .find(|_| budget.is_named || packed.episodes.is_empty());
        if let Some((theme, reason)) = refusal {
            let target = &self.target;
            return Err(PlanError::Invalid(format!(
                "theme {theme} does not apply to target {target}: {reason}; choose another \
                 --nemesis"
            )));
        }
        if self.crash_first_start {
            packed.episodes.insert(0, first_crash());
        }
        self.episodes.omitted_themes = packed.omitted;
        self.episodes.availability = self
            .episodes
            .availability
            .or(self.promised_availability(target));
        self.set_episodes(packed.episodes)
    }

    fn promised_availability(&self, target: &dyn Target) -> Option<Demand> {
        let promised = target.demand(&self.node_flags);
        promised.filter(|_| self.node_binary.is_none() && self.capabilities().has_history)
    }

    /// Returns the reason why the target or the requested backends rule out `fault` in `group`.
    fn obstacle(
        &self,
        fault: &FaultSpec,
        (model, group): (&ClusterModel, &str),
        target: &dyn Target,
    ) -> Option<String> {
        if let Some(kind) = fault.admin_kind() {
            if !model.admin.contains(&kind) || group != model.topology.admin_group() {
                return Some(format!("the admin command `{kind}` is not declared"));
            }
            let is_one_by_one = |it: &Description| !it.admin.changes_members_at_once();
            if fault.changes_members_at_once() && self.system.as_ref().is_some_and(is_one_by_one) {
                return Some("the admin operation `change_members` is not declared".to_owned());
            }
        } else if fault.needs_switch() && self.network == BackendPreference::Iptables {
            return Some("it needs `--network switch`".to_owned());
        }
        let is_simulated =
            matches!(self.disk, DiskSetting::Backend(it) if it != DiskBackendPreference::Seccomp);
        if self.disk.lacks(fault) || !is_simulated && fault.watches_disk() {
            return Some("it needs the simulated disk".to_owned());
        }
        let mut classes = fault.needed_classes().into_iter();
        let excuse = |class: FaultClass| {
            let of_role = self.unsupported_in(group).contains(&class);
            let reason = self.excluded_faults.get(&class).cloned();
            let reason = reason.or_else(|| target.without().remove(&class));
            reason.or(of_role.then(|| format!("{group} does not support {class} faults")))
        };
        classes
            .find_map(excuse)
            .or_else(|| self.site_obstacle(fault))
    }

    /// Replaces the episodes by `list`.
    ///
    /// # Errors
    /// If a step is invalid, or if a correct cluster might not survive the faults.
    pub(super) fn set_episodes(&mut self, list: Vec<Episode>) -> Result<(), PlanError> {
        let model = self.model();
        for name in list.iter().flat_map(|episode| &episode.workloads) {
            crate::config::names::workload(name)?;
        }
        self.episodes.possible = possible_faults(&list, &model).map_err(PlanError::Invalid)?;
        // A set time plays the first episode again after the last.
        let again = list.first().filter(|_| self.episodes.fills_time());
        let played = Vec::from_iter(list.iter().chain(again).cloned());
        if let Some(why) = unsurvivable(&played, &model).filter(|_| !self.unsurvivable) {
            return Err(PlanError::Invalid(format!(
                "{why}, or add --unsurvivable (in a plan: `unsurvivable = true`)"
            )));
        }
        self.episodes.list = list;
        Ok(())
    }

    /// Returns the plan with only the episode `number`, counted from 1.
    pub(crate) fn with_only_episode(&self, number: usize) -> Option<Plan> {
        let mut plan = self.clone();
        let episode = self.episodes.list.get(number.checked_sub(1)?)?.clone();
        plan.crash_first_start &= number == 1;
        plan.time = plan.time.max(TIME_MAX);
        plan.episodes.fills_time = Some(false);
        plan.episodes.omitted_themes.clear();
        plan.set_episodes(vec![episode]).ok().map(|()| plan)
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
        let (mut list, mut indexes) = (self.episodes.list.clone(), 0..);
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
        let size = |count| (counted(count, "node"), count == u32::from(self.nodes));
        let mut settings = BTreeMap::from_iter(sizes.map(size));
        for mut flags in target.variations() {
            let is_optional = flags.contains(&String::new());
            flags.retain(|flag| !flag.is_empty());
            flags.dedup();
            let has = |flag: &String| self.node_flags.contains(flag);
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
        let times = self
            .system
            .as_ref()
            .map(Description::times)
            .unwrap_or_default();
        estimate(&self.episodes.list, times.elect, times.serve)
    }
}

/// Returns the episode that `--crash-first-start` adds.
fn first_crash() -> Episode {
    let steps = ["inject power-loss all", "wait 1s", "heal all", "wait ok 1"];
    Episode {
        theme: "first-start".to_owned(),
        required: true,
        rounds: vec![Round {
            steps: steps
                .map(|it| it.parse().expect("the steps are valid"))
                .into(),
        }],
        ..Episode::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    #[test]
    fn every_theme_applies_to_the_bundled_node() {
        for text in ["nodes = 3", "nodes = 5"] {
            let episodes = plan(&format!("{text}; node_flags = []")).unwrap().episodes;
            assert_eq!(episodes.omitted_themes, BTreeMap::new(), "{text}");
            assert!(THEMES.iter().map(|it| it.0).eq(episodes.names()), "{text}");
        }
    }

    #[test]
    fn theme_that_needs_the_switch_is_omitted_under_iptables() {
        let own = "[[theme]]; name = 'a'; summary = 'a'; rounds = 1; steps = ['inject hold n1: 1']";
        assert!(!plan(own).unwrap().episodes.omitted_themes.contains_key("a"));
        let limited = plan(&format!("network = 'iptables'; {own}")).unwrap();
        assert!(limited.episodes.omitted_themes["a"].contains("--network switch"));
        let faults = limited.faults().into_owned().faults;
        assert!(!faults.iter().any(|it| it.fault.needs_switch()));
        let error = plan(&format!("network = 'iptables'; nemesis = 'a'; {own}")).unwrap_err();
        assert!(error.to_string().contains("--network switch"), "{error}");
    }

    #[test]
    fn change_at_an_isolated_leader_needs_its_own_operation() {
        for (target, expected) in [("raft", true), ("etcd", false)] {
            let plan = plan(&format!(
                "target = '{target}'; nemesis = 'returning-leader'"
            ));
            let text = plan.unwrap().to_toml();
            assert_eq!(text.contains("inject shrink"), expected, "{target}");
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
            let demand = plan(text).unwrap().episodes.availability;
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
        for (number, episode) in (1..).zip(whole.episodes.list()) {
            let one = whole.with_only_episode(number).unwrap();
            assert_eq!(one.episodes.list(), std::slice::from_ref(episode));
            assert_eq!(plan(&one.to_toml()).unwrap().episodes, one.episodes);
        }
    }
}
