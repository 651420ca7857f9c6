//! Tests the transaction checker's report limits, budgets, facts and behavior on large histories.

use std::time::Duration;

use crate::cases::assert_cases;
use crate::history_file::{check_as, check_bytes, edn, script};
use crate::support::many::{Fault, Transactions, append, invocation, large, read};
use crate::support::{Record, size};
use ordeal_checker::budget::Budget;
use ordeal_checker::check::{CheckError, FileError, ModelName};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{HistoryBuilder, Outcome};
use ordeal_checker::transaction::{Kind, Level, Name, Step, analyze, check_strict};
use serde_json::json;

/// Builds a history from start times, end times and steps. Each transaction has its own process.
fn history(transactions: &[(u64, u64, Vec<Step>)]) -> Transactions {
    let mut builder = HistoryBuilder::new();
    for (process, (from, to, steps)) in (0..).zip(transactions) {
        builder.begin(process, *from, invocation(steps));
        builder.end(process, *to, Outcome::Ok(steps.clone()));
    }
    builder.finish()
}

fn lists(history: &Transactions, budget: &Budget) -> Finding {
    check_strict(Kind::ListAppend, history, budget)
}

fn kinds(history: &Transactions) -> Vec<String> {
    let anomalies = lists(history, &Budget::default()).anomalies;
    anomalies.into_iter().map(|anomaly| anomaly.kind).collect()
}

#[test]
fn finds_single_anomaly_in_large_history() {
    for (fault, expected) in [
        (Fault::Nothing, &[][..]),
        (Fault::Skew, &["G-single"]),
        (Fault::Stale, &["G-single-realtime"]),
    ] {
        assert_eq!(kinds(&large(size(2_000, 20_000), fault)), expected);
    }
}

/// Returns `count` pairs of transactions that each form a G0 cycle.
fn write_cycles(count: i64) -> Transactions {
    let mut all = Vec::new();
    for pair in 0..count {
        let (x, y) = (2 * pair, 2 * pair + 1);
        all.push((1, 9, vec![append(x, 1), append(y, 1)]));
        all.push((1, 9, vec![append(x, 2), append(y, 2)]));
        all.push((10, 11, vec![read(x, &[1, 2]), read(y, &[2, 1])]));
    }
    history(&all)
}

#[test]
fn reports_first_cycles_and_counts_the_rest() {
    let finding = lists(&write_cycles(40), &Budget::default());
    assert_eq!(finding.anomalies.len(), 16);
    assert_eq!(
        [&finding.details["violations"], &finding.details["omitted"]],
        [40, 24]
    );
    assert_eq!(finding.statistics["violations"]["G0"], 16);
    assert_eq!(finding.statistics["cycles_untold"], 24);
}

#[test]
fn reports_first_garbage_reads_and_counts_all() {
    let reads = (0_u64..40).map(|at| (at, at + 1, vec![read(at.cast_signed(), &[7])]));
    let finding = lists(&history(&reads.collect::<Vec<_>>()), &Budget::default());
    assert_eq!(finding.anomalies.len(), 16);
    assert_eq!(finding.statistics["violations"]["garbage-read"], 40);
    assert_eq!(
        [&finding.details["violations"], &finding.details["omitted"]],
        [40, 24]
    );
}

/// Returns `count` pairs of concurrent transactions that each form a G2-item cycle.
fn write_skews(count: i64) -> Vec<(u64, u64, Vec<Step>)> {
    let skew = |x, y| (1, 9, vec![read(x, &[]), append(y, 1)]);
    (0..count)
        .flat_map(|pair| [skew(2 * pair, 2 * pair + 1), skew(2 * pair + 1, 2 * pair)])
        .collect()
}

fn at_level(level: Level, transactions: &[(u64, u64, Vec<Step>)]) -> Finding {
    analyze(Kind::ListAppend, &history(transactions), &Budget::default()).finding(level)
}

#[test]
fn permitted_anomalies_are_counted_but_not_listed() {
    let finding = at_level(Level::SnapshotIsolation, &write_skews(40));
    assert_eq!(
        (finding.validity, finding.anomalies.len()),
        (Validity::Valid, 0)
    );
    assert_eq!(finding.statistics["permitted"], json!({"G2-item": 40}));
    assert_eq!(finding.statistics["violations"], json!({}));
    assert_eq!(
        finding.statistics["strongest_level"],
        "strong-snapshot-isolation"
    );
}

#[test]
fn permitted_cycles_hide_no_forbidden_cycle() {
    // The stale read is in the same component as the last write skew.
    let mut all = write_skews(40);
    all.push((10, 11, vec![read(79, &[])]));
    let finding = at_level(Level::StrongSnapshotIsolation, &all);
    let [anomaly] = &finding.anomalies[..] else {
        panic!("{}", finding.details);
    };
    assert_eq!(anomaly.kind, "G-single-realtime");
    assert_eq!(anomaly.details["type"], "cycle");
    assert_eq!(finding.statistics["permitted"], json!({"G2-item": 40}));
    assert_eq!(
        finding.details["strongest_levels"],
        json!(["strong-session-snapshot-isolation", "strong-read-committed"])
    );
}

#[test]
fn permitted_anomalies_hide_no_forbidden_one_of_their_kind() {
    let mut all = Vec::new();
    for key in 2..22 {
        all.push((1, 9, vec![append(key, 1)]));
        all.push((1, 9, vec![read(key, &[1]), append(-key, 1)]));
        all.push((1, 9, vec![read(-key, &[1]), read(key, &[])]));
    }
    all.push((1, 9, vec![append(0, 1), append(1, 1)]));
    all.push((1, 9, vec![read(0, &[1]), read(1, &[])]));
    let finding = at_level(Level::ReadAtomic, &all);
    assert_eq!(finding.anomalies[0].events, [61, 60]);
    assert_eq!(finding.statistics["violations"], json!({"G-single": 1}));
    assert_eq!(finding.statistics["permitted"], json!({"G-single": 20}));
}

#[test]
fn fractured_read_names_both_keys() {
    // The reader's rw edge leads to the first transaction, so the cycle has three edges.
    let all = [
        (1, 9, vec![append(1, 1)]),
        (1, 9, vec![append(1, 2), append(2, 3)]),
        (1, 9, vec![read(1, &[]), read(2, &[3])]),
        (1, 9, vec![read(1, &[1, 2])]),
    ];
    let anomaly = &at_level(Level::ReadAtomic, &all).anomalies[0];
    assert_eq!(
        (anomaly.kind.as_str(), &anomaly.events[..]),
        ("fractured-read", &[2, 1][..])
    );
    insta::assert_snapshot!(anomaly.details);
}

#[test]
fn exhausted_budget_reports_progress() {
    let history = large(20_000, Fault::Nothing);
    let no_time = Budget {
        wall_max: Some(Duration::ZERO),
        ..Budget::default()
    };
    let bytes = |bytes_max| Budget {
        bytes_max,
        ..Budget::default()
    };
    let mut wording = Vec::new();
    for (budget, resource, stage) in [
        (no_time, "time", "transactions"),
        (bytes(1_000_000), "memory", "transactions"),
        (bytes(2_500_000), "memory", "cycles"),
    ] {
        let finding = lists(&history, &budget);
        assert_eq!(finding.validity, Validity::Unknown, "{budget:?}");
        let reason = &finding.details["undecided"][0];
        assert_eq!(
            [&reason["resource"], &reason["progress"]["stage"]],
            [resource, stage]
        );
        // The progress in the second case depends on the sizes of internal types.
        if budget.bytes_max != 1_000_000 {
            wording.push(finding.details.to_string());
        }
    }
    insta::assert_snapshot!(wording.join("\n"));
    let finding = lists(&history, &bytes(20_000_000));
    assert_eq!(finding.validity, Validity::Valid, "{}", finding.details);
}

#[test]
fn violations_survive_budget_exhaustion() {
    let mut all = vec![(0, 1, vec![append(-1, 1), read(-1, &[])])];
    for at in 1_u64..30_000 {
        all.push((at, at + 1, vec![append(1, at.cast_signed())]));
    }
    let budget = Budget {
        bytes_max: 100_000,
        ..Budget::default()
    };
    let finding = lists(&history(&all), &budget);
    assert_eq!(finding.validity, Validity::Invalid);
    assert_eq!(finding.statistics["violations"], json!({"internal": 1}));
    assert_eq!(finding.details["undecided"][0]["resource"], "memory");
}

#[test]
fn value_written_twice_is_undecided() {
    let history = history(&[
        (1, 2, vec![append(1, 1)]),
        (3, 4, vec![append(1, 1)]),
        (5, 6, vec![append(2, 1)]),
    ]);
    let finding = lists(&history, &Budget::default());
    assert_eq!(finding.validity, Validity::Unknown);
    assert_eq!(
        finding.details["undecided"],
        json!([{"type": "ambiguous_writes", "skipped": 1, "keys": 2, "first_key": 1,
            "involves_initial_value": false}])
    );
}

#[test]
fn register_write_in_list_history_is_undecided() {
    let write = Step::Write(Name::Number(1), 1);
    let finding = lists(&history(&[(1, 2, vec![write])]), &Budget::default());
    assert_eq!(finding.validity, Validity::Unknown);
    assert_eq!(finding.details["undecided"][0]["type"], "unsupported_step");
}

#[test]
fn unread_appends_need_linearly_many_edges() {
    let many = size(2_000, 20_000);
    let mut all = Vec::new();
    for at in 0_u64..many {
        all.push((at, 10 * many, vec![append(1, at.cast_signed())]));
        all.push((at, 10 * many, vec![read(1, &[])]));
    }
    let finding = lists(&history(&all), &Budget::default());
    assert_eq!(finding.validity, Validity::Valid);
    let dependencies = finding.statistics["dependencies"].as_u64().unwrap();
    assert!(dependencies < 5 * all.len() as u64, "{dependencies}");
}

#[test]
fn very_long_cycle_is_found_and_abbreviated() {
    let count = 100_000;
    let mut all: Vec<_> = (0..count).map(|at| (1, 9, vec![append(1, at)])).collect();
    all[0].2.push(append(2, 2));
    all[usize::try_from(count).unwrap() - 1]
        .2
        .push(append(2, 1));
    let order: Vec<i64> = (0..count).collect();
    all.push((10, 11, vec![read(1, &order), read(2, &[1, 2])]));
    let finding = lists(&history(&all), &Budget::default());
    let [anomaly] = &finding.anomalies[..] else {
        panic!("{}", finding.details);
    };
    assert_eq!(anomaly.kind, "G0");
    assert_eq!(anomaly.events.len(), 100_000);
    let edges = anomaly.details["edges"].as_array().unwrap();
    assert_eq!(edges.len(), 13);
    assert_eq!([&edges[12]["from"], &edges[12]["to"]], [99_999, 0]);
    insta::assert_snapshot!(anomaly.details);
}

#[test]
fn nil_in_a_completion_is_an_empty_read() {
    assert_cases(
        r#"--model rw-register; 1 txn [[:w x 1]] → [[:w x 1]];
            2 txn [[:r x nil]] → [[:r x nil]] => invalid;
            anomalies/0/kind = "G-single-realtime"; anomalies/0/lines = [3, 1]
        --model list-append; 1 txn [[:append x 1]] → [[:append x 1]];
            2 txn [[:r x nil]] → [[:r x nil]] => invalid; anomalies/0/kind = "G-single-realtime""#,
    );
}

#[test]
fn facts_use_original_values_and_client_names() {
    let text = edn(&[
        ":alice txn [[:append x \"a\"]] → [[:append x \"a\"]]",
        ":bob txn [[:r x nil]] → [[:r x []]]",
    ]);
    let finding = check_as(&text, Some(ModelName::ListAppend), "").finding;
    assert_eq!(finding.property.as_deref(), Some("strict serializability"));
    assert_eq!(finding.counts.operations, Some(2));
    let details = &finding.anomalies[0].details;
    assert_eq!(
        details["edges"][0],
        json!({"from": 0, "to": 1, "dependency": "rw", "key": "x", "reason": "missed_append",
                "read": {"omitted": 0, "elements": []}, "element": "a", "is_unread": true})
    );
    assert_eq!(
        details["transactions"][1],
        json!({"process": "alice", "position": {"line": 1}, "outcome": "ok",
                "steps": [{"f": "append", "key": "x", "value": "a"}], "omitted_steps": 0})
    );
    insta::assert_snapshot!(details);
}

#[test]
fn aborted_read_lists_the_reader_first() {
    assert_cases(
        r#"--model rw-register; 1 invoke txn [[:w x 2.5]]; 1 fail txn [[:w x 2.5]];
            2 txn [[:r x nil]] → [[:r x 2.5]] => invalid; anomalies/0/lines = [3, 1];
            anomaly/type = "aborted_read"; anomaly/key = "x"; anomaly/value = 2.5;
            anomaly/rules_out = "read-committed""#,
    );
}

#[test]
fn invalid_steps_are_errors_with_line_numbers() {
    let mut wording = Vec::new();
    for (invoked, completed, line) in [
        ("[[:w x 1]]", "nil", 1),
        ("5", "nil", 1),
        ("[5]", "nil", 1),
        ("[[:append x]]", "nil", 1),
        ("[[:append [] 1]]", "nil", 1),
        ("[[:append x nil]]", "nil", 1),
        ("[[:add x \"a\"]]", "nil", 1),
        ("[[:append x \"a\"]]", "[[:append x \"b\"]]", 2),
        ("[[:append x 1]]", "[]", 2),
    ] {
        let text = script(&format!("1 txn {invoked} → {completed}"));
        let result = check_bytes(text.as_bytes(), Some(ModelName::ListAppend), "");
        let Err(CheckError::File(FileError::Format { source, .. })) = result else {
            panic!("{invoked}: {result:?}");
        };
        assert_eq!(source.line, line, "{invoked}");
        wording.push(format!("{invoked} {completed} => {source}"));
    }
    insta::assert_snapshot!(wording.join("\n"));
}

#[test]
fn summary_wording() {
    let skew = history(&[
        (1, 9, vec![append(1, 1), append(2, 1)]),
        (1, 9, vec![read(1, &[1]), read(2, &[])]),
    ]);
    let twice = history(&[(1, 2, vec![append(1, 1)]), (3, 4, vec![append(1, 1)])]);
    let unsupported = history(&[(1, 2, vec![Step::Write(Name::Number(1), 1)])]);
    let unwritten = history(&[(1, 2, vec![read(1, &[7])])]);
    let (cycles, strict) = (write_cycles(40), Level::StrictSerializable);
    let cases = [
        ("skew", Kind::ListAppend, &skew, strict),
        ("skew", Kind::ListAppend, &skew, Level::ReadCommitted),
        ("cycles", Kind::ListAppend, &cycles, strict),
        ("twice", Kind::ListAppend, &twice, Level::Serializable),
        ("unsupported", Kind::ListAppend, &unsupported, strict),
        ("unwritten", Kind::RwRegister, &unwritten, strict),
    ];
    let lines = cases.map(|(name, kind, history, level)| {
        let finding = analyze(kind, history, &Budget::default()).finding(level);
        format!("{name} at {level:?} => {}", finding.details)
    });
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
#[allow(deprecated)]
fn deprecated_api_matches_the_typed_findings() {
    use ordeal_checker::transaction::{check, isolation};
    let (kind, budget) = (Kind::ListAppend, Budget::default());
    let twice = history(&[(1, 2, vec![append(1, 1)]), (3, 4, vec![append(1, 1)])]);
    for history in [
        history(&[]),
        twice,
        write_cycles(20),
        large(100, Fault::Nothing),
    ] {
        let old = check(kind, &history, &budget).finding();
        let new: ordeal_checker::verdict::Finding = lists(&history, &budget).into();
        assert_eq!((old.validity, old.anomalies), (new.validity, new.anomalies));
        assert_eq!(
            isolation(kind, &history, &budget).strongest(),
            analyze(kind, &history, &budget).strongest()
        );
    }
}

#[test]
fn unwritten_value_is_the_initial_value() {
    assert_cases(
        r#"0 txn [[:r 1 nil]] → [[:r 1 3]]; 1 txn [[:w 1 2]] → nil;
            2 txn [[:r 1 nil]] → [[:r 1 2]] => valid; details/inferred_initial_values = 1
        1 txn [[:w 1 2]] → nil; 0 txn [[:r 1 nil]] → [[:r 1 3]];
            2 txn [[:r 1 nil]] → [[:r 1 2]] => invalid; anomalies/0/kind = "G-single-realtime""#,
    );
}

#[test]
fn order_search_decides_blind_register_writes() {
    assert_cases(
        "given 0 invoke txn [[:w x 1] [:w y 1]]; 1 invoke txn [[:w x 2] [:w y 2]];
            2 invoke txn [[:r x nil] [:r y nil]];
            3 txn [[:r x nil] [:r y nil]] → [[:r x 2] [:r y 2]]; 0 ok txn nil; 1 ok txn nil
        2 ok txn [[:r x 1] [:r y 1]] => valid
        2 ok txn [[:r x 1] [:r y 2]] => invalid",
    );
}
