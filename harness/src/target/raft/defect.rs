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
            "this node's leaders never send an append that ends before the first conflict"
        }
        D::NoJitter => "the ticks of real processes are out of step, so somebody wins all the same",
        D::WipedNodeRejoins => {
            "it needs a wiped disk while another node is behind, which no run survives"
        }
        D::SoleVoterReadsEarly => "it needs a cluster of one",
        D::ChecksumIgnored => {
            "a bit must flip in an entry behind the newest snapshot, and in no record's frame"
        }
        D::NoVotersAccepted => "no fault gives an order that makes no sense",
        _ => return None,
    })
}
