//! Checks registers whose reads are answered from one node's copy.
//!
//! Such a read may return any older value, or none: its node may lag or replay its log, and the
//! client may have changed nodes. It must still return a value that a write may have stored. The
//! reads that do are hidden from the register's checker, which holds everything else to its level:
//! writes, compare-and-sets, final reads, and the reads that no write explains.

use crate::check::{CheckResult, Checker, HistoryError};
use crate::operation::Key;
use crate::validation::register_op;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Details;
use ordeal_checker::history::{Event, EventKind, Process};
use ordeal_checker::model::RegisterOp;
use ordeal_checker::render::counted;
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

/// A checker of registers that permits stale reads before the final phase.
pub(super) struct LocalReads {
    checker: Box<dyn Checker>,
    pending: BTreeMap<Process, (Key, RegisterOp)>,
    /// The writes of each value to each key.
    writes: BTreeMap<(Key, i64), Writes>,
    /// The events that `checker` has yet to see. A read may return the value of a write that has
    /// not completed, and then holds back the history until it is known whether that write fails.
    held: VecDeque<HeldEvent>,
    /// The number of reads that were checked here, and hidden from `checker`.
    hidden: u64,
}

/// The `details` of a finding for which no read but the local ones succeeded.
#[derive(Serialize)]
struct OnlyLocalReads {
    local_reads: u64,
}

impl fmt::Display for OnlyLocalReads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reads = counted(self.local_reads, "local read");
        write!(
            f,
            "{reads} returned a permitted value, but no final read succeeded"
        )
    }
}

#[derive(Clone, Copy, Default)]
struct Writes {
    pending: u32,
    /// Whether one has succeeded or ended as indeterminate.
    may_have_effect: bool,
}

struct HeldEvent {
    line: usize,
    event: Event,
    read: Option<LocalRead>,
}

/// The result of a local read, unless it is a value that no earlier invocation wrote.
#[derive(Clone, Copy)]
enum LocalRead {
    Absent,
    Of(Key, i64),
}

impl LocalReads {
    pub(super) fn new(checker: Box<dyn Checker>) -> Self {
        LocalReads {
            checker,
            pending: BTreeMap::new(),
            writes: BTreeMap::new(),
            held: VecDeque::new(),
            hidden: 0,
        }
    }

    fn begin(&mut self, invocation: &Event) -> Result<(), HistoryError> {
        let (key, op) = register_op(invocation)?;
        if let Some(value) = written_value(&op) {
            self.writes.entry((key, value)).or_default().pending += 1;
        }

        let is_final = invocation.phase.as_deref() == Some("final");
        if !(is_final && matches!(op, RegisterOp::Read)) {
            self.pending.insert(invocation.process, (key, op));
        }
        Ok(())
    }

    /// Records the outcome of a write, or returns the result of a local read.
    fn complete(&mut self, completion: &Event) -> Option<LocalRead> {
        let (key, op) = self.pending.remove(&completion.process)?;
        if let Some(value) = written_value(&op) {
            let is_refused = completion.kind == EventKind::Ok
                && matches!(op, RegisterOp::Cas { .. })
                && completion.value == Value::Bool(false);
            let writes = self.writes.get_mut(&(key, value))?;
            writes.pending -= 1;
            writes.may_have_effect |= completion.kind != EventKind::Fail && !is_refused;
            return None;
        }

        if !matches!(op, RegisterOp::Read) || completion.kind != EventKind::Ok {
            return None;
        }
        if completion.value.is_null() {
            return Some(LocalRead::Absent);
        }
        let value = completion.value.as_i64()?;
        let is_sent = self.writes.contains_key(&(key, value));
        is_sent.then_some(LocalRead::Of(key, value))
    }

    /// Returns whether a write explains `read`, or `None` if that depends on a pending write.
    fn is_explained(&self, read: LocalRead) -> Option<bool> {
        let LocalRead::Of(key, value) = read else {
            return Some(true);
        };
        let writes = self.writes[&(key, value)];
        (writes.may_have_effect || writes.pending == 0).then_some(writes.may_have_effect)
    }

    /// Passes on the held events, up to the first read that depends on a pending write. At the end
    /// of the history, pending writes are indeterminate, and so explain their reads.
    fn release(&mut self, is_end: bool) -> Result<(), HistoryError> {
        while let Some(mut held) = self.held.pop_front() {
            let is_hidden = match held.read.map(|read| self.is_explained(read)) {
                None => false,
                Some(Some(is_explained)) => is_explained,
                Some(None) if is_end => true,
                Some(None) => {
                    self.held.push_front(held);
                    break;
                }
            };

            // A failed read constrains nothing.
            if is_hidden {
                self.hidden += 1;
                held.event.kind = EventKind::Fail;
                held.event.value = Value::Null;
            }
            self.checker.observe(held.line, &held.event)?;
        }
        Ok(())
    }
}

fn written_value(op: &RegisterOp) -> Option<i64> {
    match op {
        RegisterOp::Write(value) | RegisterOp::Cas { new: value, .. } => Some(*value),
        _ => None,
    }
}

impl Checker for LocalReads {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        let read = if event.kind == EventKind::Invoke {
            self.begin(event)?;
            None
        } else {
            self.complete(event)
        };

        let event = event.clone();
        self.held.push_back(HeldEvent { line, event, read });
        self.release(false)
    }

    fn finish(mut self: Box<Self>, budget: &Budget) -> CheckResult {
        // A malformed event cannot be reported from here. The register's durability check reads the
        // same events, and rejects it.
        let _ = self.release(true);

        let mut result = self.checker.finish(budget);
        if let Some(property) = &mut result.finding.property {
            property.push_str(" with local reads");
        }

        // The checker has taken the hidden reads for failures, which its finding must not repeat.
        let (finding, local_reads) = (&mut result.finding, self.hidden);
        if let Some(operations) = &mut finding.counts.operations {
            *operations += local_reads;
        }
        let reason = finding.details.fields()["type"].as_str();
        let lacks_results = matches!(reason, Some("unanswered_reads" | "no_completed_operations"));
        if lacks_results && local_reads > 0 {
            finding.details = Details::new(&OnlyLocalReads { local_reads });
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{DEFAULT_BUDGET, run};
    use crate::register::consistency;
    use crate::samples::script;
    use ordeal_checker::finding::Validity::{self, Invalid, Valid};

    fn check(events: &[Event]) -> Validity {
        let checker = Box::new(LocalReads::new(consistency(None)));
        let result = run(checker, events, &DEFAULT_BUDGET).unwrap();
        result.finding.validity
    }

    #[test]
    fn only_stale_reads_before_the_final_phase_are_permitted() {
        for (rest, expected) in [
            (
                "1 read k1 → 2; 1 read k1 → 1; 1 read k1; 1 read k1 final → 2",
                Valid,
            ),
            ("2 write k1 3 ?; 1 read k1 → 3; 1 read k1 final → 2", Valid),
            ("1 read k1 → 7", Invalid),
            ("1 read k2 → 1", Invalid),
            ("1 read k1 → 3; 1 write k1 3", Invalid),
            ("1 cas k1 [9,3] → false; 1 read k1 → 3", Invalid),
            ("1 cas k1 [1,3] → true", Invalid),
            ("1 cas k1 [2,3] → false", Invalid),
            ("1 read k1 final → 1", Invalid),
        ] {
            let events = script(&format!("1 write k1 1; 1 write k1 2; {rest}"));
            assert_eq!(check(&events), expected, "{rest}");
        }
    }

    #[test]
    fn local_reads_are_not_reported_as_failures() {
        for (text, operations) in [("1 write k1 1; 1 read k1 → 1", 2), ("1 read k1", 1)] {
            let checker = Box::new(LocalReads::new(consistency(None)));
            let finding = run(checker, &script(text), &DEFAULT_BUDGET)
                .unwrap()
                .finding;
            let summary = finding.details.to_string();
            assert!(summary.starts_with("1 local read returned"), "{summary}");
            assert_eq!(finding.counts.operations, Some(operations));
        }
    }

    #[test]
    fn read_of_a_pending_write_depends_on_its_outcome() {
        for (outcome, expected) in [
            (Some(EventKind::Ok), Valid),
            (Some(EventKind::Info), Valid),
            (None, Valid),
            (Some(EventKind::Fail), Invalid),
        ] {
            let mut events = script(
                "3 write k2 5 @1-2; 3 read k2 final @3-4 → 5; \
                 1 write k1 1 @5-9; 2 read k1 @6-7 → 1",
            );
            events.sort_by_key(|event| event.time);
            let write = events.pop().unwrap();
            events.extend(outcome.map(|kind| Event { kind, ..write }));
            assert_eq!(check(&events), expected, "{outcome:?}");
        }
    }
}
