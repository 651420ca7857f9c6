//! The summary on a terminal: the verdict, why, and the command that reproduces as the last line.

use super::RunView;
use super::anomaly::explained;
use super::figure::thousands;
use super::sentence::{anomalies, defects, headline, outcomes, proven, recovery};
use crate::printable;
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

/// Columns of text; a terminal may be wider, a log is not.
const COLUMNS: usize = 100;
/// How many anomalies are told in words; the report has the others.
const ANOMALIES_MAX: usize = 3;
const INDENT: usize = 16;

/// The summary, ending in a newline.
pub(crate) fn text(run: &RunView<'_>) -> String {
    let verdict = run.verdict;
    let (word, sentence) = headline(run);
    let (word, exit) = (word.to_uppercase(), verdict.ends_with().code());
    let mut out = paragraph("verdict", &format!("{word}: {sentence} (exit {exit})"));
    if let Some(defects) = defects(verdict) {
        out += &paragraph("defects", &defects);
    }
    if let Some(why) = &verdict.interrupted {
        out += &paragraph("interrupted", why);
    }
    out.push('\n');
    for (axis, answer) in verdict.answers() {
        out += &paragraph(axis, &format!("{:<9} {}", answer.validity, answer.summary));
    }
    write_anomalies(&mut out, run);
    out.push('\n');
    out += &paragraph("operations", &outcomes(verdict));
    out += &match run.faults {
        [] => paragraph("faults", "none planned"),
        faults => paragraph("faults proven", &proven(faults)),
    };
    out += &paragraph("recovery", &recovery(run));
    out.push('\n');
    // Paths and commands are never wrapped: they are there to be copied.
    let mut line = |name: &str, words: &str| {
        let _ = writeln!(out, "{name:<INDENT$}{}", printable::line(words));
    };
    let folder = run.folder;
    line("report", &format!("{folder}/report.html"));
    let mut findings = verdict.consistency.findings.iter();
    if findings.any(|one| one.check == "linearizability" && one.validity == Validity::Invalid) {
        let program = run.program;
        line("explain", &format!("{program} check {folder} --explain"));
    }
    line("reproduce", run.reproduce);
    out
}

fn write_anomalies(out: &mut String, run: &RunView<'_>) {
    let all = anomalies(run.verdict);
    for (number, explained) in (1..).zip(explained(run, ANOMALIES_MAX)) {
        out.push('\n');
        *out += &paragraph(&format!("anomaly {number}"), &explained.title());
        if let Some(background) = explained.background() {
            *out += &paragraph("", &background);
        }
        for line in explained.anomaly.details.to_string().lines() {
            *out += &paragraph("", line);
        }
    }
    if all.len() > ANOMALIES_MAX {
        let more = thousands((all.len() - ANOMALIES_MAX) as u64);
        *out += &paragraph(
            "",
            &format!("… and {more} more in the report and verdict.json"),
        );
    }
}

/// A name in the margin, and beside it words, wrapped.
fn paragraph(name: &str, words: &str) -> String {
    let mut out = String::new();
    let words = printable::line(words);
    let mut line = format!("{name:<width$}", width = INDENT - 1);
    let mut filled = line.chars().count();
    for word in words.split(' ') {
        let width = word.chars().count();
        if filled + 1 + width > COLUMNS && filled > INDENT {
            let _ = writeln!(out, "{}", line.trim_end());
            line = " ".repeat(INDENT - 1);
            filled = INDENT - 1;
        }
        line.push(' ');
        line.push_str(word);
        filled += 1 + width;
    }
    out + line.trim_end() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;
    use ordeal_checker::finding::Details;

    #[test]
    fn a_valid_run_is_told_on_four_axes_and_ends_with_the_command() {
        let sample = Sample::small();
        let text = sample.render(text);
        let expected = "\
verdict         VALID: Every promise was kept, under faults that really happened. (exit 0)

consistency     valid     8 operations on 1 key are linearizable
durability      valid     no acknowledged write is missing
progress        valid     served again 0.8 s after the last heal
coverage        valid     3 of 3 fault classes proven

operations      7 ok, 0 fail, 1 info; 4 ok while a fault was installed
faults proven   kill 1 of 1, partition 1 of 1, pause 1 of 1
recovery        Every node served a write and a read again within 800 ms of the last heal.

report          results/runs/latest/report.html
reproduce       ordeal run --seed 7
";
        assert_eq!(text, expected);
    }

    #[test]
    fn a_violation_is_told_in_words_and_wrapped() {
        let sample = Sample::violated();
        let text = sample.render(text);
        assert!(text.starts_with("verdict         VIOLATED: "), "{text}");
        assert!(
            text.contains("anomaly 1       Not linearizable: k3 (consistency)"),
            "{text}"
        );
        assert!(
            text.contains("defects         Defect read_leader_local is switched on"),
            "{text}"
        );
        assert!(
            text.lines().all(|line| line.chars().count() <= COLUMNS),
            "{text}"
        );
        assert!(
            text.ends_with("reproduce       ordeal run --seed 7\n"),
            "{text}"
        );
    }

    #[test]
    fn every_anomaly_names_the_nodes_that_were_asked_once() {
        let told = |message: &str, kind: &str| {
            let mut sample = Sample::violated();
            let anomaly = &mut sample.verdict.consistency.findings[0].anomalies[0];
            (anomaly.details, anomaly.kind) = (Details::new(&message), kind.into());
            sample.render(text)
        };
        let stale = told("p2's read → 1 cannot follow", "nonlinearizable");
        assert!(stale.contains("No fault hit n3 when"), "{stale}");
        let other = told("a cycle: T1 → T2 → T1", "G1c");
        assert!(other.contains("p2 asked n3 (line 5)."), "{other}");
        let named = told("p2 read 1 at n3", "nonlinearizable");
        assert_eq!(named.matches("n3").count(), 1, "{named}");
    }

    #[test]
    fn a_target_cannot_speak_to_the_terminal() {
        let mut sample = Sample::violated();
        let anomaly = &mut sample.verdict.consistency.findings[0].anomalies[0];
        anomaly.details = Details::new(&"\u{1b}]0;owned\u{7}");
        assert!(!sample.render(text).contains(['\u{1b}', '\u{7}']));
    }
}
