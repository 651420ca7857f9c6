//! Tracks the nodes that have crashed for good, so that a run can end early if too few are left.
//!
//! Not every exit is a crash: a correct node may exit if, for example, its disk fails. Such a fault
//! *excuses* the exit, and the node is restarted. The rules for excuses are in `checks/excuses.rs`,
//! and they need a [`FaultReport`], which exists only once a fault has ended. To apply them
//! earlier, this module builds provisional reports from the progress updates of the faults.

use crate::checks::{Circumstances, Symptom};
use crate::evidence::{NodeExit, Transition};
use crate::timeline::Fault;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{
    FaultEffect, FaultReport, FaultSpec, FaultUpdate, ScheduledFault, Topology,
};
use ordeal_nemesis::process::UnexpectedExit;
use std::collections::{BTreeMap, BTreeSet};

/// The exits of nodes so far, and the faults that may excuse them.
#[derive(Debug, Default)]
pub(super) struct Mortality {
    /// A provisional report of each fault that can make nodes exit, by id.
    faults: BTreeMap<u32, FaultReport>,
    /// The time of each exit, by node and pid.
    exits: BTreeMap<(Node, u32), Time>,
    /// The nodes that have crashed and will not be restarted.
    dead: BTreeSet<Node>,
}

impl Mortality {
    /// Replaces the provisional report of `fault` with one that includes `update`. Ignores a fault
    /// that cannot make a correct node exit.
    pub(super) fn observe(&mut self, update: &FaultUpdate, fault: FaultSpec) {
        use FaultPhase::{Healed, NoEffect, Skipped};
        if !fault.may_stop_nodes() {
            return;
        }

        // `window_ns` is the period in which the fault is active. As far as is known yet, that
        // lasts from the fault's first update to this one.
        let previous_report = self.faults.get(&update.fault);
        let previous_window = previous_report.and_then(|report| report.window_ns);
        let start_ns = previous_window.map_or(update.time_ns, |(start_ns, _)| start_ns);

        // An update has no planned times and no measured effect, so those fields get placeholders.
        let report = FaultReport {
            planned: ScheduledFault {
                id: update.fault,
                at_ms: 0,
                for_ms: 0,
                fault,
            },
            nodes: update.nodes.clone(),
            window_ns: Some((start_ns, update.time_ns)),
            effect: FaultEffect::Indeterminate(String::new()),
            healed: matches!(update.what, Healed | NoEffect | Skipped),
            met_by: Vec::new(),
            began_ns: None,
            clock_usage: Default::default(),
            was_needless: false,
        };
        self.faults.insert(update.fault, report);
    }

    /// Returns true if some fault may excuse `symptom`, such as an exit or a logged error.
    ///
    /// A fault excuses only the processes that ran into it, for example by getting an injected I/O
    /// error. Its report lists those in `met_by`, but the list is known only once the fault has
    /// ended. This function therefore assumes that the process in question is listed, provided that
    /// the fault acts on its node.
    pub(super) fn may_excuse(&mut self, symptom: Symptom<'_>) -> bool {
        // Only an exit has a pid. The rules match other symptoms by node, so any pid will do.
        let pid = match symptom {
            Symptom::Exit(exit) => exit.process.pid,
            _ => 0,
        };
        for report in self.faults.values_mut() {
            let affected_node = symptom.node().filter(|node| report.nodes.contains(node));
            report.met_by = Vec::from_iter(affected_node.map(|node| (node, pid)));
            if Circumstances::during_run(&[Fault::of(report)]).excuses(symptom) {
                return true;
            }
        }
        false
    }

    /// Records an exit. Returns true if it is a new crash: no fault can excuse it, and its node
    /// does not count as dead already.
    pub(super) fn record_exit(&mut self, exit: &NodeExit) -> bool {
        let UnexpectedExit { node, pid, .. } = exit.process;
        self.exits.insert((node, pid), exit.time);
        if self.may_excuse(Symptom::Exit(exit)) {
            return false;
        }

        // A node that a membership fault was removing has crashed, but does not count as dead. The
        // cluster does not need that node, and healing the fault starts it again.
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

    /// Returns true if too many nodes are dead for `topology` to serve. `spares` is the number of
    /// extra nodes, outside the initial cluster, that could replace a dead one.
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
