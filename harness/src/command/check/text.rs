//! What became of each file, as text.

use super::{CheckedFile, FileOutcome, counted, torn};
use crate::printable;
use crate::verdict::Exit;
use ordeal_checker::verdict::Validity;
use std::fmt::Write as _;

impl FileOutcome {
    pub(super) fn exit(&self) -> Exit {
        match self {
            FileOutcome::Refused { exit, .. } => *exit,
            FileOutcome::Judged(judged) => match (&judged.verdict, judged.validity) {
                (Some(verdict), _) => verdict.ends_with(),
                (None, Validity::Valid) => Exit::Valid,
                (None, Validity::Unknown) => Exit::Undecided,
                (None, Validity::Invalid) => Exit::Violated,
            },
        }
    }

    /// For a terminal; what is wrong with a refused file has been said already.
    pub(super) fn to_text(&self, explain: bool) -> String {
        match self {
            FileOutcome::Refused { .. } => String::new(),
            FileOutcome::Judged(judged) => judged.to_text(explain),
        }
    }

    /// In a word: as the run ended, or as the history is.
    fn word(&self) -> &'static str {
        match self.exit() {
            Exit::Valid => "valid",
            Exit::Violated | Exit::NoProgress => "invalid",
            Exit::Usage => "refused",
            _ => "unknown",
        }
    }
}

impl CheckedFile {
    fn to_text(&self, explain: bool) -> String {
        let mut text = match (&self.words, self.note) {
            (Some(words), Some(note)) => format!("{words}\n{note}\n"),
            (Some(words), None) => words.clone(),
            (None, _) => self.findings_in_words(explain),
        };
        if let Some(explanation) = self.explanation.as_ref().filter(|_| explain) {
            let _ = write!(text, "\n{explanation}");
        }
        text
    }

    fn findings_in_words(&self, explain: bool) -> String {
        let guessed = match self.guessed.as_slice() {
            [] => String::new(),
            guessed => format!(" ({} guessed)", guessed.join(" and ")),
        };
        let mut text = format!(
            "{}: {}\n  judged as {}, read as {}{guessed}, {}\n",
            printable::path(&self.path),
            self.validity.to_string().to_uppercase(),
            self.judged_as,
            self.format,
            counted(self.events, "event"),
        );
        let mut notes = Vec::from_iter(self.torn_line.map(torn));
        notes.extend(self.note.map(str::to_owned));
        for note in notes.iter().chain(&self.notes) {
            let _ = writeln!(text, "  {}", printable::line(note));
        }
        for finding in &self.findings {
            let summary = printable::line(&finding.details.to_string()).into_owned();
            let _ = writeln!(text, "  {:<8} {summary}", finding.validity);
            let is_drawn = explain
                && self.explanation.is_some()
                && (self.findings.len() == 1 || finding.check == "linearizability");
            let told = finding.anomalies.iter().take(ANOMALIES_MAX);
            for anomaly in told.filter(|_| !is_drawn) {
                let message = anomaly.details.to_string();
                let lines = message.lines();
                lines.for_each(|line| text.push_str(&format!("           {line}\n")));
            }
        }

        text
    }
}

/// How many anomalies of a finding are told; `--json` has all.
const ANOMALIES_MAX: usize = 5;

/// A line a file, and how many there are of each.
pub(super) fn table(outcomes: &[FileOutcome]) -> String {
    let mut text = String::from("\n");
    for outcome in outcomes {
        let (path, torn) = match outcome {
            FileOutcome::Refused { path, .. } => (path, None),
            FileOutcome::Judged(judged) => (&judged.path, judged.torn_line),
        };
        let torn = torn.map_or(String::new(), |line| {
            format!(" (without line {line}, cut off)")
        });
        let (word, path) = (outcome.word(), printable::path(path));
        let _ = writeln!(text, "{word:<8} {path}{torn}");
    }
    let count = |word: &str| {
        let alike = outcomes.iter().filter(|outcome| outcome.word() == word);
        format!("{} {word}", alike.count())
    };
    let counts = ["valid", "unknown", "invalid", "refused"].map(count);
    let files = counted(outcomes.len(), "file");
    let _ = writeln!(text, "\n{files}: {}", counts.join(", "));
    text
}
