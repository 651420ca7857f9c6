//! The table of excuses: every rule by which a failure does not count against the target.
//!
//! The first row that applies to a [`Symptom`] decides. A failure that no row matches is a
//! violation. The verdict applies this table, and so do the decisions during a run to stop early
//! and to restart a node. A test writes the table into `docs/excuses.md`, and another requires for
//! each row a run that needs it and a similar run that it does not excuse.
//!
//! An exit that ordeal has requested is no symptom, unless the process crashes on its way out.
//! The manual's page has that rule under "What is not an excuse".
//!
//! Each row names a predicate further down, which returns the [`Ground`] on which the row applies,
//! or `None`. An `Excused` failure leaves the run valid, and an `Undecided` one makes it unknown.

use super::symptom::{Silence, Symptom};
use crate::evidence::{Evidence, NodeDeath};
use crate::finding::axis::Axis;
use crate::finding::facts::Effect::{self, Excused, Undecided};
use crate::finding::facts::{
    AssertionType, ClockCause, ClockDoubt, FaultRef, MemberDoubt, NodeEventKind, Overload,
};
use crate::time::clock::nanos;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{ActionSpec, FaultKind, FaultReport, FaultSpec, Halt};
use ordeal_nemesis::process::UnexpectedExit;
use ordeal_nemesis::process::internal::Ending;
use ordeal_nemesis::scenario::{StepEvent, StepStatus};
use std::time::Duration;

/// The texts of the errors that disk faults inject: EIO in glibc and Go, EIO in musl, and ENOSPC.
const DISK_ERRORS: [&str; 3] = ["input/output error", "i/o error", "no space left on device"];

/// The time after a fault is healed during which a node may still give up because of it.
const AFTER_HEAL: Duration = Duration::from_secs(10);

/// The time after a clock's backward step in which it is the likely cause of a failure. A
/// watchdog, such as MongoDB's of 60 s, must have time to fire.
const AFTER_BACKWARD_STEP: Duration = Duration::from_secs(120);

/// The largest headroom, in MiB, at which nearly any new allocation fails. It covers the limits of
/// random schedules.
const TIGHT_HEADROOM_MB: u32 = 1;

/// One row of the table.
pub(crate) struct Excuse {
    /// The name in verdicts.
    pub(crate) name: &'static str,
    pub(crate) effect: Effect,
    /// For the manual: the failures and the condition, the time in which it holds, and the reason.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test writes the manual"))]
    pub(crate) manual: [&'static str; 3],
    applies: fn(Symptom<'_>, Circumstances<'_>) -> Option<Ground>,
}

/// The rows, in order of precedence. Their `manual` texts are the cells of a table in the manual,
/// and so may refer to adjacent rows. The doc comment of each predicate states its rule in full.
pub(crate) const EXCUSES: &[Excuse] = &[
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
        // "The same" stands for the failures that `disk_fault` lists.
        name: "memory_limit",
        effect: Excused,
        manual: [
            "The same under a memory limit. With a headroom of at most 1 MiB, also a segmentation \
             fault. With more, only an exit whose output reports a lack of memory",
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
        name: "slowed_machine",
        effect: Excused,
        manual: [
            "A stall that is shorter than the recovery bound, without the time that a busy machine \
             took from the nodes",
            "During that stall",
            "A node needs CPU time to answer",
        ],
        applies: slowed_machine,
    },
    Excuse {
        name: "stall_after_backward_step",
        effect: Excused,
        manual: [
            "A stall that began before a clock had made up for the backward step of a heal, and \
             ended within the recovery bound after that. Or a lack of service that ended when \
             ordeal restarted the processes with that clock",
            "If it, or its episode, begins within 120 s of that heal",
            "A correct process oversleeps by the size of the step",
        ],
        applies: stall_after_backward_step,
    },
    Excuse {
        // Covers the stalls that began too long after the heal for `stall_after_backward_step`.
        name: "late_stall_after_backward_step",
        effect: Undecided,
        manual: [
            "The same",
            "Later, until the clock has made up for the step",
            "A restart also ends a real hang, which is by then as likely",
        ],
        applies: late_stall_after_backward_step,
    },
    Excuse {
        name: "no_promise_of_availability",
        effect: Excused,
        manual: [
            "An outage, unless every role sets `available`",
            "Under faults. The cluster must still recover after them",
            "A system is checked against its own guarantees",
        ],
        applies: no_promise_of_availability,
    },
    Excuse {
        name: "destroyed_data",
        effect: Excused,
        manual: [
            "A term, a vote or entries that a member has forgotten because a fault destroyed its \
             data, and a violated invariant of its group if it votes or leads without them. Also \
             any finding of a Rust target's own auditor, if the plan can destroy data",
            "At the member's restarts and in the process that the fault hit; for the group, in the \
             terms of those votes; for an auditor, in the whole run",
            "Raft assumes that durable data survives",
        ],
        applies: destroyed_data,
    },
    Excuse {
        // Covers the violations after a loss of data that `destroyed_data` cannot excuse for
        // certain.
        name: "untraced_damage",
        effect: Undecided,
        manual: [
            "A violated invariant of a whole group, if a fault has destroyed a member's data, and \
             the members do not report all of `start`, `log`, `vote` and `ack`",
            "For the whole run",
            "The events cannot show what that member forgot, or how it voted",
        ],
        applies: untraced_damage,
    },
    Excuse {
        name: "recovery_cut_short",
        effect: Undecided,
        manual: [
            "A missed recovery, if `--limit` or a stop at an outage ended the wait",
            "After the last heal",
            "The nodes did not get their whole bound",
        ],
        applies: recovery_cut_short,
    },
    Excuse {
        name: "convergence_cut_short",
        effect: Undecided,
        manual: [
            "A violation that needs a final read on which the nodes did not agree, if `--limit` \
             ended the wait for convergence. Not a write that every node lacks, or a value that no \
             client wrote",
            "In the final reads",
            "The nodes did not get their whole bound, and may only lag",
        ],
        applies: convergence_cut_short,
    },
    Excuse {
        name: "other_members",
        effect: Undecided,
        manual: [
            "A missed recovery, if a membership fault has left other voters and all of those \
             served, or voters that cannot be read",
            "After the last heal",
            "A node that is no member need not serve",
        ],
        applies: other_members,
    },
    Excuse {
        name: "starved_machine",
        effect: Undecided,
        manual: [
            "An outage, a stall or a missed recovery, if the nodes got less than half of their \
             time despite a tenfold wait. Not a node that never served while another recovered \
             quickly",
            "During that wait",
            "The machine was too busy",
        ],
        applies: starved_machine,
    },
    Excuse {
        // "In the same way" means as for `starved_machine`.
        name: "starved_convergence",
        effect: Undecided,
        manual: [
            "A violation of consistency or durability, if the nodes were starved in the same way, \
             and did not converge",
            "For the whole history",
            "The final reads cannot tell a replica that lags from one that lost a write",
        ],
        applies: starved_convergence,
    },
    Excuse {
        name: "overloaded_machine",
        effect: Undecided,
        manual: [
            "A failed `expect` other than `expect no ok`, if ordeal's timers were late for over a \
             fifth of the time, or threads waited for a CPU over three times as long as they ran",
            "During the main phase, or that step",
            "The times in steps are real, and are not stretched",
        ],
        applies: overloaded_machine,
    },
    Excuse {
        name: "untranslated_clock",
        effect: Undecided,
        manual: [
            "An exit of a process that has used a time interface which a clock fault does not \
             reach, an error in its node's log, a failed test command there, or any lack of \
             service",
            "From the fault until 10 s after its heal, or as for the next row",
            "It saw two wall clocks, which no real machine has",
        ],
        applies: untranslated_clock,
    },
    Excuse {
        name: "abort_after_backward_step",
        effect: Undecided,
        manual: [
            "An exit or abort of a process that was in a wall-clock wait when a heal stepped its \
             clock back, and errors in the log of a node that has crashed",
            "Until the clock has made up for the step, but at most 120 s",
            "The longer wait can set off a correct watchdog",
        ],
        applies: abort_after_backward_step,
    },
    Excuse {
        // "The two rows above" are `untranslated_clock` and `abort_after_backward_step`.
        name: "after_undecided_crash",
        effect: Undecided,
        manual: [
            "A missed recovery, if there were crashes, and the two rows above cover all of them",
            "After the last heal",
            "A node that has crashed cannot serve",
        ],
        applies: after_undecided_crash,
    },
    Excuse {
        name: "denied_calls",
        effect: Undecided,
        manual: [
            "Any other violation, if a run without namespaces has refused a socket call",
            "For the whole run",
            "Nodes that cannot discover each other may form separate clusters",
        ],
        applies: denied_calls,
    },
];

/// The facts that are known when a failure is judged.
#[derive(Clone, Copy)]
pub(crate) struct Circumstances<'a> {
    faults: &'a [FaultReport],
    /// The whole evidence, or `None` during the run. Rows that need it do not apply until then.
    evidence: Option<&'a Evidence>,
}

impl<'a> Circumstances<'a> {
    pub(crate) fn after_run(evidence: &'a Evidence) -> Self {
        Circumstances {
            faults: &evidence.record.faults,
            evidence: Some(evidence),
        }
    }

    pub(crate) fn during_run(faults: &'a [FaultReport]) -> Self {
        Circumstances {
            faults,
            evidence: None,
        }
    }

    /// Returns true if a row applies to `symptom`, which then is no certain violation.
    pub(crate) fn has_excuse_for(self, symptom: Symptom<'_>) -> bool {
        self.first_excuse(symptom).is_some()
    }

    /// Returns true if `symptom` is no obstacle to a valid run.
    pub(crate) fn excuses(self, symptom: Symptom<'_>) -> bool {
        let excuse = self.first_excuse(symptom);
        excuse.is_some_and(|(excuse, _)| excuse.effect == Excused)
    }

    /// Returns the first row that applies to `symptom`, and the fact that makes it apply.
    pub(super) fn first_excuse(self, symptom: Symptom<'_>) -> Option<(&'static Excuse, Ground)> {
        let applied = |excuse: &'static Excuse| Some((excuse, (excuse.applies)(symptom, self)?));
        EXCUSES.iter().find_map(applied)
    }
}

/// The fact that makes an excuse apply.
#[derive(Clone, Debug)]
pub(super) enum Ground {
    /// The excuse needs no fact beyond its name.
    Plain,
    /// This fault explains the failure.
    Fault(FaultRef),
    /// A clock fault may explain the failure.
    Clock(ClockDoubt),
    /// The machine was too busy.
    Overload(Overload),
    /// A membership fault may have changed which nodes belong to the cluster.
    Members(MemberDoubt),
    /// The wait for a recovery ended before its time limit.
    CutShort {
        /// True if an outage ended the wait, and false if `--limit` did.
        after_outage: bool,
    },
}

/// Returns the exits that are not excused. Some may be undecided.
pub(crate) fn crashes(evidence: &Evidence) -> Vec<&NodeDeath> {
    let circumstances = Circumstances::after_run(evidence);
    let exits = evidence.record.deaths.iter();
    Vec::from_iter(exits.filter(|exit| !circumstances.excuses(Symptom::Exit(exit))))
}

// Exits that belong to the system's operation.

/// Applies to the orderly exit of a node that was leaving or joining the cluster. A node that was
/// `Kept`, because its requested removal did not happen, may only exit with code 0.
fn membership_change(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    let Symptom::Exit(exit) = symptom else {
        return None;
    };

    let is_expected = exit.transition?.explains(&exit.death);
    is_expected.then_some(Ground::Plain)
}

/// Applies to a process that ended itself after it had requested a restart in its log.
fn requested_restart(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    let Symptom::Exit(exit) = symptom else {
        return None;
    };
    (exit.has_requested_restart && has_given_up(&exit.death)).then_some(Ground::Plain)
}

// Faults that make a correct node give up.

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
        let spec = &fault.planned.fault;
        let has_met = fault.met_by.iter().any(|(node, _)| *node == event.node);
        spec.class() == FaultKind::Disk
            && spec.may_stop_nodes()
            && has_met
            && is_recent(fault, event.time)
    })?;
    Some(Ground::Fault(fault.into()))
}

/// Applies to a node that failed under a custom fault which the target declares to stop nodes.
fn declared_fault(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    explaining_fault(&[FaultKind::Custom], symptom, circumstances)
}

/// Returns a fault of these `classes` that affected the failed node shortly before `symptom`, and
/// that can cause such a failure.
fn explaining_fault(
    classes: &[FaultKind],
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let time = symptom.time()?;

    // `met_by` lists the node and pid of each process that the fault affected. An exit must be that
    // of such a process. An error report is matched by its node alone.
    let explains = |fault: &FaultReport| {
        let spec = &fault.planned.fault;
        match (symptom, node_that_reported_error(symptom)) {
            (Symptom::Exit(NodeDeath { death, .. }), _) => {
                fault.met_by.contains(&(death.node, death.pid)) && can_cause(spec, death)
            }
            (_, Some(node)) => {
                spec.may_stop_nodes() && fault.met_by.iter().any(|(met, _)| *met == node)
            }
            (_, None) => false,
        }
    };

    let mut faults = circumstances.faults.iter();
    let fault = faults.find(|fault| {
        classes.contains(&fault.planned.fault.class()) && is_recent(fault, time) && explains(fault)
    })?;
    Some(Ground::Fault(fault.into()))
}

/// Returns true if `fault` was active at `time`, or had been healed shortly before.
fn is_recent(fault: &FaultReport, Time(time): Time) -> bool {
    fault.window_ns.is_some_and(|(from, to)| {
        // `window_ns` starts once the fault is in place on all of its nodes. The first node can be
        // affected earlier, from the time at which the injection began.
        let from = exposure_began(fault).map_or(from, |began| began.min(from));
        // A fault that could not be healed stays active.
        from <= time && (!fault.healed || time <= later(to, AFTER_HEAL))
    })
}

/// Returns the time at which the injection of `fault` began, if some process was exposed to it.
fn exposure_began(fault: &FaultReport) -> Option<u64> {
    fault.began_ns.filter(|_| !fault.met_by.is_empty())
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

/// Returns true if the process chose to end: it exited or aborted, and not for a memory error.
fn has_given_up(exit: &UnexpectedExit) -> bool {
    exit.is_self_terminated() && !exit.reports_memory_error()
}

/// Returns the node if `symptom` is an error in its log or a failed test command, both of which a
/// correct node can cause when it gives up. Giving up does not explain a sanitizer's report, a
/// failed SDK assertion or a diverged state.
fn node_that_reported_error(symptom: Symptom<'_>) -> Option<Node> {
    let Symptom::Report(event) = symptom else {
        return None;
    };
    match event.kind {
        NodeEventKind::LogFailure { is_sanitizer, .. } if !is_sanitizer => Some(event.node),
        NodeEventKind::TestCommand { .. } => Some(event.node),
        _ => None,
    }
}

// Guarantees that the target does not give.

/// Applies to an outage of a target that does not promise to serve under faults.
fn no_promise_of_availability(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    matches!(symptom, Symptom::Outage { is_promised, .. } if !is_promised).then_some(Ground::Plain)
}

/// Applies to a violated invariant that certainly results from data which a fault destroyed.
///
/// Deciding that takes all protocol events, so the protocol checker does it
/// (`checker/src/protocol/breach.rs`), and this row only reads the answer.
fn destroyed_data(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    matches!(symptom, Symptom::ViolationAfterDamage { is_in_doubt } if !is_in_doubt)
        .then_some(Ground::Plain)
}

/// Applies to any other invariant that was violated after a fault had destroyed data. The events do
/// not show whether the loss of that data is to blame.
fn untraced_damage(symptom: Symptom<'_>, _: Circumstances<'_>) -> Option<Ground> {
    matches!(symptom, Symptom::ViolationAfterDamage { .. }).then_some(Ground::Plain)
}

// Waits that were too short.

/// Applies to a missed recovery if the harness stopped waiting before the time limit had passed.
fn recovery_cut_short(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let record = &circumstances.evidence?.record;
    let after_outage = record.last_halt() == Some(Halt::Abandoned);
    (symptom.is_missed_recovery() && record.is_probe_cut_short)
        .then_some(Ground::CutShort { after_outage })
}

/// Applies to a missed recovery if a membership fault may have removed the nodes that did not
/// serve. It does not apply if one of those nodes is known to be a voter still.
fn other_members(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let record = &circumstances.evidence?.record;
    let members = record.member_doubt.as_ref()?;
    let has_failed_voter = match members {
        MemberDoubt::Changed { voters } => {
            // `served` has the time at which each node, from n1 on, served the final probe.
            let mut probed = (1..).map(Node).zip(&record.served);
            probed.any(|(node, served)| served.is_none() && voters.contains(&node))
        }
        MemberDoubt::Unreadable => false,
    };
    (matches!(symptom, Symptom::NoRecovery { .. }) && !has_failed_voter)
        .then(|| Ground::Members(members.clone()))
}

/// Applies to a stall in which the nodes did not get as much time to work as the recovery bound.
fn slowed_machine(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let Symptom::Stall(Silence { since, until, .. }) = symptom else {
        return None;
    };
    is_within_bound(since, until, circumstances.evidence?).then_some(Ground::Plain)
}

/// Returns true if the nodes had less time to work from `since` to `until` than the recovery bound.
fn is_within_bound(since: Time, until: Time, evidence: &Evidence) -> bool {
    let worked = evidence.record.machine_load.worked(since, until);
    worked < evidence.plan.phases.recovery_bound.0
}

/// Applies to a lack of service during which the machine gave the nodes too little CPU time.
fn starved_machine(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let Evidence { record, plan, .. } = circumstances.evidence?;
    let overload = match symptom {
        // Another node served a write quickly. That takes a majority, so most of the cluster had
        // enough CPU time, and the load does not explain the node that never served.
        Symptom::NoRecovery { has_quick_peer, .. } if has_quick_peer => None,
        Symptom::NoRecovery { .. } | Symptom::StalledGroups { .. } => {
            record.starvation_in_recovery(plan.phases.recovery_bound.0)
        }
        Symptom::Outage { outage, .. } => {
            (record.machine_load).starvation(Time(outage.start_ns), Time(outage.end_ns))
        }
        Symptom::Stall(Silence { since, until, .. }) => {
            record.machine_load.starvation(since, until)
        }
        _ => None,
    };
    overload.map(Ground::Overload)
}

/// Applies to a difference between the nodes that more time might have removed.
fn convergence_cut_short(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let wait = circumstances.evidence?.record.convergence?;
    (matches!(symptom, Symptom::PossibleLag) && wait.is_cut_short).then_some(Ground::Plain)
}

/// Applies to a violation in the history if the replicas lacked the CPU time to agree before the
/// final reads. A replica that merely lags then looks as if it had lost writes.
fn starved_convergence(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let Symptom::Violation(Axis::Consistency | Axis::Durability) = symptom else {
        return None;
    };
    let record = &circumstances.evidence?.record;
    record.starvation_in_convergence().map(Ground::Overload)
}

/// Applies to an `expect` step that failed on a busy machine. Load can delay an event, but it
/// cannot explain the success of an operation that should have failed (`is_about_success`).
fn overloaded_machine(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let Symptom::FailedExpectation {
        step,
        is_about_success: false,
    } = symptom
    else {
        return None;
    };

    let Evidence { record, steps, .. } = circumstances.evidence?;
    let (load, phases) = (&record.machine_load, &record.phases);
    let is_start_of_step = |event: &&StepEvent| {
        event.step == step.step && event.what == StepStatus::Begun && event.time_ns <= step.time_ns
    };
    let during_step = || {
        let start = steps.iter().rfind(is_start_of_step)?;
        load.overload(Time(start.time_ns), Time(step.time_ns))
    };

    let overload = load.overload(phases.main, phases.stopped);
    overload.or_else(during_step).map(Ground::Overload)
}

// Clock faults, where they differ from a real machine or delay a correct process.
//
// Healing a clock that was set ahead steps it backward. A process that waits for a wall-clock time
// then oversleeps by the size of that step. The clock has "made up" for the step once it again
// shows the time that it showed before the heal.

/// Applies to a stall that oversleeping can explain, and that began soon after the backward step.
fn stall_after_backward_step(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let (since, until) = possible_oversleep(symptom, circumstances)?;
    let fault = last_backward_step(until, circumstances)?;
    let (_, heal) = fault.window_ns?;
    (since.0 <= later(heal, AFTER_BACKWARD_STEP)).then(|| Ground::Fault(fault.into()))
}

/// Applies to any other stall that oversleeping can explain. So long after the step, a real hang is
/// just as likely.
fn late_stall_after_backward_step(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let (_, until) = possible_oversleep(symptom, circumstances)?;
    let doubt = last_backward_step(until, circumstances).and_then(|fault| {
        // The finding names one node, so take the first whose clock was stepped back.
        let &(node, _) = fault.met_by.first()?;
        Some(clock_doubt(fault, node, ClockCause::BackwardStep))
    });
    Some(doubt.unwrap_or(Ground::Plain))
}

/// Returns the period that contains `symptom`, if a backward step may have caused it.
fn possible_oversleep(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<(Time, Time)> {
    match symptom {
        Symptom::Stall(Silence { since, until, .. }) => {
            // An earlier and larger step can outlast the latest one.
            let steps = backward_steps(until, circumstances);
            let made_up = Time(steps.filter_map(FaultReport::backward_step_end_ns).max()?);
            let has_woken = is_within_bound(made_up.min(until), until, circumstances.evidence?);
            (since < made_up && has_woken).then_some((since, until))
        }
        Symptom::StallUntilRestart { since, until } => Some((since, until)),
        Symptom::Outage { episode, .. } if episode.needed_clock_restart => {
            Some((Time(episode.start_ns), Time(episode.end_ns)))
        }
        _ => None,
    }
}

/// Returns the last fault whose heal stepped a clock back before `time`.
fn last_backward_step(time: Time, circumstances: Circumstances<'_>) -> Option<&FaultReport> {
    backward_steps(time, circumstances).next_back()
}

/// Returns the faults whose heals stepped a clock back before `time`.
fn backward_steps(
    time: Time,
    circumstances: Circumstances<'_>,
) -> impl DoubleEndedIterator<Item = &FaultReport> {
    circumstances.faults.iter().filter(move |fault| {
        let is_healed = fault.window_ns.is_some_and(|(_, heal)| heal <= time.0);
        is_healed && fault.backward_step_end_ns().is_some()
    })
}

/// Applies if a process used an "untranslated" time interface, one that a clock fault cannot skew.
/// That process saw both the skewed and the real time, which cannot happen on a real machine.
fn untranslated_clock(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let Time(time) = symptom.time()?;
    // An exit must be that of the process which used the interface, and an error report must come
    // from its node. Any process can be to blame for the other failures, such as an outage.
    let concerns = |node, pid| match symptom {
        Symptom::Exit(exit) => (exit.death.node, exit.death.pid) == (node, pid),
        Symptom::Report(_) => node_that_reported_error(symptom) == Some(node),
        _ => true,
    };

    circumstances.faults.iter().find_map(|fault| {
        let (start, heal) = fault.window_ns?;
        let end = later(heal, AFTER_HEAL).max(backward_step_reach(fault).unwrap_or(0));
        let is_within = (exposure_began(fault).unwrap_or(start)..=end).contains(&time);

        let mut uses = fault.clock_usage.untranslated.iter();
        let used = uses.find(|used| is_within && concerns(used.node, used.pid))?;
        let interface = used.interface;
        let cause = ClockCause::Untranslated { interface };
        Some(clock_doubt(fault, used.node, cause))
    })
}

/// Applies to a process that ended itself after a backward step had prolonged its wait for a
/// wall-clock time. A correct watchdog may take such a wait for a hang.
fn abort_after_backward_step(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let Time(time) = symptom.time()?;
    let has_crashed = |node| {
        let crashes = circumstances.evidence.map(crashes).unwrap_or_default();
        crashes.iter().any(|crash| crash.death.node == node)
    };
    let concerns = |node, pid| match symptom {
        Symptom::Exit(NodeDeath { death, .. }) => {
            (death.node, death.pid) == (node, pid) && has_given_up(death)
        }
        // A process that aborts logs an error first, so the step explains that error too. It does
        // not explain an error of a node that kept running.
        _ => node_that_reported_error(symptom) == Some(node) && has_crashed(node),
    };

    circumstances.faults.iter().find_map(|fault| {
        let (_, heal) = fault.window_ns?;
        let is_within = (heal..=backward_step_reach(fault)?).contains(&time);

        let mut waiters = fault.clock_usage.waiters.iter();
        let &(node, _) = waiters.find(|&&(node, pid)| is_within && concerns(node, pid))?;
        Some(clock_doubt(fault, node, ClockCause::BackwardStep))
    })
}

/// Returns the time until which the backward step of `fault` can explain an abort.
fn backward_step_reach(fault: &FaultReport) -> Option<u64> {
    let (_, heal) = fault.window_ns?;
    let made_up = fault.backward_step_end_ns()?;
    Some(made_up.min(later(heal, AFTER_BACKWARD_STEP)))
}

/// Applies to a missed recovery if nodes crashed, and every one of those crashes is undecided.
fn after_undecided_crash(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    if !symptom.is_missed_recovery() {
        return None;
    }

    let crashes = crashes(circumstances.evidence?);
    // `crashes` omits the excused exits, so any row that applies to one has the effect `Undecided`.
    let is_undecided = |crash: &&NodeDeath| circumstances.has_excuse_for(Symptom::Exit(crash));
    (!crashes.is_empty() && crashes.iter().all(is_undecided)).then_some(Ground::Plain)
}

fn clock_doubt(fault: &FaultReport, node: Node, cause: ClockCause) -> Ground {
    let fault = fault.into();
    Ground::Clock(ClockDoubt { fault, node, cause })
}

// The sandbox without namespaces.

/// Applies to any violation in a run whose sandbox refused a socket call. The nodes may then have
/// failed to find each other, and formed separate clusters.
fn denied_calls(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let has_denials = !circumstances.evidence?.record.denials.is_empty();
    (has_denials && matches!(symptom, Symptom::Violation(_))).then_some(Ground::Plain)
}

/// Returns the time that is `by` after `time_ns`.
fn later(time_ns: u64, by: Duration) -> u64 {
    time_ns.saturating_add(nanos(by))
}
