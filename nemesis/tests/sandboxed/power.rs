//! Injects power losses, disk faults and data damage into real processes that keep a log.

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
    sync::Mutex,
    time::Duration,
};

use ordeal_nemesis::{Effect, Node, Proof, injector::FaultPhase, sandbox::Sandbox};

use crate::{
    cases,
    runner::Case,
    support::{
        self, N1, TIMEOUT,
        cluster::{Cluster, Setup},
        connection::{dial, serve_all},
        matched,
        run::schedule,
    },
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside cluster_wide_power_loss_keeps_synced_entries,
        Inside node_that_exits_on_fsync_error_is_restarted,
        Inside disk_fault_without_hits_has_no_effect,
        Inside damage_rejected_at_startup_is_repaired,
        Inside wipe_rejected_after_startup_is_repaired,
        Program log_node,
    ]
}

const NODES: u16 = 3;
/// The record that each write appends, and that must be intact at startup.
const ENTRY: &[u8] = b"an entry of the log\n";

/// A marker file. If it exists, a node with an empty log starts serving and exits shortly
/// afterward.
const LATE: &str = "late";

/// Runs a node with a log. The request `write` appends an entry and `sync` also fsyncs; both return
/// the number of entries.
fn log_node(args: &[String]) {
    let path = Path::new(&args[0]).join("log");
    let log = File::options().create(true).append(true).open(&path);
    let log = log.unwrap();
    let found = fs::read(&path).unwrap();
    let damaged = found.chunks(ENTRY.len()).any(|entry| entry != ENTRY);
    assert!(!damaged, "the log is damaged");
    log.sync_all().unwrap();
    if found.is_empty() && fs::exists(LATE).unwrap() {
        std::thread::spawn(|| {
            std::thread::sleep(Duration::from_millis(100));
            eprintln!("the log is unexpectedly empty");
            std::process::exit(65);
        });
    }
    let state = Mutex::new((log, found.len() / ENTRY.len()));
    serve_all(args[0].parse().unwrap(), &|request| {
        let (log, entries) = &mut *state.lock().unwrap();
        log.write_all(ENTRY).unwrap();
        *entries += 1;
        if request == "sync"
            && let Err(error) = log.sync_data()
        {
            eprintln!("fsync: {error}");
            std::process::exit(1);
        }
        Ok(entries.to_string())
    });
}

fn start(sandbox: &Sandbox) -> Cluster {
    let setup = Setup {
        has_disks: true,
        ..Setup::new("log_node", NODES)
    };
    setup.start(sandbox)
}

/// Sends `write` or `sync` to `node`, and returns the number of entries.
fn append(node: Node, request: &str) -> u64 {
    dial(node).must(request).parse().unwrap()
}

/// Injects `fault`, has it healed at once, and returns its confirmation.
fn confirmed(cluster: &Cluster, fault: &str) -> Proof {
    let mut run = cluster.run();
    if cluster.path(LATE).exists() {
        run.timeouts.refusal = TIMEOUT;
    }
    cluster.proof(&run.hold(fault, FaultPhase::Healing, || {}))
}

fn cluster_wide_power_loss_keeps_synced_entries(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let entries = |request| Vec::from_iter(Node::first(NODES).map(|node| append(node, request)));
    for (fault, least) in [
        ("power-loss all", 1),
        ("power-loss all: some", 3),
        ("power-loss all: torn", 5),
    ] {
        // Write one synced and one unsynced entry. The second may or may not survive.
        let before = entries("sync");
        entries("write");
        // An entry is shorter than a sector, so it cannot be torn.
        let nodes = matched!(confirmed(&cluster, fault), Proof::PowerLost { nodes } => nodes);
        assert_eq!(nodes.len(), usize::from(NODES));
        for ((node, before), after) in nodes.iter().zip(before).zip(entries("sync")) {
            let kept = after - before - 1;
            let lost = node.lost.bytes / ENTRY.len() as u64;
            assert_eq!(kept + lost, 1, "{fault}: {node}");
            assert!(after >= least);
        }
    }
}

fn node_that_exits_on_fsync_error_is_restarted(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    append(N1, "sync");
    let proof = cluster.during("disk n1: fsync-error", || {
        assert!(dial(N1).request("sync").is_err(), "the node exits");
        let last_line = cluster.take_exit().log_tail.pop().unwrap();
        assert_eq!(last_line, "fsync: Input/output error (os error 5)");
    });
    let nodes = matched!(proof, Proof::DiskMet { nodes } => nodes);
    assert_eq!((nodes[0].node, nodes[0].requests), (N1, 1));
    assert_eq!(nodes[0].successor.as_ref().unwrap().pid, dial(N1).pid());
}

fn disk_fault_without_hits_has_no_effect(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    let faults = [
        "0+100 disk n1: lying-fsync",
        "200+100 disk n2: slow-fsync 20ms",
    ];
    for record in cluster.run().inject(&schedule(&faults), |_| {}).records {
        assert!(matches!(record.effect, Effect::NoEffect(_)), "{record:?}");
        assert!(record.healed);
    }
}

fn damage_rejected_at_startup_is_repaired(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    for _ in 0..3 {
        append(N1, "sync");
    }
    let proof = confirmed(&cluster, "damage n1: bit-flip 1");
    let node = matched!(&proof, Proof::Damaged { nodes } if nodes.len() == 1 => &nodes[0]);
    assert!(node.refused);
    assert_eq!((node.damaged.bytes, node.damaged.files.len()), (1, 1));
    assert_eq!(append(N1, "sync"), 4);
    let log = fs::read_to_string(cluster.path("n1.log")).unwrap();
    assert!(log.contains("the log is damaged"), "{log}");
    cluster.take_exit();
    cluster.assert_healthy();
}

fn wipe_rejected_after_startup_is_repaired(sandbox: &Sandbox) {
    let cluster = start(sandbox);
    append(N1, "sync");
    fs::write(cluster.path(LATE), "").unwrap();
    let proof = confirmed(&cluster, "damage n1: wipe");
    let nodes = matched!(proof, Proof::Damaged { nodes } => nodes);
    assert!(nodes[0].refused);
    assert_eq!(append(N1, "sync"), 2);
    cluster.take_exit();
    let pid = cluster.pid(N1);
    assert_eq!(nodes[0].killed.successor.as_ref().unwrap().pid, pid);
}
