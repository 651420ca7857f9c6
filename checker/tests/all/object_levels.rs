//! Tests the levels below linearizability: on simulated stores, against exhaustive search, and on
//! known histories.

mod definition;
mod gossip;
mod log;
mod script;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use ordeal_checker::budget::Budget;
use ordeal_checker::check::{Level, ModelName};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, EventKind};
use ordeal_checker::model::{CasRegister, Model, PerKey};
use ordeal_checker::sequential::{self, Decision};
use serde_json::{Value, json};

use crate::cases::assert_cases;
use crate::history_file::{self, check_at, check_text};
use crate::support::{Random, seeds, size};
use log::Load;
use script::{check, checker};

const SESSION_LEVELS: [Level; 5] = [
    Level::Causal,
    Level::ReadYourWrites,
    Level::MonotonicReads,
    Level::MonotonicWrites,
    Level::WritesFollowReads,
];
const EVENTUAL_MODELS: [ModelName; 4] = [
    ModelName::Register,
    ModelName::Set,
    ModelName::Counter,
    ModelName::Kv,
];
const LOAD: Load = Load {
    operations: 2_000,
    clients: 20,
    window: 400,
    timeouts: 50,
    lag: 500,
    has_deletes: false,
    model: ModelName::Register,
    is_roaming: false,
};

/// Returns the seeds of 10,000 histories in the full tests, and of 50 in the quick ones.
fn histories() -> std::ops::Range<u64> {
    seeds(0..size(2_000, 10_000))
}

fn model_of(seed: u64) -> ModelName {
    [ModelName::Register, ModelName::Set][usize::from(seed % 2 == 1)]
}

/// Returns true if no read returned a result, in which case a valid history is reported as unknown.
fn is_vacuous(finding: &Finding) -> bool {
    let kind = &finding.details["type"];
    kind == "unanswered_reads" || kind == "no_completed_operations"
}

#[test]
fn stores_with_one_guarantee_are_never_flagged() {
    for level in SESSION_LEVELS {
        let (mut undecided, mut weak, seeds) = (0, 0, histories());
        for seed in seeds.clone() {
            let (model, deletes) = (model_of(seed), seed % 4 > 1);
            let ops = gossip::history(level, model, deletes, &mut Random(seed));
            let finding = check(&ops, model, level);
            let is_undecided = deletes && finding.validity == Validity::Unknown;
            let is_accepted = finding.validity == Validity::Valid || is_undecided;
            assert!(is_accepted, "{level} {seed}: {finding:?}");
            undecided += usize::from(is_undecided);
            let strongest = finding.details["strongest_levels"].as_array();
            weak += usize::from(strongest.is_some_and(|all| all.contains(&json!(level))));
        }
        let count = seeds.count();
        println!("{level}: {undecided} of {count} undecided, {weak} at no stronger level");
        assert!(undecided <= count / 100 && weak >= count / 50);
    }
}

#[test]
fn converging_stores_are_never_flagged() {
    for seed in histories() {
        let model = EVENTUAL_MODELS[usize::try_from(seed % 4).unwrap()];
        let ops = gossip::converging(model, 16, false, &mut Random(seed));
        let finding = check(&ops, model, Level::Eventual);
        assert_eq!(finding.validity, Validity::Valid, "{seed}: {finding:?}");
    }
}

#[test]
fn session_levels_and_schedules_match_exhaustive_search() {
    for level in SESSION_LEVELS.into_iter().chain([Level::Sequential]) {
        let (mut counts, mut undecided, seeds) = ([0; 2], 0, histories());
        for seed in seeds.clone() {
            let (model, is_unique) = (model_of(seed), seed % 4 > 1);
            let ops = script::random_ops(model, is_unique, &mut Random(seed));
            let (finding, holds) = (check(&ops, model, level), definition::holds(level, &ops));
            counts[usize::from(holds)] += 1;
            let is_right = match finding.validity {
                Validity::Unknown if is_vacuous(&finding) => holds,
                Validity::Unknown => {
                    undecided += 1;
                    !is_unique || level == Level::Sequential && model == ModelName::Set
                }
                validity => holds == (validity == Validity::Valid),
            };
            assert!(is_right, "{level} {seed}: {holds} {ops:?} {finding:?}");
        }
        let count = seeds.count();
        println!("{level}: {counts:?} invalid and valid, {undecided} undecided");
        assert!(counts.iter().all(|some| *some >= count / 20) && undecided <= count / 20);
    }
}

#[test]
fn sequential_check_matches_exhaustive_search() {
    let mut counts = [0; 2];
    for seed in seeds(0..40_000) {
        let ops = script::random_ops(ModelName::Register, false, &mut Random(seed));
        let (holds, history) = (
            definition::holds(Level::Sequential, &ops),
            script::registers(&ops),
        );
        counts[usize::from(holds)] += 1;
        let order = match sequential::check(&PerKey::new(CasRegister), &history, &Budget::default())
        {
            Decision::Valid { order } if holds => order,
            Decision::Invalid { .. } if !holds => continue,
            decision => panic!("seed {seed}: {decision:?} for {ops:?}"),
        };
        let mut states = BTreeMap::new();
        for one in order.iter().map(|id| history.get(*id)) {
            let state = states.entry(one.op().key).or_default();
            let next = CasRegister.step(state, &one.op().op, one.outcome().ok());
            *state = next.unwrap_or_else(|| panic!("seed {seed}: {order:?} of {ops:?}"));
        }
    }
    assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
}

#[test]
fn eventual_consistency_matches_exhaustive_search() {
    let mut counts = [0; 2];
    for seed in histories() {
        let model = EVENTUAL_MODELS[usize::try_from(seed % 4).unwrap()];
        let ops = gossip::converging(model, 1 + seed % 5, true, &mut Random(seed));
        let holds = definition::converges(&gossip::initial(model), &ops);
        counts[usize::from(holds)] += 1;
        let finding = check(&ops, model, Level::Eventual);
        let is_right = match finding.validity {
            Validity::Unknown => !holds && finding.details["type"] == "late_write",
            validity => holds == (validity == Validity::Valid),
        };
        assert!(is_right, "{seed}: {holds} {ops:?} {finding:?}");
    }
    assert!(
        counts[0] > counts[1] / 5 && counts[1] > counts[0] / 5,
        "{counts:?}"
    );
}

/// Checks a simulated run, and the `extra` events after it.
fn check_run(load: Load, seed: u64, level: Level, extra: &[Event]) -> Finding {
    let (mut checker, mut line) = (checker(load.model, Some(level)), 0);
    let mut record = |event: &Event| {
        line += 1;
        checker.record(line, event).unwrap();
    };
    log::simulate(load, seed, &mut record);
    extra.iter().for_each(record);
    checker.finish(&Budget::default()).finding
}

#[test]
fn runs_with_local_reads_are_sequential() {
    for seed in seeds(0..160) {
        let load = Load {
            has_deletes: seed % 4 == 1,
            model: EVENTUAL_MODELS[usize::try_from(seed % 4).unwrap().saturating_sub(1)],
            ..LOAD
        };
        let finding = check_run(load, seed, Level::Sequential, &[]);
        assert_eq!(finding.validity, Validity::Valid, "{seed}: {finding:?}");
        assert_eq!(finding.statistics["strongest_level"], "sequential");
        assert!(finding.statistics["permitted"]["stale-read"].as_u64() > Some(0));
    }
}

/// Two new processes each write a key and miss the other's write, which is causally consistent.
fn store_buffering() -> Vec<Event> {
    let (mut events, mut index) = (Vec::new(), 1 << 30);
    for (f, id, key, value) in [
        ("write", 0, 0, json!(1)),
        ("write", 1, 1, json!(1)),
        ("read", 0, 1, Value::Null),
        ("read", 1, 0, Value::Null),
    ] {
        let mut event = log::event((1 << 30) + id, f, (1 << 30) + key, value);
        for kind in [EventKind::Invoke, EventKind::Ok] {
            (event.kind, event.index, event.time.0) = (kind, index, index << 10);
            events.push(event.clone());
            index += 1;
        }
    }
    events
}

fn assert_violations_are_found(load: Load) {
    let finding = check_run(load, 1, Level::Sequential, &store_buffering());
    assert_eq!(finding.validity, Validity::Invalid);
    assert_eq!(finding.statistics["strongest_level"], "causal");
    let events = finding.anomalies[0].events.iter().map(|at| at - (1 << 30));
    assert_eq!(Vec::from_iter(events), [6, 4, 2, 0]);
    let is_roaming = true;
    let finding = check_run(Load { is_roaming, ..load }, 1, Level::Sequential, &[]);
    assert_eq!(finding.validity, Validity::Invalid);
    assert_eq!(finding.statistics["strongest_level"], "eventual");
}

#[test]
fn violations_in_long_runs_are_found_and_minimized() {
    assert_violations_are_found(LOAD);
}

#[test]
fn counter_that_goes_back_is_not_sequential() {
    let load = Load {
        operations: 400,
        model: ModelName::Counter,
        is_roaming: true,
        ..LOAD
    };
    let finding = check_run(load, 1, Level::Sequential, &[]);
    assert_eq!(finding.validity, Validity::Invalid);
    let details = &finding.anomalies[0].details;
    assert_eq!(details["read"]["process"], details["previous"]["process"]);
}

#[test]
#[ignore = "simulates 600,000 operations"]
fn runs_of_100_000_operations_are_decided() {
    for has_deletes in [false, true] {
        let load = Load {
            operations: 100_000,
            has_deletes,
            ..LOAD
        };
        let finding = check_run(load, 1, Level::Sequential, &[]);
        assert_eq!(finding.validity, Validity::Valid);
        assert_violations_are_found(load);
    }
}

#[test]
fn each_guarantee_has_a_history_that_violates_only_it() {
    let histories = [
        "0 write [:x 1]; 0 write [:y 1]; 1 read [:y 1]; 1 write [:z 1]; 2 read [:z 1]; \
         2 read [:x nil]",
        "0 write [:x 1]; 0 write [:x 2]; 0 read [:x 1]",
        "0 write [:x 1]; 1 write [:x 2]; 2 read [:x 1]; 2 read [:x 2]; 2 read [:x 1]",
        "0 write [:x 1]; 0 write [:y 1]; 1 read [:y 1]; 1 read [:x nil]",
        "0 write [:x 1]; 1 read [:x 1]; 1 write [:y 1]; 2 read [:y 1]; 2 read [:x nil]",
    ];
    let mut text = String::new();
    for (violated, history) in SESSION_LEVELS.into_iter().zip(histories) {
        let file = history_file::script(history);
        for level in SESSION_LEVELS {
            let finding = check_at(file.as_bytes(), None, level).finding;
            let is_invalid = finding.validity == Validity::Invalid;
            assert_eq!(is_invalid, level.implies(violated), "{history} at {level}");
            if level == violated {
                let anomaly = &finding.anomalies[0];
                assert_eq!(anomaly.lines[0], file.lines().count() as u64 - 1);
                let (summary, kind) = (&finding.details, &anomaly.kind);
                writeln!(text, "{summary}\n{kind}: {}\n", anomaly.details).unwrap();
            }
        }
    }
    insta::assert_snapshot!(text);
}

/// The histories of figure 2 in Bouajjani, Enea, Guerraoui and Hamza 2017 that satisfy only causal
/// memory, only causal convergence, or neither.
#[test]
fn causal_memory_and_causal_convergence_both_pass() {
    assert_cases(
        r#"given --level causal
        0 write [:x 1]; 1 write [:x 2]; 0 read [:x 2]; 1 read [:x 1] => valid;
            statistics/strongest_level = "causal"
        0 write [:z 1]; 0 write [:x 1]; 0 write [:y 1]; 1 write [:x 2]; 1 read [:z nil];
            1 read [:y 1]; 1 read [:x 2] => valid; statistics/strongest_level = "causal"
        0 write [:x 1]; 1 write [:x 2]; 1 read [:x 1]; 1 read [:x 2] => valid;
            statistics/strongest_level = "causal""#,
    );
}

#[test]
fn deleted_value_must_not_come_back() {
    assert_cases(
        "given --model register; 0 write 1; 0 delete nil; 0 read nil; 0 read 1
        --level read-your-writes => invalid
        --level causal => invalid
        # The nil may have been the initial value.
        --level monotonic-reads => valid",
    );
}

#[test]
fn final_reads_decide_eventual_consistency() {
    let converges = include_str!("../fixtures/counter-converges.edn");
    let diverges = include_str!("../fixtures/counter-never-converges.edn");
    let eventual = |text: &str| check_at(text.as_bytes(), None, Level::Eventual).finding;
    let findings = [
        eventual(converges),
        eventual(diverges),
        eventual(&diverges.replace(":value 5", ":value 2")),
        eventual(&converges.replace(", :final? true", "")),
        check_text(converges).finding,
        check_text(include_str!("../fixtures/broadcast.edn")).finding,
    ];
    let results = findings.each_ref().map(|finding| finding.validity);
    let (valid, invalid) = (Validity::Valid, Validity::Invalid);
    assert_eq!(
        results,
        [valid, invalid, invalid, Validity::Unknown, invalid, valid]
    );
    assert_eq!(
        findings[0].statistics["permitted"],
        json!({"stale-read": 1})
    );
    assert_eq!(findings[1].anomalies[0].lines, [5, 7]);
    assert_eq!(
        findings[4].details["strongest_levels"],
        json!(["sequential", "eventual"])
    );
    let mut text = String::new();
    for finding in &findings {
        writeln!(text, "{}", finding.details).unwrap();
        for anomaly in finding
            .anomalies
            .iter()
            .filter(|_| finding.check != "linearizability")
        {
            writeln!(text, "  {}: {}", anomaly.kind, anomaly.details).unwrap();
        }
    }
    insta::assert_snapshot!(text);
}

#[test]
fn convergence_is_timed_from_the_last_write() {
    let mut text = String::new();
    let reads = [
        (30, "nil", false),
        (70, "nil", false),
        (90, "1", false),
        (500, "1", true),
    ];
    let reads = reads.map(|(at, value, is_final)| (at, "read", value, is_final));
    for (at, f, value, is_final) in [(10, "write", "1", false)].into_iter().chain(reads) {
        for (kind, ms) in [("invoke", at), ("ok", at + 5)] {
            let fields = format!(":f :{f}, :value {value}, :time {ms}000000, :final? {is_final}");
            writeln!(text, "{{:process {at}, :type :{kind}, {fields}}}").unwrap();
        }
    }
    let finding = check_at(text.as_bytes(), None, Level::Eventual).finding;
    assert_eq!(finding.statistics["convergence_ms"], 55.0);
}
