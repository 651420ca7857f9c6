//! Fails each backend call of each fault in turn. The fault must end as indeterminate with the
//! backend's error, without delaying other faults or hanging the run.

use std::collections::BTreeSet;

use ordeal_nemesis::internal::{EventTraps, Occurrence, ScheduledFault};
use ordeal_nemesis::network::PartitionId;
use ordeal_nemesis::{Fault, FaultClass};

use super::admin::{Behavior, FakeAdmin};
use super::clock::FakeClocks;
use super::disks::{FakeDisks, IDLE_DISK};
use super::fakes::{FIRST_HEAL, LATE_KILL, RIVAL_START, SLOW_RENEWAL};
use super::*;

/// Returns the message for a kill of n1 that timed out.
fn late_kill() -> String {
    fakes::late("exit", Node(1), 1).to_string()
}

/// For each fault, the backend calls needed to inject it and those needed to heal it.
const CALLS: [(&str, &[&str], &[&str]); 20] = [
    ("kill n1", &["kill"], &["start"]),
    ("pause n1", &["pause"], &["resume"]),
    ("stop n1", &["terminate"], &["start"]),
    ("restart n1", &["terminate"], &["start"]),
    ("crash-loop n1: 3", &["kill"], &["start"]),
    ("kill-starting n1: 1ms", &["kill"], &["start"]),
    ("slow-cpu n1: 20%", &["slow"], &["hasten"]),
    ("memory n1: 1mb", &["limit_memory"], &["allow_memory"]),
    ("isolate n1", &["cut"], &["heal"]),
    ("packets n1: loss 20%", &["shape"], &["unshape"]),
    (
        "power-loss n1",
        &["cut", "kill", "lose_power", "renew"],
        &["heal", "start"],
    ),
    ("disk n1: read-error", &["install"], &["heal disk"]),
    ("damage n1: wipe", &["kill", "damage"], &["start"]),
    ("clock n1: +3600s", &["set"], &["reset", "read"]),
    ("grow n4", &["order", "standing"], &["order back"]),
    (
        "shrink n1 n3: isolated",
        &["cut", "order"],
        &["heal", "standing"],
    ),
    ("transfer n1", &["order", "standing"], &[]),
    ("campaign n1", &["order", "standing"], &[]),
    ("step-down", &["order", "standing"], &[]),
    ("compact n1", &["order", "standing"], &[]),
];

/// Runs `fault` and the `later` faults. The call that the fixture fails also fails in the other
/// backends.
fn run(fixture: &Fixture, fault: &str, later: &[&str]) -> Vec<FaultRecord> {
    let failing = fixture.network.failing;
    let is_hit = move |_| failing != IDLE_DISK;
    let backends = FaultBackends {
        disks: Some(Arc::new(FakeDisks::new(failing, is_hit))),
        admin: Some(FakeAdmin::new(Behavior::Fails(failing))),
        clocks: Some(Arc::new(FakeClocks::failing(failing))),
        ..fixture.backends()
    };
    // A crash loop ends by itself, after its last kill.
    let for_ms = if fault.starts_with("crash-loop") {
        20_000
    } else {
        40
    };
    let first = format!("0+{for_ms} {fault}");
    fixture.run_with(&backends, &[&[&*first], later].concat())
}

#[test]
fn backend_failure_is_indeterminate_and_run_continues() {
    std::thread::scope(|scope| {
        for (fault, inject_calls, heal_calls) in CALLS {
            scope.spawn(move || fail_each_call(fault, inject_calls, heal_calls));
        }
    });
}

fn fail_each_call(fault: &str, inject_calls: &[&'static str], heal_calls: &[&'static str]) {
    let baseline = run(&Fixture::patient(), fault, &[]);
    // Fake nodes start instantly, so they cannot be killed during startup.
    if !fault.starts_with("kill-starting") {
        assert!(baseline[0].effect.is_installed(), "{fault}: {baseline:?}");
    }
    for call in inject_calls.iter().chain(heal_calls) {
        let fixture = Fixture {
            serving_timeout: Some(TIMEOUT),
            leader_timeout: (*call == "order back").then_some(TIMEOUT),
            ..Fixture::failing(call)
        };
        let records = run(&fixture, fault, &["5+20 pause n2"]);
        let (first, steps) = (&records[0], fixture.steps_of(1));
        let case = format!("{fault}, {call}: {records:?}");
        assert_eq!(first.effect.status(), "indeterminate", "{case}");
        assert!(why(first).contains(BROKEN), "{case}");
        assert_eq!(first.healed, inject_calls.contains(call), "{case}");
        assert_eq!(steps.last(), Some(&FaultPhase::Indeterminate), "{case}");
        // A fault whose injection failed is never reported as confirmed.
        let was_confirmed = steps.contains(&FaultPhase::Installed);
        assert!(!(was_confirmed && inject_calls.contains(call)), "{case}");
        assert!(records[1].effect.is_installed(), "{case}");
        assert!(records[1].healed, "{case}");
    }
}

#[test]
fn failed_repair_is_indeterminate() {
    let fixture = Fixture::failing("repair");
    fixture.observer.serving.store(false, Relaxed);
    let records = run(&fixture, "damage n1: wipe", &[]);
    assert_eq!(records[0].effect.status(), "indeterminate", "{records:?}");
    assert!(why(&records[0]).contains(BROKEN), "{records:?}");
}

#[test]
fn power_loss_window_starts_at_isolation() {
    let records = run(&Fixture::failing(SLOW_RENEWAL), "power-loss n1", &[]);
    assert!(records[0].effect.is_installed(), "{records:?}");
    let (from_ns, to_ns) = records[0].window_ns.unwrap();
    assert!(to_ns - from_ns >= 60_000_000, "{records:?}");
}

#[test]
fn heal_starts_no_node_during_a_power_cut() {
    let fixture = Fixture::failing(SLOW_RENEWAL);
    let backends = FaultBackends {
        disks: Some(Arc::new(FakeDisks::new("", |_| true))),
        ..fixture.backends()
    };
    let await_down = |node| {
        while matches!(fixture.processes.state(node), State::Running { .. }) {
            std::thread::yield_now();
        }
    };

    let faults = ["0+600000 kill n1", "0+600000 power-loss n2"];
    fixture.with_injector(NODES, &backends, &faults, |injector, schedule| {
        let plan = ordeal_nemesis::internal::FaultPlan::from(schedule.clone());
        let [heal_kill, heal_power] = [Stop::new(), Stop::new()];
        injector.drive(|driver| {
            std::thread::scope(|scope| {
                let kill = scope.spawn(|| driver.inject(&plan.faults[0], &heal_kill));
                await_down(Node(1));
                scope.spawn(|| driver.inject(&plan.faults[1], &heal_power));
                await_down(Node(2));

                heal_kill.request();
                kill.join().unwrap();
                let renewals = fixture.network.renewals.load(Relaxed);
                heal_power.request();
                assert_eq!(renewals, 1);
            });
        });
    });
}

#[test]
fn heal_accepts_the_process_that_another_heal_has_started() {
    for fault in ["kill n1", "stop n1", "power-loss n1"] {
        let records = run(&Fixture::failing(RIVAL_START), fault, &[]);
        assert!(records[0].effect.is_installed(), "{records:?}");
        assert!(records[0].healed, "{records:?}");
    }
}

#[test]
fn failure_table_covers_every_fault_class() {
    let class = |(fault, ..): (&str, _, _)| fault.parse::<Fault>().unwrap().class();
    assert_eq!(BTreeSet::from(CALLS.map(class)), FaultClass::ALL.into());
}

#[test]
fn unhit_fault_with_failed_heal_is_unconfirmed() {
    for (fault, call) in [
        ("slow-cpu n1: 20%", "hasten"),
        ("disk n1: slow-fsync 5ms", IDLE_DISK),
    ] {
        let mut fixture = Fixture::failing(call);
        Arc::get_mut(&mut fixture.processes).unwrap().stops_and_goes = false;
        let records = run(&fixture, fault, &[]);
        assert!(why(&records[0]).contains(BROKEN), "{records:?}");
        let steps = unconfirmed(FaultPhase::Indeterminate);
        assert_eq!(fixture.steps_of(1), steps, "{fault}");
    }
}

#[test]
fn damage_with_timed_out_kill_is_unhealed() {
    let records = run(&Fixture::failing(LATE_KILL), "damage n1 n3: wipe", &[]);
    // The message has both the error for n1 and the evidence for n3.
    let message = why(&records[0]);
    assert!(message.contains(&late_kill()), "{message}");
    assert!(message.contains("n3"), "{message}");
    assert!(!records[0].healed, "{records:?}");
}

#[test]
fn timed_out_kill_is_reported_as_unhealed() {
    let mut lines = Vec::new();
    for fault in [
        "kill n1",
        "crash-loop n1: 3",
        "kill-starting n1: 1ms",
        "power-loss n1",
        "damage n1: wipe",
    ] {
        let fixture = Fixture::failing(LATE_KILL);
        let records = run(&fixture, fault, &[]);
        assert!(!records[0].healed, "{records:?}");
        let last = fixture.events_of(1).pop().unwrap();
        let message = last.message.replace(&late_kill(), "[kill timed out]");
        lines.push(format!("{fault} => {message}"));
    }
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn chase_that_cannot_reconnect_a_leader_reconnects_its_successor() {
    let mut fixture = Fixture {
        leader_timeout: Some(TIMEOUT),
        ..Fixture::failing(FIRST_HEAL)
    };
    fixture.observer.events = Some(EventTraps::default());
    let chase = ScheduledFault {
        id: 1,
        at_ms: 0,
        for_ms: 40,
        fault: "chase 2".parse().unwrap(),
    };

    let report = std::thread::scope(|scope| {
        scope.spawn(|| {
            eventually("the leader is cut", || !fixture.network.cuts().is_empty());
            let events = fixture.observer.events().unwrap();
            events.publish(Node(1), &Occurrence::NewLeader);
        });
        fixture.with_injector(NODES, &fixture.backends(), &[], |injector, _| {
            injector.drive(|driver| driver.inject(&chase, &fixture.stop))
        })
    });

    assert!(!report.healed, "{report:?}");
    assert_eq!(fixture.network.next.load(Relaxed), 2);
    assert_eq!(fixture.network.cuts(), [PartitionId(0)]);
}
