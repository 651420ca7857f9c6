//! Decides during a run whether crashed nodes will stay down, so that the run can end early.

use crate::checks::{Circumstances, Symptom};
use crate::evidence::{NodeDeath, Transition};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{
    FaultEffect, FaultReport, FaultSpec, FaultUpdate, ScheduledFault, Topology,
};
use ordeal_nemesis::process::UnexpectedExit;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes that have crashed and will not be restarted.
#[derive(Debug, Default)]
pub(super) struct Mortality {
    /// A provisional report of each fault that can make nodes exit, by id.
    faults: BTreeMap<u32, FaultReport>,
    /// The time of each exit, by node and pid.
    exits: BTreeMap<(Node, u32), Time>,
    dead: BTreeSet<Node>,
}

impl Mortality {
    /// Updates the provisional report of `fault`, so that an exit can be checked by the rules of
    /// the verdict while the fault is still active. Missing fields get placeholders.
    pub(super) fn observe(&mut self, update: &FaultUpdate, fault: FaultSpec) {
        use FaultPhase::{Healed, NoEffect, Skipped};
        if !fault.may_stop_nodes() {
            return;
        }

        let earlier = self
            .faults
            .get(&update.fault)
            .and_then(|fault| fault.window_ns);
        let from = earlier.map_or(update.time_ns, |(from, _)| from);
        let report = FaultReport {
            planned: ScheduledFault {
                id: update.fault,
                at_ms: 0,
                for_ms: 0,
                fault,
            },
            nodes: update.nodes.clone(),
            window_ns: Some((from, update.time_ns)),
            effect: FaultEffect::Indeterminate(String::new()),
            healed: matches!(update.what, Healed | NoEffect | Skipped),
            met_by: Vec::new(),
            began_ns: None,
            clock_usage: Default::default(),
            was_needless: false,
        };
        self.faults.insert(update.fault, report);
    }

    /// Returns true unless the verdict is certain to count `symptom`. Which processes hit a fault
    /// is known only once it has ended, so this assumes that the one in question did.
    pub(super) fn may_excuse(&mut self, symptom: Symptom<'_>) -> bool {
        // An error names no process, so its pid is a placeholder.
        let pid = match symptom {
            Symptom::Exit(exit) => exit.death.pid,
            _ => 0,
        };
        self.faults.values_mut().any(|fault| {
            let node = symptom.node().filter(|node| fault.nodes.contains(node));
            fault.met_by = Vec::from_iter(node.map(|node| (node, pid)));
            Circumstances::during_run(std::slice::from_ref(fault)).excuses(symptom)
        })
    }

    /// Records an exit. Returns true if no fault can excuse it, in which case it is a violation.
    pub(super) fn record_exit(&mut self, exit: &NodeDeath) -> bool {
        let UnexpectedExit { node, pid, .. } = exit.death;
        self.exits.insert((node, pid), exit.time);
        if self.may_excuse(Symptom::Exit(exit)) {
            return false;
        }

        // The cluster does not need a removed node, and the heal starts it again.
        if exit.transition == Some(Transition::Leaving) {
            return true;
        }
        self.dead.insert(node)
    }

    /// Records that the crashed `node` will be restarted after all.
    pub(super) fn expect_back(&mut self, node: Node) {
        self.dead.remove(&node);
    }

    /// Returns the time of `exit`, if it has been recorded.
    pub(super) fn time_of(&self, exit: &UnexpectedExit) -> Option<Time> {
        self.exits.get(&(exit.node, exit.pid)).copied()
    }

    /// Returns true if the remaining nodes of `topology` cannot serve, even with `spares` more.
    pub(super) fn is_fatal(&self, topology: &Topology, spares: usize) -> bool {
        // Each spare makes up for one dead node.
        let down = BTreeSet::from_iter(self.dead.iter().copied().skip(spares));
        !down.is_empty() && !topology.is_available(&down, &BTreeSet::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn crashes_end_a_run_only_if_they_are_those_of_members() {
        let topology = crate::tests::plan("nodes = 3").unwrap().cluster.topology();
        for (transition, is_fatal) in [("leaving", false), ("kept", true)] {
            let mut mortality = Mortality::default();
            for node in ["n1", "n2"] {
                let death = json!({
                    "time": 1, "node": node, "pid": 7, "status": "signal: 11 (SIGSEGV)",
                    "log_tail": [], "transition": transition,
                });
                assert!(mortality.record_exit(&from_value(death).unwrap()));
            }
            assert_eq!(mortality.is_fatal(&topology, 0), is_fatal, "{transition}");
        }
    }

    #[test]
    fn only_a_plausible_exit_near_its_fault_is_not_final() {
        let error = "exit status: 1";
        let segfault = "signal: 11 (SIGSEGV)";
        for (fault, phase, status, seconds, is_final) in [
            ("disk n2: write-error", "installed", error, 60, false),
            ("disk n2: write-error", "healed", error, 11, false),
            ("disk n2: write-error", "healed", error, 12, true),
            ("disk n2: write-error", "installed", segfault, 2, true),
            ("disk n2: slow-fsync 50ms", "installed", error, 2, true),
            ("memory n2: 64mb", "installed", error, 2, true),
            ("pause n2", "installed", error, 2, true),
        ] {
            let mut mortality = Mortality::default();
            let second = 1_000_000_000_u64;
            let update = json!({
                "time_ns": second, "fault": 1, "class": "disk", "what": phase, "nodes": ["n2"],
                "message": "",
            });
            mortality.observe(&from_value(update).unwrap(), fault.parse().unwrap());
            for (node, is_final) in [("n2", is_final), ("n3", true)] {
                let death = json!({
                    "time": seconds * second, "node": node, "pid": 7, "status": status,
                    "log_tail": [],
                });
                let actual = mortality.record_exit(&from_value(death).unwrap());
                assert_eq!(actual, is_final, "{fault}, {phase}, {status}, {node}");
            }
        }
    }
}
