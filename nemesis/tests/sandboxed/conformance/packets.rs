//! Packet faults, measured with numbered datagrams and TCP connections from n1 to n2.

use std::{
    collections::BTreeSet,
    io::{ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    time::Duration,
};

use ordeal_nemesis::{
    PacketEffect,
    network::{NetworkError, PacketFaultId, address},
    sandbox::Sandbox,
};

use crate::support::{
    N1, N2, PORT, TIMEOUT,
    backend::Backend,
    connection, eventually, flipped_bits, in_node,
    line::{Line, Send, assert_late_by, numbers},
    skip,
};

/// Asserts that `hits` of 1000 packets at 10% is near the mean of 100. The standard deviation is
/// 9.5. The switch is seeded, and one seed in 16,000 is more than four deviations off. The kernel's
/// unseeded generator is five off once in a million runs.
fn assert_about_a_hundred(hits: usize, backend: Backend) {
    let range = if backend.is_switch() {
        62..=138
    } else {
        55..=150
    };
    assert!(range.contains(&hits), "{hits} of 1000 at 10%");
}

/// Creates a link with `shaping` applied from n1 to n2. If the kernel lacks netem, checks that
/// nothing was left installed, and skips the test.
fn shaped(sandbox: &Sandbox, backend: Backend, shaping: &str) -> (Line, PacketFaultId) {
    let line = Line::over(backend.create(sandbox, 3));
    line.assert_clean();
    let error = match line.try_shape(shaping, 1) {
        Ok(id) => return (line, id),
        Err(error) => error,
    };
    // This is tc's message for a qdisc that the kernel lacks.
    let lacks_netem =
        matches!(&error, NetworkError::Tool { said, .. } if said.contains("qdisc kind is unknown"));
    assert!(lacks_netem && !backend.is_switch(), "{error}");
    line.assert_clean();
    skip("netem", error)
}

/// Checks that an effect that iptables and tc cannot implement is rejected and leaves nothing
/// installed.
pub(crate) fn iptables_rejects_corrupt_deliver(sandbox: &Sandbox) {
    let line = Line::over(Backend::Iptables.create(sandbox, 3));
    let error = line.try_shape("corrupt-deliver 100%", 1).unwrap_err();
    assert!(matches!(error, NetworkError::Cannot { .. }), "{error}");
    line.assert_clean();
}

pub(crate) fn delay(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "delay 50ms");
    let assert_delays = |id, ms| {
        let arrived = line.deliver(300);
        line.network.unshape(id).unwrap();
        let mut order = numbers(&arrived);
        // The kernel can reorder a flow that is processed on two CPUs.
        if !backend.is_switch() {
            order.sort_unstable();
        }
        assert!(order.into_iter().eq(0..300), "in order");
        assert_late_by(&arrived, ms);
    };
    assert_delays(id, 50);
    if backend.is_switch() {
        assert_delays(line.shape("delay 1ms", 1), 1);
    }
    // A delay leaves the reverse direction alone, and is gone after its heal. This one is longer
    // than any wait, so a packet that it affected would not arrive.
    let id = line.shape("delay 60s", 1);
    line.assert_passes(true);
    line.network.unshape(id).unwrap();
    line.assert_clean();
}

/// No jitter, half of it and twice as much each violate one of these lower bounds.
pub(crate) fn jitter(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "delay 30ms ±10ms");
    let mut late: Vec<Duration> = line.deliver(1000).iter().map(|it| it.late).collect();
    late.sort();
    // The percentiles are expected at 22, 30 and 38 ms.
    for (index, least_ms) in [(0, 20), (100, 21), (500, 27), (900, 36)] {
        let late = late[index];
        assert!(late.as_millis() >= least_ms, "{index} ‰: {late:?}");
    }
    line.network.unshape(id).unwrap();
    line.assert_clean();
}

pub(crate) fn loss(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "loss 10%");
    let (arrived, lost) = line.under(id, PacketEffect::Loss);
    assert_eq!(1000 - arrived.len(), lost);
    assert_about_a_hundred(lost, backend);
}

pub(crate) fn duplicate(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "duplicate 10%");
    let (arrived, doubled) = line.under(id, PacketEffect::Duplicate);
    let distinct: BTreeSet<u32> = numbers(&arrived).into_iter().collect();
    assert_eq!(distinct.len(), 1000, "none is lost");
    assert_eq!(arrived.len() - 1000, doubled);
    assert_about_a_hundred(doubled, backend);
}

pub(crate) fn reorder(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "reorder 10%");
    let arrived = line.deliver(1000);
    let hits = line.network.unshape(id).unwrap().total().effects[&PacketEffect::Reorder];
    let (mut latest, mut behind) = (0, 0);
    for number in numbers(&arrived) {
        behind += u64::from(number < latest);
        latest = latest.max(number);
    }
    assert_about_a_hundred(usize::try_from(behind).unwrap(), backend);
    // The last packets that netem held back may have no later packet to overtake them.
    let most = behind + if backend.is_switch() { 0 } else { 20 };
    assert!((behind..=most).contains(&hits), "{hits} for {behind}");
    line.assert_clean();
}

/// Returns the number of datagrams that n2's kernel dropped because of a bad checksum.
fn checksum_errors(line: &Line) -> usize {
    let read = || std::fs::read_to_string("/proc/thread-self/net/snmp").unwrap();
    let snmp = in_node(&*line.network, N2, read);
    let mut lines = snmp.lines().filter(|line| line.starts_with("Udp:"));
    let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
    let mut columns = names.split(' ').zip(values.split(' '));
    let (_, errors) = columns.find(|(name, _)| *name == "InCsumErrors").unwrap();
    errors.parse().unwrap()
}

pub(crate) fn corrupt(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "corrupt 10%");
    let (arrived, hits) = line.under(id, PacketEffect::Corrupt);
    assert_about_a_hundred(hits, backend);
    assert!(arrived.iter().all(|arrival| arrival.payload == [0; 52]));
    let missing = 1000 - arrived.len();
    if backend.is_switch() {
        assert_eq!(missing, hits);
        // If the flipped bit is in a port or the length, the kernel drops the datagram without
        // counting a checksum error.
        let errors = checksum_errors(&line);
        assert!(errors <= hits && errors * 2 > hits, "{errors} of {hits}");
    } else {
        // The kernel also flips bits in the Ethernet source address, 6 of 106 bytes, which the
        // receiver does not check.
        assert!(
            missing <= hits && missing * 10 >= hits * 8,
            "{missing} of {hits}"
        );
    }
}

pub(crate) fn corrupt_deliver(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "corrupt-deliver 100%");
    let sent = b"the quick brown fox jumps over the lazy dog";
    for _ in 0..100 {
        line.sockets[0].send_to(sent, (address(N2), PORT)).unwrap();
        let mut got = [0; 64];
        let length = line.sockets[1].recv(&mut got).unwrap();
        assert_eq!(flipped_bits(&got[..length], sent), 1);
    }
    let shaped = line.network.unshape(id).unwrap().total();
    assert_eq!(shaped.effects[&PacketEffect::CorruptDeliver], 100);
    line.assert_clean();
}

pub(crate) fn rate(sandbox: &Sandbox, backend: Backend) {
    let (line, id) = shaped(sandbox, backend, "rate 1mbit");
    // With 28 bytes of headers, each packet has 1000 bytes and takes 8 ms.
    let send = Send {
        bytes: 972,
        ..Send::of(50)
    };
    let arrived = line.measure(&send, 50, || {});
    assert!(numbers(&arrived).into_iter().eq(0..50));
    let took = arrived[49].at - (arrived[0].at - arrived[0].late);
    // A token bucket lets the first few pass at once.
    assert!(took >= Duration::from_millis(8 * 46), "{took:?}");
    line.network.unshape(id).unwrap();
    line.assert_clean();
}

/// Listens on n2. Returns the listener and a function that connects to it from n1.
fn listen(line: &Line) -> (TcpListener, impl Fn() -> std::io::Result<TcpStream>) {
    let listener = in_node(&*line.network, N2, || connection::listen(N2));
    let connect = || TcpStream::connect((address(N2), PORT));
    (listener, move || in_node(&*line.network, N1, connect))
}

pub(crate) fn reset(sandbox: &Sandbox, backend: Backend) {
    let line = Line::over(backend.create(sandbox, 3));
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
    // With iptables, the other end is reset only when it next sends.
    if !backend.is_switch() {
        far.write_all(b"c").unwrap();
    }
    let ended = far.read(&mut [0]).unwrap_err().kind();
    assert_eq!(ended, ErrorKind::ConnectionReset);
    let refused = dial().unwrap_err().kind();
    assert_eq!(refused, ErrorKind::ConnectionRefused);
    let reset = line.network.unshape(id).unwrap().total().effects[&PacketEffect::Reset];
    assert!(reset >= 2, "the segment, the SYN and any retransmissions");
    let mut near = dial().unwrap();
    near.write_all(b"c").unwrap();
    listener.accept().unwrap().0.read_exact(&mut [0]).unwrap();
    line.assert_clean();
}

pub(crate) fn refuse(sandbox: &Sandbox, backend: Backend) {
    let line = Line::over(backend.create(sandbox, 3));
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
    let refusals = || line.network.shaped(id).unwrap().total().effects[&PacketEffect::Refuse];
    // A SYN that is retransmitted counts again.
    eventually("each refusal is counted", || refusals() >= 3);
    line.network.unshape(id).unwrap();
    dial().unwrap();
    listener.accept().unwrap();
    line.assert_clean();
}
