//! Many runs: each a process of its own in a folder of its own, whose outcome is one line of a
//! journal. So a campaign can be stopped at any time, and other machines are other folders.
//!
//! ```text
//!   campaign.toml ─▶ Campaign ─▶ cases ─▶ shard ─▶ pool ─▶ journal ─▶ Summary ─▶ page, Markdown,
//!                                           │        └ ordeal run PLAN   ▲       JUnit, exit code
//!                                           └─ other machines ─▶ journals┘
//! ```
//!
//! `ordeal mutants`, `replay` and `shrink` are made of the same parts.

mod child;
mod journal;
mod matrix;
mod outcome;
mod parallelism;
mod pool;
mod rate;
mod replay;
mod shard;
mod shrink;
mod summary;

pub(crate) use child::{ChildRun, claim, convicted, no_verdict, not_started, run};
pub(crate) use journal::{Journal, lines, to_lines};
pub(crate) use matrix::{Campaign, Case, CaseEntry, absolute};
pub(crate) use outcome::{CaseOutcome, Signature, violated_at};
pub(crate) use parallelism::Parallelism;
pub(crate) use pool::{JobResult, RunPool};
pub(crate) use rate::Rate;
pub(crate) use replay::Replays;
pub(crate) use shard::Shard;
pub(crate) use shrink::Shrink;
#[cfg(test)]
pub(crate) use summary::tests::sample;
pub(crate) use summary::{Combination, Group, Summary};
