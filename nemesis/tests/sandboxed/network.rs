//! Tests the switch with real sockets rather than its own counters, and the iptables backend under
//! partial failures and outside interference.

mod backoff;
mod partial_install;
mod tampering;

use std::{
    io::{ErrorKind, Read, Write},
    net::{Ipv4Addr, TcpListener, TcpStream},
    process::Command,
    time::Duration,
};

use backoff::{
    connections_survive_a_long_partition, heal_reports_the_backoff_without_waiting,
    measuring_backoff_sends_no_packets, stopped_run_does_not_wait_for_backoff,
    uncapped_backoff_outlasts_a_partition,
};
use ordeal_nemesis::{
    Edge, Endpoint, Grudge, Node,
    network::{Network, NetworkError, PartitionId, Ports, Switch, SwitchOptions, Traffic, address},
    sandbox::Sandbox,
};
use partial_install::{partially_installed_fault_is_tracked_until_healed, run_partial_installs};
use tampering::{deleted_rules_are_reported_with_legacy, deleted_rules_are_reported_with_nft};

use crate::{
    cases,
    runner::Case,
    support::{
        self, TIMEOUT,
        line::PORT,
        probes::{Probes, at, grudge_of, set},
    },
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside all_endpoints_are_connected_by_default,
        Inside first_packets_arrive_on_a_busy_machine,
        Inside partition_blocks_exactly_its_edges,
        Inside overlapping_partitions_heal_independently,
        Inside open_connection_survives_a_partition,
        Inside new_connection_succeeds_only_after_the_heal,
        Inside switch_supports_fifty_nodes,
        Inside command_runs_in_the_node_namespace,
        Inside tcp_backoff_is_capped_if_supported,
        Inside uncapped_backoff_outlasts_a_partition,
        Inside heal_reports_the_backoff_without_waiting: 7,
        Inside connections_survive_a_long_partition: 17,
        Inside stopped_run_does_not_wait_for_backoff: 7,
        Inside measuring_backoff_sends_no_packets,
        Inside invalid_networks_nodes_and_ids_are_rejected,
        Inside dropped_switch_releases_its_resources,
        Outside partially_installed_fault_is_tracked_until_healed: 4,
        Program run_partial_installs,
        Inside deleted_rules_are_reported_with_nft: 4,
        Inside deleted_rules_are_reported_with_legacy,
    ]
}

fn switch(sandbox: &Sandbox, nodes: u16) -> Switch {
    Switch::create(sandbox, nodes, &SwitchOptions::default()).unwrap()
}

fn all_endpoints_are_connected_by_default(sandbox: &Sandbox) {
    let switch = switch(sandbox, 5);
    Probes::new(&switch).assert_blocked(&Grudge::default(), "without a partition");
    // 30 ordered pairs and 6 fences. The switch counts a packet only after delivering it.
    let all = Traffic {
        forwarded: 36,
        cut: 0,
        undelivered: 0,
        overrun: 0,
    };
    support::eventually("every packet is counted", || switch.traffic() == all);
}

/// A network must forward packets as soon as it is created. The kernel activates a veth's queue
/// asynchronously, so on a busy machine the first packets could be lost.
fn first_packets_arrive_on_a_busy_machine(sandbox: &Sandbox) {
    let _busy = support::BusyLoops::start();
    for _ in 0..10 {
        let options = SwitchOptions {
            ports: Ports::Packet,
            ..SwitchOptions::default()
        };
        let switch = Switch::create(sandbox, 3, &options).unwrap();
        Probes::new(&switch).assert_blocked(&Grudge::default(), "immediately after creation");
        assert_eq!(switch.lost_unasked(), Some(0));
    }
}

fn partition_blocks_exactly_its_edges(sandbox: &Sandbox) {
    let switch = switch(sandbox, 5);
    let mut probes = Probes::new(&switch);
    let order: Vec<Node> = [3, 1, 5, 2, 4].map(Node).into();
    for grudge in [
        Grudge::halves(&set(&[1, 2]), &set(&[3, 4, 5])),
        Grudge::isolate(Node(3), 5),
        Grudge::ring(&order),
        Grudge::one_way(&set(&[1]), &set(&[2])),
        Grudge::one_way(&set(&[2, 4]), &set(&[1, 3, 5])),
        Grudge::clients(&set(&[1, 5])),
        grudge_of("bridge n1 n2 | n3 | n4 n5"),
        grudge_of("isolate leaders"),
        grudge_of("cut n1 -> n2 n3, n4 | clients"),
        [
            Edge::new(Endpoint::Clients, Node(2)),
            Edge::new(Node(4), Endpoint::Clients),
        ]
        .into_iter()
        .collect(),
    ] {
        let cut = switch.cut(&grudge).unwrap();
        probes.assert_blocked(&grudge, &format!("with partition {grudge}"));
        // One datagram was sent over each blocked edge, so each counter must be exactly 1.
        let dropped = switch.heal(cut).unwrap();
        assert!(
            dropped.packets.values().all(|packets| *packets == 1),
            "{dropped:?}"
        );
        assert_eq!(dropped.packets.len(), grudge.len());
        probes.assert_blocked(&Grudge::default(), &format!("after healing {grudge}"));
    }
    assert!(switch.cuts().is_empty());
}

fn overlapping_partitions_heal_independently(sandbox: &Sandbox) {
    let switch = switch(sandbox, 4);
    let mut probes = Probes::new(&switch);
    let isolate = Grudge::isolate(Node(1), 4);
    let one_way = Grudge::one_way(&set(&[1, 2]), &set(&[3]));
    let union: Grudge = isolate.edges().chain(one_way.edges()).collect();

    let first = switch.cut(&isolate).unwrap();
    let second = switch.cut(&one_way).unwrap();
    probes.assert_blocked(&union, "both");
    let in_both = Edge::new(Node(1), Node(3));
    let dropped = switch.heal(first).unwrap();
    assert_eq!(
        dropped.packets[&in_both], 1,
        "each partition counts a packet that both block"
    );
    assert_eq!(switch.dropped(second).unwrap().packets[&in_both], 1);
    probes.assert_blocked(&one_way, "the second alone");
    assert_eq!(switch.cuts(), [second]);
    switch.heal(second).unwrap();
    probes.assert_blocked(&Grudge::default(), "none");
    assert!(matches!(switch.heal(second), Err(NetworkError::NoSuchCut(cut)) if cut == second));
}

/// Starts a TCP echo server on `node`.
fn serve_echo(switch: &Switch, node: Node) {
    let listening = switch.namespace(node).spawn("echo", move || {
        TcpListener::bind((address(node), PORT)).unwrap()
    });
    let listener = listening.unwrap().join().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            std::thread::spawn(move || {
                let mut byte = [0];
                while stream.read_exact(&mut byte).is_ok() && stream.write_all(&byte).is_ok() {}
            });
        }
    });
}

fn echo(stream: &mut TcpStream, byte: u8) -> std::io::Result<()> {
    stream.write_all(&[byte])?;
    let mut response = [0];
    stream.read_exact(&mut response)?;
    assert_eq!(response, [byte]);
    Ok(())
}

fn open_connection_survives_a_partition(sandbox: &Sandbox) {
    let switch = switch(sandbox, 2);
    serve_echo(&switch, Node(1));
    let connect = || TcpStream::connect(at(Node(1).into())).unwrap();
    let mut stream = switch
        .namespace(Node(2))
        .spawn("dial", connect)
        .unwrap()
        .join()
        .unwrap();
    stream.set_nodelay(true).unwrap();
    echo(&mut stream, 1).unwrap();

    // Responses are dropped, but requests pass.
    let cut = switch
        .cut(&Grudge::one_way(&set(&[1]), &set(&[2])))
        .unwrap();
    stream
        .set_read_timeout(Some(Duration::from_millis(300)))
        .unwrap();
    assert_eq!(
        echo(&mut stream, 2).unwrap_err().kind(),
        ErrorKind::WouldBlock
    );
    support::eventually("the response is dropped", || {
        switch.dropped(cut).unwrap().total() >= 1
    });
    switch.heal(cut).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut response = [0];
    stream.read_exact(&mut response).unwrap();
    assert_eq!(
        response,
        [2],
        "the response sent during the partition arrives after the heal"
    );
}

fn new_connection_succeeds_only_after_the_heal(sandbox: &Sandbox) {
    let switch = switch(sandbox, 2);
    serve_echo(&switch, Node(1));
    let cut = switch.cut(&Grudge::clients(&set(&[1]))).unwrap();
    let refused = TcpStream::connect_timeout(&at(Node(1).into()), Duration::from_millis(200));
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::TimedOut);
    // The other node can still reach n1.
    let dial = || TcpStream::connect(at(Node(1).into())).and_then(|mut s| echo(&mut s, 1));
    switch
        .namespace(Node(2))
        .spawn("dial", dial)
        .unwrap()
        .join()
        .unwrap()
        .unwrap();
    switch.heal(cut).unwrap();
    echo(&mut TcpStream::connect(at(Node(1).into())).unwrap(), 1).unwrap();
}

fn switch_supports_fifty_nodes(sandbox: &Sandbox) {
    let switch = switch(sandbox, 50);
    let mut probes = Probes::new(&switch);
    let cut = Grudge::isolate(Node(50), 50);
    switch.cut(&cut).unwrap();
    probes.assert_blocked(&cut, "fifty nodes");
}

fn command_runs_in_the_node_namespace(sandbox: &Sandbox) {
    let switch = switch(sandbox, 2);
    // The routing table contains the node's own address only in its namespace.
    let mut command = Command::new("/bin/cat");
    command.arg("/proc/self/net/fib_trie");
    switch.namespace(Node(2)).contain(&mut command);
    let output = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(
        output.contains("10.77.0.2") && !output.contains("10.77.0.1\n"),
        "{output}"
    );
}

fn tcp_backoff_is_capped_if_supported(sandbox: &Sandbox) {
    let switch = switch(sandbox, 2);
    let read = || std::fs::read_to_string("/proc/sys/net/ipv4/tcp_rto_max_ms").ok();
    let inside = switch
        .namespace(Node(2))
        .spawn("read", read)
        .unwrap()
        .join()
        .unwrap();
    for setting in [inside, read()] {
        assert_eq!(
            setting.as_deref().map(str::trim),
            switch.bounds_tcp_backoff().then_some("1000")
        );
    }
}

fn invalid_networks_nodes_and_ids_are_rejected(sandbox: &Sandbox) {
    for nodes in [0, 51, 2000] {
        let error = Switch::create(sandbox, nodes, &SwitchOptions::default()).unwrap_err();
        assert!(
            matches!(error, NetworkError::Nodes(count) if count == nodes),
            "{error}"
        );
    }
    let switch = switch(sandbox, 2);
    let error = Switch::create(sandbox, 2, &SwitchOptions::default()).unwrap_err();
    assert!(matches!(error, NetworkError::Twice), "{error}");
    let error = switch.cut(&Grudge::isolate(Node(3), 3)).unwrap_err();
    assert!(
        matches!(error, NetworkError::NoSuchNode(Node(3))),
        "{error}"
    );
    assert!(matches!(
        switch.dropped(PartitionId(77)),
        Err(NetworkError::NoSuchCut(_))
    ));
    assert_eq!(switch.address(Node(1)), Ipv4Addr::new(10, 77, 0, 1));
}

fn dropped_switch_releases_its_resources(sandbox: &Sandbox) {
    let threads = || std::fs::read_dir("/proc/self/task").unwrap().count();
    for nodes in [3, 5] {
        drop(switch(sandbox, nodes));
        support::eventually("only the main thread is left", || threads() == 1);
        assert!(
            !std::fs::read_to_string("/proc/net/dev")
                .unwrap()
                .contains("eth0")
        );
    }
}
