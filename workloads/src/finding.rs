//! How the judges of this crate put what they found into a [`Finding`].

use ordeal_checker::verdict::{Anomaly, Finding, Validity};

/// What a judge has found. Any anomaly makes it invalid; without one, a doubt makes it unknown.
pub(crate) struct Conclusion<'a> {
    /// The name of the check.
    pub(crate) check: &'a str,
    /// The summary if there are anomalies.
    pub(crate) invalid: String,
    /// Why the history shows too little, if it does.
    pub(crate) doubt: Option<String>,
    /// The summary if there is neither an anomaly nor a doubt.
    pub(crate) valid: String,
    pub(crate) statistics: &'a [(&'a str, usize)],
}

impl Conclusion<'_> {
    /// The finding, given all anomalies.
    pub(crate) fn with(self, anomalies: Vec<Anomaly>) -> Finding {
        let (validity, summary) = match self.doubt {
            _ if !anomalies.is_empty() => (Validity::Invalid, self.invalid),
            Some(doubt) => (Validity::Unknown, doubt),
            None => (Validity::Valid, self.valid),
        };
        let named = |&(name, count): &(&str, usize)| (name.to_owned(), count.into());
        Finding {
            check: self.check.to_owned(),
            validity,
            summary,
            anomalies,
            statistics: self.statistics.iter().map(named).collect(),
        }
    }
}

/// An anomaly of the object `key`, witnessed by the events with these indices.
pub(crate) fn anomaly(kind: &str, key: Option<String>, message: String, events: &[u64]) -> Anomaly {
    Anomaly {
        kind: kind.to_owned(),
        key,
        message,
        events: events.to_vec(),
        lines: Vec::new(),
    }
}
