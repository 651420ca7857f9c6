//! The coverage rule, which decides whether a run has tested enough.
//!
//! Example: of five partitions, one dropped packets while clients got answers. Partitions then
//! count as tested. They would not if each had either dropped nothing or silenced all clients.
//!
//! A *round* is one attempt at a fault situation. It counts if its main faults were confirmed, and
//! operations of the relevant kinds were answered around them. A *series* holds the rounds with one
//! subject, such as one class of faults. Each required series needs a round that counts. Even if no
//! series is required, the run needs one such round.

use crate::finding::facts::Shortfall;
use crate::timeline::{Fault, Outcome};
use ordeal_nemesis::internal::{ActionSpec, FaultKind};

/// One attempt at a situation: a round of an episode, or a part of a schedule.
pub(super) struct Round<'a> {
    /// Its faults, or none if it ended before it had injected all of them.
    pub(super) faults: Vec<&'a Fault>,
    /// The relevant kinds of operation that had no answer.
    pub(super) unanswered: Vec<Shortfall>,
}

/// The rounds that attempt the same `subject`.
pub(super) struct Series<'a, T> {
    pub(super) subject: T,
    pub(super) is_required: bool,
    pub(super) rounds: Vec<Round<'a>>,
}

/// Returns true if a fault of `class` can always be confirmed. The others may find nothing to
/// affect, such as a memory limit on a node that needs no more, or a command that is refused.
pub(super) fn is_certain(class: FaultKind) -> bool {
    use FaultKind::{Clock, Disk, Kill, Packet, Partition, Pause, PowerLoss, Stop};
    [Kill, Pause, Stop, Partition, Packet, PowerLoss, Disk, Clock].contains(&class)
}

impl Round<'_> {
    /// Returns true if all of the round's main faults, those of its highest rank, were confirmed.
    ///
    /// Delays, and faults that may find nothing to affect, rank lower because they only prepare for
    /// the others. For example, in a round with a delay and a kill, only the kill must be
    /// confirmed. A gate, which holds back selected messages, ranks lowest if no such message was
    /// sent: it was only a precaution.
    pub(super) fn is_confirmed(&self) -> bool {
        let rank = |fault: &&Fault| {
            let is_gate = matches!(fault.spec.action, ActionSpec::Gate(_));
            let is_idle_gate = is_gate && fault.outcome == Outcome::NoEffect;
            // Tuples compare from left to right, and `true` ranks above `false`.
            (
                !is_idle_gate,
                !fault.spec.only_delays(),
                is_certain(fault.class()),
            )
        };
        self.faults.iter().map(rank).max().is_some_and(|highest| {
            let mut main_faults = self.faults.iter().filter(|fault| rank(fault) == highest);
            main_faults.all(|fault| fault.is_confirmed())
        })
    }

    pub(super) fn counts(&self) -> bool {
        self.is_confirmed() && self.unanswered.is_empty()
    }
}

/// Returns the required series in which no round passes `test`. If no round of any series passes,
/// returns all series.
pub(super) fn lacking<'s, 'a, T>(
    all: &'s [Series<'a, T>],
    test: fn(&Round<'a>) -> bool,
) -> impl Iterator<Item = &'s Series<'a, T>> {
    let passes = move |series: &Series<'a, T>| series.rounds.iter().any(test);
    let has_any = all.iter().any(passes);
    all.iter()
        .filter(move |series| !passes(series) && (series.is_required || !has_any))
}
