//! Collects the anomalies of one object. All are counted, but at most [`REPORTED_MAX`] of each kind
//! are reported.

use std::collections::BTreeMap;

use crate::anomaly::facts::Violation;
use crate::check::file_state::FileState;
use crate::finding::Validity;

/// The maximum number of anomalies of each kind that are reported.
const REPORTED_MAX: usize = 1_000;

/// The anomalies that a check has found so far.
#[derive(Default)]
pub(super) struct FoundAnomalies {
    pub(super) reported: Vec<PendingAnomaly>,
    /// The number of anomalies of each kind, including those that are not reported.
    pub(super) counts: BTreeMap<&'static str, usize>,
}

/// An anomaly whose facts are built after the file has been read, when client names are known.
pub(super) struct PendingAnomaly {
    pub(super) kind: &'static str,
    /// The numbers of the invocations involved, counting the events of the file from 1.
    pub(super) events: Vec<u64>,
    pub(super) describe: Box<dyn FnOnce(&FileState) -> Violation + Send>,
}

impl FoundAnomalies {
    /// Counts an anomaly, and keeps it unless the limit for its kind has been reached.
    pub(super) fn push(
        &mut self,
        kind: &'static str,
        events: &[u64],
        describe: impl FnOnce(&FileState) -> Violation + Send + 'static,
    ) {
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        if *count <= REPORTED_MAX {
            self.reported.push(PendingAnomaly {
                kind,
                events: events.to_vec(),
                describe: Box::new(describe),
            });
        }
    }

    pub(super) fn count(&self, kind: &str) -> usize {
        self.counts.get(kind).copied().unwrap_or(0)
    }

    /// Returns `Invalid` if there is an anomaly. Otherwise returns `Valid` if `is_conclusive`, and
    /// `Unknown` if the history had too few operations to reveal an anomaly.
    pub(super) fn validity(&self, is_conclusive: bool) -> Validity {
        if !self.reported.is_empty() {
            Validity::Invalid
        } else if is_conclusive {
            Validity::Valid
        } else {
            Validity::Unknown
        }
    }
}
