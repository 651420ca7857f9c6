//! The excuses by which a correct process may end.
//!
//! Example: a write of n1 fails with EIO at 5 s, and n1 aborts at 5.1 s. Giving up is a correct
//! response to a bad disk. A segmentation fault is not, and neither is an abort a minute later.

use super::{Circumstances, Excuse, Ground};
use crate::checks::symptom::Symptom;
use crate::finding::facts::Effect::Excused;
use crate::finding::facts::{AssertionType, NodeEventKind};
use crate::timeline::{Fault, Interval, NodeExit, Process};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{ActionSpec, FaultKind, FaultSpec};
use ordeal_nemesis::process::UnexpectedExit;
use ordeal_nemesis::process::internal::{Ending, Irregularity};
use std::time::Duration;

/// The texts of the errors that disk faults inject: EIO in glibc and Go, EIO in musl, and ENOSPC.
const DISK_ERRORS: [&str; 3] = ["input/output error", "i/o error", "no space left on device"];

/// The time after a fault is healed during which a node may still give up because of it.
pub(super) const AFTER_HEAL: Duration = Duration::from_secs(10);

/// The largest headroom, in MiB, at which nearly any new allocation fails. It covers the limits of
/// random schedules.
const TIGHT_HEADROOM_MB: u32 = 1;

pub(super) const PRINCIPLE: &str = "A correct process may end";

pub(super) const EXCUSES: &[Excuse] = &[
    Excuse {
        name: "membership_change",
        effect: Excused,
        manual: [
            "An orderly exit of a node that is leaving or joining, if the target has a `join` \
             command. A panic, a failed assertion, a memory error or a signal is not orderly",
            "Until the node responds as a member. If its removal was void, it may still exit with \
             0, once",
            "Servers exit when they are removed, or when they cannot join yet",
        ],
        applies: membership_change,
    },
    Excuse {
        name: "requested_restart",
        effect: Excused,
        manual: [
            "An exit or abort of a process that has printed a line that matches `logs.restart`",
            "For that process",
            "Its service manager would restart it, and so does ordeal",
        ],
        applies: requested_restart,
    },
    Excuse {
        name: "disk_fault",
        effect: Excused,
        manual: [
            "An exit or abort of a process that has met a disk error, a corrupt read or a damaged \
             file. Also an error in its node's log, or a failed test command there",
            "From the fault until 10 s after its heal",
            "Giving up is a correct response to a bad disk",
        ],
        applies: disk_fault,
    },
    Excuse {
        name: "memory_limit",
        effect: Excused,
        manual: [
            "An exit, an abort, an error in the log or a failed test command of a node under a \
             memory limit. With a headroom of at most 1 MiB, also a segmentation fault. With \
             more, only an exit whose output reports a lack of memory",
            "From the fault until 10 s after its heal",
            "Few programs survive a failed allocation, and some do not check for one",
        ],
        applies: memory_limit,
    },
    Excuse {
        name: "asserted_disk_error",
        effect: Excused,
        manual: [
            "An `unreachable` assertion of a node that has met a disk error, if its message or \
             its details quote that error",
            "From the fault until 10 s after its heal",
            "A system that is otherwise tested without disk errors marks their handling this way",
        ],
        applies: asserted_disk_error,
    },
    Excuse {
        name: "declared_fault",
        effect: Excused,
        manual: [
            "Any exit, an error in the log or a failed test command of a node under a custom \
             fault with `stops_node`",
            "From the fault until 10 s after its heal",
            "The target has declared that effect",
        ],
        applies: declared_fault,
    },
    Excuse {
        name: "declared_stop_code",
        effect: Excused,
        manual: [
            "An exit with one of the target's `stop_codes`, without a report of a panic, a failed \
             assertion or a memory error",
            "At a stop that ordeal has requested",
            "The target has declared that code to be orderly",
        ],
        applies: declared_stop_code,
    },
    Excuse {
        name: "stopped_sidecar",
        effect: Excused,
        manual: [
            "An exit of a sidecar with an error code, but not by a crash signal such as SIGSEGV \
             or SIGABRT",
            "At a stop that ordeal has requested",
            "A sidecar may fail once its server is gone",
        ],
        applies: stopped_sidecar,
    },
    Excuse {
        name: "detached_server",
        effect: Excused,
        manual: [
            "The exit of a server that has detached itself, unless it dies of a crash signal. \
             Only Linux 6.15 and later report that signal, so keep servers in the foreground",
            "At a stop that ordeal has requested",
            "Only the exit code of the command that started it is known",
        ],
        applies: detached_server,
    },
    Excuse {
        name: "survived_report",
        effect: Excused,
        manual: [
            "A report of a panic, a failed assertion or a memory error in the log of a node that \
             ran on until it was killed. It counts if it matches `logs.fail`, or if it ends the \
             log and was written in the node's last second",
            "At a kill",
            "The report may be that of one thread or of a child process",
        ],
        applies: survived_report,
    },
];

/// Applies to the orderly exit of a node that was leaving or joining the cluster. A node whose
/// requested removal did not happen may only exit with code 0.
fn membership_change(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    let Symptom::Exit(exit) = symptom else {
        return None;
    };
    let is_expected = exit.transition?.explains(&exit.process);
    is_expected.then_some(Ground::Plain)
}

/// Applies to a process that ended itself after it had requested a restart in its log.
fn requested_restart(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    let Symptom::Exit(exit) = symptom else {
        return None;
    };
    (exit.has_requested_restart && has_given_up(&exit.process)).then_some(Ground::Plain)
}

/// Applies to a node that gave up after a disk error or after damage to its files.
fn disk_fault(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    explaining_fault(
        &[FaultKind::Disk, FaultKind::Damage],
        symptom,
        circumstances,
    )
}

/// Applies to a node that gave up under a memory limit.
fn memory_limit(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    explaining_fault(&[FaultKind::Memory], symptom, circumstances)
}

/// Applies to a node that failed under a custom fault which the target declares to stop nodes.
fn declared_fault(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    explaining_fault(&[FaultKind::Custom], symptom, circumstances)
}

/// Applies to an `unreachable` assertion that only reports the error of a disk fault.
fn asserted_disk_error(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let Symptom::Report(event) = symptom else {
        return None;
    };
    let NodeEventKind::Assertion(assertion) = &event.kind else {
        return None;
    };

    let text = format!("{} {}", assertion.message, assertion.details).to_lowercase();
    let quotes_error = DISK_ERRORS.iter().any(|error| text.contains(error));
    if assertion.assert_type != AssertionType::Reachability || !quotes_error {
        return None;
    }

    let fault = circumstances.faults.iter().find(|fault| {
        fault.class() == FaultKind::Disk
            && fault.spec.may_stop_nodes()
            && fault.has_exposed(event.node)
            && is_recent(fault, event.time)
    })?;
    Some(Ground::Fault(fault.reference()))
}

/// Applies to a server that ended with one of its `stop_codes` when it was stopped.
fn declared_stop_code(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    requested_exit(symptom, Irregularity::DeclaredStopCode)
}

/// Applies to a sidecar that failed while its node was being stopped.
fn stopped_sidecar(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    requested_exit(symptom, Irregularity::StoppedSidecar)
}

/// Applies to a server that was stopped after it had detached itself.
fn detached_server(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    requested_exit(symptom, Irregularity::DetachedServer)
}

/// Applies to a node that reported a defect, and ran on until it was killed.
fn survived_report(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    requested_exit(symptom, Irregularity::SurvivedReport)
}

/// Matches a requested exit with this `irregularity`. The process backend tells those from crashes,
/// because only it sees the node's output and status at that moment.
fn requested_exit(symptom: Symptom<'_>, irregularity: Irregularity) -> Option<Ground> {
    matches!(symptom, Symptom::RequestedExit(exit) if exit.irregularity == irregularity)
        .then_some(Ground::Plain)
}

/// Returns a fault of these `classes` that the failed node had met shortly before `symptom`, and
/// that can cause such a failure.
fn explaining_fault(
    classes: &[FaultKind],
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let time = symptom.time()?;
    for fault in circumstances.faults {
        if !classes.contains(&fault.class()) || !is_recent(fault, time) {
            continue;
        }

        let explains = if let Symptom::Exit(exit) = symptom {
            // A later process of the same node has not met the fault, so it has no reason to exit.
            fault.exposed.contains(&process_of(exit)) && can_cause(&fault.spec, &exit.process)
        } else {
            // A report does not say which process made it.
            let node = node_that_reported_error(symptom)?;
            fault.spec.may_stop_nodes() && fault.has_exposed(node)
        };
        if explains {
            return Some(Ground::Fault(fault.reference()));
        }
    }
    None
}

/// Returns true if `fault` was active at `time`, or had been healed shortly before.
fn is_recent(fault: &Fault, time: Time) -> bool {
    let Some(active) = fault.active() else {
        return false;
    };
    let period = with_injection(active, fault).extended(AFTER_HEAL);
    period.contains(time)
}

/// Extends a `period` of `fault` back to the start of its injection, if some process met it. The
/// first node can be affected before the fault is in place on all of them.
pub(super) fn with_injection(period: Interval, fault: &Fault) -> Interval {
    match fault.began {
        Some(began) if !fault.exposed.is_empty() => period.joined(Interval::at(began)),
        _ => period,
    }
}

/// Returns true if a fault of this kind can cause this kind of exit.
pub(crate) fn can_cause(fault: &FaultSpec, exit: &UnexpectedExit) -> bool {
    match &fault.action {
        _ if !fault.may_stop_nodes() => false,
        ActionSpec::Custom(_) => true,
        // With so little headroom, any exit is taken for a failed allocation: programs word that
        // error in many ways, and those that do not check for it get a segmentation fault.
        ActionSpec::Memory(limit) if limit.room_mb <= TIGHT_HEADROOM_MB => {
            exit.is_self_terminated() || Ending::of(exit).is_segmentation_fault()
        }
        ActionSpec::Memory(_) => exit.is_self_terminated() && exit.mentions_out_of_memory(),
        _ => has_given_up(exit),
    }
}

pub(super) fn process_of(exit: &NodeExit) -> Process {
    Process {
        node: exit.process.node,
        pid: exit.process.pid,
    }
}

/// Returns true if the process chose to end: it exited or aborted, and not for a memory error.
pub(super) fn has_given_up(exit: &UnexpectedExit) -> bool {
    exit.is_self_terminated() && !exit.reports_memory_error()
}

/// Returns the node if `symptom` is an error in its log or a failed test command, both of which a
/// correct node can cause when it gives up. Giving up does not explain a sanitizer's report, a
/// failed SDK assertion or a diverged state.
pub(super) fn node_that_reported_error(symptom: Symptom<'_>) -> Option<Node> {
    let Symptom::Report(event) = symptom else {
        return None;
    };
    match event.kind {
        NodeEventKind::LogFailure { is_sanitizer, .. } if !is_sanitizer => Some(event.node),
        NodeEventKind::TestCommand { .. } => Some(event.node),
        _ => None,
    }
}
