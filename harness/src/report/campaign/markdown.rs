//! `summary.md` of a campaign, for a place that renders Markdown, like a job's summary.

use super::{CampaignView, heading, in_words, report_of, word};
use crate::report::figure::{count, length_ms};
use crate::report::markdown::escaped;
use std::fmt::Write as _;

/// How many runs of a group are named.
const RUNS_MAX: usize = 5;

/// The campaign as Markdown.
pub(crate) fn markdown(view: &CampaignView<'_>) -> String {
    let (word_of_all, sentence) = view.headline();
    let name = escaped(view.name);
    let mut out = format!("## ordeal {name}: {word_of_all}\n\n{sentence}.\n");
    if let Some(left) = view.left {
        let _ = writeln!(out, "\nNot all runs are done: {}.", escaped(left));
    }
    for group in &view.summary.groups {
        let runs = count(group.runs.len() as u64, "run");
        let word = word(group.runs[0].ended());
        // What it is called is made of words of ours, but for a panic's.
        let heading = heading(group).replace(['\n', '`', '<'], " ");
        let _ = writeln!(
            out,
            "\n### {heading}\n\n{runs} {word}, the shortest first:\n"
        );
        for run in group.runs.iter().take(RUNS_MAX) {
            let took = length_ms(run.took_ms);
            let says = escaped(&run.says);
            let link = report_of(run).map_or(format!("`{}`", run.case), |report| {
                format!("[`{}`](<{report}>)", run.case)
            });
            let _ = writeln!(out, "- {link}, {took}: {says}");
        }
        if group.runs.len() > RUNS_MAX {
            let _ = writeln!(out, "- … and {} more", group.runs.len() - RUNS_MAX);
        }
    }
    out.push_str("\n| target | workload | nemesis | runs |\n|---|---|---|---|\n");
    for row in &view.summary.rows {
        let [target, workload, nemesis] =
            [&row.target, &row.workload, &row.nemesis].map(|name| escaped(name));
        let counts = in_words(&row.exits);
        let _ = writeln!(out, "| {target} | {workload} | {nemesis} | {counts} |");
    }
    out
}
