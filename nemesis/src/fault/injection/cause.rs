//! Attributes unplanned process exits to faults.
//!
//! A node can crash for its own reasons while a fault is active, so timing alone is not evidence. A
//! fault explains an exit only if that process hit the fault and exited in a way that the fault can
//! cause.

use super::{FaultReport, Injection};
use crate::{
    fault::{FaultAction, FaultSpec},
    node::Node,
    process::UnexpectedExit,
};

/// The largest headroom, in MiB, at which nearly any new allocation fails. It covers the limits of
/// random schedules.
const TIGHT_HEADROOM_MB: u32 = 1;

impl FaultReport {
    /// Returns true if this fault explains `exit`: the process hit the fault and exited on its
    /// own. For a memory limit that is not tight, its output must also mention memory exhaustion.
    /// The time of the exit is not considered.
    pub fn explains(&self, exit: &UnexpectedExit) -> bool {
        self.met_by.contains(&(exit.node, exit.pid)) && can_cause(&self.planned.fault, exit)
    }
}

impl Injection<'_> {
    /// Records that process `pid` of `node` hit the fault.
    pub(crate) fn record_hit(&mut self, node: Node, pid: u32) {
        if !self.met_by.contains(&(node, pid)) {
            self.met_by.push((node, pid));
        }
    }

    /// Returns true if this fault explains `exit`. See [`FaultReport::explains`].
    pub(crate) fn explains(&self, exit: &UnexpectedExit) -> bool {
        self.met_by.contains(&(exit.node, exit.pid)) && can_cause(&self.planned.fault, exit)
    }
}

impl FaultSpec {
    /// Returns true if a correct process that hits this fault may report an error and exit.
    pub fn may_stop_nodes(&self) -> bool {
        match &self.action {
            FaultAction::Custom(custom) => custom.may_stop,
            FaultAction::Disk(fault) => fault.ailment.is_detectable(),
            FaultAction::Memory(_) | FaultAction::Damage(_) => true,
            _ => false,
        }
    }
}

/// Returns true if a fault of this kind can cause this kind of exit.
fn can_cause(fault: &FaultSpec, exit: &UnexpectedExit) -> bool {
    match &fault.action {
        _ if !fault.may_stop_nodes() => false,
        FaultAction::Custom(_) => true,
        // Programs report a failed allocation in any words, and some do not check for one.
        FaultAction::Memory(limit) if limit.room_mb <= TIGHT_HEADROOM_MB => {
            exit.is_self_terminated() || exit.is_segmentation_fault()
        }
        FaultAction::Memory(_) => exit.is_self_terminated() && exit.mentions_out_of_memory(),
        _ => exit.is_self_terminated(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fault::ScheduledFault, process::internal::last_panic, proof::FaultEffect};

    fn record(fault: &str, met_by: &[(Node, u32)]) -> FaultReport {
        FaultReport {
            planned: ScheduledFault::of(1, 0, 1, fault),
            nodes: vec![Node(1)],
            window_ns: Some((0, 1)),
            effect: FaultEffect::NoEffect("irrelevant".into()),
            healed: true,
            met_by: met_by.to_vec(),
            began_ns: None,
            clock_usage: Default::default(),
        }
    }

    fn exit(status: &str, message: &str) -> UnexpectedExit {
        UnexpectedExit {
            node: Node(1),
            pid: 7,
            status: status.into(),
            panic: None,
            log_tail: vec!["serving".into(), message.into()],
        }
    }

    #[test]
    fn explains_only_plausible_exits_of_affected_processes() {
        let hits = [(Node(1), 7)];
        let eio = exit("exit status: 1", "wal: Input/output error (os error 5)");
        let no_memory = "memory allocation of 64 bytes failed";
        let abort = exit("signal: 6 (SIGABRT) (core dumped)", no_memory);
        let crash = exit("signal: 11 (SIGSEGV)", no_memory);
        let killed = exit("signal: 9 (SIGKILL)", "serving");
        for (fault, explained) in [
            ("disk n1: read-error", [true, true, false, false]),
            ("disk n1: full after 64kb", [true, true, false, false]),
            ("damage n1: wipe", [true, true, false, false]),
            ("memory n1: 0mb", [true, true, true, false]),
            ("memory n1: 2mb", [false, true, false, false]),
            ("disk n1: slow-fsync 50ms", [false; 4]),
            ("pause n1", [false; 4]),
        ] {
            let exits = [&eio, &abort, &crash, &killed];
            let explains = |hits| exits.map(|exit| record(fault, hits).explains(exit));
            assert_eq!(explains(&hits), explained, "{fault}");
            for others in [&[][..], &[(Node(1), 8), (Node(2), 7)]] {
                assert!(!record(fault, others).explains(&eio), "{fault}: {others:?}");
            }
        }
    }

    #[test]
    fn only_a_tight_memory_limit_explains_a_crash_that_does_not_mention_memory() {
        let explains = |fault, exit| record(fault, &[(Node(1), 7)]).explains(exit);
        let with_log = |log: &str| UnexpectedExit {
            panic: last_panic(log),
            ..exit("exit status: 2", "")
        };
        let crashes = [
            exit("signal: 11 (SIGSEGV)", "serving"),
            exit("exit status: 139", "serving"),
            exit("exit status: 134", "Failed to create main carrier"),
            with_log("SIGSEGV: segmentation violation\nPC=0x43a1f2 m=3 sigcode=1 addr=0x0\n"),
        ];
        for crash in &crashes {
            assert!(explains("memory n1: 1mb", crash), "{crash:?}");
            assert!(!explains("memory n1: 64mb", crash), "{crash:?}");
        }
        let reported = UnexpectedExit {
            log_tail: vec!["runtime: out of memory".into()],
            ..crashes[3].clone()
        };
        assert!(explains("memory n1: 64mb", &reported));
    }
}
