//! The result of a check of events, as data. [`render`](crate::render) has its wording.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::event::Kind;
use super::gap::Gap;
use super::invariant::{Invariant, Situation};
use super::need::{Field, Need};
use super::value::{EntryId, Term, Voters};

/// The result of checking events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// The first violation of each invariant in each group, in the order of their terms.
    pub violations: Vec<Violation>,
    /// The invariants that were violated only because a member's data was destroyed.
    pub excused: Vec<Invariant>,
    /// The invariants that were violated after data was destroyed, if the events cannot show
    /// whether that is the reason.
    pub in_doubt: Vec<Invariant>,
    /// The points at which events are missing: the first of each sort, in each group or source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// The number of events of each kind that occurred.
    pub events: BTreeMap<Kind, u64>,
    /// The optional fields that occurred.
    pub fields: BTreeSet<Field>,
    /// The fields that occurred in a kind for which they have no meaning, as in `applied.term`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored_fields: Vec<String>,
    /// How often each situation was reached, if the reported kinds can show it.
    pub situations: BTreeMap<Situation, u64>,
    /// The number of members, summed over all groups.
    pub members: usize,
    /// The number of replication groups.
    pub groups: usize,
}

impl Report {
    /// Returns true if everything that `invariant` needs was reported.
    pub fn has_checked(&self, invariant: Invariant) -> bool {
        self.missing(invariant).is_empty()
    }

    /// Returns the kinds of responses that members have received, although none has reported
    /// sending one. The code that handles requests may then bypass the reporting.
    pub fn unreported_responses(&self) -> Vec<Kind> {
        let has = |kind: &Kind| self.events.contains_key(kind);
        let pairs = [(Kind::GotVote, Kind::Vote), (Kind::GotAck, Kind::Ack)];
        let one_sided = pairs
            .iter()
            .filter(|(received, sent)| has(received) && !has(sent));
        one_sided.map(|(_, sent)| *sent).collect()
    }

    /// Returns kinds and fields that would enable `invariant`, if all of them were reported too.
    pub fn missing(&self, invariant: Invariant) -> Vec<Need> {
        let is_missing = |need: &Need| match need {
            Need::Kind(kind) => !self.events.contains_key(kind),
            Need::Field(field) => !self.fields.contains(field),
        };

        let kinds = invariant.needs().iter().map(|&kind| Need::Kind(kind));
        let requirements = invariant.also_needs().iter();
        let unmet = requirements.filter(|alternatives| alternatives.iter().all(is_missing));
        let others = unmet.map(|alternatives| alternatives[0]);
        kinds.filter(is_missing).chain(others).collect()
    }
}

/// A step that violates an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Violation {
    /// The invariant.
    pub invariant: Invariant,
    /// The member that took the step. If two members contradict each other, either may be wrong.
    pub member: String,
    /// Its replication group, if events name one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The number of `start` events that it had reported by then.
    pub incarnation: usize,
    /// What the member did.
    pub fact: Fact,
    /// The event of the step.
    pub step: Place,
    /// The other events that prove the violation.
    pub proof: Vec<Place>,
    /// The index of the offending entry, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The members' logs around that entry, as far as their events had been read.
    pub logs: Vec<LogView>,
    /// The invariant whose violation in the same terms explains this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<Invariant>,
    /// The way to the difference, if two members have different states.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergence: Option<Divergence>,
    /// The source of each member of the group that has one to itself, under another name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: BTreeMap<String, String>,
}

/// The way in which two members came to have different states.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Divergence {
    /// The last index at which the offender's state equaled that of another member, if it ever did.
    pub agreed_index: Option<u64>,
    /// The steps of each of the two since then.
    pub activities: Vec<Activity>,
}

/// The steps of one member, other than applying entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Activity {
    /// The member.
    pub member: String,
    /// The kinds of its steps, in order of their first occurrence.
    pub milestones: Vec<Milestone>,
}

/// A kind of step that can change a member's state, or the way in which it computes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Milestone {
    /// It started again.
    Restarted,
    /// It installed the snapshot of another member.
    InstalledSnapshot,
    /// It took a snapshot.
    TookSnapshot,
    /// It became the leader.
    Led,
    /// The tester destroyed its data.
    LostData,
}

/// The location of an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Place {
    /// The name of its source.
    pub source: String,
    /// The number of its line, starting at 1.
    pub line: u64,
    /// The event in short form, once [`quote`](super::quote) has read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

/// A part of one member's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogView {
    /// The member.
    pub member: String,
    /// Its term.
    pub term: Term,
    /// Whether it leads that term.
    pub is_leader: bool,
    /// Its commit index.
    pub commit: u64,
    /// The index up to which its log is durable.
    pub synced: u64,
    /// The index of its last entry.
    pub last: u64,
    /// The index of the first of `entries`. It is the same for all members.
    pub first: u64,
    /// The term of each entry, or `None` if a snapshot has replaced it.
    pub entries: Vec<Option<Term>>,
}

/// What a member did wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Fact {
    /// It voted for `candidate`, or else acknowledged entries, in a `term` that it had not saved.
    UnsavedPromise {
        term: Term,
        candidate: Option<String>,
    },
    /// It acknowledged `index` when its log was durable only up to `synced`.
    UnsyncedAck { index: u64, synced: u64 },
    /// It saved `term`, or restarted with it, after the `earlier` term.
    TermFell {
        term: Term,
        earlier: Term,
        at_start: bool,
    },
    /// It saved `term`, or restarted with it, without its vote for `candidate`.
    VoteForgotten {
        term: Term,
        candidate: String,
        at_start: bool,
    },
    /// It discarded entries up to `index`, and its durable snapshot ends at `snapshot`.
    EarlyCompaction { index: u64, snapshot: u64 },
    /// It restarted without `entry`.
    EntryLost { entry: EntryId },
    /// It voted for `candidate` in `term`, after voting for `earlier`.
    SecondVote {
        term: Term,
        candidate: String,
        earlier: String,
    },
    /// It voted for a `candidate` whose log ends `behind` its `own`.
    VoteForStaleLog {
        term: Term,
        candidate: String,
        behind: EntryId,
        own: EntryId,
    },
    /// It, or its `snapshot` at an index, has `voters`, but its log has those `in_log`.
    ForeignMembers {
        voters: Voters,
        in_log: Voters,
        snapshot: Option<u64>,
    },
    /// It changed the voters `from` one configuration `to` another that it need not intersect.
    DisjointQuorums { from: Voters, to: Voters },
    /// It appended a change at `index` before the `previous` one was committed.
    OverlappingChange { index: u64, previous: u64 },
    /// It used the change at `index` before it had committed an entry of its `term`.
    ChangeBeforeCommit { index: u64, term: Term },
    /// It led `term` with the `votes` of too few `voters`.
    TooFewVotes {
        term: Term,
        votes: Vec<String>,
        voters: Voters,
    },
    /// It led a `term` that `other` leads too.
    SecondLeader { term: Term, other: String },
    /// It acknowledged entries `to` a member that is not the `leader` of its `term`.
    AckToStaleLeader {
        term: Term,
        to: String,
        leader: String,
    },
    /// It acknowledged an `entry` that the `leader` of its `term` lacks.
    AckOfOtherEntry {
        term: Term,
        entry: EntryId,
        leader: String,
    },
    /// It removed its entries `from` an index as the leader of `term`.
    LeaderTruncated { term: Term, from: u64 },
    /// It removed its entries `from` an index, which it had `acknowledged` in `term`.
    AcknowledgedTruncated {
        term: Term,
        from: u64,
        acknowledged: u64,
    },
    /// It stored entries `from` an index in a log that ended at `last`.
    Gap { from: u64, last: u64 },
    /// It stored `entry` after one of the higher term `previous`.
    TermsFall { entry: EntryId, previous: Term },
    /// It stored an `entry` whose content differs from that of the `other` member.
    ContentDiffers { entry: EntryId, other: String },
    /// It has `entry` as the first of its term, but the `other` member's log differs before it.
    PrefixDiffers { entry: EntryId, other: String },
    /// It committed an `entry` of a term before its own `term` by counting replicas.
    OldTermCommitted { term: Term, entry: EntryId },
    /// It committed `index` in `term`, when only its `holders` among the `voters` had stored it.
    TooFewAcks {
        term: Term,
        index: u64,
        holders: Vec<String>,
        voters: Voters,
    },
    /// It led `term` without the committed `entry`.
    LeaderIncomplete { term: Term, entry: EntryId },
    /// It removed its entries `from` an index, which is not above its `commit` index.
    CommittedTruncated { from: u64, commit: u64 },
    /// It applied `index` beyond its `commit` index.
    UncommittedApplied { index: u64, commit: u64 },
    /// It applied `index` after `previous`, which is not lower.
    AppliedAgain { index: u64, previous: u64 },
    /// It did not apply `index`, which the `other` member applied.
    Skipped { index: u64, other: String },
    /// It committed `entry`, where the `other` member committed one of `other_term`.
    CommitDiffers {
        entry: EntryId,
        other: String,
        other_term: Term,
    },
    /// It applied another content at `index` than the `other` member.
    AppliedDiffers { index: u64, other: String },
    /// It has another state at `index` than the `other` member.
    StateDiffers { index: u64, other: String },
    /// It accepted a request of `term` that arrived after it had `saved` a later one.
    OlderTermAccepted { term: Term, saved: Term },
    /// It restarted without the entry at `index`, whose acknowledgment the `leader` of `term` has.
    AcknowledgedLost {
        term: Term,
        index: u64,
        leader: String,
    },
}

impl Fact {
    /// Returns the invariant that forbids it.
    pub(super) fn invariant(&self) -> Invariant {
        match self {
            Fact::UnsavedPromise { .. } => Invariant::SaveBeforePromise,
            Fact::UnsyncedAck { .. } => Invariant::SyncBeforeAck,
            Fact::TermFell { .. } => Invariant::TermRises,
            Fact::VoteForgotten { .. } => Invariant::VoteStays,
            Fact::EarlyCompaction { .. } => Invariant::SnapshotBeforeCompaction,
            Fact::EntryLost { .. } | Fact::AcknowledgedLost { .. } => Invariant::EntriesStay,
            Fact::OlderTermAccepted { .. } => Invariant::RejectOlderTerms,
            Fact::SecondVote { .. } => Invariant::OneVote,
            Fact::VoteForStaleLog { .. } => Invariant::ElectionRestriction,
            Fact::ForeignMembers { .. } => Invariant::MembersFromLog,
            Fact::DisjointQuorums { .. } => Invariant::QuorumsOverlap,
            Fact::OverlappingChange { .. } | Fact::ChangeBeforeCommit { .. } => {
                Invariant::OneChangeAtATime
            }
            Fact::TooFewVotes { .. } => Invariant::ElectedByQuorum,
            Fact::SecondLeader { .. } => Invariant::ElectionSafety,
            Fact::AckToStaleLeader { .. } | Fact::AckOfOtherEntry { .. } => {
                Invariant::AckLeadersLog
            }
            Fact::LeaderTruncated { .. } => Invariant::LeaderAppendOnly,
            Fact::AcknowledgedTruncated { .. } => Invariant::AcknowledgedStays,
            Fact::Gap { .. } => Invariant::NoGaps,
            Fact::TermsFall { .. } => Invariant::TermsRiseAlongLog,
            Fact::ContentDiffers { .. } | Fact::PrefixDiffers { .. } => Invariant::LogMatching,
            Fact::OldTermCommitted { .. } => Invariant::CommitOwnTerm,
            Fact::TooFewAcks { .. } => Invariant::CommitOnQuorum,
            Fact::LeaderIncomplete { .. } => Invariant::LeaderCompleteness,
            Fact::CommittedTruncated { .. } => Invariant::CommittedStays,
            Fact::UncommittedApplied { .. } => Invariant::CommitBeforeApply,
            Fact::AppliedAgain { .. } | Fact::Skipped { .. } => Invariant::ApplyInOrder,
            Fact::CommitDiffers { .. } | Fact::AppliedDiffers { .. } => {
                Invariant::StateMachineSafety
            }
            Fact::StateDiffers { .. } => Invariant::SameState,
        }
    }

    /// Returns the index of the entry that it is about.
    pub(super) fn index(&self) -> Option<u64> {
        match self {
            Fact::UnsyncedAck { index, .. }
            | Fact::EarlyCompaction { index, .. }
            | Fact::AcknowledgedLost { index, .. }
            | Fact::OverlappingChange { index, .. }
            | Fact::ChangeBeforeCommit { index, .. }
            | Fact::TooFewAcks { index, .. }
            | Fact::UncommittedApplied { index, .. }
            | Fact::AppliedAgain { index, .. }
            | Fact::Skipped { index, .. }
            | Fact::AppliedDiffers { index, .. }
            | Fact::StateDiffers { index, .. } => Some(*index),

            Fact::LeaderTruncated { from, .. }
            | Fact::AcknowledgedTruncated { from, .. }
            | Fact::Gap { from, .. }
            | Fact::CommittedTruncated { from, .. } => Some(*from),

            Fact::EntryLost { entry }
            | Fact::VoteForStaleLog { own: entry, .. }
            | Fact::AckOfOtherEntry { entry, .. }
            | Fact::TermsFall { entry, .. }
            | Fact::ContentDiffers { entry, .. }
            | Fact::PrefixDiffers { entry, .. }
            | Fact::OldTermCommitted { entry, .. }
            | Fact::LeaderIncomplete { entry, .. }
            | Fact::CommitDiffers { entry, .. } => Some(entry.index),

            Fact::ForeignMembers { snapshot, .. } => *snapshot,
            Fact::UnsavedPromise { .. }
            | Fact::TermFell { .. }
            | Fact::OlderTermAccepted { .. }
            | Fact::VoteForgotten { .. }
            | Fact::SecondVote { .. }
            | Fact::DisjointQuorums { .. }
            | Fact::TooFewVotes { .. }
            | Fact::SecondLeader { .. }
            | Fact::AckToStaleLeader { .. } => None,
        }
    }
}
