//! What is known of the node's seeded defects.

use crate::target::DefectNotes;
use target_node::defect::SeededDefect;

pub(super) fn notes(defect: SeededDefect) -> DefectNotes {
    DefectNotes {
        is_tier_1: defect.tier() == 1,
        origin: defect.origin(),
        hides: hides(defect),
    }
}

/// Why ordinary runs miss it, always or often.
fn hides(defect: SeededDefect) -> Option<&'static str> {
    use SeededDefect as D;
    Some(match defect {
        D::CommitWithoutMin => {
            "this node's leaders hardly ever send an append that ends before the first conflict"
        }
        D::NoJitter => "the ticks of real processes are out of step, so somebody wins all the same",
        D::WipedNodeRejoins => {
            "it needs a wiped disk while another node is behind, which no run survives"
        }
        D::SoleVoterReadsEarly => "it needs a cluster of one",
        D::CorruptionEndsLog => {
            "a bit must flip in the log behind the newest snapshot, and none before it"
        }
        D::ConfchangeNoNoop => "two new leaders must change the members at once: scenario `s13`",
        D::ConfCampaignUnapplied => {
            "a candidate must be two changes behind: scenario `old-majority`"
        }
        D::LogCheckIndexOnly | D::LogCheckEachPart => {
            "a deposed leader must campaign while its log is still the longer one"
        }
        D::StaleVoteCounted => "late votes must decide the same candidate's next election",
        D::StaleAckCounted => {
            "a node must lead twice, with its log cut in between, and then get an old answer"
        }
        D::SnapshotDropsTail => {
            "a snapshot must arrive whose last entry the follower has, uncommitted"
        }
        D::ChunksAsTheyCome => "a chunk must come twice while a snapshot of several is on its way",
        D::ShutdownErrorLies => {
            "a leader must be stopped with a write in its log that is then committed and read"
        }
        D::ChecksumIgnored => {
            "a bit must flip in an entry behind the newest snapshot, and in no record's frame"
        }
        D::TornTailAccepted => {
            "a power loss must keep the header of the last entry and lose a sector of its bytes"
        }
        D::NoVotersAccepted => "no fault gives an order that makes no sense",
        D::JointLostOnRestart => "a node must restart before a snapshot covers the change",
        D::LeaderLeavesEarly => "a leader must remove itself where changes take effect at once",
        D::CommitPriorTerm => "a majority must get an old entry without the new leader's first one",
        D::ConfigNotRolledBack => "a change must be cut from the log of a node that stays up",
        _ => return None,
    })
}
