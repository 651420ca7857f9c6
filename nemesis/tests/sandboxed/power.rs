//! Injects power losses, disk faults and data damage into real processes that keep a log.

use std::{
    collections::BTreeMap,
    fs::{self, OpenOptions},
    io::{ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Effect, Node, Proof, Schedule,
    backend::{FaultBackends, Observer},
    disk::{Directories, Disks, FuseDisks},
    injector::{FaultEvent, FaultPhase, FaultRecord, Injector, Stop, Timeouts},
    network::{Network, Switch, SwitchOptions, address},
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
        OnDisks power_loss_drops_exactly_the_unsynced_entries,
        OnDisks peers_are_not_notified_of_a_power_loss,
        OnDisks cluster_wide_power_loss_keeps_synced_entries,
        OnDisks node_that_exits_on_fsync_error_is_restarted,
        OnDisks slow_fsync_delays_the_node,
        OnDisks disk_fault_without_hits_has_no_effect,
        OnDisks damage_rejected_at_startup_is_repaired,
        OnDisks wipe_rejected_after_startup_is_repaired,
        OnDisks wipe_accepted_by_the_node_is_not_repaired,
        OnDisks restore_rolls_back_to_before_the_first_fault,
        Program log_node,
    ]
}

const PORT: u16 = 9000;
const NODES: u16 = 3;
const N1: Node = Node(1);
/// The record that each write appends, and that must be intact at startup.
const ENTRY: &[u8] = b"an entry of the log\n";

/// A marker file. If it exists, a node with an empty log starts serving and exits shortly
/// afterward.
const LATE: &str = "late";

/// Runs a node with a log. Request `w` appends an entry and `s` also fsyncs; both return the number
/// of entries. Request `?` returns the pid.
fn log_node(args: &[String]) {
    let path = Path::new(&args[1]).join("log");
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&path)
        .unwrap();
    let found = fs::read(&path).unwrap();
    let damaged = found.chunks(ENTRY.len()).any(|entry| entry != ENTRY);
    assert!(!damaged, "the log is damaged");
    log.sync_all().unwrap();
    if found.is_empty() && Path::new(&args[1]).with_file_name(LATE).exists() {
        std::thread::spawn(|| {
            std::thread::sleep(Duration::from_millis(100));
            eprintln!("the log is unexpectedly empty");
            std::process::exit(65);
        });
    }
    let entries = Arc::new(Mutex::new((found.len() / ENTRY.len()) as u64));
    let own: Node = args[0].parse().unwrap();
    let listener = TcpListener::bind((address(own), PORT)).unwrap();
    for stream in listener.incoming() {
        let (mut stream, mut log) = (stream.unwrap(), log.try_clone().unwrap());
        let entries = Arc::clone(&entries);
        std::thread::spawn(move || {
            let mut request = [0];
            while stream.read_exact(&mut request).is_ok() {
                let mut entries = entries.lock().unwrap();
                if request != *b"?" {
                    log.write_all(ENTRY).unwrap();
                    *entries += 1;
                }
                if request == *b"s"
                    && let Err(error) = log.sync_data()
                {
                    eprintln!("fsync: {error}");
                    std::process::exit(1);
                }
                let pid = u64::from(std::process::id());
                let number = if request == *b"?" { pid } else { *entries };
                // The client may have disconnected.
                let _ = stream.write_all(&number.to_le_bytes());
            }
        });
    }
}

struct Cluster {
    network: Arc<dyn Network>,
    disks: Arc<FuseDisks>,
    processes: Arc<Processes>,
    exits: Arc<Mutex<Vec<UnexpectedExit>>>,
    directory: TempDir,
}

impl Cluster {
    fn start(sandbox: &Sandbox) -> Self {
        let switch = Switch::create(sandbox, NODES, &SwitchOptions::default()).unwrap();
        let network: Arc<dyn Network> = Arc::new(switch);
        let directory = tempfile::tempdir().unwrap();
        let data = |node: Node| directory.path().join(node.to_string());
        Node::first(NODES).for_each(|node| fs::create_dir(data(node)).unwrap());
        let paths = Node::first(NODES).map(|node| (node, data(node))).collect();
        let disks = FuseDisks::mount(sandbox, paths, Directories::Journalled).unwrap();
        let command = |node: Node| NodeCommand {
            program: std::env::current_exe().unwrap(),
            args: [
                "--case",
                "log_node",
                &node.to_string(),
                data(node).to_str().unwrap(),
            ]
            .map(Into::into)
            .into(),
            env: Vec::new(),
            cwd: "/".into(),
            log: directory.path().join(format!("{node}.log")),
        };
        let commands: BTreeMap<_, _> = Node::first(NODES).map(|n| (n, command(n))).collect();
        let exits: Arc<Mutex<Vec<UnexpectedExit>>> = Arc::default();
        let seen = Arc::clone(&exits);
        let on_exit = move |exit| seen.lock().unwrap().push(exit);
        let processes = Arc::new(Processes::new(&*network, commands, on_exit));
        let cluster = Self {
            network,
            disks: Arc::new(disks),
            processes,
            exits,
            directory,
        };
        for node in Node::first(NODES) {
            let pid = cluster.processes.start(node).unwrap();
            support::eventually("the node serves", || cluster.serving(node, pid));
        }
        cluster
    }

    fn dial(&self, node: Node) -> TcpStream {
        let to = (address(node), PORT).into();
        let stream = TcpStream::connect_timeout(&to, TIMEOUT).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Connects to n1 from the namespace of n2.
    fn dial_from_n2(&self) -> TcpStream {
        let connect = || TcpStream::connect((address(N1), PORT)).unwrap();
        let dialing = self.network.namespace(Node(2)).spawn("dial", connect);
        dialing.unwrap().join().unwrap()
    }

    /// Injects `faults` in sequence, each for `for_ms` milliseconds.
    fn run(
        &self,
        faults: &[&str],
        for_ms: u64,
        stop: &Stop,
        sink: &(dyn Fn(&FaultEvent) + Sync),
    ) -> Vec<FaultRecord> {
        let tables = (1..).zip(faults).map(|(id, fault)| {
            let at_ms = (id - 1) * 2 * for_ms;
            format!("[[fault]]\nid = {id}\nat_ms = {at_ms}\nfor_ms = {for_ms}\nfault = {fault:?}\n")
        });
        #[derive(serde::Deserialize)]
        struct Plan {
            fault: Schedule,
        }
        let plan: Plan = toml::from_str(&tables.collect::<String>()).unwrap();
        plan.fault.validate(NODES, 60_000).unwrap();
        let backends = FaultBackends {
            processes: Some(self.processes.clone()),
            network: Some(self.network.clone()),
            disks: Some(self.disks.clone()),
            admin: None,
            clocks: None,
        };
        let (began, mut patience) = (Instant::now(), Timeouts::default());
        if self.directory.path().join(LATE).exists() {
            patience.refusal = TIMEOUT;
        }
        Injector {
            nodes: NODES,
            spares: 0,
            levers: &backends,
            observer: self,
            clock: &|| u64::try_from(began.elapsed().as_nanos()).unwrap(),
            sink: &|event| sink(&event),
            stop,
            seed: 1,
            patience,
        }
        .run(&plan.fault)
    }

    /// Injects one fault and returns its confirmation.
    fn confirmed(&self, fault: &str) -> Proof {
        self.confirmed_by(fault, || {})
    }

    /// Injects one fault, runs `body` while it is active, and returns its confirmation.
    fn confirmed_by(&self, fault: &str, body: impl FnOnce() + Send) -> Proof {
        let stop = Stop::new();
        let records = self.run(
            &[fault],
            50_000,
            &stop,
            &support::hold(FaultPhase::Healing, &stop, body),
        );
        let [record] = <[FaultRecord; 1]>::try_from(records).unwrap();
        assert!(record.healed, "{record:#?}");
        assert_eq!(self.disks.ailments(), []);
        assert_eq!(self.network.cuts(), []);
        match record.effect {
            Effect::Installed(proof) => proof,
            other => panic!("{fault}: {other}"),
        }
    }
}

fn request(stream: &mut TcpStream, code: &[u8; 1]) -> std::io::Result<u64> {
    stream.write_all(code)?;
    let mut number = [0; 8];
    stream.read_exact(&mut number)?;
    Ok(u64::from_le_bytes(number))
}

impl Observer for Cluster {
    fn leader(&self) -> Option<Node> {
        Some(N1)
    }

    fn serving(&self, node: Node, pid: u32) -> bool {
        let to = (address(node), PORT).into();
        let poll = move || {
            let mut stream = TcpStream::connect_timeout(&to, TIMEOUT).ok()?;
            stream.set_read_timeout(Some(TIMEOUT)).ok()?;
            request(&mut stream, b"?").ok()
        };
        let polling = self
            .network
            .namespace(node)
            .spawn("status poll", poll)
            .unwrap();
        polling.join().unwrap() == Some(u64::from(pid))
    }
}

fn power_loss_drops_exactly_the_unsynced_entries(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let mut client = cluster.dial(N1);
    for code in [b"s", b"s", b"s", b"w", b"w"] {
        request(&mut client, code).unwrap();
    }
    let before = request(&mut client, b"?").unwrap();
    let Proof::PowerLost { nodes } = cluster.confirmed("power-loss leader") else {
        panic!("unexpected kind of confirmation")
    };
    let [node] = nodes.as_slice() else {
        panic!("{nodes:?}")
    };
    assert_eq!((node.killed.node, u64::from(node.killed.pid)), (N1, before));
    assert_eq!(
        (node.lost.files, node.lost.bytes),
        (1, 2 * ENTRY.len() as u64)
    );
    let mut client = cluster.dial(N1);
    let after = request(&mut client, b"?").unwrap();
    assert_eq!(
        u64::from(node.killed.successor.as_ref().unwrap().pid),
        after
    );
    assert_ne!(after, before);
    assert_eq!(
        request(&mut client, b"s").unwrap(),
        4,
        "three synced entries and this one"
    );
    assert_eq!(cluster.exits.lock().unwrap().as_slice(), []);
}

/// The `conformance` tests cover the other network backends.
fn peers_are_not_notified_of_a_power_loss(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let mut peer = cluster.dial_from_n2();
    request(&mut peer, b"s").unwrap();
    let _ = cluster.confirmed("power-loss n1");
    peer.set_read_timeout(Some(Duration::from_millis(300)))
        .unwrap();
    let error = peer.read(&mut [0]).unwrap_err();
    assert_eq!(
        error.kind(),
        ErrorKind::WouldBlock,
        "the peer receives neither FIN nor RST"
    );
    peer.set_read_timeout(Some(TIMEOUT)).unwrap();
    let error = request(&mut peer, b"?").unwrap_err();
    assert_eq!(
        error.kind(),
        ErrorKind::ConnectionReset,
        "the restarted node does not know the connection"
    );
    // In contrast, a peer notices a plain kill immediately. The partition and the new namespace
    // prevent this.
    let mut peer = cluster.dial_from_n2();
    request(&mut peer, b"s").unwrap();
    let _ = cluster.confirmed("kill n1");
    assert_eq!(peer.read(&mut [0]).unwrap(), 0);
}

fn cluster_wide_power_loss_keeps_synced_entries(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let entries = |synced: &[u8; 1]| {
        let request_one = |node| request(&mut cluster.dial(node), synced).unwrap();
        Node::first(NODES).map(request_one).collect::<Vec<_>>()
    };
    for (fault, least) in [
        ("power-loss all", 1),
        ("power-loss all: some", 3),
        ("power-loss all: torn", 5),
    ] {
        // Write one synced and one unsynced entry. The second may or may not survive.
        let before = entries(b"s");
        entries(b"w");
        // An entry is shorter than a sector, so it cannot be torn.
        let Proof::PowerLost { nodes } = cluster.confirmed(fault) else {
            panic!("unexpected kind of confirmation")
        };
        assert_eq!(nodes.len(), usize::from(NODES));
        for ((node, before), after) in nodes.iter().zip(before).zip(entries(b"s")) {
            let kept = after - before - 1;
            let lost = node.lost.bytes / ENTRY.len() as u64;
            assert_eq!(kept + lost, 1, "{fault}: {node}");
            assert!(after >= least);
        }
    }
}

fn node_that_exits_on_fsync_error_is_restarted(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let mut client = cluster.dial(N1);
    request(&mut client, b"s").unwrap();
    let proof = cluster.confirmed_by("disk n1: fsync-error", || {
        assert!(
            request(&mut client, b"s").is_err(),
            "the node exits without responding"
        );
        support::eventually("the exit is noticed", || {
            !cluster.exits.lock().unwrap().is_empty()
        });
    });
    let Proof::DiskMet { nodes } = proof else {
        panic!("unexpected kind of confirmation")
    };
    assert_eq!((nodes[0].node, nodes[0].requests), (N1, 1));
    let mut client = cluster.dial(N1);
    let pid = request(&mut client, b"?").unwrap();
    assert_eq!(
        nodes[0].successor.as_ref().map(|s| u64::from(s.pid)),
        Some(pid)
    );
    let exits = cluster.exits.lock().unwrap();
    assert_eq!(exits.len(), 1);
    let last_line = exits[0].log_tail.last().unwrap();
    assert_eq!(last_line, "fsync: Input/output error (os error 5)");
}

fn slow_fsync_delays_the_node(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let mut client = cluster.dial(N1);
    let proof = cluster.confirmed_by("disk n1: slow-fsync 50ms", || {
        let began = Instant::now();
        request(&mut client, b"s").unwrap();
        assert!(began.elapsed() >= Duration::from_millis(50));
    });
    let Proof::DiskMet { nodes } = proof else {
        panic!("{proof}")
    };
    let hits: Vec<_> = nodes.iter().map(|hit| (hit.node, hit.requests)).collect();
    assert_eq!(hits, [(N1, 1)]);
    assert_eq!(cluster.exits.lock().unwrap().as_slice(), []);
}

fn disk_fault_without_hits_has_no_effect(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let faults = ["disk n1: lying-fsync", "disk n2: slow-fsync 20ms"];
    for record in cluster.run(&faults, 100, &Stop::new(), &|_| {}) {
        assert!(matches!(record.effect, Effect::NoEffect(_)), "{record:?}");
        assert!(record.healed);
    }
}

fn damage_rejected_at_startup_is_repaired(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    for _ in 0..3 {
        request(&mut cluster.dial(N1), b"s").unwrap();
    }
    let Proof::Damaged { nodes } = cluster.confirmed("damage n1: bit-flip 1") else {
        panic!("unexpected kind of confirmation")
    };
    let [node] = nodes.as_slice() else {
        panic!("{nodes:?}")
    };
    assert!(node.refused);
    assert_eq!((node.damaged.bytes, node.damaged.files.len()), (1, 1));
    assert_eq!(request(&mut cluster.dial(N1), b"s").unwrap(), 4);
    let log = fs::read_to_string(cluster.directory.path().join("n1.log")).unwrap();
    assert!(log.contains("the log is damaged"), "{log}");
    assert_eq!(cluster.exits.lock().unwrap().len(), 1);
    assert!(matches!(cluster.processes.state(N1), State::Running { .. }));
}

fn wipe_rejected_after_startup_is_repaired(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    request(&mut cluster.dial(N1), b"s").unwrap();
    fs::write(cluster.directory.path().join(LATE), "").unwrap();
    let Proof::Damaged { nodes } = cluster.confirmed("damage n1: wipe") else {
        panic!("unexpected kind of confirmation")
    };
    assert!(nodes[0].refused);
    assert_eq!(request(&mut cluster.dial(N1), b"s").unwrap(), 2);
    assert_eq!(cluster.exits.lock().unwrap().len(), 1);
    let State::Running { pid } = cluster.processes.state(N1) else {
        panic!("the node is not running")
    };
    assert_eq!(nodes[0].killed.successor.as_ref().unwrap().pid, pid);
}

fn wipe_accepted_by_the_node_is_not_repaired(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    request(&mut cluster.dial(N1), b"s").unwrap();
    let Proof::Damaged { nodes } = cluster.confirmed("damage n1: wipe") else {
        panic!("unexpected kind of confirmation")
    };
    assert!(!nodes[0].refused);
    assert_eq!(request(&mut cluster.dial(N1), b"s").unwrap(), 1);
}

fn restore_rolls_back_to_before_the_first_fault(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    request(&mut cluster.dial(N1), b"s").unwrap();
    let is_written = AtomicBool::new(false);
    let sink = |event: &FaultEvent| match (event.fault, event.what) {
        (1, FaultPhase::Healing) => {
            assert_eq!(request(&mut cluster.dial(N1), b"s").unwrap(), 2);
            is_written.store(true, Relaxed);
        }
        (2, FaultPhase::Injecting) => {
            support::eventually("the second entry is written", || is_written.load(Relaxed));
        }
        _ => {}
    };
    let faults = ["disk n1: slow-fsync 1ms", "damage n1: restore"];
    let records = cluster.run(&faults, 100, &Stop::new(), &sink);
    for record in records {
        assert!(record.effect.is_installed(), "{record:#?}");
    }
    assert_eq!(
        request(&mut cluster.dial(N1), b"s").unwrap(),
        2,
        "the second entry was rolled back"
    );
}
