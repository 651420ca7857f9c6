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
                    is_kept: lost.is_kept,
                };
                Anomaly::new("lost_write", &facts)
            }
            None => {
                let facts = RegisterAnomaly::Resurrected {
                    key: key.0,
                    write,
                    read,
                    observed: observed.unwrap_or_default(),
                    is_kept: lost.is_kept,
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
    use crate::samples::{finding_of, rendered};
    use ordeal_checker::finding::Validity::{Invalid, Unknown, Valid};
    use serde_json::json;

    /// Checks `operations`, followed by a final read of `last`.
    fn check(operations: &str, last: &str) -> Finding {
        let text = format!("{operations}; 9 read k1 final @50-51 → {last}");
        finding_of(register_durability(), &text)
    }

    #[test]
    fn final_value_must_be_able_to_be_the_last() {
        for (first, last, expected) in [
            ("1 write k1 10", "20", Valid),
            // Either of two concurrent writes may win.
            ("1 write k1 10 @1-9", "10", Valid),
            ("1 write k1 10 @1-9", "20", Valid),
            // An indeterminate write may take effect last, unless it was observed earlier.
            ("1 write k1 10 ?", "10", Valid),
            ("1 write k1 10 ?; 2 read k1 → null", "10", Valid),
            ("1 write k1 10 ?; 2 read k1 → 10", "10", Invalid),
            // A compare-and-set directly follows its expected value.
            ("1 write k1 10; 2 cas k1 [10,30] ?", "30", Invalid),
            ("1 write k1 10; 2 cas k1 [20,30] ?", "30", Valid),
        ] {
            let finding = check(&format!("{first}; 3 write k1 20 @8-9"), last);
            assert_eq!(finding.validity, expected, "{first}, then {last}");
        }
    }

    #[test]
    fn final_read_of_an_older_value_is_a_loss() {
        let finding = check("1 write k1 10 @1-2; 1 write k1 20 @3-4", "10");
        assert_eq!(finding.validity, Invalid);
        let anomaly = &finding.anomalies[0];
        assert_eq!(anomaly.kind, "lost_write");
        assert_eq!(anomaly.events, [2, 4]);
        assert_eq!(anomaly.details["value"], 20);
        assert_eq!(anomaly.details["observed"], 10);
        assert_eq!(finding.counts.lost, Some(1));
        assert_eq!(finding.counts.acknowledged, Some(2));
        insta::assert_snapshot!(rendered(&finding));
    }

    #[test]
    fn every_write_after_the_observed_one_is_lost() {
        let writes = Vec::from_iter((1..=30).map(|it| format!("1 write k1 {it} @{it}-{it}")));
        let finding = check(&writes.join(";"), "5");
        let groups = json!([{"node": "n1", "term": 3, "lost": 25}]);
        assert_eq!(finding.details["groups"], groups);
        let invocations = finding.anomalies.iter().map(|anomaly| anomaly.events[0]);
        // The most recent write comes first.
        let last: Vec<u64> = (5..30).rev().map(|index| index * 2).collect();
        assert_eq!(invocations.collect::<Vec<_>>(), last);
    }

    #[test]
    fn empty_register_has_lost_its_acknowledged_writes() {
        let finding = check("1 write k1 10", "null");
        assert_eq!(finding.anomalies[0].kind, "lost_write");
        assert_eq!(check("1 write k1 10 ?", "null").validity, Unknown);
    }

    #[test]
    fn loss_names_the_nodes_that_kept_the_value() {
        let operations = "7 read k1 final n2 @5-6 → 10; 8 read k1 final n3 @5-6 → 20;
            1 write k1 10 @1-2; 1 write k1 20 @3-4";
        let finding = check(operations, "20");
        let nodes = &finding.anomalies[0].details["nodes_with_value"];
        assert_eq!(nodes, &json!(["n1", "n3"]));
        insta::assert_snapshot!(rendered(&finding));
    }

    #[test]
    fn unread_register_makes_the_result_unknown() {
        let writes = format!("1 write k1 7; 1 write k2 7; 1 write {PROBE_KEY} 7");
        let finding = check(&writes, "7");
        assert_eq!(finding.validity, Unknown);
        let expected = json!({"type": "unread", "object": "register", "count": 1});
        assert_eq!(finding.details.fields(), &expected);
    }

    #[test]
    fn unwritten_final_value_is_unexpected() {
        let finding = check("1 write k1 10", "99");
        assert_eq!(finding.anomalies[0].kind, "invented_value");
        assert_eq!(finding.details["registers_with_unexpected_values"], 1);
        insta::assert_snapshot!(rendered(&finding));
    }

    #[test]
    fn losses_are_grouped_by_node_largest_first() {
        let finding = check("1 write k1 1; 1 write k1 2 n2; 1 write k1 3 n2", "null");
        let group = |node, lost| json!({"node": node, "term": 3, "lost": lost});
        let groups = json!([group("n2", 2), group("n1", 1)]);
        assert_eq!(finding.details["groups"], groups);
    }
}
