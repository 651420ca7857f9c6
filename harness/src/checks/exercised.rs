//! Determines the fault classes, situations, workloads and standbys that a run did not exercise.
//!
//! Example: a run with `--nemesis kill` is valid, but says nothing about partitions.

use super::coverage::unreached;
use crate::timeline::{Fault, Run, operation};
use crate::verdict::NotExercised;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::FaultKind;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::workload::Workload;
use std::collections::BTreeSet;

/// The workloads and nodes that had a successful operation, collected in one pass over the history.
pub(super) struct Exercised<'a> {
    run: Run<'a>,
    workload: &'a dyn Workload,
    served: BTreeSet<&'a str>,
    responders: BTreeSet<Node>,
}

impl<'a> Exercised<'a> {
    pub(super) fn new(run: Run<'a>, workload: &'a dyn Workload) -> Self {
        Exercised {
            run,
            workload,
            served: BTreeSet::new(),
            responders: BTreeSet::new(),
        }
    }

    pub(super) fn record(&mut self, operation: &Operation) {
        if operation.success().is_some() {
            // A mix consists of several workloads, and `part` is the one that sent the operation.
            let part = self.workload.part_of(&operation.invocation);
            self.served
                .insert(part.unwrap_or(self.run.plan.workload_name()));
            self.responders.extend(operation::responder(operation));
        }
    }

    pub(super) fn finish(self) -> NotExercised {
        let Run { plan, timeline } = self.run;
        let confirmed = BTreeSet::from_iter(timeline.faults.iter().filter_map(Fault::tested_class));

        // Custom faults and upgrades can be missed only if the target defines some.
        let model = plan.cluster.model();
        let classes = FaultKind::ALL.into_iter().filter(|class| match class {
            FaultKind::Custom => !model.custom.is_empty(),
            FaultKind::Upgrade => !model.upgrades.is_empty(),
            _ => true,
        });

        let declared = &timeline.clients.supported_workloads;
        let workloads = declared.iter().filter(|name| !name.is_mix());
        let workloads = workloads.filter(|name| !self.served.contains(name.as_str()));
        NotExercised {
            fault_classes: classes.filter(|class| !confirmed.contains(class)).collect(),
            situations: unreached(self.run),
            workloads: workloads.map(ToString::to_string).collect(),
            standbys: self.silent_standbys(),
        }
    }

    /// Returns the standbys in whose place the fixed primary has answered every request. Neither an
    /// election nor a quorum shows that they work.
    fn silent_standbys(&self) -> Vec<String> {
        let topology = self.run.plan.cluster.topology();
        let Some(primary) = topology.primary.filter(|it| self.responders.contains(it)) else {
            return Vec::new();
        };

        let mut standbys = topology.members(Some(&topology.role_of(primary).group));
        standbys.retain(|node| !self.responders.contains(node));
        standbys.iter().map(Node::to_string).collect()
    }
}
