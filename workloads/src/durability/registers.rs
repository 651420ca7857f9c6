//! Is the last acknowledged write of every register still there?
//!
//! ```text
//!   write 1  ├────┤ ok
//!   write 2           ├────┤ ok at 3.1 s by n2, term 4
//!   final read                    ├───┤ → 1        2 is lost: it followed 1, and nothing after it
//! ```
//!
//! Written values are unique, so a final read names the write that it saw. If an acknowledged
//! write began only after that one had happened, it must have come later, and a register that
//! shows the earlier one has lost it. A write has happened once it has returned, or somebody has
//! seen its value; and a compare-and-set directly after the write of what it expects.
//!
//! All that began after the write that is there had happened is lost, and not only the last of it:
//! had any of it remained, the register would show that, or something later still. Sound whatever
//! else happened; not complete, for which there is the search for a linearization.

mod writes;

use super::{Acknowledger, Acknowledgers, counted, were};
use crate::check::Checker;
use crate::finding::{Conclusion, anomaly};
use crate::operation::{Key, Op, Ret};
use crate::pairing::{Operation, OperationChecker, paired};
use crate::validation::validated;
use crate::window::{FREE, PROBED};
use ordeal_checker::verdict::{Anomaly, Finding};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use writes::{FinalRead, LostWrite, OvertakenWrites, RegisterWrites};

/// Looks for acknowledged writes that the final reads have lost.
pub(crate) fn register_durability() -> Box<dyn Checker> {
    validated(|_| true, paired(RegisterDurabilityJudge::default()))
}

/// The writes and final reads of every register, as far as the history was seen.
#[derive(Default)]
pub(crate) struct RegisterDurabilityJudge {
    acknowledgers: Acknowledgers,
    registers: BTreeMap<Key, RegisterWrites>,
}

impl RegisterDurabilityJudge {
    /// Takes note of what an operation did to one register; `ret` counts where it succeeded.
    pub(crate) fn record_as(&mut self, op: &Op, ret: Option<&Ret>, operation: &Operation) {
        if let Some(key) = op.key() {
            let register = self.registers.entry(key).or_default();
            register.record(op, ret, operation, &mut self.acknowledgers);
        }
    }
}

impl OperationChecker for RegisterDurabilityJudge {
    fn record(&mut self, operation: &Operation) {
        let op = Op::from_event(&operation.invocation).expect("it was validated");
        let ret = operation.success().map(|event| Ret::from_event(&op, event));
        self.record_as(&op, ret.and_then(Result::ok).as_ref(), operation);
    }

    fn finding(mut self) -> Finding {
        for register in self.registers.values_mut() {
            let reads = &mut register.final_reads;
            reads.sort_by_key(|read| (read.invoked, read.index));
        }
        finding(&self.registers)
    }
}

fn finding(registers: &BTreeMap<Key, RegisterWrites>) -> Finding {
    let mut anomalies = Vec::new();
    let mut losses = LossSummary::default();
    let (mut tested, mut ambiguous, mut acknowledged, mut reads) = (0_usize, 0_usize, 0, 0);
    let mut unread = 0;
    let overtaken = OvertakenWrites::of(registers.values());
    for (key, register) in registers {
        acknowledged += register.acknowledged;
        reads += register.final_reads.len();
        let is_written = register.acknowledged > 0;
        let is_tested = is_written && !register.final_reads.is_empty();
        // Nobody reads at the end what only shows that a node serves.
        let is_probe = *key == PROBED || key.0 >= FREE;
        unread += usize::from(is_written && !is_tested && !is_probe);
        tested += usize::from(is_tested && !register.is_ambiguous);
        ambiguous += usize::from(register.is_ambiguous);
        let (lost, invented) = (register.lost_writes(&overtaken), register.invented_read());
        losses.count(&lost, invented.is_some());
        anomalies.extend(lost.iter().map(|lost| lost_write(*key, register, lost)));
        anomalies.extend(invented.map(|(read, value)| invented_value(*key, read, value)));
    }
    let doubt = match (ambiguous, tested, unread) {
        (1.., _, _) => Some(format!(
            "of {} a value was written twice, so that a read does not tell which of the writes is \
             there; the others lost none",
            counted(ambiguous, "register")
        )),
        (_, 0, _) => Some("no register was written and then read at the end".to_owned()),
        (_, _, 0) => None,
        _ => Some(format!(
            "{} written and not read at the end; no final read of the others lost a write",
            were(unread, "register")
        )),
    };
    let registers = counted(tested, "register");
    let conclusion = Conclusion {
        check: "lost_writes",
        invalid: losses.in_words(),
        doubt,
        valid: format!("no final read of {registers} lost a write"),
        statistics: &[
            ("acknowledged", acknowledged),
            ("lost", losses.by_acknowledger.values().sum()),
            ("registers_tested", tested),
            ("final_reads", reads),
        ],
    };
    conclusion.with(anomalies)
}

/// How many groups of lost writes a summary names: the largest.
const GROUPS_MAX: usize = 3;

/// What is wrong with all registers.
#[derive(Default)]
struct LossSummary {
    /// How many have lost a write, …
    losing: usize,
    /// … or have what nobody can have written.
    invented: usize,
    /// How many lost writes each node had acknowledged in each term.
    by_acknowledger: BTreeMap<Arc<Acknowledger>, usize>,
}

impl LossSummary {
    fn count(&mut self, lost: &[LostWrite<'_>], is_invented: bool) {
        self.losing += usize::from(!lost.is_empty());
        self.invented += usize::from(is_invented);
        for write in lost {
            let by = write.acknowledgement.by.clone();
            *self.by_acknowledger.entry(by).or_default() += 1;
        }
    }

    /// `5 acknowledged writes are lost in 2 registers (4 by n2 in term 4, 1 by n1 in term 3)`: who
    /// acknowledged them is most often one node in one term.
    fn in_words(&self) -> String {
        let lost: usize = self.by_acknowledger.values().sum();
        let invented = match self.invented {
            0 => String::new(),
            count => format!(
                "what nobody can have written was read in {}",
                counted(count, "register")
            ),
        };
        if lost == 0 {
            return invented;
        }
        let mut groups: Vec<_> = self.by_acknowledger.iter().collect();
        groups.sort_by_key(|(_, count)| Reverse(**count));
        let named = groups.iter().take(GROUPS_MAX);
        let mut named: Vec<String> = named
            .map(|(by, count)| {
                let node = by.node.as_deref().unwrap_or("an unknown node");
                let term = by
                    .term
                    .map_or(String::new(), |term| format!(" in term {term}"));
                format!("{count} by {node}{term}")
            })
            .collect();
        let rest = groups.iter().skip(GROUPS_MAX).map(|(_, count)| **count);
        let rest: usize = rest.sum();
        named.extend((rest > 0).then(|| format!("{rest} by others")));
        let (writes, named) = (counted(lost, "acknowledged write"), named.join(", "));
        let (are, and) = (
            if lost == 1 { "is" } else { "are" },
            if invented.is_empty() { "" } else { "; " },
        );
        let registers = counted(self.losing, "register");
        format!("{writes} {are} lost in {registers} ({named}){and}{invented}")
    }
}

fn lost_write(key: Key, register: &RegisterWrites, lost: &LostWrite<'_>) -> Anomaly {
    let (value, acknowledgement, read) = (lost.value, &lost.acknowledgement, lost.read);
    let seen = read
        .seen
        .map_or("nothing".to_owned(), |seen| format!("the earlier {seen}"));
    let (reader, others) = (name(read), register.elsewhere(value));
    let message = format!("{key} = {value} was {acknowledgement}, but {reader} has {seen}{others}");
    let events = [acknowledgement.index, read.index];
    anomaly("lost_write", Some(key.to_string()), message, &events)
}

fn invented_value(key: Key, read: &FinalRead, value: i64) -> Anomaly {
    let (reader, events) = (name(read), [read.index]);
    let message = format!("{reader} has {key} = {value}, which nobody can have written");
    anomaly("invented_value", Some(key.to_string()), message, &events)
}

fn name(read: &FinalRead) -> String {
    let node = read.node.as_deref().unwrap_or("a node");
    format!("the final read of {node} at {}", read.invoked)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::DEFAULT_BUDGET;
    use crate::check::run;
    use crate::operation::Op;

    use crate::validation::tests::events;
    use ordeal_checker::history::EventKind::{Info, Invoke, Ok};
    use ordeal_checker::verdict::Validity;
    use serde_json::json;

    const KEY: Key = Key(1);

    fn judge(writes: &[(u64, u64, u64, i64, bool)], read: serde_json::Value) -> Finding {
        let none = json!(null);
        let ops: Vec<Op> = writes
            .iter()
            .map(|w| Op::Write {
                key: KEY,
                value: w.3,
            })
            .collect();
        let mut lines = Vec::new();
        for ((process, from, to, _, ok), op) in writes.iter().zip(&ops) {
            lines.push((*process, Invoke, *from, op, none.clone()));
            lines.push((*process, if *ok { Ok } else { Info }, *to, op, none.clone()));
        }
        let op = Op::Read { key: KEY };
        lines.push((9, Invoke, 50, &op, none.clone()));
        lines.push((9, Ok, 51, &op, read));
        let mut events = events(&lines);
        for event in events.iter_mut().rev().take(2) {
            event.phase = Some("final".into());
        }
        let judgement = run(register_durability(), &events, &DEFAULT_BUDGET);
        judgement.unwrap().finding
    }

    #[test]
    fn the_last_of_two_writes_is_there() {
        let finding = judge(&[(1, 1, 2, 10, true), (1, 3, 4, 20, true)], json!(20));
        assert_eq!(finding.validity, Validity::Valid);
    }

    #[test]
    fn an_earlier_value_at_the_end_means_that_the_later_write_is_lost() {
        let finding = judge(&[(1, 1, 2, 10, true), (1, 3, 4, 20, true)], json!(10));
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(
            finding.anomalies[0].message,
            "k1 = 20 was acknowledged to p1 at 4.000000 s by n1 in term 3, but the final read of \
             n1 at 50.000000 s has the earlier 10"
        );
        assert_eq!(
            finding.summary,
            "1 acknowledged write is lost in 1 register (1 by n1 in term 3)"
        );
    }

    #[test]
    fn all_that_followed_the_write_that_is_there_is_lost() {
        let writes = (1..=30).map(|count| (1, count, count, i64::try_from(count).unwrap(), true));
        let finding = judge(&writes.collect::<Vec<_>>(), json!(5));
        assert_eq!(
            finding.summary,
            "25 acknowledged writes are lost in 1 register (25 by n1 in term 3)"
        );
        let invocations = finding.anomalies.iter().map(|anomaly| anomaly.events[0]);
        // The last one first.
        let last: Vec<u64> = (5..30).rev().map(|place| place * 2).collect();
        assert_eq!(invocations.collect::<Vec<_>>(), last);
    }

    #[test]
    fn concurrent_writes_may_end_either_way() {
        let writes = [(1, 1, 4, 10, true), (2, 3, 4, 20, true)];
        assert_eq!(judge(&writes, json!(10)).validity, Validity::Valid);
        assert_eq!(judge(&writes, json!(20)).validity, Validity::Valid);
    }

    #[test]
    fn a_write_of_unknown_outcome_may_come_last_at_any_time() {
        let writes = [(1, 1, 2, 10, false), (2, 3, 4, 20, true)];
        assert_eq!(judge(&writes, json!(10)).validity, Validity::Valid);
    }

    /// A write of 10 of unknown outcome, this, one of 20 that was acknowledged, and 10 at the end.
    fn after_unknown(op: &Op, result: serde_json::Value) -> Finding {
        let write = |value| Op::Write { key: KEY, value };
        let (none, read) = (json!(null), Op::Read { key: KEY });
        let mut events = events(&[
            (1, Invoke, 1, &write(10), none.clone()),
            (1, Info, 2, &write(10), none.clone()),
            (2, Invoke, 3, op, none.clone()),
            (2, Ok, 4, op, result),
            (3, Invoke, 5, &write(20), none.clone()),
            (3, Ok, 6, &write(20), none.clone()),
            (9, Invoke, 50, &read, none.clone()),
            (9, Ok, 51, &read, json!(10)),
        ]);
        for event in events.iter_mut().rev().take(2) {
            event.phase = Some("final".into());
        }
        let judgement = run(register_durability(), &events, &DEFAULT_BUDGET);
        judgement.unwrap().finding
    }

    #[test]
    fn a_write_that_somebody_has_seen_does_not_happen_later() {
        let read = Op::Read { key: KEY };
        assert_eq!(after_unknown(&read, json!(10)).validity, Validity::Invalid);
        assert_eq!(after_unknown(&read, json!(null)).validity, Validity::Valid);
    }

    #[test]
    fn a_compare_and_set_comes_directly_after_what_it_expects() {
        let cas = |expect, new| Op::Cas {
            key: KEY,
            expect,
            new,
        };
        let (write, none) = (
            Op::Write {
                key: KEY,
                value: 20,
            },
            json!(null),
        );
        let read = Op::Read { key: KEY };
        for (expect, validity) in [(Some(10), Validity::Invalid), (Some(20), Validity::Valid)] {
            let perhaps = cas(expect, 30);
            let first = Op::Write {
                key: KEY,
                value: 10,
            };
            let mut events = events(&[
                (1, Invoke, 1, &first, none.clone()),
                (1, Ok, 2, &first, none.clone()),
                (2, Invoke, 3, &perhaps, none.clone()),
                (2, Info, 4, &perhaps, none.clone()),
                (3, Invoke, 5, &write, none.clone()),
                (3, Ok, 6, &write, none.clone()),
                (9, Invoke, 50, &read, none.clone()),
                (9, Ok, 51, &read, json!(30)),
            ]);
            for event in events.iter_mut().rev().take(2) {
                event.phase = Some("final".into());
            }
            let judged = run(register_durability(), &events, &DEFAULT_BUDGET);
            assert_eq!(judged.unwrap().finding.validity, validity, "{expect:?}");
        }
    }

    #[test]
    fn an_empty_register_has_lost_its_acknowledged_writes() {
        let finding = judge(&[(1, 1, 2, 10, true)], json!(null));
        assert_eq!(finding.anomalies[0].kind, "lost_write");
        assert_eq!(
            judge(&[(1, 1, 2, 10, false)], json!(null)).validity,
            Validity::Unknown
        );
    }

    /// One that succeeded at that node; a read is a final one, which comes after the writes.
    fn operation(op: &Op, node: &str, result: Option<i64>) -> Operation {
        let at = if op.is_read() { 5 } else { 1 };
        let mut events = events(&[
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
    fn who_has_what_another_node_has_lost_is_told() {
        let mut judge = RegisterDurabilityJudge::default();
        for (node, value) in [("n1", 20), ("n2", 10), ("n3", 20)] {
            judge.record(&operation(&Op::Read { key: KEY }, node, Some(value)));
        }
        let register = &judge.registers[&KEY];
        assert_eq!(register.elsewhere(20), "; n1 and n3 have it");
        assert_eq!(register.elsewhere(30), "");
    }

    #[test]
    fn a_register_that_nobody_read_at_the_end_may_have_lost_its_writes() {
        let mut judge = RegisterDurabilityJudge::default();
        for key in [KEY, Key(2), PROBED] {
            judge.record(&operation(&Op::Write { key, value: 7 }, "n1", None));
        }
        judge.record(&operation(&Op::Read { key: KEY }, "n1", Some(7)));
        let finding = finding(&judge.registers);
        assert_eq!(finding.validity, Validity::Unknown);
        assert!(
            finding
                .summary
                .starts_with("1 register was written and not read")
        );
    }

    #[test]
    fn a_value_out_of_nowhere_is_invented() {
        let finding = judge(&[(1, 1, 2, 10, true)], json!(99));
        assert_eq!(finding.anomalies[0].kind, "invented_value");
        assert_eq!(
            finding.summary,
            "what nobody can have written was read in 1 register"
        );
    }

    #[test]
    fn the_summary_names_who_acknowledged_most_of_what_is_lost() {
        let by = |node: &str, term| {
            let (node, term) = (Some(node.into()), Some(term));
            Arc::new(Acknowledger { node, term })
        };
        let nobody = Acknowledger {
            node: None,
            term: None,
        };
        let lost = [
            (by("n1", 3), 1),
            (by("n2", 4), 7),
            (by("n3", 2), 2),
            (nobody.into(), 1),
        ];
        let losses = LossSummary {
            losing: 5,
            invented: 2,
            by_acknowledger: BTreeMap::from(lost),
        };
        assert_eq!(
            losses.in_words(),
            "11 acknowledged writes are lost in 5 registers (7 by n2 in term 4, 2 by n3 in term 2, \
             1 by an unknown node, 1 by others); what nobody can have written was read in 2 \
             registers"
        );
    }
}
