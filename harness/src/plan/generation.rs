//! Generates the faults of a plan from its seed: a schedule for each group of nodes, combined with
//! the faults that the target declares.

use super::error::ListProblem;
use super::timing::SpanRange;
use super::{Capabilities, DiskSetting, Plan, PlanError};
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::disk::DiskBackendPreference;
use ordeal_nemesis::internal::{ClusterModel, FaultAction, FaultPlan, FaultSpec, takes_out_leader};
use ordeal_nemesis::network::BackendPreference;
use ordeal_nemesis::planner::internal::{
    Episode, Spacing, classes, default_episodes, exposures, generate, in_turn, named_episodes,
    plan_with_compound_faults, sequence, with_admin_commands, with_background_faults, with_bit_rot,
    with_opening, within,
};
use ordeal_nemesis::planner::{Nemesis, PlanSpec};
use std::collections::BTreeSet;

/// The number of generated episodes that run between the two halves of a rolling upgrade.
const MIXED_VERSION_EPISODES: usize = 2;

/// Returns true if `kinds` has the admin commands that compound faults rely on.
pub(super) fn controls_elections(kinds: &BTreeSet<AdminCommandKind>) -> bool {
    use AdminCommandKind::{Campaign, Membership, StepDown, Transfer};
    [Campaign, Transfer, StepDown, Membership]
        .iter()
        .all(|kind| kinds.contains(kind))
}

/// Returns the time that the declared faults of a default run take, in milliseconds.
pub(super) fn declared_ms(model: &ClusterModel) -> u64 {
    let episodes = default_episodes(model, 0, !controls_elections(&model.admin)).concat();
    episodes.iter().map(|episode| episode.length_ms).sum()
}

/// The inputs of the generation, besides the plan.
struct Generation<'a> {
    plan: &'a Plan,
    model: ClusterModel,
    capabilities: Capabilities,
    /// Whether admin commands are part of the admin group's schedule, and not separate episodes.
    has_compound_commands: bool,
    detects_corruption: bool,
}

/// Draws the faults of the plan's nemesis for a period of `time_ms`.
pub(super) fn draw(
    plan: &Plan,
    time_ms: u64,
    detects_corruption: bool,
) -> Result<FaultPlan, PlanError> {
    let (model, capabilities) = (plan.model(), plan.capabilities());
    let is_full = !capabilities.declares_admin_commands || controls_elections(&model.admin);
    let generation = Generation {
        plan,
        has_compound_commands: plan.admin_commands && is_full,
        model,
        capabilities,
        detects_corruption,
    };
    let schedule = generation.combined(time_ms)?;
    if plan.is_sweep() && schedule.faults.is_empty() {
        return Err(PlanError::Invalid(format!(
            "a run of {time_ms} ms is too short for a fault of {}; raise --time",
            plan.nemesis
        )));
    }
    Ok(schedule)
}

impl Generation<'_> {
    fn combined(&self, time_ms: u64) -> Result<FaultPlan, PlanError> {
        let (plan, model) = (self.plan, &self.model);
        let with_admin = !self.has_compound_commands && plan.admin_commands;
        let [early, late] = if plan.nemesis == Nemesis::Mixed {
            default_episodes(model, plan.seed, with_admin)
        } else {
            Default::default()
        };
        let spec = self.spec(plan.nodes, time_ms);
        let ranges = (spec.duration_ms, spec.interval_ms);
        let named = named_episodes(model, plan.nemesis.declared(), ranges, time_ms, plan.seed);
        let declared_ms: u64 = early.iter().chain(&late).map(|it| it.length_ms).sum();
        let mut schedules = self.of_groups(time_ms.saturating_sub(declared_ms).max(time_ms / 2))?;
        if model.topology.roles.len() == 1 && declared_ms == 0 && named.is_empty() {
            return Ok(schedules.swap_remove(0).1);
        }
        let mut sources = vec![named];
        for (group, schedule) in &schedules {
            let mut episodes = Episode::all_of(schedule);
            let second = episodes.len().min(1);
            episodes.splice(second..second, self.cut_off(group));
            sources.push(episodes);
        }
        // A group that is too small to be partitioned can still be cut off.
        let mut small = self.active_groups();
        small.retain(|group| schedules.iter().all(|(other, _)| other != group));
        sources.extend(
            small
                .iter()
                .map(|group| Vec::from_iter(self.cut_off(group))),
        );
        let mut episodes = in_turn(sources);
        let middle = episodes.len().min(MIXED_VERSION_EPISODES);
        episodes.splice(middle..middle, late);
        Ok(sequence(
            [early, episodes].concat(),
            &schedules[0].1,
            time_ms,
        ))
    }

    /// Returns the groups on which a fault can have an effect.
    fn active_groups(&self) -> Vec<&str> {
        let mut groups = self.model.topology.groups();
        groups.retain(|group| !self.plan.is_idle(group));
        groups
    }

    /// Returns an episode that cuts `group` off from the others, if the nemesis includes that.
    fn cut_off(&self, group: &str) -> Option<Episode> {
        use Nemesis::{Halves, Isolate, Mixed, Partition};
        let mut members = self.plan.nemesis.members().iter();
        let is_included = members.any(|it| matches!(it, Mixed | Partition | Halves | Isolate));
        let is_supported = !self.without(group).contains(&FaultClass::Partition);
        Episode::cut_off(&self.model, group).filter(|_| is_included && is_supported)
    }

    /// Returns the schedule of each group that is large enough for the nemesis. The seed selects
    /// the first group, because a slow system may not get far.
    fn of_groups(&self, time_ms: u64) -> Result<Vec<(&str, FaultPlan)>, PlanError> {
        let topology = &self.model.topology;
        let mut groups: Vec<(u64, &str)> = (0..).zip(self.active_groups()).collect();
        let turn = self.plan.seed.wrapping_sub(1) % groups.len() as u64;
        groups.rotate_left(usize::try_from(turn).expect("the remainder is less than a length"));
        let (mut schedules, mut error) = (Vec::new(), None);
        for (index, group) in groups {
            let spec = PlanSpec {
                without: self.without(group),
                // Each group gets other faults, and another third of the classes.
                seed: self.plan.seed.wrapping_add(index * 1_000_000),
                ..self.spec(topology.size(group), time_ms)
            };
            match self.of_group(&spec, group) {
                Ok(schedule) => schedules.push((
                    group,
                    self.supported(within(schedule, topology, group), group),
                )),
                Err(problem) => error = error.or(Some(problem)),
            }
        }
        error
            .filter(|_| schedules.is_empty())
            .map_or(Ok(schedules), Err)
    }

    /// Removes the faults that the target does not support in `group`. A nemesis that the
    /// user named keeps those that no group supports, so that they are reported.
    fn supported(&self, mut schedule: FaultPlan, group: &str) -> FaultPlan {
        let (plan, model) = (self.plan, &self.model);
        let (is_admin, excluded) = (
            group == model.topology.admin_group(),
            plan.unsupported_in(group),
        );
        let is_flexible = self.capabilities.declares_admin_commands && plan.nemesis.is_combined();
        schedule.faults.retain(|one| match one.fault.admin_kind() {
            Some(kind) => is_admin && (!is_flexible || model.admin.contains(&kind)),
            None => one
                .fault
                .class()
                .released()
                .is_none_or(|class| !excluded.contains(&class)),
        });
        schedule
    }

    /// Returns the classes that a combined nemesis omits in `group`.
    fn without(&self, group: &str) -> BTreeSet<FaultClass> {
        let mut without = self.plan.unsupported_in(group);
        without.extend(self.plan.excluded_faults.keys());
        let is_admin = group == self.model.topology.admin_group();
        if !is_admin || self.plan.nemesis == Nemesis::Mixed && !self.has_compound_commands {
            without.extend([FaultClass::Admin, FaultClass::Membership]);
        }
        without
    }

    fn spec(&self, nodes: u16, time_ms: u64) -> PlanSpec {
        let (plan, timing) = (self.plan, self.plan.timing);
        let default = PlanSpec::new(plan.nemesis.members()[0], nodes, time_ms, plan.seed);
        let or = |range: Option<SpanRange>, default| range.map_or(default, SpanRange::as_millis);
        PlanSpec {
            duration_ms: or(timing.fault_duration, default.duration_ms),
            interval_ms: or(timing.fault_interval, default.interval_ms),
            ..default
        }
    }

    /// Generates the schedule of one group, as if it were the whole cluster.
    fn of_group(&self, spec: &PlanSpec, group: &str) -> Result<FaultPlan, PlanError> {
        let (plan, is_admin) = (self.plan, group == self.model.topology.admin_group());
        if !plan.has_extra_faults() {
            let spacing = if plan.timing.is_custom() {
                Spacing::Sequential
            } else {
                Spacing::Overlapping
            };
            let schedule = generate(spec, plan.nemesis.members(), spacing)?;
            check_members(plan, &schedule)?;
            return Ok(schedule);
        }
        let schedule = plan_with_compound_faults(spec)?;
        let mut schedule = with_background_faults(schedule, spec);
        if self.has_compound_commands && is_admin {
            schedule = with_admin_commands(schedule, spec);
        }
        let (exposing, gap_ms) = exposures(spec, |fault| self.supports(fault, group));
        let mut gap_start_ms = None;
        if !plan.has_released_defaults {
            let is_slow = !self.capabilities.keeps_planned_times;
            (schedule, gap_start_ms) = with_opening(schedule, spec, is_slow, gap_ms);
        }
        if self.detects_corruption {
            schedule = with_bit_rot(schedule, spec);
        }
        for mut planned in exposing {
            let Some(start_ms) = gap_start_ms else { break };
            planned.at_ms += start_ms;
            schedule.faults.push(planned);
        }
        Ok(schedule.numbered())
    }

    /// Returns true if the target and the requested backends permit `fault` in `group`.
    fn supports(&self, fault: &FaultSpec, group: &str) -> bool {
        let (plan, model, without) = (self.plan, &self.model, self.without(group));
        if let Some(kind) = fault.admin_kind() {
            let is_declared =
                !self.capabilities.declares_admin_commands || model.admin.contains(&kind);
            return plan.admin_commands && is_declared && group == model.topology.admin_group();
        }
        let has = |class| !without.contains(&class);
        let (is_chase, has_delay) = match &fault.action {
            FaultAction::Chase(chase) => (true, chase.shaping.is_some()),
            _ => (false, false),
        };
        let fails_over = plan.has_visible_failover() && model.topology.can_fail_over(group);
        let is_simulated = matches!(plan.disk, DiskSetting::Backend(backend)
            if backend != DiskBackendPreference::Seccomp);
        fault.class().released().is_none_or(has)
            && plan.external_obstacle(fault).is_none()
            && (!fault.is_crash() || has(FaultClass::Kill))
            && (!has_delay || has(FaultClass::Packet))
            && (fails_over || !(is_chase || takes_out_leader(fault)))
            && (!fault.needs_switch() || plan.network != BackendPreference::Iptables)
            && (!fault.watches_disk() || is_simulated && has(FaultClass::PowerLoss))
    }
}

/// Checks that `schedule` has a fault class of every member of a list of nemeses.
fn check_members(plan: &Plan, schedule: &FaultPlan) -> Result<(), PlanError> {
    let (members, planned) = (plan.nemesis.members(), schedule.classes());
    let is_absent = |member: &&Nemesis| !classes(**member).any(|class| planned.contains(&class));
    match members.iter().find(is_absent) {
        Some(member) if members.len() > 1 => Err(PlanError::NemesisList {
            list: plan.nemesis.to_string(),
            problem: ListProblem::NoTime(*member),
        }),
        _ => Ok(()),
    }
}

impl Plan {
    /// Returns true if the schedule has faults with fixed timing in addition to the random ones.
    pub(super) fn has_extra_faults(&self) -> bool {
        self.nemesis == Nemesis::Mixed && !self.timing.is_custom()
    }

    /// Returns the fault classes that a role of `group` is not designed to tolerate.
    pub(super) fn unsupported_in(&self, group: &str) -> BTreeSet<FaultClass> {
        let (topology, roles) = (self.topology(), self.declared_roles().into_iter());
        let roles = roles.filter(|role| topology.group(Some(&role.name)) == group);
        roles
            .flat_map(|role| role.unsupported_faults.into_keys())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::Draft;
    use super::*;
    use crate::target::Targets;
    use ordeal_nemesis::internal::FaultKind;

    fn plan(target: &str, seed: u64, nemesis: &str) -> Plan {
        let target = target.replace("./", concat!(env!("CARGO_MANIFEST_DIR"), "/"));
        let mut draft = Draft {
            target: Some(target.clone()),
            nemesis: Some(nemesis.to_owned()),
            ..Draft::default()
        };
        draft.read_files().unwrap();
        let plan = draft.validate(&Targets::default(), || seed);
        plan.unwrap_or_else(|error| panic!("{target}, {nemesis}, seed {seed}: {error}"))
    }

    /// Returns the classes in the default plans of three seeds.
    fn classes_from(target: &str, first: u64) -> BTreeSet<FaultKind> {
        let plans = (first..first + 3).map(|seed| plan(target, seed, "mixed"));
        plans.flat_map(|plan| plan.schedule.classes()).collect()
    }

    #[test]
    fn three_seeds_cover_every_supported_class() {
        let mut all = BTreeSet::from(FaultKind::ALL);
        all.retain(|kind| !matches!(kind, FaultKind::Custom | FaultKind::Upgrade));
        let mut of_etcd = all.clone();
        of_etcd.remove(&FaultKind::Damage);
        of_etcd.insert(FaultKind::Custom);
        for first in 0..30 {
            assert_eq!(classes_from("raft", first), all, "seed {first}");
            assert_eq!(classes_from("./examples/raft", first), all, "seed {first}");
            assert_eq!(classes_from("etcd", first), of_etcd, "seed {first}");
        }
    }

    #[test]
    fn partitions_separate_the_roles() {
        for nemesis in ["mixed", "partition", "halves"] {
            let text = plan("./tests/layered", 1, nemesis).to_toml();
            assert!(text.contains("n3 | n1 n2"), "{nemesis}: {text}");
        }
    }

    #[test]
    fn plans_of_all_systems_are_valid_and_can_be_read_again() {
        for target in Targets::default().names().chain(["./tests/layered"]) {
            for (seed, nemesis) in
                (0..24).zip(["mixed", "mixed", "swarm", "flip-flop"].iter().cycle())
            {
                let plan = plan(target, seed, nemesis);
                let draft: Draft = toml::from_str(&plan.to_toml()).unwrap();
                let again = draft.validate(&Targets::default(), || seed).unwrap();
                assert_eq!(
                    again.schedule, plan.schedule,
                    "{target}, {nemesis}, seed {seed}"
                );
            }
        }
    }

    #[test]
    fn default_workload_mixes_all_that_the_target_serves() {
        let plan = plan("etcd", 1, "none");
        let served: BTreeSet<_> = plan.system.unwrap().workloads.into_iter().collect();
        assert_eq!(plan.mix.unwrap().parts(), served);
    }
}
