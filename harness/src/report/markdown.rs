//! Renders `summary.md`, for CI job summaries and other Markdown viewers.

use super::Report;
use super::next_step::next_step;
use super::sentence::{outcomes, title};
use super::summary::{Summary, status};
use crate::output::printable;
use ordeal_checker::render::grouped;
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

/// The number of anomalies that are listed.
const ANOMALIES_MAX: usize = 10;

/// Renders the verdict as Markdown.
pub(crate) fn markdown(report: &Report<'_>) -> String {
    let run = &report.run;
    let summary = &report.summary;
    let word = title(summary.exit);
    let headline = escaped(&summary.headline);
    let mut out = format!("## ordeal: {word}: {headline}\n\n");
    if let Some(lead) = summary.lead() {
        let _ = writeln!(out, "**{}**\n", escaped(lead));
    }
    for note in &summary.notes {
        let (label, note) = (note.label, &note.text);
        let _ = writeln!(out, "> {label}: {}\n", escaped(note));
    }
    write_tables(&mut out, summary);

    let verdict = run.verdict;
    let _ = writeln!(
        out,
        "\nTarget {}, nemesis {}, seed {}. Operations: {}.",
        escaped(&verdict.target),
        escaped(&verdict.nemesis),
        verdict.seed,
        outcomes(verdict),
    );
    if let Some(build) = &verdict.build {
        let _ = writeln!(out, "\nBuild: {}.", escaped(&build.to_string()));
    }
    let _ = writeln!(
        out,
        "\nChecked by ordeal {}.",
        escaped(&verdict.checked_by())
    );

    for (number, paragraphs) in summary.anomaly_paragraphs(ANOMALIES_MAX) {
        let _ = writeln!(out, "\n### Anomaly {number}");
        for paragraph in paragraphs {
            let _ = writeln!(out, "\n{}", escaped(paragraph.trim()));
        }
    }
    if let more @ 1.. = summary.anomalies_after(ANOMALIES_MAX) {
        let more = grouped(more);
        let _ = writeln!(out, "\n… and {more} more in `verdict.json`.");
    }

    let fence = fence(run.reproduce);
    let command = printable::line(run.reproduce);
    let _ = write!(out, "\n### Reproduce\n\n{fence}sh\n{command}\n{fence}\n");
    if let Some(step) = next_step(report) {
        let _ = writeln!(out, "\nNext: {}", escaped(&step.to_string()));
    }
    out
}

fn write_tables(out: &mut String, summary: &Summary) {
    let mark = |validity| match validity {
        Validity::Valid => "✅",
        Validity::Unknown => "❔",
        Validity::Invalid => "❌",
    };
    let _ = writeln!(
        out,
        "| {} |\n|---|---|--:|---|",
        summary.headings().join(" | ")
    );
    for row in &summary.rows {
        let [name, property, operations, result] = row.cells().map(|cell| escaped(&cell));
        let mark = mark(row.validity);
        let _ = writeln!(
            out,
            "| {name} | {property} | {operations} | {mark} {result} |"
        );
    }

    out.push_str("\n| check | result | details |\n|---|---|---|\n");
    for line in &summary.lines {
        let mark = mark(line.validity);
        let status = status(line.validity);
        let _ = writeln!(
            out,
            "| {} | {mark} {status} | {} |",
            line.label,
            escaped(&line.text)
        );
    }
}

/// Returns a code fence that is longer than any run of backticks in `text`.
fn fence(text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(3.max(longest + 1))
}

/// Escapes `text` as one line of literal Markdown that is also safe inside a table cell.
pub(super) fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in printable::line(text).chars() {
        match c {
            '<' => out.push_str("&lt;"),
            '&' => out.push_str("&amp;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '#' | '~' | '!' | '$' => {
                out.extend(['\\', c]);
            }
            // GitHub and GitLab turn bare addresses into links.
            '/' if out.ends_with(':') => out.push_str("\\/"),
            '.' if out.ends_with("www") => out.push_str("\\."),
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;

    #[test]
    fn untrusted_text_is_escaped() {
        let mut sample = Sample::violated();
        sample.verdict.progress.summary = "<img src=x> | a\n# b `c` [d](e)".into();
        let text = sample.render(markdown);
        assert!(
            text.contains(r"| &lt;img src=x> \| a \# b \`c\` \[d\](e) |"),
            "{text}"
        );
    }

    #[test]
    fn fence_is_longer_than_inner_backticks() {
        assert_eq!(fence("a"), "```");
        assert_eq!(fence("a ``` b"), "````");
    }
}
