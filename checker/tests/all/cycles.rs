//! Tests the cycles of anomalies in files, as a report reads them from a stored verdict.

use std::fmt::Write;

use ordeal_checker::check::ModelName::{self, ListAppend, Mutex, Queue, Register, Set};
use ordeal_checker::finding::Anomaly;
use ordeal_checker::internal::Cycle;
use serde_json::json;

use crate::history_file::{check_as, edn};

/// Returns the cycle of `events`, which are in the notation of [`edn`] and separated by `;`.
fn cycle(model: ModelName, initial: &str, events: &str) -> Option<Cycle> {
    let text = edn(&Vec::from_iter(events.split(';').map(str::trim)));
    let anomalies = check_as(&text, Some(model), initial).finding.anomalies;
    Cycle::of(&serde_json::from_value(json!(anomalies[0])).unwrap())
}

#[test]
fn cycles_name_their_events_and_reasons() {
    let many = |event: &dyn Fn(u32) -> String| String::from_iter((10..510).map(event));
    let writes = many(&|n| format!("0 write {0} → {0}; 0 read nil → {0};", n % 5));
    let locks = many(&|n| format!("{0} acquire nil → nil; {0} release nil → nil;", n % 3));
    let puts = many(&|n| format!("0 enqueue {n} → {n}; 1 dequeue nil → {n};"));
    let (adds, all) = (
        many(&|n| format!("0 add {n} → {n};")),
        many(&|n| format!("{n} ")),
    );
    #[rustfmt::skip]
    let cases = [
        ("stale read", Register, "", format!("{writes} 1 write 7 → 7; 2 read nil → 3")),
        ("initial value", Register, "5", "1 read nil → nil".into()),
        ("lost update", Register, "", "0 write 1 → 1; 1 invoke cas [1 2]; 2 cas [1 3] → [1 3];
            1 ok cas [1 2]".into()),
        ("indeterminate writes", Register, "", "0 invoke write 1; 1 invoke write 2;
            2 read nil → 1; 3 read nil → 2; 4 read nil → 1".into()),
        ("deletion", Register, "", "0 invoke cas [0 nil]; 1 write 0 → 0; 2 read nil → nil;
            3 read nil → 0".into()),
        ("future read", Register, "", "0 read nil → 1; 1 write 1 → 1".into()),
        ("invented value", Register, "", "0 write 1 → 1; 1 read nil → 2".into()),
        ("lost element", Set, "", format!("{adds} 1 add 7 → 7; 2 read nil → #{{{all}}}")),
        ("incomparable reads", Set, "", format!("{adds} 1 invoke add 1; 2 invoke add 2;
            3 invoke read nil; 4 read nil → #{{1 {all}}}; 3 ok read #{{2 {all}}}")),
        ("skipped value", Queue, "", format!("{puts} 1 enqueue 1 → 1; 2 enqueue 2 → 2;
            3 dequeue nil → 2")),
        ("duplicate value", Queue, "", format!("{puts} 2 dequeue nil → 20")),
        ("two holders", Mutex, "", format!("{locks} 1 acquire nil → nil; 2 acquire nil → nil")),
        ("transactions", ListAppend, "", "1 txn [[:append x 1]] → [[:append x 1]];
            2 txn [[:r x nil]] → [[:r x []]]".into()),
    ];
    let mut text = String::new();
    for (name, model, initial, events) in cases {
        writeln!(text, "{name}").unwrap();
        for it in cycle(model, initial, &events)
            .iter()
            .flat_map(|it| &it.steps)
        {
            assert_eq!(it.is_real_time, it.reason == "in real time");
            writeln!(text, "  {:?} {} | {}", it.event, it.operation, it.reason).unwrap();
        }
    }
    insta::assert_snapshot!(text);
}

#[test]
fn untrusted_details_are_escaped_or_ignored() {
    let of = |details| {
        let anomaly = json!({"kind": "G0", "message": "", "details": details});
        Cycle::of(&serde_json::from_value::<Anomaly>(anomaly).unwrap())
    };
    for details in [
        json!(7),
        json!({"cycle": []}),
        json!({"cycle": [{}], "edges": 1}),
    ] {
        assert!(of(details).is_none());
    }
    let edge = json!({"from": u64::MAX, "to": 3, "dependency": "ww", "reason": "unexplained"});
    let abbreviated = of(json!({"transactions": [], "edges": [edge]})).unwrap();
    assert_eq!(abbreviated.steps.len(), 2);
    let step = json!({"client": "", "description": "\"]\\N\0&lt;", "reason": "real_time"});
    insta::assert_snapshot!(of(json!({"cycle": [step, step]})).unwrap().to_dot());
}
