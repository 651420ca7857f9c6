//! A campaign as Markdown, for example for a CI job summary.

use super::{CampaignView, commands, report_of, result_of, tally};
use crate::campaign::Group;
use crate::report::figure::length_ms;
use crate::report::markdown::escaped;
use crate::report::run_list::encode_path;
use ordeal_checker::render::counted;
use std::fmt::Write as _;

/// The maximum number of runs listed per group.
const RUNS_MAX: usize = 5;
/// The size at which the text is cut. GitHub drops a job's summary of more than 1 MiB.
const BYTES_MAX: usize = 1_000_000;

/// Renders the campaign's `summary.md`.
pub(crate) fn markdown(view: &CampaignView<'_>) -> String {
    cut_to_size(whole_text(view))
}

/// Removes the last lines of a `text` that is too long, and adds a note about that.
fn cut_to_size(mut text: String) -> String {
    if text.len() <= BYTES_MAX {
        return text;
    }

    let kept = &text.as_bytes()[..BYTES_MAX];
    text.truncate(kept.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
    text + "\n\nThis summary is cut short. The campaign's index.html is complete.\n"
}

fn whole_text(view: &CampaignView<'_>) -> String {
    let (overall_status, sentence) = view.headline();
    let name = escaped(view.name);
    let mut out = format!("## ordeal {name}: {overall_status}\n\n{sentence}.\n");
    for (label, text) in view.subjects() {
        let _ = writeln!(out, "\n> {label} {}", escaped(&text));
    }
    if let Some(reason) = &view.incomplete_reason {
        let _ = writeln!(out, "\nIncomplete: {}.", escaped(reason));
    }

    for group in &view.summary.groups {
        write_group(&mut out, view, group);
    }

    let absences = view.absences();
    if !absences.is_empty() {
        out.push_str("\n### Not met\n\n");
    }
    for (label, text) in absences {
        let _ = writeln!(out, "- {label}: {}", escaped(&text));
    }

    write_tables(&mut out, view);
    out
}

/// Writes the section about one finding, or about one reason for undecided runs.
fn write_group(out: &mut String, view: &CampaignView<'_>, group: &Group) {
    // The heading may include a node's crash message.
    let _ = writeln!(out, "\n### {}", escaped(&view.heading(group)));
    for line in view.details(group) {
        let _ = writeln!(out, "\n{}", escaped(&line));
    }

    // An indented block cannot be closed by a node's message, as a fenced one can.
    let commands = commands(group);
    if !commands.is_empty() {
        let lines = commands.join("\n    ");
        let _ = writeln!(out, "\nIn the campaign's directory:\n\n    {lines}");
    }

    let runs = counted(group.runs.len(), "run");
    let _ = writeln!(out, "\n{runs}, shortest first:\n");
    for run in group.runs.iter().take(RUNS_MAX) {
        let took = length_ms(run.took_ms);
        let summary = escaped(&result_of(run));
        let case = escaped(&run.case);
        let link = match report_of(run) {
            Some(report) => format!("[{case}](./{})", encode_path(&report)),
            None => case,
        };
        let _ = writeln!(out, "- {link}, {took}: {summary}");
    }
    if group.runs.len() > RUNS_MAX {
        let _ = writeln!(out, "- … and {} more", group.runs.len() - RUNS_MAX);
    }
}

/// Writes the tables of the results per combination, of the settings, and of the events.
fn write_tables(out: &mut String, view: &CampaignView<'_>) {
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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_summary_is_cut_between_lines_below_the_limit_of_github() {
        let line = "- naïve\n";
        assert_eq!(cut_to_size(line.to_owned()), line);

        let cut = cut_to_size(line.repeat(200_000));
        assert!(cut.len() < 1 << 20);
        let (kept, notice) = cut.split_once("\n\n").unwrap();
        assert!(kept.lines().all(|kept| kept == line.trim_end()));
        assert!(notice.contains("index.html"));
    }
}
