//! Executes many runs. Each run is a child process with its own directory, and its outcome is one
//! line in a journal. A campaign can therefore be stopped and resumed at any time, and the journals
//! of several machines can be merged.
//!
//! ```text
//!   campaign.toml ─▶ Campaign ─▶ cases ─▶ shard ─▶ pool ─▶ journal ─▶ Summary ─▶ page, Markdown,
//!                                           │        └ ordeal run PLAN   ▲       JUnit, exit code
//!                                           └─ other machines ─▶ journals┘
//! ```
//!
//! `ordeal mutants`, `replay` and `shrink` use the same components.
//!
//! A *case* is one run, and a *shard* is the part of the cases that one machine executes. The
//! *pool* runs them concurrently.

mod capacity;
mod child;
mod directory;
mod journal;
mod matrix;
mod outcome;
mod pairs;
mod parallelism;
mod pool;
mod rate;
mod regressions;
mod replay;
mod shard;
pub(crate) mod shrink;
mod summary;

pub(crate) use capacity::Capacity;
pub(crate) use child::{
    CheckedChild, ChildOptions, ChildRun, claim, earlier_violation, no_verdict, not_started, run,
};
pub(crate) use directory::{
    CASES, FILE, JOURNAL, REPORTS, SKIPPED, STATE, State, StoredCampaign, archive, earlier,
};
pub(crate) use journal::{Journal, to_lines};
pub(crate) use matrix::{Campaign, Case, CaseEntry, absolute};
pub(crate) use outcome::{CaseOutcome, problems};
pub(crate) use pairs::SettingCoverage;
pub(crate) use parallelism::Parallelism;
pub(crate) use pool::{JobResult, RunPool};
pub(crate) use rate::Rate;
pub(crate) use regressions::regression_cases;
pub(crate) use replay::{Replays, Tally};
pub(crate) use shard::Shard;
#[cfg(test)]
pub(crate) use summary::tests::sample;
pub(crate) use summary::{Absence, Combination, ExcuseCount, Group, Summary, Trend};
