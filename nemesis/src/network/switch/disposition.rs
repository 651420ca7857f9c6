//! The random decisions for one packet. They depend only on the generator, not on the packet's
//! contents.

use rand::{RngExt, rngs::ChaCha8Rng};

use crate::shaping::{PPM_MAX, PacketEffect, Shaping};

/// The effects chosen for one packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PacketDisposition {
    pub(super) lost: bool,
    pub(super) duplicated: bool,
    pub(super) held_back: bool,
    pub(super) corrupted: bool,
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

    fn dispositions(text: &str, seed: u64) -> Vec<PacketDisposition> {
        let shaping = text.parse().unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        (0..1000)
            .map(|_| PacketDisposition::sample(&shaping, &mut rng))
            .collect()
    }

    #[test]
    fn dispositions_are_determined_by_the_seed() {
        assert_eq!(dispositions("loss 10%", 1), dispositions("loss 10%", 1));
        assert_ne!(dispositions("loss 10%", 1), dispositions("loss 10%", 2));
        let lost = |text| {
            dispositions(text, 1)
                .into_iter()
                .map(|disposition| disposition.lost)
        };
        let with_more = lost("loss 10%, duplicate 50%, delay 1ms");
        assert!(
            lost("loss 10%").eq(with_more),
            "other effects do not change which packets are lost"
        );
    }

    #[test]
    fn loss_rate_matches_the_configured_share() {
        // 1000 samples at 10% have mean 100 and standard deviation 9.5. Allow four deviations.
        let lost = dispositions("loss 10%", 3)
            .iter()
            .filter(|disposition| disposition.lost)
            .count();
        assert!((62..=138).contains(&lost), "{lost}");
        assert!(
            dispositions("loss 100%", 3)
                .iter()
                .all(|disposition| disposition.lost)
        );
        assert!(
            !dispositions("loss 100%", 3)
                .iter()
                .any(|disposition| disposition.duplicated)
        );
    }
}
