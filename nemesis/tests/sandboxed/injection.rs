//! End-to-end tests that run schedules against real processes, using the sandbox, the switch, the
//! planner and the injector.

use std::{
    collections::BTreeSet,
    net::UdpSocket,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use ordeal_nemesis::{
    Effect, FaultClass, Node, Schedule,
    injector::{FaultEvent, FaultPhase, FaultRecord},
    network::address,
    planner::{Nemesis, PlanSpec, plan},
    process::{Lifecycle, State},
    sandbox::Sandbox,
};

use crate::{
    cases,
    runner::Case,
    support::{
        self, PORT,
        cluster::{Cluster, Setup},
        connection::serve_all,
        run::{Report, schedule},
    },
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside process_and_network_faults_are_confirmed,
        Inside node_behind_wrapper_script_recovers,
        Inside random_schedules_are_confirmed_and_healed: 7,
        Inside external_kill_is_an_unplanned_exit,
        Program test_node,
    ]
}

const NODES: u16 = 5;

/// Sends a datagram to each of `nodes`, and then waits for the next round.
fn beat(socket: &UdpSocket, nodes: impl Iterator<Item = Node>) {
    for node in nodes {
        socket.send_to(b"beat", (address(node), PORT)).unwrap();
    }
    std::thread::sleep(Duration::from_millis(30));
}

/// A test node that continuously sends to all other nodes.
fn test_node(args: &[String]) {
    let own: Node = args[0].parse().unwrap();
    let socket = UdpSocket::bind((address(own), PORT)).unwrap();
    std::thread::spawn(move || {
        loop {
            // Send in pairs, so that a packet can overtake one that is held back.
            let others = Node::first(NODES).filter(|other| *other != own);
            beat(&socket, others.flat_map(|other| [other; 2]));
        }
    });
    serve_all(own, &|request| panic!("unknown request: {request}"));
}

fn start(sandbox: &Sandbox) -> Cluster {
    Setup::new("test_node", NODES).start(sandbox)
}

/// Runs `schedule` while a client continuously sends to every node. Stops the run once `stop_after`
/// faults are confirmed.
fn run(cluster: &Cluster, schedule: &Schedule, stop_after: usize) -> Report {
    let (run, confirmed, is_over) = (cluster.run(), AtomicUsize::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let client = UdpSocket::bind("0.0.0.0:0").unwrap();
            while !is_over.load(Relaxed) {
                beat(&client, Node::first(NODES));
            }
        });
        let report = run.inject(schedule, |event| {
            let is_confirmation = event.what == FaultPhase::Installed;
            if is_confirmation && confirmed.fetch_add(1, Relaxed) + 1 == stop_after {
                run.stop.request();
            }
        });
        is_over.store(true, Relaxed);
        report
    })
}

fn process_and_network_faults_are_confirmed(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let runs: [&[&str]; 7] = [
        &[
            "0+* kill n1 n3",
            "50+* halves n1 n2 | n3 n4 n5",
            "100+* pause n2",
            "150+* isolate leader",
            "200+* ring n3 n1 n5 n2 n4",
            "300+* clients n1 n2",
        ],
        &[
            "0+* packets leader: delay 5ms ±5ms, reorder 20%",
            "50+* packets all: loss 10%, duplicate 10%, corrupt 10%",
            "100+* packets n3: rate 1mbit, corrupt-deliver 10%",
            "150+* cut clients -> n4, n1 | n2",
        ],
        &[
            "0+* one-way n1 -> n2 n3 n4 n5",
            "50+* isolate leaders",
            "100+* bridge n1 n2 | n3 | n4 n5",
        ],
        &["0+* kill all"],
        &["0+* pause all"],
        &["0+* pause leader"],
        &["0+* kill leader"],
    ];
    for faults in runs {
        let Report { records, events } = run(&cluster, &schedule(faults), faults.len());
        for record in &records {
            assert!(record.effect.is_installed() && record.healed, "{record:#?}");
            assert_lifecycle(record, &events);
        }
        cluster.assert_healthy();
    }
}

fn node_behind_wrapper_script_recovers(sandbox: &Sandbox) {
    let setup = Setup {
        is_wrapped: true,
        ..Setup::new("test_node", NODES)
    };
    let cluster = setup.start(sandbox);
    for fault in [
        "0+* kill n1 n3",
        "0+* pause all",
        "0+* restart n2",
        "0+* stop n4",
        "0+* crash-loop n5: 2",
        "0+* slow-cpu n1: 20%",
    ] {
        cluster.proof(&run(&cluster, &schedule(&[fault]), 1));
        cluster.assert_healthy();
    }
}

/// Asserts that the fault emitted all four lifecycle events, and that its window lies between them.
fn assert_lifecycle(record: &FaultRecord, events: &[FaultEvent]) {
    let own = events
        .iter()
        .filter(|event| event.fault == record.planned.id);
    use FaultPhase::{Healed, Healing, Injecting, Installed};
    let (steps, times): (Vec<_>, Vec<_>) = own.map(|event| (event.what, event.time_ns)).unzip();
    assert_eq!(steps, [Injecting, Installed, Healing, Healed]);
    let (from, to) = record.window_ns.unwrap();
    assert!(
        times[0] <= from && from < to && to <= times[3],
        "{from} {to} {times:?}"
    );
}

fn random_schedules_are_confirmed_and_healed(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let mixed = BTreeSet::from([FaultClass::Kill, FaultClass::Pause, FaultClass::Partition]);
    let mut classes = BTreeSet::new();
    for seed in 0..2 {
        let all = FaultClass::ALL.iter().copied();
        let spec = PlanSpec {
            // This cluster has no disk backend.
            without: all.filter(|class| !mixed.contains(class)).collect(),
            interval_ms: 50..=200,
            duration_ms: 50..=400,
            ..PlanSpec::new(Nemesis::Mixed, NODES, 3000, seed)
        };
        let schedule = plan(&spec).unwrap();
        let records = run(&cluster, &schedule, usize::MAX).records;
        assert_eq!(records.len(), schedule.faults.len());
        for record in records {
            assert!(record.healed, "{record:#?}");
            match record.effect {
                Effect::Installed(_) => drop(classes.insert(record.planned.fault.class())),
                // A partition around a paused leader may drop no packets.
                Effect::NoEffect(_) => {}
                other => panic!("seed {seed}: {}: {other}", record.planned),
            }
        }
        cluster.assert_healthy();
    }
    assert_eq!(classes, mixed);
}

fn external_kill_is_an_unplanned_exit(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let pid = Pid::from_raw(cluster.pid(Node(4)).try_into().unwrap());
    kill(pid, Signal::SIGKILL).unwrap();
    let exit = cluster.take_exit();
    for fault in ["0+* kill n4", "0+* pause n4"] {
        let record = run(&cluster, &schedule(&[fault]), 1).records.remove(0);
        assert_eq!(record.effect.status(), "skipped");
        let text = record.effect.to_string();
        assert!(text.contains("n4") && text.contains("SIGKILL"), "{text}");
    }
    assert_eq!(cluster.processes.state(Node(4)), State::Died(exit));
}
