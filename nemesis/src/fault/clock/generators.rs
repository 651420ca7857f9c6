//! How wrong clocks are drawn: from less than a tick to hours, as operators have seen them.

use rand::RngExt;

use crate::fault::{
    ClockFault, Fault, FaultClass, Skew,
    generator::{BlastRadius, Draw, Generator, StrengthStream},
};

/// A few milliseconds, about an election, some minutes, an hour: what a bad time server, a
/// suspended machine and a wrong time zone do.
pub(crate) const OFFSET: Generator = clock(|draw| {
    wrong(draw, |draw, is_ahead| {
        let offsets_ms = [11, 218, 6_300, 288_000, 3_600_000];
        let ms = draw.strength(StrengthStream(7), &offsets_ms);
        Skew::Offset {
            ns: signed_ns(is_ahead, ms),
        }
    })
});

/// Beyond what a quartz does, so that a short fault shows it.
pub(crate) const RATE: Generator = clock(|draw| {
    wrong(draw, |draw, is_ahead| {
        // From nearly right to as far off as the others, on either side: a right clock is no fault.
        let millionths = match (draw.strength.is_usual(), is_ahead) {
            (true, _) => &[500_000, 900_000, 1_010_000, 1_100_000, 2_000_000][..],
            (false, true) => &[1_010_000, 1_100_000, 2_000_000],
            (false, false) => &[990_000, 900_000, 500_000],
        };
        let millionths = draw.strength(StrengthStream(8), millionths);
        Skew::Rate {
            millionths: u32::try_from(millionths).expect("two at most"),
        }
    })
});

pub(crate) const STROBE: Generator = clock(|draw| {
    wrong(draw, |draw, is_ahead| {
        let ms = draw.strength(StrengthStream(9), &[4, 200, 5_000]);
        let period_ms = draw.strength(StrengthStream(9), &[1, 10, 100]);
        Skew::Strobe {
            ns: signed_ns(is_ahead, ms),
            period_ns: signed_ns(true, period_ms),
        }
    })
});

const fn clock(draw: fn(&mut Draw<'_>) -> Fault) -> Generator {
    Generator::new(FaultClass::Clock, BlastRadius::Nobody, draw)
}

/// Clocks of anybody that are wrong, ahead or behind.
fn wrong(draw: &mut Draw<'_>, skew: impl FnOnce(&mut Draw<'_>, bool) -> Skew) -> Fault {
    let targets = draw.anybody();
    let is_ahead = draw.rng.random_bool(0.5);
    let skew = skew(draw, is_ahead);
    Fault::Clock(ClockFault { targets, skew })
}

fn signed_ns(is_ahead: bool, ms: u64) -> i64 {
    let ns = i64::try_from(ms).expect("an hour at most") * 1_000_000;
    if is_ahead { ns } else { -ns }
}
