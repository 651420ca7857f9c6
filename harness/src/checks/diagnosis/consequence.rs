//! Decides which anomalies a lost or duplicated write can explain.
//!
//! One lost append also makes later reads stale, orders incompatible and dependencies cyclic. Which
//! of those a run shows first is a matter of timing, so they all get the kind of that write.

use crate::finding::anomaly_kind::AnomalyKind;

/// Returns true if a write of the kind `root`, a loss or a duplicate, can make an anomaly of `kind`
/// appear.
pub(crate) fn can_explain(root: &AnomalyKind, kind: &AnomalyKind) -> bool {
    match kind {
        // A loss or a duplicate is a root itself, and neither makes a read return a value that no
        // successful write had.
        _ if kind.is_loss() => false,
        AnomalyKind::DuplicatedWrite
        | AnomalyKind::ReadOfFailedWrite
        | AnomalyKind::ReadOfUnwrittenValue
        | AnomalyKind::Undecided => false,
        // A transaction that is executed again sees the writes of its first execution.
        AnomalyKind::FutureRead | AnomalyKind::InternalInconsistency => {
            *root == AnomalyKind::DuplicatedWrite
        }
        _ => true,
    }
}
