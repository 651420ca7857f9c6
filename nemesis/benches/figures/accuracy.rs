//! Measures how closely faults match their parameters. The tests assert only the lower bounds.

use std::{
    collections::BTreeMap,
    fs::File,
    net::UdpSocket,
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    DiskFaultKind, Edge, Node,
    disk::{Directories, Disks, FuseDisks},
    network::{Iptables, IptablesOptions, Network, PacketSeed, address},
    process::{Lifecycle, NodeCommand, Processes},
    sandbox::Sandbox,
};

use crate::{row, switch, timed};

const N1: Node = Node(1);

pub(crate) fn accuracy(sandbox: &Sandbox) {
    packets("switch", &switch(sandbox, 2));
    match Iptables::create(sandbox, 2, &IptablesOptions::default()) {
        Ok(network) => packets("iptables", &network),
        Err(error) => eprintln!("not measuring iptables: {error}"),
    }
    throttle(sandbox);
    slow_fsync(sandbox);
}

/// Measures one-way latencies from n1 to n2, and the time that a rate limit gives a burst.
fn packets(backend: &str, network: &dyn Network) {
    let [sender, receiver] = [N1, Node(2)].map(|node| {
        let bind = move || UdpSocket::bind((address(node), 9000)).unwrap();
        let binding = network.namespace(node).spawn("bind", bind);
        binding.unwrap().join().unwrap()
    });
    sender.connect(receiver.local_addr().unwrap()).unwrap();
    // With 28 bytes of headers, a packet takes 8 ms at 1 Mbit/s.
    let deliver = |packets: usize| {
        timed(|| {
            for _ in 0..packets {
                sender.send(&[0; 972]).unwrap();
            }
            for _ in 0..packets {
                receiver.recv(&mut [0; 972]).unwrap();
            }
        })
    };
    let edges = [Edge::new(N1, Node(2))].into();
    for (shaping, packets, rounds) in [
        ("delay 1ms", 1, 300),
        ("delay 50ms", 1, 100),
        ("delay 30ms ±10ms", 1, 300),
        ("rate 1mbit", 25, 10),
    ] {
        let seed = PacketSeed { seed: 1, fault: 1 };
        let Ok(id) = network.shape(&edges, &shaping.parse().unwrap(), seed) else {
            eprintln!("not measuring `{shaping}`, which {backend} lacks here");
            continue;
        };
        let times = (0..rounds).map(|_| deliver(packets)).collect();
        row(
            &format!("deliver {packets} with `{shaping}`, {backend}"),
            times,
        );
        network.unshape(id).unwrap();
        row(
            "… and after the heal",
            (0..100).map(|_| deliver(packets)).collect(),
        );
    }
}

/// Measures the CPU time per second that a busy process gets under `slow-cpu 20%`.
fn throttle(sandbox: &Sandbox) {
    let (switch, directory) = (switch(sandbox, 1), tempfile::tempdir().unwrap());
    let command = NodeCommand {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), "while :; do :; done".into()],
        env: Vec::new(),
        cwd: directory.path().to_owned(),
        log: directory.path().join("log"),
    };
    let processes = Processes::new(&switch, BTreeMap::from([(N1, command)]), |_| {});
    processes.start(N1).unwrap();
    let second = |_| {
        let began = Instant::now();
        processes.slow(N1, 20).unwrap();
        std::thread::sleep(Duration::from_secs(1));
        let used = Duration::from_micros(processes.hasten(N1).unwrap().cpu_us);
        used.div_f64(began.elapsed().as_secs_f64())
    };
    row(
        "CPU time per second under `slow-cpu 20%`",
        (0..5).map(second).collect(),
    );
}

fn slow_fsync(sandbox: &Sandbox) {
    let directory = tempfile::tempdir().unwrap();
    let paths = BTreeMap::from([(N1, directory.path().to_owned())]);
    let disks = FuseDisks::mount(sandbox, paths, Directories::Journalled).unwrap();
    let file = File::create(directory.path().join("log")).unwrap();
    let syncs = || {
        (0..20)
            .map(|_| timed(|| file.sync_all().unwrap()))
            .collect()
    };
    let slow = DiskFaultKind::SlowFsync(Duration::from_millis(50));
    let id = disks.install(N1, slow).unwrap();
    row("fsync with `slow-fsync 50ms`", syncs());
    disks.heal(id).unwrap();
    row("… and after the heal", syncs());
}
