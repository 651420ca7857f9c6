//! The strength of a generated fault: how severe it is, such as its loss rate or its delay.
//!
//! Each kind of fault has a few preset strengths, which form a scale. By default a fault uses one
//! of the presets. The `swarm` nemesis, which makes runs differ as much as possible, first picks a
//! subrange of the scale for each kind, and each fault then takes any value in that subrange. One
//! run may thus have little packet loss and long disk stalls, and the next the opposite. Only
//! integer arithmetic is used, so a seed gives the same plan on every platform.

use std::ops::RangeInclusive;

use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};

/// The number of the random stream from which a `swarm` run picks the subrange for one kind of
/// fault. One seed has many independent streams, so each kind has its own number, and parameters
/// that share a number are mild or severe together. The numbers 0 to 99 are taken: packet effects
/// use those from 10, and the other faults those below.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StrengthStream(pub(crate) u64);

/// How a run chooses fault intensities.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strength {
    /// One of the preset strengths.
    Preset,
    /// Any value in the per-kind ranges derived from this seed.
    Swarm(u64),
}

/// The distance between two adjacent presets on the intensity scale.
const STEP: u64 = 1000;

/// The number of random streams of the plan's seed that other parts of the planner use. It is added
/// to each [`StrengthStream`] so that they do not collide.
const RESERVED_STREAMS: u64 = 16;

/// A position on the intensity scale. The presets are at 0, 1000, 2000 and so on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StrengthPoint(u64);

impl Strength {
    /// Picks a random position on a scale with `preset_count` presets.
    pub(super) fn point(
        self,
        stream: StrengthStream,
        preset_count: usize,
        rng: &mut ChaCha8Rng,
    ) -> StrengthPoint {
        match self {
            Self::Preset => StrengthPoint(rng.random_range(0..preset_count) as u64 * STEP),
            Self::Swarm(seed) => {
                StrengthPoint(rng.random_range(swarm_range(seed, stream, preset_count)))
            }
        }
    }

    pub(crate) fn is_preset(self) -> bool {
        self == Self::Preset
    }
}

/// Returns the range of positions that a swarm run uses for one kind of fault. The range comes from
/// its own random stream, so it does not depend on other random choices.
fn swarm_range(seed: u64, stream: StrengthStream, preset_count: usize) -> RangeInclusive<u64> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(RESERVED_STREAMS + stream.0);
    let last = (preset_count as u64 - 1) * STEP;
    let one_end: u64 = rng.random_range(0..=last);
    let other_end: u64 = rng.random_range(0..=last);
    one_end.min(other_end)..=one_end.max(other_end)
}

impl StrengthPoint {
    /// Returns the value at this position, interpolated linearly between the adjacent presets.
    pub(crate) fn of(self, strengths: &[u64]) -> u64 {
        let last = strengths.len() - 1;
        let index = usize::try_from(self.0 / STEP).map_or(last, |index| index.min(last));
        let fraction = self.0 % STEP;
        let here = strengths[index];
        let next = strengths[(index + 1).min(last)];

        // Some presets descend, such as those of a bandwidth limit, and the values are unsigned.
        if next >= here {
            here + (next - here) * fraction / STEP
        } else {
            here - (here - next) * fraction / STEP
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn point_interpolates_between_presets() {
        let strengths = [5, 20, 50];
        let at = |point| StrengthPoint(point).of(&strengths);
        assert_eq!([0, 1000, 2000].map(at), strengths);
        assert_eq!([500, 1500, 1999].map(at), [12, 35, 49]);
        assert_eq!(StrengthPoint(1500).of(&[4000, 1000, 250]), 625);
        assert_eq!(StrengthPoint(0).of(&[7]), 7);
    }

    #[test]
    fn default_uses_presets_and_swarm_stays_in_range() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut draw = |strength: Strength| {
            let points = (0..50).map(|_| strength.point(StrengthStream(0), 3, &mut rng).0);
            points.collect::<Vec<u64>>()
        };
        assert!(draw(Strength::Preset).iter().all(|point| point % STEP == 0));
        let mut parts = Vec::new();
        for seed in 0..20 {
            let range = swarm_range(seed, StrengthStream(0), 3);
            assert!(
                draw(Strength::Swarm(seed))
                    .iter()
                    .all(|point| range.contains(point))
            );
            parts.push(range);
        }
        let mild = 0..=700;
        let hard = 1300..=2000;
        let all_in = |range: &RangeInclusive<u64>| {
            let within = |part: &&RangeInclusive<u64>| {
                range.contains(part.start()) && range.contains(part.end())
            };
            parts.iter().any(|part| within(&part))
        };
        assert!(all_in(&mild) && all_in(&hard), "{parts:?}");
    }
}
