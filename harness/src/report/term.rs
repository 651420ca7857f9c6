//! The titles under which anomalies are reported.

use crate::finding::anomaly_kind::AnomalyKind;

/// Returns the words of `kind` with a capital letter.
pub(super) fn term(kind: &AnomalyKind) -> String {
    let words = kind.to_string();
    let mut letters = words.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).collect()
}

/// Returns the title of an anomaly of `kind` on `axis`.
pub(super) fn title(axis: &str, kind: &AnomalyKind) -> String {
    match axis {
        "trace" => format!("Invariant violated ({kind})"),
        _ => term(kind),
    }
}
