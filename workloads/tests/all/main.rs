//! Integration tests of the workloads: simulated runs, monitors, and the generated documentation.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod deletes;
mod documented;
mod generated;
mod monitor;
mod run;
mod search;
mod subject;
