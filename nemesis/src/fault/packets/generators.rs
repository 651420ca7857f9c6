//! How faults of packets are drawn: each effect from mildly, as Jepsen's packet nemesis does by
//! default, to harder.

use crate::fault::{
    Fault, FaultClass, PacketEffect, Packets, Scope,
    generator::{BlastRadius, Draw, Generator, StrengthPoint, StrengthStream},
};

pub(crate) const DELAY: Generator = packets(|draw| {
    one(draw, PacketEffect::Delay, |point| {
        let (delay, jitter) = (point.of(&[10, 50, 250]), point.of(&[5, 10, 100]));
        format!("{delay}ms ±{jitter}ms")
    })
});
pub(crate) const LOSS: Generator = packets(|draw| one(draw, PacketEffect::Loss, usual));
pub(crate) const DUPLICATE: Generator = packets(|draw| one(draw, PacketEffect::Duplicate, usual));
pub(crate) const REORDER: Generator = packets(|draw| one(draw, PacketEffect::Reorder, usual));
pub(crate) const CORRUPT: Generator = packets(|draw| one(draw, PacketEffect::Corrupt, usual));
pub(crate) const CORRUPT_DELIVER: Generator =
    packets(|draw| one(draw, PacketEffect::CorruptDeliver, usual));

/// Few clusters get anything done where every fifth packet ends a connection.
pub(crate) const RESET: Generator = packets(|draw| {
    one(draw, PacketEffect::Reset, |point| {
        percent(point.of(&[5_000, 10_000, 50_000]))
    })
});

/// Only who dials notices, and few do at any time.
pub(crate) const REFUSE: Generator = packets(|draw| {
    one(draw, PacketEffect::Refuse, |point| {
        percent(point.of(&[200_000, 500_000, 1_000_000]))
    })
});

pub(crate) const RATE: Generator = packets(|draw| {
    one(draw, PacketEffect::Rate, |point| {
        format!("{}kbit", point.of(&[4_000, 1_000, 256]))
    })
});

/// Bad networks as people meet them: a worn-out cable, a line that is full, a long way. A swarm's
/// lie in between.
pub(crate) const FLAKY: Generator = packets(|draw| {
    const USUAL: [&str; 3] = [
        "delay 100ms ±30ms, loss 2%",
        "delay 5ms ±5ms, loss 10%, duplicate 10%, reorder 10%",
        "delay 20ms ±10ms, loss 1%, rate 1mbit",
    ];
    let point = draw.point(StrengthStream(0), 3);
    if draw.strength.is_usual() {
        let index = usize::try_from(point.of(&[0, 1, 2])).expect("one of three");
        return around(draw, USUAL[index]);
    }
    let [delay, jitter] = [[5, 20, 100], [5, 10, 30]].map(|ms: [u64; 3]| point.of(&ms));
    let [loss, others] = [[10_000, 20_000, 50_000], [20_000, 50_000, 100_000]]
        .map(|shares: [u64; 3]| percent(point.of(&shares)));
    let shaping =
        format!("delay {delay}ms ±{jitter}ms, loss {loss}, duplicate {others}, reorder {others}");
    around(draw, &shaping)
});

const fn packets(draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(FaultClass::Packet, BlastRadius::Nobody, draw).at_least(2)
}

/// One effect, with its value for how hard it hits.
fn one(
    draw: &mut Draw<'_>,
    effect: PacketEffect,
    value: impl FnOnce(StrengthPoint) -> String,
) -> Fault {
    let point = draw.point(StrengthStream(10 + effect as u64), 3);
    around(draw, &format!("{effect} {}", value(point)))
}

/// The share of packets that most effects concern.
fn usual(point: StrengthPoint) -> String {
    percent(point.of(&[50_000, 200_000, 500_000]))
}

/// A share of a million, to a tenth of a percent.
fn percent(share: u64) -> String {
    format!("{}.{}%", share / 10_000, share % 10_000 / 1_000)
}

/// On the packets of some nodes.
fn around(draw: &mut Draw<'_>, shaping: &str) -> Fault {
    Fault::Packets(Packets {
        scope: Scope::Around(draw.anybody()),
        shaping: shaping.parse().expect("written in this file"),
    })
}
