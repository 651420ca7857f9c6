//! Generates the faults of a plan from its seed: a schedule for each group of nodes, combined with
//! the faults that the target declares.

use super::error::ListProblem;
use super::timing::SpanRange;
use super::{Plan, PlanError};
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::internal::{ClusterModel, FaultPlan};
use ordeal_nemesis::planner::internal::{
    Burst, Spacing, classes, generate, in_turn, named_bursts, sequence, within,
};
use ordeal_nemesis::planner::{Nemesis, PlanSpec};
use std::collections::BTreeSet;

/// The inputs of the generation, besides the plan.
struct Generation<'a> {
    plan: &'a Plan,
    model: ClusterModel,
}

/// Draws the faults of the plan's nemesis for a period of `time_ms`.
pub(super) fn draw(plan: &Plan, time_ms: u64) -> Result<FaultPlan, PlanError> {
    let generation = Generation {
        plan,
        model: plan.model(),
    };
    let schedule = generation.combined(time_ms)?;
    if plan.is_sweep() && schedule.faults.is_empty() {
        return Err(PlanError::Invalid(format!(
            "a run of {time_ms} ms is too short for a fault of {}; raise --time",
            plan.injection.nemesis
        )));
    }
    Ok(schedule)
}

impl Generation<'_> {
    /// Returns one schedule in which the target's declared faults and the groups take turns.
    fn combined(&self, time_ms: u64) -> Result<FaultPlan, PlanError> {
        let plan = self.plan;
        let model = &self.model;
        let spec = self.spec(plan.cluster.nodes, time_ms);
        let ranges = (spec.duration_ms, spec.interval_ms);
        let declared = named_bursts(
            model,
            plan.injection.nemesis.declared(),
            ranges,
            time_ms,
            plan.seed,
        );
        let mut schedules = self.group_schedules(time_ms)?;
        if model.topology.roles.len() == 1 && declared.is_empty() {
            let (_, only_schedule) = schedules.swap_remove(0);
            return Ok(only_schedule);
        }
        let mut sources = vec![declared];
        for (group, schedule) in &schedules {
            let mut bursts = Burst::all_of(schedule);
            let after_first = bursts.len().min(1);
            bursts.splice(after_first..after_first, self.cut_off(group));
            sources.push(bursts);
        }
        // A group that is too small to be partitioned can still be cut off.
        let mut unscheduled_groups = plan.active_groups(model);
        unscheduled_groups.retain(|group| schedules.iter().all(|(other, _)| other != group));
        sources.extend(
            unscheduled_groups
                .iter()
                .map(|group| Vec::from_iter(self.cut_off(group))),
        );
        Ok(sequence(in_turn(sources), time_ms))
    }

    /// Returns a burst that cuts `group` off from the others, if the nemesis includes that.
    fn cut_off(&self, group: &str) -> Option<Burst> {
        use Nemesis::{Halves, Isolate, Mixed, Partition};
        let mut members = self.plan.injection.nemesis.members().iter();
        let is_included =
            members.any(|member| matches!(member, Mixed | Partition | Halves | Isolate));
        let is_supported = !self.omitted_classes(group).contains(&FaultClass::Partition);
        if is_included && is_supported {
            Burst::cut_off(&self.model, group)
        } else {
            None
        }
    }

    /// Returns the schedule of each group that is large enough for the nemesis. The seed selects
    /// the first group, because a slow system may not get far.
    fn group_schedules(&self, time_ms: u64) -> Result<Vec<(&str, FaultPlan)>, PlanError> {
        let topology = &self.model.topology;
        let mut groups: Vec<(u64, &str)> =
            (0..).zip(self.plan.active_groups(&self.model)).collect();
        let turn = self.plan.seed.wrapping_sub(1) % groups.len() as u64;
        groups.rotate_left(usize::try_from(turn).expect("the remainder is less than a length"));
        let mut schedules = Vec::new();
        let mut error = None;
        for (index, group) in groups {
            let spec = PlanSpec {
                without: self.omitted_classes(group),
                // Each group gets other faults.
                seed: self.plan.seed.wrapping_add(index * 1_000_000),
                ..self.spec(topology.size(group), time_ms)
            };
            match self.generate_for_group(&spec) {
                Ok(schedule) => schedules.push((group, self.move_to_group(&schedule, group))),
                Err(problem) => error = error.or(Some(problem)),
            }
        }
        match error {
            Some(error) if schedules.is_empty() => Err(error),
            _ => Ok(schedules),
        }
    }

    /// Moves `schedule` to `group`, without the faults that the target does not support there. A
    /// nemesis that the user named keeps those that no group supports, so that they are reported.
    fn move_to_group(&self, schedule: &FaultPlan, group: &str) -> FaultPlan {
        let plan = self.plan;
        let model = &self.model;
        let is_admin_group = group == model.topology.admin_group();
        let excluded = plan.unsupported_in(group);
        let omits_undeclared =
            plan.capabilities().declares_admin_commands && plan.injection.nemesis.is_combined();
        let faults = schedule.faults.iter().filter_map(|planned| {
            let fault = within(&planned.fault, &model.topology, group)?;
            let is_supported = match fault.admin_kind() {
                Some(kind) => is_admin_group && (!omits_undeclared || model.admin.contains(&kind)),
                None => !excluded
                    .iter()
                    .any(|class| fault.class() == (*class).into()),
            };
            is_supported.then(|| planned.with(fault))
        });
        let faults = faults.collect();
        FaultPlan { faults }
    }

    /// Returns the classes that a combined nemesis omits in `group`.
    fn omitted_classes(&self, group: &str) -> BTreeSet<FaultClass> {
        let mut without = self.plan.unsupported_in(group);
        without.extend(self.plan.injection.excluded_faults.keys());
        if group != self.model.topology.admin_group() {
            without.extend([FaultClass::Admin, FaultClass::Membership]);
        }
        without
    }

    fn spec(&self, nodes: u16, time_ms: u64) -> PlanSpec {
        let plan = self.plan;
        let timing = self.plan.injection.timing;
        let default = PlanSpec::new(
            plan.injection.nemesis.members()[0],
            nodes,
            time_ms,
            plan.seed,
        );
        let millis_or =
            |range: Option<SpanRange>, default| range.map_or(default, SpanRange::as_millis);
        PlanSpec {
            duration_ms: millis_or(timing.fault_duration, default.duration_ms),
            interval_ms: millis_or(timing.fault_interval, default.interval_ms),
            ..default
        }
    }

    /// Generates the schedule of one group, as if it were the whole cluster.
    fn generate_for_group(&self, spec: &PlanSpec) -> Result<FaultPlan, PlanError> {
        let spacing = if self.plan.injection.timing.is_custom() {
            Spacing::Sequential
        } else {
            Spacing::Overlapping
        };
        let schedule = generate(spec, self.plan.injection.nemesis.members(), spacing)?;
        check_members(self.plan, &schedule)?;
        Ok(schedule)
    }
}

/// Checks that `schedule` has a fault class of every member of a list of nemeses.
fn check_members(plan: &Plan, schedule: &FaultPlan) -> Result<(), PlanError> {
    let members = plan.injection.nemesis.members();
    let planned = schedule.classes();
    let is_absent = |member: &&Nemesis| !classes(**member).any(|class| planned.contains(&class));
    match members.iter().find(is_absent) {
        Some(member) if members.len() > 1 => Err(PlanError::NemesisList {
            list: plan.injection.nemesis.to_string(),
            problem: ListProblem::NoTime(*member),
        }),
        _ => Ok(()),
    }
}

impl Plan {
    /// Returns the groups on which a fault can have an effect.
    pub(super) fn active_groups<'a>(&self, model: &'a ClusterModel) -> Vec<&'a str> {
        let mut groups = model.topology.groups();
        groups.retain(|group| !self.is_idle(group));
        groups
    }

    /// Returns the fault classes that a role of `group` is not designed to tolerate.
    pub(crate) fn unsupported_in(&self, group: &str) -> BTreeSet<FaultClass> {
        let topology = self.topology();
        let roles = self.declared_roles().into_iter();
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
    use ordeal_nemesis::backend::AdminCommandKind;
    use ordeal_nemesis::internal::{ActionSpec, FaultKind};

    fn plan(target: &str, seed: u64, nemesis: &str) -> Plan {
        let target = target.replace("./", concat!(env!("CARGO_MANIFEST_DIR"), "/"));
        let mut draft = crate::tests::draft(&format!("target = '{target}'; nemesis = '{nemesis}'"));
        draft.read_files().unwrap();
        let plan = draft.validate(&Targets::default(), || seed);
        plan.unwrap_or_else(|error| panic!("{target}, {nemesis}, seed {seed}: {error}"))
    }

    /// Returns the names of the fault classes and partition shapes in `plan`.
    fn varieties(plan: &Plan) -> BTreeSet<String> {
        let faults = plan.possible_faults();
        let actions = faults.faults.iter().map(|planned| &planned.fault.action);
        let shapes = actions.filter_map(|action| match action {
            ActionSpec::Partition(shape) => Some(shape.name().to_owned()),
            _ => None,
        });
        let classes = plan.classes().into_keys().map(|class| class.to_string());
        classes.chain(shapes).collect()
    }

    /// Returns the names of the fault classes and partition shapes that the target supports.
    fn supported(plan: &Plan) -> BTreeSet<String> {
        let model = plan.model();
        let target = plan.resolve_target(&Targets::default()).target;
        let groups = model.topology.groups();
        let commands = target.orders(&plan.cluster.node_flags);
        let has_members = commands.contains(&AdminCommandKind::Membership);
        let is_excluded = |class: FaultClass| {
            target.without().contains_key(&class)
                || groups
                    .iter()
                    .all(|group| plan.unsupported_in(group).contains(&class))
        };
        let classes = FaultKind::ALL.into_iter().filter(|kind| match kind {
            _ if kind.released().is_some_and(is_excluded) => false,
            FaultKind::Admin => commands.len() > usize::from(has_members),
            FaultKind::Membership => has_members && plan.cluster.nodes > 2,
            FaultKind::Damage => target.distrusts_disks() && plan.cluster.nodes > 2,
            FaultKind::Custom => !model.custom.is_empty(),
            FaultKind::Upgrade => !model.upgrades.is_empty(),
            _ => true,
        });
        let size = groups.iter().map(|group| model.topology.size(group)).max();
        let shapes = [
            ("isolate", 2),
            ("halves", 3),
            ("one-way", 2),
            ("bridge", 3),
            ("ring", 4),
        ];
        let shapes = shapes.into_iter().filter(|(_, nodes)| size >= Some(*nodes));
        classes
            .map(|class| class.to_string())
            .chain(shapes.map(|(name, _)| name.into()))
            .collect()
    }

    #[test]
    fn three_seeds_cover_every_supported_class_and_shape() {
        let seeds = std::env::var("ORDEAL_SEEDS").map_or(3, |_| 60);
        let mut gaps = Vec::new();
        for target in Targets::default().names().chain(["./examples/raft"]) {
            let plans = (0..seeds).map(|seed| plan(target, seed, "mixed"));
            let plans = Vec::from_iter(plans.map(|plan| (supported(&plan), varieties(&plan))));
            for (first, three) in plans.windows(3).enumerate() {
                // Few seeds get a large cluster, so one of them must cover the shapes that need it.
                let all = BTreeSet::from_iter(three.iter().flat_map(|(supported, _)| supported));
                let is_missing =
                    |name: &&&String| !three.iter().any(|(_, planned)| planned.contains(**name));
                let missing = all.iter().filter(is_missing);
                gaps.extend(missing.map(|name| format!("{target} from seed {first}: {name}")));
            }
        }
        assert!(gaps.is_empty(), "{gaps:#?}");
    }

    #[test]
    fn partitions_separate_the_roles() {
        for nemesis in ["partition", "halves"] {
            let text = plan("./tests/layered", 1, nemesis).to_toml();
            assert!(text.contains("n3 | n1 n2"), "{nemesis}: {text}");
        }
    }

    #[test]
    fn plans_of_all_systems_are_valid_and_can_be_read_again() {
        let seeds = std::env::var("ORDEAL_SEEDS").map_or(3, |_| 12);
        for target in Targets::default().names().chain(["./tests/layered"]) {
            for (seed, nemesis) in (1..=seeds).zip(["swarm", "mixed", "flip-flop"].iter().cycle()) {
                let plan = plan(target, seed, nemesis);
                let text = plan.to_toml();
                let case = format!("{target}, {nemesis}, seed {seed}");
                assert_eq!(
                    plan.faults.episodes().is_empty(),
                    *nemesis != "mixed",
                    "{case}"
                );
                let draft: Draft = toml::from_str(&text).unwrap();
                let again = draft.validate(&Targets::default(), || seed).unwrap();
                assert_eq!(again.faults, plan.faults, "{case}");
            }
        }
    }

    #[test]
    fn default_workload_mixes_all_that_the_target_serves() {
        let plan = plan("etcd", 1, "none");
        let served: BTreeSet<_> = plan.cluster.system.unwrap().workloads.into_iter().collect();
        assert_eq!(plan.clients.mix.unwrap().parts(), served);
    }
}
