//! A campaign on a terminal: a line for each run as it ends, and in the end what looks alike.

use super::{CampaignView, heading, report_of, word};
use crate::campaign::CaseOutcome;
use crate::printable;
use crate::report::figure::{count, length_ms};
use std::fmt::Write as _;

/// One run, as it ends.
pub(crate) fn line(run: &CaseOutcome, done: usize, planned: usize) -> String {
    let (case, word) = (&run.case, word(run.ended()));
    let says = match run.says.as_str() {
        "" => String::new(),
        says => format!(": {}", printable::line(says)),
    };
    format!("{done} of {planned}  {case}  {word}{says}")
}

/// The summary, ending in a newline.
pub(crate) fn text(view: &CampaignView<'_>) -> String {
    let (word_of_all, sentence) = view.headline();
    let mut out = format!("{}: {sentence}\n", word_of_all.to_uppercase());
    if let Some(left) = view.left {
        let _ = writeln!(out, "not all runs are done: {}", printable::line(left));
    }
    for group in &view.summary.groups {
        let first = &group.runs[0];
        let (runs, word) = (count(group.runs.len() as u64, "run"), word(first.ended()));
        let took = length_ms(first.took_ms);
        let _ = write!(
            out,
            "\n{}\n  {runs} {word}; the shortest, {}, took {took}: {}\n",
            printable::line(&heading(group)),
            first.case,
            printable::line(&first.says)
        );
        if let Some(report) = report_of(first) {
            let _ = writeln!(out, "  {}", printable::line(&report));
        }
    }
    out
}
