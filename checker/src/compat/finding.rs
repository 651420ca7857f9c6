//! The first finding types, which hold rendered messages instead of typed fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::finding::{self, Details, Validity};

/// An anomaly as a rendered message. [`finding::Anomaly`] is its successor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[deprecated(note = "use `finding::Anomaly`, which has typed fields")]
pub struct Anomaly {
    /// The kind of anomaly, such as `nonlinearizable` or `lost_write`.
    pub kind: String,
    /// The key of the affected object, if the history has several objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// A description for people. Its wording may change between versions.
    pub message: String,
    /// The `Event::index` of the invocation of each operation involved.
    #[serde(default)]
    pub events: Vec<u64>,
    /// The line numbers of `events` in the history file, starting at 1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<u64>,
}

/// The result of one check as rendered messages. [`finding::Finding`] is its successor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[deprecated(note = "use `finding::Finding`, which has typed fields")]
pub struct Finding {
    /// The name of the check, such as `linearizability` or `lost_writes`.
    pub check: String,
    /// The result of the check.
    pub validity: Validity,
    /// A one-line description for people. Its wording may change between versions.
    pub summary: String,
    /// The anomalies, most severe first.
    #[serde(default)]
    pub anomalies: Vec<Anomaly>,
    /// Measurements by name, such as the number of states searched.
    #[serde(default)]
    pub statistics: BTreeMap<String, Value>,
}

impl From<finding::Anomaly> for Anomaly {
    fn from(anomaly: finding::Anomaly) -> Self {
        Anomaly {
            kind: anomaly.kind,
            key: anomaly.key,
            message: anomaly.details.to_string(),
            events: anomaly.events,
            lines: anomaly.lines,
        }
    }
}

impl From<Anomaly> for finding::Anomaly {
    fn from(old: Anomaly) -> Self {
        finding::Anomaly {
            key: old.key,
            events: old.events,
            lines: old.lines,
            ..finding::Anomaly::with_details(old.kind, Details::opaque(old.message))
        }
    }
}

impl From<finding::Finding> for Finding {
    fn from(finding: finding::Finding) -> Self {
        Finding {
            check: finding.check,
            validity: finding.validity,
            summary: finding.details.to_string(),
            anomalies: finding.anomalies.into_iter().map(Anomaly::from).collect(),
            statistics: finding.statistics,
        }
    }
}

impl From<Finding> for finding::Finding {
    fn from(old: Finding) -> Self {
        finding::Finding {
            anomalies: old.anomalies.into_iter().map(Into::into).collect(),
            statistics: old.statistics,
            ..finding::Finding::with_details(old.check, old.validity, Details::opaque(old.summary))
        }
    }
}
