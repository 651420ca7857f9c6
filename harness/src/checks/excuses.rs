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
//! Each row names a predicate in a submodule, which returns the [`Ground`] on which the row
//! applies. An `Excused` failure leaves the run valid, and an `Undecided` one makes it unknown.

mod clocks;
mod expected_exits;
mod ordeal_interfered;
mod promises;
mod too_little_time;

pub(crate) use expected_exits::can_cause;

use super::symptom::Symptom;
use crate::finding::facts::Effect::{self, Excused, Undecided};
use crate::finding::facts::{ClockDoubt, FaultRef, MemberDoubt, Overload};
use crate::timeline::{Fault, NodeExit, Run};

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
        applies: expected_exits::membership_change,
    },
    Excuse {
        name: "requested_restart",
        effect: Excused,
        manual: [
            "An exit or abort of a process that has printed a line that matches `logs.restart`",
            "For that process",
            "Its service manager would restart it, and so does ordeal",
        ],
        applies: expected_exits::requested_restart,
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
        applies: expected_exits::disk_fault,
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
        applies: expected_exits::memory_limit,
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
        applies: expected_exits::asserted_disk_error,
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
        applies: expected_exits::declared_fault,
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
        applies: too_little_time::slowed_machine,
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
        applies: clocks::stall_after_backward_step,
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
        applies: clocks::late_stall_after_backward_step,
    },
    Excuse {
        name: "no_promise_of_availability",
        effect: Excused,
        manual: [
            "An outage, unless every role sets `available`",
            "Under faults. The cluster must still recover after them",
            "A system is checked against its own guarantees",
        ],
        applies: promises::no_promise_of_availability,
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
        applies: promises::destroyed_data,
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
        applies: promises::untraced_damage,
    },
    Excuse {
        name: "recovery_cut_short",
        effect: Undecided,
        manual: [
            "A missed recovery, if `--limit` or a stop at an outage ended the wait",
            "After the last heal",
            "The nodes did not get their whole bound",
        ],
        applies: too_little_time::recovery_cut_short,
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
        applies: too_little_time::convergence_cut_short,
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
        applies: ordeal_interfered::other_members,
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
        applies: too_little_time::starved_machine,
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
        applies: too_little_time::starved_convergence,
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
        applies: too_little_time::overloaded_machine,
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
        applies: clocks::untranslated_clock,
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
        applies: clocks::abort_after_backward_step,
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
        applies: clocks::after_undecided_crash,
    },
    Excuse {
        name: "denied_calls",
        effect: Undecided,
        manual: [
            "Any other violation, if a run without namespaces has refused a socket call",
            "For the whole run",
            "Nodes that cannot discover each other may form separate clusters",
        ],
        applies: ordeal_interfered::denied_calls,
    },
];

/// The facts that are known when a failure is judged.
#[derive(Clone, Copy)]
pub(crate) struct Circumstances<'a> {
    faults: &'a [Fault],
    /// The finished run, or `None` while it lasts. Rows that need it do not apply until then.
    run: Option<Run<'a>>,
}

impl<'a> Circumstances<'a> {
    pub(crate) fn after_run(run: Run<'a>) -> Self {
        Circumstances {
            faults: &run.timeline.faults,
            run: Some(run),
        }
    }

    pub(crate) fn during_run(faults: &'a [Fault]) -> Self {
        Circumstances { faults, run: None }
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
pub(crate) fn crashes(run: Run<'_>) -> Vec<&NodeExit> {
    let circumstances = Circumstances::after_run(run);
    let exits = run.timeline.exits.iter();
    Vec::from_iter(exits.filter(|exit| !circumstances.excuses(Symptom::Exit(exit))))
}
