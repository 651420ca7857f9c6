//! Resource limits for a search.

use std::time::Duration;

/// Per-key limits on a search. If the search reaches one, the result is unknown and describes how
/// far the search got.
///
/// Explaining a violation uses the remaining budget, up to about two seconds of work and 48 MiB per
/// key. If that is not enough, the explanation is not minimal and is marked as such. Finding the
/// operations to blame for it in a file or a run has the same limits.
///
/// Without a wall-clock limit, the same input always gives the same verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The maximum number of search configurations to visit.
    ///
    /// If there are several keys, each first gets 1/16 of this limit, but at least a million. Keys
    /// that need more are checked again in order, until two of them have exhausted the full budget.
    pub states_max: u64,
    /// The maximum memory of the search, in bytes. The estimate covers visited configurations and
    /// the tables of the near-linear algorithms, but not the history.
    ///
    /// Keys are checked in parallel, each with 1/16 of this limit. A key that exceeds its share is
    /// checked again afterward, alone, with the full limit. Total memory therefore stays within the
    /// limit on machines with up to 16 cores.
    pub bytes_max: u64,
    /// The wall-clock limit. Use `None` if the verdict must not depend on the machine's speed.
    pub wall_max: Option<Duration>,
}

impl Budget {
    /// Returns the default budget with the given limit on configurations.
    pub fn states(states_max: u64) -> Self {
        Budget {
            states_max,
            ..Budget::default()
        }
    }
}

impl Default for Budget {
    /// Returns a budget of about 30 seconds of work and 1 GiB, which is enough for the history of a
    /// run of several minutes.
    fn default() -> Self {
        Budget {
            states_max: 20_000_000,
            bytes_max: 1 << 30,
            wall_max: None,
        }
    }
}
