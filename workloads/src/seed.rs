//! Derives an independent random number generator for each purpose from the seed of a run.

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;

/// Returns the random number generator for the purpose `name`. `stream` distinguishes several
/// generators with the same purpose, such as one per worker.
///
/// It is ChaCha8 with a fixed key layout, so it yields the same numbers on every machine and in
/// every version. `name` is hashed into the key, so that different purposes get different streams.
pub fn derive(seed: u64, name: &str, stream: u64) -> ChaCha8Rng {
    let mut key = [0_u8; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    key[8..16].copy_from_slice(&stream.to_le_bytes());
    key[16..24].copy_from_slice(&fnv1a(name).to_le_bytes());
    ChaCha8Rng::from_seed(key)
}

/// Computes the 64-bit FNV-1a hash, which unlike `std::hash` is stable across versions.
fn fnv1a(name: &str) -> u64 {
    name.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::Rng;

    #[test]
    fn seed_name_and_stream_each_change_the_output() {
        let first = derive(1, "workload", 0).next_u64();
        assert_eq!(derive(1, "workload", 0).next_u64(), first);
        assert_ne!(derive(1, "workload", 1).next_u64(), first);
        assert_ne!(derive(1, "nemesis", 0).next_u64(), first);
        assert_ne!(derive(2, "workload", 0).next_u64(), first);
    }
}
