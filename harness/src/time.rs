//! The measurement of time during a run.

pub(crate) mod clock;
pub(crate) mod latencies;
