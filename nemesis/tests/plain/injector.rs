//! Tests of the injector against fake backends, covering every fault outcome.

mod admin;
mod backend_failure;
mod clock;
mod fakes;
mod pacing;
mod reservation;
mod restart;
mod shaping;
mod stimulus;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, atomic::Ordering::Relaxed, mpsc},
    time::{Duration, Instant},
};

use fakes::{FakeNetwork, FakeObserver, FakeProcesses, NODES};
use ordeal_nemesis::{
    Effect, Grudge, Node, PlannedFault, Proof, Schedule,
    backend::{FaultBackends, Observer},
    injector::{FaultEvent, FaultPhase, FaultRecord, Injector, Stop, Timeouts},
    network::Network,
    process::{Lifecycle, State},
};

// ---------------------------------------------------------------- running

#[derive(Default)]
struct Fixture {
    network: Arc<FakeNetwork>,
    processes: Arc<FakeProcesses>,
    observer: FakeObserver,
    stop: Stop,
    events: Mutex<Vec<FaultEvent>>,
    /// The timeout for a node to serve. The default is 50 ms.
    serving_timeout: Option<Duration>,
}

impl Fixture {
    fn backends(&self) -> FaultBackends {
        FaultBackends {
            processes: Some(self.processes.clone()),
            network: Some(self.network.clone()),
            disks: None,
            admin: None,
            clocks: None,
        }
    }

    fn run(&self, faults: &[&str]) -> Vec<FaultRecord> {
        self.run_with(&self.backends(), faults)
    }

    /// Runs `faults`, each written as `AT+FOR FAULT` with times in milliseconds.
    fn run_with(&self, backends: &FaultBackends, faults: &[&str]) -> Vec<FaultRecord> {
        self.run_among(NODES, backends, faults)
    }

    /// Runs `faults` in a cluster that has `nodes` members.
    fn run_among(&self, nodes: u16, backends: &FaultBackends, faults: &[&str]) -> Vec<FaultRecord> {
        self.with_injector(nodes, backends, faults, |injector, schedule| {
            injector.run(schedule)
        })
    }

    /// Calls `run` with an injector and the schedule of `faults`.
    fn with_injector<T>(
        &self,
        nodes: u16,
        backends: &FaultBackends,
        faults: &[&str],
        run: impl FnOnce(&Injector<'_>, &Schedule) -> T,
    ) -> T {
        let began = Instant::now();
        let faults: Vec<_> = (1..)
            .zip(faults)
            .map(|(id, text)| planned(id, text))
            .collect();
        let injector = Injector {
            nodes,
            spares: u16::from(backends.admin.is_some()),
            levers: backends,
            observer: &self.observer,
            clock: &|| u64::try_from(began.elapsed().as_nanos()).unwrap(),
            sink: &|event| self.events.lock().unwrap().push(event),
            stop: &self.stop,
            seed: 1,
            patience: Timeouts {
                leader: Duration::from_millis(250),
                serving: self.serving_timeout.unwrap_or(Duration::from_millis(50)),
                refusal: Duration::from_millis(10),
                members: Duration::from_millis(200),
            },
        };
        run(&injector, &Schedule { faults })
    }

    fn steps(&self) -> Vec<FaultPhase> {
        self.events
            .lock()
            .unwrap()
            .iter()
            .map(|event| event.what)
            .collect()
    }

    fn last_message(&self) -> String {
        self.events.lock().unwrap().last().unwrap().message.clone()
    }

    fn all_run(&self) -> bool {
        let running = |node| matches!(self.processes.state(node), State::Running { .. });
        Node::first(NODES).all(running) && self.network.cuts().is_empty()
    }
}

fn planned(id: u32, text: &str) -> PlannedFault {
    let (times, fault) = text.split_once(' ').unwrap();
    let (at_ms, for_ms) = times.split_once('+').unwrap();
    PlannedFault {
        id,
        at_ms: at_ms.parse().unwrap(),
        for_ms: for_ms.parse().unwrap(),
        fault: fault.parse().unwrap(),
    }
}

fn why(record: &FaultRecord) -> &str {
    match &record.effect {
        Effect::Installed(proof) => panic!("installed: {proof}"),
        Effect::Skipped(why) | Effect::NoEffect(why) | Effect::Indeterminate(why) => why,
    }
}

/// Replaces the numbers in `message` that vary between runs: fractions, and those before `ms`.
fn without_measurements(message: &str) -> String {
    let mut words: Vec<&str> = message.split(' ').collect();
    for index in 0..words.len() {
        let is_time = words
            .get(index + 1)
            .is_some_and(|unit| unit.starts_with("ms"));
        if words[index].parse::<f64>().is_ok() && (is_time || words[index].contains('.')) {
            words[index] = "N";
        }
    }
    words.join(" ")
}

const LIFECYCLE: [FaultPhase; 4] = [
    FaultPhase::Injecting,
    FaultPhase::Installed,
    FaultPhase::Healing,
    FaultPhase::Healed,
];

// ---------------------------------------------------------------- partitions

#[test]
fn dropped_packets_confirm_a_partition() {
    let fixture = Fixture::default();
    let records = fixture.run(&["0+20 isolate leader"]);

    let Effect::Installed(Proof::Cut(dropped)) = &records[0].effect else {
        panic!("{records:?}")
    };
    assert_eq!(
        dropped.packets.keys().copied().collect::<Grudge>(),
        Grudge::isolate(Node(2), 3)
    );
    assert_eq!(fixture.steps(), LIFECYCLE);
    let (from, to) = records[0].window_ns.unwrap();
    assert!(to - from >= 10_000_000, "the window is {} ns", to - from);
    assert!(records[0].healed && fixture.all_run());
}

#[test]
fn partition_without_drops_has_no_effect() {
    let fixture = Fixture {
        network: Arc::new(FakeNetwork {
            quiet: true.into(),
            ..FakeNetwork::default()
        }),
        ..Fixture::default()
    };
    let records = fixture.run(&["0+20 halves n1 | n2 n3"]);
    assert_eq!(records[0].effect.status(), "no effect");
    assert_eq!(
        fixture.steps(),
        [
            FaultPhase::Injecting,
            FaultPhase::Healing,
            FaultPhase::NoEffect
        ]
    );
    assert!(records[0].healed && fixture.all_run());
}

#[test]
fn failed_partition_is_indeterminate_and_run_continues() {
    let network = FakeNetwork {
        install_fails: true,
        ..FakeNetwork::default()
    };
    let fixture = Fixture {
        network: Arc::new(network),
        ..Fixture::default()
    };
    let records = fixture.run(&["0+20 isolate n1", "5+20 pause n1"]);
    assert_eq!(records[0].effect.status(), "indeterminate");
    assert!(why(&records[0]).contains("broken"));
    assert!(records[1].effect.is_installed());
}

#[test]
fn failed_heal_is_reported_and_retried() {
    let network = FakeNetwork {
        healing_fails: true,
        ..FakeNetwork::default()
    };
    let fixture = Fixture {
        network: Arc::new(network),
        ..Fixture::default()
    };
    let records = fixture.run(&["0+20 isolate n1"]);
    assert_eq!(records[0].effect.status(), "indeterminate");
    assert!(!records[0].healed);
    // It is reported after the fault's duration, and again at the end of the run.
    let events = fixture.events.lock().unwrap();
    let [.., first, last] = &events[..] else {
        panic!("{events:?}")
    };
    let lines = [first, last].map(|event| {
        assert_eq!(event.what, FaultPhase::Indeterminate);
        event
            .message
            .replace(&fakes::broken().to_string(), "[backend error]")
    });
    insta::assert_snapshot!(lines.join("\n"));
}

// ---------------------------------------------------------------- leaders

#[test]
fn leader_fault_is_skipped_without_a_leader() {
    let fixture = Fixture::default();
    *fixture.observer.leader.lock().unwrap() = None;
    let records = fixture.run(&["0+200 kill leader"]);
    insta::assert_snapshot!(records[0].effect);
    assert_eq!(fixture.steps(), [FaultPhase::Skipped]);
    assert!(fixture.all_run());
}

#[test]
fn leader_fault_waits_for_a_late_leader() {
    let fixture = Fixture::default();
    *fixture.observer.leader.lock().unwrap() = None;
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_millis(10));
            *fixture.observer.leader.lock().unwrap() = Some(Node(3));
        });
        fixture.run(&["0+200 pause leader"])
    });
    assert!(records[0].effect.is_installed(), "{records:?}");
    assert_eq!(records[0].nodes, [Node(3)]);
}

#[test]
fn roles_are_resolved_at_injection_time() {
    let hit = |fault: &str| {
        let fixture = Fixture::default();
        *fixture.observer.leader.lock().unwrap() = Some(Node(2));
        let records = fixture.run(&[&format!("0+20 {fault}")]);
        assert!(records[0].effect.is_installed(), "{records:?}");
        assert!(fixture.all_run());
        records[0].nodes.clone()
    };
    assert_eq!(hit("pause leader"), [Node(2)]);
    assert_eq!(hit("pause followers"), [Node(1), Node(3)]);
    assert_eq!(hit("kill all").len(), 3);
    for (role, size) in [("one", 1), ("minority", 1), ("majority", 2)] {
        let nodes = hit(&format!("kill {role}"));
        assert_eq!(nodes.len(), size, "{role}");
        assert_eq!(
            nodes,
            hit(&format!("kill {role}")),
            "the seed determines the nodes"
        );
    }
    assert_eq!(
        hit("packets followers: loss 5%").len(),
        3,
        "both ends of each edge are affected"
    );
}

#[test]
fn fault_on_unmatched_role_is_skipped() {
    let mut lines = Vec::new();
    for (nodes, leader, fault) in [
        (3, None, "pause followers"),
        (3, None, "packets followers: loss 5%"),
        (1, Some(Node(1)), "pause followers"),
        (2, Some(Node(1)), "kill minority"),
        (1, Some(Node(1)), "slow-cpu minority: 20%"),
        (1, Some(Node(1)), "packets followers: loss 5%"),
        (1, Some(Node(1)), "isolate leader"),
    ] {
        let fixture = Fixture::default();
        *fixture.observer.leader.lock().unwrap() = leader;
        let faults = [&*format!("0+200 {fault}")];
        let records = fixture.run_among(nodes, &fixture.backends(), &faults);
        assert_eq!(
            records[0].effect.status(),
            "skipped",
            "{fault}: {records:?}"
        );
        lines.push(format!("{fault} in {nodes} nodes => {}", why(&records[0])));
        assert_eq!(fixture.steps(), [FaultPhase::Skipped], "{fault}");
        assert!(fixture.all_run());
    }
    insta::assert_snapshot!(lines.join("\n"));
}

// ---------------------------------------------------------------- processes

#[test]
fn kill_records_old_and_new_pids() {
    let fixture = Fixture::default();
    let records = fixture.run(&["0+20 kill n1 n3"]);
    let Effect::Installed(Proof::Killed { processes }) = &records[0].effect else {
        panic!("{records:?}")
    };
    let pids: Vec<_> = processes
        .iter()
        .map(|one| (one.pid, one.successor.as_ref().unwrap().pid))
        .collect();
    assert_eq!(pids, [(1, 100), (3, 101)]);
    assert_eq!(fixture.steps(), LIFECYCLE);
    assert!(records[0].healed && fixture.all_run());
}

#[test]
fn kill_without_recovery_is_indeterminate() {
    let fixture = Fixture::default();
    fixture.observer.serving.store(false, Relaxed);
    let records = fixture.run(&["0+20 kill n1"]);
    assert!(matches!(records[0].effect, Effect::Indeterminate(_)));
    insta::assert_snapshot!(why(&records[0]));
    assert!(records[0].healed, "the node was still restarted");
}

#[test]
fn kill_is_confirmed_if_the_restarted_node_crashes() {
    let processes = FakeProcesses {
        dies_after_start: Some("corrupt log"),
        ..FakeProcesses::default()
    };
    let fixture = Fixture {
        processes: Arc::new(processes),
        ..Fixture::default()
    };
    fixture.observer.serving.store(false, Relaxed);
    let records = fixture.run(&["0+20 kill n1"]);
    let Effect::Installed(Proof::Killed { processes }) = &records[0].effect else {
        panic!("{records:?}")
    };
    assert_eq!(processes[0].successor, None);
    assert!(matches!(fixture.processes.state(Node(1)), State::Died(_)));
}

/// An observer that sees only processes with at least this pid serve.
struct LateObserver(u32);

impl Observer for LateObserver {
    fn leader(&self) -> Option<Node> {
        None
    }

    fn serving(&self, _: Node, pid: u32) -> bool {
        pid >= self.0
    }
}

#[test]
fn node_killed_twice_recovers_with_latest_process() {
    let fixture = Fixture::default();
    let injector = Injector {
        nodes: NODES,
        spares: 0,
        levers: &fixture.backends(),
        observer: &LateObserver(101),
        clock: &|| 0,
        sink: &|_| {},
        stop: &fixture.stop,
        seed: 1,
        patience: Timeouts::default(),
    };
    // Inject directly, as a scenario does. Faults in a schedule would wait for the reservation.
    let kill = |id| injector.inject(&planned(id, "0+20 kill n1"), &Stop::new());
    let records = std::thread::scope(|scope| {
        let first = scope.spawn(|| kill(1));
        while fixture.processes.state(Node(1)) != (State::Running { pid: 100 }) {
            std::thread::yield_now();
        }
        [kill(2), first.join().unwrap()]
    });
    let pids = records.iter().map(|record| match &record.effect {
        Effect::Installed(Proof::Killed { processes }) => (
            processes[0].pid,
            processes[0].successor.as_ref().unwrap().pid,
        ),
        other => panic!("{other}"),
    });
    assert_eq!(pids.collect::<Vec<_>>(), [(100, 101), (1, 101)]);
}

#[test]
fn kill_of_stopped_node_is_skipped() {
    let fixture = Fixture::default();
    fixture.processes.set(Node(1), State::Ended { pid: 1 });
    let records = fixture.run(&["0+20 kill n1"]);
    assert_eq!(records[0].effect.status(), "skipped");
    assert_eq!(fixture.processes.state(Node(1)), State::Ended { pid: 1 });
}

#[test]
fn pause_resumes_only_nodes_that_it_paused() {
    let fixture = Fixture::default();
    // n1 was paused by something else, so this fault must not resume it.
    fixture.processes.set(Node(1), State::Paused { pid: 1 });
    let records = fixture.run(&["0+20 pause n1 n2"]);
    assert_eq!(records[0].effect.status(), "indeterminate");
    assert_eq!(fixture.processes.state(Node(1)), State::Paused { pid: 1 });
    assert_eq!(fixture.processes.state(Node(2)), State::Running { pid: 2 });
}

#[test]
fn timed_out_pause_is_resumed_and_indeterminate() {
    let processes = FakeProcesses {
        unpausable: Some(Node(1)),
        ..FakeProcesses::default()
    };
    let fixture = Fixture {
        processes: Arc::new(processes),
        ..Fixture::default()
    };
    let records = fixture.run(&["0+20 pause n1"]);
    assert!(matches!(records[0].effect, Effect::Indeterminate(_)));
    assert_eq!(why(&records[0]), fakes::late_pause(Node(1), 1).to_string());
    assert!(records[0].healed && fixture.all_run());
}

// ---------------------------------------------------------------- the run

#[test]
fn fault_without_backend_is_skipped() {
    let fixture = Fixture::default();
    let records = fixture.run_with(
        &FaultBackends::default(),
        &["0+9 isolate n1", "1+9 kill n1", "2+9 pause n1"],
    );
    let statuses: BTreeSet<_> = records
        .iter()
        .map(|record| record.effect.status())
        .collect();
    assert_eq!(statuses, ["skipped"].into());
}

#[test]
fn slow_backend_does_not_delay_other_faults() {
    let (release, wait) = mpsc::channel();
    let processes = FakeProcesses {
        kill_waits: Some(Mutex::new(wait)),
        ..FakeProcesses::default()
    };
    let fixture = Fixture {
        processes: Arc::new(processes),
        ..Fixture::default()
    };
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // Release the kill only after the later partition has been injected and healed.
            let healed = |event: &FaultEvent| event.fault == 2 && event.what == FaultPhase::Healed;
            let began = Instant::now();
            while !fixture.events.lock().unwrap().iter().any(healed) {
                assert!(
                    began.elapsed() < Duration::from_secs(5),
                    "the partition is waiting for the kill"
                );
                std::thread::sleep(Duration::from_millis(1));
            }
            release.send(()).unwrap();
        });
        let records = fixture.run(&["0+20 kill n1", "5+20 isolate n2"]);
        assert!(
            records.iter().all(|record| record.effect.is_installed()),
            "{records:?}"
        );
    });
}

#[test]
fn stop_heals_active_faults_and_skips_the_rest() {
    let fixture = Fixture::default();
    let began = Instant::now();
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            let installed = |event: &&FaultEvent| event.what == FaultPhase::Installed;
            while fixture
                .events
                .lock()
                .unwrap()
                .iter()
                .filter(installed)
                .count()
                < 3
            {
                std::thread::sleep(Duration::from_millis(1));
            }
            fixture.stop.request();
        });
        fixture.run(&[
            "0+60000 isolate n1",
            "1+60000 kill n1",
            "2+60000 pause n2",
            "9000+9 kill n3",
        ])
    });
    assert!(began.elapsed() < Duration::from_secs(5));
    let statuses: Vec<_> = records
        .iter()
        .map(|record| record.effect.status())
        .collect();
    assert_eq!(statuses, ["installed", "installed", "installed", "skipped"]);
    insta::assert_snapshot!(why(&records[3]));
    assert!(records.iter().all(|record| record.healed) && fixture.all_run());
}

#[test]
fn backend_panic_is_indeterminate_and_unhealed() {
    // The channel is closed, so `kill` panics.
    let (_, wait) = mpsc::channel();
    let processes = FakeProcesses {
        kill_waits: Some(Mutex::new(wait)),
        ..FakeProcesses::default()
    };
    let fixture = Fixture {
        processes: Arc::new(processes),
        ..Fixture::default()
    };
    let records = fixture.run(&["0+20 kill n1", "1+20 pause n2"]);
    assert!(matches!(records[0].effect, Effect::Indeterminate(_)));
    insta::assert_snapshot!(why(&records[0]));
    assert!(!records[0].healed);
    assert!(records[1].effect.is_installed());
}

#[test]
fn event_round_trips_as_one_json_line() {
    let fixture = Fixture::default();
    let _ = fixture.run(&["0+5 one-way n1 -> n2 n3", "10+5 kill n1"]);
    for event in fixture.events.lock().unwrap().iter() {
        let line = serde_json::to_string(event).unwrap();
        assert!(!line.contains('\n'));
        assert_eq!(serde_json::from_str::<FaultEvent>(&line).unwrap(), *event);
    }
    let first = fixture.events.lock().unwrap()[0].clone();
    let line = serde_json::to_string(&FaultEvent {
        time_ns: 7,
        message: "text".to_owned(),
        ..first
    })
    .unwrap();
    assert_eq!(
        line,
        concat!(
            r#"{"time_ns":7,"fault":1,"class":"partition","what":"injecting","#,
            r#""nodes":["n1","n2","n3"],"edges":["n1 -> n2","n1 -> n3"],"#,
            r#""message":"text"}"#
        )
    );
}
