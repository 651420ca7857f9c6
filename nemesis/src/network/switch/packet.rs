//! Operations on raw IPv4 packets: flipping bits, and forging TCP segments.
//!
//! The exported functions accept arbitrary bytes, and leave packets that they do not apply to
//! unchanged.

use std::net::Ipv4Addr;

use crate::{network::tap::Segment, node::Edge};

// The sizes of the headers in bytes, without options.
const IP_HEADER_BYTES: usize = 20;
const TCP_HEADER_BYTES: usize = 20;
const UDP_HEADER_BYTES: usize = 8;

// Offsets in the IP header (RFC 791).
const FRAGMENT_AT: usize = 6;
const PROTOCOL_AT: usize = 9;
const IP_CHECKSUM_AT: usize = 10;
/// The source and the destination address, which end a header without options.
const ADDRESSES_AT: usize = 12;

/// The "more fragments" flag and the fragment offset. Both are zero in an unfragmented packet.
const FRAGMENT_MASK: u16 = 0x3fff;

// Offsets in the TCP and UDP headers. Both begin with the source and the destination port.
const SEQUENCE_AT: usize = 4;
const ACKNOWLEDGED_AT: usize = 8;
const HEADER_LENGTH_AT: usize = 12;
const FLAGS_AT: usize = 13;
const WINDOW_AT: usize = 14;
const TCP_CHECKSUM_AT: usize = 16;
const UDP_CHECKSUM_AT: usize = 6;

// IP protocol numbers.
const TCP: u8 = 6;
const UDP: u8 = 17;

// TCP flags.
pub(super) const FIN: u8 = 1;
pub(super) const SYN: u8 = 2;
pub(super) const RST: u8 = 4;
pub(super) const ACK: u8 = 16;

/// Returns true if the IP version, which is the upper half of a packet's first byte, is 4.
fn is_ipv4(first_byte: u8) -> bool {
    first_byte >> 4 == 4
}

/// Returns the size of an IP header. The lower half of its first byte counts 4-byte words.
fn ip_header_bytes(first_byte: u8) -> usize {
    usize::from(first_byte & 0xf) * 4
}

/// Returns the size of a TCP header. The upper half of its length byte counts 4-byte words.
fn tcp_header_bytes(length_byte: u8) -> usize {
    usize::from(length_byte >> 4) * 4
}

/// Returns the destination address, if `packet` is an IPv4 packet.
pub(super) fn destination(packet: &[u8]) -> Option<Ipv4Addr> {
    let header = packet.first_chunk::<IP_HEADER_BYTES>()?;
    let address = *header.last_chunk::<4>()?;
    is_ipv4(header[0]).then_some(address.into())
}

/// Returns the offset of the IP payload, if `packet` is an unfragmented IPv4 packet that has one.
fn transport_at(packet: &[u8]) -> Option<usize> {
    let header = packet.first_chunk::<IP_HEADER_BYTES>()?;
    let at = ip_header_bytes(header[0]);
    let has_payload = (IP_HEADER_BYTES..packet.len()).contains(&at);
    let is_fragment = word(packet, FRAGMENT_AT) & FRAGMENT_MASK != 0;
    (is_ipv4(header[0]) && has_payload && !is_fragment).then_some(at)
}

/// Flips one bit of the IP payload, so that the receiver's transport checksum fails. Returns false
/// if there is no payload.
pub(super) fn corrupt(packet: &mut [u8], bit: u32) -> bool {
    let Some(at) = transport_at(packet) else {
        return false;
    };
    flip(&mut packet[at..], bit);
    true
}

/// Flips one bit of the TCP or UDP payload and updates the checksum to match. Returns false if
/// there is no such payload.
pub(super) fn alter(packet: &mut [u8], bit: u32) -> bool {
    let Some(at) = transport_at(packet) else {
        return false;
    };
    let protocol = packet[PROTOCOL_AT];
    let segment = &mut packet[at..];
    let (payload_at, checksum_at) = match (protocol, segment.get(HEADER_LENGTH_AT)) {
        (TCP, Some(length_byte)) => (tcp_header_bytes(*length_byte), TCP_CHECKSUM_AT),
        (UDP, _) => (UDP_HEADER_BYTES, UDP_CHECKSUM_AT),
        _ => return false,
    };
    // The header must be long enough to contain the checksum, and a payload must follow it.
    if payload_at < checksum_at + 2 || payload_at >= segment.len() {
        return false;
    }

    let old_sum = word(segment, checksum_at);
    let flipped = payload_at + flip(&mut segment[payload_at..], bit);

    // The checksum adds up the segment's big-endian 16-bit words. Updating it takes the old and
    // the new value of the word that contains the flipped bit.
    let word_at = flipped - flipped % 2;
    let is_high_byte = flipped == word_at;
    let bit_in_word = bit % 8 + if is_high_byte { 8 } else { 0 };
    let new_word = word(segment, word_at);
    let old_word = new_word ^ (1_u16 << bit_in_word);

    // In UDP, a checksum of 0 means "none", and a computed 0 is sent as 0xffff.
    if protocol == UDP && old_sum == 0 {
        return true;
    }
    let new_sum = match (protocol, updated_sum(old_sum, old_word, new_word)) {
        (UDP, 0) => u16::MAX,
        (_, sum) => sum,
    };
    set_word(segment, checksum_at, new_sum);
    true
}

/// Returns the checksum after one word changes from `old` to `new` (RFC 1624, equation 3).
fn updated_sum(sum: u16, old: u16, new: u16) -> u16 {
    !folded(u32::from(!sum) + u32::from(!old) + u32::from(new))
}

/// Reduces `sum` to 16 bits by adding the carries back in, as one's complement addition requires.
fn folded(mut sum: u32) -> u16 {
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    u16::try_from(sum).expect("folded to 16 bits")
}

/// Flips the bit at index `bit`, modulo the number of bits, and returns the index of its byte.
fn flip(bytes: &mut [u8], bit: u32) -> usize {
    let byte = usize::try_from(bit / 8).expect("32 bits fit") % bytes.len();
    bytes[byte] ^= 1 << (bit % 8);
    byte
}

/// Reads a big-endian 16-bit number. A final odd byte is padded with zero, as checksums require.
fn word(bytes: &[u8], at: usize) -> u16 {
    let low = bytes.get(at + 1).copied().unwrap_or(0);
    u16::from_be_bytes([bytes[at], low])
}

/// Reads a big-endian 32-bit number.
fn long_word(bytes: &[u8], at: usize) -> u32 {
    u32::from(word(bytes, at)) << 16 | u32::from(word(bytes, at + 2))
}

/// Summarizes the TCP segment or UDP datagram in `packet` for the observers of the switch's
/// traffic. `edge` names the packet's sender and receiver.
pub(super) fn segment(edge: Edge, packet: &[u8]) -> Option<Segment<'_>> {
    let segment = &packet[transport_at(packet)?..];
    let number = |at| long_word(segment, at);
    let (tcp, header) = match (packet[PROTOCOL_AT], segment.len()) {
        (TCP, TCP_HEADER_BYTES..) => {
            let header = tcp_header_bytes(segment[HEADER_LENGTH_AT]);
            let sequence = number(SEQUENCE_AT);
            let acknowledged = number(ACKNOWLEDGED_AT);
            (Some((sequence, acknowledged, segment[FLAGS_AT])), header)
        }
        (UDP, UDP_HEADER_BYTES..) => (None, UDP_HEADER_BYTES),
        _ => return None,
    };
    Some(Segment {
        edge,
        ports: [word(segment, 0), word(segment, 2)],
        tcp,
        payload: segment.len().saturating_sub(header),
        bytes: packet,
    })
}

/// Returns true if `packet` is the SYN that opens a TCP connection.
pub(super) fn opens_connection(packet: &[u8]) -> bool {
    let flags = transport_at(packet).and_then(|at| packet.get(at + FLAGS_AT));
    flags.is_some_and(|flags| packet[PROTOCOL_AT] == TCP && flags & (SYN | ACK | RST) == SYN)
}

/// The two resets that replace one TCP segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Resets {
    /// The reset for the sender, forged to come from the receiver.
    pub(super) back: Vec<u8>,
    /// The reset for the receiver, forged to come from the sender.
    pub(super) onward: Vec<u8>,
}

/// Forges resets that abort the connection of `packet` at both ends (RFC 9293, sections 3.5.2 and
/// 3.5.3). Returns `None` if `packet` is not TCP or is itself a reset.
pub(super) fn resets(packet: &[u8]) -> Option<Resets> {
    let at = transport_at(packet)?;
    let segment = &packet[at..];
    if packet[PROTOCOL_AT] != TCP || segment.len() < TCP_HEADER_BYTES {
        return None;
    }
    let flags = segment[FLAGS_AT];
    if flags & RST != 0 {
        return None;
    }
    let sequence = long_word(segment, SEQUENCE_AT);
    let acknowledged = long_word(segment, ACKNOWLEDGED_AT);
    let offset = tcp_header_bytes(segment[HEADER_LENGTH_AT]);
    let payload = u32::try_from(segment.len().saturating_sub(offset)).expect("a packet is short");
    // SYN and FIN each occupy one sequence number.
    let length = payload + u32::from(flags & SYN != 0) + u32::from(flags & FIN != 0);

    let ends = Ends::read(packet, segment);
    let forward = ends.0;
    let reverse = ends.reversed().0;
    let back = match flags & ACK {
        // If the segment has no ACK, the reset is valid only if it acknowledges the segment.
        0 => reset(&reverse, 0, sequence.wrapping_add(length), RST | ACK),
        _ => reset(&reverse, acknowledged, 0, RST),
    };
    let onward = reset(&forward, sequence, acknowledged, RST | (flags & ACK));
    Some(Resets { back, onward })
}

/// Builds a TCP packet without a payload. `ends` has the layout of [`Ends`].
fn reset(ends: &[u8], sequence: u32, acknowledged: u32, flags: u8) -> Vec<u8> {
    let header = TcpHeader {
        ends: Ends(ends.try_into().expect("two addresses and two ports")),
        sequence,
        acknowledged,
        flags,
        window: 0,
    };
    header.packet(&[])
}

/// One direction of a connection: both addresses and then both ports, in wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ends(pub(super) [u8; 12]);

impl Ends {
    /// Reads the addresses from an IP `packet`, and the ports from the TCP `segment` in it.
    fn read(packet: &[u8], segment: &[u8]) -> Self {
        let mut ends = [0; 12];
        ends[..8].copy_from_slice(&packet[ADDRESSES_AT..IP_HEADER_BYTES]);
        ends[8..].copy_from_slice(&segment[..4]);
        Self(ends)
    }

    /// Returns the opposite direction, by swapping the 4-byte addresses and the 2-byte ports.
    pub(super) fn reversed(mut self) -> Self {
        self.0[..8].rotate_left(4);
        self.0[8..].rotate_left(2);
        self
    }
}

/// The header of a TCP segment, without its options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TcpHeader {
    pub(super) ends: Ends,
    pub(super) sequence: u32,
    pub(super) acknowledged: u32,
    pub(super) flags: u8,
    pub(super) window: u16,
}

impl TcpHeader {
    /// Returns the header and the payload of `packet`, if it is a TCP segment.
    pub(super) fn of(packet: &[u8]) -> Option<(Self, &[u8])> {
        let segment = &packet[transport_at(packet)?..];
        if packet[PROTOCOL_AT] != TCP || segment.len() < TCP_HEADER_BYTES {
            return None;
        }
        let header = Self {
            ends: Ends::read(packet, segment),
            sequence: long_word(segment, SEQUENCE_AT),
            acknowledged: long_word(segment, ACKNOWLEDGED_AT),
            flags: segment[FLAGS_AT],
            window: word(segment, WINDOW_AT),
        };
        let payload_at = tcp_header_bytes(segment[HEADER_LENGTH_AT]);
        Some((header, segment.get(payload_at..)?))
    }

    /// Returns true if any of `flags` is set.
    pub(super) fn has(self, flags: u8) -> bool {
        self.flags & flags != 0
    }

    /// Builds a packet with this header, `payload`, and valid IP and TCP checksums.
    pub(super) fn packet(self, payload: &[u8]) -> Vec<u8> {
        const IPV4_WITHOUT_OPTIONS: u8 = 0x45;
        const TCP_WITHOUT_OPTIONS: u8 = 0x50;
        const DO_NOT_FRAGMENT: u8 = 0x40;
        const TIME_TO_LIVE: u8 = 64;

        let length = IP_HEADER_BYTES + TCP_HEADER_BYTES + payload.len();
        let length = u16::try_from(length).expect("the payload is from a packet");
        let [length_high, length_low] = length.to_be_bytes();

        // The IP header's first three words. Its type of service, identification, fragment offset
        // and checksum are zero.
        let mut packet = vec![IPV4_WITHOUT_OPTIONS, 0, length_high, length_low];
        packet.extend([0, 0, DO_NOT_FRAGMENT, 0]);
        packet.extend([TIME_TO_LIVE, TCP, 0, 0]);
        // The addresses end the IP header, and the ports begin the TCP header.
        packet.extend(self.ends.0);
        packet.extend(self.sequence.to_be_bytes());
        packet.extend(self.acknowledged.to_be_bytes());
        packet.extend([TCP_WITHOUT_OPTIONS, self.flags]);
        packet.extend(self.window.to_be_bytes());
        // The TCP checksum and the urgent pointer.
        packet.extend([0; 4]);
        packet.extend_from_slice(payload);

        let ip_sum = checksum(&packet[..IP_HEADER_BYTES], 0);
        set_word(&mut packet, IP_CHECKSUM_AT, ip_sum);

        // The TCP checksum also covers a pseudo-header: both addresses, which directly precede the
        // segment, the protocol, and the segment's length.
        let segment_length =
            u32::try_from(TCP_HEADER_BYTES + payload.len()).expect("the payload is from a packet");
        let tcp_sum = checksum(&packet[ADDRESSES_AT..], u32::from(TCP) + segment_length);
        set_word(&mut packet, IP_HEADER_BYTES + TCP_CHECKSUM_AT, tcp_sum);
        packet
    }
}

/// Writes a big-endian 16-bit number.
fn set_word(bytes: &mut [u8], at: usize, value: u16) {
    bytes[at..at + 2].copy_from_slice(&value.to_be_bytes());
}

/// Returns the Internet checksum (RFC 1071) of `bytes`, with `start` as the initial sum.
fn checksum(bytes: &[u8], start: u32) -> u16 {
    let words = (0..bytes.len()).step_by(2).map(|at| word(bytes, at));
    !folded(start + words.map(u32::from).sum::<u32>())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a packet with `payload` and a valid transport checksum.
    fn packet(protocol: u8, header: usize, payload: &[u8]) -> Vec<u8> {
        let mut packet = reset(&[10, 77, 0, 1, 10, 77, 0, 2, 1, 2, 3, 4], 7, 9, ACK);
        packet.truncate(24);
        packet[9] = protocol;
        if protocol == TCP {
            packet.extend([0, 0, 0, 7, 0, 0, 0, 9, 0x50, ACK]);
        }
        packet.resize(20 + header, 0);
        packet.extend(payload);
        let sum = transport_sum(&packet);
        let at = 20 + if protocol == TCP { 16 } else { 6 };
        packet[at..at + 2].copy_from_slice(&sum.to_be_bytes());
        packet
    }

    /// Returns 0 if the transport checksum of `packet` is valid.
    fn transport_sum(packet: &[u8]) -> u16 {
        let pseudo = checksum(&packet[12..20], 0);
        let length = u32::try_from(packet.len() - 20).unwrap();
        checksum(
            &packet[20..],
            u32::from(!pseudo) + u32::from(packet[9]) + length,
        )
    }

    #[test]
    fn corrupt_breaks_the_checksum_and_alter_preserves_it() {
        for (protocol, header) in [(TCP, 20), (UDP, 8)] {
            for payload in [&b"odd"[..], b"even"] {
                let sent = packet(protocol, header, payload);
                assert_eq!(transport_sum(&sent), 0);
                for bit in 0..200 {
                    let mut got = sent.clone();
                    assert!(corrupt(&mut got, bit));
                    assert_ne!(transport_sum(&got), 0);
                    let mut got = sent.clone();
                    assert!(alter(&mut got, bit));
                    assert_eq!(transport_sum(&got), 0, "{payload:?} {bit}");
                    assert_ne!(got[20 + header..], sent[20 + header..]);
                    let header = 20..20 + if protocol == TCP { 16 } else { 6 };
                    assert_eq!(got[header.clone()], sent[header]);
                }
            }
        }
    }

    #[test]
    fn empty_payload_is_not_altered() {
        let mut ack = packet(TCP, 20, b"");
        assert!(!alter(&mut ack, 5));
        let mut udp = packet(UDP, 8, b"");
        assert!(!alter(&mut udp, 5));
    }

    #[test]
    fn forged_resets_are_valid_for_both_ends() {
        let resets = resets(&packet(TCP, 20, b"abc")).unwrap();
        for reset in [&resets.back, &resets.onward] {
            assert_eq!((checksum(&reset[..20], 0), transport_sum(reset)), (0, 0));
        }
        assert_eq!(
            resets.back[12..24],
            [10, 77, 0, 2, 10, 77, 0, 1, 3, 4, 1, 2]
        );
        assert_eq!(
            resets.back[24..28],
            [0, 0, 0, 9],
            "the sequence number that the sender expects"
        );
        assert_eq!(
            resets.onward[12..24],
            [10, 77, 0, 1, 10, 77, 0, 2, 1, 2, 3, 4]
        );
        assert_eq!(
            resets.onward[24..28],
            [0, 0, 0, 7],
            "the sequence number that the receiver expects"
        );
    }

    #[test]
    fn syn_is_refused_and_reset_is_ignored() {
        let mut syn = packet(TCP, 20, b"");
        syn[33] = SYN;
        assert!(opens_connection(&syn) && !opens_connection(&packet(TCP, 20, b"")));
        let refusal = resets(&syn).unwrap().back;
        assert_eq!(refusal[33], RST | ACK);
        assert_eq!(refusal[28..32], [0, 0, 0, 8], "one after the SYN");
        assert_eq!(resets(&refusal), None);
        assert_eq!(resets(&packet(UDP, 8, b"abc")), None);
    }

    #[test]
    fn malformed_packets_never_cause_a_panic() {
        let whole = packet(TCP, 20, b"abc");
        for length in 0..whole.len() {
            for first in [0x45, 0x4f, 0x40, 0x60] {
                let mut bytes = whole[..length].to_vec();
                bytes.iter_mut().take(1).for_each(|byte| *byte = first);
                corrupt(&mut bytes.clone(), 77);
                alter(&mut bytes.clone(), 77);
                let _ = (resets(&bytes), opens_connection(&bytes));
            }
        }
    }
}
