//! Builds the [`Finding`] of a check that this crate implements itself.

use crate::facts::{Inconclusive, Summary};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use std::collections::BTreeSet;

/// The outcome of a check. It is invalid if there are anomalies, otherwise unknown if it is
/// inconclusive, and otherwise valid.
pub(crate) struct Conclusion<'a> {
    /// The name of the check.
    pub(crate) check: &'a str,
    pub(crate) summary: Summary,
    pub(crate) inconclusive: Option<Inconclusive>,
    pub(crate) anomalies: Vec<Anomaly>,
    pub(crate) statistics: &'a [(&'a str, usize)],
}

impl Conclusion<'_> {
    /// Returns the finding, without counts.
    pub(crate) fn into_finding(self) -> Finding {
        let mut finding = match &self.inconclusive {
            _ if !self.anomalies.is_empty() => {
                Finding::new(self.check, Validity::Invalid, &self.summary)
            }
            Some(reason) => Finding::new(self.check, Validity::Unknown, reason),
            None => Finding::new(self.check, Validity::Valid, &self.summary),
        };
        let entry = |&(name, count): &(&str, usize)| (name.to_owned(), count.into());
        finding.statistics = self.statistics.iter().map(entry).collect();
        finding.anomalies = self.anomalies;
        finding
    }

    /// Returns the finding of a durability check that examined `acknowledged` writes and proved
    /// that `lost` of them are lost.
    pub(crate) fn into_durability_finding(self, acknowledged: usize, lost: usize) -> Finding {
        let mut finding = self.into_finding();
        finding.property = Some("durability".to_owned());
        finding.counts.acknowledged = Some(acknowledged as u64);
        finding.counts.lost = Some(lost as u64);
        finding
    }
}

/// Returns the number of distinct writes that the anomalies of `kind` are about. Each anomaly lists
/// its write as its first event, and several anomalies may share one write.
pub(crate) fn count_writes(anomalies: &[Anomaly], kind: &str) -> usize {
    let of_kind = anomalies.iter().filter(|anomaly| anomaly.kind == kind);
    let writes = of_kind.filter_map(|anomaly| anomaly.events.first());
    writes.collect::<BTreeSet<_>>().len()
}
