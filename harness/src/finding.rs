//! The vocabulary of findings: their kinds, facts and wording, and their identity across runs.

pub(crate) mod anomaly_kind;
pub(crate) mod axis;
pub(crate) mod check;
pub(crate) mod details;
pub(crate) mod facts;
pub(crate) mod known;
pub(crate) mod signature;
pub(crate) mod traits;
pub(crate) mod wording;
