//! Renders a verdict for the terminal.
//!
//! A verdict must fit on one screen, and a valid one on half of that. It is therefore rendered with
//! less and less detail until it does. A [`Layout`] says which details remain.

use super::figure::at;
use super::sentence::{outcomes, title};
use super::summary::{Row, StatusLine, Summary, status};
use super::{Report, RunView};
use crate::output::printable;
use crate::output::shell::shell_quote;
use crate::verdict::Exit;
use ordeal_checker::render::grouped;
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

/// The line width. It is fixed because the output often goes to a log.
const COLUMNS: usize = 100;
/// The width of the label column.
const INDENT: usize = 12;
/// The number of lines of the verdict of a run.
const LINES_MAX: usize = 30;
/// The same for a valid run.
const VALID_LINES_MAX: usize = LINES_MAX / 2;

/// How much of a verdict is printed. The report has everything.
#[derive(Clone, Copy)]
struct Layout {
    /// The number of anomalies.
    anomalies: usize,
    /// Whether the first anomaly omits redundant details, and each other one is a single sentence.
    is_brief: bool,
    /// Whether workloads that passed share one line.
    merges_rows: bool,
    /// Whether checks that passed are left out, except for the essential ones.
    hides_passed: bool,
    /// Whether a failed run omits the notes on its coverage, and has one line for undecided checks.
    hides_limits: bool,
    /// Whether each workload has a status line, which is wider than a cell of the table.
    flattens_table: bool,
    /// The number of lines of each paragraph about an anomaly. In a brief layout, it also limits
    /// the number of paragraphs of details.
    anomaly_lines: usize,
    /// The number of lines of each check that failed.
    failed_lines: usize,
    /// The number of lines of each other paragraph.
    lines: usize,
    /// The number of characters of a word about an anomaly, such as a path in a node's output.
    word_chars: usize,
}

const FULL: Layout = Layout {
    anomalies: 3,
    is_brief: false,
    merges_rows: false,
    hides_passed: false,
    hides_limits: false,
    flattens_table: false,
    anomaly_lines: usize::MAX,
    failed_lines: usize::MAX,
    lines: usize::MAX,
    word_chars: usize::MAX,
};

impl Layout {
    /// Returns the number of lines of a check that has this result.
    fn lines_of(self, validity: Validity) -> usize {
        match validity {
            Validity::Invalid => self.failed_lines,
            Validity::Valid | Validity::Unknown => self.lines,
        }
    }
}

/// Renders the verdict of a run in at most [`LINES_MAX`] lines. The last is the command that
/// repeats the run.
pub(crate) fn text(report: &Report<'_>) -> String {
    let summary = &report.summary;
    let footer = footer(report);
    let lines_max = match summary.exit {
        Exit::Valid => VALID_LINES_MAX,
        _ => LINES_MAX,
    };
    let room = lines_max - 1 - footer.lines().count();

    // Each cut leaves out more detail. They are applied in order until the text fits.
    let cuts: [fn(&mut Layout); 13] = [
        |layout| layout.word_chars = COLUMNS - INDENT - 2,
        |layout| layout.merges_rows = true,
        |layout| layout.is_brief = true,
        |layout| layout.hides_passed = true,
        |layout| layout.hides_limits = true,
        |layout| layout.flattens_table = true,
        |layout| layout.lines = 2,
        |layout| layout.lines = 1,
        |layout| layout.failed_lines = 3,
        |layout| {
            layout.anomalies = 2;
            layout.anomaly_lines = 4;
        },
        |layout| {
            layout.anomalies = 1;
            layout.anomaly_lines = 3;
        },
        |layout| layout.failed_lines = 1,
        |layout| layout.anomaly_lines = 1,
    ];
    let mut layout = FULL;
    let mut text = String::new();
    for cut in cuts {
        cut(&mut layout);
        text = body(summary, layout, "the report and verdict.json");
        if text.lines().count() <= room {
            break;
        }
    }
    clip(&text, room) + "\n" + &footer
}

/// Renders the verdict of a run with all of its checks and explained anomalies.
pub(crate) fn full_text(report: &Report<'_>) -> String {
    let layout = Layout {
        anomalies: usize::MAX,
        ..FULL
    };
    body(&report.summary, layout, "verdict.json") + "\n" + &footer(report)
}

/// Renders the totals of a run, and the paths and commands with which to continue.
fn footer(report: &Report<'_>) -> String {
    let RunView {
        verdict,
        directory,
        program,
        ..
    } = report.run;

    let mut lines = Vec::from_iter(verdict.build.iter().map(|it| ("build", it.to_string())));
    lines.push(("operations", outcomes(verdict)));
    lines.push(("report", format!("{directory}/report.html")));

    let time = verdict.groups.first().and_then(|group| group.first.time);
    if let Some(time) = time
        && report.summary.lead().is_some()
        && report.run.logs.has_times()
    {
        let time = at(time).replace(' ', "");
        let directory = shell_quote(directory);
        lines.push((
            "logs",
            format!("{program} logs {directory} --around {time}"),
        ));
    }

    lines.push(("reproduce", report.run.reproduce.to_owned()));
    footer_lines(&lines)
}

/// Renders `summary` with at most `max_anomalies` anomalies, and refers to `source` for the others.
pub(crate) fn summary_text(
    summary: &Summary,
    (max_anomalies, source): (usize, &str),
    footer: &[(&str, String)],
) -> String {
    let body = body(
        summary,
        Layout {
            anomalies: max_anomalies,
            ..FULL
        },
        source,
    );
    joined(vec![body, footer_lines(footer)])
}

/// Renders labeled lines. They are never wrapped, so that paths and commands can be copied.
fn footer_lines(footer: &[(&str, String)]) -> String {
    let line = |(label, text): &(&str, String)| margin(label) + &printable::line(text) + "\n";
    footer.iter().map(line).collect()
}

fn joined(mut blocks: Vec<String>) -> String {
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n")
}

fn body(summary: &Summary, layout: Layout, source: &str) -> String {
    let word = title(summary.exit).to_uppercase();
    let exit = summary.exit_code.map(|code| format!(" (exit {code})"));
    let mut blocks = vec![
        wrap(
            "",
            &format!("{word}: {}{}", summary.headline, exit.unwrap_or_default()),
        ),
        clip(
            &summary.lead().map_or(String::new(), |lead| wrap("", lead)),
            layout.anomaly_lines.max(5),
        ),
    ];
    let mut anomalies = anomaly_blocks(summary, layout, source);
    // The sequence of a violation continues its lead.
    if summary.lead().is_some() && !summary.anomalies[0].sequence.is_empty() {
        blocks.append(&mut anomalies);
    }
    let hides_limits = layout.hides_limits && summary.lead().is_some();
    let is_hidden = |label| match label {
        "points" => layout.hides_passed,
        "early stop" | "tested" | "not tested" => hides_limits,
        _ => false,
    };
    let notes = summary.notes.iter().filter(|(label, _)| !is_hidden(label));
    let notes = notes.map(|(label, text)| clip(&wrap(&margin(label), text), layout.lines.max(2)));
    blocks.push(notes.collect());
    blocks.extend(check_blocks(summary, layout, hides_limits));
    blocks.extend(anomalies);
    joined(blocks)
}

/// Renders the table of workloads and the status lines. With `merges_undecided`, the undecided
/// checks share one line, except for that of the faults.
fn check_blocks(summary: &Summary, layout: Layout, merges_undecided: bool) -> Vec<String> {
    let mut blocks = Vec::new();
    let is_merged = |row: &&Row| layout.merges_rows && row.is_plain && summary.rows.len() > 1;
    let (merged, rows): (Vec<_>, Vec<_>) = summary.rows.iter().partition(is_merged);
    let mut checks = Vec::new();
    if layout.flattens_table {
        checks.extend(rows.iter().map(|row| {
            let text = row.detail.as_ref().unwrap_or(&row.property);
            (row.name.as_str(), row.validity, text.as_str())
        }));
    } else {
        blocks.push(table(summary, &rows, layout));
    }
    let merged = merged_rows(&merged);
    let is_essential = |line: &StatusLine| match line.label {
        "workloads" | "faults" => true,
        "groups" | "trace" => summary.exit == Exit::Valid,
        _ => false,
    };
    let lines = merged.iter().chain(&summary.lines).filter(|line| {
        line.validity != Validity::Valid || !layout.hides_passed || is_essential(line)
    });
    let (undecided, lines): (Vec<_>, Vec<_>) = lines.partition(|line| {
        merges_undecided && line.validity == Validity::Unknown && !is_essential(line)
    });
    let undecided = merged_lines(&undecided);
    let lines = lines.into_iter().chain(&undecided);
    checks.extend(lines.map(|line| (line.label, line.validity, line.text.as_str())));
    blocks.push(status_lines(&checks, layout));
    blocks
}

/// Makes a path to a node's file relative to the run directory, so that it does not displace the
/// rest of the node's message.
fn without_run_directory(word: &str) -> String {
    let Some((directory, file)) = word.split_once("/nodes/") else {
        return word.to_owned();
    };
    match directory.split_once('/') {
        Some((prefix, path))
            if path.contains("runs/") && !prefix.ends_with(char::is_alphanumeric) =>
        {
            format!("{prefix}nodes/{file}")
        }
        _ => word.to_owned(),
    }
}

/// Renders the first anomalies, and refers to `source` for the others.
fn anomaly_blocks(summary: &Summary, layout: Layout, source: &str) -> Vec<String> {
    let paragraph = |label: &str, text: &str| {
        let words = Vec::from_iter(text.split(' ').map(without_run_directory));
        let words = words
            .iter()
            .map(|word| printable::excerpt(word, layout.word_chars));
        let text = wrap(&margin(label), &Vec::from_iter(words).join(" "));
        clip(&text, layout.anomaly_lines)
    };
    let mut anomalies = Vec::new();
    for (number, mut paragraphs) in summary.anomaly_paragraphs(layout.anomalies) {
        let text = &summary.anomalies[number - 1];
        if layout.is_brief && number > 1 {
            paragraphs = vec![text.brief.clone()];
        } else if layout.is_brief {
            let details = text.details.len();
            let kept = if text.is_complete {
                0
            } else {
                layout.anomaly_lines
            };
            paragraphs.truncate(paragraphs.len() - details.saturating_sub(kept));
        }
        let labels = [format!("anomaly {number}")].into_iter();
        let labeled = labels
            .chain(std::iter::repeat(String::new()))
            .zip(paragraphs);
        anomalies.push(
            labeled
                .map(|(label, text)| paragraph(&label, &text))
                .collect(),
        );
    }
    let more = summary.anomalies_after(layout.anomalies);
    if more > 0 && more < summary.anomaly_count {
        anomalies.push(paragraph(
            "",
            &format!("… and {} more in {source}", grouped(more)),
        ));
    }
    if layout.is_brief {
        anomalies = vec![anomalies.concat()];
    }
    anomalies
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

/// Names the workloads of `rows`, which passed, by the property that they were checked for.
fn merged_rows(rows: &[&Row]) -> Option<StatusLine> {
    let mut properties = Vec::from_iter(rows.iter().map(|row| &row.property));
    properties.sort();
    properties.dedup();
    let parts = properties.into_iter().map(|property| {
        let names = rows.iter().filter(|row| row.property == *property);
        let names = Vec::from_iter(names.map(|row| row.name.as_str()));
        format!("{} for {property}", names.join(", "))
    });
    let list = parts.reduce(|all, part| format!("{all}; {part}"))?;
    Some(StatusLine {
        label: "workloads",
        validity: Validity::Valid,
        text: format!("{} checked: {list}", rows.len()),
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
    })
}

fn table(summary: &Summary, rows: &[&Row], layout: Layout) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let limits = rows.iter().map(|row| layout.lines_of(row.validity));
    let limits = std::iter::once(layout.lines).chain(limits);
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
        clip(&wrap(&cells, result), lines_max)
    });
    lines.collect()
}

/// Renders the label, the result and the text of each of `checks`.
fn status_lines(checks: &[(&str, Validity, &str)], layout: Layout) -> String {
    let widths = checks
        .iter()
        .map(|(_, validity, _)| status(*validity).len());
    let width = widths.max().unwrap_or(0);
    let lines = checks.iter().map(|&(label, validity, text)| {
        let label = margin(&format!("{} ", printable::line(label)));
        let text = wrap(&format!("{label}{:<width$}   ", status(validity)), text);
        clip(&text, layout.lines_of(validity))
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
