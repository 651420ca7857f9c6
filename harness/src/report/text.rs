//! Renders a verdict for the terminal.
//!
//! A verdict must fit on one screen, and a valid one on half of that. It is therefore rendered with
//! less and less detail until it does. A [`Brevity`] says which details remain. A paragraph is
//! shortened only by whole clauses, and a failed check is never left out, so the limit is a goal.

mod brevity;
mod clauses;

use super::next_step::next_step;
use super::sentence::{outcomes, title};
use super::summary::{Essential, Note, Row, StatusLine, Summary, Topic, status};
use super::{Report, RunView};
use crate::output::printable;
use crate::verdict::Exit;
use brevity::Brevity;
use ordeal_checker::render::grouped;
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

/// The line width. It is fixed because the output often goes to a log.
const COLUMNS: usize = 100;
/// The width of the label column.
const INDENT: usize = 12;
/// The length to which a word about an anomaly, such as a long path, is cut so that it fits on one
/// line. It applies at [`Brevity::ShortWords`] and all briefer levels.
const WORD_CHARS_MAX: usize = COLUMNS - INDENT - 2;
/// The maximum number of lines of the verdict of a run.
const LINES_MAX: usize = 30;
/// The maximum number of lines of the verdict of a valid run.
const VALID_LINES_MAX: usize = LINES_MAX / 2;

/// The number of lines after which even a single clause is cut off. Only a node's output is that
/// long.
const CLAUSE_LINES_MAX: usize = 5;
/// The number of lines up to which the sentences about the first anomaly are always shown whole.
const LEAD_LINES: usize = 8;

/// The anomalies that a text describes.
#[derive(Clone, Copy)]
struct AnomalyLimit<'a> {
    max: usize,
    /// The place to which the text refers for the others, such as `verdict.json`.
    source: &'a str,
}

/// The columns of a line that gives the result of one check or workload.
struct CheckLine<'a> {
    label: &'a str,
    validity: Validity,
    text: &'a str,
}

/// Renders the verdict of a run in about [`LINES_MAX`] lines. It ends with the command that
/// repeats the run, and for a failure with the next step.
pub(crate) fn text(report: &Report<'_>) -> String {
    let summary = &report.summary;
    let footer = footer(report);
    let lines_max = match summary.exit {
        Exit::Valid => VALID_LINES_MAX,
        _ => LINES_MAX,
    };
    // One blank line separates the body from the footer.
    let body_lines_max = lines_max - 1 - footer.lines().count();

    let mut text = String::new();
    for brevity in Brevity::LEVELS {
        let anomalies = AnomalyLimit {
            max: brevity.anomalies(),
            source: "the report and verdict.json",
        };
        text = body(summary, brevity, anomalies);
        if text.lines().count() <= body_lines_max {
            break;
        }
    }
    text + "\n" + &footer
}

/// Renders the verdict of a run with all of its checks and explained anomalies.
pub(crate) fn full_text(report: &Report<'_>) -> String {
    let anomalies = AnomalyLimit {
        max: usize::MAX,
        source: "verdict.json",
    };
    body(&report.summary, Brevity::Full, anomalies) + "\n" + &footer(report)
}

/// Renders the totals of a run, and the paths and commands with which to continue.
fn footer(report: &Report<'_>) -> String {
    let RunView {
        verdict, directory, ..
    } = report.run;

    let mut lines = Vec::new();
    if let Some(build) = &verdict.build {
        lines.push(("build", build.to_string()));
    }
    lines.push(("operations", outcomes(verdict)));
    lines.push(("report", format!("{directory}/report.html")));
    lines.push(("reproduce", report.run.reproduce.to_owned()));
    lines.extend(next_step(report).map(|step| ("next", step.to_string())));
    footer_lines(&lines)
}

/// Renders `summary` with at most `max` anomalies, and refers to `source` for the others.
pub(crate) fn summary_text(
    summary: &Summary,
    (max, source): (usize, &str),
    footer: &[(&str, String)],
) -> String {
    let body = body(summary, Brevity::Full, AnomalyLimit { max, source });
    joined(vec![body, footer_lines(footer)])
}

/// Renders labeled lines. They are never wrapped, so that paths and commands can be copied.
fn footer_lines(footer: &[(&str, String)]) -> String {
    let line = |(label, text): &(&str, String)| margin(label) + &printable::line(text) + "\n";
    footer.iter().map(line).collect()
}

/// Joins the blocks that are not empty, with a blank line between them.
fn joined(mut blocks: Vec<String>) -> String {
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n")
}

/// Renders everything but the footer.
fn body(summary: &Summary, brevity: Brevity, limit: AnomalyLimit<'_>) -> String {
    let result = title(summary.exit).to_uppercase();
    let exit = summary.exit_code.map(|code| format!(" (exit {code})"));
    let headline = format!("{result}: {}{}", summary.headline, exit.unwrap_or_default());
    let mut blocks = vec![wrap("", &headline)];

    let mut anomalies = anomaly_blocks(summary, brevity, limit);
    // The lead is the sentence about the first anomaly.
    if let Some(lead) = summary.lead() {
        blocks.push(shortened(
            "",
            lead,
            brevity.anomaly_lines().max(LEAD_LINES),
            "",
        ));
        // The sequence of events continues the lead, so the anomalies then precede the checks.
        if !summary.anomalies[0].sequence.is_empty() {
            blocks.append(&mut anomalies);
        }
    }

    blocks.push(notes(summary, brevity));
    blocks.extend(check_blocks(summary, brevity));
    blocks.extend(anomalies);
    joined(blocks)
}

/// Returns true if the text omits what a failed run did not cover.
fn hides_coverage(summary: &Summary, brevity: Brevity) -> bool {
    brevity >= Brevity::NoCoverageNotes && summary.lead().is_some()
}

fn notes(summary: &Summary, brevity: Brevity) -> String {
    let mut block = String::new();
    for Note { label, text, topic } in &summary.notes {
        let is_hidden = match topic {
            Topic::CrashPoints => brevity >= Brevity::NoPassedChecks,
            Topic::Coverage => hides_coverage(summary, brevity),
            Topic::Result | Topic::Advice => false,
        };
        let lines_max = match topic {
            Topic::Advice => usize::MAX,
            _ => brevity.other_lines().max(2),
        };
        if !is_hidden {
            block += &shortened(&margin(label), text, lines_max, "; see the report for more");
        }
    }
    block
}

/// Returns true if `line` is shown on its own at every level of brevity.
fn is_essential(line: &StatusLine, summary: &Summary) -> bool {
    match line.essential {
        Essential::Always => true,
        Essential::InValidRuns => summary.exit == Exit::Valid,
        Essential::Never => false,
    }
}

/// Renders the table of workloads and the status lines.
fn check_blocks(summary: &Summary, brevity: Brevity) -> Vec<String> {
    let mut blocks = Vec::new();
    let mut checks = Vec::new();

    // The workloads come first, as a table or as status lines. To save space, those that simply
    // passed may be merged into one line.
    let merges_rows = brevity >= Brevity::MergedRows && summary.rows.len() > 1;
    let (merged, rows): (Vec<&Row>, Vec<&Row>) = summary
        .rows
        .iter()
        .partition(|row| merges_rows && row.is_plain);
    if brevity >= Brevity::NoTable {
        checks.extend(rows.iter().map(|row| CheckLine {
            label: &row.name,
            validity: row.validity,
            text: row.detail.as_ref().unwrap_or(&row.property),
        }));
    } else {
        blocks.push(table(summary, &rows, brevity));
    }

    let passed_workloads = merged_rows(&merged, brevity);
    let mut shown = Vec::from_iter(&passed_workloads);
    // A status line is shown, dropped or merged with the other undecided ones.
    let mut undecided = Vec::new();
    for line in &summary.lines {
        match line.validity {
            _ if is_essential(line, summary) => shown.push(line),
            Validity::Valid if brevity >= Brevity::NoPassedChecks => {}
            Validity::Unknown if hides_coverage(summary, brevity) => undecided.push(line),
            _ => shown.push(line),
        }
    }
    let undecided = merged_lines(&undecided);
    shown.extend(&undecided);

    checks.extend(shown.into_iter().map(|line| CheckLine {
        label: line.label,
        validity: line.validity,
        text: &line.text,
    }));
    blocks.push(status_lines(&checks, brevity));
    blocks
}

/// Makes a path to a node's file relative to the run directory, so that it does not displace the
/// rest of the node's message. For example, `"/tmp/runs/7/nodes/n1/log"` becomes `"nodes/n1/log"`.
/// Any other word is unchanged.
fn without_run_directory(word: &str) -> String {
    let Some((directory, file)) = word.split_once("/nodes/") else {
        return word.to_owned();
    };
    // `prefix` is the text before the first slash, such as a quote. If it ends in a letter or a
    // digit, it is part of a relative path, which is left alone.
    match directory.split_once('/') {
        Some((prefix, path))
            if path.contains("runs/") && !prefix.ends_with(char::is_alphanumeric) =>
        {
            format!("{prefix}nodes/{file}")
        }
        _ => word.to_owned(),
    }
}

/// Renders the first anomalies, and says where the others are.
fn anomaly_blocks(summary: &Summary, brevity: Brevity, limit: AnomalyLimit<'_>) -> Vec<String> {
    if brevity >= Brevity::OnlyLead && summary.lead().is_some() {
        return Vec::new();
    }
    let is_brief = brevity >= Brevity::BriefAnomalies;
    let mut blocks = Vec::new();
    for (number, mut paragraphs) in summary.anomaly_paragraphs(limit.max) {
        let anomaly = &summary.anomalies[number - 1];
        if is_brief && number > 1 {
            paragraphs = vec![anomaly.brief.clone()];
        } else if is_brief {
            // The details are the last paragraphs. They are all dropped if the sentence restates
            // them. Otherwise, as many are kept as one paragraph may have lines.
            let kept = if anomaly.is_complete {
                0
            } else {
                brevity.anomaly_lines()
            };
            let dropped = anomaly.details.len().saturating_sub(kept);
            paragraphs.truncate(paragraphs.len() - dropped);
        }

        let label = format!("anomaly {number}");
        let mut block = String::new();
        for (index, text) in paragraphs.iter().enumerate() {
            let label = if index == 0 { &label } else { "" };
            block += &anomaly_paragraph(label, text, brevity);
        }
        blocks.push(block);
    }

    let more = summary.anomalies_after(limit.max);
    if more > 0 && more < summary.anomaly_count {
        let text = format!("and {} more in {}", grouped(more), limit.source);
        blocks.push(anomaly_paragraph("", &text, brevity));
    }

    // Blocks are separated by blank lines, so a brief verdict saves those by joining them.
    if is_brief {
        vec![blocks.concat()]
    } else {
        blocks
    }
}

fn anomaly_paragraph(label: &str, text: &str, brevity: Brevity) -> String {
    let word_chars = if brevity >= Brevity::ShortWords {
        WORD_CHARS_MAX
    } else {
        usize::MAX
    };
    let words = Vec::from_iter(text.split(' ').map(without_run_directory));
    let words = words
        .iter()
        .map(|word| printable::excerpt(word, word_chars));
    let text = Vec::from_iter(words).join(" ");
    shortened(&margin(label), &text, brevity.anomaly_lines(), "")
}

/// Wraps as many clauses of `text` as fit into `lines_max` lines after `prefix`, and at least one.
/// If any are left out, `sequel` follows.
fn shortened(prefix: &str, text: &str, lines_max: usize, sequel: &str) -> String {
    let mut wrapped = wrap(prefix, text);
    for beginning in clauses::beginnings(text) {
        if wrapped.lines().count() <= lines_max {
            break;
        }
        wrapped = wrap(prefix, &format!("{beginning}{sequel}"));
    }
    clip(&wrapped, lines_max.max(CLAUSE_LINES_MAX))
}

/// Returns the first `max` lines of `text`, and marks the last if there were more.
fn clip(text: &str, max: usize) -> String {
    let mut lines = text.split_inclusive('\n');
    let kept: String = lines.by_ref().take(max).collect();
    if lines.next().is_none() {
        return kept;
    }

    let start = kept.trim_end().rfind('\n').map_or(0, |index| index + 1);
    let (full, last) = kept.trim_end().split_at(start);
    format!("{full}{last:.width$}…\n", width = COLUMNS - 1)
}

/// Names the workloads of `rows`, which passed, by the property that they were checked for. If
/// checks have few lines, it omits the properties, so that no workload is left out instead.
fn merged_rows(rows: &[&Row], brevity: Brevity) -> Option<StatusLine> {
    let mut properties = Vec::from_iter(rows.iter().map(|row| &row.property));
    properties.sort();
    properties.dedup();

    let parts = properties.into_iter().map(|property| {
        let names = rows.iter().filter(|row| row.property == *property);
        let names = Vec::from_iter(names.map(|row| row.name.as_str()));
        format!("{} for {property}", names.join(", "))
    });
    let mut list = parts.reduce(|all, part| format!("{all}; {part}"))?;
    let lines = wrap(&" ".repeat(2 * INDENT), &format!("00 checked: {list}"));
    if lines.lines().count() > brevity.other_lines() {
        list = Vec::from_iter(rows.iter().map(|row| row.name.as_str())).join(", ");
    }
    Some(StatusLine {
        label: "workloads",
        validity: Validity::Valid,
        text: format!("{} checked: {list}", rows.len()),
        essential: Essential::Always,
        is_coverage: false,
    })
}

/// Returns one line for the undecided checks in `lines`. If there are several, it only names them.
fn merged_lines(lines: &[&StatusLine]) -> Option<StatusLine> {
    let (label, text) = match lines {
        [] => return None,
        [only] => (only.label, only.text.clone()),
        several => {
            let mut labels = Vec::from_iter(several.iter().map(|line| line.label));
            labels.dedup();
            ("others", labels.join(", "))
        }
    };
    let validity = Validity::Unknown;
    Some(StatusLine {
        label,
        validity,
        text,
        essential: Essential::Never,
        is_coverage: false,
    })
}

/// Renders `rows` below the headings. Only the last column is wrapped.
fn table(summary: &Summary, rows: &[&Row], brevity: Brevity) -> String {
    if rows.is_empty() {
        return String::new();
    }

    let limits = rows.iter().map(|row| brevity.check_lines(row.validity));
    let limits = std::iter::once(brevity.other_lines()).chain(limits);
    let rows = rows
        .iter()
        .map(|row| row.cells().map(|cell| printable::line(&cell).into_owned()));
    let headings = summary.headings().map(str::to_owned);
    let rows = Vec::from_iter([headings].into_iter().chain(rows));

    let width = |column: usize| {
        let widths = rows.iter().map(|row| row[column].chars().count());
        widths.max().unwrap_or(0)
    };
    let name_width = INDENT.max(width(0) + 2);
    let property_width = width(1);
    let count_width = width(2);

    let lines = rows.iter().zip(limits).map(|(row, lines_max)| {
        let [name, property, operations, result] = row;
        let cells = format!(
            "{name:<name_width$}{property:<property_width$}   {operations:>count_width$}   "
        );
        shortened(&cells, result, lines_max, "")
    });
    lines.collect()
}

/// Renders `checks` with their columns aligned.
fn status_lines(checks: &[CheckLine<'_>], brevity: Brevity) -> String {
    let widths = checks.iter().map(|check| status(check.validity).len());
    let width = widths.max().unwrap_or(0);
    let lines = checks.iter().map(|check| {
        let label = margin(&format!("{} ", printable::line(check.label)));
        let prefix = format!("{label}{:<width$}   ", status(check.validity));
        let lines_max = brevity.check_lines(check.validity);
        let sequel = match check.validity {
            Validity::Invalid => "; see the report",
            Validity::Valid | Validity::Unknown => "",
        };
        shortened(&prefix, check.text, lines_max, sequel)
    });
    lines.collect()
}

fn margin(label: &str) -> String {
    format!("{label:<INDENT$}")
}

/// Appends `text` to `prefix` and wraps it at [`COLUMNS`], indenting by the width of `prefix`.
fn wrap(prefix: &str, text: &str) -> String {
    let indent = prefix.chars().count();
    let text = printable::line(text);

    // Keep each time unit on the same line as its number.
    let mut tokens: Vec<String> = Vec::new();
    for token in text.split(' ') {
        let is_unit = matches!(
            token.trim_end_matches(|c: char| c.is_ascii_punctuation()),
            "s" | "ms"
        );
        match tokens.last_mut() {
            Some(last) if is_unit => *last += &format!(" {token}"),
            _ => tokens.push(token.to_owned()),
        }
    }

    let mut out = String::new();
    let mut line = prefix.to_owned();
    for token in tokens {
        let filled = line.chars().count();
        if filled > indent && filled + token.chars().count() > COLUMNS {
            let _ = writeln!(out, "{}", line.trim_end());
            line = " ".repeat(indent);
        }
        line.push_str(&token);
        line.push(' ');
    }
    out + line.trim_end() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;
    use ordeal_checker::finding::Details;

    #[test]
    fn paths_of_nodes_lose_the_run_directory() {
        let short = without_run_directory("\"/ci/results/runs/7/nodes/n2/data/wal\":");
        assert_eq!(short, "\"nodes/n2/data/wal\":");
        for other in ["/v1/nodes/n2", "results/runs/7/nodes/n2/log.txt"] {
            assert_eq!(without_run_directory(other), other);
        }
    }

    #[test]
    fn wrapping_indents_and_keeps_units_with_numbers() {
        let filler = "x".repeat(COLUMNS - 8);
        let text = wrap("ab", &format!("{filler} 1.250 s, y"));
        assert_eq!(text, format!("ab{filler}\n  1.250 s, y\n"));
    }

    #[test]
    fn control_characters_are_escaped() {
        let mut sample = Sample::violated();
        let finding = &mut sample.verdict.consistency.findings[0];
        let escape = "\u{1b}]0;owned\u{7}";
        finding.anomalies[0].details = Details::new(&escape);
        finding.workload = Some(escape.to_owned());
        assert!(!sample.render(text).contains(['\u{1b}', '\u{7}']));
    }
}
