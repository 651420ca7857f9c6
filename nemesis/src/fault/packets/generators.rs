//! How faults of packets are drawn: each effect from mildly, as Jepsen's packet nemesis does by
//! default, to harder.

use crate::fault::{
    Fault, FaultClass, PacketEffect, Packets, Scope,
    generator::{BlastRadius, Draw, Generator, StrengthStream},
};

/// The generator of one [`PacketEffect`], by the name of its variant. It is no function, since what
/// a generator draws with captures nothing.
macro_rules! effect {
    ($variant:ident) => {{
        use $crate::fault::{PacketEffect, packets::generators};
        generators::packets(|draw| generators::one(draw, PacketEffect::$variant))
    }};
}

pub(crate) use effect;

/// One effect, with its value for how hard it hits.
pub(crate) fn one(draw: &mut Draw<'_>, effect: PacketEffect) -> Fault {
    let point = draw.point(StrengthStream(10 + effect as u64), 3);
    let value = match effect {
        PacketEffect::Delay => {
            let (delay, jitter) = (point.of(&[10, 50, 250]), point.of(&[5, 10, 100]));
            format!("{delay}ms ±{jitter}ms")
        }
        // Few clusters get anything done where every fifth packet ends a connection.
        PacketEffect::Reset => percent(point.of(&[5_000, 10_000, 50_000])),
        // Only who dials notices, and few do at any time.
        PacketEffect::Refuse => percent(point.of(&[200_000, 500_000, 1_000_000])),
        PacketEffect::Rate => format!("{}kbit", point.of(&[4_000, 1_000, 256])),
        _ => percent(point.of(&[50_000, 200_000, 500_000])),
    };
    around(draw, &format!("{effect} {value}"))
}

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

pub(crate) const fn packets(draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(FaultClass::Packet, BlastRadius::Nobody, draw).at_least(2)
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
