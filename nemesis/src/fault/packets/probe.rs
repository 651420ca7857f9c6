//! Tests whether a network backend supports each packet effect on this machine. Each test installs
//! one effect, written as a *shaping* such as `loss 100%`, and sends traffic through it.
//!
//! Loss is detected without a timeout. A marker datagram sent after healing arrives after every
//! earlier datagram that will ever arrive.

use std::{
    collections::BTreeSet,
    io::{self, ErrorKind, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use crate::{
    fault::{PacketEffect, partition::probe::SWITCH},
    network::{Network, PacketSeed},
    probe::{Probe, ProbeBudget, ProbeError, ProbeResult, ProbeSockets, listen, probe_failure},
    proof::Shaped,
    text::joined,
};

/// The packet probe. Its displayed description depends on the effects tested and comes from
/// [`probes`].
pub(crate) const PACKETS: Probe = Probe {
    mechanism: SWITCH,
    description: "each effect",
    attempt: |context| {
        attempt(
            context.network,
            context.effects.iter().copied(),
            context.budget,
        )
    },
};

/// The test of one effect. It returns a description of what it observed.
type Attempt = fn(&ProbeSockets<'_>) -> ProbeResult;

/// Returns the description and the test function for `effect`.
fn probe(effect: PacketEffect) -> (&'static str, Attempt) {
    match effect {
        PacketEffect::Delay => ("delay a datagram by 20 ms", delay),
        PacketEffect::Loss => ("drop every datagram", loss),
        PacketEffect::Duplicate => ("duplicate a datagram", duplicate),
        PacketEffect::Reorder => ("reorder half of 20 datagrams", reorder),
        PacketEffect::Corrupt => (
            "corrupt datagrams and check that the receiver drops them",
            corrupt,
        ),
        PacketEffect::CorruptDeliver => ("flip one payload bit", corrupt_deliver),
        PacketEffect::Reset => ("reset a connection", reset),
        PacketEffect::Refuse => ("refuse a connection", refuse),
        PacketEffect::Rate => ("time 25 datagrams on a rate-limited link", rate),
    }
}

/// Returns a description of the tests for `effects`.
pub(crate) fn probes<'a>(effects: impl IntoIterator<Item = &'a PacketEffect>) -> String {
    let probes = effects.into_iter().map(|effect| probe(*effect).0);
    format!("{}; heal", joined(probes, "; "))
}

/// Tests each of `effects` in turn, and checks that traffic is normal again after each is healed.
pub(crate) fn attempt(
    network: &dyn Network,
    effects: impl IntoIterator<Item = PacketEffect>,
    budget: &ProbeBudget,
) -> ProbeResult {
    let mut results = Vec::new();
    for effect in effects {
        let sockets = ProbeSockets::open(network, budget)?;
        sockets.expect(b"before", 1)?;
        let (_, attempt) = probe(effect);
        let result = attempt(&sockets);
        results.push(result.map_err(|reason| reason.in_step(&effect.to_string()))?);
        sockets
            .expect(b"after", 1)
            .map_err(|reason| reason.in_step(&format!("{effect}, after healing")))?;
    }
    Ok(results.join("; "))
}

/// Runs `work` with `shaping` installed, and removes it regardless of the result. Fails if an
/// effect hit no packet.
fn with_shaping<T>(
    sockets: &ProbeSockets,
    shaping: &str,
    work: impl FnOnce() -> Result<T, ProbeError>,
) -> Result<T, ProbeError> {
    let edges = BTreeSet::from([sockets.edge()]);
    let shaping = shaping.parse().expect("the notation is valid");
    let seed = PacketSeed { seed: 0, fault: 0 };
    let id = sockets.network.shape(&edges, &shaping, seed)?;
    let result = work();
    let shaped = sockets.network.unshape(id)?;
    let done = result?;
    match shaped.missing().first() {
        None => Ok(done),
        Some(effect) => probe_failure(format!("no packet was counted for {effect}")),
    }
}

fn delay(sockets: &ProbeSockets) -> ProbeResult {
    let took = with_shaping(sockets, "delay 20ms", || {
        let began = Instant::now();
        sockets.expect(b"delayed", 1)?;
        Ok(began.elapsed())
    })?;
    if took < Duration::from_millis(20) {
        return probe_failure(format!("expected a delay of 20 ms, measured {took:?}"));
    }
    let ms = took.as_secs_f64() * 1000.0;
    Ok(format!("the datagram was delayed by {ms:.1} ms"))
}

fn loss(sockets: &ProbeSockets) -> ProbeResult {
    with_shaping(sockets, "loss 100%", || {
        sockets.send(b"lost")?;
        await_hits(sockets, PacketEffect::Loss, 1)
    })?;
    Ok("dropped".to_owned())
}

/// Waits until `effect` has hit at least `packets` packets. They may still be in flight when this
/// is called.
fn await_hits(
    sockets: &ProbeSockets,
    effect: PacketEffect,
    packets: u64,
) -> Result<(), ProbeError> {
    let network = sockets.network;
    let counted = || {
        let shaped = network.shapings().into_iter().map(|id| network.shaped(id));
        let hits = |counts: Shaped| counts.total().effects.remove(&effect);
        shaped.flatten().filter_map(hits).sum::<u64>()
    };
    let failure = format!("the fault affected fewer than {packets} packets");
    sockets.budget.until(&failure, || counted() >= packets)
}

fn duplicate(sockets: &ProbeSockets) -> ProbeResult {
    with_shaping(sockets, "duplicate 100%", || sockets.expect(b"double", 2))?;
    Ok("duplicated".to_owned())
}

fn reorder(sockets: &ProbeSockets) -> ProbeResult {
    let numbers = 0..20_u8;
    let order = with_shaping(sockets, "reorder 50%", || {
        numbers
            .clone()
            .try_for_each(|number| sockets.send(&[number]))?;
        let received = numbers.map(|_| sockets.receive());
        received.collect::<Result<Vec<_>, ProbeError>>()
    })?;
    // The datagrams stay in order by chance about once in 50,000 runs: if all of them, or only the
    // last ones, are held back.
    if order.is_sorted() {
        probe_failure("none of 20 datagrams was reordered".to_owned())
    } else {
        Ok("reordered".to_owned())
    }
}

fn corrupt(sockets: &ProbeSockets) -> ProbeResult {
    const SENT: usize = 8;
    with_shaping(sockets, "corrupt 100%", || {
        (0..SENT).try_for_each(|_| sockets.send(b"broken"))?;
        await_hits(sockets, PacketEffect::Corrupt, SENT as u64)
    })?;
    // Count the corrupted datagrams that arrive before the marker.
    sockets.send(b"fence")?;
    let mut arrived = 0;
    while sockets.receive()? != b"fence" {
        arrived += 1;
    }
    // A few may arrive, because no checksum covers a flipped bit in the source MAC address.
    if arrived < SENT / 2 {
        Ok(format!(
            "the receiver dropped all but {arrived} of {SENT} corrupted datagrams"
        ))
    } else {
        probe_failure(format!(
            "the receiver accepted {arrived} of {SENT} corrupted datagrams"
        ))
    }
}

fn corrupt_deliver(sockets: &ProbeSockets) -> ProbeResult {
    let sent = b"altered";
    let got = with_shaping(sockets, "corrupt-deliver 100%", || {
        sockets.send(sent)?;
        sockets.receive()
    })?;
    let flipped: u32 = got
        .iter()
        .zip(sent)
        .map(|(a, b)| (a ^ b).count_ones())
        .sum();
    match (got.len() == sent.len(), flipped) {
        (true, 1) => Ok("one bit flipped".to_owned()),
        _ => probe_failure(format!("expected 1 flipped bit, found {flipped}")),
    }
}

fn dial(to: SocketAddr, budget: &ProbeBudget) -> io::Result<TcpStream> {
    TcpStream::connect_timeout(&to, budget.wait)
}

fn reset(sockets: &ProbeSockets) -> ProbeResult {
    let (_listener, to) = listen(sockets.network)?;
    let stream = dial(to, sockets.budget);
    let mut stream =
        stream.map_err(|error| sockets.budget.socket_error("failed to connect", &error))?;
    let set = stream.set_read_timeout(Some(sockets.budget.wait));
    set.map_err(ProbeError::of("failed to set a read timeout"))?;
    let failure = "the connection was not reset";
    with_shaping(sockets, "reset 100%", || {
        let _ = stream.write_all(b"reset");
        match stream.read(&mut [0]) {
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(()),
            Err(error) => Err(sockets.budget.socket_error(failure, &error)),
            Ok(_) => probe_failure(failure.to_owned()),
        }
    })?;
    Ok("reset".to_owned())
}

fn refuse(sockets: &ProbeSockets) -> ProbeResult {
    let (_listener, to) = listen(sockets.network)?;
    let failure = "the connection was not refused";
    with_shaping(sockets, "refuse 100%", || match dial(to, sockets.budget) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(()),
        Err(error) => Err(sockets.budget.socket_error(failure, &error)),
        Ok(_) => probe_failure(failure.to_owned()),
    })?;
    let after = "failed to connect after healing";
    let dialed = dial(to, sockets.budget);
    drop(dialed.map_err(|error| sockets.budget.socket_error(after, &error))?);
    Ok("refused".to_owned())
}

/// The number of datagrams in the rate test. Each takes 8 ms at 1 Mbit/s, 200 ms in total.
const RATE_DATAGRAMS: u32 = 25;
/// The shortest acceptable transfer time. The first datagram does not wait, and the token bucket
/// lets at most three more through early.
const TRANSFER_TIME_MIN: Duration = Duration::from_millis(168);
/// The longest acceptable transfer time. Half the configured rate would take 400 ms.
const TRANSFER_TIME_MAX: Duration = Duration::from_millis(300);

fn rate(sockets: &ProbeSockets) -> ProbeResult {
    // 1000 bytes including the 28 bytes of IP and UDP headers.
    let datagram = [0; 972];
    let time_transfer = || {
        let began = Instant::now();
        (0..RATE_DATAGRAMS).try_for_each(|_| sockets.send(&datagram))?;
        (0..RATE_DATAGRAMS).try_for_each(|_| sockets.receive().map(drop))?;
        Ok(began.elapsed())
    };

    let mut shortest = Duration::MAX;
    // Load on the machine can only lengthen the transfer, so the shortest time is the most
    // accurate.
    for _ in 0..sockets.budget.times {
        shortest = shortest.min(with_shaping(sockets, "rate 1mbit", time_transfer)?);
        if shortest <= TRANSFER_TIME_MAX {
            break;
        }
    }

    let reason =
        format!("expected {RATE_DATAGRAMS} datagrams to take 200 ms, measured {shortest:?}");
    if shortest < TRANSFER_TIME_MIN {
        return probe_failure(reason);
    }
    if shortest > TRANSFER_TIME_MAX {
        return Err(ProbeError::TimedOut(reason));
    }
    Ok(format!(
        "200 ms of traffic took {:.0} ms",
        shortest.as_secs_f64() * 1000.0
    ))
}
