//! Reports a possible cause of missing writes or of a crash: data that a failed fsync left only in
//! the page cache.
//!
//! Example: an fsync of n2 fails at 5 s, and n2 carries on. Its data is readable but not on disk,
//! so the power loss at 9 s destroys a write that was acknowledged at 7 s.

use crate::failure::Failure;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::check::Check;
use crate::finding::facts::{CacheLoss, FailedFsyncs, LostFiles};
use crate::timeline::{Fault, Interval, NodeExit};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, Time};
use ordeal_nemesis::internal::ActionSpec;
use ordeal_nemesis::{DiskFaultKind, Node};
use ordeal_workloads::catalogue::kind_of;
use ordeal_workloads::pairing::{Operation, Pairing};
use ordeal_workloads::{Axis, Kind};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time after a restart in which a node is expected to notice that it lost data.
const NOTICED_WITHIN: Duration = Duration::from_secs(10);

/// Returns a finding if the `findings` of `axis` show that a write is missing which was
/// acknowledged between a node's failed fsync and its power loss.
///
/// `history` is called only if there is a violation and such a power loss.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn finding<'a, I: Iterator<Item = Result<Event, Failure>>>(
    axis: Axis,
    findings: impl IntoIterator<Item = &'a Finding>,
    faults: &[Fault],
    history: impl FnOnce() -> Result<I, Failure>,
) -> Result<Option<Finding>, Failure> {
    let invalid = findings
        .into_iter()
        .filter(|finding| finding.validity == Validity::Invalid);
    // The indexes of the invocations that may be, or may reveal, a missing write.
    let mut suspects = BTreeSet::<u64>::new();
    for anomaly in invalid.flat_map(|finding| &finding.anomalies) {
        if axis == Axis::Durability {
            // A lost write is invoked before the operations that show its loss.
            suspects.extend(anomaly.events.iter().min());
        } else if AnomalyKind::named(&anomaly.kind) == AnomalyKind::NotLinearizable {
            suspects.extend(&anomaly.events);
        }
    }

    let candidates = cache_losses(faults);
    if suspects.is_empty() || candidates.is_empty() {
        return Ok(None);
    }

    let missing = missing_writes(axis, &suspects, history()?)?;
    // A power loss can explain a write that was acknowledged between the failed fsync and the power
    // loss, unless a read had already missed that write by then.
    let involved = candidates.into_iter().filter(|(_, at_risk)| {
        let is_involved = |write: &MissingWrite| {
            at_risk.contains(write.acknowledged)
                && write.noticed.is_none_or(|noticed| noticed > at_risk.last())
        };
        missing.iter().any(is_involved)
    });
    let losses: Vec<CacheLoss> = involved.map(|(loss, _)| loss).collect();
    Ok((!losses.is_empty())
        .then(|| Check::FailedFsyncs.finding(Validity::Invalid, &FailedFsyncs { losses })))
}

/// Returns a finding if one of `crashes` closely followed a power loss that destroyed data on a
/// node on which an fsync had failed. This finding only suggests a cause, and so is valid: another
/// finding reports the crash itself.
pub(super) fn crash_finding(
    crashes: &[&NodeExit],
    faults: &[Fault],
    lost_files: &[LostFiles],
) -> Option<Finding> {
    let mut losses = Vec::new();
    for (loss, _) in cache_losses(faults) {
        let mut lost = lost_files.iter();
        if !lost.any(|lost| (lost.fault, lost.node) == (loss.power_loss_fault, loss.node)) {
            continue; // The power loss destroyed nothing on this node.
        }

        let power_loss = faults.iter().find(|it| it.id == loss.power_loss_fault);
        let restart = power_loss?.held?.extended(NOTICED_WITHIN);
        let mut own_crashes = crashes.iter().filter(|it| it.process.node == loss.node);
        if own_crashes.any(|crash| restart.contains(crash.time)) {
            losses.push(loss);
        }
    }
    (!losses.is_empty())
        .then(|| Check::FailedFsyncs.finding(Validity::Valid, &FailedFsyncs { losses }))
}

/// An acknowledged write that a later read does not reflect.
struct MissingWrite {
    acknowledged: Time,
    /// The completion time of that read, or `None` for a final read.
    noticed: Option<Time>,
}

/// An acknowledged write of a register.
struct RegisterWrite {
    value: i64,
    invoked: Time,
    acknowledged: Time,
}

/// Returns the missing writes. For durability, `suspects` are the invocations of those writes. For
/// consistency, they include the reads that may have found a register at an older value.
fn missing_writes(
    axis: Axis,
    suspects: &BTreeSet<u64>,
    history: impl Iterator<Item = Result<Event, Failure>>,
) -> Result<Vec<MissingWrite>, Failure> {
    let mut pairing = Pairing::default();
    let mut missing = Vec::new();
    let mut registers: BTreeMap<Option<u64>, Vec<RegisterWrite>> = BTreeMap::new();
    for event in history {
        let Some(operation) = pairing.observe(event?) else {
            continue;
        };
        let (invocation, Some(completion)) = (&operation.invocation, operation.success()) else {
            continue;
        };

        let is_suspect = suspects.contains(&invocation.index);
        if axis == Axis::Durability {
            let is_write = kind_of(&invocation.f, &invocation.value) == Kind::Write;
            if is_suspect && is_write {
                missing.push(MissingWrite {
                    acknowledged: completion.time,
                    noticed: None,
                });
            }
            continue;
        }

        // For consistency, collect the writes of each register, to compare suspect reads with.
        let key = invocation.key.as_ref().and_then(serde_json::Value::as_u64);
        let writes = registers.entry(key).or_default();
        if invocation.f == "read" && is_suspect {
            missing.extend(reverted_write(&operation, writes));
        }

        let written = match invocation.f.as_str() {
            "write" => invocation.value.as_i64(),
            // The argument of a compare-and-set is `[expected, new]`.
            "cas" if completion.value == true => invocation.value[1].as_i64(),
            _ => None,
        };
        writes.extend(written.map(|value| RegisterWrite {
            value,
            invoked: invocation.time,
            acknowledged: completion.time,
        }));
    }
    Ok(missing)
}

/// Returns the last of `writes` that was acknowledged before `read` began, if `read` returned an
/// older value. `writes` are in order of acknowledgement.
fn reverted_write(read: &Operation, writes: &[RegisterWrite]) -> Option<MissingWrite> {
    let result = read.success()?;
    let last = writes
        .iter()
        .rfind(|write| write.acknowledged < read.invoked())?;
    let source = writes.iter().rfind(|write| result.value == write.value);
    // The value is older if it is the initial nil, or if its write ended before `last` began.
    let is_older =
        result.value.is_null() || source.is_some_and(|source| source.acknowledged < last.invoked);
    is_older.then_some(MissingWrite {
        acknowledged: last.acknowledged,
        noticed: Some(result.time),
    })
}

/// Pairs each node on which an fsync failed with its next power loss, and returns the period
/// between the starts of the two faults.
fn cache_losses(faults: &[Fault]) -> Vec<(CacheLoss, Interval)> {
    let mut losses = Vec::new();
    for failure in faults.iter().filter(|fault| is_fsync_error(fault)) {
        let Some(start) = failure.start() else {
            continue;
        };
        for node in BTreeSet::from_iter(failure.exposed.iter().map(|process| process.node)) {
            if let Some((power_loss, end)) = next_power_loss(faults, node, start) {
                let loss = CacheLoss {
                    node,
                    fsync_fault: failure.id,
                    power_loss_fault: power_loss.id,
                };
                losses.push((loss, Interval::new(start, end)));
            }
        }
    }
    losses
}

fn is_fsync_error(fault: &Fault) -> bool {
    matches!(&fault.spec.action, ActionSpec::Disk(it) if it.ailment == DiskFaultKind::FsyncError)
}

/// Returns the first power loss of `node` after `time`, and its start.
fn next_power_loss(faults: &[Fault], node: Node, time: Time) -> Option<(&Fault, Time)> {
    let started = faults.iter().filter_map(|it| Some((it, it.start()?)));
    let later = started.filter(|(fault, start)| {
        matches!(fault.spec.action, ActionSpec::PowerLoss(_))
            && fault.nodes.contains(&node)
            && *start > time
    });
    later.min_by_key(|(_, start)| *start)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse;
    use ordeal_checker::finding::Anomaly;
    use serde_json::{Value, json};

    fn record(id: u32, at: u64, fault: &str) -> Fault {
        let mut record = crate::tests::record(fault, (at, at + 1));
        record.planned.id = id;
        record.met_by = vec![(Node(2), 7)];
        Fault::of(&record)
    }

    /// Returns the hint for a history that writes 1 at time 10 and 2 at time 20, and reads `seen`
    /// at time 30. The anomaly consists of the last two operations.
    fn hint(axis: Axis, kind: &str, seen: Value, (fsync, outage): (u64, u64)) -> Option<Finding> {
        let operations = [("write", json!(1)), ("write", json!(2)), ("read", seen)];
        let events = (0_u64..).zip(operations).flat_map(|(number, (f, value))| {
            [(0, "invoke"), (1, "ok")].map(|(step, kind)| {
                let index = 2 * number + step;
                let time = 10 * (number + 1) + step;
                let event = json!({
                    "index": index, "process": 0, "type": kind, "f": f, "key": 3, "value": value,
                    "time": time,
                });
                Ok(serde_json::from_value(event).unwrap())
            })
        });
        let mut violation = Finding::new("check", Validity::Invalid, &"");
        violation.anomalies = vec![Anomaly::new(kind, &"").with_events([4, 2])];
        let faults = [
            record(1, fsync, "disk n2: fsync-error"),
            record(2, outage, "power-loss n2"),
        ];
        finding(axis, &[violation], &faults, || Ok(events)).unwrap()
    }

    #[test]
    fn hint_needs_a_write_lost_between_the_faults() {
        let lost = |faults| hint(Axis::Durability, "lost_write", json!(1), faults);
        let losses = json!([{ "node": "n2", "fsync_fault": 1, "power_loss_fault": 2 }]);
        assert_eq!(lost((15, 25)).unwrap().details["losses"], losses);
        for faults in [(5, 15), (23, 25), (25, 15)] {
            assert_eq!(lost(faults), None, "{faults:?}");
        }
    }

    #[test]
    fn crash_must_follow_a_loss_of_data_on_its_node() {
        let faults = [
            record(1, 10, "disk n2: fsync-error"),
            record(2, 20, "power-loss n2"),
        ];
        let lost = [parse(json!({ "fault": 2, "node": "n2", "files": ["wal"] }))];
        let has_hint = |node, time: u64, lost: &[LostFiles]| {
            let death =
                json!({ "time": time, "node": Node(node), "pid": 8, "status": "", "log_tail": [] });
            crash_finding(&[&parse(death)], &faults, lost).is_some()
        };
        assert!(has_hint(2, 25, &lost));
        assert!(!has_hint(2, 25, &[]), "the power loss destroyed nothing");
        assert!(!has_hint(3, 25, &lost), "another node crashed");
        assert!(!has_hint(2, 15, &lost), "the crash came first");
        assert!(!has_hint(2, 20 * crate::tests::SECOND, &lost));
    }

    #[test]
    fn register_must_revert_after_the_power_loss() {
        let read = |seen, faults| hint(Axis::Consistency, "nonlinearizable", seen, faults);
        assert!(read(json!(1), (15, 25)).is_some());
        assert!(read(Value::Null, (15, 25)).is_some());
        assert_eq!(read(json!(7), (15, 25)), None, "no client wrote 7");
        assert_eq!(read(json!(1), (15, 35)), None, "the read came first");
        assert_eq!(read(Value::Null, (5, 15)), None, "2 was written afterwards");
        assert_eq!(hint(Axis::Consistency, "G1c", json!(1), (15, 25)), None);
    }
}
