//! Renders a verdict for the terminal.

use super::Report;
use super::sentence::{outcomes, title};
use super::summary::{Summary, status};
use crate::printable;
use ordeal_checker::render::grouped;
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

/// The line width. It is fixed because the output often goes to a log.
const COLUMNS: usize = 100;
/// The width of the label column.
const INDENT: usize = 12;
/// The number of anomalies of a run that are printed. The HTML report has more.
const ANOMALIES_MAX: usize = 3;

/// Renders the verdict of a run. The last line is the command that repeats the run.
pub(crate) fn text(report: &Report<'_>) -> String {
    let (run, verdict) = (&report.run, report.run.verdict);
    let (directory, program) = (run.directory, run.program);
    let mut footer = vec![
        ("operations", outcomes(verdict)),
        ("report", format!("{directory}/report.html")),
    ];
    let mut findings = verdict.consistency.findings.iter();
    if findings.any(|one| one.check == "linearizability" && one.validity == Validity::Invalid) {
        footer.push(("explain", format!("{program} check {directory} --explain")));
    }
    footer.push(("reproduce", run.reproduce.to_owned()));
    summary_text(
        &report.summary,
        (ANOMALIES_MAX, "the report and verdict.json"),
        &footer,
    )
}

/// Renders `summary` with at most `max` anomalies, and refers to `source` for the others.
///
/// The labeled lines of `footer` are never wrapped, so that paths and commands can be copied.
pub(crate) fn summary_text(
    summary: &Summary,
    (max, source): (usize, &str),
    footer: &[(&str, String)],
) -> String {
    let word = title(summary.exit).to_uppercase();
    let exit = summary
        .exit_code
        .map_or(String::new(), |code| format!(" (exit {code})"));
    let notes = summary.notes.iter();
    let mut blocks = vec![
        wrap("", &format!("{word}: {}{exit}", summary.headline)),
        summary.lead().map_or(String::new(), |lead| wrap("", lead)),
        notes
            .map(|(label, note)| wrap(&margin(label), note))
            .collect(),
        table(summary),
        status_lines(summary),
    ];
    for (number, paragraphs) in summary.anomaly_paragraphs(max) {
        let labels = [format!("anomaly {number}")]
            .into_iter()
            .chain(std::iter::repeat(String::new()));
        blocks.push(
            labels
                .zip(paragraphs)
                .map(|(label, text)| wrap(&margin(&label), text))
                .collect(),
        );
    }
    let shown = summary.anomalies.len().min(max);
    if shown > 0 && summary.anomaly_count > shown {
        let more = grouped(summary.anomaly_count - shown);
        blocks.push(wrap(&margin(""), &format!("… and {more} more in {source}")));
    }
    let mut lines = String::new();
    for (label, text) in footer {
        let _ = writeln!(lines, "{}{}", margin(label), printable::line(text));
    }
    blocks.push(lines);
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n")
}

fn table(summary: &Summary) -> String {
    if summary.rows.is_empty() {
        return String::new();
    }
    let rows = summary
        .rows
        .iter()
        .map(|row| row.cells().map(|cell| printable::line(&cell).into_owned()));
    let rows: Vec<[String; 4]> = [summary.headings().map(str::to_owned)]
        .into_iter()
        .chain(rows)
        .collect();
    let width = |column: usize| {
        rows.iter()
            .map(|row| row[column].chars().count())
            .max()
            .unwrap_or(0)
    };
    let (first, second, third) = (INDENT.max(width(0) + 2), width(1), width(2));
    let lines = rows.iter().map(|[name, property, operations, result]| {
        wrap(
            &format!("{name:<first$}{property:<second$}   {operations:>third$}   "),
            result,
        )
    });
    lines.collect()
}

fn status_lines(summary: &Summary) -> String {
    let widths = summary.lines.iter().map(|line| status(line.validity).len());
    let width = widths.max().unwrap_or(0);
    let lines = summary.lines.iter().map(|line| {
        let (label, status) = (margin(line.label), status(line.validity));
        wrap(&format!("{label}{status:<width$}   "), &line.text)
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
    let (mut out, mut line) = (String::new(), prefix.to_owned());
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
