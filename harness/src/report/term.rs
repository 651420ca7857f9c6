//! The titles under which anomalies are reported.

use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use ordeal_checker::finding::Anomaly;
use std::fmt;

/// Returns the words of `kind` with a capital letter.
pub(super) fn term(kind: &AnomalyKind) -> String {
    let words = kind.to_string();
    let mut letters = words.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).collect()
}

/// Returns the title of an anomaly of `kind` on `axis`.
pub(super) fn title(axis: Axis, kind: &AnomalyKind) -> String {
    match axis {
        Axis::Trace => format!("Invariant violated ({kind})"),
        _ => term(kind),
    }
}

/// A sentence about an anomaly, whose title a report can omit if a heading already has it.
pub(super) struct Statement {
    pub(super) title: Option<String>,
    pub(super) body: String,
}

impl Statement {
    /// Returns the first line of the anomaly's message, under the title of its kind.
    pub(super) fn titled(axis: Axis, anomaly: &Anomaly) -> Self {
        Statement {
            title: Some(title(axis, &AnomalyKind::named(&anomaly.kind))),
            body: first_line(anomaly),
        }
    }

    /// Reads the stored message of an anomaly of transactions, which starts with a title of its
    /// own. `verdict.json` has no separate key for that title.
    pub(super) fn of_stored_transaction(anomaly: &Anomaly) -> Self {
        let line = first_line(anomaly);
        match line.split_once(": ") {
            Some((title, body)) => Statement {
                title: Some(title.to_owned()),
                body: body.to_owned(),
            },
            None => Statement {
                title: None,
                body: line,
            },
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(title) = &self.title {
            write!(f, "{title}: ")?;
        }
        f.write_str(&self.body)
    }
}

fn first_line(anomaly: &Anomaly) -> String {
    let message = anomaly.details.to_string();
    message.lines().next().unwrap_or_default().to_owned()
}
