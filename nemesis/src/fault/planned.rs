//! A fault with its scheduled time and duration.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Fault;

/// One entry of a schedule: a fault, its injection time and its duration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedFault {
    /// The identifier used in events and reports. It is unique within the schedule.
    pub id: u32,
    /// The injection time, in milliseconds from the start of the main phase.
    pub at_ms: u64,
    /// The time from injection to healing, in milliseconds.
    pub for_ms: u64,
    /// The fault to inject.
    pub fault: Fault,
}

impl PlannedFault {
    /// Returns the healing time, in milliseconds from the start of the main phase.
    pub fn heal_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.for_ms)
    }
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            id,
            at_ms,
            for_ms,
            fault,
        } = self;
        let seconds = |ms: u64| format!("{}.{:03}", ms / 1000, ms % 1000);
        write!(
            f,
            "{id:>3}  at {:>7} s  for {} s  {fault}",
            seconds(*at_ms),
            seconds(*for_ms)
        )
    }
}
