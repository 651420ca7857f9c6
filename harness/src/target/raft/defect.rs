//! Background information on the seeded defects of the bundled node.
//!
//! A seeded defect is a deliberate bug that `--defect` enables, in order to measure which bugs
//! ordeal finds. `ordeal mutants` shows these notes next to its results.

use crate::target::DefectNotes;
use target_node::defect::SeededDefect;

pub(super) fn notes(defect: SeededDefect) -> DefectNotes {
    DefectNotes {
        is_tier_1: defect.tier() == 1,
        origin: defect.origin(),
        hides: reason_missed(defect),
    }
}

/// Returns the reason why default runs often or always miss `defect`.
fn reason_missed(defect: SeededDefect) -> Option<&'static str> {
    election_reason(defect)
        .or_else(|| replication_reason(defect))
        .or_else(|| request_reason(defect))
        .or_else(|| membership_reason(defect))
        .or_else(|| storage_reason(defect))
}

/// Returns the reason for a defect in elections.
fn election_reason(defect: SeededDefect) -> Option<&'static str> {
    use SeededDefect as D;
    Some(match defect {
        D::NoStaleTermNudge => {
            "needs a node with a higher term than the leader, and no later election before \
             recovery is checked; see scenario `deadlock`"
        }
        D::VoteNotPersisted => {
            "needs a voter that restarts and then gives a second candidate a majority \
             in the same term"
        }
        D::TermNotPersisted => {
            "needs a voter that restarts before it logs an entry of the new term, and then \
             completes a majority for an old leader or a second candidate"
        }
        D::VoteBeforeFsync => {
            "needs a power loss between a vote and its fsync, and then a second winner in that term"
        }
        D::LogCheckIndexOnly | D::LogCheckEachPart => {
            "needs a deposed leader that campaigns while its log is still the longest"
        }
        D::StaleVoteCounted => "needs delayed votes that decide the same candidate's next election",
        D::PreVoteSilentOnStale => {
            "needs every running node that could win an election to have a stale term; see \
             scenario `s07`"
        }
        D::VoteByTermAndIndex => {
            "stops elections while the last index exceeds the term, but that outage is undecided \
             on an overloaded machine"
        }
        D::VoteWhileLed => {
            "only costs extra elections, because a separate check withholds votes during a lease"
        }
        D::PreVoteRaisesTerm => "only costs extra elections",
        D::NoJitter => "real processes do not tick in lockstep, so some candidate wins anyway",
        D::TransferVoteIgnored => "only turns a leadership transfer into an ordinary election",
        D::NoCheckQuorum => {
            "needs a leader that can send but not receive, and that outage ends \
             before recovery is checked"
        }
        _ => return None,
    })
}

/// Returns the reason for a defect in log replication or snapshot transfer.
fn replication_reason(defect: SeededDefect) -> Option<&'static str> {
    use SeededDefect as D;
    Some(match defect {
        D::CommitPriorTerm => {
            "needs an old entry that reaches a majority without the new leader's first entry"
        }
        D::AckBeyondAppend => {
            "needs an append that ends before a follower's stale entries, which the bundled leader \
             rarely sends"
        }
        D::CommitWithoutMin => {
            "the bundled leader rarely sends an append that ends before the first conflict"
        }
        D::MatchFromRefusal => {
            "needs a follower that keeps stale entries through two leader changes and then rejects \
             an append"
        }
        D::MatchOffByOne => {
            "needs the one entry that the leader commits early to be a write that the \
             next leader lacks"
        }
        D::LeaderCountsUnsynced => {
            "needs a follower to serve a read of an entry that the leader then loses in a power \
             loss, and a next leader without that entry"
        }
        D::ApplyBeforePersist => {
            "a committed entry is already durable on a majority, so applying it early \
             loses no write"
        }
        D::StaleAckCounted => {
            "needs a node that is leader twice, has its log truncated in between, and then \
             receives a stale acknowledgment"
        }
        D::SnapshotDropsTail => {
            "needs a snapshot whose last entry the follower already has but has not committed"
        }
        D::ChunksAsTheyCome => "needs a duplicated chunk during a multi-chunk snapshot transfer",
        _ => return None,
    })
}

/// Returns the reason for a defect in the handling of client requests.
fn request_reason(defect: SeededDefect) -> Option<&'static str> {
    use SeededDefect as D;
    Some(match defect {
        D::WaiterByIndexOnly => {
            "needs a deposed leader that applies the replacing entries, not a snapshot, within two \
             election timeouts of stepping down"
        }
        D::DroppedResponder => {
            "only turns a definite failure into a timeout, which is not a violation"
        }
        D::ShutdownErrorLies => {
            "needs a leader that stops with a logged write that is later committed and read"
        }
        D::ClockInApply => {
            "needs a session that expires on only some nodes before its write, but clients write \
             as soon as they open one"
        }
        D::LeaseKeptOnTransfer => {
            "needs the old leader to miss the election, and the new one to commit a write before \
             the old lease expires"
        }
        D::LeaseTooLong => {
            "needs a new leader that commits a write before check-quorum makes the \
             old one step down"
        }
        D::LeaseIgnoresPause => {
            "needs a paused leader with check-quorum on that serves a lease read before it learns \
             the new term"
        }
        D::SoleVoterReadsEarly => "needs a single-node cluster",
        _ => return None,
    })
}

/// Returns the reason for a defect in membership changes.
fn membership_reason(defect: SeededDefect) -> Option<&'static str> {
    use SeededDefect as D;
    Some(match defect {
        D::ConfchangeNoNoop => {
            "needs concurrent membership changes by two new leaders; see scenario `s13`"
        }
        D::ConfCampaignUnapplied => {
            "needs a candidate that is two membership changes behind; see scenario `old-majority`"
        }
        D::ConfigNotRolledBack => {
            "needs a membership change that is truncated from the log of a running node"
        }
        D::ChangeUnderWay => {
            "needs a second membership change during the first, and a partition \
             between their majorities"
        }
        D::LearnersCount => {
            "needs voters to fail while the cluster has learners, which are promoted as soon as \
             they catch up"
        }
        D::DirectSwitch => {
            "needs a change of two or more voters during a partition between an old \
             and a new majority"
        }
        D::JointUnionQuorum => {
            "needs a partition between an old and a new majority just as joint consensus ends"
        }
        D::JointLostOnRestart => "needs a restart before a snapshot covers the membership change",
        D::RemovedLeaderCountsItself => {
            "needs a leader that removes itself and is cut off before the entries that it commits \
             early reach a majority"
        }
        D::RemovedLeaderStays => {
            "the removed leader still commits forwarded writes; only its promotion back to voter \
             fails, which leaves the run undecided"
        }
        D::LeaderLeavesEarly => {
            "needs a leader that removes itself while membership changes take effect on append"
        }
        D::NoVotersAccepted => "no fault sends an invalid admin command",
        _ => return None,
    })
}

/// Returns the reason for a defect in storage.
fn storage_reason(defect: SeededDefect) -> Option<&'static str> {
    use SeededDefect as D;
    Some(match defect {
        D::PageCacheTrusted => {
            "the next append usually rewrites the failed page, on ext4 too; see \
             scenario `failed-fsync`"
        }
        D::TornTailAccepted => {
            "needs a power loss that keeps the last entry's header but loses a sector \
             of its payload"
        }
        D::ChecksumIgnored => {
            "needs a bit flip in an entry after the latest snapshot, and none in a record frame"
        }
        D::CorruptionEndsLog => {
            "needs a bit flip in the log after the latest snapshot, and none before it"
        }
        D::WipedNodeRejoins => {
            "needs a wiped disk while another node lags, which even a correct cluster \
             does not survive"
        }
        _ => return None,
    })
}
