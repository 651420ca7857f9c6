//! The words for one anomaly, independent of the output format.

use super::figure::at;
use super::story::Entry;
use super::term::Statement;
use crate::finding::axis::Axis;
use ordeal_checker::finding::Anomaly;

/// The description of one anomaly.
#[derive(Clone)]
pub(super) struct AnomalyText {
    pub(super) axis: Axis,
    /// A statement of the anomaly that stands alone.
    pub(super) sentence: String,
    /// The part of `sentence` that states the example.
    pub(super) example: String,
    /// What is known about the cause, with which `sentence` ends. It may be empty.
    pub(super) cause: String,
    /// A shorter statement, without the example.
    pub(super) brief: String,
    /// The number of anomalies that this one stands for.
    pub(super) count: usize,
    /// The moments that led to it.
    pub(super) sequence: Vec<Entry>,
    /// Further explanation, one paragraph per element.
    pub(super) details: Vec<String>,
    /// True if `sentence` restates the checker's message, so that short formats can omit `details`.
    pub(super) is_complete: bool,
}

impl AnomalyText {
    /// Uses the first line of the anomaly's message as the sentence, and the others as details.
    pub(super) fn verbatim(axis: Axis, anomaly: &Anomaly) -> Self {
        let message = anomaly.details.to_string();
        let mut lines = message.lines().map(str::to_owned);
        let sentence = lines.next().unwrap_or_default();
        AnomalyText {
            axis,
            example: sentence.clone(),
            sentence,
            cause: String::new(),
            brief: String::new(),
            count: 1,
            sequence: Vec::new(),
            details: lines.collect(),
            is_complete: false,
        }
    }

    /// Describes `anomaly` by the name of its kind, followed by its message.
    pub(super) fn titled(axis: Axis, anomaly: &Anomaly) -> Self {
        let text = AnomalyText::verbatim(axis, anomaly);
        let sentence = Statement::titled(axis, anomaly).to_string();
        AnomalyText { sentence, ..text }
    }

    /// Returns the lines of the sequence.
    pub(super) fn steps(&self) -> impl Iterator<Item = String> {
        let steps = self.sequence.iter();
        steps.map(|step| format!("{}  {}", at(step.time), step.text))
    }
}
