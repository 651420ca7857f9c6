//! Renders the result of a run for people and for CI systems.
//!
//! ```text
//!                           ┌─▶ text      the terminal verdict
//!   RunView ──▶ Report ─────┼─▶ html      one self-contained page that works without scripts
//!   (evidence)  (Summary)   ├─▶ markdown  summary.md, for a CI job summary
//!                           └─▶ junit     junit.xml, one test case per axis
//! ```
//!
//! This module never changes a result: the verdict is an input, and every number comes from it or
//! from the evidence. Text that came from the target is untrusted and must be escaped.

mod anomaly;
pub(crate) mod campaign;
mod cause;
mod clients;
mod clock;
mod context;
mod diagnosis;
mod fault;
mod figure;
mod html;
mod junit;
mod lane;
mod lead;
mod linearizable_prefix;
mod loss;
mod lost_files;
mod markdown;
mod operation;
mod operation_diagram;
mod plot;
mod record;
mod row;
mod run_list;
#[cfg(test)]
mod sample;
mod sentence;
mod summary;
mod table;
mod term;
#[cfg(test)]
mod tests;
mod text;
mod timeline;

pub(crate) use clients::HistoryView;
pub(crate) use fault::{FaultStatus, FaultView};
pub(crate) use html::html;
pub(crate) use junit::junit;
pub(crate) use markdown::markdown;
pub(crate) use run_list::{Filter, ListedRun, comparison, run_list_page};
pub(crate) use summary::Summary;
pub(crate) use text::{summary_text, text};

use crate::evidence::{ClockReading, Observation};
use crate::verdict::Verdict;
use anomaly::ExplainedAnomaly;
use ordeal_checker::history::Time;
use ordeal_nemesis::scenario::StepEvent;

/// The view model of a run, which all renderers share.
pub(crate) struct Report<'a> {
    /// The verdict and the evidence.
    pub(crate) run: RunView<'a>,
    summary: Summary,
    /// The first anomalies with their operations, in the order of `summary.anomalies`.
    anomalies: Vec<ExplainedAnomaly<'a>>,
}

impl<'a> Report<'a> {
    /// Analyzes the anomalies of `run` and summarizes its verdict.
    pub(crate) fn new(run: RunView<'a>) -> Self {
        let anomalies = anomaly::explain(&run);
        let texts = anomalies.iter().map(|one| one.text.clone()).collect();
        Report {
            summary: Summary::of_run(run.verdict, texts),
            run,
            anomalies,
        }
    }
}

/// The inputs of a report. All of them come from the run directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunView<'a> {
    /// The verdict of the run.
    pub(crate) verdict: &'a Verdict,
    /// Whether the names of operations and anomalies have their built-in meaning.
    pub(crate) has_built_in_operations: bool,
    /// The client operations, from `history.jsonl`.
    pub(crate) clients: &'a HistoryView,
    /// The planned faults and their outcomes, timed on the same clock as the history.
    pub(crate) faults: &'a [FaultView],
    /// The roles and terms that the nodes reported, timed on the same clock as the history.
    pub(crate) observations: &'a [Observation],
    /// The offsets of the nodes' wall clocks, if the run had clock faults.
    pub(crate) clocks: &'a [ClockReading],
    /// The nodes, in order.
    pub(crate) nodes: &'a [NodeView],
    /// The contents of `plan.toml`.
    pub(crate) plan: &'a str,
    /// Name-value pairs that describe the environment (versions, kernel, backends), in display
    /// order.
    pub(crate) facts: &'a [(String, String)],
    /// The path of the run directory, for display.
    pub(crate) directory: &'a str,
    /// The shell-quoted command that invokes ordeal.
    pub(crate) program: &'a str,
    /// The shell command that repeats the run.
    pub(crate) reproduce: &'a str,
    /// The outcome of each scenario step.
    pub(crate) steps: &'a [StepEvent],
}

/// Returns the time of the last fault event or status observation.
pub(crate) fn last_instant(faults: &[FaultView], observations: &[Observation]) -> Time {
    let faults = faults
        .iter()
        .filter_map(|fault| fault.healed.or(fault.installed));
    let seen = observations.iter().map(|observation| observation.time);
    faults.chain(seen).max().unwrap_or_default()
}

/// The process history of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeView {
    /// The node's name, such as `n1`.
    pub(crate) name: String,
    /// The number of restarts after a fault terminated the node.
    pub(crate) restarts: u64,
    /// The time and status (`exit code 101`, `signal 6`) of each unplanned exit.
    pub(crate) unplanned_deaths: Vec<(Time, String)>,
    /// The last lines of the node's log.
    pub(crate) log_tail: String,
    /// The node's role, if the cluster has several.
    pub(crate) role: Option<String>,
}

impl NodeView {
    /// Returns the node's name, followed by its role if it has one.
    pub(super) fn label(&self) -> String {
        let role = self.role.iter().map(|role| format!(" {role}"));
        self.name.clone() + &role.collect::<String>()
    }
}
