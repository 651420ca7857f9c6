//! Anomalies as a check finds them: all are counted, and of each kind the first are told.

use std::collections::BTreeMap;

use serde_json::json;

use crate::verdict::{Anomaly, Finding, Validity};

/// So many anomalies of each kind are told; all are counted.
const TOLD_MAX: usize = 1_000;

/// What a check has found so far.
#[derive(Clone, Debug, Default)]
pub(super) struct FoundAnomalies {
    reported: Vec<Anomaly>,
    counts: BTreeMap<&'static str, usize>,
}

impl FoundAnomalies {
    /// Counts one, and tells it unless enough are told; `events` are its witnesses.
    pub(super) fn push(
        &mut self,
        kind: &'static str,
        events: &[u64],
        message: impl FnOnce() -> String,
    ) {
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        if *count <= TOLD_MAX {
            self.reported.push(Anomaly {
                kind: kind.to_owned(),
                key: None,
                message: message(),
                events: events.to_vec(),
                lines: Vec::new(),
            });
        }
    }

    /// The verdict: what was found, or else whether it holds, and in which words.
    pub(super) fn finding(self, check: &str, otherwise: (Validity, String)) -> Finding {
        let count: usize = self.counts.values().sum();
        let (validity, summary) = match (count, self.reported.first()) {
            (0, _) | (_, None) => otherwise,
            (1, Some(first)) => (Validity::Invalid, format!("1 violation: {}", first.kind)),
            (_, Some(first)) => {
                let summary = format!("{count} violations, the first of them {}", first.kind);
                (Validity::Invalid, summary)
            }
        };
        Finding {
            check: check.to_owned(),
            validity,
            summary,
            anomalies: self.reported,
            statistics: BTreeMap::from([("violations".to_owned(), json!(self.counts))]),
        }
    }
}
