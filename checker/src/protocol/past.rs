//! Compares the responses that leaders have received with the past of their sender.
//!
//! A `got_ack` proves that its peer has responded, even if the peer's own `ack` is late or missing.
//! Lines of different members have no order, so both rules place the response by its index:
//!
//! - n2 restarts in term 5 with 699 entries, and gets no more in that term.
//!   If the leader of term 5 has its acknowledgment of 700, n2 sent that before the restart.
//! - n2's log has never gone beyond 700 when it saves term 6. The leader of term 5 gets its
//!   acknowledgment of 701, then creates entry 702, and gets that acknowledged too. The request
//!   with entry 702 arrived after the save.

use std::collections::BTreeMap;

use super::breach::{Breach, TermRange};
use super::claims::At;
use super::report::Fact;
use super::tally::Acks;
use super::value::{Index, Term};

/// The number of restarts in later terms with which an acknowledgment is compared. The bound keeps
/// the time linear.
const LATER_RESTARTS_MAX: usize = 32;

/// A restart. It may shorten the log only by entries that nobody was promised.
#[derive(Debug)]
struct Restart {
    /// The longest log before this restart, or before an earlier one in the same term.
    last: Index,
    /// The term and the end of the log with which the new process started.
    recovered: (Term, Index),
    /// The highest index that the member may have acknowledged since then, in the term of the
    /// restart or an earlier one.
    regained: Index,
    /// The value of [`Past::last_removal`] at that time.
    last_removal: Term,
    start: At,
}

impl Restart {
    /// Returns true if the member has lost the entry at `index`, which it acknowledged in `term`.
    fn has_lost(&self, term: Term, index: Index) -> bool {
        let (recovered_term, recovered_end) = self.recovered;
        let held = if term < recovered_term {
            recovered_end
        } else {
            self.regained
        };
        self.last_removal <= term && index > held
    }
}

/// The first save of a term, after which the member must reject the requests of earlier ones.
#[derive(Debug)]
struct Entrance {
    term: Term,
    /// The highest index that its log had ever had.
    reached: Index,
    save: At,
}

/// The evidence that a member has restarted without an entry that it had acknowledged.
#[allow(clippy::large_enum_variant, reason = "it is only returned")]
pub(super) enum Loss {
    Proven(Breach),
    /// It has never logged the entry, unless it did so after the end of an excerpt of its events.
    Unlogged,
}

/// The facts about one member with which its acknowledgments are compared.
#[derive(Debug, Default)]
pub(super) struct Past {
    /// The highest index that its log has ever had.
    reached: Index,
    /// The highest term in which its log may have lost entries to those of a leader.
    last_removal: Term,
    /// The restart that proves the most in each term.
    restarts: BTreeMap<Term, Restart>,
    /// In the order of their terms.
    entrances: Vec<Entrance>,
    /// The last acknowledgment in each term that was reported after the save of a later one.
    late_acks: BTreeMap<Term, At>,
}

impl Past {
    pub(super) fn reached(&self) -> Index {
        self.reached
    }

    /// Records that the log may end at `last` while the member is in `term`.
    pub(super) fn hold(&mut self, term: Term, last: Index) {
        self.reached = self.reached.max(last);
        self.regain(term, last);
    }

    /// Records that the log may have lost entries to those of a leader in `term`.
    pub(super) fn remove(&mut self, term: Term) {
        self.last_removal = self.last_removal.max(term);
    }

    /// Records that a process which ended in `term` with a log up to `last` has been replaced by
    /// one that has `recovered` this term and this end of its log. An unknown end is the maximum.
    pub(super) fn restart(&mut self, term: Term, last: Index, recovered: (Term, Index), start: At) {
        let (_, regained) = recovered;
        self.regain(term, regained);

        // If both restarts show the same loss, the earlier one caused it.
        let earlier = self.restarts.get(&term);
        if earlier.is_none_or(|it| regained < it.regained) {
            let restart = Restart {
                last: earlier.map_or(last, |it| it.last.max(last)),
                recovered,
                regained,
                last_removal: self.last_removal,
                start,
            };
            self.restarts.insert(term, restart);
        }
    }

    /// Records the member's own report that it has acknowledged `index` in `term`.
    pub(super) fn acknowledge(&mut self, term: Term, index: Index, at: At) {
        if let Some(restart) = self.restarts.get_mut(&term) {
            restart.regained = restart.regained.max(index);
        }
        if self.entrances.last().is_some_and(|last| last.term > term) {
            self.late_acks.insert(term, at);
        }
    }

    /// Records a `save` of `term`, in a member whose log is known if `is_log_known`.
    pub(super) fn save(&mut self, term: Term, is_log_known: bool, save: At) {
        if self.entrances.last().is_none_or(|last| last.term < term) {
            self.entrances.push(Entrance {
                term,
                reached: if is_log_known {
                    self.reached
                } else {
                    Index::MAX
                },
                save,
            });
        }
    }

    /// Records that the stored term is `term`, whatever the member had saved.
    pub(super) fn return_to(&mut self, term: Term) {
        let kept = self.entrances.partition_point(|it| it.term <= term);
        self.entrances.truncate(kept);
    }

    /// Returns the event that saved `term`.
    pub(super) fn save_of(&self, term: Term) -> Option<At> {
        let position = self.entrances.binary_search_by_key(&term, |it| it.term);
        Some(self.entrances[position.ok()?].save)
    }

    /// Returns the loss if the member has restarted without an entry of the `acks` that `leader`
    /// received in `term`. A later event can refute it, so the member's events must have ended.
    pub(super) fn lost_entry(&self, term: Term, leader: &str, acks: &Acks) -> Option<Loss> {
        let (index, received) = acks.highest;
        let mut later = self.restarts.range(term..).take(LATER_RESTARTS_MAX);
        let (_, restart) = later.find(|(_, it)| it.has_lost(term, index))?;

        let has_left_term = self.entrances.last().is_some_and(|it| it.term > term);
        if index > restart.last && !has_left_term {
            return Some(Loss::Unlogged);
        }

        let fact = Fact::AcknowledgedLost {
            term,
            index,
            leader: leader.to_owned(),
        };
        let breach = Breach::new(fact, restart.start, term);
        Some(Loss::Proven(breach.proven_by([received])))
    }

    /// Returns the breach if one of the `acks` of `term` answers a request that arrived after the
    /// member had saved a later term.
    pub(super) fn stale_request(&self, term: Term, acks: &Acks) -> Option<Breach> {
        let earlier = self.entrances.partition_point(|it| it.term <= term);
        let entrance = self.entrances.get(earlier)?;
        let (_, before_request) = acks.answered.filter(|it| it.0 > entrance.reached)?;

        let saved = entrance.term;
        let step = self.late_acks.get(&term).copied().unwrap_or(entrance.save);
        let terms = TermRange::between(term, saved);
        let breach = Breach::new(Fact::OlderTermAccepted { term, saved }, step, terms);
        Some(breach.proven_by([before_request, acks.highest.1, entrance.save]))
    }

    /// Records that the member may acknowledge `index` in `term`, or in a later one that it has
    /// been in before a restart.
    fn regain(&mut self, term: Term, index: Index) {
        for (_, restart) in self.restarts.range_mut(term..).take(LATER_RESTARTS_MAX) {
            restart.regained = restart.regained.max(index);
        }
    }
}
