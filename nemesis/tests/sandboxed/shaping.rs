//! Tests the properties of the switch's packet faults that `conformance` does not measure for every
//! backend. See `support/line.rs` for the method.

use std::{
    collections::BTreeSet,
    io::ErrorKind,
    net::TcpStream,
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Edge, Grudge, Node, PacketEffect,
    network::{NetworkError, PacketSeed, address},
    sandbox::Sandbox,
};

use crate::{
    cases,
    runner::Case,
    support::{
        self, N1, N2, PORT, TIMEOUT, in_node,
        line::{Line, Send, assert_late_by, numbers},
        switch,
    },
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside lost_packets_are_determined_by_the_seed,
        Inside forged_reset_obeys_faults_on_the_reverse_edge,
        Inside overlapping_delays_add_up_and_heal_independently,
        Inside partition_drops_packets_in_flight,
        Inside heal_releases_delayed_packets,
        Inside unknown_nodes_and_fault_ids_are_rejected,
    ]
}

fn line(sandbox: &Sandbox) -> Line {
    Line::over(Box::new(switch(sandbox, 3)))
}

fn lost_packets_are_determined_by_the_seed(sandbox: &Sandbox) {
    let line = line(sandbox);
    let survivors = |seed| {
        let (arrived, lost) = line.under(line.shape("loss 10%", seed), PacketEffect::Loss);
        assert_eq!(1000 - arrived.len(), lost);
        numbers(&arrived)
    };
    let first = survivors(1);
    assert_eq!(first, survivors(1));
    assert_ne!(first, survivors(2));
}

fn forged_reset_obeys_faults_on_the_reverse_edge(sandbox: &Sandbox) {
    let line = line(sandbox);
    let reverse_edge = Edge::new(N2, N1);
    let shape_back = |shaping: &str| {
        let (edges, seed) = ([reverse_edge].into(), PacketSeed { seed: 1, fault: 2 });
        let shaping = shaping.parse().unwrap();
        line.network.shape(&edges, &shaping, seed).unwrap()
    };
    let dial = |timeout: Duration| {
        in_node(&*line.network, N1, move || {
            let (began, to) = (Instant::now(), (address(N2), PORT).into());
            let kind = TcpStream::connect_timeout(&to, timeout).unwrap_err().kind();
            (kind, began.elapsed())
        })
    };
    for shaping in ["reset 100%", "refuse 100%"] {
        let forging = line.shape(shaping, 1);
        let (refused, _) = dial(TIMEOUT);
        assert_eq!(refused, ErrorKind::ConnectionRefused, "{shaping}");

        let grudge = Grudge::from_iter([reverse_edge]);
        let cut = line.network.cut(&grudge).unwrap();
        let (silent, _) = dial(Duration::from_millis(300));
        assert_eq!(silent, ErrorKind::TimedOut, "{shaping}");
        support::eventually("the partition drops the reset", || {
            line.network.dropped(cut).unwrap().total() > 0
        });
        line.network.heal(cut).unwrap();

        let late = shape_back("delay 100ms");
        let (refused, after) = dial(TIMEOUT);
        assert_eq!(refused, ErrorKind::ConnectionRefused, "{shaping}");
        assert!(after >= Duration::from_millis(100), "{shaping}: {after:?}");
        let hits = line.network.unshape(late).unwrap().total();
        assert!(hits.effects[&PacketEffect::Delay] > 0, "{shaping}");

        // With the fault in both directions, a forged reset does not trigger another one.
        let both = shape_back(shaping);
        let (refused, _) = dial(TIMEOUT);
        assert_eq!(refused, ErrorKind::ConnectionRefused, "{shaping}");
        line.network.unshape(both).unwrap();
        line.network.unshape(forging).unwrap();
    }
    line.assert_clean();
}

fn overlapping_delays_add_up_and_heal_independently(sandbox: &Sandbox) {
    let line = line(sandbox);
    let first = line.shape("delay 10ms", 1);
    let second = line.shape("delay 20ms", 1);
    let is_late_by = |ms| assert_late_by(&line.deliver(100), ms);
    is_late_by(30);
    line.network.unshape(first).unwrap();
    assert_eq!(line.network.shapings(), [second]);
    is_late_by(20);
    line.network.unshape(second).unwrap();
    line.assert_clean();
}

fn partition_drops_packets_in_flight(sandbox: &Sandbox) {
    let line = line(sandbox);
    let id = line.shape("delay 60s", 1);
    for _ in 0..10 {
        line.sockets[0]
            .send_to(b"late", (address(N2), PORT))
            .unwrap();
    }
    support::eventually("all packets are in flight", || {
        line.network.shaped(id).unwrap().total().packets == 10
    });
    let grudge: Grudge = [Edge::new(N1, N2)].into_iter().collect();
    let cut = line.network.cut(&grudge).unwrap();
    line.network.unshape(id).unwrap();
    support::eventually("the partition drops all packets", || {
        line.network.dropped(cut).unwrap().total() == 10
    });
    line.network.heal(cut).unwrap();
    line.assert_clean();
}

fn heal_releases_delayed_packets(sandbox: &Sandbox) {
    let line = line(sandbox);
    let id = line.shape("delay 60s ±60s", 1);
    let arrived = line.measure(&Send::of(50), 0, || {
        _ = line.heal(id, 50, PacketEffect::Delay);
    });
    assert_eq!(arrived.len(), 50, "before the fence");
    line.assert_clean();
}

fn unknown_nodes_and_fault_ids_are_rejected(sandbox: &Sandbox) {
    let line = line(sandbox);
    let edges = BTreeSet::from([Edge::new(N1, Node(4))]);
    let seed = PacketSeed { seed: 1, fault: 1 };
    let shaping = "loss 5%".parse().unwrap();
    let error = line.network.shape(&edges, &shaping, seed).unwrap_err();
    support::matched!(error, NetworkError::NoSuchNode(Node(4)));
    let id = line.shape("loss 5%", 1);
    line.network.unshape(id).unwrap();
    for error in [line.network.unshape(id), line.network.shaped(id)] {
        assert!(matches!(error, Err(NetworkError::NoSuchShaping(gone)) if gone == id));
    }
}
