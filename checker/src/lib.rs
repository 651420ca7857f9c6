//! Checks histories of concurrent operations for linearizability, weaker consistency models and
//! transaction isolation.
//!
//! A history records what each client invoked, what came back, and when. The checker decides
//! whether a correct system could have produced it, and explains any violation. It does no I/O
//! other than reading history files, uses the clock only for time budgets, and has no async code.
//!
//! ```
//! use ordeal_checker::budget::Budget;
//! use ordeal_checker::finding::Validity;
//! use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Time};
//! use ordeal_checker::linearizability::check;
//! use ordeal_checker::model::{Counter, CounterOp, CounterRet};
//!
//! let mut history = HistoryBuilder::new();
//! history.invoke(Process(1), Time(10), CounterOp::Add(2))?;
//! history.complete(Process(1), Time(20), Outcome::Ok(CounterRet::Added))?;
//! history.invoke(Process(2), Time(30), CounterOp::Read)?;
//! history.complete(Process(2), Time(40), Outcome::Ok(CounterRet::Value(0)))?;
//!
//! let verdict = check(&Counter, &history.finish(), &Budget::default());
//! assert_eq!(verdict.validity(), Validity::Invalid); // the read misses an acknowledged add
//! # Ok::<(), ordeal_checker::history::MalformedHistory>(())
//! ```
//!
//! # Modules
//!
//! | Module | Purpose |
//! |---|---|
//! | [`check`] | Checks a file or a stream of events against a built-in model, at any level. |
//! | [`history`] | Operations and their outcomes: ok, failed or indeterminate. |
//! | [`model`] | The built-in sequential specifications, and the trait for writing your own. |
//! | [`linearizability`] | Checks a history for linearizability, or monitors a running system. |
//! | [`sequential`] | Checks a history for sequential consistency. |
//! | [`transaction`] | Checks isolation levels by analyzing dependencies between transactions. |
//! | [`anomaly`] | Checks for specific anomalies, such as lost writes, without a search. |
//! | [`protocol`] | Checks Raft's invariants on the events that nodes report. |
//! | [`finding`], [`verdict`] | Results as typed data, and the evidence for them. |
//! | [`budget`] | Limits on the states, memory and time of a search. |
//! | [`format`](mod@format) | Reads the history formats of ordeal, Jepsen and porcupine. |
//!
//! The README describes the algorithms and their limits, and `examples/` has complete programs.

// Unit tests share generators with `tests/`, which refer to this crate by name.
#[cfg(test)]
extern crate self as ordeal_checker;
#[cfg(test)]
#[path = "../tests/all/support/mod.rs"]
#[allow(dead_code, unused_imports, reason = "integration tests use the rest")]
mod support;

pub mod anomaly;
pub mod budget;
pub mod check;
mod compat;
mod eventual;
pub mod finding;
pub mod format;
pub mod history;
mod indirect;
#[doc(hidden)]
pub mod internal;
pub mod linearizability;
pub mod model;
pub mod protocol;
pub mod render;
pub mod sequential;
mod session;
mod trace;
pub mod transaction;
pub mod verdict;

#[allow(deprecated)]
pub use compat::judge;

/// Compiles and runs the examples in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
