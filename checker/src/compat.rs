//! Released APIs, kept as thin layers over the current ones. Current code does not use this module.

#![allow(deprecated)]

mod finding;
pub(crate) mod format;
#[deprecated(note = "use the `check` module")]
pub mod judge;
pub(crate) mod linearizability;
pub(crate) mod lost_write;
mod subject;
pub(crate) mod transaction;

pub use finding::{Anomaly, Finding};
