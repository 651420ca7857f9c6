//! Tests the switch's packet faults from the outside, with numbered datagrams from n1 to n2. See
//! `support/line.rs` for the method.

use std::{
    collections::BTreeSet,
    io::{ErrorKind, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Edge, Grudge, Node, PacketEffect,
    network::{Network, NetworkError, PacketSeed, Switch, SwitchOptions, address},
    sandbox::Sandbox,
};

use crate::{
    cases,
    runner::Case,
    support::{
        self, TIMEOUT,
        line::{Line, PORT, Send, assert_late_by, numbers},
    },
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside delay_applies_in_one_direction_only,
        Inside jitter_is_uniformly_distributed,
        Inside lost_packets_are_determined_by_the_seed,
        Inside duplicates_arrive_at_the_configured_rate,
        Inside reordered_packets_are_overtaken_and_counted,
        Inside corrupted_packets_fail_the_receivers_checksum,
        Inside altered_payloads_arrive_with_one_bit_flipped,
        Inside rate_limit_paces_packets,
        Inside reset_aborts_open_and_new_connections,
        Inside refuse_affects_only_new_connections,
        Inside forged_reset_obeys_faults_on_the_reverse_edge,
        Inside overlapping_delays_add_up_and_heal_independently,
        Inside partition_drops_packets_in_flight,
        Inside heal_releases_delayed_packets,
        Inside unknown_nodes_and_fault_ids_are_rejected,
    ]
}

fn line(sandbox: &Sandbox) -> Line {
    let switch = Switch::create(sandbox, 3, &SwitchOptions::default()).unwrap();
    Line::over(Box::new(switch))
}

/// Asserts that `hits` of 1000 packets at 10% is within four standard deviations (9.5) of the mean
/// (100). Only one seed in 16,000 falls outside.
fn assert_about_a_hundred(hits: usize) {
    assert!((62..=138).contains(&hits), "{hits} of 1000 at 10 %");
}

fn delay_applies_in_one_direction_only(sandbox: &Sandbox) {
    let line = line(sandbox);
    for delay_ms in [1, 50] {
        let id = line.shape(&format!("delay {delay_ms}ms"), 1);
        let send = Send {
            count: 300,
            ..Send::default()
        };
        let arrived = line.deliver(&send);
        assert!(numbers(&arrived).into_iter().eq(0..300), "in order");
        assert_late_by(&arrived, delay_ms);
        line.network.unshape(id).unwrap();
    }
    line.assert_delay_is_confined();
}

fn jitter_is_uniformly_distributed(sandbox: &Sandbox) {
    let line = line(sandbox);
    let id = line.shape("delay 30ms ±10ms", 1);
    line.assert_jitter();
    line.network.unshape(id).unwrap();
    line.assert_clean();
}

fn lost_packets_are_determined_by_the_seed(sandbox: &Sandbox) {
    let line = line(sandbox);
    let survivors = |seed| {
        let id = line.shape("loss 10%", seed);
        let mut lost = 0;
        let arrived = line.measure(&Send::default(), 0, || {
            lost = line.heal(id, 1000, PacketEffect::Loss);
        });
        let arrived = numbers(&arrived);
        assert_eq!(1000 - arrived.len(), lost);
        arrived
    };
    let first = survivors(1);
    assert_about_a_hundred(1000 - first.len());
    assert_eq!(first, survivors(1));
    assert_ne!(first, survivors(2));
    line.assert_clean();
}

fn duplicates_arrive_at_the_configured_rate(sandbox: &Sandbox) {
    let line = line(sandbox);
    let (arrived, doubled) = line.under("duplicate 10%", PacketEffect::Duplicate);
    let distinct: BTreeSet<u32> = numbers(&arrived).into_iter().collect();
    assert_eq!(distinct.len(), 1000, "none is lost");
    assert_eq!(arrived.len() - 1000, doubled);
    assert_about_a_hundred(doubled);
    line.assert_clean();
}

fn reordered_packets_are_overtaken_and_counted(sandbox: &Sandbox) {
    let line = line(sandbox);
    let id = line.shape("reorder 10%", 1);
    let arrived = line.measure(&Send::default(), 1000, || {});
    let reordered = line.network.unshape(id).unwrap().total().effects[&PacketEffect::Reorder];
    let mut latest = 0;
    let mut behind = 0;
    for number in numbers(&arrived) {
        behind += u64::from(number < latest);
        latest = latest.max(number);
    }
    assert_eq!(behind, reordered);
    assert_about_a_hundred(usize::try_from(behind).unwrap());
    line.assert_clean();
}

/// Returns the number of datagrams that n2's kernel dropped because of a bad checksum.
fn checksum_errors(network: &dyn Network) -> usize {
    let read = || std::fs::read_to_string("/proc/thread-self/net/snmp").unwrap();
    let snmp = network.namespace(Node(2)).spawn("snmp", read).unwrap();
    let snmp = snmp.join().unwrap();
    let mut lines = snmp.lines().filter(|line| line.starts_with("Udp:"));
    let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
    let mut columns = names.split(' ').zip(values.split(' '));
    let (_, errors) = columns.find(|(name, _)| *name == "InCsumErrors").unwrap();
    errors.parse().unwrap()
}

fn corrupted_packets_fail_the_receivers_checksum(sandbox: &Sandbox) {
    let line = line(sandbox);
    let (arrived, corrupted) = line.under("corrupt 10%", PacketEffect::Corrupt);
    assert_eq!(1000 - arrived.len(), corrupted);
    assert!(arrived.iter().all(|arrival| arrival.payload == [0; 52]));
    // If the flipped bit is in a port or the length, the kernel drops the datagram without counting
    // a checksum error.
    let errors = checksum_errors(&*line.network);
    assert!(
        errors <= corrupted && errors * 2 > corrupted,
        "{errors} of {corrupted}"
    );
    assert_about_a_hundred(corrupted);
    line.assert_clean();
}

fn altered_payloads_arrive_with_one_bit_flipped(sandbox: &Sandbox) {
    let line = line(sandbox);
    let id = line.shape("corrupt-deliver 100%", 1);
    let sent = b"the quick brown fox jumps over the lazy dog";
    let to = (address(Node(2)), PORT);
    for _ in 0..100 {
        line.sockets[0].send_to(sent, to).unwrap();
        let mut got = [0; 64];
        let length = line.sockets[1].recv(&mut got).unwrap();
        assert_eq!(length, sent.len());
        let flipped = got.iter().zip(sent).map(|(a, b)| (a ^ b).count_ones());
        assert_eq!(flipped.sum::<u32>(), 1);
    }
    let shaped = line.network.unshape(id).unwrap().total();
    assert_eq!(shaped.effects[&PacketEffect::CorruptDeliver], 100);
    line.assert_clean();
}

fn rate_limit_paces_packets(sandbox: &Sandbox) {
    let line = line(sandbox);
    let id = line.shape("rate 1mbit", 1);
    line.assert_one_megabit();
    line.network.unshape(id).unwrap();
    line.assert_clean();
}

/// Listens on n2. Returns the listener and a function that connects to it from n1.
fn listen(line: &Line) -> (TcpListener, impl Fn() -> std::io::Result<TcpStream>) {
    let to = SocketAddr::from((address(Node(2)), PORT));
    let bind = move || TcpListener::bind(to).unwrap();
    let listener = line.network.namespace(Node(2)).spawn("listen", bind);
    let n1 = line.network.namespace(Node(1)).clone();
    let dial = move || {
        let dialing = n1.spawn("dial", move || TcpStream::connect(to));
        dialing.unwrap().join().unwrap()
    };
    (listener.unwrap().join().unwrap(), dial)
}

fn reset_aborts_open_and_new_connections(sandbox: &Sandbox) {
    let line = line(sandbox);
    let (listener, dial) = listen(&line);
    let mut near = dial().unwrap();
    let (mut far, _) = listener.accept().unwrap();
    far.set_read_timeout(Some(TIMEOUT)).unwrap();
    near.write_all(b"a").unwrap();
    far.read_exact(&mut [0]).unwrap();

    let id = line.shape("reset 100%", 1);
    near.write_all(b"b").unwrap();
    let ended = near.read(&mut [0]).unwrap_err().kind();
    assert_eq!(ended, ErrorKind::ConnectionReset);
    let ended = far.read(&mut [0]).unwrap_err().kind();
    assert_eq!(ended, ErrorKind::ConnectionReset);
    let refused = dial().unwrap_err().kind();
    assert_eq!(refused, ErrorKind::ConnectionRefused);
    let shaped = line.network.unshape(id).unwrap().total();
    let reset = shaped.effects[&PacketEffect::Reset];
    assert_eq!(reset, 2, "the segment and the SYN");
    let mut near = dial().unwrap();
    near.write_all(b"c").unwrap();
    listener.accept().unwrap().0.read_exact(&mut [0]).unwrap();
    line.assert_clean();
}

fn refuse_affects_only_new_connections(sandbox: &Sandbox) {
    let line = line(sandbox);
    let (listener, dial) = listen(&line);
    let mut near = dial().unwrap();
    let (mut far, _) = listener.accept().unwrap();

    let id = line.shape("refuse 100%", 1);
    for _ in 0..3 {
        let refused = dial().unwrap_err().kind();
        assert_eq!(refused, ErrorKind::ConnectionRefused);
    }
    near.write_all(b"a").unwrap();
    far.read_exact(&mut [0]).unwrap();
    let shaped = line.network.unshape(id).unwrap().total();
    assert_eq!(shaped.effects[&PacketEffect::Refuse], 3);
    dial().unwrap();
    listener.accept().unwrap();
    line.assert_clean();
}

fn forged_reset_obeys_faults_on_the_reverse_edge(sandbox: &Sandbox) {
    let line = line(sandbox);
    let reverse_edge = Edge::new(Node(2), Node(1));
    let dial = |timeout: Duration| {
        let dialling = line.network.namespace(Node(1)).spawn("dial", move || {
            let began = Instant::now();
            let to = SocketAddr::from((address(Node(2)), PORT));
            let kind = TcpStream::connect_timeout(&to, timeout).unwrap_err().kind();
            (kind, began.elapsed())
        });
        dialling.unwrap().join().unwrap()
    };
    for shaping in ["reset 100%", "refuse 100%"] {
        let forging = line.shape(shaping, 1);
        let (refused, _) = dial(TIMEOUT);
        assert_eq!(refused, ErrorKind::ConnectionRefused, "{shaping}");

        let cut = line
            .network
            .cut(&[reverse_edge].into_iter().collect())
            .unwrap();
        let (silent, _) = dial(Duration::from_millis(300));
        assert_eq!(silent, ErrorKind::TimedOut, "{shaping}");
        support::eventually("the partition drops the reset", || {
            line.network.dropped(cut).unwrap().total() > 0
        });
        line.network.heal(cut).unwrap();

        let (back, seed) = (
            BTreeSet::from([reverse_edge]),
            PacketSeed { seed: 1, fault: 2 },
        );
        let late = line
            .network
            .shape(&back, &"delay 100ms".parse().unwrap(), seed)
            .unwrap();
        let (refused, after) = dial(TIMEOUT);
        assert_eq!(refused, ErrorKind::ConnectionRefused, "{shaping}");
        assert!(after >= Duration::from_millis(100), "{shaping}: {after:?}");
        let hits = line.network.unshape(late).unwrap().total();
        assert!(hits.effects[&PacketEffect::Delay] > 0, "{shaping}");

        // With the fault in both directions, a forged reset does not trigger another one.
        let both = line
            .network
            .shape(&back, &shaping.parse().unwrap(), seed)
            .unwrap();
        let (refused, _) = dial(TIMEOUT);
        assert_eq!(refused, ErrorKind::ConnectionRefused, "{shaping}");
        line.network.unshape(both).unwrap();
        line.network.unshape(forging).unwrap();
    }
    line.assert_clean();
}

fn overlapping_delays_add_up_and_heal_independently(sandbox: &Sandbox) {
    let line = line(sandbox);
    let send = Send {
        count: 100,
        ..Send::default()
    };
    let first = line.shape("delay 10ms", 1);
    let second = line.shape("delay 20ms", 1);
    let is_late_by = |ms| assert_late_by(&line.deliver(&send), ms);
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
            .send_to(b"late", (address(Node(2)), PORT))
            .unwrap();
    }
    support::eventually("all packets are in flight", || {
        line.network.shaped(id).unwrap().total().packets == 10
    });
    let grudge: Grudge = [Edge::new(Node(1), Node(2))].into_iter().collect();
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
    let send = Send {
        count: 50,
        ..Send::default()
    };
    let healed = || {
        line.heal(id, 50, PacketEffect::Delay);
    };
    let arrived = line.measure(&send, 0, healed);
    assert_eq!(arrived.len(), 50, "before the fence");
    line.assert_clean();
}

fn unknown_nodes_and_fault_ids_are_rejected(sandbox: &Sandbox) {
    let line = line(sandbox);
    let edges = BTreeSet::from([Edge::new(Node(1), Node(4))]);
    let seed = PacketSeed { seed: 1, fault: 1 };
    let shaping = "loss 5%".parse().unwrap();
    let error = line.network.shape(&edges, &shaping, seed).unwrap_err();
    assert!(
        matches!(error, NetworkError::NoSuchNode(Node(4))),
        "{error}"
    );
    let id = line.shape("loss 5%", 1);
    line.network.unshape(id).unwrap();
    for error in [line.network.unshape(id), line.network.shaped(id)] {
        assert!(matches!(error, Err(NetworkError::NoSuchShaping(gone)) if gone == id));
    }
}
