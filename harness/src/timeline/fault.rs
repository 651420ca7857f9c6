//! One fault of a run: when it acted, on which nodes, and with what effect.
//!
//! ```text
//!   began      held.start                     held.end
//!     ├─ inject ─┼───── in place on all nodes ────┼─ if the heal failed, it stays active ─▶
//! ```

use super::interval::Interval;
use crate::finding::facts::{FaultRef, UnconfirmedFault};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::{
    CrashPoint, FaultEffect, FaultKind, FaultSpec, Trigger, UntranslatedUse,
};
use ordeal_nemesis::{Edge, Node};
use std::collections::BTreeSet;
use std::time::Duration;

/// Whether a fault took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// A measurement shows that it did, such as the packets that a partition dropped.
    Confirmed,
    /// It was injected, but had no effect.
    NoEffect,
    /// It may or may not have taken effect.
    Indeterminate,
    /// It was not injected.
    Skipped,
}

/// One process of a node. A restart gives the node another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) node: Node,
    pub(crate) pid: u32,
}

/// A planned fault, and what became of it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Fault {
    /// The id in the plan and in `faults.jsonl`.
    pub(crate) id: u32,
    /// The fault as it was planned, such as `kill leader at new-point`.
    pub(crate) spec: FaultSpec,
    /// The same with the choices that the run made, such as the crash point that it reached.
    pub(crate) as_injected: FaultSpec,
    /// The time after the start of the main phase for which it was planned.
    pub(crate) planned_after: Duration,
    pub(crate) outcome: Outcome,
    /// The measurement or the reason behind `outcome`.
    pub(super) effect: FaultEffect,
    /// Whether it never started because the schedule had used up its time in waits for the system.
    pub(crate) had_no_time: bool,
    /// Whether it never started because the run had stopped early, for example at a violation.
    pub(crate) came_after_stop: bool,

    /// The time at which its injection began, if that is known. It may have acted from then on.
    pub(crate) began: Option<Time>,
    /// The period from when it was in place on all its nodes until ordeal tried to heal it, or
    /// `None` if it never was. See also [`Fault::active`].
    pub(crate) held: Option<Interval>,
    pub(crate) is_healed: bool,

    /// The nodes on which it acted. For a partition, those are the nodes on both sides.
    pub(crate) nodes: Vec<Node>,
    /// The nodes that it singled out. For a partition, those are the nodes on the smaller side.
    pub(crate) targets: Vec<Node>,
    /// The nodes that it tried to pause, or whose processes may have exited under it.
    pub(crate) stopped: Vec<Node>,
    /// The nodes that it terminated, and that ran again by its heal.
    pub(crate) restarted: Vec<Node>,
    /// The directed links on which it let no message pass.
    pub(crate) blocked: Vec<Edge>,
    /// The processes that met it, for example because it made one of their writes fail. Only clock
    /// faults and faults that can make a process exit list any.
    pub(crate) exposed: Vec<Process>,
    /// The time for which TCP kept connections idle after the heal, if that was measured.
    pub(crate) tcp_backoff: Option<Duration>,

    /// The nodes on whose disks it destroyed data.
    pub(crate) lost_data: Vec<Node>,
    /// The files that had that data, relative to a node's data directory.
    pub(crate) lost_files: BTreeSet<String>,
    /// Whether it is a confirmed fault on disks, none of which its nodes use.
    pub(crate) hit_only_unused_disks: bool,
    pub(crate) clock: ClockEffects,
}

/// The ways in which a clock fault differed from a real machine, or delayed a correct process.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ClockEffects {
    /// The uses of time interfaces that the fault does not reach.
    pub(crate) untranslated: Vec<UntranslatedUse>,
    /// The processes that were waiting for a wall-clock time.
    pub(crate) waiters: Vec<Process>,
    /// If the heal stepped the clock back: the period from then until the clock again showed the
    /// time that it had shown before. A waiting process can oversleep for that long.
    pub(crate) oversleep: Option<Interval>,
}

impl Fault {
    pub(crate) fn class(&self) -> FaultKind {
        self.spec.class()
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.outcome == Outcome::Confirmed
    }

    /// Returns the time from which it was in place on all its nodes, if it ever was.
    pub(crate) fn start(&self) -> Option<Time> {
        Some(self.held?.start)
    }

    /// Returns the period in which it was in place. That never ends if its heal failed.
    pub(crate) fn active(&self) -> Option<Interval> {
        let held = self.held?;
        Some(if self.is_healed {
            held
        } else {
            Interval::since(held.start)
        })
    }

    /// Returns [`Fault::active`] with the time of the injection, in which it may already have
    /// acted. A leadership transfer, for example, does all its work before it is confirmed.
    pub(crate) fn acting(&self) -> Option<Interval> {
        let active = self.active()?;
        // A fault with a trigger spends that time waiting for it.
        let began = self.began.filter(|_| self.as_injected.trigger.is_none());
        Some(began.map_or(active, |began| active.joined(Interval::at(began))))
    }

    /// Returns true if some process of `node` met the fault.
    pub(crate) fn has_exposed(&self, node: Node) -> bool {
        self.exposed.iter().any(|process| process.node == node)
    }

    /// Returns false if the fault is known to have left its nodes alone.
    pub(crate) fn may_have_disturbed(&self) -> bool {
        if self.outcome != Outcome::NoEffect {
            return true;
        }
        // A fault that missed its crash point may have restarted its node in order to reach it.
        matches!(self.as_injected.trigger, Some(Trigger::Point(_))) && self.held.is_some()
    }

    /// Returns the class as which it counts toward coverage, or `None` if it tested nothing.
    pub(crate) fn tested_class(&self) -> Option<FaultKind> {
        match self.class() {
            _ if !self.is_confirmed() => None,
            class if !self.hit_only_unused_disks => Some(class),
            // Without any data to lose, a power loss is only a kill.
            FaultKind::PowerLoss => Some(FaultKind::Kill),
            _ => None,
        }
    }

    /// Returns true if it is confirmed to have happened at `point`.
    pub(crate) fn has_reached(&self, point: &CrashPoint) -> bool {
        self.effect.reached(point)
    }

    /// Returns the confirmation in words, or the reason why there is none.
    pub(crate) fn evidence(&self) -> String {
        match &self.effect {
            FaultEffect::Installed(confirmation) => confirmation.to_string(),
            FaultEffect::NoEffect(reason)
            | FaultEffect::Indeterminate(reason)
            | FaultEffect::Skipped(reason) => reason.clone(),
        }
    }

    /// Returns the form in which a verdict refers to it.
    pub(crate) fn reference(&self) -> FaultRef {
        FaultRef {
            id: self.id,
            fault: self.spec.to_string(),
        }
    }

    /// Returns the facts with which a verdict reports that it was not confirmed or not healed.
    pub(crate) fn as_unconfirmed(&self) -> UnconfirmedFault {
        UnconfirmedFault {
            fault: self.reference(),
            effect: self.effect.clone(),
            healed: self.is_healed,
        }
    }

    /// Returns those of `faults` that were injected, in order of their start. One that repeats
    /// another before that has ended is joined with it: two overlapping isolations of a node are
    /// one continuous isolation.
    pub(crate) fn joined(faults: &[Fault]) -> Vec<Fault> {
        let mut sorted = Vec::from_iter(faults.iter().filter(|fault| fault.held.is_some()));
        sorted.sort_by_key(|fault| fault.start());

        let mut joined: Vec<Fault> = Vec::new();
        for fault in sorted {
            match joined.iter_mut().rfind(|it| it.is_continued_by(fault)) {
                Some(first) => {
                    first.held = first.held.zip(fault.held).map(|(a, b)| a.joined(b));
                    first.is_healed &= fault.is_healed;
                }
                None => joined.push(fault.clone()),
            }
        }
        joined
    }

    fn is_continued_by(&self, next: &Fault) -> bool {
        let Some((active, next_start)) = self.active().zip(next.start()) else {
            return false;
        };
        next_start < active.last()
            && self.as_injected == next.as_injected
            && self.targets == next.targets
            && self.outcome == next.outcome
    }
}

#[cfg(test)]
impl Fault {
    /// Returns a confirmed fault on `nodes`, such as `n1 n2`. Its id is its start in milliseconds.
    pub(crate) fn sample(notation: &str, nodes: &str, start: Time, end: Time) -> Self {
        let nodes = Vec::from_iter(nodes.split_whitespace().map(|it| it.parse().unwrap()));
        let nodes_if = |is_so| if is_so { nodes.clone() } else { Vec::new() };
        let is_power_loss = notation.starts_with("power-loss");
        Fault {
            id: u32::try_from(start.0 / 1_000_000).unwrap(),
            spec: notation.parse().unwrap(),
            as_injected: notation.parse().unwrap(),
            planned_after: Duration::from_nanos(start.0),
            restarted: nodes_if(is_power_loss || notation.starts_with("kill")),
            lost_data: nodes_if(is_power_loss),
            lost_files: BTreeSet::from_iter(is_power_loss.then(|| "wal".to_owned())),
            nodes: nodes.clone(),
            targets: nodes.clone(),
            ..Fault::of(&crate::tests::record("kill n1", (start.0, end.0)))
        }
    }

    /// Returns the fault with another text as its [`Fault::evidence`].
    pub(crate) fn with_evidence(self, text: &str) -> Self {
        let effect = FaultEffect::Indeterminate(text.to_owned());
        Fault { effect, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_for_a_missed_crash_point_disturbs_its_node() {
        let without_effect = |notation| Fault {
            outcome: Outcome::NoEffect,
            ..Fault::sample(notation, "n1", Time(2), Time(5))
        };
        assert!(!without_effect("isolate n1").may_have_disturbed());

        let mut missed = without_effect("kill n1 at new-point");
        assert!(missed.may_have_disturbed());
        missed.held = None;
        assert!(!missed.may_have_disturbed());
    }

    #[test]
    fn fault_acts_during_its_injection_unless_it_awaits_a_trigger() {
        let slow = |notation| Fault {
            began: Some(Time(1)),
            ..Fault::sample(notation, "n1", Time(4), Time(5))
        };
        let until_heal = |start| Some(Interval::new(Time(start), Time(5)));
        assert_eq!(slow("kill n1").acting(), until_heal(1));
        assert_eq!(slow("kill n1 at new-point").acting(), until_heal(4));
    }

    #[test]
    fn overlapping_repetitions_are_joined() {
        let cut = |(node, from, to)| Fault::sample("isolate leader", node, Time(from), Time(to));
        let faults = [("n1", 1, 5), ("n2", 2, 3), ("n1", 4, 8), ("n1", 9, 10)].map(cut);
        let expected = [("n1", 1, 8), ("n2", 2, 3), ("n1", 9, 10)].map(cut);
        assert_eq!(Fault::joined(&faults), expected);
    }

    #[test]
    fn fault_whose_heal_failed_is_joined_with_every_repetition() {
        let cut = |(from, to)| Fault::sample("isolate n1", "n1", Time(from), Time(to));
        let mut faults = [(1, 2), (5, 6)].map(cut);
        faults[0].is_healed = false;

        let joined = Fault::joined(&faults);
        assert_eq!(joined.len(), 1);
        assert_eq!(joined[0].active(), Some(Interval::since(Time(1))));
    }
}
