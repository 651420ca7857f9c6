//! Released APIs, kept as thin layers over the current ones. Current code does not use this module.

mod finding;
pub(crate) mod judge;
mod subject;

pub use finding::{Anomaly, Finding};
