//! Renders the result of a run for people and for CI systems.
//!
//! ```text
//!                           ┌─▶ text      the terminal verdict
//!   RunView ──▶ Report ─────┼─▶ html      one self-contained page that works without scripts
//!   (evidence)  (Summary)   ├─▶ markdown  summary.md, for a CI job summary
//!                           └─▶ junit     junit.xml, one test case per axis
//! ```
//!
//! An *axis* is one category of checks, such as consistency or durability. An *anomaly* is one
//! violation that a check has found, and a *group* has the anomalies with the same symptom.
//!
//! This module never changes a result: the verdict is an input, and every number comes from it or
//! from the evidence. Text that came from the target is untrusted and must be escaped.

mod anomaly;
mod anomaly_box;
mod anomaly_text;
mod bands;
pub(crate) mod campaign;
mod clients;
mod clock;
mod cycle;
mod fault_view;
mod figure;
mod findings;
mod html;
mod junit;
mod lane;
mod lead;
mod linearizable_prefix;
mod logs;
mod markdown;
mod member_logs;
mod messages;
mod next_step;
mod opening;
mod operation;
mod operation_diagram;
mod outcomes;
mod plot;
mod record;
mod response;
mod row;
mod run_list;
#[cfg(test)]
mod sample;
mod sentence;
mod shard_rows;
mod story;
mod summary;
mod suspects;
mod table;
mod term;
#[cfg(test)]
mod tests;
mod text;
mod timeline;
mod transaction;
mod value;

pub(crate) use clients::HistoryView;
pub(crate) use cycle::graphs;
pub(crate) use fault_view::FaultView;
pub(crate) use html::html;
pub(crate) use junit::junit;
pub(crate) use markdown::markdown;
pub(crate) use run_list::{
    Filter, ListedRun, Listing, comparison, history_page, listing_page, run_list_page,
};
pub(crate) use story::{Entry, merged};
pub(crate) use summary::Summary;
pub(crate) use text::{full_text, summary_text, text};

use crate::evidence::{ClockReading, Observation};
use crate::output::node_names::NodeNames;
use crate::store::NodeLogs;
use crate::verdict::Verdict;
use anomaly::ExplainedAnomaly;
use ordeal_checker::history::Time;
use ordeal_nemesis::scenario::StepEvent;
use std::fmt;

/// The view model of a run, which all renderers share.
pub(crate) struct Report<'a> {
    /// The verdict and the evidence.
    pub(crate) run: RunView<'a>,
    summary: Summary,
    /// One example of each of the first groups of anomalies, in the order of `summary.anomalies`.
    anomalies: Vec<ExplainedAnomaly<'a>>,
}

impl<'a> Report<'a> {
    /// Analyzes the anomalies of `run` and summarizes its verdict.
    pub(crate) fn new(run: RunView<'a>) -> Self {
        let anomalies = anomaly::explain(&run);
        let texts = anomalies
            .iter()
            .map(|anomaly| anomaly.text.clone())
            .collect();
        let mut summary = Summary::of_run(run.verdict, texts);
        let failures = outcomes::dominant_failures(&run.clients.outcomes);
        summary
            .notes
            .extend(failures.map(|text| ("errors", text).into()));
        Report {
            run,
            summary,
            anomalies,
        }
    }

    /// Stores the sentence about each explained anomaly in `verdict`, in the group of which that
    /// anomaly is the example. `verdict` must be the verdict of this report's run.
    pub(crate) fn add_statements(&self, verdict: &mut Verdict) {
        for explained in &self.anomalies {
            let (axis, example) = explained.place;
            // A group that an older version stored has only a guessed cause, and is left as it is.
            let group = verdict.groups.iter_mut().find(|group| {
                let has_example = group.first.axis == axis && group.first.example == example;
                has_example && !group.is_from_guesses()
            });
            if let Some(group) = group {
                group.first.statement = Some(explained.text.sentence.clone());
            }
        }
    }
}

/// Returns the run's faults, elections and exits, and the steps of its anomalies, in order.
pub(crate) fn events_of(report: &Report<'_>) -> Vec<Entry> {
    let steps = report
        .anomalies
        .iter()
        .flat_map(|anomaly| &anomaly.text.sequence);
    let steps = steps.filter(|entry| entry.source == story::Source::Anomaly);
    let mut events = story::events(&report.run);
    events.extend(steps.cloned());
    events.sort();
    events.dedup();
    events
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
    /// The injected faults in order of their start, with overlapping repetitions joined into one.
    pub(crate) joined_faults: &'a [FaultView],
    /// The roles and terms that the nodes reported, timed on the same clock as the history.
    pub(crate) observations: &'a [Observation],
    /// The roles and terms that the nodes reported for each shard, if the target has shards.
    pub(crate) shards: &'a [Observation],
    /// The offsets of the nodes' wall clocks, if the run had clock faults.
    pub(crate) clocks: &'a [ClockReading],
    /// The nodes, in order.
    pub(crate) nodes: &'a [NodeView],
    pub(crate) names: &'a NodeNames,
    /// The nodes' output, which is read only where it is shown.
    pub(crate) logs: &'a NodeLogs,
    /// The number of nodes, without spares.
    pub(crate) node_count: usize,
    /// The options of the target, each as `name=value`.
    pub(crate) options: &'a [String],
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
        .filter_map(|fault| fault.end().or(fault.start()));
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
    /// The exits that the harness did not cause directly.
    pub(crate) exits: Vec<ExitView>,
    /// The last lines of the node's log.
    pub(crate) log_tail: String,
    /// The node's role, if the cluster has several.
    pub(crate) role: Option<String>,
}

/// An exit of a node's process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExitView {
    pub(crate) time: Time,
    /// The status, such as `exit code 101` or `signal 6`, and the panic message.
    pub(crate) how: String,
    /// Whether a fault allows the node to give up.
    pub(crate) is_excused: bool,
}

impl fmt::Display for ExitView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.is_excused {
            "exited under a fault"
        } else {
            "crashed"
        };
        write!(f, "{verb} ({})", self.how)
    }
}

impl NodeView {
    /// Returns the node's name, followed by its role if it has one.
    pub(super) fn label(&self) -> String {
        let role = self.role.iter().map(|role| format!(" {role}"));
        self.name.clone() + &role.collect::<String>()
    }
}
