//! What the traces of all nodes prove once a run is over: mistakes that no client had to see.

use crate::target::{Auditor, NodeSpec};
use ordeal_checker::verdict::{Anomaly, Finding, Validity};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use target_node::trace::audit::{Audit, FINDINGS_MAX, Invariant, TraceError, Traces, Violation};

/// Where a node writes its trace, in a folder of its own beside its data.
const FILE: &str = "trace/trace.ndjson";
/// Who breaks one rule breaks others by it: the first ones tell why.
const TOLD_MAX: usize = 100;

/// The flag that makes a node write its trace. Other programs may not know it, and only Raft has
/// rules to be judged by.
pub(super) fn flag(node: &NodeSpec<'_>) -> Option<String> {
    let is_other = |flag: &String| {
        flag.starts_with("--trace") || flag.starts_with("--replication") && !flag.ends_with("=raft")
    };
    let is_judged = node.binary.is_none() && !node.flags.iter().any(is_other);
    let path = node.data_dir.parent()?.join(FILE);
    is_judged.then(|| format!("--trace={}", path.display()))
}

/// The folder for the trace of that node, in the folder of a run.
pub(super) fn folder(run: &Path, id: usize) -> PathBuf {
    run.join(format!("nodes/n{id}/trace"))
}

/// Audits the traces of all nodes, while these write them.
pub(super) struct TraceAuditor {
    paths: Vec<PathBuf>,
    traces: Result<Traces, TraceError>,
    /// Where somebody wants to know before the end.
    glance: Option<Traces>,
}

impl TraceAuditor {
    /// Of the nodes that have a folder for their trace in that of a run.
    pub(super) fn of(run: &Path) -> Option<Self> {
        let nodes = run.join("nodes").read_dir().ok()?.flatten();
        let paths: Vec<PathBuf> = nodes.map(|node| node.path().join(FILE)).collect();
        let traces = Ok(Traces::new(paths.clone()));
        Some(Self {
            paths,
            traces,
            glance: None,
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
        let glance = self
            .glance
            .get_or_insert_with(|| Traces::at_first_sight(paths()));
        glance.read_on().ok()?;
        let found = glance.first_violation()?;
        Some(format!("n{} {}", found.node, found.detail))
    }

    fn conclude(self: Box<Self>) -> Option<Finding> {
        let nodes = self.paths.iter().filter(|path| path.is_file()).count();
        if nodes == 0 {
            return None;
        }
        let concluded = self.traces.and_then(Traces::conclude);
        let judged = match &concluded {
            Ok((audit, violations, _)) => judged(audit, violations, nodes),
            Err(error) => Err(error.to_string()),
        };
        let (audit, violations, activity) = concluded.unwrap_or_default();
        let (validity, summary) = judged.unwrap_or_else(|why| (Validity::Unknown, why));
        // What is missing could explain whatever comes after it.
        let told = violations.iter().filter(|_| validity == Validity::Invalid);
        let anomalies = told.take(TOLD_MAX).map(anomaly).collect();
        let of_safety = violations.iter().filter(|one| !one.invariant.is_liveness());
        let figures = [
            ("safety_violations", of_safety.count() as u64),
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
                self.paths.iter().filter_map(|path| log_turns(path)).sum(),
            ),
        ];
        let figures = figures.map(|(name, count)| (name.to_owned(), count.into()));
        Some(Finding {
            check: "trace".into(),
            validity,
            summary,
            anomalies,
            statistics: BTreeMap::from(figures),
        })
    }
}

/// How often the node of this trace went on in a new file of its log: they are numbered from 1.
fn log_turns(trace: &Path) -> Option<u64> {
    let files = trace.ancestors().nth(2)?.join("data/wal").read_dir().ok()?;
    let numbers = files.flatten().filter_map(|file| {
        u64::from_str_radix(file.file_name().to_str()?.strip_suffix(".wal")?, 16).ok()
    });
    numbers.max()?.checked_sub(1)
}

/// What the traces prove, or why they prove nothing.
fn judged(
    audit: &Audit,
    violations: &[Violation],
    nodes: usize,
) -> Result<(Validity, String), String> {
    let mut gaps = violations.iter();
    if let Some(gap) = gaps.find(|found| found.invariant == Invariant::Complete) {
        return Err(format!(
            "the trace of n{} is not whole: {}",
            gap.node, gap.detail
        ));
    }
    let Audit {
        leaders, applied, ..
    } = *audit;
    Ok(match violations.first() {
        None => {
            let what = format!("{leaders} elections and {applied} applied entries");
            let summary = format!("{what} of {nodes} nodes break no rule of Raft");
            (Validity::Valid, summary)
        }
        Some(first) => {
            let count = violations.len();
            let more = match count {
                1 => String::new(),
                FINDINGS_MAX => format!(", the first of at least {FINDINGS_MAX} such findings"),
                _ => format!(", the first of {count} such findings"),
            };
            let summary = format!("n{} {}{more}", first.node, first.detail);
            (Validity::Invalid, summary)
        }
    })
}

fn anomaly(found: &Violation) -> Anomaly {
    let Violation {
        invariant,
        node,
        at: (life, line),
        detail,
        ..
    } = found;
    Anomaly {
        kind: invariant.name().to_owned(),
        key: Some(format!("n{node}")),
        message: format!("n{node} {detail} (line {line} of the trace of its life {life})"),
        events: Vec::new(),
        lines: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::fuzz;
    use std::fs;
    use target_node::trace::Record;

    /// Of the first moments of a follower.
    const TRACE: &str = include_str!("../../fuzz/trace.ndjson");

    #[test]
    fn traces_fuzzed() {
        let run = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder(run.path(), 2)).unwrap();
        fuzz("traces", [TRACE.to_owned()], move |text| {
            fs::write(run.path().join("nodes/n2").join(FILE), text).unwrap();
            let auditor = Box::new(TraceAuditor::of(run.path()).unwrap());
            let finding = auditor.conclude().unwrap();
            assert!(!finding.summary.is_empty());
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
