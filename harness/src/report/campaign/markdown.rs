//! A campaign as Markdown, for example for a CI job summary.

use super::{CampaignView, heading, report_of, tally, word};
use crate::report::figure::length_ms;
use crate::report::markdown::escaped;
use crate::report::run_list::encode_path;
use ordeal_checker::render::counted;
use std::fmt::Write as _;

/// The maximum number of runs listed per group.
const RUNS_MAX: usize = 5;

/// Renders the campaign's `summary.md`.
pub(crate) fn markdown(view: &CampaignView<'_>) -> String {
    let (overall_status, sentence) = view.headline();
    let name = escaped(view.name);
    let mut out = format!("## ordeal {name}: {overall_status}\n\n{sentence}.\n");
    if let Some(left) = view.left {
        let _ = writeln!(out, "\nIncomplete: {}.", escaped(left));
    }
    for group in &view.summary.groups {
        let runs = counted(group.runs.len(), "run");
        let word = word(group.runs[0].ended());
        // The heading may include a node's crash message.
        let heading = escaped(&heading(group));
        let _ = writeln!(out, "\n### {heading}\n\n{runs} {word}, shortest first:\n");
        for run in group.runs.iter().take(RUNS_MAX) {
            let took = length_ms(run.took_ms);
            let summary = escaped(&run.summary);
            let link = match (escaped(&run.case), report_of(run)) {
                (case, Some(report)) => format!("[{case}](./{})", encode_path(&report)),
                (case, None) => case,
            };
            let _ = writeln!(out, "- {link}, {took}: {summary}");
        }
        if group.runs.len() > RUNS_MAX {
            let _ = writeln!(out, "- … and {} more", group.runs.len() - RUNS_MAX);
        }
    }
    out.push_str("\n| target | workload | nemesis | runs |\n|---|---|---|---|\n");
    for row in &view.summary.rows {
        let [target, workload, nemesis] =
            [&row.target, &row.workload, &row.nemesis].map(|name| escaped(name));
        let counts = tally(&row.exits);
        let _ = writeln!(out, "| {target} | {workload} | {nemesis} | {counts} |");
    }
    if let Some(pairs) = view.pairs() {
        let _ = writeln!(out, "\n{pairs}.\n\n| setting | tested with |\n|---|---|");
    }
    for (setting, themes) in view.settings() {
        let _ = writeln!(out, "| {} | {} |", escaped(&setting), escaped(&themes));
    }
    let events = view.events();
    if !events.is_empty() {
        out.push_str("\n| event | reached in |\n|---|---|\n");
    }
    for (name, share) in events {
        let _ = writeln!(out, "| {} | {share} |", escaped(name));
    }
    out
}
