//! Combines the schedules of several replication groups, and a target's own faults, into one plan.
//!
//! A schedule is cut at its fault-free intervals into *bursts* of overlapping faults. Bursts from
//! different sources then take turns, so each keeps its own timing and none overlaps another.
//!
//! ```text
//!   shard1   ├ A1 ┤ ├─ A2 ─┤
//!   shard2   ├─ B1 ─┤  ├ B2 ┤
//!   plan     ├ A1 ┤ ├─ B1 ─┤  ├─ A2 ─┤ ├ B2 ┤
//! ```

use super::{atlas::CATCH_UP_MS, spec::FINAL_IDLE_MS};
use crate::{
    fault::{ActionSpec, ClusterModel, FaultKind, FaultSpec, ScheduledFault, Shape, Targets},
    node::Node,
    schedule::FaultPlan,
    topology::Topology,
};

/// The time for which a group is cut off from all others.
const CUT_OFF_MS: u64 = 3000;
/// The fault-free time before the first burst, and after a cut-off or a schedule's last burst.
const REST_MS: u64 = 1000;

/// Overlapping faults, and the fault-free interval that follows them.
#[derive(Debug, Clone, Default)]
pub struct Burst {
    /// The faults, with times relative to the start of the burst.
    pub faults: Vec<ScheduledFault>,
    /// The time until the next burst may start.
    pub length_ms: u64,
}

impl Burst {
    /// Returns a burst of one fault that lasts for `for_ms`, followed by a rest.
    pub fn single(fault: FaultSpec, for_ms: u64, rest_ms: u64) -> Self {
        let fault = ScheduledFault {
            id: 0,
            at_ms: 0,
            for_ms,
            fault,
        };
        Self {
            faults: vec![fault],
            length_ms: for_ms + rest_ms,
        }
    }

    /// Adds the faults of `other`, starting `after_ms` into this burst.
    pub fn overlay(&mut self, other: &Burst, after_ms: u64) {
        self.faults
            .extend(other.faults.iter().map(|planned| ScheduledFault {
                at_ms: planned.at_ms + after_ms,
                ..planned.clone()
            }));
        self.length_ms = self.length_ms.max(other.length_ms + after_ms);
    }

    /// Returns a burst that cuts `group` off from the rest of the cluster, if there is a rest.
    pub fn cut_off(model: &ClusterModel, group: &str) -> Option<Self> {
        let fault = model.parse(&format!("isolate {group}")).ok()?;
        Some(Self::single(fault, CUT_OFF_MS, REST_MS))
    }

    /// Cuts `plan` into bursts. Omits background latency, which lasts for the whole run.
    pub fn all_of(plan: &FaultPlan) -> Vec<Self> {
        let mut bursts = Vec::<Self>::new();
        let mut start_ms = 0;
        let mut end_ms = 0;
        for fault in plan
            .faults
            .iter()
            .filter(|planned| !planned.fault.is_background_latency())
        {
            // A fault that starts after all earlier ones have healed begins a new burst, and the
            // previous burst lasts until then.
            if fault.at_ms > end_ms || bursts.is_empty() {
                if let Some(last) = bursts.last_mut() {
                    last.length_ms = fault.at_ms - start_ms;
                }
                start_ms = fault.at_ms;
                bursts.push(Self::default());
            }
            end_ms = end_ms.max(fault.heal_ms());
            let burst = bursts.last_mut().expect("a burst was just added");
            burst.length_ms = end_ms - start_ms + REST_MS;
            burst.faults.push(ScheduledFault {
                at_ms: fault.at_ms - start_ms,
                ..fault.clone()
            });
        }
        bursts
    }

    /// Returns true if the burst damages a disk. All nodes must then have time to catch up before
    /// and after it, so that no acknowledged write exists only on that disk.
    fn needs_catch_up(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|planned| planned.fault.class() == FaultKind::Damage)
    }
}

/// Returns the bursts of all `sources`, taking one from each in turn.
pub fn in_turn(sources: Vec<Vec<Burst>>) -> Vec<Burst> {
    let numbered = sources
        .into_iter()
        .flat_map(|source| source.into_iter().enumerate());
    let mut numbered: Vec<(usize, Burst)> = numbered.collect();
    numbered.sort_by_key(|(turn, _)| *turn);
    numbered.into_iter().map(|(_, burst)| burst).collect()
}

/// Returns a plan that runs `bursts` one after another for `time_ms`.
pub fn sequence(bursts: Vec<Burst>, time_ms: u64) -> FaultPlan {
    let end_ms = time_ms.saturating_sub(FINAL_IDLE_MS);
    let mut plan = FaultPlan::default();
    // In a short run, the initial rest takes at most a quarter of the time.
    let mut start_ms = REST_MS.min(end_ms / 4);
    for burst in bursts {
        let margin_ms = if burst.needs_catch_up() {
            CATCH_UP_MS
        } else {
            0
        };
        for mut fault in burst.faults {
            fault.at_ms += start_ms + margin_ms;
            // The last fault may be shortened, but not to less than half.
            if fault.at_ms + fault.for_ms.div_ceil(2) <= end_ms {
                fault.for_ms = fault.for_ms.min(end_ms - fault.at_ms);
                plan.faults.push(fault);
            }
        }
        start_ms += burst.length_ms + 2 * margin_ms;
    }
    plan.numbered()
}

/// Converts a fault that was generated for a cluster of the size of `group` into one on that group.
/// Returns `None` if it can have no effect there.
pub fn within(fault: &FaultSpec, topology: &Topology, group: &str) -> Option<FaultSpec> {
    if topology.roles.len() == 1 {
        return Some(fault.clone());
    }

    // n1 becomes the first member of the group, and so on. Higher numbers become spares.
    let members = topology.members(Some(group));
    let nodes = members
        .into_iter()
        .chain((topology.count() + 1..).map(Node));
    let mut fault = fault.renamed(|node| nodes.clone().nth(usize::from(node.0) - 1))?;

    // Nodes that are chosen at run time, such as the leader, must be chosen within the group.
    let needs_scope = match &fault.action {
        ActionSpec::Partition(Shape::ClientCut(nodes)) => {
            // The nodes that serve clients have the lowest numbers. Cutting the clients off from
            // any others has no effect.
            let serves_clients = nodes.iter().any(|node| node.0 <= topology.serving_count());
            if !serves_clients {
                return None;
            }
            false
        }
        ActionSpec::Packets(_)
        | ActionSpec::Version(_)
        | ActionSpec::Custom(_)
        | ActionSpec::Hold(_)
        | ActionSpec::Chase(_) => fault.named().is_empty() && !fault.is_background_latency(),
        ActionSpec::Partition(_) => fault.needs_leader(),
        ActionSpec::Admin(_) | ActionSpec::Member(_) => true,
        _ => !matches!(fault.targets(), Some(Targets::Nodes(_))),
    };
    fault.scope = needs_scope.then(|| group.to_owned());
    Some(fault)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fault::model::tests::model,
        planner::{self, Nemesis, PlanSpec, declared::declared_bursts, pace::Spacing},
    };

    #[test]
    fn combined_plans_are_valid_and_survivable() {
        let model = model();
        let time_ms = 120_000;
        let topology = &model.topology;
        for (seed, nemesis) in (0..60).zip([Nemesis::Mixed, Nemesis::Swarm].iter().cycle()) {
            let of_group = |group: &str| {
                let mut spec = PlanSpec::new(*nemesis, 3, time_ms, seed);
                spec.without = [crate::FaultClass::Admin, crate::FaultClass::Membership].into();
                let plan = planner::internal::generate(&spec, &[*nemesis], Spacing::Overlapping);
                let faults = plan.unwrap().faults.into_iter();
                let moved = |planned: ScheduledFault| {
                    Some(planned.with(within(&planned.fault, topology, group)?))
                };
                let faults = faults.filter_map(moved).collect();
                Burst::all_of(&FaultPlan { faults })
            };
            let declared = declared_bursts(&model, seed);
            let bursts = in_turn(vec![declared, of_group("a"), of_group("b")]);
            let plan = sequence(bursts, time_ms);
            plan.validate(topology, time_ms).unwrap();
            assert!(plan.classes().contains(&FaultKind::Upgrade));
            assert_eq!(plan.footprint(topology).too_close(8), None);
            for group in ["a", "b"] {
                assert!(plan.of_group(topology, group).max_destroyed(3) <= 1);
            }
        }
    }
}
