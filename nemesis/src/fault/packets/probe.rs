//! Each effect on packets, tried on any network: what is sent under it, and what arrives.
//!
//! No timer decides what is lost: a datagram that is sent after the heal arrives behind all that
//! ever will.

use std::{
    collections::BTreeSet,
    io::{self, ErrorKind, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    time::{Duration, Instant},
};

use crate::{
    fault::{PacketEffect, partition::probe::SWITCH},
    network::{CLIENT_ADDRESS, Network, PacketSeed, address},
    probe::{N1, Probe, ProbeBudget, ProbeError, ProbeResult, ProbeSockets, cannot},
    text::joined,
};

/// Its description is that of the effects that are tried: [`probes`].
pub(crate) const PACKETS: Probe = Probe {
    mechanism: SWITCH,
    description: "each effect",
    attempt: |rig| attempt(rig.switch, rig.effects.iter().copied(), rig.budget),
};

type Attempt = fn(&ProbeSockets<'_>) -> ProbeResult;

/// How each is tried, in a few words, and the attempt.
fn probe(effect: PacketEffect) -> (&'static str, Attempt) {
    match effect {
        PacketEffect::Delay => ("delay a datagram by 20 ms", delay),
        PacketEffect::Loss => ("lose every datagram", loss),
        PacketEffect::Duplicate => ("double a datagram", duplicate),
        PacketEffect::Reorder => ("hold half of 20 datagrams back, see one overtaken", reorder),
        PacketEffect::Corrupt => (
            "break datagrams, see that their receiver drops them",
            corrupt,
        ),
        PacketEffect::CorruptDeliver => ("alter a datagram, see one bit differ", corrupt_deliver),
        PacketEffect::Reset => ("reset a connection", reset),
        PacketEffect::Refuse => ("refuse a connection", refuse),
        PacketEffect::Rate => (
            "send 25 datagrams over a slow line, see how long they take",
            rate,
        ),
    }
}

/// How these are tried.
pub(crate) fn probes<'a>(effects: impl IntoIterator<Item = &'a PacketEffect>) -> String {
    let probes = effects.into_iter().map(|effect| probe(*effect).0);
    format!("{}; heal", joined(probes, "; "))
}

/// Tries these one after the other; each is healed, and what is sent then passes as before.
pub(crate) fn attempt(
    network: &dyn Network,
    effects: impl IntoIterator<Item = PacketEffect>,
    budget: &ProbeBudget,
) -> ProbeResult {
    let mut seen = Vec::new();
    for effect in effects {
        let sockets = ProbeSockets::open(network, budget)?;
        sockets.expect(b"before", 1)?;
        let (_, attempt) = probe(effect);
        let tried = attempt(&sockets);
        seen.push(tried.map_err(|why| why.of(&effect.to_string()))?);
        sockets
            .expect(b"after", 1)
            .map_err(|why| why.of(&format!("{effect}, after the heal")))?;
    }
    Ok(seen.join("; "))
}

/// Installs a shaping, tries something under it, and removes it whatever came of that.
fn under<T>(
    sockets: &ProbeSockets,
    shaping: &str,
    work: impl FnOnce() -> Result<T, ProbeError>,
) -> Result<T, ProbeError> {
    let edges = BTreeSet::from([sockets.edge()]);
    let shaping = shaping.parse().expect("well formed");
    let seed = PacketSeed { seed: 0, fault: 0 };
    let id = sockets.network.shape(&edges, &shaping, seed)?;
    let worked = work();
    let shaped = sockets.network.unshape(id)?;
    let done = worked?;
    match shaped.missing().first() {
        None => Ok(done),
        Some(effect) => cannot(format!("no packet was counted for {effect}")),
    }
}

fn delay(sockets: &ProbeSockets) -> ProbeResult {
    let took = under(sockets, "delay 20ms", || {
        let began = Instant::now();
        sockets.expect(b"delayed", 1)?;
        Ok(began.elapsed())
    })?;
    if took < Duration::from_millis(20) {
        return cannot(format!("a datagram was to be 20 ms late, and was {took:?}"));
    }
    Ok(format!("{:.1} ms late", took.as_secs_f64() * 1000.0))
}

fn loss(sockets: &ProbeSockets) -> ProbeResult {
    under(sockets, "loss 100%", || {
        sockets.send(b"lost")?;
        met(sockets, PacketEffect::Loss, 1)
    })?;
    Ok("lost".to_owned())
}

/// Waits until so many packets have met with the only shaping: they may be on their way yet.
fn met(sockets: &ProbeSockets, effect: PacketEffect, packets: u64) -> Result<(), ProbeError> {
    let network = sockets.network;
    let counted = || {
        let shaped = network.shapings().into_iter().map(|id| network.shaped(id));
        let counts = shaped
            .flatten()
            .map(|shaped| shaped.total().effects.get(&effect).copied());
        counts.flatten().sum::<u64>()
    };
    let unless = format!("not all of {packets} packets met with it");
    sockets.budget.until(&unless, || counted() >= packets)
}

fn duplicate(sockets: &ProbeSockets) -> ProbeResult {
    under(sockets, "duplicate 100%", || sockets.expect(b"double", 2))?;
    Ok("two of one".to_owned())
}

fn reorder(sockets: &ProbeSockets) -> ProbeResult {
    let numbers = 0..20_u8;
    let order = under(sockets, "reorder 50%", || {
        numbers
            .clone()
            .try_for_each(|number| sockets.send(&[number]))?;
        let received = numbers.map(|_| sockets.receive());
        received.collect::<Result<Vec<_>, ProbeError>>()
    })?;
    // In order with all of them, or the last ones, held back: once in 50,000 times.
    if order.is_sorted() {
        cannot("none of 20 datagrams was overtaken".to_owned())
    } else {
        Ok("overtaken".to_owned())
    }
}

fn corrupt(sockets: &ProbeSockets) -> ProbeResult {
    const SENT: usize = 8;
    under(sockets, "corrupt 100%", || {
        (0..SENT).try_for_each(|_| sockets.send(b"broken"))?;
        met(sockets, PacketEffect::Corrupt, SENT as u64)
    })?;
    sockets.send(b"fence")?;
    let mut arrived = 0;
    while sockets.receive()? != b"fence" {
        arrived += 1;
    }
    // A bit that flips in the sender's hardware address is noticed by nobody.
    if arrived < SENT / 2 {
        Ok(format!("{arrived} of {SENT} taken for whole"))
    } else {
        cannot(format!("{arrived} of {SENT} broken datagrams arrived"))
    }
}

fn corrupt_deliver(sockets: &ProbeSockets) -> ProbeResult {
    let sent = b"altered";
    let got = under(sockets, "corrupt-deliver 100%", || {
        sockets.send(sent)?;
        sockets.receive()
    })?;
    let flipped: u32 = got
        .iter()
        .zip(sent)
        .map(|(a, b)| (a ^ b).count_ones())
        .sum();
    match (got.len() == sent.len(), flipped) {
        (true, 1) => Ok("one bit differs".to_owned()),
        _ => cannot(format!("one bit was to differ, and {flipped} do")),
    }
}

/// n1 listens for the clients.
fn listen(network: &dyn Network) -> Result<(TcpListener, SocketAddr), ProbeError> {
    let bind = || {
        let listener = TcpListener::bind((address(N1), 0))?;
        let at = listener.local_addr()?;
        Ok((listener, at))
    };
    let bound = network.namespace(N1).run(bind).flatten();
    bound.map_err(|error: io::Error| ProbeError::Failed(format!("no listener at n1: {error}")))
}

fn dial(to: SocketAddr, budget: &ProbeBudget) -> io::Result<TcpStream> {
    TcpStream::connect_timeout(&to, budget.wait)
}

fn reset(sockets: &ProbeSockets) -> ProbeResult {
    let (_listener, to) = listen(sockets.network)?;
    let from = format!("no connection from {CLIENT_ADDRESS} came about");
    let stream = dial(to, sockets.budget);
    let mut stream = stream.map_err(|error| sockets.budget.over(&from, &error))?;
    let set = stream.set_read_timeout(Some(sockets.budget.wait));
    set.map_err(|error| ProbeError::Failed(format!("no deadline: {error}")))?;
    let unless = "a connection was to be reset, and was not";
    under(sockets, "reset 100%", || {
        let _ = stream.write_all(b"reset");
        match stream.read(&mut [0]) {
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(()),
            Err(error) => Err(sockets.budget.over(unless, &error)),
            Ok(_) => cannot(unless.to_owned()),
        }
    })?;
    Ok("reset".to_owned())
}

fn refuse(sockets: &ProbeSockets) -> ProbeResult {
    let (_listener, to) = listen(sockets.network)?;
    let unless = "a connection was to be refused, and was not";
    under(sockets, "refuse 100%", || match dial(to, sockets.budget) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(()),
        Err(error) => Err(sockets.budget.over(unless, &error)),
        Ok(_) => cannot(unless.to_owned()),
    })?;
    let after = format!("no connection from {CLIENT_ADDRESS} came about after it");
    let dialed = dial(to, sockets.budget);
    drop(dialed.map_err(|error| sockets.budget.over(&after, &error))?);
    Ok("refused".to_owned())
}

/// How many datagrams are sent over a slow line, each 8 ms long.
const PACED: u32 = 25;
/// What a bucket lets pass ahead of its rate is three of them at most: 200 ms less that, and what
/// the first one needs not wait for.
const PACED_LEAST: Duration = Duration::from_millis(168);
/// Half the rate would take 400 ms.
const PACED_MOST: Duration = Duration::from_millis(300);
fn rate(sockets: &ProbeSockets) -> ProbeResult {
    // 1000 bytes with their headers of 28.
    let datagram = [0; 972];
    let pace = || {
        let began = Instant::now();
        (0..PACED).try_for_each(|_| sockets.send(&datagram))?;
        (0..PACED).try_for_each(|_| sockets.receive().map(drop))?;
        Ok(began.elapsed())
    };
    let mut shortest = Duration::MAX;
    // A busy machine makes it longer, never shorter: the shortest is what the line does.
    for _ in 0..sockets.budget.times {
        shortest = shortest.min(under(sockets, "rate 1mbit", pace)?);
        if shortest <= PACED_MOST {
            break;
        }
    }
    let why = format!("{PACED} datagrams were to take 200 ms, and took {shortest:?}");
    if shortest < PACED_LEAST {
        return cannot(why);
    }
    if shortest > PACED_MOST {
        return Err(ProbeError::TimedOut(why));
    }
    Ok(format!(
        "200 ms of packets in {:.0} ms",
        shortest.as_secs_f64() * 1000.0
    ))
}
