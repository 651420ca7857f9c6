//! Process faults, as observed in the nodes' own event logs, in `/proc` and by clients.

use std::{
    fs,
    io::{ErrorKind, Write},
    time::Duration,
};

use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use ordeal_nemesis::{
    Effect, Node, Proof,
    injector::FaultPhase,
    process::{Lifecycle, State},
    sandbox::Sandbox,
};

use crate::support::{
    N1, N2, TIMEOUT,
    cluster::{Cluster, Setup},
    connection::{Connection, dial, listen, serve},
    data_limit, eventually, exists, matched, thread_states,
};

const NODES: u16 = 3;
/// A marker file. While it exists, a starting node does not listen.
const STALL: &str = "stall";

// ---------------------------------------------------------------- the program

/// Runs a node that logs the events `started`, `listening` and `terminated` with its pid. The
/// request `spin` starts a busy loop, and `allocate` takes 64 MiB.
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
    let listener = listen(own);
    log_event(own, "listening");
    // Serve on this thread, because a new one would not fit under a memory limit.
    for stream in listener.incoming() {
        serve(&stream.unwrap(), |request| {
            match request {
                "spin" => drop(std::thread::spawn(|| {
                    loop {
                        std::hint::spin_loop();
                    }
                })),
                "allocate" => drop(std::hint::black_box(vec![1_u8; 64 << 20])),
                other => panic!("unknown request: {other}"),
            }
            Ok(String::new())
        });
    }
}

fn log_event(own: Node, event: &str) {
    let mut how = fs::OpenOptions::new();
    how.append(true).create(true);
    let mut events = how.open(format!("{own}.events")).unwrap();
    // Write the line with one call, because the process may be killed at any time.
    let line = format!("{event} {}\n", std::process::id());
    events.write_all(line.as_bytes()).unwrap();
}

// ---------------------------------------------------------------- the cluster

fn start(sandbox: &Sandbox) -> Cluster {
    Setup::new("lifecycle_node", NODES).start(sandbox)
}

/// Returns the events that `node` has logged, each with its pid.
fn events(cluster: &Cluster, node: Node) -> Vec<(String, u32)> {
    let text = fs::read_to_string(cluster.path(&format!("{node}.events"))).unwrap();
    let line = |line: &str| {
        let (name, pid) = line.split_once(' ').unwrap();
        (name.to_owned(), pid.parse().unwrap())
    };
    // Ignore a last line that is still being written.
    let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
    whole.lines().map(line).collect()
}

fn event_names(cluster: &Cluster, node: Node) -> String {
    let names = events(cluster, node).into_iter().map(|(name, _)| name);
    names.collect::<Vec<_>>().join(" ")
}

// ---------------------------------------------------------------- the measurements

pub(crate) fn kill(sandbox: &Sandbox) {
    let cluster = Setup::new("probe", 2).start(sandbox);
    let (mut client, mut peer) = (dial(N1), cluster.dial_from(N2, N1));
    let before = client.pid();
    assert_eq!(peer.pid(), before);
    cluster.during("kill n1", || {
        for connection in [&mut client, &mut peer] {
            let ended = connection.receive().unwrap_err().kind();
            assert_eq!(ended, ErrorKind::UnexpectedEof);
        }
        assert!(!exists(before));
        let refused = Connection::open(N1, TIMEOUT).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        dial(N2).pid();
    });
    assert_ne!(dial(N1).pid(), before);
}

pub(crate) fn pause(sandbox: &Sandbox) {
    const SILENCE: Duration = Duration::from_millis(300);
    let cluster = Setup::new("probe", 2).start(sandbox);
    let mut client = dial(N1);
    let before = client.pid();
    client.must("gap");
    cluster.during("pause n1", || {
        let states = thread_states(before);
        assert!(states.len() > 1 && states.chars().all(|letter| letter == 'T'));
        // The kernel accepts the connection, but the process does not respond.
        let mut new = dial(N1);
        new.set_timeout(SILENCE);
        let error = new.request("pid").unwrap_err();
        assert_eq!(error.kind(), ErrorKind::WouldBlock);
        dial(N2).pid();
    });
    assert_eq!(client.pid(), before);
    eventually("the process notices the gap", || {
        client.must("gap").parse::<u128>().unwrap() >= SILENCE.as_millis()
    });
    assert!(!thread_states(before).contains('T'));
}

/// The events of a node that was terminated gracefully and started again.
const RESTARTED: &str = "started listening terminated started listening";

pub(crate) fn stop(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let first = cluster.pid(N1);
    cluster.during("stop leader", || {
        eventually("the node handles SIGTERM", || {
            event_names(&cluster, N1).ends_with("terminated")
        });
        assert!(Connection::open(N1, TIMEOUT).is_err(), "the node is down");
    });
    assert_eq!(event_names(&cluster, N1), RESTARTED);
    assert_eq!(events(&cluster, N1)[2].1, first);
    assert_eq!(dial(N1).pid(), cluster.pid(N1));
    assert_eq!(event_names(&cluster, N2), "started listening");
}

pub(crate) fn restart_all(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    cluster.during("restart all", || {});
    for node in Node::first(NODES) {
        assert_eq!(event_names(&cluster, node), RESTARTED);
    }
}

pub(crate) fn crash_loop(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    cluster.during("crash-loop n1: 3", || {});
    assert_eq!(
        event_names(&cluster, N1),
        ["started listening"; 4].join(" ")
    );
    let mut pids: Vec<u32> = events(&cluster, N1)
        .into_iter()
        .map(|(_, pid)| pid)
        .collect();
    pids.dedup();
    assert_eq!(pids.len(), 4, "each start has its own process");
    let last = pids.pop().unwrap();
    assert!(!pids.into_iter().any(exists), "the others have exited");
    assert_eq!(dial(N1).pid(), last);
}

pub(crate) fn kill_starting(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let stall = cluster.path(STALL);
    fs::write(&stall, "").unwrap();
    let proof = cluster.during("kill-starting n1: 60ms", || fs::remove_file(stall).unwrap());
    let processes = matched!(proof, Proof::StartKilled { processes } => processes);
    // Depending on machine speed, the killed process may not have logged `started`.
    let names = event_names(&cluster, N1);
    let expected = [
        "started listening started started listening",
        "started listening started listening",
    ];
    assert!(expected.contains(&names.as_str()), "{names}");
    let mut up = events(&cluster, N1);
    up.retain(|(name, _)| name == "listening");
    let has_listened = up.iter().any(|(_, pid)| *pid == processes[0].pid);
    assert!(!has_listened, "the killed process never listened");
    assert_eq!(up.last().unwrap().1, cluster.pid(N1));
}

/// Returns the CPU time of a process in 10 ms ticks.
fn cpu_time(pid: u32) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields = stat.rsplit_once(") ").unwrap().1.split(' ').skip(11);
    fields.take(2).map(|it| it.parse::<u64>().unwrap()).sum()
}

pub(crate) fn slow_cpu(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let pid = cluster.pid(N1);
    let is_stopped = || thread_states(pid).starts_with('T');
    dial(N1).must("spin");
    cluster.during("slow-cpu n1: 20%", || {
        for _ in 0..3 {
            eventually("the process is stopped", is_stopped);
            let before = cpu_time(pid);
            eventually("the process runs in between", || cpu_time(pid) > before);
        }
    });
    assert_eq!(cluster.pid(N1), pid, "the process was not restarted");
    let before = cpu_time(pid);
    eventually("the process gets CPU time again", || cpu_time(pid) > before);
    for _ in 0..100 {
        assert!(!is_stopped(), "the process is no longer stopped");
        std::thread::sleep(Duration::from_millis(1));
    }
}

pub(crate) fn memory(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let pid = cluster.pid(N1);
    dial(N1).must("allocate");
    let before = data_limit(pid);
    let proof = cluster.during("memory n1: 1mb", || {
        assert_ne!(data_limit(pid), before);
        assert!(dial(N1).request("allocate").is_err());
        let exit = cluster.take_exit();
        assert_eq!(cluster.processes.state(N1), State::Died(exit));
    });
    matched!(&proof, Proof::Starved { processes } if processes[0].ended.is_some());
    let log = fs::read(cluster.path("n1.log")).unwrap();
    let log = String::from_utf8_lossy(&log);
    assert!(
        log.contains("memory allocation of 67108864 bytes failed"),
        "{log}"
    );
    let next = cluster.pid(N1);
    assert_ne!(next, pid);
    dial(N1).must("allocate");
    assert_eq!(dial(N1).pid(), next);

    // A process that allocates nothing never hits the limit, and is left unchanged.
    let run = cluster.run();
    let report = run.hold("memory n1: 512mb", FaultPhase::Healing, || {});
    matched!(&report.record().effect, Effect::NoEffect(_) if report.record().healed);
    assert_eq!(cluster.pid(N1), next);
    assert_eq!(data_limit(next), before);
    dial(N1).must("allocate");
    assert_eq!(dial(N1).pid(), next);
}
