//! The random decisions for one packet. They depend only on the generator, not on the packet's
//! contents.

use rand::{RngExt, rngs::ChaCha8Rng};

use crate::shaping::{PPM_MAX, PacketEffect, Shaping};

/// The effects chosen for one packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PacketDisposition {
    pub(super) lost: bool,
    pub(super) duplicated: bool,
    /// Whether the packet gets an extra delay, so that later packets overtake it.
    pub(super) held_back: bool,
    /// Whether a bit is flipped, so that the receiver's checksum fails.
    pub(super) corrupted: bool,
    /// Whether a bit is flipped and the checksum repaired, so that the application gets bad data.
    pub(super) altered: bool,
    pub(super) reset: bool,
    pub(super) refused: bool,
    /// The jitter of the packet and of its duplicate, as fractions of `u32::MAX`.
    pub(super) delays: [u32; 2],
    /// The index of the bit to flip, modulo the number of bits.
    pub(super) bit: u32,
}

impl PacketDisposition {
    /// Samples a disposition. Every packet consumes the same number of random values, so the n-th
    /// disposition depends only on the seed and n.
    pub(super) fn sample(shaping: &Shaping, rng: &mut ChaCha8Rng) -> Self {
        let mut is_hit = |effect| rng.random_range(0..PPM_MAX) < shaping.share(effect);
        Self {
            lost: is_hit(PacketEffect::Loss),
            duplicated: is_hit(PacketEffect::Duplicate),
            held_back: is_hit(PacketEffect::Reorder),
            corrupted: is_hit(PacketEffect::Corrupt),
            altered: is_hit(PacketEffect::CorruptDeliver),
            reset: is_hit(PacketEffect::Reset),
            refused: is_hit(PacketEffect::Refuse),
            delays: [rng.random(), rng.random()],
            bit: rng.random(),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn samples(text: &str) -> impl Iterator<Item = PacketDisposition> {
        let shaping = text.parse().unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        (0..1000).map(move |_| PacketDisposition::sample(&shaping, &mut rng))
    }

    #[test]
    fn effects_are_independent_of_each_other() {
        let lost = |text| samples(text).map(|packet| packet.lost);
        assert!(lost("loss 10%").eq(lost("loss 10%, duplicate 50%, delay 1ms")));
        assert!(samples("loss 100%").all(|packet| packet.lost && !packet.duplicated));
    }
}
