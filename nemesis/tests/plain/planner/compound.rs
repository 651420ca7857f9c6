//! Tests of compound faults and background faults.

use std::collections::BTreeSet;

use ordeal_nemesis::{
    Fault, FaultClass, Schedule,
    planner::{
        Nemesis, PlanSpec, atlas, plan, plan_with_compound_faults, with_background_faults,
        with_bit_rot,
    },
};

fn schedule(spec: &PlanSpec) -> Schedule {
    with_background_faults(plan_with_compound_faults(spec).unwrap(), spec)
}

#[test]
fn compound_schedules_are_valid_and_survivable() {
    let mut texts = BTreeSet::new();
    for seed in 0..300 {
        for (nodes, time_ms) in [
            (1, 30_000),
            (2, 10_000),
            (3, 30_000),
            (5, 30_000),
            (7, 90_000),
        ] {
            if seed >= 30 && nodes != 5 && !super::uses_all_seeds() {
                continue;
            }
            let spec = PlanSpec::new(Nemesis::Mixed, nodes, time_ms, seed);
            let schedule = schedule(&spec);
            schedule.validate(nodes, time_ms - 500).unwrap();
            assert!(atlas::max_destroyed(&schedule, nodes) <= atlas::max_expendable(nodes));
            assert_eq!(schedule, self::schedule(&spec), "planning is deterministic");
            let faults = schedule.faults.iter();
            texts.extend(faults.map(|planned| planned.fault.to_string()));
        }
    }
    for text in [
        "packets all: delay 3ms ±1ms",
        "campaign n1",
        "shrink n1",
        "step-down",
        "one-way n2 n3 n4 n5 -> n1",
        "transfer any",
        "restart leader",
        "restart n1",
        "disk n1: fsync-error",
    ] {
        assert!(texts.contains(text), "{text}");
    }
}

#[test]
fn excluded_classes_are_not_added() {
    let without = [
        FaultClass::Packet,
        FaultClass::Admin,
        FaultClass::Membership,
        FaultClass::Stop,
        FaultClass::PowerLoss,
    ];
    for seed in 0..100 {
        let spec = PlanSpec {
            without: without.into(),
            ..PlanSpec::new(Nemesis::Mixed, 5, 30_000, seed)
        };
        assert!(schedule(&spec).classes().is_disjoint(&without.into()));
    }
}

#[test]
fn only_long_mixed_runs_get_compound_faults() {
    for (nemesis, time_ms) in [(Nemesis::Mixed, 19_999), (Nemesis::Swarm, 30_000)] {
        let spec = PlanSpec::new(nemesis, 5, time_ms, 7);
        assert_eq!(plan_with_compound_faults(&spec), plan(&spec));
    }
}

#[test]
fn only_small_uniform_delay_is_background_latency() {
    let is_background_latency = |text: &str| text.parse::<Fault>().unwrap().is_background_latency();
    assert!(is_background_latency("packets all: delay 8ms ±2ms"));
    for other in [
        "packets all: delay 9ms ±2ms",
        "packets n1: delay 1ms",
        "packets all: delay 1ms, loss 1%",
        "isolate leader",
    ] {
        assert!(!is_background_latency(other), "{other}");
    }
}

#[test]
fn three_seeds_cover_compounds_and_bit_rot() {
    for first in 1..50 {
        let mut texts = String::new();
        for seed in first..first + 3 {
            let spec = PlanSpec::new(Nemesis::Mixed, 5, 30_000, seed);
            let schedule = with_bit_rot(schedule(&spec), &spec);
            schedule.validate(5, 30_000).unwrap();
            assert_eq!(atlas::too_close(&schedule, 5), None);
            assert!(atlas::max_destroyed(&schedule, 5) <= 2);
            texts += &schedule.to_string();
        }
        assert_eq!(texts.matches("bit-flip").count(), 1);
        for text in [
            "fsync-error",
            ": isolated",
            "transfer n",
            "snapshot all",
            "slow-fsync 200ms",
        ] {
            assert!(
                texts.contains(text),
                "{text} is missing from the three seeds starting at {first}"
            );
        }
    }
}
