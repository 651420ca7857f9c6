//! Checks that each look for one specific kind of anomaly, without a search.
//!
//! A linearizability search would find the same violations. These checks run in linear time, name
//! the anomaly that they found, and need only the operations that are relevant to it.

pub(crate) mod facts;
pub mod lost_write;

use serde::Serialize;

/// The guarantees of a set or queue that a finding covers.
///
/// A run reports durability and consistency separately, so it checks each with its own scope.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Scope {
    /// Both durability and contents.
    #[default]
    All,
    /// Only that no acknowledged element is lost.
    Durability,
    /// Everything except lost elements, for example that every element that was read was added.
    Contents,
}
