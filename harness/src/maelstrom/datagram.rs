//! Splits a message into UDP datagrams, and joins them again. If one datagram is lost, the whole
//! message is.
//!
//! ```text
//!   message number: u64 │ index: u16 │ count: u16 │ payload
//! ```

use std::collections::BTreeMap;

/// The size of the largest datagram. It is below the MTU, because lost IP fragments would fill the
/// kernel's reassembly memory for longer than a fault lasts.
pub(super) const BYTES_MAX: usize = 1_400;
const HEADER_BYTES: usize = 12;
/// The number of incomplete messages that are kept.
const INCOMPLETE_MAX: usize = 1_000;

/// Returns the datagrams of `message`. `number` identifies the message, and must be unique among
/// those of its sender.
pub(super) fn split(number: u64, message: &[u8]) -> Vec<Vec<u8>> {
    let parts = message.chunks(BYTES_MAX - HEADER_BYTES);
    let count = u16::try_from(parts.len()).expect("the length of a line is limited");
    let number = number.to_be_bytes();
    let count = count.to_be_bytes();
    let datagram =
        |(index, part): (u16, _)| [&number[..], &index.to_be_bytes(), &count, part].concat();
    (0..).zip(parts).map(datagram).collect()
}

/// The incomplete messages of one sender. Each message number maps to the payloads that have
/// arrived, by their index.
#[derive(Default)]
pub(super) struct Reassembly(BTreeMap<u64, BTreeMap<u16, Vec<u8>>>);

impl Reassembly {
    /// Stores `datagram`, and returns its message if that is now complete. A datagram that is too
    /// short for a header, such as an empty heartbeat, is ignored.
    pub(super) fn receive(&mut self, datagram: &[u8]) -> Option<Vec<u8>> {
        let (number, rest) = datagram.split_first_chunk()?;
        let (index, rest) = rest.split_first_chunk()?;
        let (count, payload) = rest.split_first_chunk()?;
        let number = u64::from_be_bytes(*number);
        let parts = self.0.entry(number).or_default();
        parts.insert(u16::from_be_bytes(*index), payload.to_vec());
        if parts.len() == usize::from(u16::from_be_bytes(*count)) {
            return Some(Vec::from_iter(self.0.remove(&number)?.into_values()).concat());
        }
        // A message with a lost datagram never completes, so the lowest number is dropped.
        if self.0.len() > INCOMPLETE_MAX {
            self.0.pop_first();
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reordered_parts_are_joined_and_incomplete_messages_are_lost() {
        let message = Vec::from_iter((0..=250).cycle().take(4_000));
        let mut reassembly = Reassembly::default();
        for number in 0..1_100 {
            assert_eq!(reassembly.receive(&split(number, &message)[0]), None);
        }
        let parts = split(1_100, &message);
        assert!(parts.iter().all(|part| part.len() <= BYTES_MAX));
        let received = [2, 0, 0, 1].map(|index| reassembly.receive(&parts[index]));
        assert_eq!(received, [None, None, None, Some(message)]);
        assert_eq!(reassembly.receive(&split(1_101, b"{}")[0]).unwrap(), b"{}");
        assert_eq!(reassembly.receive(b""), None);
        assert!(reassembly.0.len() <= INCOMPLETE_MAX);
    }
}
