//! Tests of the planner: golden schedules in `tests/plans/*.txt`, and constraints that must hold
//! over many seeds.
//!
//! Each case in a golden file is a request, `----`, and the resulting schedule. After an intended
//! change, run `INSTA_UPDATE=always cargo test -p ordeal-nemesis --test plain planner` and review
//! the diff.

mod additions;
mod checksums;
mod disks;
mod documented;
mod lists;

use std::{collections::BTreeSet, fs, path::Path, sync::LazyLock};

use ordeal_nemesis::{
    Fault, FaultClass, Node, PacketEffect, PlannedFault, Schedule, Scope, Targets,
    planner::{Nemesis, PlanError, PlanSpec, atlas, plan},
    schedule::ScheduleError,
};

#[test]
fn schedules_match_golden_files() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/plans");
    let mut files: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    assert!(!files.is_empty());
    for path in files {
        let expected = fs::read_to_string(&path).unwrap();
        let actual: Vec<String> = expected.split("\n\n").map(rerun).collect();
        let actual = format!("{}\n", actual.join("\n\n"));
        if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
            fs::write(&path, &actual).unwrap();
        } else {
            assert_eq!(actual, expected, "{} differs", path.display());
        }
    }
}

/// Reruns the request of a golden `case` and returns the case with the actual schedule.
fn rerun(case: &str) -> String {
    let request = case.lines().next().unwrap();
    let words: Vec<&str> = request.split_whitespace().collect();
    let [nemesis, nodes, "nodes", time, "s", "seed", seed] = words[..] else {
        panic!("`{request}` is not `NEMESIS N nodes T s seed S`")
    };
    let time_ms = time.parse::<u64>().unwrap() * 1000;
    let spec = PlanSpec::new(
        nemesis.parse().unwrap(),
        nodes.parse().unwrap(),
        time_ms,
        seed.parse().unwrap(),
    );
    let result = match plan(&spec) {
        Ok(schedule) if schedule.faults.is_empty() => "no fault".to_owned(),
        Ok(schedule) => schedule.to_string(),
        Err(error) => format!("error: {error}\n"),
    };
    format!("{request}\n----\n{}", result.trim_end_matches('\n'))
}

/// Calls `check` with the plan of every nemesis, for 12 seeds and each supported cluster size up to
/// 9.
fn for_many_specs(mut check: impl FnMut(&PlanSpec, &Schedule)) {
    static PLANS: LazyLock<Vec<(PlanSpec, Schedule)>> = LazyLock::new(|| {
        let mut plans = Vec::new();
        for nemesis in Nemesis::ALL {
            for (nodes, seed) in (1..=9).flat_map(|nodes| (0..12).map(move |seed| (nodes, seed))) {
                let spec = PlanSpec::new(nemesis, nodes, 30_000, seed);
                match plan(&spec) {
                    Ok(schedule) => plans.push((spec, schedule)),
                    Err(PlanError::Nodes { .. }) => {}
                    Err(error) => panic!("{spec:?}: {error}"),
                }
            }
        }
        plans
    });
    for (spec, schedule) in PLANS.iter() {
        check(spec, schedule);
    }
}

/// Returns true if `ORDEAL_SEEDS` asks for more than the default seeds.
fn uses_all_seeds() -> bool {
    std::env::var_os("ORDEAL_SEEDS").is_some()
}

#[test]
fn schedules_are_valid_and_heal_early() {
    for_many_specs(|spec, schedule| {
        schedule.validate(spec.nodes, spec.time_ms - 500).unwrap();
        assert_eq!(
            schedule.faults.is_empty(),
            spec.nemesis == Nemesis::None,
            "{spec:?}"
        );
    });
}

#[test]
fn mixed_plans_every_class_in_30_seconds() {
    use FaultClass::{Disk, Kill, Partition, Pause, PowerLoss};
    let all = BTreeSet::from([Kill, Pause, Partition, PowerLoss, Disk]);
    for_many_specs(|spec, schedule| {
        if spec.nemesis == Nemesis::Mixed {
            assert_eq!(schedule.classes(), all, "{spec:?}\n{schedule}");
        }
    });
}

#[test]
fn mixed_covers_every_shape_in_few_seeds() {
    let mut kinds = BTreeSet::new();
    for seed in 0..5 {
        let schedule = plan(&PlanSpec::new(Nemesis::Mixed, 5, 30_000, seed)).unwrap();
        for planned in &schedule.faults {
            let leader = if planned.fault.needs_leader() {
                " leader"
            } else {
                ""
            };
            kinds.insert(match &planned.fault {
                Fault::Partition(shape) => format!("{}{leader}", shape.name()),
                other => format!("{}{leader}", other.class()),
            });
        }
    }
    let all = [
        "clients",
        "disk",
        "disk leader",
        "halves",
        "isolate",
        "isolate leader",
        "kill",
        "kill leader",
        "one-way",
        "pause",
        "pause leader",
        "power-loss",
        "power-loss leader",
        "ring",
    ];
    assert_eq!(kinds, all.map(str::to_owned).into());
}

#[test]
fn swarm_varies_classes_and_flip_flop_alternates() {
    let classes = |seed| {
        let spec = PlanSpec::new(Nemesis::Swarm, 5, 60_000, seed);
        plan(&spec).unwrap().classes()
    };
    let distinct: BTreeSet<_> = (0..60).map(classes).collect();
    let all = BTreeSet::from_iter(distinct.iter().flatten().copied());
    assert_eq!(all, FaultClass::ALL.into());
    assert!(distinct.len() > 5, "{distinct:?}");
    assert!(distinct.iter().any(|classes| classes.len() == 4));
    for seed in 0..20 {
        let spec = PlanSpec::new(Nemesis::FlipFlop, 5, 60_000, seed);
        let schedule = plan(&spec).unwrap();
        let (last, pairs) = (schedule.faults.len() - 1, schedule.faults.windows(2));
        for pair in pairs {
            assert_eq!(
                pair[1].at_ms - pair[0].heal_ms(),
                pair[0].for_ms,
                "{schedule}"
            );
        }
        let lengths = schedule.faults[..last].iter().map(|planned| planned.for_ms);
        assert!(lengths.collect::<BTreeSet<_>>().len() <= 1, "{schedule}");
    }
}

/// Returns the packet loss rates of each swarm run, in tenths of a percent.
fn losses_of_swarms() -> Vec<Vec<u32>> {
    let loss = |planned: &PlannedFault| {
        let Fault::Packets(packets) = &planned.fault else {
            return None;
        };
        // Consider only pure loss faults. Loss combined with other effects uses another scale.
        let text = packets.shaping.to_string();
        let percent = text.strip_prefix("loss ")?.strip_suffix('%')?;
        let (whole, tenths) = percent.split_once('.').unwrap_or((percent, "0"));
        Some(whole.parse::<u32>().ok()? * 10 + tenths.parse::<u32>().ok()?)
    };
    let losses = |seed| {
        let schedule = plan(&PlanSpec::new(Nemesis::Swarm, 5, 60_000, seed)).unwrap();
        schedule.faults.iter().filter_map(loss).collect()
    };
    (0..700).map(losses).collect()
}

#[test]
fn swarm_varies_intensity_between_runs() {
    let runs = losses_of_swarms();
    let all: BTreeSet<u32> = runs.iter().flatten().copied().collect();
    assert!(all.len() > 50, "{all:?}");
    let bounds = all.first().zip(all.last()).unwrap();
    assert!(*bounds.0 >= 50 && *bounds.1 <= 500, "{bounds:?}");
    assert!(*bounds.0 < 80 && *bounds.1 > 400, "{bounds:?}");
    // Repeated faults within one run have similar intensities.
    let several = runs.iter().filter(|losses| losses.len() > 1);
    let near = several.clone().filter(|losses| {
        let (least, most) = (losses.iter().min().unwrap(), losses.iter().max().unwrap());
        most - least < 100
    });
    let (near, several) = (near.count(), several.count());
    assert!(several >= 20 && near * 2 > several, "{near} of {several}");
}

#[test]
fn packet_covers_every_effect_and_scope() {
    let (mut effects, mut targets) = (BTreeSet::new(), BTreeSet::new());
    for seed in 0..8 {
        let schedule = plan(&PlanSpec::new(Nemesis::Packet, 5, 60_000, seed)).unwrap();
        for planned in &schedule.faults {
            let packets = crate::expectations::matched!(&planned.fault, Fault::Packets(it) => it);
            effects.extend(packets.shaping.effects());
            targets.insert(match &packets.scope {
                Scope::Around(Targets::Nodes(nodes)) => format!("{} nodes", nodes.len()),
                scope => scope.to_string(),
            });
        }
    }
    let mut survivable = BTreeSet::from(PacketEffect::ALL);
    survivable.remove(&PacketEffect::CorruptDeliver);
    assert_eq!(effects, survivable);
    let all = [
        "1 nodes",
        "2 nodes",
        "3 nodes",
        "all",
        "followers",
        "leader",
    ];
    assert_eq!(targets, all.map(str::to_owned).into());
}

#[test]
fn at_most_a_minority_is_unavailable() {
    for_many_specs(|spec, schedule| {
        let hits_all = [
            Nemesis::KillAll,
            Nemesis::PauseAll,
            Nemesis::RestartAll,
            Nemesis::PowerLoss,
            Nemesis::LyingFsync,
            // These include power losses on all nodes, which overlap no other process fault.
            Nemesis::Swarm,
            Nemesis::FlipFlop,
        ];
        let for_all = |planned: &PlannedFault| planned.fault.targets() == Some(&Targets::All);
        if hits_all.contains(&spec.nemesis) && schedule.faults.iter().any(for_all) {
            return;
        }
        let minority = usize::from((spec.nodes.saturating_sub(1) / 2).max(1));
        for moment in &schedule.faults {
            let down: usize = schedule
                .faults
                .iter()
                .filter(|other| (other.at_ms..other.heal_ms()).contains(&moment.at_ms))
                .filter(|other| other.fault.hits_processes())
                .filter_map(|other| Some(other.fault.targets()?.max_nodes(spec.nodes)))
                .sum();
            assert!(
                down <= minority,
                "{spec:?}: {down} down at {} ms\n{schedule}",
                moment.at_ms
            );
        }
    });
}

#[test]
fn faults_needing_a_running_node_get_one() {
    let mut overlapping = 0;
    for_many_specs(|spec, schedule| {
        for (index, planned) in schedule.faults.iter().enumerate() {
            let (Fault::Disk(_) | Fault::Clock(_) | Fault::Admin(_)) = planned.fault else {
                continue;
            };
            let Some(Targets::Nodes(nodes)) = planned.fault.targets() else {
                continue;
            };
            let earlier = schedule.faults[..index].iter();
            let down = earlier
                .filter(|other| other.heal_ms() > planned.at_ms && other.fault.hits_processes());
            let down: BTreeSet<Node> = down
                .flat_map(|other| other.fault.targets().unwrap().possible(spec.nodes))
                .collect();
            assert!(!nodes.is_subset(&down), "{spec:?}: {planned}\n{schedule}");
            overlapping += usize::from(!down.is_empty());
        }
    });
    assert!(overlapping > 20, "{overlapping}");
}

#[test]
fn only_combined_nemeses_omit_excluded_classes() {
    use FaultClass::{Admin, Damage, Membership, PowerLoss};
    let without = BTreeSet::from([PowerLoss, Damage, Membership, Admin]);
    for nemesis in [Nemesis::Mixed, Nemesis::Swarm, Nemesis::FlipFlop] {
        for seed in 0..50 {
            let all = PlanSpec::new(nemesis, 5, 60_000, seed);
            let some = PlanSpec {
                without: without.clone(),
                ..all.clone()
            };
            let schedule = plan(&some).unwrap();
            assert!(schedule.classes().is_disjoint(&without), "{schedule}");
            assert!(!schedule.faults.is_empty());
            assert_eq!(plan(&some), Ok(schedule), "planning is deterministic");
        }
    }
    let named = PlanSpec {
        without,
        ..PlanSpec::new(Nemesis::PowerLoss, 5, 60_000, 1)
    };
    let classes = plan(&named).unwrap().classes();
    assert_eq!(classes, [PowerLoss].into());
}

#[test]
fn intervals_and_durations_stay_in_range() {
    for_many_specs(|spec, schedule| {
        let waits_for_heals = spec.nemesis != Nemesis::Mixed && spec.nemesis != Nemesis::Partition;
        for pair in schedule.faults.windows(2) {
            let gap = pair[1].at_ms - pair[0].at_ms;
            assert!(gap >= 1000, "{spec:?}: {gap} ms");
            assert!(
                gap <= 5000 || waits_for_heals || spec.nodes < 2,
                "{spec:?}: {gap} ms"
            );
        }
        for planned in &schedule.faults {
            let lies = planned.fault.to_string().ends_with("lying-fsync");
            assert!(
                lies || (1000..=5000).contains(&planned.for_ms),
                "{spec:?}: {planned}"
            );
        }
    });
}

#[test]
fn rejects_impossible_specs() {
    let mut instant = PlanSpec::new(Nemesis::Kill, 3, 30_000, 1);
    instant.interval_ms = 0..=5;
    let errors = [
        PlanSpec::new(Nemesis::Mixed, 0, 30_000, 1),
        PlanSpec::new(Nemesis::None, 2000, 30_000, 1),
        PlanSpec::new(Nemesis::Ring, 3, 30_000, 1),
        PlanSpec::new(Nemesis::Kill, 3, 2000, 1),
        instant,
    ]
    .map(|spec| plan(&spec).unwrap_err());
    let sizes = errors[..3].iter().map(|error| match error {
        PlanError::Nodes { least, most, .. } => *least..=*most,
        other => panic!("{other:?}"),
    });
    assert_eq!(Vec::from_iter(sizes), [1..=50, 1..=50, 4..=50]);
    assert!(matches!(errors[3], PlanError::Time { least_ms: 2500, .. }));
    assert!(matches!(errors[4], PlanError::Range { name, .. } if name == "interval_ms"));
    insta::assert_snapshot!(errors.map(|error| error.to_string()).join("\n"));
    assert_eq!(
        plan(&PlanSpec::new(Nemesis::None, 3, 0, 1)).unwrap(),
        Schedule::default()
    );
}

#[test]
fn extreme_specs_do_not_panic() {
    let longest_ms = if uses_all_seeds() { 3_600_000 } else { 300_000 };
    for nemesis in [Nemesis::Mixed, Nemesis::Swarm, Nemesis::FlipFlop] {
        for time_ms in [2500, 2501, longest_ms] {
            for nodes in [1, 2, 50] {
                let spec = PlanSpec::new(nemesis, nodes, time_ms, u64::MAX);
                let schedule = plan(&spec).unwrap();
                schedule.validate(nodes, time_ms).unwrap();
                assert!(!schedule.faults.is_empty(), "{spec:?}");
            }
        }
        let spec = PlanSpec {
            interval_ms: 1..=u64::MAX,
            duration_ms: 1..=u64::MAX,
            ..PlanSpec::new(nemesis, 5, u64::MAX, 3)
        };
        plan(&spec).unwrap();
    }
}

#[test]
fn parses_known_nemesis_names_only() {
    insta::assert_snapshot!("mixd".parse::<Nemesis>().unwrap_err());
    for nemesis in Nemesis::ALL {
        assert_eq!(nemesis.name().parse(), Ok(nemesis));
        assert!(!nemesis.description().is_empty());
    }
}

#[test]
fn schedule_round_trips_through_toml() {
    #[derive(serde::Serialize, serde::Deserialize, PartialEq, Debug)]
    #[serde(deny_unknown_fields)]
    struct Plan {
        #[serde(rename = "fault", default)]
        schedule: Schedule,
    }
    let text = "[[fault]]\nid = 1\nat_ms = 1200\nfor_ms = 3000\nfault = \"halves n1 n2 | n3\"\n";
    let plan: Plan = toml::from_str(text).unwrap();
    assert_eq!(toml::to_string(&plan).unwrap(), text);
    let wrong = text.replace("for_ms", "for");
    let error = toml::from_str::<Plan>(&wrong).unwrap_err().to_string();
    assert!(error.contains("`for`"), "{error}");
    let wrong = text.replace("halves", "halfs");
    let error = toml::from_str::<Plan>(&wrong).unwrap_err().to_string();
    let expected = "halfs n1 n2 | n3".parse::<Fault>().unwrap_err().to_string();
    assert!(error.contains(&expected), "{error}");
}

/// Validates `ID AT+FOR FAULT; …` for three nodes and a main phase of ten seconds.
fn validate(faults: &str) -> Result<(), ScheduleError> {
    let faults = Vec::from_iter(faults.split("; ").map(|line| {
        let (id, rest) = line.split_once(' ').unwrap();
        crate::expectations::planned(id.parse().unwrap(), rest)
    }));
    Schedule { faults }.validate(3, 10_000)
}

#[test]
fn accepts_compatible_faults() {
    for faults in [
        "1 0+10 kill n3; 2 10+10 kill n3",
        "1 0+9000 isolate leader; 2 5+1000 kill leader",
        "1 0+10 disk all: lying-fsync; 2 5+10 power-loss n1",
        "1 0+10 packets all: loss 5%; 2 5+10 packets leader: rate 1mbit",
    ] {
        assert_eq!(validate(faults), Ok(()), "{faults}");
    }
}

#[test]
fn rejects_invalid_schedules() {
    let lines = [
        "1 0+10 kill n4",
        "1 0+10 kill n1; 1 20+10 kill n1",
        "1 20+10 kill n1; 2 0+10 kill n2",
        "1 0+0 kill n1",
        "1 0+10 kill n1; 2 5+10 pause leader",
        "1 9000+1001 kill n1",
        "1 0+10 ring n1 n2 n3",
        "1 0+10 packets n1 -> n1: loss 5%",
        "1 0+10 packets clients -> n4: loss 5%",
        "1 0+10 disk n1: full; 2 5+10 power-loss n1",
        "1 0+10 damage n4: wipe",
    ]
    .map(|faults| {
        let error = validate(faults).unwrap_err();
        format!("{faults}\n  => {error:?}\n  => {error}")
    });
    insta::assert_snapshot!(lines.join("\n"));
}
