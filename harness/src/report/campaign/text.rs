//! A campaign as terminal text: a line per finished run, and a final summary.

use super::{CampaignView, report_of, result_of, word};
use crate::campaign::CaseOutcome;
use crate::output::printable;
use crate::report::figure::length_ms;
use ordeal_checker::render::counted;
use std::fmt::Write as _;

/// Formats the progress line for a finished run.
pub(crate) fn line(run: &CaseOutcome, done: usize, planned: usize) -> String {
    let case = &run.case;
    let word = word(run.ended());
    let summary = match result_of(run).as_str() {
        "" => String::new(),
        summary => format!(": {}", printable::line(summary)),
    };
    let of = if planned > 0 {
        format!(" of {planned}")
    } else {
        String::new()
    };
    format!("{done}{of}  {case}  {word}{summary}")
}

/// Renders the final summary, with a trailing newline.
pub(crate) fn text(view: &CampaignView<'_>) -> String {
    let (overall_status, sentence) = view.headline();
    let mut out = format!("{}: {sentence}\n", overall_status.to_uppercase());
    for (label, text) in view.subjects() {
        let _ = writeln!(out, "{label} {}", printable::line(&text));
    }
    if let Some(reason) = &view.incomplete_reason {
        let _ = writeln!(out, "incomplete: {}", printable::line(reason));
    }
    for (name, share) in view.events() {
        let _ = writeln!(out, "reached in {share}: {}", printable::line(name));
    }
    if let Some(pairs) = view.pairs() {
        let _ = writeln!(out, "{pairs}; the report lists them");
    }

    for group in &view.summary.groups {
        let shortest = &group.runs[0];
        let _ = writeln!(out, "\n{}", printable::line(&view.heading(group)));
        for line in view.details(group) {
            let _ = writeln!(out, "  {}", printable::line(&line));
        }
        let runs = counted(group.runs.len(), "run");
        let took = length_ms(shortest.took_ms);
        let _ = writeln!(out, "  {runs}; the shortest is {} ({took})", shortest.case);
        if let Some(report) = report_of(shortest) {
            let _ = writeln!(out, "  {}", printable::line(&report));
        }
    }

    let absences = view.absences();
    if !absences.is_empty() {
        out.push('\n');
    }
    for (label, text) in absences {
        let _ = writeln!(out, "{label}: {}", printable::line(&text));
    }
    out
}
