//! Checks the history while it is being recorded, and reports the first definite violation.

use super::live::Live;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::known::{KnownEntry, side_effects};
use ordeal_checker::finding::Finding;
use ordeal_checker::history::Event;
use ordeal_workloads::check::Monitor;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use tokio::sync::SetOnce;

/// The description of the first definite violation, which tasks can wait for.
pub(crate) type FirstViolation = Arc<SetOnce<String>>;

/// Starts a thread that feeds events to `monitor`, and returns the sender for those events. The
/// thread exits at the first error or violation that is not `known`, or when the sender is dropped.
///
/// # Errors
/// If the thread cannot be started.
pub(super) fn watch(
    mut monitor: Box<dyn Monitor>,
    known: Vec<KnownEntry>,
    live: Arc<Live>,
    first_violation: FirstViolation,
) -> io::Result<Sender<Event>> {
    let (sender, events) = channel();
    let check_all = move || {
        let mut results = events.iter().map(|event| monitor.observe(&event));
        let new_violation = |result: Result<Option<Finding>, _>| {
            let new = result.map(|found| found.filter(|finding| !may_be_known(finding, &known)));
            new.transpose()
        };
        match results.find_map(new_violation) {
            None => {}
            Some(Ok(finding)) => {
                drop(first_violation.set(finding.anomalies[0].details.to_string()));
            }
            Some(Err(error)) => live.log(
                "warning",
                format!(
                    "live checking stopped; the history will be checked after the run: {error}"
                ),
            ),
        }
    };
    std::thread::Builder::new()
        .name("watch".into())
        .spawn(check_all)?;
    Ok(sender)
}

/// Returns true if the verdict may find that `known` covers all anomalies of `finding`. Only the
/// verdict diagnoses an anomaly, and so can give it a more specific kind than a monitor does.
fn may_be_known(finding: &Finding, known: &[KnownEntry]) -> bool {
    finding.anomalies.iter().all(|anomaly| {
        let kind = AnomalyKind::named(&anomaly.kind);
        let may_cover = |entry: &KnownEntry| {
            let applies_to =
                |workload| entry.workload.is_empty() || entry.workload.contains(workload);
            finding.workload.as_ref().is_none_or(applies_to)
                && may_turn_out_to_be(&kind, &entry.kind)
        };
        known.iter().any(may_cover)
    })
}

/// Returns true if an anomaly that a monitor calls `reported` may be `known` in the verdict.
fn may_turn_out_to_be(reported: &AnomalyKind, known: &AnomalyKind) -> bool {
    let is_write_anomaly =
        |kind: &AnomalyKind| kind.is_loss() || *kind == AnomalyKind::DuplicatedWrite;
    reported == known
        || side_effects(known).contains(reported)
        // Any other anomaly can be a consequence of a lost or duplicated write.
        || is_write_anomaly(known) && !is_write_anomaly(reported)
}
