//! Names the files that power losses changed, if the violation can involve a disk.

use crate::facts::LostFiles;
use crate::verdict::Verdict;
use ordeal_checker::verdict::Validity;

/// The number of power losses that are listed. `verdict.json` has all of them.
const LOSSES_MAX: usize = 3;
/// The number of files that are listed per power loss.
const FILES_MAX: usize = 4;

/// Returns the power losses that may be involved, latest first: all of them if writes are missing,
/// and otherwise the last one of each node that did not recover.
fn involved(verdict: &Verdict) -> Vec<&LostFiles> {
    let mut consistency = verdict.consistency.findings.iter();
    let has_missing_writes = verdict.durability.validity == Validity::Invalid
        || consistency.any(|finding| finding.check == "failed_fsyncs");
    let progress = verdict.progress.findings.iter();
    let failed = progress.filter(|finding| finding.validity == Validity::Invalid);
    let anomalies = failed.flat_map(|finding| &finding.anomalies);
    let mut stuck: Vec<&String> = anomalies.flat_map(|anomaly| &anomaly.nodes).collect();
    let is_involved = |loss: &&LostFiles| {
        let (before, node) = (stuck.len(), loss.node.to_string());
        stuck.retain(|other| **other != node);
        has_missing_writes || stuck.len() < before
    };
    verdict
        .lost_files
        .iter()
        .rev()
        .filter(is_involved)
        .collect()
}

/// Lists the files: `n2 (fault 4): wal/0.wal, snap/db`. Returns `None` if none is involved.
pub(super) fn lost_files(verdict: &Verdict) -> Option<String> {
    let losses = involved(verdict);
    let describe = |LostFiles { fault, node, files }: &LostFiles| {
        let listed = files[..files.len().min(FILES_MAX)].join(", ");
        match files.len().saturating_sub(FILES_MAX) {
            0 => format!("{node} (fault {fault}): {listed}"),
            more => format!("{node} (fault {fault}): {listed} and {more} more"),
        }
    };
    let mut parts: Vec<String> = losses
        .iter()
        .take(LOSSES_MAX)
        .copied()
        .map(describe)
        .collect();
    if losses.len() > LOSSES_MAX {
        parts.push("others in verdict.json".to_owned());
    }
    if verdict.sync_ignored {
        let warning = "sync(2) and syncfs(2) could not be intercepted and had no effect, so \
                       confirm this with `ordeal replay --disk ext4`";
        parts.push(warning.to_owned());
    }
    (!losses.is_empty()).then(|| parts.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;
    use crate::verdict::AxisVerdict;
    use ordeal_checker::finding::{Anomaly, Finding};
    use ordeal_nemesis::Node;

    #[test]
    fn only_involved_power_losses_are_named() {
        let mut verdict = Sample::violated().verdict;
        let loss = |fault, node| LostFiles {
            fault,
            node: Node(node),
            files: (0..fault).map(|file| format!("wal/{file}")).collect(),
        };
        verdict.lost_files = vec![loss(1, 1), loss(2, 2), loss(3, 1), loss(5, 3)];
        verdict.durability.validity = Validity::Valid;
        assert_eq!(lost_files(&verdict), None, "a stale read involves no disk");

        let mut crash = Finding::new("deaths", Validity::Invalid, &"");
        crash.anomalies = vec![Anomaly::new("unplanned_death", &"")];
        crash.anomalies[0].nodes = vec!["n1".into()];
        verdict.progress = AxisVerdict::of(vec![crash]);
        assert_eq!(involved(&verdict), [&loss(3, 1)]);

        (verdict.durability.validity, verdict.sync_ignored) = (Validity::Invalid, true);
        insta::assert_snapshot!(lost_files(&verdict).unwrap());
    }
}
