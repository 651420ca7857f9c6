//! Generates a fault schedule from the seed, and validates schedules.
//!
//! Each group of nodes, such as a database or its coordinators, first gets a schedule of its own.
//! These are split into *bursts*: overlapping faults and the fault-free interval after them. The
//! groups and the faults that the target declares then take turns, one burst at a time.

use crate::plan::Plan;
use crate::plan::error::{ListProblem, PlanError};
use crate::plan::injection::SpanRange;
use crate::plan::nemeses::Nemeses;
use crate::plan::site_limits::SiteLimits;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::internal::{ClusterModel, FaultPlan, ScheduledFault};
use ordeal_nemesis::planner::internal::{
    Burst, CRASH_POINTS, Spacing, classes, generate, in_turn, named_bursts, sequence, within,
};
use ordeal_nemesis::planner::{Nemesis, PlanSpec, atlas};
use std::collections::BTreeSet;

/// The distance between the seeds of two groups, so that each group gets different faults.
const GROUP_SEED_SPACING: u64 = 1_000_000;

/// The duration of the power loss that `--crash-first-start` adds.
const FIRST_CRASH_MS: u64 = 1000;

/// The most crashes that the `crash-points` nemesis injects while the nodes start for the first
/// time.
const FIRST_START_CRASHES: usize = 40;

/// The generator of one plan's schedule.
pub(super) struct ScheduleGenerator<'a> {
    plan: &'a Plan,
    nemesis: &'a Nemeses,
    model: ClusterModel,
}

/// The faults of one group of nodes.
struct GroupSchedule<'a> {
    group: &'a str,
    schedule: FaultPlan,
}

impl<'a> ScheduleGenerator<'a> {
    pub(super) fn new(plan: &'a Plan) -> Self {
        ScheduleGenerator {
            plan,
            nemesis: &plan.injection.nemesis,
            model: plan.cluster.model(),
        }
    }

    /// Returns a valid schedule for the plan's main phase.
    pub(super) fn generate(&self) -> Result<FaultPlan, PlanError> {
        let time_ms = self.plan.phases.time.as_millis();
        let mut faults = self.first_crashes();

        // Other faults follow the first crashes only if those leave at least half of the time.
        let id_offset = u32::try_from(faults.len()).expect("there are few first crashes");
        let offset_ms = if faults.is_empty() {
            0
        } else {
            FIRST_CRASH_MS + atlas::CATCH_UP_MS
        };
        if time_ms >= 2 * offset_ms {
            for mut planned in self.random_faults(time_ms - offset_ms)?.faults {
                planned.id += id_offset;
                planned.at_ms += offset_ms;
                faults.push(planned);
            }
        }

        self.aim_without_leader(&mut faults);
        self.drop_impossible(&mut faults);
        let schedule = FaultPlan { faults };
        check_schedule(&schedule, self.plan)?;
        Ok(schedule)
    }

    /// Returns the faults that `--crash-first-start` adds: normally one power loss of all nodes.
    ///
    /// The `crash-points` nemesis instead gets many crashes, each at a point of the first start
    /// that has not been tested yet. The seed selects kills or power losses, of one node or of all.
    fn first_crashes(&self) -> Vec<ScheduledFault> {
        if !self.plan.phases.crash_first_start {
            return Vec::new();
        }
        let crash = |id: u32, notation: &str, for_ms| ScheduledFault {
            id,
            at_ms: u64::from(id - 1),
            for_ms,
            fault: notation.parse().expect("the notation is valid"),
        };

        // Crashes during the first start need a cluster with one role. With several, a node may
        // depend on others, which only the normal startup brings up in the right order.
        let has_one_role = self.plan.cluster.topology().roles.len() == 1;
        if !has_one_role || !self.nemesis.declared().contains(CRASH_POINTS) {
            return vec![crash(1, "power-loss all", FIRST_CRASH_MS)];
        }

        let action = match self.plan.seed % 4 {
            1 => "kill all",
            2 => "power-loss all",
            3 => "kill n1",
            _ => "power-loss n1",
        };
        let notation = format!("{action} at new-point in first-start");
        // Each crash waits for its crash point, so its scheduled times only determine the order.
        let for_ms = 1;
        let ids = (1..).take(FIRST_START_CRASHES);
        ids.map(|id| crash(id, &notation, for_ms)).collect()
    }

    /// Returns the faults of the nemesis for a period of `time_ms`.
    fn random_faults(&self, time_ms: u64) -> Result<FaultPlan, PlanError> {
        let schedule = self.interleave_groups(time_ms)?;
        if self.nemesis.is_sweep() && schedule.faults.is_empty() {
            return Err(PlanError::Invalid(format!(
                "a run of {time_ms} ms is too short for a fault of {}; raise --time",
                self.nemesis
            )));
        }
        Ok(schedule)
    }

    /// Returns one schedule in which the target's declared faults and the groups take turns.
    fn interleave_groups(&self, time_ms: u64) -> Result<FaultPlan, PlanError> {
        let model = &self.model;
        let spec = self.spec(self.plan.cluster.nodes, time_ms);
        let ranges = (spec.duration_ms, spec.interval_ms);
        let declared = named_bursts(
            model,
            self.nemesis.declared(),
            ranges,
            time_ms,
            self.plan.seed,
        );

        let mut schedules = self.group_schedules(time_ms)?;
        // With one role and no declared faults, there is nothing to interleave.
        if model.topology.roles.len() == 1 && declared.is_empty() {
            return Ok(schedules.swap_remove(0).schedule);
        }

        let mut sources = vec![declared];
        for GroupSchedule { group, schedule } in &schedules {
            let mut bursts = Burst::all_of(schedule);
            if let Some(cut_off) = self.cut_off(group) {
                let after_first = bursts.len().min(1);
                bursts.insert(after_first, cut_off);
            }
            sources.push(bursts);
        }

        // A group that is too small to be partitioned can still be cut off.
        for group in self.plan.cluster.active_groups(model) {
            if schedules.iter().all(|scheduled| scheduled.group != group) {
                sources.push(Vec::from_iter(self.cut_off(group)));
            }
        }
        Ok(sequence(in_turn(sources), time_ms))
    }

    /// Returns a burst that cuts `group` off from the others, if the nemesis includes that.
    fn cut_off(&self, group: &str) -> Option<Burst> {
        use Nemesis::{Halves, Isolate, Mixed, Partition};
        let mut members = self.nemesis.members().iter();
        let is_included =
            members.any(|member| matches!(member, Mixed | Partition | Halves | Isolate));
        let is_supported = !self.omitted_classes(group).contains(&FaultClass::Partition);
        if is_included && is_supported {
            Burst::cut_off(&self.model, group)
        } else {
            None
        }
    }

    /// Returns the schedule of each group that is large enough for the nemesis.
    ///
    /// # Errors
    /// The error of the first group, if no group is large enough.
    fn group_schedules(&self, time_ms: u64) -> Result<Vec<GroupSchedule<'_>>, PlanError> {
        // The seed selects the first group, because a slow system may not reach the last one.
        let seed = self.plan.seed;
        let active = self.plan.cluster.active_groups(&self.model);
        let mut numbered_groups = Vec::from_iter((0_u64..).zip(active));
        let first = seed.wrapping_sub(1) % numbered_groups.len() as u64;
        let first = usize::try_from(first).expect("the remainder is less than a length");
        numbered_groups.rotate_left(first);

        let mut schedules = Vec::new();
        let mut first_error = None;
        for (number, group) in numbered_groups {
            let spec = PlanSpec {
                without: self.omitted_classes(group),
                seed: seed.wrapping_add(number * GROUP_SEED_SPACING),
                ..self.spec(self.model.topology.size(group), time_ms)
            };
            match self.generate_for_group(&spec) {
                Ok(schedule) => {
                    let schedule = self.move_to_group(&schedule, group);
                    schedules.push(GroupSchedule { group, schedule });
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }

        match first_error {
            Some(error) if schedules.is_empty() => Err(error),
            _ => Ok(schedules),
        }
    }

    /// Generates the schedule of one group, as if it were the whole cluster.
    fn generate_for_group(&self, spec: &PlanSpec) -> Result<FaultPlan, PlanError> {
        let spacing = if self.plan.injection.timing.is_custom() {
            Spacing::Sequential
        } else {
            Spacing::Overlapping
        };
        let members = self.nemesis.members();
        let schedule = generate(spec, members, spacing)?;

        // Every member of a list of nemeses must get a fault.
        let planned = schedule.classes();
        let has_fault = |member: Nemesis| classes(member).any(|class| planned.contains(&class));
        match members.iter().find(|member| !has_fault(**member)) {
            Some(member) if members.len() > 1 => Err(PlanError::NemesisList {
                list: self.nemesis.to_string(),
                problem: ListProblem::NoTime(*member),
            }),
            _ => Ok(schedule),
        }
    }

    /// Aims `schedule`, which was generated for a whole cluster, at the nodes of `group`, and drops
    /// the faults that the target does not support there.
    ///
    /// If the user named the nemesis, admin commands that the target does not declare are kept, so
    /// that validation rejects the plan instead of silently dropping them.
    fn move_to_group(&self, schedule: &FaultPlan, group: &str) -> FaultPlan {
        let model = &self.model;
        let is_admin_group = group == model.topology.admin_group();
        let excluded = self.plan.cluster.unsupported_in(group);
        let omits_undeclared =
            self.plan.capabilities().declares_admin_commands && self.nemesis.is_combined();

        let faults = schedule.faults.iter().filter_map(|planned| {
            let fault = within(&planned.fault, &model.topology, group)?;
            let is_supported = match fault.admin_kind() {
                Some(kind) => is_admin_group && (!omits_undeclared || model.admin.contains(&kind)),
                None => excluded
                    .iter()
                    .all(|class| fault.class() != (*class).into()),
            };
            is_supported.then(|| planned.with(fault))
        });
        FaultPlan {
            faults: faults.collect(),
        }
    }

    /// Returns the classes that a combined nemesis omits in `group`.
    fn omitted_classes(&self, group: &str) -> BTreeSet<FaultClass> {
        let mut omitted = self.plan.cluster.unsupported_in(group);
        omitted.extend(self.plan.injection.excluded_faults.keys());
        if group != self.model.topology.admin_group() {
            omitted.extend([FaultClass::Admin, FaultClass::Membership]);
        }
        omitted
    }

    /// Returns the planner's input for a cluster of `nodes`, with the user's timing.
    fn spec(&self, nodes: u16, time_ms: u64) -> PlanSpec {
        let timing = self.plan.injection.timing;
        let default = PlanSpec::new(self.nemesis.members()[0], nodes, time_ms, self.plan.seed);
        let millis_or =
            |range: Option<SpanRange>, default| range.map_or(default, SpanRange::as_millis);
        PlanSpec {
            duration_ms: millis_or(timing.fault_duration, default.duration_ms),
            interval_ms: millis_or(timing.fault_interval, default.interval_ms),
            ..default
        }
    }

    /// Aims `faults` at fixed nodes instead of the leader and its followers, if there is no leader.
    fn aim_without_leader(&self, faults: &mut [ScheduledFault]) {
        let topology = self.plan.cluster.topology();
        if topology.has_leader {
            return;
        }
        for planned in faults {
            let members = topology.members(planned.fault.scope.as_deref());
            let node = members[planned.id as usize % members.len()];
            planned.fault = planned.fault.aimed_at(node);
        }
    }

    /// Drops the faults that the sandbox, the disks or the external cluster cannot inject. If that
    /// would drop a whole class that the user requested, its faults stay, so that validation
    /// rejects the plan with a reason.
    fn drop_impossible(&self, faults: &mut Vec<ScheduledFault>) {
        let site = SiteLimits::of(self.plan);
        let is_possible = |planned: &ScheduledFault| site.obstacle(&planned.fault).is_none();
        if self.nemesis.is_combined() {
            let disk = self.plan.backends.disk;
            faults.retain(|planned| !disk.lacks(&planned.fault) && is_possible(planned));
            // The planner was told to omit the released classes, but upgrades are not among them.
            let guarantees = &self.plan.checks.guarantees;
            faults.retain(|planned| !guarantees.excludes(planned.fault.class()));
            return;
        }

        let possible = faults.iter().filter(|planned| is_possible(planned));
        let possible_classes = BTreeSet::from_iter(possible.map(|planned| planned.fault.class()));
        faults.retain(|planned| {
            let must_be_reported = !possible_classes.contains(&planned.fault.class());
            is_possible(planned) || must_be_reported
        });
    }
}

/// Checks that `schedule` suits the cluster and the time of `plan`, and that a correct cluster
/// survives it.
pub(in crate::plan) fn check_schedule(schedule: &FaultPlan, plan: &Plan) -> Result<(), PlanError> {
    let topology = plan.cluster.topology();
    schedule.validate(&topology, plan.phases.time.as_millis())?;
    if plan.injection.unsurvivable {
        return Ok(());
    }

    if let Some((destroyed, nodes)) = schedule.excess_damage(&topology) {
        return Err(PlanError::Unsurvivable {
            destroyed,
            nodes,
            tolerated: atlas::max_expendable(nodes),
        });
    }

    let seconds = atlas::CATCH_UP_MS / 1000;
    match schedule.footprint(&topology).too_close(plan.cluster.nodes) {
        None => Ok(()),
        Some((data_loss, other)) => Err(PlanError::Invalid(format!(
            "fault {} (`{}`) makes a node lose acknowledged data that other nodes may not have \
             because of fault {} (`{}`); no fault that stops, slows or partitions nodes may be \
             active within {seconds} s of such a loss. Move them apart, or add --unsurvivable \
             (in a plan: `unsurvivable = true`)",
            data_loss.id, data_loss.fault, other.id, other.fault
        ))),
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::plan;

    #[test]
    fn first_start_is_crashed_only_on_request() {
        for time in ["2s", "30s"] {
            let text = format!("crash_first_start = true\ntime = '{time}'");
            assert_eq!(
                plan(&text).unwrap().faults.episodes()[0].theme,
                "first-start"
            );
            let plan = plan(&format!("{text}\nnemesis = 'swarm'")).unwrap();
            let first = &plan.faults.scheduled()[0];
            assert_eq!(first.fault, "power-loss all".parse().unwrap());
            assert_eq!((first.at_ms, plan.phases.warm_up.as_millis()), (0, 0));
            assert_eq!(plan.faults.scheduled().len() > 1, time == "30s");
        }
    }

    #[test]
    fn sweep_without_time_for_a_fault_is_rejected() {
        assert!(plan("nemesis = 'file-damage'; time = '5s'").is_err());
    }
}
