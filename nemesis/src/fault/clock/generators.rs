//! Generators of random clock faults, with skews from milliseconds to an hour.
//!
//! `draw.strength` picks one of the listed values or, in a run of the `swarm` nemesis, a value
//! between them. Its [`StrengthStream`] is an arbitrary number that keeps the choices for one kind
//! of fault independent of those for the others.

use rand::RngExt;

use crate::fault::{
    ActionSpec, ClockFault, FaultKind, Skew,
    generator::{BlastRadius, Draw, Generator, StrengthStream},
};

/// Offsets of a few milliseconds, about one election timeout, several minutes or an hour, as caused
/// by a bad time server, a suspended machine or a wrong time zone.
pub(crate) const OFFSET: Generator = clock(|draw| {
    skewed(draw, |draw, is_ahead| {
        let offsets_ms = [11, 218, 6_300, 288_000, 3_600_000];
        let ms = draw.strength(StrengthStream(7), &offsets_ms);
        Skew::Offset {
            ns: signed_ns(is_ahead, ms),
        }
    })
});

/// Rates far beyond real oscillator drift, so that even a short fault has a visible effect.
pub(crate) const RATE: Generator = clock(|draw| {
    skewed(draw, |draw, is_ahead| {
        // The rates are in millionths. A `swarm` run interpolates between them, so its lists each
        // stay on one side of 1. Otherwise it could pick exactly 1, which is not a fault.
        let millionths = match (draw.strength.is_preset(), is_ahead) {
            (true, _) => &[500_000, 900_000, 1_010_000, 1_100_000, 2_000_000][..],
            (false, true) => &[1_010_000, 1_100_000, 2_000_000],
            (false, false) => &[990_000, 900_000, 500_000],
        };
        let millionths = draw.strength(StrengthStream(8), millionths);
        Skew::Rate {
            millionths: u32::try_from(millionths).expect("the rate is at most 2"),
        }
    })
});

/// Offsets that are switched on and off rapidly, so that the clock jumps back and forth.
pub(crate) const STROBE: Generator = clock(|draw| {
    skewed(draw, |draw, is_ahead| {
        let ms = draw.strength(StrengthStream(9), &[4, 200, 5_000]);
        let period_ms = draw.strength(StrengthStream(9), &[1, 10, 100]);
        Skew::Strobe {
            ns: signed_ns(is_ahead, ms),
            period_ns: signed_ns(true, period_ms),
        }
    })
});

/// Builds a generator of clock faults, which take no node down.
const fn clock(draw: fn(&mut Draw<'_>) -> ActionSpec) -> Generator {
    Generator::new(FaultKind::Clock, BlastRadius::NoNodes, draw)
}

/// Generates a clock fault with random targets and a random direction (ahead or behind).
fn skewed(draw: &mut Draw<'_>, skew: impl FnOnce(&mut Draw<'_>, bool) -> Skew) -> ActionSpec {
    let targets = draw.any_nodes();
    let is_ahead = draw.rng.random_bool(0.5);
    let skew = skew(draw, is_ahead);
    ActionSpec::Clock(ClockFault { targets, skew })
}

/// Converts `ms` to nanoseconds, which are negative for a clock that is behind.
fn signed_ns(is_ahead: bool, ms: u64) -> i64 {
    let ns = i64::try_from(ms).expect("the offset is at most an hour") * 1_000_000;
    if is_ahead { ns } else { -ns }
}
