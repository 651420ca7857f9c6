//! Process faults, as observed in the nodes' own event logs, in `/proc` and by clients.

use std::{
    collections::BTreeMap,
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    time::{Duration, Instant},
};

use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use ordeal_nemesis::{
    Effect, Node, PlannedFault, Proof, Schedule,
    backend::{FaultBackends, Observer},
    injector::{FaultPhase, Injector, Stop, Timeouts},
    network::{Switch, SwitchOptions, address},
    process::{Lifecycle, NodeCommand, Processes, State},
    sandbox::Sandbox,
};
use tempfile::TempDir;

use crate::support::{TIMEOUT, case, eventually, hold};

const PORT: u16 = 9000;
const N1: Node = Node(1);
const NODES: u16 = 3;
/// A marker file. While it exists, a starting node does not listen.
const STALL: &str = "stall";

// ---------------------------------------------------------------- the program

/// Runs a node that logs the events `started`, `listening` and `terminated` with its pid. It
/// replies to each connection with its pid, after starting a busy loop (request `s`) or allocating
/// 64 MiB (request `m`).
pub(crate) fn lifecycle_node(args: &[String]) {
    let own: Node = args[0].parse().unwrap();
    let term: SigSet = [Signal::SIGTERM].into_iter().collect();
    term.thread_swap_mask(SigmaskHow::SIG_BLOCK).unwrap();
    log_event(own, "started");
    std::thread::spawn(move || {
        term.wait().unwrap();
        log_event(own, "terminated");
        std::process::exit(0);
    });
    eventually("the node may listen", || !fs::exists(STALL).unwrap());
    let listener = TcpListener::bind((address(own), PORT)).unwrap();
    log_event(own, "listening");
    for stream in listener.incoming() {
        let mut stream = stream.unwrap();
        let mut code = [0];
        if stream.read_exact(&mut code).is_err() {
            continue;
        }
        match &code {
            b"s" => drop(std::thread::spawn(|| {
                loop {
                    std::hint::spin_loop();
                }
            })),
            b"m" => {
                let taken = vec![1_u8; 64 << 20];
                std::hint::black_box(&taken);
            }
            _ => {}
        }
        let _ = stream.write_all(&std::process::id().to_ne_bytes());
    }
}

fn log_event(own: Node, event: &str) {
    let mut how = fs::OpenOptions::new();
    how.append(true).create(true);
    let mut events = how.open(format!("{own}.events")).unwrap();
    writeln!(events, "{event} {}", std::process::id()).unwrap();
}

// ---------------------------------------------------------------- the cluster

struct Cluster {
    _switch: Switch,
    processes: Arc<Processes>,
    directory: TempDir,
}

impl Cluster {
    fn start(sandbox: &Sandbox) -> Self {
        let switch = Switch::create(sandbox, NODES, &SwitchOptions::default()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let command = |node: Node| {
            let program = case("lifecycle_node");
            let mut args: Vec<_> = program.get_args().map(ToOwned::to_owned).collect();
            args.push(node.to_string().into());
            NodeCommand {
                program: program.get_program().into(),
                args,
                env: Vec::new(),
                cwd: directory.path().to_owned(),
                log: directory.path().join(format!("{node}.log")),
            }
        };
        let nodes = Node::first(NODES);
        let commands: BTreeMap<_, _> = nodes.map(|node| (node, command(node))).collect();
        let processes = Arc::new(Processes::new(&switch, commands, |_| {}));
        let cluster = Self {
            _switch: switch,
            processes,
            directory,
        };
        for node in Node::first(NODES) {
            let pid = cluster.processes.start(node).unwrap();
            eventually("the node serves", || cluster.serving(node, pid));
        }
        cluster
    }

    /// Injects `fault` while `during` runs.
    fn inject(&self, fault: &str, during: impl FnOnce() + Send) -> Effect {
        let backends = FaultBackends {
            processes: Some(self.processes.clone()),
            ..FaultBackends::default()
        };
        let planned = PlannedFault {
            id: 1,
            at_ms: 0,
            for_ms: 60_000,
            fault: fault.parse().unwrap(),
        };
        let (began, stop) = (Instant::now(), Stop::new());
        let needs_hit = fault.starts_with("memory ");
        let phase = if needs_hit {
            FaultPhase::Healing
        } else {
            FaultPhase::Installed
        };
        let hold = hold(phase, &stop, during);
        let records = Injector {
            nodes: NODES,
            spares: 0,
            levers: &backends,
            observer: self,
            clock: &|| u64::try_from(began.elapsed().as_nanos()).unwrap(),
            sink: &|event| hold(&event),
            stop: &stop,
            seed: 1,
            patience: Timeouts::default(),
        }
        .run(&Schedule {
            faults: vec![planned],
        });
        assert!(records[0].healed, "{records:?}");
        records[0].effect.clone()
    }

    fn confirmed(&self, fault: &str, during: impl FnOnce() + Send) -> Proof {
        match self.inject(fault, during) {
            Effect::Installed(proof) => proof,
            other => panic!("{other}"),
        }
    }

    /// Returns the events that `node` has logged, each with its pid.
    fn events(&self, node: Node) -> Vec<(String, u32)> {
        let path = self.directory.path().join(format!("{node}.events"));
        let text = fs::read_to_string(path).unwrap();
        let line = |line: &str| {
            let (name, pid) = line.split_once(' ').unwrap();
            (name.to_owned(), pid.parse().unwrap())
        };
        // Ignore a last line that is still being written.
        let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
        whole.lines().map(line).collect()
    }

    fn event_names(&self, node: Node) -> String {
        let event_names = self.events(node).into_iter().map(|(name, _)| name);
        event_names.collect::<Vec<_>>().join(" ")
    }

    fn pid(&self, node: Node) -> u32 {
        match self.processes.state(node) {
            State::Running { pid } => pid,
            other => panic!("{node}: {other:?}"),
        }
    }
}

/// Sends the request `code` to `node`, and returns the pid of the process that replies.
fn request(node: Node, code: &[u8; 1]) -> std::io::Result<u32> {
    let to = SocketAddr::from((address(node), PORT));
    let mut stream = TcpStream::connect_timeout(&to, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(code)?;
    let mut pid = [0; 4];
    stream.read_exact(&mut pid)?;
    Ok(u32::from_ne_bytes(pid))
}

impl Observer for Cluster {
    fn leader(&self) -> Option<Node> {
        Some(N1)
    }

    fn serving(&self, node: Node, pid: u32) -> bool {
        request(node, b"?").is_ok_and(|responder| responder == pid)
    }
}

// ---------------------------------------------------------------- the measurements

/// The events of a node that was terminated gracefully and started again.
const RESTARTED: &str = "started listening terminated started listening";

pub(crate) fn stop(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let first = cluster.pid(N1);
    let _ = cluster.confirmed("stop leader", || {
        eventually("the node handles SIGTERM", || {
            cluster.event_names(N1).ends_with("terminated")
        });
        assert!(request(N1, b"?").is_err(), "the node is down");
    });
    assert_eq!(cluster.event_names(N1), RESTARTED);
    assert_eq!(cluster.events(N1)[2].1, first);
    assert!(cluster.serving(N1, cluster.pid(N1)));
    assert_eq!(
        cluster.event_names(Node(2)),
        "started listening",
        "n2 is unaffected"
    );
}

pub(crate) fn restart_all(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let _ = cluster.confirmed("restart all", || {});
    for node in Node::first(NODES) {
        assert_eq!(cluster.event_names(node), RESTARTED);
    }
}

pub(crate) fn crash_loop(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let _ = cluster.confirmed("crash-loop n1: 3", || {});
    assert_eq!(cluster.event_names(N1), ["started listening"; 4].join(" "));
    let mut pids: Vec<u32> = cluster.events(N1).into_iter().map(|(_, pid)| pid).collect();
    pids.dedup();
    assert_eq!(pids.len(), 4, "each start has its own process");
    let last = pids.pop().unwrap();
    for pid in pids {
        assert!(
            !fs::exists(format!("/proc/{pid}")).unwrap(),
            "process {pid} has exited"
        );
    }
    assert!(cluster.serving(N1, last));
}

pub(crate) fn kill_starting(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let stall = cluster.directory.path().join(STALL);
    fs::write(&stall, "").unwrap();
    let proof = cluster.confirmed("kill-starting n1: 60ms", || fs::remove_file(stall).unwrap());
    let Proof::StartKilled { processes } = proof else {
        panic!("{proof}")
    };
    // Depending on machine speed, the killed process may not have logged `started`.
    let event_names = cluster.event_names(N1);
    let expected = [
        "started listening started started listening",
        "started listening started listening",
    ];
    assert!(expected.contains(&event_names.as_str()), "{event_names}");
    let events = cluster.events(N1);
    let up: Vec<u32> = events
        .iter()
        .filter(|(name, _)| name == "listening")
        .map(|(_, pid)| *pid)
        .collect();
    assert!(
        !up.contains(&processes[0].pid),
        "the killed process never listened"
    );
    assert_eq!(up.last(), Some(&cluster.pid(N1)));
}

/// Returns the CPU time of a process in 10 ms ticks, and its state letter.
fn stat(pid: u32) -> (u64, char) {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields: Vec<&str> = stat.rsplit_once(") ").unwrap().1.split(' ').collect();
    let ticks = |index: usize| fields[index].parse::<u64>().unwrap();
    (ticks(11) + ticks(12), fields[0].chars().next().unwrap())
}

pub(crate) fn slow_cpu(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let pid = request(N1, b"s").unwrap();
    let _ = cluster.confirmed("slow-cpu n1: 20%", || {
        for _ in 0..3 {
            eventually("the process is stopped", || stat(pid).1 == 'T');
            let before = stat(pid).0;
            eventually("the process runs in between", || stat(pid).0 > before);
        }
    });
    assert_eq!(cluster.pid(N1), pid, "the process was not restarted");
    let before = stat(pid).0;
    eventually("the process gets CPU time again", || stat(pid).0 > before);
    for _ in 0..100 {
        assert_ne!(stat(pid).1, 'T', "the process is no longer stopped");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn data_limit(pid: u32) -> String {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
    let line = limits
        .lines()
        .find(|line| line.starts_with("Max data size"));
    line.unwrap().to_owned()
}

pub(crate) fn memory(sandbox: &Sandbox) {
    let cluster = Cluster::start(sandbox);
    let pid = request(N1, b"m").unwrap();
    let before = data_limit(pid);
    let proof = cluster.confirmed("memory n1: 1mb", || {
        assert_ne!(data_limit(pid), before);
        assert!(request(N1, b"m").is_err(), "the allocation fails");
        eventually("the process has exited", || {
            matches!(cluster.processes.state(N1), State::Died(_))
        });
    });
    let Proof::Starved { processes } = &proof else {
        panic!("{proof}")
    };
    assert!(processes[0].ended.is_some(), "{proof}");
    let log = fs::read(cluster.directory.path().join("n1.log")).unwrap();
    let log = String::from_utf8_lossy(&log);
    assert!(
        log.contains("memory allocation of 67108864 bytes failed"),
        "{log}"
    );
    let next = cluster.pid(N1);
    assert_ne!(next, pid);
    assert_eq!(
        request(N1, b"m").unwrap(),
        next,
        "the allocation succeeds again"
    );

    // A process that allocates nothing never hits the limit, and is left unchanged.
    let effect = cluster.inject("memory n1: 512mb", || {});
    assert!(matches!(effect, Effect::NoEffect(_)), "{effect}");
    assert_eq!(cluster.pid(N1), next);
    assert_eq!(data_limit(next), before);
    assert_eq!(request(N1, b"m").unwrap(), next);
}
