//! Selects the seeds for the simulation tests.

use std::ops::Range;

/// Returns the range that `ORDEAL_SEEDS=FROM..TO` selects, `0..all` for `ORDEAL_SEEDS=all`, or
/// `0..default` if the variable is not set.
pub(crate) fn select(default: u64, all: u64) -> Range<u64> {
    match std::env::var("ORDEAL_SEEDS").as_deref() {
        Err(_) => 0..default,
        Ok("all") => 0..all,
        Ok(range) => range
            .split_once("..")
            .and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?))
            .unwrap_or_else(|| panic!("ORDEAL_SEEDS must be `all` or FROM..TO, got {range:?}")),
    }
}
