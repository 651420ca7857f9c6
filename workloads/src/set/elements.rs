//! The two questions about a set: is anything lost, and is anything in it that cannot be?

use crate::check::Checker;
use crate::durability::{Acknowledgers, attempt, attempted_read};
use crate::operation::Op;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::validation::validated;
use ordeal_checker::anomaly::lost_write::{self, Add, SetRead};
use ordeal_checker::verdict::{Finding, Validity};
use serde::Deserialize;

/// Is every acknowledged element in the final reads?
pub(crate) fn set_durability() -> Box<dyn Checker> {
    judge(losses)
}

/// Do the nodes agree, and is every element one that somebody added, once?
pub(crate) fn set_consistency() -> Box<dyn Checker> {
    judge(contents)
}

const LOST: &str = "lost_write";

fn losses(mut finding: Finding) -> Finding {
    let others = finding.anomalies.len();
    finding.anomalies.retain(|anomaly| anomaly.kind == LOST);
    let lost = finding.anomalies.len();
    let of = &finding.statistics["acknowledged"];
    if lost > 0 {
        finding.summary = format!("{lost} of {of} acknowledged elements are lost");
    } else if others > 0 {
        finding.validity = Validity::Valid;
        finding.summary = format!("none of {of} acknowledged elements is lost everywhere");
    }
    finding
}

fn contents(mut finding: Finding) -> Finding {
    finding.check = "set_contents".into();
    finding.anomalies.retain(|anomaly| anomaly.kind != LOST);
    let odd = finding.anomalies.len();
    let reads = &finding.statistics["final_reads"];
    if odd > 0 {
        let elements = if odd == 1 {
            "element is"
        } else {
            "elements are"
        };
        finding.summary = format!("{odd} {elements} missing, repeated or out of nowhere");
    } else if finding.validity != Validity::Unknown {
        finding.validity = Validity::Valid;
        finding.summary = format!("{reads} final reads agree, and have nothing that was not added");
    }
    finding
}

/// The attempts and the reads of a history, and the part of the verdict that is asked for.
struct SetJudge {
    adds: Vec<Add>,
    reads: Vec<SetRead>,
    acknowledgers: Acknowledgers,
    select: fn(Finding) -> Finding,
}

fn judge(select: fn(Finding) -> Finding) -> Box<dyn Checker> {
    let judge = SetJudge {
        adds: Vec::new(),
        reads: Vec::new(),
        acknowledgers: Acknowledgers::default(),
        select,
    };
    validated(|f| matches!(f, "add" | "read-set"), paired(judge))
}

impl OperationChecker for SetJudge {
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        if let Ok(Op::Add { element }) = Op::from_event(invocation) {
            let add = attempt(element, operation, &mut self.acknowledgers);
            return self.adds.push(add);
        }
        let success = operation.success();
        self.reads.push(SetRead {
            elements: success.and_then(|event| Vec::deserialize(&event.value).ok()),
            ..attempted_read(operation)
        });
    }

    fn finding(mut self) -> Finding {
        self.adds.sort_by_key(|add| (add.invoked, add.event));
        self.reads.sort_by_key(|read| (read.invoked, read.event));
        (self.select)(lost_write::check(&self.adds, &self.reads))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::DEFAULT_BUDGET;
    use crate::check::run;
    use crate::validation::tests::events;
    use ordeal_checker::history::EventKind::{Invoke, Ok};
    use serde_json::{Value, json};

    /// Elements 1 and 2 are acknowledged, then n1 and n1 again are read.
    fn run(first: Value, second: Value) -> (Finding, Finding) {
        let none = Value::Null;
        let (one, two) = (Op::Add { element: 1 }, Op::Add { element: 2 });
        let mut history = events(&[
            (1, Invoke, 1, &one, none.clone()),
            (1, Ok, 2, &one, none.clone()),
            (1, Invoke, 3, &two, none.clone()),
            (1, Ok, 4, &two, none.clone()),
            (2, Invoke, 8, &Op::ReadSet, none.clone()),
            (2, Ok, 9, &Op::ReadSet, first),
            (2, Invoke, 10, &Op::ReadSet, none.clone()),
            (2, Ok, 11, &Op::ReadSet, second),
        ]);
        for event in &mut history[4..] {
            event.phase = Some("final".into());
        }
        let budget = DEFAULT_BUDGET;
        (
            run(set_durability(), &history, &budget).unwrap().finding,
            run(set_consistency(), &history, &budget).unwrap().finding,
        )
    }

    #[test]
    fn a_whole_set_is_valid_on_both_axes() {
        let (losses, contents) = run(json!([1, 2]), json!([1, 2]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Valid, Validity::Valid)
        );
    }

    #[test]
    fn an_element_in_no_final_read_is_lost() {
        let (losses, contents) = run(json!([1]), json!([1]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Invalid, Validity::Valid)
        );
        assert_eq!(losses.summary, "1 of 2 acknowledged elements are lost");
        assert!(
            losses.anomalies[0]
                .message
                .starts_with("2 was acknowledged to p1 at 4.0")
        );
    }

    #[test]
    fn an_element_that_one_final_read_lacks_is_inconsistent_but_not_lost() {
        let (losses, contents) = run(json!([1]), json!([1, 2]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Valid, Validity::Invalid)
        );
    }

    #[test]
    fn an_element_that_nobody_added_is_inconsistent() {
        let (losses, contents) = run(json!([1, 2, 7]), json!([1, 2, 7]));
        assert_eq!(
            (losses.validity, contents.validity),
            (Validity::Valid, Validity::Invalid)
        );
    }
}
