//! The first entry point of the set check, which returns rendered messages.

use super::Finding;
use crate::anomaly::Scope;
use crate::anomaly::lost_write::{Add, SetRead, check_set};

/// Checks a grow-only set for lost, stale, unexpected and duplicate elements.
#[deprecated(note = "use `check_set`, which returns typed facts")]
pub fn check(adds: &[Add], reads: &[SetRead]) -> Finding {
    check_set(adds, reads, Scope::All).into()
}
