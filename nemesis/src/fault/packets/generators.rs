//! Generators of random packet faults. Intensities range from mild, like the defaults of Jepsen's
//! packet nemesis, to severe.
//!
//! A generator picks a `point` on a scale with three presets, and `point.of` reads a parameter from
//! its three preset values at that point. Most runs pick one of the presets, whereas the `swarm`
//! nemesis also picks points between them. Rates of packets are given in parts per million.

use crate::fault::{
    ActionSpec, FaultKind, PacketEffect, Packets, Scope,
    generator::{BlastRadius, Draw, Generator, StrengthStream},
};

/// Builds the generator for one [`PacketEffect`] variant. This is a macro because a generator holds
/// a function pointer, which cannot capture the effect.
macro_rules! effect {
    ($variant:ident) => {{
        use $crate::fault::{PacketEffect, packets::generators};
        generators::packets(|draw| generators::one(draw, PacketEffect::$variant))
    }};
}

pub(crate) use effect;

/// Generates a fault with the single `effect` at a random intensity.
pub(crate) fn one(draw: &mut Draw<'_>, effect: PacketEffect) -> ActionSpec {
    // Each effect has its own random stream. Those below 10 belong to other faults.
    let point = draw.point(StrengthStream(10 + effect as u64), 3);
    let value = match effect {
        PacketEffect::Delay => {
            let delay = point.of(&[10, 50, 250]);
            let jitter = point.of(&[5, 10, 100]);
            format!("{delay}ms ±{jitter}ms")
        }
        // Use lower rates: few clusters make progress if every fifth packet resets a connection.
        PacketEffect::Reset => percent(point.of(&[5_000, 10_000, 50_000])),
        // Use higher rates: only new connections are affected, and they are rare.
        PacketEffect::Refuse => percent(point.of(&[200_000, 500_000, 1_000_000])),
        PacketEffect::Rate => format!("{}kbit", point.of(&[4_000, 1_000, 256])),
        _ => percent(point.of(&[50_000, 200_000, 500_000])),
    };
    around(draw, &format!("{effect} {value}"))
}

/// Combinations of effects that resemble a long-distance link, a bad cable or a congested link. A
/// `swarm` run instead combines delay, loss, duplication and reordering at a random intensity.
pub(crate) const FLAKY: Generator = packets(|draw| {
    const PRESETS: [&str; 3] = [
        "delay 100ms ±30ms, loss 2%",
        "delay 5ms ±5ms, loss 10%, duplicate 10%, reorder 10%",
        "delay 20ms ±10ms, loss 1%, rate 1mbit",
    ];
    let point = draw.point(StrengthStream(0), 3);
    if draw.strength.is_preset() {
        let index = usize::try_from(point.of(&[0, 1, 2])).expect("the index is at most 2");
        return around(draw, PRESETS[index]);
    }

    let delay = point.of(&[5, 20, 100]);
    let jitter = point.of(&[5, 10, 30]);
    let loss = percent(point.of(&[10_000, 20_000, 50_000]));
    let others = percent(point.of(&[20_000, 50_000, 100_000]));
    let shaping =
        format!("delay {delay}ms ±{jitter}ms, loss {loss}, duplicate {others}, reorder {others}");
    around(draw, &shaping)
});

/// Builds a generator of packet faults, which need two nodes and take none down.
pub(crate) const fn packets(draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(FaultKind::Packet, BlastRadius::NoNodes, draw).at_least(2)
}

/// Formats `share`, given in parts per million, as a percentage with one decimal.
fn percent(share: u64) -> String {
    format!("{}.{}%", share / 10_000, share % 10_000 / 1_000)
}

/// Returns a fault that applies `shaping` to the traffic of randomly chosen nodes.
fn around(draw: &mut Draw<'_>, shaping: &str) -> ActionSpec {
    ActionSpec::Packets(Packets {
        scope: Scope::Around(draw.any_nodes()),
        shaping: shaping.parse().expect("generated notation is valid"),
    })
}
