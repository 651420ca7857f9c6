//! Encodes some integers as large strings, to expose systems that truncate or corrupt large values.
//! The history records only the integer.
//!
//! ```text
//!   17   →   17:25000:kgepbd…     25,000 bytes of padding, derived from 17
//! ```
//!
//! The encoding is deterministic, so a client can compute the stored form of a value that another
//! client wrote, for example to compare-and-set it.

use crate::seed;
use rand::RngExt;

/// One integer in this many is stored as a large value.
const ONE_IN: u32 = 20;
/// The number of different padding sizes, which start at the maximum and halve each time.
const SIZES: u32 = 10;

/// An integer whose large value has the maximum size.
pub(crate) const MAX_PADDED: i64 = 160;

/// Returns the large value that represents `number`, with at most `size_max` bytes of padding.
/// Returns `None` if `number` is stored as a plain integer.
pub fn encode(number: i64, size_max: u32) -> Option<String> {
    let mut rng = seed::derive(number.cast_unsigned(), "sizes of texts", 0);
    let is_large = size_max > 0 && rng.random_ratio(1, ONE_IN);
    is_large.then(|| pad(number, size_max >> rng.random_range(0..SIZES)))
}

fn pad(number: i64, size: u32) -> String {
    let mut padding = vec![0; size as usize];
    let mut rng = seed::derive(number.cast_unsigned(), "letters of texts", 0);
    rng.fill(&mut padding[..]);
    let padding = padding.iter().map(|byte| char::from(b'a' + byte % 26));
    format!("{number}:{size}:{}", padding.collect::<String>())
}

/// Returns the integer that the large value `stored` represents, or `None` if it is truncated or
/// corrupted.
pub fn decode(stored: &str) -> Option<i64> {
    let mut parts = stored.splitn(3, ':');
    let (number, size) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let is_complete = parts.next()?.len() == usize::try_from(size).ok()?;
    (is_complete && pad(number, size) == stored).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_integers_become_large_values_of_varied_sizes() {
        let values: Vec<String> = (0..2_000)
            .filter_map(|number| encode(number, 100_000))
            .collect();
        assert!((70..130).contains(&values.len()), "{}", values.len());
        let sizes = values.iter().map(String::len);
        assert!(sizes.clone().max() > Some(100_000) && sizes.min() < Some(300));
        assert_eq!((0..2_000).find_map(|number| encode(number, 0)), None);
        assert!(encode(MAX_PADDED, 100_000).is_some_and(|value| value.len() > 100_000));
    }

    #[test]
    fn damaged_value_does_not_decode() {
        let stored = pad(17, 500);
        assert_eq!(decode(&stored), Some(17));
        let damaged = stored.replacen(&stored[300..301], "-", 1);
        let mislabeled = stored.replacen("17:", "18:", 1);
        for stored in [&stored[..499], "17:", "17", "", &damaged, &mislabeled] {
            assert_eq!(decode(stored), None, "{stored}");
        }
        assert_eq!(decode("17:4000000000:a"), None);
    }
}
