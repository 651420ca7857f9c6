//! Measures the figures that the README quotes and that `.ci/speed` compares. Run `cargo bench -p
//! ordeal-nemesis --bench figures`, optionally followed by names from `main`, as in `-- iptables`.
#![allow(clippy::unwrap_used, reason = "a bench fails by panicking")]

#[path = "figures/clock.rs"]
mod clock;

use std::{
    collections::BTreeMap,
    fs,
    io::Write,
    net::{SocketAddr, UdpSocket},
    time::{Duration, Instant},
};

use nix::sys::socket::{setsockopt, sockopt::RcvBufForce};
use ordeal_nemesis::{
    Edge, Grudge, Node, Scope, Targets,
    disk::{Directories, FuseDisks},
    network::{
        Iptables, IptablesOptions, Network, NetworkError, PacketSeed, Ports, Switch, SwitchOptions,
        Variant, address,
    },
    process::{Lifecycle, NodeCommand, Processes},
    sandbox::{self, Sandbox},
};

fn main() {
    if std::env::args().any(|arg| arg == clock::READER_FLAG) {
        return clock::read_clock_forever();
    }
    let began = Instant::now();
    let sandbox = sandbox::enter().unwrap_or_else(|error| panic!("{error}"));
    let entered = began.elapsed();
    println!("\n| operation | median | p99 | max | n |\n|---|---|---|---|---|");
    row("enter the sandbox", vec![entered]);
    let parts = [
        ("networks", setup as fn(&Sandbox)),
        ("cuts", cuts),
        ("iptables", iptables),
        ("shapings", shapings),
        ("processes", processes),
        ("clocks", clocks),
        ("round-trips", round_trips),
        ("load", loads),
        ("disks", disks),
    ];
    let args = std::env::args().skip(1);
    let wanted: Vec<String> = args.filter(|arg| !arg.starts_with('-')).collect();
    for (name, measure) in parts {
        if wanted.is_empty() || wanted.iter().any(|arg| arg == name) {
            measure(&sandbox);
        }
    }
}

fn clocks(sandbox: &Sandbox) {
    if cfg!(target_arch = "x86_64") {
        clock::clocks(sandbox);
    }
}

fn row(label: &str, mut times: Vec<Duration>) {
    times.sort();
    let at = |permille: usize| times[(times.len() - 1) * permille / 1000];
    println!(
        "| {label} | {:.1?} | {:.1?} | {:.1?} | {} |",
        at(500),
        at(990),
        at(1000),
        times.len()
    );
}

fn timed<T>(work: impl FnOnce() -> T) -> Duration {
    let began = Instant::now();
    let _result = work();
    began.elapsed()
}

/// Installs and heals a fault `times` times, sleeping for `pause` after each step. Returns the
/// durations of the installations and of the heals.
fn install_and_heal<Id, Counters>(
    times: u32,
    pause: Duration,
    install: impl Fn(u32) -> Result<Id, NetworkError>,
    heal: impl Fn(Id) -> Result<Counters, NetworkError>,
) -> (Vec<Duration>, Vec<Duration>) {
    let (mut installs, mut heals) = (Vec::new(), Vec::new());
    for round in 0..times {
        let began = Instant::now();
        let id = install(round).unwrap();
        installs.push(began.elapsed());
        std::thread::sleep(pause);
        heals.push(timed(|| heal(id).unwrap()));
        std::thread::sleep(pause);
    }
    (installs, heals)
}

/// Runs `work` in the namespace of `node`.
fn inside<T: Send + 'static>(
    switch: &Switch,
    node: Node,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let thread = switch.namespace(node).spawn("inside", work);
    thread.unwrap().join().unwrap()
}

fn switch(sandbox: &Sandbox, nodes: u16) -> Switch {
    Switch::create(sandbox, nodes, &SwitchOptions::default()).unwrap()
}

fn setup(sandbox: &Sandbox) {
    let times = (0..20).map(|_| timed(|| switch(sandbox, 5)));
    row("create a network of 5 nodes", times.collect());
}

fn iptables(sandbox: &Sandbox) {
    /// The time allowed for the kernel to free the rules of a healed partition.
    const FREED: Duration = Duration::from_millis(30);
    let options = IptablesOptions {
        variant: Variant::Nft,
        ..IptablesOptions::default()
    };
    let create = || Iptables::create(sandbox, 5, &options);
    if let Err(error @ NetworkError::Missing { .. }) = create() {
        return println!("| nft: {error} | | | | |");
    }
    let times = (0..5).map(|_| timed(|| create().unwrap()));
    row("nft: create a network of 5 nodes", times.collect());
    let (network, grudge) = (create().unwrap(), Grudge::isolate(Node(1), 5));
    let (cut, heal) = install_and_heal(50, FREED, |_| network.cut(&grudge), |id| network.heal(id));
    row("nft: partition one of 5 nodes", cut);
    row("… and heal it, verified", heal);
}

fn cuts(sandbox: &Sandbox) {
    for nodes in [5, 50] {
        let switch = switch(sandbox, nodes);
        let grudge = Grudge::isolate(Node(1), nodes);
        let cut = |_| switch.cut(&grudge);
        let (cut, heal) = install_and_heal(1000, Duration::ZERO, cut, |id| switch.heal(id));
        row(&format!("isolate one of {nodes} nodes"), cut);
        row("… and heal it", heal);
    }
}

fn shapings(sandbox: &Sandbox) {
    for nodes in [5, 50] {
        let switch = switch(sandbox, nodes);
        let edges = Scope::Around(Targets::All).edges(nodes, None, 0);
        let shaping = "delay 50ms, loss 1%".parse().unwrap();
        let shape = |fault| switch.shape(&edges, &shaping, PacketSeed { seed: 1, fault });
        let (shape, heal) = install_and_heal(200, Duration::ZERO, shape, |id| switch.unshape(id));
        row(
            &format!("install a packet fault on all edges of {nodes} nodes"),
            shape,
        );
        row("… and heal it", heal);
    }
}

fn processes(sandbox: &Sandbox) {
    let switch = switch(sandbox, 1);
    let directory = tempfile::tempdir().unwrap();
    let n1 = Node(1);
    let command = NodeCommand {
        program: "/bin/sleep".into(),
        args: vec!["1000".into()],
        env: Vec::new(),
        cwd: directory.path().to_owned(),
        log: directory.path().join("log"),
    };
    let processes = Processes::new(&switch, BTreeMap::from([(n1, command)]), |_| {});
    let (mut pause, mut kill) = (vec![], vec![]);
    for _ in 0..200 {
        processes.start(n1).unwrap();
        pause.push(timed(|| processes.pause(n1).unwrap()));
        processes.resume(n1).unwrap();
        kill.push(timed(|| processes.kill(n1).unwrap()));
    }
    row("pause a process, confirmed", pause);
    row("kill it, confirmed", kill);
}

/// Starts a UDP echo server in the namespace of `node`. An empty datagram stops it.
fn echo(switch: &Switch, node: Node) -> SocketAddr {
    let at = SocketAddr::from((address(node), 9000));
    let socket = inside(switch, node, move || UdpSocket::bind(at).unwrap());
    std::thread::spawn(move || {
        let mut buffer = [0; 2048];
        while let Ok((1.., sender)) = socket.recv_from(&mut buffer) {
            socket.send_to(&buffer[..64], sender).unwrap();
        }
    });
    at
}

/// Measures and prints the round-trip time from `socket` to the echo server at `at`.
fn ping_pong(way: &str, socket: &UdpSocket, at: SocketAddr) {
    let mut buffer = [0; 64];
    let trip = |_| {
        timed(|| {
            socket.send_to(&buffer, at).unwrap();
            socket.recv_from(&mut buffer).unwrap()
        })
    };
    let times = (0..20_000).map(trip).collect();
    row(&format!("round trip {way}"), times);
}

/// Measures a log with one fsync per entry on a simulated disk and on the real one.
fn disks(sandbox: &Sandbox) {
    let directory = tempfile::tempdir().unwrap();
    let [simulated, real] = ["simulated", "real"].map(|name| directory.path().join(name));
    fs::create_dir(&simulated).unwrap();
    fs::create_dir(&real).unwrap();
    let paths = BTreeMap::from([(Node(1), simulated.clone())]);
    let _disks = FuseDisks::mount(sandbox, paths, Directories::Journalled).unwrap();
    for (path, kind) in [(&simulated, "simulated"), (&real, "real")] {
        let mut log = fs::File::create(path.join("log")).unwrap();
        let mut append = |bytes: &[u8]| {
            log.write_all(bytes).unwrap();
            log.sync_data().unwrap();
        };
        let times = (0..2000).map(|_| timed(|| append(&[7; 4096]))).collect();
        row(&format!("append 4 KiB and fsync, {kind} disk"), times);
        let megabyte = vec![7; 1 << 20];
        let took = timed(|| (0..200).for_each(|_| log.write_all(&megabyte).unwrap()));
        let speed = 200.0 / took.as_secs_f64();
        println!("| write without fsync, {kind} disk | {speed:.0} MB/s | | | 200 |");
    }
}

fn round_trips(sandbox: &Sandbox) {
    let switch = switch(sandbox, 2);
    let n1 = echo(&switch, Node(1));
    let bind = || UdpSocket::bind("0.0.0.0:0").unwrap();
    let outside = bind();
    let [own, peer] = [Node(1), Node(2)].map(|node| inside(&switch, node, bind));
    ping_pong("on n1's own loopback", &own, n1);
    ping_pong("n2 → n1 through the switch", &peer, n1);
    ping_pong("client → n1 through the switch", &outside, n1);
    // These rates exercise the random decisions for every packet, but affect almost none.
    let edges = [Edge::new(Node(2), Node(1)), Edge::new(Node(1), Node(2))];
    let shaping = "duplicate 0.0001%, corrupt-deliver 0.0001%"
        .parse()
        .unwrap();
    let seed = PacketSeed { seed: 1, fault: 1 };
    let id = switch.shape(&edges.into(), &shaping, seed).unwrap();
    ping_pong("n2 → n1 with packet faults on both edges", &peer, n1);
    switch.unshape(id).unwrap();
    outside.send_to(&[], n1).unwrap();
}

/// Returns the CPU time of the switch's thread.
fn switch_cpu() -> Duration {
    for task in fs::read_dir("/proc/self/task").unwrap() {
        let path = task.unwrap().path();
        if fs::read_to_string(path.join("comm")).unwrap().trim() == "switch" {
            let stat = fs::read_to_string(path.join("schedstat")).unwrap();
            let spent = stat.split(' ').next().unwrap().parse().unwrap();
            return Duration::from_nanos(spent);
        }
    }
    panic!("no switch thread")
}

/// Returns the number of datagrams that n1 dropped because a receive buffer was full.
fn receiver_lost(switch: &Switch) -> u64 {
    let read = || fs::read_to_string("/proc/thread-self/net/snmp").unwrap();
    let counts = inside(switch, Node(1), read);
    let mut lines = counts.lines().filter(|line| line.starts_with("Udp:"));
    let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
    let mut columns = names.split(' ').zip(values.split(' '));
    let (_, errors) = columns.find(|(name, _)| *name == "RcvbufErrors").unwrap();
    errors.parse().unwrap()
}

fn loads(sandbox: &Sandbox) {
    for ports in [Ports::Tun, Ports::Packet] {
        load(sandbox, ports);
    }
}

/// Sends 20,000 packets per second through the switch, and prints its CPU usage and losses.
fn load(sandbox: &Sandbox, ports: Ports) {
    const PER_SECOND: u32 = 20_000;
    const SECONDS: u32 = 3;
    let options = SwitchOptions {
        ports,
        ..SwitchOptions::default()
    };
    let switch = Switch::create(sandbox, 2, &options).unwrap();
    let at = SocketAddr::from((address(Node(1)), 9000));
    let receiver = inside(&switch, Node(1), move || UdpSocket::bind(at).unwrap());
    receiver
        .set_read_timeout(Some(Duration::from_secs(1)))
        .unwrap();
    // At this rate, the default receive buffer fills in 14 ms. Enlarge it, so that scheduling
    // delays of the receiver do not show up as losses.
    let _ = setsockopt(&receiver, RcvBufForce, &(16 << 20));
    // The sender never pauses for as long as the read timeout.
    let receiving = std::thread::spawn(move || {
        let receive = || receiver.recv(&mut [0; 2048]).ok();
        std::iter::from_fn(receive).count()
    });
    let sender = UdpSocket::bind("0.0.0.0:0").unwrap();
    let (began, cpu) = (Instant::now(), switch_cpu());
    for batch in 1..=SECONDS * 1000 {
        for _ in 0..PER_SECOND / 1000 {
            sender.send_to(&[0; 256], at).unwrap();
        }
        let due = began + Duration::from_millis(batch.into());
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
    }
    let (took, used) = (began.elapsed(), switch_cpu() - cpu);
    let received = receiving.join().unwrap();
    println!(
        "\n{ports:?}: {} packets in {took:.2?}: {received} arrived, {} were lost by the switch and \
         {} by the receiver's full socket; the switch used {:.1} % of a core\n",
        PER_SECOND * SECONDS,
        switch.lost_unasked().unwrap_or(0),
        receiver_lost(&switch),
        100.0 * used.as_secs_f64() / took.as_secs_f64()
    );
}
