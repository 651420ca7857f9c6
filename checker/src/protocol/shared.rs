//! The state of a group that its members' events change.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use super::agreement::Agreement;
use super::breach::Breach;
use super::claims::At;
use super::event::{Kind, Recovered, Step};
use super::gap::GapCause;
use super::invariant::{Invariant, Kinds, Situation};
use super::report::Fact;
use super::value::{NO_VOTE, Term};

/// Everything that the members of one group have in common.
#[derive(Debug, Default)]
pub(super) struct Shared {
    pub(super) agreement: Agreement,
    pub(super) situations: BTreeMap<Situation, u64>,
    /// The terms in which a member acted although it had lost data that would have stopped it.
    pub(super) void: BTreeSet<Term>,
    pub(super) conventions: Conventions,
    /// The first gap of each sort.
    pub(super) gaps: Vec<(GapCause, At)>,
}

impl Shared {
    pub(super) fn report(&mut self, breach: Breach) {
        self.agreement.breaches.push(breach);
    }

    pub(super) fn report_gap(&mut self, cause: GapCause, at: At) {
        let is_alike = |(known, _): &(GapCause, At)| discriminant(known) == discriminant(&cause);
        if !self.gaps.iter().any(is_alike) {
            self.gaps.push((cause, at));
        }
    }

    pub(super) fn count(&mut self, situation: Situation) {
        *self.situations.entry(situation).or_default() += 1;
    }
}

/// The way in which the members of a group write their events. It decides what an absence means.
#[derive(Debug, Default)]
pub(super) struct Conventions {
    /// The kinds of events that any member has reported.
    pub(super) kinds: Kinds,
    /// Whether a member has reported a snapshot that it took itself.
    pub(super) reports_own_snapshots: bool,
    /// Whether a `start` has listed entries, and whether one has had an empty list.
    lists_entries: bool,
    lists_empty_logs: bool,
    /// For each of [`NO_VOTE`], whether it is the name of a member.
    is_member: [bool; NO_VOTE.len()],
}

impl Conventions {
    pub(super) fn observe(&mut self, kind: Kind, step: &Step) {
        self.kinds.insert(kind);
        step.for_each_name(|name| self.observe_member(name));

        if let Step::Start {
            log: Recovered::Listed(log),
            ..
        } = step
        {
            self.lists_entries |= !log.entries.is_empty();
            self.lists_empty_logs |= log.entries.is_empty();
        }
    }

    pub(super) fn observe_member(&mut self, name: &str) {
        if let Some(position) = NO_VOTE.iter().position(|it| *it == name) {
            self.is_member[position] = true;
        }
    }

    /// Returns true if `breach` is a violation. A member that never takes a step must not escape
    /// the rule that requires it, so the conventions of the whole group count.
    pub(super) fn confirms(&self, breach: &Breach) -> bool {
        let is_meant = match &breach.fact {
            Fact::VoteForgotten { candidate, .. } => self.is_name(candidate),
            Fact::EarlyCompaction { .. } => self.reports_own_snapshots,
            _ => true,
        };
        is_meant && self.can_check(breach.invariant())
    }

    /// Returns true if `cause` hides a step from an invariant that otherwise counts as checked.
    pub(super) fn confirms_gap(&self, cause: &GapCause) -> bool {
        match cause {
            GapCause::UnreportedEntry { .. }
            | GapCause::NullEntries
            | GapCause::UnloggedAck { .. } => self.can_check(Invariant::EntriesStay),
            GapCause::OmittedEntries => {
                let omits_empty_lists = self.lists_entries && !self.lists_empty_logs;
                omits_empty_lists && self.can_check(Invariant::EntriesStay)
            }
            GapCause::UnreportedFlush { .. } => {
                !self.reports_own_snapshots && self.can_check(Invariant::SnapshotBeforeCompaction)
            }
            GapCause::LeaderZero => !self.is_name("0"),
            GapCause::Stopped { .. } | GapCause::UnreportedState { .. } => true,
        }
    }

    /// Returns false if `value` stands for no member.
    fn is_name(&self, value: &str) -> bool {
        let placeholder = NO_VOTE.iter().position(|it| *it == value);
        placeholder.is_none_or(|position| self.is_member[position])
    }

    fn can_check(&self, invariant: Invariant) -> bool {
        self.kinds.has_all(invariant.needs())
    }
}
