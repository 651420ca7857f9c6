//! Decides whether an injected fault excuses a node's exit or error.
//!
//! This is the only such rule. The verdict applies it, and so do the decisions during a run to stop
//! early and to restart a node.

use crate::time::clock::nanos;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{ActionSpec, EpisodeRecord, FaultReport, FaultSpec, Outage};
use ordeal_nemesis::process::UnexpectedExit;
use ordeal_nemesis::process::internal::Ending;
use std::time::Duration;

/// The time after a fault is healed during which a node may still give up because of it.
pub(super) const EXCUSED_WITHIN: Duration = Duration::from_secs(10);

/// The largest headroom, in MiB, at which nearly any new allocation fails. It covers the limits of
/// random schedules.
const TIGHT_HEADROOM_MB: u32 = 1;

/// A sign that a node has given up.
#[derive(Clone, Copy)]
pub(crate) enum Symptom<'a> {
    Exit(&'a UnexpectedExit),
    /// An error in the node's log, or a failed test command in its container.
    Error(Node),
}

impl Symptom<'_> {
    /// Returns true if the node hit `fault`, which can cause this symptom and was active at `time`
    /// or shortly before.
    pub(crate) fn is_excused_by(self, fault: &FaultReport, time: Time) -> bool {
        let is_recent = fault.window_ns.is_some_and(|(from, to)| {
            let from = fault.began_ns.map_or(from, |began| began.min(from));
            // A fault that could not be healed stays active.
            from <= time.0 && (!fault.healed || time.0 <= to.saturating_add(nanos(EXCUSED_WITHIN)))
        });
        is_recent && self.is_explained_by(fault)
    }

    /// Returns true if the node hit `fault`, which can cause this symptom.
    fn is_explained_by(self, fault: &FaultReport) -> bool {
        let spec = &fault.planned.fault;
        match self {
            Symptom::Exit(exit) => {
                fault.met_by.contains(&(exit.node, exit.pid)) && can_cause(spec, exit)
            }
            Symptom::Error(node) => {
                spec.may_stop_nodes() && fault.met_by.iter().any(|(hit, _)| *hit == node)
            }
        }
    }

    /// Returns true if one of `faults` excuses this symptom at `time`.
    pub(crate) fn is_excused(self, faults: &[FaultReport], time: Time) -> bool {
        faults.iter().any(|fault| self.is_excused_by(fault, time))
    }
}

/// Returns true if a fault of this kind can cause this kind of exit.
pub(crate) fn can_cause(fault: &FaultSpec, exit: &UnexpectedExit) -> bool {
    match &fault.action {
        _ if !fault.may_stop_nodes() => false,
        ActionSpec::Custom(_) => true,
        // Programs report a failed allocation in any words, and some do not check for one.
        ActionSpec::Memory(limit) if limit.room_mb <= TIGHT_HEADROOM_MB => {
            exit.is_self_terminated() || Ending::of(exit).is_segmentation_fault()
        }
        ActionSpec::Memory(_) => exit.is_self_terminated() && exit.mentions_out_of_memory(),
        _ => exit.is_self_terminated(),
    }
}

/// Returns the outage of `episode`, unless a restart showed that a clock's backward step caused it.
pub(crate) fn unexcused_outage(episode: &EpisodeRecord) -> Option<&Outage> {
    if episode.needed_clock_restart {
        return None;
    }
    episode.outage.as_ref()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::internal::{FaultEffect, ScheduledFault};
    use ordeal_nemesis::process::internal::last_panic;

    fn record(fault: &str, met_by: &[(Node, u32)]) -> FaultReport {
        FaultReport {
            planned: ScheduledFault {
                id: 1,
                at_ms: 0,
                for_ms: 1,
                fault: fault.parse().unwrap(),
            },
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
            let explains =
                |hits| exits.map(|exit| Symptom::Exit(exit).is_explained_by(&record(fault, hits)));
            assert_eq!(explains(&hits), explained, "{fault}");
            for others in [&[][..], &[(Node(1), 8), (Node(2), 7)]] {
                assert!(
                    !Symptom::Exit(&eio).is_explained_by(&record(fault, others)),
                    "{fault}: {others:?}"
                );
            }
        }
    }

    #[test]
    fn only_a_tight_memory_limit_explains_a_crash_that_does_not_mention_memory() {
        let explains =
            |fault, exit| Symptom::Exit(exit).is_explained_by(&record(fault, &[(Node(1), 7)]));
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
