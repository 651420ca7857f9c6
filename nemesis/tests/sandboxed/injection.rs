//! End-to-end tests that run schedules against real processes, using the sandbox, the switch, the
//! planner and the injector.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{SocketAddr, UdpSocket},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use nix::sys::signal::{Signal, kill};
use ordeal_nemesis::{
    Effect, FaultClass, Node, Schedule,
    backend::{FaultBackends, Observer},
    injector::{FaultEvent, FaultPhase, FaultRecord, Injector, Stop, Timeouts},
    network::{Network, Switch, SwitchOptions, address},
    planner::{Nemesis, PlanSpec, plan},
    process::{Lifecycle, NodeCommand, Processes, State, UnexpectedExit},
    sandbox::Sandbox,
};
use tempfile::TempDir;

use crate::{
    cases,
    runner::Case,
    support::{self, TIMEOUT},
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside process_and_network_faults_are_confirmed,
        Inside node_behind_wrapper_script_recovers,
        Inside random_schedules_are_confirmed_and_healed: 7,
        Inside stop_request_heals_immediately,
        Inside external_kill_is_an_unplanned_exit,
        Program test_node,
    ]
}

const PORT: u16 = 9000;
const NODES: u16 = 5;

/// A test node that continuously sends to all other nodes and responds to queries with its pid.
fn test_node(args: &[String]) {
    let own: Node = args[0].parse().unwrap();
    let socket = UdpSocket::bind((address(own), PORT)).unwrap();
    let sender_socket = socket.try_clone().unwrap();
    std::thread::spawn(move || {
        loop {
            // Send in pairs, so that a packet can overtake one that is held back.
            let others = Node::first(NODES).filter(|other| *other != own);
            for other in others.flat_map(|other| [other; 2]) {
                sender_socket
                    .send_to(b"beat", (address(other), PORT))
                    .unwrap();
            }
            std::thread::sleep(Duration::from_millis(30));
        }
    });
    let mut buffer = [0; 16];
    loop {
        let (length, sender) = socket.recv_from(&mut buffer).unwrap();
        if &buffer[..length] == b"pid?" {
            socket
                .send_to(&std::process::id().to_ne_bytes(), sender)
                .unwrap();
        }
    }
}

struct Cluster {
    switch: Arc<Switch>,
    processes: Arc<Processes>,
    exits: Arc<Mutex<Vec<UnexpectedExit>>>,
    status_sockets: BTreeMap<Node, UdpSocket>,
    /// Whether the nodes are started by a wrapper script, so that a child process responds.
    is_wrapped: bool,
    _directory: TempDir,
}

impl Cluster {
    fn start(sandbox: &Sandbox) -> Self {
        Self::of(sandbox, false)
    }

    fn of(sandbox: &Sandbox, is_wrapped: bool) -> Self {
        let switch = Arc::new(Switch::create(sandbox, NODES, &SwitchOptions::default()).unwrap());
        let directory = tempfile::tempdir().unwrap();
        let program = std::env::current_exe().unwrap();
        let script = ["sh", "-c", "\"$0\" \"$@\" & wait $!"];
        let wrapper = if is_wrapped { &script[..] } else { &[] };
        let argv = wrapper.iter().copied().chain([program.to_str().unwrap()]);
        let argv: Vec<&str> = argv.chain(["--case", "test_node"]).collect();
        let command = |node: Node| NodeCommand {
            program: argv[0].into(),
            args: argv[1..]
                .iter()
                .map(Into::into)
                .chain([node.to_string().into()])
                .collect(),
            env: Vec::new(),
            cwd: directory.path().to_owned(),
            log: directory.path().join(format!("{node}.log")),
        };
        let exits: Arc<Mutex<Vec<UnexpectedExit>>> = Arc::default();
        let commands = Node::first(NODES)
            .map(|node| (node, command(node)))
            .collect();
        let seen = Arc::clone(&exits);
        let on_exit = move |exit| seen.lock().unwrap().push(exit);
        let processes = Arc::new(Processes::new(&*switch, commands, on_exit));
        let status_socket = |node| {
            let bind = || UdpSocket::bind("0.0.0.0:0").unwrap();
            let socket = switch
                .namespace(node)
                .spawn("status", bind)
                .unwrap()
                .join()
                .unwrap();
            socket
                .set_read_timeout(Some(Duration::from_millis(100)))
                .unwrap();
            (node, socket)
        };
        let status_sockets = Node::first(NODES).map(status_socket).collect();
        let cluster = Self {
            switch,
            processes,
            exits,
            status_sockets,
            is_wrapped,
            _directory: directory,
        };
        for node in Node::first(NODES) {
            let since = Instant::now();
            let pid = cluster.processes.start(node).unwrap();
            support::eventually("the node serves", || cluster.serves_since(node, pid, since));
        }
        cluster
    }

    /// Runs `schedule` while a client continuously queries every node. Stops the run once
    /// `stop_after` faults are confirmed.
    fn run(&self, schedule: &Schedule, stop_after: usize) -> (Vec<FaultRecord>, Vec<FaultEvent>) {
        let backends = FaultBackends {
            processes: Some(self.processes.clone()),
            network: Some(self.switch.clone()),
            disks: None,
            admin: None,
            clocks: None,
        };
        let (began, events, over) = (
            Instant::now(),
            Mutex::new(Vec::new()),
            AtomicBool::new(false),
        );
        let stop = Stop::new();
        let sink = |event| {
            let mut events = events.lock().unwrap();
            events.push(event);
            let is_confirmation = |event: &&FaultEvent| event.what == FaultPhase::Installed;
            if events.iter().filter(is_confirmation).count() == stop_after {
                stop.request();
            }
        };
        let records = std::thread::scope(|scope| {
            scope.spawn(|| {
                let client = UdpSocket::bind("0.0.0.0:0").unwrap();
                while !over.load(Relaxed) {
                    for node in Node::first(NODES) {
                        client
                            .send_to(b"pid?", SocketAddr::from((address(node), PORT)))
                            .unwrap();
                    }
                    std::thread::sleep(Duration::from_millis(30));
                }
            });
            let records = Injector {
                nodes: NODES,
                spares: 0,
                levers: &backends,
                observer: self,
                clock: &|| u64::try_from(began.elapsed().as_nanos()).unwrap(),
                sink: &sink,
                stop: &stop,
                seed: 1,
                patience: Timeouts::default(),
            }
            .run(schedule);
            over.store(true, Relaxed);
            records
        });
        (records, events.into_inner().unwrap())
    }

    fn assert_healthy(&self) {
        assert_eq!(
            (self.switch.cuts(), self.switch.shapings()),
            (vec![], vec![])
        );
        for node in Node::first(NODES) {
            let State::Running { pid } = self.processes.state(node) else {
                panic!("{node}: {:?}", self.processes.state(node))
            };
            let since = Instant::now();
            support::eventually("the node serves", || self.serves_since(node, pid, since));
        }
    }

    /// Queries `node` and returns the pid of the process that responds.
    fn responder(&self, node: Node) -> Option<u32> {
        let status_socket = &self.status_sockets[&node];
        let mut buffer = [0; 4];
        // Discard late responses to earlier queries.
        status_socket.set_nonblocking(true).unwrap();
        while status_socket.recv(&mut buffer).is_ok() {}
        status_socket.set_nonblocking(false).unwrap();
        status_socket
            .send_to(b"pid?", SocketAddr::from((address(node), PORT)))
            .ok()?;
        status_socket.recv(&mut buffer).ok()?;
        Some(u32::from_ne_bytes(buffer))
    }
}

impl Observer for Cluster {
    /// Treats the first running node as the leader.
    fn leader(&self) -> Option<Node> {
        let runs = |node: &Node| matches!(self.processes.state(*node), State::Running { .. });
        Node::first(NODES).find(runs)
    }

    fn serving(&self, node: Node, pid: u32) -> bool {
        assert!(
            !self.is_wrapped,
            "a wrapped node responds with its child's pid"
        );
        self.responder(node) == Some(pid)
    }

    fn serves_since(&self, node: Node, pid: u32, _: Instant) -> bool {
        if self.is_wrapped {
            self.responder(node)
                .is_some_and(|responder| responder != pid)
        } else {
            self.serving(node, pid)
        }
    }
}

/// Returns a schedule of `AT FAULT` lines, whose faults last longer than any wait.
fn schedule(faults: &[&str]) -> Schedule {
    let tables: Vec<String> = (1..)
        .zip(faults)
        .map(|(id, fault)| {
            let (at_ms, fault) = fault.split_once(' ').unwrap();
            format!("[[fault]]\nid = {id}\nat_ms = {at_ms}\nfor_ms = 60000\nfault = {fault:?}\n")
        })
        .collect();
    #[derive(serde::Deserialize)]
    struct Plan {
        fault: Schedule,
    }
    let plan: Plan = toml::from_str(&tables.join("\n")).unwrap();
    plan.fault.validate(NODES, 200_000).unwrap();
    plan.fault
}

fn process_and_network_faults_are_confirmed(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let runs: [&[&str]; 7] = [
        &[
            "0 kill n1 n3",
            "50 halves n1 n2 | n3 n4 n5",
            "100 pause n2",
            "150 isolate leader",
            "200 ring n3 n1 n5 n2 n4",
            "300 clients n1 n2",
        ],
        &[
            "0 packets leader: delay 5ms ±5ms, reorder 20%",
            "50 packets all: loss 10%, duplicate 10%, corrupt 10%",
            "100 packets n3: rate 1mbit, corrupt-deliver 10%",
            "150 cut clients -> n4, n1 | n2",
        ],
        &[
            "0 one-way n1 -> n2 n3 n4 n5",
            "50 isolate leaders",
            "100 bridge n1 n2 | n3 | n4 n5",
        ],
        &["0 kill all"],
        &["0 pause all"],
        &["0 pause leader"],
        &["0 kill leader"],
    ];
    for faults in runs {
        let (records, events) = cluster.run(&schedule(faults), faults.len());
        for record in &records {
            assert!(record.effect.is_installed() && record.healed, "{record:#?}");
            assert_lifecycle(record, &events);
        }
        cluster.assert_healthy();
    }
    assert_eq!(cluster.exits.lock().unwrap().as_slice(), []);
}

fn node_behind_wrapper_script_recovers(sandbox: &Sandbox) {
    let cluster = Cluster::of(sandbox, true);
    for fault in [
        "0 kill n1 n3",
        "0 pause all",
        "0 restart n2",
        "0 stop n4",
        "0 crash-loop n5: 2",
        "0 slow-cpu n1: 20%",
    ] {
        let (records, _) = cluster.run(&schedule(&[fault]), 1);
        let [record] = &records[..] else {
            panic!("{records:?}")
        };
        assert!(record.effect.is_installed() && record.healed, "{record:#?}");
        cluster.assert_healthy();
    }
    assert_eq!(cluster.exits.lock().unwrap().as_slice(), []);
}

/// Asserts that the fault emitted all four lifecycle events, and that its window lies between them.
fn assert_lifecycle(record: &FaultRecord, events: &[FaultEvent]) {
    let own = events
        .iter()
        .filter(|event| event.fault == record.planned.id);
    let (steps, times): (Vec<_>, Vec<_>) = own.map(|event| (event.what, event.time_ns)).unzip();
    assert_eq!(
        steps,
        [
            FaultPhase::Injecting,
            FaultPhase::Installed,
            FaultPhase::Healing,
            FaultPhase::Healed
        ]
    );
    let (from, to) = record.window_ns.unwrap();
    assert!(
        times[0] <= from && from < to && to <= times[3],
        "{from} {to} {times:?}"
    );
}

fn random_schedules_are_confirmed_and_healed(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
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
        let (records, _) = cluster.run(&schedule, usize::MAX);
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
    assert_eq!(cluster.exits.lock().unwrap().as_slice(), []);
}

fn stop_request_heals_immediately(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let schedule = schedule(&["0 kill n1", "10 pause n2", "20 isolate n3", "59000 kill n4"]);
    let began = Instant::now();
    let (records, _) = cluster.run(&schedule, 3);
    assert!(began.elapsed() < TIMEOUT, "the run waited for its schedule");
    let statuses: Vec<_> = records
        .iter()
        .map(|record| record.effect.status())
        .collect();
    assert_eq!(statuses, ["installed", "installed", "installed", "skipped"]);
    cluster.assert_healthy();
}

fn external_kill_is_an_unplanned_exit(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let State::Running { pid } = cluster.processes.state(Node(4)) else {
        panic!("n4 is not running")
    };
    kill(
        nix::unistd::Pid::from_raw(pid.try_into().unwrap()),
        Signal::SIGKILL,
    )
    .unwrap();
    support::eventually("the death is noticed", || {
        !cluster.exits.lock().unwrap().is_empty()
    });
    for fault in ["0 kill n4", "0 pause n4"] {
        let record = cluster.run(&schedule(&[fault]), 1).0.remove(0);
        assert_eq!(record.effect.status(), "skipped");
        let text = record.effect.to_string();
        assert!(text.contains("n4") && text.contains("SIGKILL"), "{text}");
    }
    let State::Died(exit) = cluster.processes.state(Node(4)) else {
        panic!("n4 was restarted")
    };
    assert_eq!(cluster.exits.lock().unwrap().as_slice(), [exit]);
}
