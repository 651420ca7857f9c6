//! The excuses by which a clock fault differs from a real machine, or delays a correct process.
//!
//! Example: the clock of n2 is an hour ahead, and n2 waits until 11:00:01. The heal steps the clock
//! back to 10:00:00, so n2 *oversleeps* by an hour. It would do the same on a real machine.

use super::expected_exits::{
    AFTER_HEAL, has_given_up, node_that_reported_error, process_of, with_injection,
};
use super::too_little_time::is_within_bound;
use super::{Circumstances, Excuse, Ground, crashes};
use crate::checks::symptom::Symptom;
use crate::finding::facts::Effect::{Excused, Undecided};
use crate::finding::facts::{ClockCause, ClockDoubt};
use crate::timeline::{Fault, Interval, Process, later};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use std::time::Duration;

/// The time after a clock's backward step in which it is the likely cause of a failure. A
/// watchdog, such as MongoDB's of 60 s, must have time to fire.
const AFTER_BACKWARD_STEP: Duration = Duration::from_secs(120);

pub(super) const PRINCIPLE: &str = "A clock fault can delay or confuse a correct process";

pub(super) const EXCUSES: &[Excuse] = &[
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
        name: "late_stall_after_backward_step",
        effect: Undecided,
        manual: [
            "A stall or a lack of service that `stall_after_backward_step` would excuse if it had \
             begun earlier",
            "From 120 s after the heal until the clock has made up for the step",
            "A restart also ends a real hang, which is by then as likely",
        ],
        applies: late_stall_after_backward_step,
    },
    Excuse {
        name: "untranslated_clock",
        effect: Undecided,
        manual: [
            "An exit of a process that has used a time interface which a clock fault does not \
             reach, an error in its node's log, a failed test command there, or any lack of \
             service",
            "From the fault until 10 s after its heal, or for as long as \
             `abort_after_backward_step` holds",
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
        name: "after_undecided_crash",
        effect: Undecided,
        manual: [
            "A missed recovery, if there were crashes, and all of them are undecided",
            "After the last heal",
            "A node that has crashed cannot serve",
        ],
        applies: after_undecided_crash,
    },
];

/// Applies to a stall that oversleeping can explain, and that began soon after the backward step.
fn stall_after_backward_step(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let stall = possible_oversleep(symptom, circumstances)?;
    let (fault, oversleep) = backward_steps(stall.last(), circumstances).next_back()?;
    let is_soon = stall.start <= later(oversleep.start, AFTER_BACKWARD_STEP);
    is_soon.then(|| Ground::Fault(fault.reference()))
}

/// Applies to any other stall that oversleeping can explain. So long after the step, a real hang is
/// just as likely.
fn late_stall_after_backward_step(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let stall = possible_oversleep(symptom, circumstances)?;
    // The finding names one node, so take the first whose clock was stepped back.
    if let Some((fault, _)) = backward_steps(stall.last(), circumstances).next_back()
        && let Some(process) = fault.exposed.first()
    {
        return Some(doubt(fault, process.node, ClockCause::BackwardStep));
    }
    Some(Ground::Plain)
}

/// Returns the period that contains `symptom`, if a backward step may have caused it.
fn possible_oversleep(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Interval> {
    match symptom {
        Symptom::Stall(silence) => {
            let stall = silence.during;
            // An earlier and larger step can outlast the latest one.
            let steps = backward_steps(stall.last(), circumstances);
            let awake = steps.map(|(_, oversleep)| oversleep.last()).max()?;

            // Once it is awake, the node gets the usual time to recover.
            let while_awake = Interval::new(awake.min(stall.last()), stall.last());
            let has_recovered = is_within_bound(while_awake, circumstances.run?);
            (stall.start < awake && has_recovered).then_some(stall)
        }
        Symptom::StallUntilRestart(stall) => Some(stall),
        Symptom::Outage { episode, .. } if episode.needed_clock_restart => Some(episode.during),
        _ => None,
    }
}

/// Returns the faults whose heals had stepped a clock back by `time`, each with the period in which
/// a process can oversleep.
fn backward_steps(
    time: Time,
    circumstances: Circumstances<'_>,
) -> impl DoubleEndedIterator<Item = (&Fault, Interval)> {
    let faults = circumstances.faults.iter();
    let steps = faults.filter_map(|fault| Some((fault, fault.clock.oversleep?)));
    steps.filter(move |(_, oversleep)| oversleep.start <= time)
}

/// Applies if a process used a time interface that a clock fault cannot skew. That process saw both
/// the skewed and the real time, which cannot happen on a real machine.
fn untranslated_clock(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    let time = symptom.time()?;
    for fault in circumstances.faults {
        let Some(held) = fault.held else { continue };
        let period = with_injection(held, fault).extended(AFTER_HEAL);
        let may_be_watchdog = watchdog_period(fault).is_some_and(|it| it.contains(time));
        if !period.contains(time) && !may_be_watchdog {
            continue;
        }

        for used in &fault.clock.untranslated {
            let (node, pid) = (used.node, used.pid);
            let is_to_blame = match symptom {
                Symptom::Exit(exit) => process_of(exit) == Process { node, pid },
                Symptom::Report(_) => node_that_reported_error(symptom) == Some(node),
                // Any process can cause a failure of the whole cluster, such as an outage.
                _ => true,
            };
            if is_to_blame {
                let interface = used.interface;
                return Some(doubt(fault, node, ClockCause::Untranslated { interface }));
            }
        }
    }
    None
}

/// Applies to a process that ended itself while it overslept. A correct watchdog may take such a
/// long wait for a hang.
fn abort_after_backward_step(
    symptom: Symptom<'_>,
    circumstances: Circumstances<'_>,
) -> Option<Ground> {
    let time = symptom.time()?;
    for fault in circumstances.faults {
        if !watchdog_period(fault).is_some_and(|period| period.contains(time)) {
            continue;
        }

        for waiter in &fault.clock.waiters {
            let has_aborted = if let Symptom::Exit(exit) = symptom {
                process_of(exit) == *waiter && has_given_up(&exit.process)
            } else {
                // A process that aborts logs an error first, so the step explains that error too.
                // It does not explain an error of a node that kept running.
                node_that_reported_error(symptom) == Some(waiter.node)
                    && has_crashed(waiter.node, circumstances)
            };
            if has_aborted {
                return Some(doubt(fault, waiter.node, ClockCause::BackwardStep));
            }
        }
    }
    None
}

/// Returns the period in which the backward step of `fault` can set off a watchdog.
fn watchdog_period(fault: &Fault) -> Option<Interval> {
    let oversleep = fault.clock.oversleep?;
    let latest = later(oversleep.start, AFTER_BACKWARD_STEP);
    Some(Interval::new(oversleep.start, oversleep.last().min(latest)))
}

fn has_crashed(node: Node, circumstances: Circumstances<'_>) -> bool {
    let crashes = circumstances.run.map(crashes).unwrap_or_default();
    crashes.iter().any(|crash| crash.process.node == node)
}

/// Applies to a missed recovery if nodes crashed, and every one of those crashes is undecided.
fn after_undecided_crash(symptom: Symptom<'_>, circumstances: Circumstances<'_>) -> Option<Ground> {
    if !symptom.is_missed_recovery() {
        return None;
    }

    // `crashes` omits the excused exits, so any row that applies to one leaves it undecided.
    let crashes = crashes(circumstances.run?);
    let are_undecided = (crashes.iter()).all(|it| circumstances.has_excuse_for(Symptom::Exit(it)));
    (!crashes.is_empty() && are_undecided).then_some(Ground::Plain)
}

fn doubt(fault: &Fault, node: Node, cause: ClockCause) -> Ground {
    let fault = fault.reference();
    Ground::Clock(ClockDoubt { fault, node, cause })
}
