//! Lists that transactions append to: an element that was acknowledged, and is not in a final read
//! of its list, is lost.

use super::{Acknowledgers, attempt, attempted_read, were};
use crate::check::Checker;
use crate::finding::Conclusion;
use crate::operation::Key;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::request::steps_in;
use crate::window::FREE;
use ordeal_checker::anomaly::lost_write::{self, Add, AddOutcome, SetRead};
use ordeal_checker::verdict::{Anomaly, Finding};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Looks for acknowledged elements that the final reads have lost.
pub(crate) fn list_durability() -> Box<dyn Checker> {
    paired(ListDurabilityJudge::default())
}

/// What was appended to one list, and what its final reads have: of a long run, in few bytes.
#[derive(Default)]
struct List {
    appends: Vec<Add>,
    /// Each with its elements beside it, so that reads that have seen the same can share them.
    reads: Vec<(SetRead, Arc<[i64]>)>,
}

#[derive(Default)]
struct ListDurabilityJudge {
    acknowledgers: Acknowledgers,
    lists: BTreeMap<Key, List>,
}

impl OperationChecker for ListDurabilityJudge {
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        for (name, key, value) in steps_in(&invocation.value) {
            let Some(element) = value.as_i64().filter(|_| name == "append") else {
                continue;
            };
            let append = attempt(element, operation, &mut self.acknowledgers);
            self.lists.entry(key).or_default().appends.push(append);
        }
        let Some(completion) = operation.success().filter(|_| operation.is_final()) else {
            return;
        };
        for (name, key, value) in steps_in(&completion.value) {
            if name != "r" {
                continue;
            }
            let elements = match value {
                Value::Array(all) => all.as_slice(),
                Value::Null => &[],
                one => std::slice::from_ref(one),
            };
            let elements = elements.iter().filter_map(Value::as_i64);
            let list = self.lists.entry(key).or_default();
            let last = list.reads.last().map(|(_, elements)| elements);
            let elements = match last.filter(|last| last.iter().copied().eq(elements.clone())) {
                Some(same) => same.clone(),
                None => elements.collect(),
            };
            list.reads.push((attempted_read(operation), elements));
        }
    }

    fn finding(self) -> Finding {
        let mut lost: Vec<Anomaly> = Vec::new();
        let (mut acknowledged, mut read, mut unread) = (0_usize, 0_usize, 0);
        for (key, list) in &self.lists {
            let is_acknowledged =
                |append: &&Add| matches!(append.outcome, AddOutcome::Acknowledged { .. });
            let added = list.appends.iter().filter(is_acknowledged).count();
            if !list.reads.is_empty() {
                acknowledged += added;
                read += 1;
            } else if added > 0 && key.0 < FREE {
                unread += 1;
            }
            lost.extend(list.lost().map(|one| Anomaly {
                key: Some(key.to_string()),
                ..one
            }));
        }
        let doubt = match (acknowledged, unread) {
            (0, _) => Some("no list was appended to and then read at the end".to_owned()),
            (_, 0) => None,
            _ => Some(format!(
                "{} appended to and not read at the end; the others lost no element",
                were(unread, "list")
            )),
        };
        let count = lost.len();
        let conclusion = Conclusion {
            check: "lost_writes",
            invalid: format!("{count} of {acknowledged} acknowledged elements are lost"),
            doubt,
            valid: format!("none of {acknowledged} acknowledged elements of {read} lists is lost"),
            statistics: &[("acknowledged", acknowledged), ("lists_read", read)],
        };
        conclusion.with(lost)
    }
}

impl List {
    fn lost(&self) -> impl Iterator<Item = Anomaly> {
        let reads = self.reads.iter().map(|(read, elements)| SetRead {
            elements: Some(elements.to_vec()),
            ..read.clone()
        });
        let finding = lost_write::check(&self.appends, &Vec::from_iter(reads));
        let anomalies = finding.anomalies.into_iter();
        anomalies.filter(|one| one.kind == "lost_write")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::DEFAULT_BUDGET;
    use crate::check::run;
    use crate::request::{read, transaction};
    use crate::samples::history;
    use ordeal_checker::verdict::Validity;
    use serde_json::json;

    /// Two elements are appended, the second one perhaps, and the list is read at the end.
    fn judged(second: Option<Value>, last: Value) -> Finding {
        let append = |element: i64| transaction([json!(["append", 1, element])]);
        let history = history(&[
            (1, append(5), Some(json!([["append", 1, 5]])), ""),
            (2, append(6), second, ""),
            (3, transaction([read(Key(1))]), Some(last), "final"),
        ]);
        run(list_durability(), &history, &DEFAULT_BUDGET)
            .unwrap()
            .finding
    }

    #[test]
    fn an_acknowledged_element_that_is_not_there_is_lost() {
        let done = || Some(json!([["append", 1, 6]]));
        let whole = judged(done(), json!([["r", 1, [5, 6]]]));
        assert_eq!(whole.validity, Validity::Valid, "{whole:?}");
        let without = || json!([["r", 1, [5]]]);
        let lost = judged(done(), without());
        assert_eq!(lost.summary, "1 of 2 acknowledged elements are lost");
        assert_eq!(lost.anomalies[0].key.as_deref(), Some("k1"));
        assert_eq!(judged(None, without()).validity, Validity::Valid);
        let nothing = judged(done(), json!([["r", 1, null]]));
        assert_eq!(nothing.anomalies.len(), 2, "{nothing:?}");
    }
}
