//! Audits the traces of the bundled nodes for violations of Raft invariants, including those that
//! no client observed.

use crate::finding::check::Check;
use crate::finding::facts::{InvariantClass, TraceOutcome, TraceSummary, TraceViolation};
use crate::target::{self, Auditor, NodeSpec, replaces_raft};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use std::path::{Path, PathBuf};
use target_node::trace::audit::{FINDINGS_MAX, Invariant, TraceError, Traces, Violation};

/// The path of the trace file, relative to the node's directory.
const FILE: &str = "trace/trace.ndjson";
/// The maximum number of anomalies in the finding. One violation tends to cause others, so the
/// first ones are the informative ones.
const ANOMALIES_MAX: usize = 100;

/// Returns the flag that makes `node` write a trace. Returns `None` for a custom binary, which may
/// not support the flag, for replication modes other than Raft, and if the user passed `--trace`.
pub(super) fn flag(node: &NodeSpec<'_>) -> Option<String> {
    let has_own_trace = node.flags.iter().any(|flag| flag.starts_with("--trace"));
    let is_audited = node.binary.is_none() && !has_own_trace && !replaces_raft(node.flags);
    let path = node.data_dir.parent()?.join(FILE);
    is_audited.then(|| format!("--trace={}", path.display()))
}

/// Returns the trace directory of node `id` in the run directory `run`.
pub(super) fn directory(run: &Path, id: usize) -> PathBuf {
    run.join(format!("nodes/n{id}/trace"))
}

/// An auditor that reads the traces of all nodes incrementally.
pub(super) struct TraceAuditor {
    paths: Vec<PathBuf>,
    traces: Result<Traces, TraceError>,
    /// A second reader, created on demand, that detects violations before the run ends.
    early_reader: Option<Traces>,
}

impl TraceAuditor {
    /// Creates an auditor for all nodes in the run directory `run`.
    pub(super) fn of(run: &Path) -> Option<Self> {
        let nodes = run.join("nodes").read_dir().ok()?.flatten();
        let paths: Vec<PathBuf> = nodes.map(|node| node.path().join(FILE)).collect();
        let traces = Ok(Traces::new(paths.clone()));
        Some(Self {
            paths,
            traces,
            early_reader: None,
        })
    }
}

impl Auditor for TraceAuditor {
    fn read_on(&mut self) {
        if let Ok(traces) = &mut self.traces
            && let Err(error) = traces.read_on()
        {
            self.traces = Err(error);
        }
    }

    fn first_violation(&mut self) -> Option<String> {
        let paths = || self.paths.clone();
        let early_reader = self
            .early_reader
            .get_or_insert_with(|| Traces::at_first_sight(paths()));
        early_reader.read_on().ok()?;
        let violation = early_reader.first_violation()?;
        Some(format!("n{} {}", violation.node, violation.detail))
    }

    #[allow(deprecated, reason = "released programs call this method")]
    fn conclude(self: Box<Self>) -> Option<target::Finding> {
        crate::compat::conclude(self)
    }

    fn into_finding(self: Box<Self>) -> Option<Finding> {
        let nodes = self.paths.iter().filter(|path| path.is_file()).count();
        if nodes == 0 {
            return None;
        }
        let concluded = self.traces.and_then(Traces::conclude);
        let (validity, outcome) = match &concluded {
            Ok((_, violations, _)) => classify(violations),
            Err(error) => {
                let error = error.to_string();
                (Validity::Unknown, TraceOutcome::Unreadable { error })
            }
        };
        let (audit, violations, activity) = concluded.unwrap_or_default();
        let liveness = violations
            .iter()
            .filter(|violation| violation.invariant.is_liveness());
        let liveness_violations = liveness.count();
        let facts = TraceSummary {
            nodes,
            elections: audit.leaders,
            applied: audit.applied,
            safety_violations: violations.len() - liveness_violations,
            liveness_violations,
            outcome,
        };
        let statistics = [
            ("safety_violations", facts.safety_violations as u64),
            ("lines", audit.records),
            ("elections", audit.leaders),
            ("starts", audit.lives),
            ("applied", audit.applied),
            ("promises", audit.promises),
            ("commits", audit.commits),
            ("snapshots", activity.snapshots),
            ("snapshots_installed", activity.snapshots_installed),
            ("starts_from_snapshot", activity.starts_from_snapshot),
            ("member_changes", activity.member_changes),
            (
                "log_turns",
                self.paths
                    .iter()
                    .filter_map(|path| log_rotations(path))
                    .sum(),
            ),
        ];
        let statistics = statistics.map(|(name, count)| (name.to_owned(), count.into()));
        let mut finding = Check::Trace.finding(validity, &facts);
        finding.statistics = statistics.into();
        // If records are missing, they could explain any violation after them.
        if validity == Validity::Invalid {
            finding.anomalies = violations.iter().take(ANOMALIES_MAX).map(anomaly).collect();
        }
        Some(finding)
    }
}

/// Returns the number of log rotations of the node that wrote `trace`. Log files are numbered from
/// 1.
fn log_rotations(trace: &Path) -> Option<u64> {
    let files = trace.ancestors().nth(2)?.join("data/wal").read_dir().ok()?;
    let numbers = files.flatten().filter_map(|file| {
        u64::from_str_radix(file.file_name().to_str()?.strip_suffix(".wal")?, 16).ok()
    });
    numbers.max()?.checked_sub(1)
}

/// Returns the result of an audit that found `violations`.
fn classify(violations: &[Violation]) -> (Validity, TraceOutcome) {
    let is_gap = |violation: &&Violation| violation.invariant == Invariant::Complete;
    if let Some(gap) = violations.iter().find(is_gap).map(describe) {
        return (Validity::Unknown, TraceOutcome::Incomplete { gap });
    }
    let truncated = violations.len() == FINDINGS_MAX;
    match violations.first().map(describe) {
        None => (Validity::Valid, TraceOutcome::Clean),
        Some(first) => (
            Validity::Invalid,
            TraceOutcome::Violated { first, truncated },
        ),
    }
}

fn describe(violation: &Violation) -> TraceViolation {
    let (incarnation, line) = violation.at;
    TraceViolation {
        node: format!("n{}", violation.node),
        invariant: violation.invariant.name(),
        class: if violation.invariant.is_liveness() {
            InvariantClass::Liveness
        } else {
            InvariantClass::Safety
        },
        incarnation,
        line,
        detail: violation.detail.clone(),
    }
}

fn anomaly(violation: &Violation) -> Anomaly {
    let facts = describe(violation);
    let mut anomaly = Anomaly::new(facts.invariant, &facts).with_key(facts.node.clone());
    anomaly.nodes = vec![facts.node];
    anomaly
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fuzz::fuzz;
    use std::fs;
    use target_node::trace::Record;

    /// The beginning of a follower's trace.
    const TRACE: &str = include_str!("../../tests/fuzz/trace.ndjson");

    #[test]
    fn fuzzed_traces_are_audited_without_panicking() {
        let run = tempfile::tempdir().unwrap();
        fs::create_dir_all(directory(run.path(), 2)).unwrap();
        fuzz("traces", [TRACE.to_owned()], move |text| {
            fs::write(run.path().join("nodes/n2").join(FILE), text).unwrap();
            let auditor = Box::new(TraceAuditor::of(run.path()).unwrap());
            let finding = auditor.into_finding().unwrap();
            assert!(finding.details["type"].is_string());
            for line in text.lines() {
                if let Ok(record) = serde_json::from_str::<Record>(line) {
                    let again = serde_json::to_string(&record).unwrap();
                    assert_eq!(serde_json::from_str::<Record>(&again).unwrap(), record);
                }
            }
            finding.validity != Validity::Unknown
        });
    }
}
