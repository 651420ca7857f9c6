//! Tests of the released functions that add faults to a schedule.

use std::collections::BTreeSet;

use ordeal_nemesis::{
    Fault, FaultClass, Schedule,
    planner::{
        Nemesis, PlanSpec, atlas, plan, plan_with_compound_faults, with_admin_commands,
        with_background_faults, with_bit_rot,
    },
};

fn with_all(spec: &PlanSpec) -> Schedule {
    let schedule = with_background_faults(plan_with_compound_faults(spec).unwrap(), spec);
    with_bit_rot(with_admin_commands(schedule, spec), spec)
}

#[test]
fn schedules_stay_valid_and_survivable() {
    let mut texts = BTreeSet::new();
    let sizes = [
        (1, 30_000),
        (2, 10_000),
        (3, 30_000),
        (5, 30_000),
        (7, 90_000),
    ];
    for seed in 0..if super::uses_all_seeds() { 300 } else { 30 } {
        for (nodes, time_ms) in sizes {
            let schedule = with_all(&PlanSpec::new(Nemesis::Mixed, nodes, time_ms, seed));
            schedule.validate(nodes, time_ms - 500).unwrap();
            assert_eq!(atlas::too_close(&schedule, nodes), None, "{schedule}");
            let destroyed = atlas::max_destroyed(&schedule, nodes);
            assert!(destroyed <= atlas::max_expendable(nodes), "{schedule}");
            texts.extend(schedule.faults.iter().map(|it| it.fault.to_string()));
        }
    }
    for text in [
        "packets all: delay 3ms ±1ms",
        "restart leader",
        "transfer any",
        "step-down",
    ] {
        assert!(texts.contains(text), "{text}");
    }
}

#[test]
fn commands_fill_gaps_without_changing_faults() {
    let mut added = 0;
    for (seed, nodes) in (0..90).zip([1, 3, 5].into_iter().cycle()) {
        let spec = PlanSpec::new(Nemesis::Mixed, nodes, 30_000, seed);
        let without = plan(&spec).unwrap();
        let with = with_admin_commands(without.clone(), &spec)
            .faults
            .into_iter();
        let (commands, mut faults): (Vec<_>, Vec<_>) =
            with.partition(|it| it.fault.class() == FaultClass::Admin);
        assert!(nodes > 1 || commands.is_empty());
        added += usize::from(!commands.is_empty());
        for (id, fault) in (1..).zip(&mut faults) {
            fault.id = id;
            let mut all = commands.iter();
            assert!(all.all(|it| fault.heal_ms() <= it.at_ms || it.heal_ms() <= fault.at_ms));
        }
        assert_eq!(faults, without.faults);
    }
    assert!(added > 40, "{added} of 60");
}

#[test]
fn excluded_classes_are_not_added() {
    use FaultClass::{Admin, Damage, Packet, Stop};
    let without = BTreeSet::from([Admin, Damage, Packet, Stop]);
    for seed in 0..30 {
        let spec = PlanSpec {
            without: without.clone(),
            ..PlanSpec::new(Nemesis::Mixed, 5, 30_000, seed)
        };
        assert!(with_all(&spec).classes().is_disjoint(&without));
    }
}

#[test]
fn every_third_long_run_gets_bit_rot() {
    for (time_ms, expected) in [(19_999, 0), (20_000, 1)] {
        let text = |seed| with_all(&PlanSpec::new(Nemesis::Mixed, 5, time_ms, seed)).to_string();
        let counts = Vec::from_iter((0..30).map(|seed| text(seed).matches("bit-flip").count()));
        assert!(
            counts
                .windows(3)
                .all(|it| it.iter().sum::<usize>() == expected)
        );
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
