//! Background information on the seeded defects of the bundled node.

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
    use SeededDefect as D;
    Some(match defect {
        D::CommitWithoutMin => {
            "the bundled leader rarely sends an append that ends before the first conflict"
        }
        D::NoJitter => "real processes do not tick in lockstep, so some candidate wins anyway",
        D::WipedNodeRejoins => {
            "needs a wiped disk while another node lags, which even a correct cluster does not \
             survive"
        }
        D::PageCacheTrusted => {
            "the next append usually rewrites the failed page, on ext4 too; see scenario \
             `failed-fsync`"
        }
        D::SoleVoterReadsEarly => "needs a single-node cluster",
        D::CorruptionEndsLog => {
            "needs a bit flip in the log after the latest snapshot, and none before it"
        }
        D::ConfchangeNoNoop => {
            "needs concurrent membership changes by two new leaders; see scenario `s13`"
        }
        D::ConfCampaignUnapplied => {
            "needs a candidate that is two membership changes behind; see scenario `old-majority`"
        }
        D::LogCheckIndexOnly | D::LogCheckEachPart => {
            "needs a deposed leader that campaigns while its log is still the longest"
        }
        D::StaleVoteCounted => "needs delayed votes that decide the same candidate's next election",
        D::StaleAckCounted => {
            "needs a node that is leader twice, has its log truncated in between, and then \
             receives a stale acknowledgment"
        }
        D::SnapshotDropsTail => {
            "needs a snapshot whose last entry the follower already has but has not committed"
        }
        D::ChunksAsTheyCome => "needs a duplicated chunk during a multi-chunk snapshot transfer",
        D::ShutdownErrorLies => {
            "needs a leader that stops with a logged write that is later committed and read"
        }
        D::ChecksumIgnored => {
            "needs a bit flip in an entry after the latest snapshot, and none in a record frame"
        }
        D::TornTailAccepted => {
            "needs a power loss that keeps the last entry's header but loses a sector of its \
             payload"
        }
        D::NoVotersAccepted => "no fault sends an invalid admin command",
        D::JointLostOnRestart => "needs a restart before a snapshot covers the membership change",
        D::LeaderLeavesEarly => {
            "needs a leader that removes itself while membership changes take effect on append"
        }
        D::CommitPriorTerm => {
            "needs an old entry that reaches a majority without the new leader's first entry"
        }
        D::ConfigNotRolledBack => {
            "needs a membership change that is truncated from the log of a running node"
        }
        _ => return None,
    })
}
