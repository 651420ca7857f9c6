//! Adds the measurements of a Maelstrom test to its verdict.

use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::maelstrom::{MESSAGES_FILE, Measurements, MessageCounts};
use crate::store::confined;
use crate::verdict::{AxisVerdict, Verdict};
use ordeal_nemesis::Node;
use ordeal_workloads::pairing::Pairing;

/// Adds the findings on availability, messages and stability, if the plan is a Maelstrom test.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn add_findings(verdict: &mut Verdict, evidence: &Evidence) -> Result<(), Failure> {
    let Some(settings) = &evidence.plan.maelstrom else {
        return Ok(());
    };
    let (mut measurements, mut pairing) = (Measurements::new(settings), Pairing::default());
    for event in evidence.history.events()? {
        if let Some(operation) = pairing.observe(event?) {
            measurements.record(&operation);
        }
    }
    let mut progress = std::mem::take(&mut verdict.progress.findings);
    progress.extend(measurements.availability(!evidence.record.faults.is_empty()));
    verdict.progress = AxisVerdict::of(progress);
    let counts = |node: Node| -> Option<MessageCounts> {
        let name = format!("nodes/{node}/{MESSAGES_FILE}");
        let path = confined::inside(evidence.history.directory(), name).ok()?;
        serde_json::from_slice(&confined::read(&path).ok()?).ok()
    };
    // The sum over only some nodes would be misleading.
    let counts: Option<Vec<_>> = Node::first(evidence.plan.nodes).map(counts).collect();
    let coverage = &mut verdict.coverage.findings;
    coverage.extend(measurements.messages(counts.unwrap_or_default()));
    coverage.extend(measurements.stability());
    Ok(())
}
