//! What a fault is the cause of, besides what it does: whether it ended a process that nobody had
//! told to end, and what a disk had lost by it that lost power later.
//!
//! That a node ends while a fault is in force proves nothing: a node has its own reasons to end
//! too. A fault is the cause only of the end of a process that met it, and only of an end that it
//! can bring about.

use std::collections::BTreeSet;

use super::{FaultRecord, Injection};
use crate::{
    fault::{Ailment, Fault},
    node::Node,
    process::Death,
};

impl FaultRecord {
    /// Whether this fault explains that death: the process met it, and ended itself; one that got
    /// no memory also says so. When it died is not looked at.
    pub fn explains(&self, death: &Death) -> bool {
        self.met_by.contains(&(death.node, death.pid)) && can_end(&self.planned.fault, death)
    }
}

/// Which nodes lost power after their fsyncs had failed, in a sentence; none where there are none.
///
/// What such an fsync was to write is in the page cache, where it counts as written, and on no
/// disk: see [`crate::planner::atlas`]. A cluster that has lost what it acknowledged may have lost
/// it so.
pub fn trusted_caches(records: &[FaultRecord]) -> Option<String> {
    let is_fsync_error =
        |record: &&FaultRecord| record.planned.fault.ailment() == Some(Ailment::FsyncError);
    let is_power_loss = |record: &&FaultRecord| matches!(record.planned.fault, Fault::PowerLoss(_));
    let begun = |record: &FaultRecord| record.window_ns.map(|(from, _)| from);
    let mut losses: Vec<String> = Vec::new();
    for failure in records.iter().filter(is_fsync_error) {
        let nodes: BTreeSet<Node> = failure.met_by.iter().map(|(node, _)| *node).collect();
        for node in nodes {
            let mut later = records
                .iter()
                .filter(is_power_loss)
                .filter(|loss| begun(loss) > begun(failure));
            if let Some(loss) = later.find(|loss| loss.nodes.contains(&node)) {
                let (first, second) = (failure.planned.id, loss.planned.id);
                losses.push(format!(
                    "{node} lost power (fault {second}) after its fsyncs had failed (fault {first})"
                ));
            }
        }
    }
    (!losses.is_empty()).then(|| {
        format!(
            "{}: what those were to write was in its page cache only, and whoever trusts that \
             acknowledges what is on no disk",
            losses.join(", ")
        )
    })
}

impl Injection<'_> {
    /// Takes down that this process met the fault.
    pub(crate) fn has_met(&mut self, node: Node, pid: u32) {
        if !self.met_by.contains(&(node, pid)) {
            self.met_by.push((node, pid));
        }
    }

    /// Whether this fault explains that death.
    pub(crate) fn explains(&self, death: &Death) -> bool {
        self.met_by.contains(&(death.node, death.pid)) && can_end(&self.planned.fault, death)
    }
}

/// Whether a fault of this kind ends processes in this way.
fn can_end(fault: &Fault, death: &Death) -> bool {
    match fault {
        Fault::Memory(_) => death.is_by_itself() && death.tells_of_memory(),
        Fault::Disk(fault) => fault.ailment.is_noticed() && death.is_by_itself(),
        Fault::Damage(_) => death.is_by_itself(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fault::PlannedFault, proof::Effect};

    fn record(fault: &str, met_by: &[(Node, u32)]) -> FaultRecord {
        FaultRecord {
            planned: PlannedFault {
                id: 1,
                at_ms: 0,
                for_ms: 1,
                fault: fault.parse().unwrap(),
            },
            nodes: vec![Node(1)],
            window_ns: Some((0, 1)),
            effect: Effect::NoEffect("it is looked at by nobody".into()),
            healed: true,
            met_by: met_by.to_vec(),
        }
    }

    #[test]
    fn a_power_loss_after_a_failed_fsync_is_told_with_both_faults() {
        let mut failure = record("disk n1 n2: fsync-error", &[(Node(2), 7)]);
        let mut loss = record("power-loss leader", &[]);
        (loss.planned.id, loss.nodes, loss.window_ns) = (2, vec![Node(2)], Some((5, 6)));
        let losses = trusted_caches(&[failure.clone(), loss.clone()]).unwrap();
        assert!(
            losses.starts_with("n2 lost power (fault 2) after its fsyncs had failed (fault 1): "),
            "{losses}"
        );
        assert_eq!(trusted_caches(&[failure.clone()]), None);
        loss.nodes = vec![Node(1)];
        assert_eq!(
            trusted_caches(&[failure.clone(), loss.clone()]),
            None,
            "it met none"
        );
        (loss.nodes, failure.window_ns) = (vec![Node(2)], Some((7, 8)));
        assert_eq!(trusted_caches(&[failure, loss]), None, "it came before");
    }

    fn death(status: &str, message: &str) -> Death {
        Death {
            node: Node(1),
            pid: 7,
            status: status.into(),
            panic: None,
            log_tail: vec!["serving".into(), message.into()],
        }
    }

    #[test]
    fn a_fault_explains_only_the_end_that_it_can_bring_about_of_a_process_that_met_it() {
        let met = [(Node(1), 7)];
        let eio = death("exit status: 1", "wal: Input/output error (os error 5)");
        let abort = death(
            "signal: 6 (SIGABRT) (core dumped)",
            "memory allocation of 64 bytes failed",
        );
        let crash = death(
            "signal: 11 (SIGSEGV)",
            "memory allocation of 64 bytes failed",
        );
        let killed = death("signal: 9 (SIGKILL)", "serving");
        for failure in [
            "disk n1: read-error",
            "disk n1: full after 64kb",
            "damage n1: wipe",
        ] {
            assert!(record(failure, &met).explains(&eio), "{failure}");
            assert!(record(failure, &met).explains(&abort), "{failure}");
            assert!(!record(failure, &met).explains(&crash), "{failure}");
            assert!(!record(failure, &met).explains(&killed), "{failure}");
            assert!(
                !record(failure, &[]).explains(&eio),
                "no request met it: {failure}"
            );
            let other = [(Node(1), 8), (Node(2), 7)];
            assert!(
                !record(failure, &other).explains(&eio),
                "another met it: {failure}"
            );
        }
        assert!(record("memory n1: 0mb", &met).explains(&abort));
        assert!(!record("memory n1: 0mb", &met).explains(&eio));
        assert!(!record("memory n1: 0mb", &met).explains(&crash));
        assert!(!record("memory n1: 0mb", &met).explains(&killed));
        assert!(!record("disk n1: slow-fsync 50ms", &met).explains(&eio));
        assert!(!record("pause n1", &met).explains(&eio));
    }
}
