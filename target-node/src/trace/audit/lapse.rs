//! Which invariant is broken by each lapse that a node tells of in its trace.

use super::Invariant;
use crate::raft::monitor::LapseKind as Kind;

pub(super) const fn invariant(kind: Kind) -> Invariant {
    match kind {
        Kind::Unanswered | Kind::VoteRefused | Kind::ClientForgotten | Kind::ReadForgotten => {
            Invariant::AnswerRequests
        }
        Kind::Disrupted
        | Kind::LeftEarly
        | Kind::CampaignUncalledFor
        | Kind::SteppedDown
        | Kind::TransferUnready => Invariant::KeepLeader,
        Kind::LedAlone | Kind::LedAsOutsider => Invariant::StepDown,
        Kind::LeaseOutlived | Kind::LeaseAfterTransfer => Invariant::LeaseEnds,
        Kind::AcknowledgedUncompared => Invariant::AcknowledgeTheSame,
        Kind::CommittedUncompared | Kind::SnapshotDiffers => Invariant::StateMachineSafety,
        Kind::NotApplied => Invariant::ApplyCommitted,
        Kind::ConfigurationNotInLog => Invariant::ConfigurationOfLog,
        Kind::StaysJoint
        | Kind::NoCampaign
        | Kind::Miscounted
        | Kind::NoOwnEntry
        | Kind::TransferEndless => Invariant::MovesOn,
        Kind::ChangesOverlap => Invariant::MajoritiesOverlap,
        Kind::VoteUndeserved => Invariant::VoteForComplete,
        Kind::VoteTakenBack => Invariant::Monotonic,
        Kind::TermIgnored | Kind::StaleHeeded | Kind::WrongLeader => Invariant::FollowTerms,
        Kind::VoterUnasked | Kind::WonTooSoon => Invariant::ElectedByMajority,
        Kind::FollowerNeglected | Kind::AnswerIgnored | Kind::WrongAnswer | Kind::CommitBehind => {
            Invariant::Replicate
        }
        Kind::MatchUnacknowledged | Kind::CommittedUnacknowledged => Invariant::CommitOnQuorum,
        Kind::SentOtherLog | Kind::WrongLog => Invariant::LogMatching,
        Kind::NotWritten | Kind::NotDurableYet => Invariant::PersistBeforePromise,
        Kind::ReadUnproven => Invariant::FreshRead,
    }
}
