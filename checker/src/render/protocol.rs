//! The wording of violations of Raft's invariants, and of malformed events.

use std::fmt::{self, Display, Formatter};

use super::grouped;
use crate::protocol::checker::MEMBERS_MAX;
use crate::protocol::event::{INDEX_MAX, VERSION};
use crate::protocol::{
    Activity, Divergence, EntryId, Fact, Gap, GapCause, MalformedEvent, Milestone, Place, Problem,
    Term, Violation, Voters,
};

impl Display for Term {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.node {
            0 => write!(f, "{}", self.round),
            node => write!(f, "{}.{node}", self.round),
        }
    }
}

impl Display for EntryId {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} of term {}", self.index, self.term)
    }
}

impl Display for Voters {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.sets() {
            [] => f.write_str("{}"),
            sets => f.write_str(&Vec::from_iter(sets.iter().map(|it| set(it))).join(" + ")),
        }
    }
}

fn set(names: &[String]) -> String {
    format!("{{{}}}", names.join(", "))
}

/// Displays the location and the quoted event.
impl Display for Place {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.source, self.line)?;
        self.text.iter().try_for_each(|text| write!(f, "  {text}"))
    }
}

/// Displays one sentence, without its period: what the member did, and the rule that forbids it.
impl Display for Violation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.member)?;
        if let Some(group) = &self.group {
            write!(f, " of group {group}")?;
        }

        let (initial, rest) = self.invariant.rule().split_at(1);
        let rule = initial.to_lowercase() + rest;
        write!(
            f,
            " {}; Raft requires that {rule} ({})",
            self.fact,
            self.invariant.source()
        )
    }
}

/// Displays two sentences: when the states last agreed, and each member's steps since then.
impl Display for Divergence {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.activities.len() == 1 {
            f.write_str("It reported both states itself, at different times. ")?;
        }
        match self.agreed_index {
            Some(index) => write!(
                f,
                "The states last agreed after entry {index}. Since then, "
            )?,
            None => {
                f.write_str("No state was seen to agree with another member's. Since the start, ")?;
            }
        }
        let activities = Vec::from_iter(self.activities.iter().map(ToString::to_string));
        write!(f, "{}.", activities.join(", and "))
    }
}

impl Display for Activity {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let steps = self.milestones.iter().map(|milestone| match milestone {
            Milestone::Restarted => "restarted",
            Milestone::InstalledSnapshot => "installed a snapshot",
            Milestone::TookSnapshot => "taken a snapshot",
            Milestone::Led => "become the leader",
            Milestone::LostData => "lost data to a fault",
        });
        match &Vec::from_iter(steps)[..] {
            [] => write!(f, "{} has only applied entries", self.member),
            [only] => write!(f, "{} has {only}", self.member),
            [first @ .., last] => write!(f, "{} has {} and {last}", self.member, first.join(", ")),
        }
    }
}

/// Displays a predicate whose subject is the member.
impl Display for Fact {
    #[allow(clippy::too_many_lines, reason = "a flat table of sentences")]
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let saved = |at_start: &bool| if *at_start { "restarted in" } else { "saved" };
        match self {
            Fact::UnsavedPromise { term, candidate } => match candidate {
                Some(candidate) => write!(
                    f,
                    "voted for {candidate} in term {term} before it had saved that vote"
                ),
                None => write!(
                    f,
                    "acknowledged entries in term {term} before it had saved that term"
                ),
            },
            Fact::UnsyncedAck { index, synced } => write!(
                f,
                "acknowledged entry {index} when its log was durable only up to {synced}"
            ),
            Fact::TermFell {
                term,
                earlier,
                at_start,
            } => write!(f, "{} term {term} after term {earlier}", saved(at_start)),
            Fact::VoteForgotten {
                term,
                candidate,
                at_start,
            } => write!(
                f,
                "{} term {term} without its vote for {candidate}",
                saved(at_start)
            ),
            Fact::EarlyCompaction { index, snapshot } => write!(
                f,
                "discarded its entries up to {index} when its durable snapshot ended at {snapshot}"
            ),
            Fact::EntryLost { entry } => write!(f, "restarted without {entry}"),
            Fact::SecondVote {
                term,
                candidate,
                earlier,
            } => write!(f, "voted for both {earlier} and {candidate} in term {term}"),
            Fact::VoteForStaleLog {
                term,
                candidate,
                behind,
                own,
            } => write!(
                f,
                "had {own}, and voted in term {term} for {candidate}, whose log ended at {behind}"
            ),
            Fact::ForeignMembers {
                voters,
                in_log,
                snapshot,
            } => match snapshot {
                Some(index) => write!(
                    f,
                    "stored the voters {voters} in its snapshot at {index}, where its log has \
                     {in_log}"
                ),
                None => write!(f, "used the voters {voters} when its log had {in_log}"),
            },
            Fact::DisjointQuorums { from, to } => {
                write!(f, "changed the voters from {from} to {to} in one step")
            }
            Fact::OverlappingChange { index, previous } => write!(
                f,
                "changed the voters at index {index} before the change at {previous} was committed"
            ),
            Fact::ChangeBeforeCommit { index, term } => write!(
                f,
                "used the voters of index {index} before it had committed an entry of term {term}"
            ),
            Fact::TooFewVotes {
                term,
                votes,
                voters,
            } => write!(
                f,
                "became the leader of term {term} with the votes of {} among {voters}",
                set(votes)
            ),
            Fact::SecondLeader { term, other } => {
                write!(f, "led term {term}, which {other} also led")
            }
            Fact::AckToStaleLeader { term, to, leader } => write!(
                f,
                "acknowledged entries to {to} while it was in term {term}, which {leader} led"
            ),
            Fact::AckOfOtherEntry {
                term,
                entry,
                leader,
            } => write!(
                f,
                "acknowledged {entry} in term {term}, whose leader {leader} did not have it"
            ),
            Fact::LeaderTruncated { term, from } => write!(
                f,
                "removed its entries from {from} on while it led term {term}"
            ),
            Fact::AcknowledgedTruncated {
                term,
                from,
                acknowledged,
            } => write!(
                f,
                "acknowledged entry {acknowledged} in term {term}, and then removed its entries \
                 from {from} on"
            ),
            Fact::Gap { from, last } => {
                write!(f, "stored entry {from} in a log that ended at {last}")
            }
            Fact::TermsFall { entry, previous } => {
                write!(f, "stored {entry} after an entry of term {previous}")
            }
            Fact::ContentDiffers { entry, other } => {
                write!(f, "stored {entry} with another content than {other} did")
            }
            Fact::PrefixDiffers { entry, other } => write!(
                f,
                "began a term with {entry}, which {other} began after other entries"
            ),
            Fact::OldTermCommitted { term, entry } => write!(
                f,
                "committed {entry} in term {term}, before a quorum had acknowledged an entry of \
                 that term"
            ),
            Fact::TooFewAcks {
                term,
                index,
                holders,
                voters,
            } => write!(
                f,
                "committed entry {index} in term {term} when it knew of copies only at {} among \
                 {voters}",
                set(holders)
            ),
            Fact::LeaderIncomplete { term, entry } => write!(
                f,
                "became the leader of term {term} without the committed {entry}"
            ),
            Fact::CommittedTruncated { from, commit } => write!(
                f,
                "committed entry {commit}, and then removed its entries from {from} on"
            ),
            Fact::UncommittedApplied { index, commit } => write!(
                f,
                "applied entry {index} when its commit index was {commit}"
            ),
            Fact::AppliedAgain { index, previous } => {
                write!(f, "applied entry {index} after entry {previous}")
            }
            Fact::Skipped { index, other } => {
                write!(f, "skipped entry {index}, which {other} applied")
            }
            Fact::CommitDiffers {
                entry,
                other,
                other_term,
            } => write!(
                f,
                "committed {entry}, where {other} committed an entry of term {other_term}"
            ),
            Fact::AppliedDiffers { index, other } => {
                write!(f, "applied another entry at index {index} than {other} did")
            }
            Fact::StateDiffers { index, other } => {
                write!(f, "had another state after entry {index} than {other} had")
            }
            Fact::OlderTermAccepted { term, saved } => write!(
                f,
                "accepted a request of term {term} that arrived after it had saved term {saved}"
            ),
            Fact::AcknowledgedLost {
                term,
                index,
                leader,
            } => write!(
                f,
                "restarted without entry {index}, which it had acknowledged to {leader} in term \
                 {term}"
            ),
        }
    }
}

/// Returns a sentence on how to report a legitimate step that looks like `fact`, if there is one.
pub fn reporting_advice(fact: &Fact) -> Option<&'static str> {
    match fact {
        Fact::VoteForgotten {
            at_start: false, ..
        } => Some(
            "If that value stands for no vote, omit `vote`. If the member stores its leader in \
             place of its vote, report that as `leader` in `save` and `start`.",
        ),
        Fact::EarlyCompaction { .. } => {
            Some("If its state machine is durable, report each flush as a `snapshot`.")
        }
        Fact::Skipped { .. } => Some(
            "If it has loaded a state with that entry, report `applied` with `\"restored\":true`.",
        ),
        _ => None,
    }
}

impl Display for Gap {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}: {}", self.source, self.line, self.cause)
    }
}

impl Display for GapCause {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            GapCause::Stopped { reason } => {
                f.write_str("the events stopped, so later steps were not checked")?;
                reason.iter().try_for_each(|reason| write!(f, ": {reason}"))
            }
            GapCause::UnreportedEntry { entry } => write!(
                f,
                "events are missing, since the member restarted with {entry}, which no `log` had \
                 reported; report every change of the log before it takes effect, or `stopped`"
            ),
            GapCause::NullEntries => f.write_str(
                "`\"entries\":null` does not say whether the member has kept its log; write `[]` \
                 for an empty log, or omit the field for an unknown one",
            ),
            GapCause::OmittedEntries => f.write_str(
                "this `start` has no `entries`, although others do, so the member may have lost \
                 its log; write `[]` for an empty log",
            ),
            GapCause::UnreportedState { index } => write!(
                f,
                "the member has skipped entry {index}, unless it has loaded a state with that \
                 entry; report a loaded state as `applied` with `\"restored\":true`"
            ),
            GapCause::LeaderZero => f.write_str(
                "`leader` is 0, but no member has that name; omit the field if there is no leader",
            ),
            GapCause::UnloggedAck { peer, index } => write!(
                f,
                "{peer} has acknowledged entry {index}, but no `log` has that entry, so a restart \
                 may have lost it; report each entry before it is stored"
            ),
            GapCause::UnreportedFlush { index } => write!(
                f,
                "the member discarded its entries up to {index}, but no member reports a snapshot \
                 of its own; report those, or each flush of a durable state machine, as `snapshot`"
            ),
        }
    }
}

impl Display for MalformedEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}: {}", self.source, self.line, self.problem)?;
        if !self.excerpt.is_empty() {
            write!(f, "; the line starts with `{}`", self.excerpt)?;
        }
        Ok(())
    }
}

impl Display for Problem {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Invalid(reason) => write!(
                f,
                "not a valid event: {reason}; see docs/reference/events.md"
            ),
            Problem::Truncated => f.write_str(
                "the event is incomplete, and not every member of its file has a `start` after \
                 it; write each event as one line, with a single write",
            ),
            Problem::Oversized => f.write_str(
                "the event is longer than 16 MiB; list fewer entries, and end each event with a \
                 line break",
            ),
            Problem::Version(version) => write!(
                f,
                "the events have version {version}, but this ordeal reads version {VERSION}; \
                 upgrade ordeal, or use its adapter"
            ),
            Problem::MissingField(kind, field) => write!(
                f,
                "a `{}` event needs the field `{field}`; add it",
                kind.name()
            ),
            Problem::IndexTooLarge(index) => {
                write!(f, "the index {index} is too large; use at most {INDEX_MAX}")
            }
            Problem::EntryAtZero => f.write_str(
                "`from` is 0, but entries start at 1; add 1 to all indexes, or report entry 0 as \
                 a snapshot",
            ),
            Problem::SharedMember(other) => write!(
                f,
                "its member also reports in {other}; give each member its own name, and all its \
                 events one file"
            ),
            Problem::Joined => {
                f.write_str("the line has several events; end each event with a line feed, `\\n`")
            }
            Problem::Prefixed => f.write_str(
                "the line has text before its event, such as a logger's prefix; write only the \
                 JSON object",
            ),
            Problem::MisplacedVoters(kind) => write!(
                f,
                "a `{}` event has `voters` only inside `snapshot` or an entry; move the field \
                 there",
                kind.name()
            ),
            Problem::TooManyMembers => write!(
                f,
                "the groups have more than {} members in total; check fewer groups at once",
                grouped(MEMBERS_MAX)
            ),
        }
    }
}
