//! Is there an order at all, where reads do not tell which of two writes came first?
//!
//! ```text
//!   T1  write x 1         T3 read the 1 of T1, so that T2 overwrote it before T1, or after T3:
//!   T2  write x 2            T2 ─▶ T1    or    T3 ─▶ T2
//!   T3  read x 1          and whichever is no longer possible makes the other certain
//! ```
//!
//! Papadimitriou 1979, "The Serializability of Concurrent Database Updates": the question is one of
//! such choices, and NP-complete. In practice nearly all are settled by what must come before what.
//! So transactions are put in order one by one, earlier ones first: each as soon as all that must
//! come before it is there, and nobody is left who still has to read what it overwrites. An order
//! of all is the proof that there is one.
//!
//! ```text
//!     T2 waits for T3, who is to read what T2 overwrites         a choice
//!     T3 waits for T4, who waits for T2                          edges
//!     so T2 waits for itself: it came before T1. Back to before T1, with one edge more
//! ```
//!
//! Where everybody left waits, somebody waits for themselves. With one choice in that cycle the
//! other way is certain; with several, one of them is wrong, and each is tried. So that without an
//! order there is none, unless the effort was spent before.

mod access;
mod points;
mod search;

use super::effort::{BudgetSpent, Effort};
use super::level::Level;
use super::object::ObjectHistories;
use search::OrderSearch;

/// Looks for an order of all transactions that a level from snapshot isolation on asks for. Where
/// there is none, gives transactions that come before themselves whatever is chosen.
pub(super) fn find_unordered(
    objects: &ObjectHistories<'_>,
    level: Level,
    effort: &Effort,
) -> Result<Option<Vec<u32>>, BudgetSpent> {
    let search = OrderSearch::new(objects, level, effort);
    search.ok_or(BudgetSpent)?.run()
}
