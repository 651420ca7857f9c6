//! Durability of lists: an acknowledged element is lost if the final reads of its list lack it.

use super::{Acknowledgers, to_add, to_set_read};
use crate::check::Checker;
use crate::facts::{Inconclusive, Object, Summary};
use crate::finding::Conclusion;
use crate::operation::Key;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::request::steps_in;
use crate::window::RESERVED_KEYS;
use ordeal_checker::anomaly::Scope;
use ordeal_checker::anomaly::lost_write::{self, Add, AddOutcome, SetRead};
use ordeal_checker::finding::{Anomaly, Finding};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Creates a checker that finds acknowledged list elements that are missing from the final reads.
pub(crate) fn list_durability() -> Box<dyn Checker> {
    paired(ListDurabilityChecker::default())
}

/// The appends to one list and its final reads.
#[derive(Default)]
struct List {
    appends: Vec<Add>,
    /// The final reads. Their elements are stored separately, so that equal reads share one copy.
    reads: Vec<(SetRead, Arc<[i64]>)>,
}

#[derive(Default)]
struct ListDurabilityChecker {
    acknowledgers: Acknowledgers,
    lists: BTreeMap<Key, List>,
}

impl OperationChecker for ListDurabilityChecker {
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        for (name, key, value) in steps_in(&invocation.value) {
            let Some(element) = value.as_i64().filter(|_| name == "append") else {
                continue;
            };
            let append = to_add(element, operation, &mut self.acknowledgers);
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
            list.reads.push((to_set_read(operation), elements));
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
            } else if added > 0 && key.0 < RESERVED_KEYS {
                unread += 1;
            }
            lost.extend(list.lost().map(|anomaly| anomaly.with_key(key.to_string())));
        }
        let object = Object::List;
        let inconclusive = match (acknowledged, unread) {
            (0, _) => Some(Inconclusive::NothingRead { object }),
            (_, 0) => None,
            (_, count) => Some(Inconclusive::Unread { object, count }),
        };
        let lost_count = lost.len();
        let conclusion = Conclusion {
            check: "lost_writes",
            summary: Summary::Lists {
                acknowledged,
                lost: lost_count,
                lists: read,
            },
            inconclusive,
            anomalies: lost,
            statistics: &[("acknowledged", acknowledged), ("lists_read", read)],
        };
        conclusion.into_durability_finding(acknowledged, lost_count)
    }
}

impl List {
    fn lost(&self) -> impl Iterator<Item = Anomaly> {
        let reads = self.reads.iter().map(|(read, elements)| SetRead {
            elements: Some(elements.to_vec()),
            ..read.clone()
        });
        let finding =
            lost_write::check_set(&self.appends, &Vec::from_iter(reads), Scope::Durability);
        finding.anomalies.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::finding_of;
    use ordeal_checker::finding::Validity;

    #[test]
    fn missing_acknowledged_element_is_lost() {
        let check = |outcome: &str, list: &str| {
            let appends = format!(r#"1 txn [["append",1,5]]; 2 txn [["append",1,6]] {outcome}"#);
            let read = format!(r#"3 txn [["r",1,null]] final → [["r",1,{list}]]"#);
            finding_of(list_durability(), &format!("{appends}; {read}"))
        };
        assert_eq!(check("", "[5,6]").validity, Validity::Valid);
        let lost = check("", "[5]");
        assert_eq!(lost.counts.lost, Some(1));
        assert_eq!(lost.counts.acknowledged, Some(2));
        assert_eq!(lost.anomalies[0].key.as_deref(), Some("k1"));
        assert_eq!(check("?", "[5]").validity, Validity::Valid);
        assert_eq!(check("", "null").anomalies.len(), 2);
    }
}
