//! A compact encoding of the elements that a read returned, typically one or two bytes each.
//!
//! ```text
//!   1000   1007   1003      values
//!   +1000    +7     −4      differences from the previous value
//!   d0 0f    0e     07      zigzag varints: 7 bits per byte, high bit clear in the last byte
//! ```
//!
//! The varints are those of Protocol Buffers. List contents make up most of a history of
//! transactions, and adjacent elements usually have similar values. Equal lists have equal
//! encodings.

use std::cmp::Ordering;
use std::fmt;

/// The elements of a list, or the zero or one values of a register.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Elements(Box<[u8]>);

/// The continuation bit, which is set in every byte of a varint except the last.
const MORE: u8 = 0x80;

impl Elements {
    /// Returns an iterator over the elements, in order.
    pub fn iter(&self) -> impl Iterator<Item = i64> + '_ {
        let mut bytes = self.0.iter();
        let mut value = 0_i64;
        std::iter::from_fn(move || {
            let (mut encoded, mut shift) = (0_u64, 0);
            loop {
                let byte = *bytes.next()?;
                encoded |= u64::from(byte & !MORE) << shift;
                shift += 7;
                if byte & MORE == 0 {
                    break;
                }
            }
            let magnitude = (encoded >> 1).cast_signed();
            value = value.wrapping_add(magnitude ^ -(encoded & 1).cast_signed());
            Some(value)
        })
    }

    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.0.iter().filter(|byte| **byte & MORE == 0).count()
    }

    /// Returns the encoding. One list is a prefix of another exactly if its encoding is.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Wraps an encoding that consists of complete varints.
    pub(super) fn from_bytes(bytes: Vec<u8>) -> Self {
        Elements(bytes.into())
    }

    /// Returns a table that maps the length of each prefix, in bytes, to its number of elements.
    pub(super) fn counts(&self) -> Vec<u32> {
        let mut count = 0;
        let mut counts = vec![count];
        counts.extend(self.0.iter().map(|byte| {
            count += u32::from(byte & MORE == 0);
            count
        }));
        counts
    }

    /// Returns true if there are no elements.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns the length in bytes of the longest common prefix that consists of complete varints.
pub(super) fn common_prefix_len(one: &[u8], other: &[u8]) -> usize {
    let shorter = one.len().min(other.len());
    let (one, other) = (&one[..shorter], &other[..shorter]);
    if one == other {
        return shorter; // The common case. Both inputs end with a complete varint.
    }
    let mut pairs = one.iter().zip(other);
    let same = pairs.position(|(a, b)| a != b).unwrap_or(shorter);
    let last_end = one[..same].iter().rposition(|byte| byte & MORE == 0);
    last_end.map_or(0, |last| last + 1)
}

/// Decodes the first varint in `bytes`, or returns 0 if there is none.
pub(super) fn first(bytes: &[u8]) -> i64 {
    let end = bytes.iter().position(|byte| byte & MORE == 0);
    let number = Elements(bytes[..end.map_or(0, |end| end + 1)].into());
    number.iter().next().unwrap_or_default()
}

impl FromIterator<i64> for Elements {
    fn from_iter<I: IntoIterator<Item = i64>>(values: I) -> Self {
        let (mut bytes, mut before) = (Vec::new(), 0_i64);
        for value in values {
            let difference = value.wrapping_sub(before);
            before = value;
            let mut encoded = (difference << 1 ^ difference >> 63).cast_unsigned();
            while encoded >= u64::from(MORE) {
                bytes.push(encoded.to_le_bytes()[0] | MORE);
                encoded >>= 7;
            }
            bytes.push(encoded.to_le_bytes()[0]);
        }
        Elements(bytes.into())
    }
}

impl From<&[i64]> for Elements {
    fn from(values: &[i64]) -> Self {
        values.iter().copied().collect()
    }
}

impl fmt::Debug for Elements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl PartialOrd for Elements {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Elements {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn nearby_values_take_one_or_two_bytes() {
        let elements = Elements::from(&[1000, 1007, 1003][..]);
        assert_eq!(*elements.0, [0xd0, 0x0f, 0x0e, 0x07]);
        assert_eq!(format!("{elements:?}"), "[1000, 1007, 1003]");
    }

    #[test]
    fn extreme_values_round_trip() {
        let values = [i64::MIN, i64::MAX, 0, -1, i64::MIN, i64::MIN];
        assert_eq!(
            Elements::from(&values[..]).iter().collect::<Vec<_>>(),
            values
        );
    }

    proptest! {
        #[test]
        fn encoding_preserves_values_and_order(
            values in proptest::collection::vec(any::<i64>(), 0..9),
            others in proptest::collection::vec(-2_i64..2, 0..9),
        ) {
            let (encoded, other) = (Elements::from(&values[..]), Elements::from(&others[..]));
            prop_assert_eq!(encoded.iter().collect::<Vec<_>>(), values.clone());
            prop_assert_eq!(encoded.len(), values.len());
            prop_assert_eq!(encoded.cmp(&other), values.cmp(&others));
            prop_assert_eq!(encoded.0.starts_with(&other.0), values.starts_with(&others));
            let longer: Elements = values.iter().chain(&others).copied().collect();
            prop_assert!(longer.0.starts_with(&encoded.0));
        }
    }
}
