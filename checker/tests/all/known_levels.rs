//! Checks a minimal history of each anomaly at every isolation level.

use crate::history_file::{check_with, edn};
use ordeal_checker::check::{self, CheckOptions};
use ordeal_checker::finding::Validity;
use ordeal_checker::transaction::Level;

/// The weakest level that each history violates, and the kind that it then reports. A transaction
/// is a process, an optional outcome, and steps. Those of different processes are concurrent.
const WEAKEST: &str = "
    read-uncommitted garbage-read: 0 [:append x 1] [:r x [7]]
    read-committed G1a: 0:fail [:append x 1]; 1 [:append x 2]; 2 [:r x [1 2]]
    read-committed G1a: 0:fail [:w x 1]; 1 [:w x 2] [:r x 1]
    read-committed future-read: 0 [:r x [1]] [:append x 1]
    read-committed future-read: 0 [:r x 1] [:w x 1]
    read-committed G1a: 2 [:r x [1]]; 0:fail [:append x 1]; 1 [:append x 2]; 2 [:r x [2]]
    read-committed incompatible-order: \
        0 [:append x 1]; 1 [:append x 2]; 0 [:r x [1]]; 1 [:r x [2]]
    read-atomic internal: 0 [:w x 1] [:r x 2]; 1 [:w x 2]
    read-atomic internal: 0 [:w x 1] [:r x nil]
    read-atomic internal: 0 [:w x 1]; 1 [:w x 2] [:r x 1]
    read-atomic internal: 0 [:append x 1] [:r x []]; 1 [:r x [1]]
    read-atomic internal: 0 [:w x 1]; 2 [:w x 2]; 1 [:r x 1] [:r x 2]
    read-atomic G-single: 0 [:append x 1] [:append y 1]; 1 [:r x [1]] [:r y []]
    strong-session-read-atomic G-single-process: 0 [:w x 1]; 0 [:w y 1]; 0 [:r x nil]
    strong-session-read-atomic missed-own-write: 0 [:w x 1]; 0 [:w x 2]; 0 [:r x 1]
    causal-cerone G-single: 0 [:w x 1]; 1 [:r x 1] [:w y 1]; 2 [:r y 1] [:r x nil]
    strong-session-causal causal-violation-process: 0 [:w x 1]; 0 [:w x 2]; 1 [:r x 2]; 1 [:r x 1]
    snapshot-isolation lost-update: 0 [:w x 1]; 1 [:r x 1] [:w x 2]; 2 [:r x 1] [:w x 3]
    snapshot-isolation G-nonadjacent: \
        0 [:w x 1]; 1 [:w y 1]; 2 [:r x 1] [:r y nil]; 3 [:r x nil] [:r y 1]
    repeatable-read G2-item: 0 [:r x []] [:append y 1]; 1 [:r y []] [:append x 1]";

#[test]
fn known_histories_violate_exactly_their_levels() {
    let mut wording = Vec::new();
    for row in WEAKEST.lines().skip(1) {
        let (names, script) = row.trim().split_once(": ").unwrap();
        let (weakest, kind) = names.split_once(' ').unwrap();
        let events = script.split("; ").map(|transaction| {
            let (client, steps) = transaction.split_once(' ').unwrap();
            let (process, outcome) = client.split_once(':').unwrap_or((client, "ok"));
            edn(&[&format!("{process} {outcome} txn [{steps}]")])
        });
        let (text, weakest) = (String::from_iter(events), weakest.parse().unwrap());
        let mut options = CheckOptions::default();
        options.initial = "nil".parse().unwrap();
        for name in Level::NAMED.iter().map(|(name, _)| *name).chain(["causal"]) {
            options.level = name.parse().ok();
            let finding = check_with(text.as_bytes(), &options).unwrap().finding;
            let level = finding.statistics["level"].as_str().unwrap();
            let level: check::Level = level.parse().unwrap();
            let expected =
                [Validity::Valid, Validity::Invalid][usize::from(level.implies(weakest))];
            assert_eq!(finding.validity, expected, "{script} at {name}");
            assert!(name != "causal" || level.to_string() == "strong-session-causal");
            if level == weakest {
                let anomaly = finding.anomalies.iter().find(|one| one.kind == kind);
                let anomaly = anomaly.unwrap_or_else(|| panic!("{script}: {finding:?}"));
                let is_new = anomaly.details["type"] == "missed_predecessor" && name != "causal";
                wording.extend(is_new.then(|| anomaly.details.to_string()));
            }
        }
    }
    insta::assert_snapshot!(wording.join("\n"));
}
