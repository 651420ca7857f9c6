//! Packet faults, measured with numbered datagrams and TCP connections from n1 to n2.

use std::{
    collections::BTreeSet,
    io::{ErrorKind, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
};

use ordeal_nemesis::{
    Edge, Node, PacketEffect,
    network::{NetworkError, PacketFaultId, PacketSeed, address},
    sandbox::Sandbox,
};

use super::backend::{Backend, network};
use crate::support::{
    TIMEOUT, eventually, lacks,
    line::{Arrival, Line, PORT, Send, assert_late_by, numbers},
};

/// The expected number of hits among 1000 packets at 10%: the mean of 100, plus or minus five
/// standard deviations of 9.5. The kernel's unseeded generator falls outside it once in a million
/// runs.
const ABOUT_A_HUNDRED: std::ops::RangeInclusive<usize> = 55..=150;

/// Returns the edge from n1 to n2.
fn edges() -> BTreeSet<Edge> {
    BTreeSet::from([Edge::new(Node(1), Node(2))])
}

const SEED: PacketSeed = PacketSeed { seed: 1, fault: 1 };

/// Creates a link on backend `B`, with `shaping` applied from n1 to n2. If the kernel lacks netem,
/// checks that nothing was left installed, marks the test as ignored and returns `None`.
fn shaped<B: Backend>(sandbox: &Sandbox, shaping: &str) -> Option<(Line, PacketFaultId)> {
    let line = Line::over(network::<B>(sandbox, 3)?);
    line.assert_clean();
    let error = match line
        .network
        .shape(&edges(), &shaping.parse().unwrap(), SEED)
    {
        Ok(id) => return Some((line, id)),
        Err(error) => error,
    };
    // This is tc's message for a qdisc that the kernel lacks.
    let lacks_netem =
        matches!(&error, NetworkError::Tool { said, .. } if said.contains("qdisc kind is unknown"));
    assert!(lacks_netem && B::NAME.starts_with("iptables"), "{error}");
    line.assert_clean();
    lacks("netem", error);
    None
}

/// Checks that an effect that iptables and tc cannot implement is rejected and leaves nothing
/// installed.
pub(crate) fn rejects_corrupt_deliver<B: Backend>(sandbox: &Sandbox) {
    let Some(network) = network::<B>(sandbox, 3) else {
        return;
    };
    let line = Line::over(network);
    let shaping = "corrupt-deliver 100%".parse().unwrap();
    let error = line.network.shape(&edges(), &shaping, SEED).unwrap_err();
    assert!(matches!(error, NetworkError::Cannot { .. }), "{error}");
    line.assert_clean();
}

/// Sends 1000 datagrams under a packet fault without delay, and heals it. Returns the arrivals and
/// the backend's counter for `effect`.
fn under<B: Backend>(
    sandbox: &Sandbox,
    shaping: &str,
    effect: PacketEffect,
) -> Option<(Vec<Arrival>, usize)> {
    let (line, id) = shaped::<B>(sandbox, shaping)?;
    let mut hits = 0;
    let arrived = line.measure(&Send::default(), 0, || hits = line.heal(id, 1000, effect));
    line.assert_clean();
    Some((arrived, hits))
}

pub(crate) fn delay<B: Backend>(sandbox: &Sandbox) {
    let Some((line, id)) = shaped::<B>(sandbox, "delay 50ms") else {
        return;
    };
    let send = Send {
        count: 300,
        ..Send::default()
    };
    let arrived = line.deliver(&send);
    line.network.unshape(id).unwrap();
    let mut order = numbers(&arrived);
    // The kernel can reorder a flow that is processed on two CPUs.
    if B::NAME.starts_with("iptables") {
        order.sort_unstable();
    }
    assert!(order.into_iter().eq(0..300), "in order");
    assert_late_by(&arrived, 50);
    line.assert_delay_is_confined();
}

pub(crate) fn jitter<B: Backend>(sandbox: &Sandbox) {
    let Some((line, id)) = shaped::<B>(sandbox, "delay 30ms ±10ms") else {
        return;
    };
    line.assert_jitter();
    line.network.unshape(id).unwrap();
    line.assert_clean();
}

pub(crate) fn loss<B: Backend>(sandbox: &Sandbox) {
    let Some((arrived, lost)) = under::<B>(sandbox, "loss 10%", PacketEffect::Loss) else {
        return;
    };
    assert_eq!(1000 - arrived.len(), lost);
    assert!(ABOUT_A_HUNDRED.contains(&lost), "{lost}");
}

pub(crate) fn duplicate<B: Backend>(sandbox: &Sandbox) {
    let effect = PacketEffect::Duplicate;
    let Some((arrived, doubled)) = under::<B>(sandbox, "duplicate 10%", effect) else {
        return;
    };
    let distinct: BTreeSet<u32> = numbers(&arrived).into_iter().collect();
    assert_eq!(distinct.len(), 1000, "none is lost");
    assert_eq!(arrived.len() - 1000, doubled);
    assert!(ABOUT_A_HUNDRED.contains(&doubled), "{doubled}");
}

pub(crate) fn reorder<B: Backend>(sandbox: &Sandbox) {
    let Some((line, id)) = shaped::<B>(sandbox, "reorder 10%") else {
        return;
    };
    let arrived = line.measure(&Send::default(), 1000, || {});
    let hits = line.network.unshape(id).unwrap().total().effects[&PacketEffect::Reorder];
    let (mut latest, mut behind) = (0, 0_usize);
    for number in numbers(&arrived) {
        behind += usize::from(number < latest);
        latest = latest.max(number);
    }
    assert!(ABOUT_A_HUNDRED.contains(&behind), "{behind}");
    // The last packets that were held back may have no later packet to overtake them.
    let hits = usize::try_from(hits).unwrap();
    assert!(
        (behind..=behind + 20).contains(&hits),
        "{hits} for {behind}"
    );
    line.assert_clean();
}

pub(crate) fn corrupt<B: Backend>(sandbox: &Sandbox) {
    let effect = PacketEffect::Corrupt;
    let Some((arrived, corrupted)) = under::<B>(sandbox, "corrupt 10%", effect) else {
        return;
    };
    assert!(ABOUT_A_HUNDRED.contains(&corrupted), "{corrupted}");
    assert!(arrived.iter().all(|arrival| arrival.payload == [0; 52]));
    // The kernel also flips bits in the Ethernet source address, 6 of 106 bytes, which the receiver
    // does not check.
    let missing = 1000 - arrived.len();
    assert!(
        missing <= corrupted && missing * 10 >= corrupted * 8,
        "{missing} of {corrupted}"
    );
}

pub(crate) fn corrupt_deliver<B: Backend>(sandbox: &Sandbox) {
    let Some((line, id)) = shaped::<B>(sandbox, "corrupt-deliver 100%") else {
        return;
    };
    let sent = b"the quick brown fox jumps over the lazy dog";
    for _ in 0..100 {
        line.sockets[0]
            .send_to(sent, (address(Node(2)), PORT))
            .unwrap();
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

pub(crate) fn rate<B: Backend>(sandbox: &Sandbox) {
    let Some((line, id)) = shaped::<B>(sandbox, "rate 1mbit") else {
        return;
    };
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

pub(crate) fn reset<B: Backend>(sandbox: &Sandbox) {
    let Some(network) = network::<B>(sandbox, 3) else {
        return;
    };
    let line = Line::over(network);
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
    if B::NAME.starts_with("iptables") {
        far.write_all(b"c").unwrap();
    }
    let ended = far.read(&mut [0]).unwrap_err().kind();
    assert_eq!(ended, ErrorKind::ConnectionReset);
    let refused = dial().unwrap_err().kind();
    assert_eq!(refused, ErrorKind::ConnectionRefused);
    let reset = line.network.unshape(id).unwrap().total().effects[&PacketEffect::Reset];
    assert_eq!(reset, 2, "the segment and the SYN");
    let mut near = dial().unwrap();
    near.write_all(b"c").unwrap();
    listener.accept().unwrap().0.read_exact(&mut [0]).unwrap();
    line.assert_clean();
}

pub(crate) fn refuse<B: Backend>(sandbox: &Sandbox) {
    let Some(network) = network::<B>(sandbox, 3) else {
        return;
    };
    let line = Line::over(network);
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
    eventually("each refusal is counted", || {
        let shaped = line.network.shaped(id).unwrap().total();
        shaped.effects[&PacketEffect::Refuse] == 3
    });
    line.network.unshape(id).unwrap();
    dial().unwrap();
    listener.accept().unwrap();
    line.assert_clean();
}
