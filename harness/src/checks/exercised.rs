//! Determines the fault classes, the situations and the workloads that a run did not exercise.

use super::coverage::{tested_class, unreached};
use crate::evidence::Evidence;
use crate::verdict::NotExercised;
use ordeal_nemesis::internal::FaultKind;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::workload::Workload;
use std::collections::BTreeSet;

/// The workloads that had a successful operation, collected in one pass over the history.
pub(super) struct Exercised<'a> {
    evidence: &'a Evidence,
    workload: &'a dyn Workload,
    served: BTreeSet<&'a str>,
}

impl<'a> Exercised<'a> {
    pub(super) fn new(evidence: &'a Evidence, workload: &'a dyn Workload) -> Self {
        Exercised {
            evidence,
            workload,
            served: BTreeSet::new(),
        }
    }

    pub(super) fn record(&mut self, operation: &Operation) {
        if operation.success().is_some() {
            // A mix consists of several workloads, and `part` is the one that sent the operation.
            let part = self.workload.part_of(&operation.invocation);
            self.served
                .insert(part.unwrap_or(self.evidence.plan.workload_name()));
        }
    }

    pub(super) fn finish(self) -> NotExercised {
        let plan = &self.evidence.plan;
        let record = &self.evidence.record;
        let faults = record.faults.iter();
        let confirmed = BTreeSet::from_iter(faults.filter_map(|fault| tested_class(fault, record)));

        // Custom faults and upgrades can be missed only if the target defines some.
        let model = plan.cluster.model();
        let classes = FaultKind::ALL.into_iter().filter(|class| match class {
            FaultKind::Custom => !model.custom.is_empty(),
            FaultKind::Upgrade => !model.upgrades.is_empty(),
            _ => true,
        });

        // If the plan does not say which workloads the target supports, the run's record does.
        let declared = plan.cluster.declared_workloads();
        let declared = declared.unwrap_or(&record.declared_workloads);
        let workloads = declared.iter().filter(|name| !name.is_mix());
        let workloads = workloads.filter(|name| !self.served.contains(name.as_str()));
        NotExercised {
            fault_classes: classes.filter(|class| !confirmed.contains(class)).collect(),
            situations: unreached(self.evidence),
            workloads: workloads.map(ToString::to_string).collect(),
        }
    }
}
