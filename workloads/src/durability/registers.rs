//! Durability of registers: no final read may return a value that an acknowledged write superseded.
//!
//! ```text
//!   write 1  ├────┤ ok
//!   write 2           ├────┤ ok at 3.1 s by n2, term 4
//!   final read                    ├───┤ → 1        2 is lost: it began after 1 took effect
//! ```
//!
//! Written values are unique, so a final read identifies the write that it observed. An
//! acknowledged write that began after the observed write took effect must be ordered after it, and
//! is therefore lost. A write is known to have taken effect once it has returned or a client has
//! observed its value. A compare-and-set takes effect directly after the write of its expected
//! value.
//!
//! All acknowledged writes that began after that point are lost, not only the last one: if any had
//! survived, the register would hold its value or a later one. The check is sound but not complete;
//! the linearizability check finds the remaining violations.
//!
//! A delete is a write of nil, and if it is lost, the older value is *resurrected*. Nil is not
//! unique, so an empty register is attributed to the delete that may have taken effect last.

mod writes;

use super::{Acknowledger, Acknowledgers};
use crate::check::Checker;
use crate::facts::{
    Inconclusive, LossGroup, Object, ReadAt, RegisterAnomaly, RegisterLosses, Summary,
};
use crate::finding::Conclusion;
use crate::operation::Key;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::placeholder::Placeholders;
use crate::validation::{register_op, register_result, validated};
use crate::window::{PROBE_KEY, RESERVED_KEYS};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::model::{RegisterOp, RegisterRet};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use writes::{FinalRead, LostWrite, OvertakenWrites, RegisterWrites};

/// Creates a checker that finds acknowledged register writes that the final reads have lost.
pub(crate) fn register_durability() -> Box<dyn Checker> {
    validated(
        register_op,
        |(_, op), result| register_result(op, result).map(drop),
        paired(RegisterDurabilityChecker::default()),
    )
}

/// The writes and final reads of every register.
#[derive(Default)]
pub(crate) struct RegisterDurabilityChecker {
    acknowledgers: Acknowledgers,
    placeholders: Placeholders,
    registers: BTreeMap<Key, RegisterWrites>,
}

impl RegisterDurabilityChecker {
    /// Records `op` on the register `key`, with the timing and outcome of `operation`. `ret` is
    /// ignored unless the operation succeeded.
    pub(crate) fn record_as(
        &mut self,
        key: Key,
        op: &RegisterOp,
        ret: Option<&RegisterRet>,
        operation: &Operation,
    ) {
        if let Some(completion) = operation.success() {
            self.placeholders.observe(completion);
        }
        let register = self.registers.entry(key).or_default();
        register.record(op, ret, operation, &mut self.acknowledgers);
    }

    fn lost_write(&self, key: Key, lost: &LostWrite<'_>) -> Anomaly {
        let (write, read) = ((&lost.acknowledgement).into(), lost.read.into());
        let restore = |seen: i64| self.placeholders.restore(&seen.into());
        let observed = lost.read.seen.map(restore);
        let anomaly = match lost.value {
            Some(value) => {
                let facts = RegisterAnomaly::LostWrite {
                    key: key.0,
                    value,
                    write,
                    read,
                    observed,
                    nodes_with_value: self.registers[&key].nodes_with(value),
                };
                Anomaly::new("lost_write", &facts)
            }
            None => {
                let facts = RegisterAnomaly::Resurrected {
                    key: key.0,
                    write,
                    read,
                    observed: observed.unwrap_or_default(),
                };
                Anomaly::new("resurrected", &facts)
            }
        };
        let anomaly = anomaly.with_key(key.to_string());
        anomaly.with_events([lost.acknowledgement.index, lost.read.index])
    }

    fn invented_value(&self, key: Key, read: &FinalRead, value: i64) -> Anomaly {
        let facts = RegisterAnomaly::UnexpectedValue {
            key: key.0,
            value: self.placeholders.restore(&value.into()),
            read: read.into(),
        };
        let anomaly = Anomaly::new("invented_value", &facts).with_key(key.to_string());
        anomaly.with_events([read.index])
    }

    /// Returns the anomalies of all registers, and their totals.
    fn losses(&self) -> (Vec<Anomaly>, RegisterLosses) {
        let (mut anomalies, mut losses) = (Vec::new(), RegisterLosses::default());
        let mut by_acknowledger: BTreeMap<Arc<Acknowledger>, usize> = BTreeMap::new();
        let overtaken = OvertakenWrites::of(self.registers.values());
        for (&key, register) in &self.registers {
            if register.is_tested() && !register.is_ambiguous {
                losses.registers += 1;
                losses.acknowledged += register.acknowledged;
            }
            let lost = register.lost_writes(&overtaken);
            losses.lost += lost.len();
            losses.registers_with_losses += usize::from(!lost.is_empty());
            for write in &lost {
                losses.lost_deletes += usize::from(write.value.is_none());
                *by_acknowledger
                    .entry(write.acknowledgement.by.clone())
                    .or_default() += 1;
                anomalies.push(self.lost_write(key, write));
            }
            if let Some((read, value)) = register.invented_read() {
                losses.registers_with_unexpected_values += 1;
                anomalies.push(self.invented_value(key, read, value));
            }
        }
        let groups = by_acknowledger.into_iter().map(|(by, lost)| LossGroup {
            node: by.node.as_deref().map(Into::into),
            term: by.term,
            lost,
        });
        losses.groups = groups.collect();
        losses.groups.sort_by_key(|group| Reverse(group.lost));
        (anomalies, losses)
    }

    /// Returns the reason, if any, why the absence of anomalies proves nothing. `tested` is the
    /// number of registers that could be checked.
    fn inconclusive(&self, tested: usize) -> Option<Inconclusive> {
        let (mut ambiguous, mut unread) = (0, 0);
        for (key, register) in &self.registers {
            // The final phase does not read the registers that probes use.
            let is_probe = *key == PROBE_KEY || key.0 >= RESERVED_KEYS;
            unread += usize::from(register.acknowledged > 0 && !register.is_tested() && !is_probe);
            ambiguous += usize::from(register.is_ambiguous);
        }
        let object = Object::Register;
        match (ambiguous, tested, unread) {
            (registers @ 1.., _, _) => Some(Inconclusive::RepeatedValue { registers }),
            (_, 0, _) => Some(Inconclusive::NothingRead { object }),
            (_, _, 0) => None,
            (_, _, count) => Some(Inconclusive::Unread { object, count }),
        }
    }
}

impl OperationChecker for RegisterDurabilityChecker {
    fn record(&mut self, operation: &Operation) {
        let (key, op) = register_op(&operation.invocation).expect("the event was validated");
        let ret = operation
            .success()
            .and_then(|event| register_result(&op, &event.value).ok());
        self.record_as(key, &op, ret.as_ref(), operation);
    }

    fn finding(mut self) -> Finding {
        let (mut acknowledged, mut final_reads) = (0, 0);
        for register in self.registers.values_mut() {
            let reads = &mut register.final_reads;
            reads.sort_by_key(|read| (read.invoked, read.index));
            final_reads += reads.len();
            acknowledged += register.acknowledged;
        }
        let (anomalies, losses) = self.losses();
        let (tested, tested_writes, lost) = (losses.registers, losses.acknowledged, losses.lost);
        let conclusion = Conclusion {
            check: "lost_writes",
            summary: Summary::Registers(losses),
            inconclusive: self.inconclusive(tested),
            anomalies,
            statistics: &[
                ("acknowledged", acknowledged),
                ("lost", lost),
                ("registers_tested", tested),
                ("final_reads", final_reads),
            ],
        };
        conclusion.into_durability_finding(tested_writes, lost)
    }
}

impl From<&FinalRead> for ReadAt {
    fn from(read: &FinalRead) -> Self {
        ReadAt {
            node: read.node.as_deref().map(Into::into),
            at: read.invoked,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Request;
    use crate::samples::{SampleOperation, finding_of, history, rendered, timed_events};
    use ordeal_checker::finding::Validity;
    use ordeal_checker::history::EventKind::{Info, Invoke, Ok};
    use serde_json::{Value, json};

    const KEY: Key = Key(1);

    fn write(value: i64) -> Request {
        Request::of("write", KEY, value)
    }

    fn read() -> Request {
        Request::of("read", KEY, ())
    }

    /// Checks `writes` followed by a final read of `last`. A write has a process, a start and end
    /// time, a value, and whether it was acknowledged.
    fn check(writes: &[(u64, u64, u64, i64, bool)], last: Value) -> Finding {
        let none = json!(null);
        let ops: Vec<Request> = writes.iter().map(|it| write(it.3)).collect();
        let mut lines = Vec::new();
        for ((process, from, to, _, ok), op) in writes.iter().zip(&ops) {
            lines.push((*process, Invoke, *from, op, none.clone()));
            lines.push((*process, if *ok { Ok } else { Info }, *to, op, none.clone()));
        }
        let read = read();
        lines.push((9, Invoke, 50, &read, none.clone()));
        lines.push((9, Ok, 51, &read, last));
        let mut events = timed_events(&lines);
        for event in events.iter_mut().rev().take(2) {
            event.phase = Some("final".into());
        }
        finding_of(register_durability(), &events)
    }

    #[test]
    fn final_read_of_a_write_that_may_be_last_is_valid() {
        for (writes, last) in [
            ([(1, 1, 2, 10, true), (1, 3, 4, 20, true)], 20),
            // Either of two concurrent writes may win.
            ([(1, 1, 4, 10, true), (2, 3, 4, 20, true)], 10),
            ([(1, 1, 4, 10, true), (2, 3, 4, 20, true)], 20),
            // An indeterminate write may take effect last.
            ([(1, 1, 2, 10, false), (2, 3, 4, 20, true)], 10),
        ] {
            assert_eq!(check(&writes, json!(last)).validity, Validity::Valid);
        }
    }

    #[test]
    fn final_read_of_an_older_value_is_a_loss() {
        let finding = check(&[(1, 1, 2, 10, true), (1, 3, 4, 20, true)], json!(10));
        assert_eq!(finding.validity, Validity::Invalid);
        let anomaly = &finding.anomalies[0];
        assert_eq!(
            (anomaly.kind.as_str(), &anomaly.events[..]),
            ("lost_write", &[2, 4][..])
        );
        assert_eq!(
            (&anomaly.details["value"], &anomaly.details["observed"]),
            (&json!(20), &json!(10))
        );
        assert_eq!(
            (finding.counts.lost, finding.counts.acknowledged),
            (Some(1), Some(2))
        );
        insta::assert_snapshot!(rendered(&finding));
    }

    #[test]
    fn every_write_after_the_observed_one_is_lost() {
        let writes = (1..=30).map(|count| (1, count, count, i64::try_from(count).unwrap(), true));
        let finding = check(&writes.collect::<Vec<_>>(), json!(5));
        assert_eq!(
            finding.details["groups"],
            json!([{"node": "n1", "term": 3, "lost": 25}])
        );
        let invocations = finding.anomalies.iter().map(|anomaly| anomaly.events[0]);
        // The most recent write comes first.
        let last: Vec<u64> = (5..30).rev().map(|index| index * 2).collect();
        assert_eq!(invocations.collect::<Vec<_>>(), last);
    }

    /// Checks the sequential operations `first`, followed by an acknowledged write of 20 and a
    /// final read of `last`.
    fn validity(first: [SampleOperation<'_>; 2], last: i64) -> Validity {
        let mut lines = Vec::from(first);
        lines.push((3, write(20), Some(Value::Null), ""));
        lines.push((9, read(), Some(json!(last)), "final"));
        finding_of(register_durability(), &history(&lines)).validity
    }

    #[test]
    fn observed_write_cannot_take_effect_later() {
        for (seen, expected) in [
            (json!(10), Validity::Invalid),
            (json!(null), Validity::Valid),
        ] {
            let first = [(1, write(10), None, ""), (2, read(), Some(seen), "")];
            assert_eq!(validity(first, 10), expected);
        }
    }

    #[test]
    fn cas_directly_follows_its_expected_value() {
        for (expect, expected) in [(10, Validity::Invalid), (20, Validity::Valid)] {
            let cas = Request::of("cas", KEY, json!([expect, 30]));
            let first = [(1, write(10), Some(Value::Null), ""), (2, cas, None, "")];
            assert_eq!(validity(first, 30), expected, "{expect}");
        }
    }

    #[test]
    fn empty_register_has_lost_its_acknowledged_writes() {
        let finding = check(&[(1, 1, 2, 10, true)], json!(null));
        assert_eq!(finding.anomalies[0].kind, "lost_write");
        assert_eq!(
            check(&[(1, 1, 2, 10, false)], json!(null)).validity,
            Validity::Unknown
        );
    }

    /// Returns a successful operation on `node`. A read is a final read and follows all writes.
    fn operation(op: &Request, node: &str, result: Option<i64>) -> Operation {
        let at = if op.is_read() { 5 } else { 1 };
        let mut events = timed_events(&[
            (1, Invoke, at, op, json!(null)),
            (1, Ok, at + 1, op, json!(result)),
        ]);
        events[0].node = Some(node.into());
        events[0].phase = op.is_read().then(|| "final".into());
        Operation {
            invocation: events.remove(0),
            completion: events.pop(),
        }
    }

    #[test]
    fn loss_names_the_nodes_that_kept_the_value() {
        let mut checker = RegisterDurabilityChecker::default();
        for (node, value) in [("n1", 20), ("n2", 10), ("n3", 20)] {
            checker.record(&operation(&read(), node, Some(value)));
        }
        for (at, value) in [(1, 10), (3, 20)] {
            let mut write = operation(&Request::of("write", KEY, value), "n1", None);
            write.invocation.time = ordeal_checker::history::Time(at * 1_000_000_000);
            write.completion.as_mut().unwrap().time.0 = (at + 1) * 1_000_000_000;
            checker.record(&write);
        }
        let finding = checker.finding();
        assert_eq!(
            finding.anomalies[0].details["nodes_with_value"],
            json!(["n1", "n3"])
        );
        insta::assert_snapshot!(rendered(&finding));
    }

    #[test]
    fn unread_register_makes_the_result_unknown() {
        let mut checker = RegisterDurabilityChecker::default();
        for key in [KEY, Key(2), PROBE_KEY] {
            checker.record(&operation(&Request::of("write", key, 7), "n1", None));
        }
        checker.record(&operation(&read(), "n1", Some(7)));
        let finding = checker.finding();
        assert_eq!(finding.validity, Validity::Unknown);
        assert_eq!(
            finding.details.fields(),
            &json!({"type": "unread", "object": "register", "count": 1})
        );
    }

    #[test]
    fn unwritten_final_value_is_unexpected() {
        let finding = check(&[(1, 1, 2, 10, true)], json!(99));
        assert_eq!(finding.anomalies[0].kind, "invented_value");
        assert_eq!(finding.details["registers_with_unexpected_values"], 1);
        insta::assert_snapshot!(rendered(&finding));
    }

    #[test]
    fn losses_are_grouped_by_node_largest_first() {
        let mut checker = RegisterDurabilityChecker::default();
        for (node, value) in [("n1", 1), ("n2", 2), ("n2", 3)] {
            checker.record(&operation(&Request::of("write", KEY, value), node, None));
        }
        checker.record(&operation(&read(), "n3", None));
        let group = |node, lost| json!({"node": node, "term": 3, "lost": lost});
        assert_eq!(
            checker.finding().details["groups"],
            json!([group("n2", 2), group("n1", 1)])
        );
    }
}
