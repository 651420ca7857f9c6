//! Searches for the plan that shows a finding again in the shortest time. It performs no I/O.
//!
//! ```text
//!   a run ─▶ Clues ─▶ the plan up to the violation, and guesses ─▶ Trial ◀─▶ attempts
//!                          reductions of the best trial's plan ──────┘
//! ```
//!
//! A *candidate* is a plan, and the number of times that its faults are repeated. Its *trial* has
//! the results of its runs, the *attempts*. A *hit* is an attempt in which the finding recurs. A
//! trial's *expected time* is the duration of an attempt, divided by the rate of hits.
//!
//! The best trial follows from all results so far, so a plan that was only lucky loses its place
//! as its misses come in.

mod candidate;
mod clues;
mod guesses;
mod recurrence;
mod reductions;
mod scenario;
mod schedule;
mod search;
mod standings;
mod steps;
#[cfg(test)]
mod tests;
mod trial;

pub(crate) use candidate::{Candidate, PlannedFault};
pub(crate) use recurrence::{Original, Outcome};
pub(crate) use search::{Attempt, Search};
pub(crate) use standings::{Goal, Standings};
pub(crate) use steps::{action_in, action_of};
