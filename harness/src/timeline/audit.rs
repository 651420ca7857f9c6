//! The result of checking the nodes' protocol events, which happened during the run.

use crate::evidence::RunRecord;
use ordeal_checker::finding::Finding;

/// The result of the invariants, or of the target's own auditor.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    /// It is `None` if the nodes report no events.
    pub(crate) finding: Option<Finding>,
    /// The number of further violations that certainly result from data which a fault destroyed.
    pub(crate) explained_by_damage: usize,
    /// The number of those for which the events leave that open.
    pub(crate) perhaps_from_damage: usize,
}

impl Audit {
    pub(super) fn of(record: &RunRecord) -> Self {
        let listed_under = |key| {
            let invariants = record.trace.as_ref()?.details[key].as_array()?;
            Some(invariants.len())
        };
        // A target's own auditor cannot trace damage, so its violation is void if there was any.
        let void_audits = usize::from(record.has_void_audit);

        Audit {
            finding: record.trace.clone(),
            explained_by_damage: listed_under("excused").unwrap_or(0) + void_audits,
            perhaps_from_damage: listed_under("in_doubt").unwrap_or(0),
        }
    }

    /// Returns how often the events show something, such as `snapshots_installed`.
    pub(crate) fn count(&self, name: &str) -> Option<u64> {
        self.finding.as_ref()?.statistics.get(name)?.as_u64()
    }
}
