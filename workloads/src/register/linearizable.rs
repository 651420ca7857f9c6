//! Is there one order of all operations that respects time and that each register could have?

use crate::adapter::adapted;
use crate::check::Checker;
use crate::model_check::model_checker;
use crate::operation::{InvalidEvent, Op};
use ordeal_checker::history::EventKind;
use ordeal_checker::judge::ModelName;
use std::borrow::Cow;

/// Linearizability, register by register.
pub(crate) fn linearizable() -> Box<dyn Checker> {
    adapted(model_checker(ModelName::Register, None), |event| {
        if event.kind == EventKind::Invoke {
            let op = Op::from_event(event)?.on_register();
            op.ok_or_else(|| InvalidEvent::new(event, "is no operation of this workload"))?;
        }
        Ok(Cow::Borrowed(event))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::run;
    use crate::check::{CheckResult, DEFAULT_BUDGET};
    use crate::operation::Key;
    use crate::validation::tests::events;
    use ordeal_checker::history::EventKind::{Invoke, Ok};
    use ordeal_checker::verdict::Validity;
    use serde_json::json;

    fn verdict(read: serde_json::Value) -> CheckResult {
        let key = Key(1);
        let write = |value| Op::Write { key, value };
        let none = json!(null);
        let history = events(&[
            (1, Invoke, 1, &write(1), none.clone()),
            (1, Ok, 2, &write(1), none.clone()),
            (1, Invoke, 3, &write(2), none.clone()),
            (1, Ok, 4, &write(2), none.clone()),
            (2, Invoke, 5, &Op::Read { key }, none.clone()),
            (2, Ok, 6, &Op::Read { key }, read),
        ]);
        run(linearizable(), &history, &DEFAULT_BUDGET).unwrap()
    }

    #[test]
    fn a_fresh_read_is_valid_and_a_stale_one_names_its_events() {
        assert_eq!(verdict(json!(2)).finding.validity, Validity::Valid);
        let judgement = verdict(json!(1));
        let drawn = judgement.explanation.expect("a violation is drawn");
        assert!(drawn.contains("├─"), "{drawn}");
        let stale = judgement.finding;
        assert_eq!(stale.validity, Validity::Invalid);
        assert!(stale.anomalies[0].events.contains(&4), "{stale:?}");
        assert_eq!(stale.anomalies[0].key.as_deref(), Some("k1"));
        assert!(stale.anomalies[0].lines.contains(&5), "{stale:?}");
    }

    #[test]
    fn a_register_that_lost_everything_is_not_linearizable() {
        assert_eq!(verdict(json!(null)).finding.validity, Validity::Invalid);
    }
    #[test]
    fn bytes_that_do_not_suffice_leave_it_undecided() {
        let key = Key(1);
        let none = json!(null);
        let mut asked = Vec::new();
        let (write, read) = (|value| Op::Write { key, value }, Op::Read { key });
        // A value that is written twice needs search, and so many operations more than a glance.
        let round = [write(1), write(2), read.clone(), write(1)];
        let ops = round.iter().cycle().take(6000);
        for (at, op) in (1_u64..).step_by(2).zip(ops) {
            asked.push((1, Invoke, at, op, none.clone()));
            let is_last = at > 11_990;
            let seen = if *op == read {
                json!(if is_last { 1 } else { 2 })
            } else {
                json!(null)
            };
            asked.push((1, Ok, at + 1, op, seen));
        }
        let validity = |bytes_max| {
            let budget = Budget {
                bytes_max,
                ..DEFAULT_BUDGET
            };
            let finding = run(linearizable(), &events(&asked), &budget);
            finding.unwrap().finding.validity
        };
        assert_eq!(validity(1 << 20), Validity::Invalid);
        assert_eq!(validity(0), Validity::Unknown);
    }
}
