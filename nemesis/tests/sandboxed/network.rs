//! Tests the switch with real sockets rather than its own counters, and the iptables backend under
//! partial failures and outside interference.

mod backoff;
mod gates;
mod partial_install;
mod tampering;

use std::{
    io::{ErrorKind, Read, Write},
    net::{Ipv4Addr, TcpStream},
    time::Duration,
};

use backoff::*;
use gates::*;
use ordeal_nemesis::{
    Grudge, Node,
    network::{Network, NetworkError, PartitionId, Ports, Switch, SwitchOptions, Traffic},
    sandbox::Sandbox,
};
use partial_install::{partially_installed_fault_is_tracked_until_healed, run_partial_installs};
use tampering::{deleted_rules_are_reported_with_legacy, deleted_rules_are_reported_with_nft};

use crate::{
    cases,
    runner::Case,
    support::{
        self, N1, N2, TIMEOUT,
        connection::listen,
        in_node, matched,
        probes::{Probes, at, set},
        switch,
    },
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside all_endpoints_are_connected_by_default,
        Inside first_packets_arrive_on_a_busy_machine,
        Inside open_connection_survives_a_partition,
        Inside switch_supports_fifty_nodes,
        Inside tcp_backoff_is_capped_if_supported,
        Inside uncapped_backoff_outlasts_a_partition,
        Inside heal_reports_the_backoff_without_waiting: 7,
        Inside connections_survive_a_long_partition: 17,
        Inside measuring_backoff_sends_no_packets,
        Inside gate_releases_exact_counts_and_keeps_the_connection,
        Inside gate_loses_nothing_to_a_partition_or_a_full_buffer,
        Inside held_messages_outlive_their_sender,
        Inside drop_resets_a_connection_and_loses_datagrams,
        Inside invalid_networks_nodes_and_ids_are_rejected,
        Inside dropped_switch_releases_its_resources,
        Outside partially_installed_fault_is_tracked_until_healed: 4,
        Program run_partial_installs,
        Inside deleted_rules_are_reported_with_nft: 4,
        Inside deleted_rules_are_reported_with_legacy,
    ]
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

/// Starts a TCP echo server on n1. Returns a connection from n2 that has been used once, like a
/// long-lived connection between nodes.
fn echo_connection(switch: &Switch) -> TcpStream {
    let listener = in_node(switch, N1, || listen(N1));
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            std::thread::spawn(move || {
                let mut byte = [0];
                while stream.read_exact(&mut byte).is_ok() && stream.write_all(&byte).is_ok() {}
            });
        }
    });
    let mut stream = in_node(switch, N2, || TcpStream::connect(at(N1.into())).unwrap());
    stream.set_nodelay(true).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    echo(&mut stream, 1).unwrap();
    stream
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
    let mut stream = echo_connection(&switch);

    // Responses are dropped, but requests pass.
    let grudge = Grudge::one_way(&set(&[1]), &set(&[2]));
    let cut = switch.cut(&grudge).unwrap();
    let silence = Duration::from_millis(300);
    stream.set_read_timeout(Some(silence)).unwrap();
    let error = echo(&mut stream, 2).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::WouldBlock);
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

fn switch_supports_fifty_nodes(sandbox: &Sandbox) {
    let switch = switch(sandbox, 50);
    let mut probes = Probes::new(&switch);
    let cut = Grudge::isolate(Node(50), 50);
    switch.cut(&cut).unwrap();
    probes.assert_blocked(&cut, "fifty nodes");
}

fn tcp_backoff_is_capped_if_supported(sandbox: &Sandbox) {
    let switch = switch(sandbox, 2);
    let read = || std::fs::read_to_string("/proc/sys/net/ipv4/tcp_rto_max_ms").ok();
    for setting in [in_node(&switch, N2, read), read()] {
        assert_eq!(
            setting.as_deref().map(str::trim),
            switch.bounds_tcp_backoff().then_some("1000")
        );
    }
}

fn invalid_networks_nodes_and_ids_are_rejected(sandbox: &Sandbox) {
    let create = |nodes| Switch::create(sandbox, nodes, &SwitchOptions::default());
    for nodes in [0, 51, 2000] {
        matched!(create(nodes), Err(NetworkError::Nodes(count)) if count == nodes);
    }
    let switch = switch(sandbox, 2);
    matched!(create(2), Err(NetworkError::Twice));
    let error = switch.cut(&Grudge::isolate(Node(3), 3)).unwrap_err();
    matched!(error, NetworkError::NoSuchNode(Node(3)));
    let error = switch.dropped(PartitionId(77)).unwrap_err();
    matched!(error, NetworkError::NoSuchCut(_));
    assert_eq!(switch.address(N1), Ipv4Addr::new(10, 77, 0, 1));
}

fn dropped_switch_releases_its_resources(sandbox: &Sandbox) {
    let threads = || std::fs::read_dir("/proc/self/task").unwrap().count();
    for nodes in [3, 5] {
        drop(switch(sandbox, nodes));
        support::eventually("only the main thread is left", || threads() == 1);
        let devices = std::fs::read_to_string("/proc/net/dev").unwrap();
        assert!(!devices.contains("eth0"));
    }
}
