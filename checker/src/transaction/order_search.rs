//! Searches for a valid order of transactions if reads do not determine the order of writes.
//!
//! ```text
//!   T1  write x 1         T3 read T1's 1, so T2 wrote either before T1 or after T3:
//!   T2  write x 2            T2 ─▶ T1    or    T3 ─▶ T2
//!   T3  read x 1          if one alternative becomes impossible, the other is certain
//! ```
//!
//! The problem consists of such choices and is NP-complete (Papadimitriou 1979, "The
//! Serializability of Concurrent Database Updates"). In practice, the known edges settle almost all
//! of them. The search therefore schedules transactions one at a time, earliest first. A
//! transaction is scheduled once all its predecessors are, and no unscheduled transaction still has
//! to read a version that it overwrites. A complete schedule proves that the level holds.
//!
//! ```text
//!     T2 waits for T3, which must read the version that T2 overwrites      a choice
//!     T3 waits for T4, which waits for T2                                  known edges
//!     T2 waits for itself, so it precedes T1: add that edge and backtrack to before T1
//! ```
//!
//! If all remaining transactions wait, some of them wait in a cycle. If that cycle has one choice,
//! its alternative is certain. If it has several, one of them is wrong, and each is tried. The
//! search is therefore complete: unless the budget runs out, it finds an order if there is one.
//!
//! Without real-time edges, a transaction that waits blocks few others. The search then follows its
//! waits at once, instead of scheduling later transactions that it may have to undo.

mod access;
mod search;

use super::effort::{BudgetExhausted, Effort};
use super::level::Level;
use super::object::ObjectHistories;
use search::OrderSearch;

/// Searches for an order that satisfies `level`, which must be snapshot isolation or stronger.
/// Returns `None` if there is one, and otherwise transactions that form a cycle under every choice.
pub(super) fn find_unordered(
    objects: &ObjectHistories<'_>,
    level: Level,
    effort: &Effort,
) -> Result<Option<Vec<u32>>, BudgetExhausted> {
    let search = OrderSearch::new(objects, level, effort);
    search.ok_or(BudgetExhausted)?.run()
}
