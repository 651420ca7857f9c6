//! Nodes that reach their peers on localhost, on each network backend. The nemesis's tests have the
//! full table of addresses.

use crate::script::{assert_contains, assert_error, script};
use crate::{Results, finding, prerequisite, transcript};
use std::process::Output;

tests! {
    faults_apply_through_the_switch: Cluster(8) => assert_faults_apply("--network=switch"),
    faults_apply_through_iptables: Cluster(8) => assert_faults_apply("--network=iptables"),
    faults_apply_through_the_relay: Unprivileged(6) => assert_faults_apply(UNPRIVILEGED),
    commands_reach_peers_in_namespaces: Cluster(3)
        => assert_commands_reach_peers("--network=switch"),
    commands_reach_peers_through_the_relay: Unprivileged(3)
        => assert_commands_reach_peers(UNPRIVILEGED),
    peer_port_in_use_twice_ends_the_run: Cluster(3),
    client_port_in_use_twice_ends_the_start: Unprivileged(3),
}

const UNPRIVILEGED: &str = "--sandbox=unprivileged";

/// A node that takes `HOST CLIENT_PORT PEER_PORT [PORT_TO_DIAL]`. It keeps printing what it sees at
/// the last port. All nodes also have one port in common, as they might for metrics.
const NODE: &str = r#"
import socket, sys, threading, time

host, client_port, peer_port, *dialed = sys.argv[1], *map(int, sys.argv[2:])
family = socket.AF_INET6 if ":" in host else socket.AF_INET

def accept(server):
    while True:
        server.accept()[0].close()

def echo(server):
    while True:
        server.sendto(*server.recvfrom(64))

def over_tcp(port):
    socket.create_connection(("localhost", port), 0.5).close()

def over_udp(port):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.bind(("127.0.0.1", 0))
        client.settimeout(0.5)
        client.connect(("127.0.0.1", port))
        client.send(b"ping")
        client.recv(64)

def outcome(dial, port):
    try:
        dial(port)
        return "works"
    except ConnectionRefusedError:
        return "refuses"
    except socket.timeout:
        return "hangs"
    except OSError as error:
        return repr(error)

for port in 21900, peer_port, client_port:
    server = socket.create_server((host, port), family=family)
    threading.Thread(target=accept, args=[server], daemon=True).start()
datagrams = socket.socket(family, socket.SOCK_DGRAM)
datagrams.bind((host, peer_port))
threading.Thread(target=echo, args=[datagrams], daemon=True).start()
over_tcp(21900)
with socket.create_server(("127.0.0.1", 0)) as ephemeral:
    over_tcp(ephemeral.getsockname()[1])

while True:
    for port in dialed:
        print("tcp", outcome(over_tcp, port), "udp", outcome(over_udp, port), flush=True)
    time.sleep(0.05)
"#;

/// The arguments of three nodes, each of which dials the next.
const RING: [&str; 3] = [
    "127.0.0.1 21801 21901 21902",
    "127.0.0.1 21802 21902 21903",
    "0.0.0.0 21803 21903 21901",
];

/// Returns a target of three nodes with these `arguments`, and client ports from 21801 to 21803.
fn target(arguments: [&str; 3]) -> String {
    let commands = arguments.map(|arguments| format!("python3 node.py {arguments}"));
    format!("name = 'peers'\ncommands = {commands:?}\nports = [21801, 21802, 21803]\n")
}

fn run(results: &Results, backend: &str, target: &str, steps: &str) -> Output {
    prerequisite::python();
    results.write("project/node.py", NODE);
    let target = results.write("project/target.toml", target);
    let plan = results.plan(&script("warm_up = '0s'\nrecovery_bound = '60s'", steps));
    results.run(&[&plan, "--target", &target, "--workload=none", backend])
}

fn assert_faults_apply(backend: &str) {
    let (works, hangs) = ("tcp works udp works", "tcp hangs udp hangs");
    let mut faults = vec![
        ("kill n2", "tcp refuses udp refuses"),
        ("isolate n2", hangs),
        ("packets n2: delay 2s", "udp hangs"),
    ];
    if backend != UNPRIVILEGED {
        prerequisite::fuse();
        faults.push(("power-loss n2", hangs));
    }
    if backend.ends_with("iptables") {
        prerequisite::program("iptables");
        // The kernel may lack netem.
        faults.retain(|(fault, _)| !fault.starts_with("packets"));
    }

    // A trigger waits for a line of n1's output. Its fault is healed immediately.
    let mut names = (1..).map(|number| format!("seen{number}"));
    let mut sees = |line: &str| {
        let name = names.next().unwrap();
        format!("inject = 'pause n1 on log {line}', as = '{name}'\nawait = '{name}'\n")
            + "heal = 'all'\n"
    };
    let mut steps = sees(works);
    for (fault, outcome) in &faults {
        steps += &format!("inject = '{fault}'\n{}{}", sees(outcome), sees(works));
    }
    if cfg!(target_arch = "x86_64") {
        // Clock faults share the seccomp listener with the routing.
        steps += &format!("inject = 'clock n1: +30s'\n{}", sees(works));
    }

    let results = Results::new();
    let output = run(&results, backend, &target(RING), &steps);
    assert!(
        matches!(output.status.code(), Some(0 | 2)),
        "{}",
        transcript(&output)
    );
    for check in ["scenario", "faults"] {
        let validity = &finding(&results.verdict(), check)["validity"].clone();
        assert_eq!(validity, "valid", "{}", transcript(&output));
    }
}

fn assert_commands_reach_peers(backend: &str) {
    let results = Results::new();
    let join = "import socket, sys\n\
                socket.create_connection(('localhost', 21901))\n\
                print('joined from node', sys.argv[1])";
    results.write("project/join.py", join);
    let target = target(RING) + "after_start = ['python3', '{dir}/join.py', '{id}']";

    let output = run(&results, backend, &target, "wait = 'answers $all'");
    assert!(
        matches!(output.status.code(), Some(0 | 2)),
        "{}",
        transcript(&output)
    );
    for id in [2, 3] {
        let log = results.read(&format!("nodes/n{id}/after_start.log"));
        assert_contains(&log, &[&format!("joined from node {id}")]);
    }
}

fn peer_port_in_use_twice_ends_the_run() {
    let nodes = [
        "127.0.0.1 21801 21901",
        "0.0.0.0 21802 21901",
        "127.0.0.1 21803 21903 21901",
    ];
    let output = run(
        &Results::new(),
        "--network=switch",
        &target(nodes),
        "wait = '100s'",
    );
    assert_error(
        &output,
        70,
        &["n1 and n2", "port 21901", "n3", "`commands`"],
    );
}

fn client_port_in_use_twice_ends_the_start() {
    let nodes = [
        "127.0.0.1 21801 21901",
        "127.0.0.1 21802 21902",
        "127.0.0.1 21802 21903",
    ];
    let output = run(
        &Results::new(),
        UNPRIVILEGED,
        &target(nodes),
        "wait = '100s'",
    );
    assert_error(&output, 70, &["n2 and n3", "port 21802", "`commands`"]);
}
