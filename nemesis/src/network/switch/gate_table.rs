//! The state of the switch's gates.
//!
//! A closed *gate* holds the messages on an *edge*, one direction between two endpoints, until they
//! are released or discarded. A *message* is a datagram, or the data of one TCP write. The gate
//! acknowledges held TCP data in the receiver's place, so that the sender does not time out, and
//! must then retransmit that data itself. A [`HeldStream`] tracks this for one connection.
//!
//! This module does no I/O: the forwarding thread sends the packets in the outbox.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{
    held_stream::HeldStream,
    packet::{ACK, Ends, FIN, RST, SYN, TcpHeader},
};
use crate::node::Edge;

/// The most datagrams that one edge holds. Further ones are lost, as in a full queue.
const DATAGRAMS_MAX: usize = 10_000;

/// A packet that the gates send.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) edge: Edge,
    pub(super) bytes: Vec<u8>,
    /// Whether the packet bypasses all faults. This is set for the resets that follow discarded
    /// data, because a connection that lost both its data and its reset would hang.
    pub(super) must_arrive: bool,
}

/// The closed edges, and the messages that they hold. The methods without a description are those
/// of [`Gates`](crate::network::gates::Gates).
#[derive(Debug, Default)]
pub(super) struct GateTable {
    /// The edges that each fault has closed, by the fault's id.
    closed_by_fault: BTreeMap<u32, BTreeSet<Edge>>,
    /// The held TCP data, by edge and by the connection's addresses and ports.
    streams: BTreeMap<(Edge, Ends), HeldStream>,
    /// The held packets other than TCP of each edge, each with its arrival number.
    datagrams: BTreeMap<Edge, VecDeque<(u64, Vec<u8>)>>,
    /// The number of messages that each edge has ever held.
    arrived: BTreeMap<Edge, usize>,
    /// The arrival number, or *order*, of the latest packet. Messages are released in this order.
    last_order: u64,
    pub(super) outbox: Vec<Outgoing>,
}

impl GateTable {
    pub(super) fn close(&mut self, id: u32, edges: &BTreeSet<Edge>) {
        self.closed_by_fault.insert(id, edges.clone());
    }

    pub(super) fn open(&mut self, id: u32) {
        for edge in self.closed_by_fault.remove(&id).unwrap_or_default() {
            if !self.is_closed(edge) {
                self.release(edge, usize::MAX);
            }
        }
    }

    pub(super) fn is_closed(&self, edge: Edge) -> bool {
        self.closed_by_fault
            .values()
            .any(|edges| edges.contains(&edge))
    }

    pub(super) fn arrived(&self, edge: Edge) -> usize {
        self.arrived.get(&edge).copied().unwrap_or(0)
    }

    pub(super) fn waiting(&self, edge: Edge) -> usize {
        let streams = self.streams.iter().filter(|((of, _), _)| *of == edge);
        let in_streams: usize = streams.map(|(_, stream)| stream.waiting_messages()).sum();
        in_streams + self.datagrams.get(&edge).map_or(0, VecDeque::len)
    }

    pub(super) fn release(&mut self, edge: Edge, limit: usize) -> usize {
        let mut count = 0;
        while count < limit
            && let Some(packets) = self.take_oldest(edge)
        {
            self.send(edge, packets);
            count += 1;
        }
        count
    }

    /// Releases the oldest message of `edge`, and returns its packets.
    fn take_oldest(&mut self, edge: Edge) -> Option<Vec<Vec<u8>>> {
        let streams = self.streams.iter_mut().filter(|((of, _), _)| *of == edge);
        let oldest_stream = streams
            .filter_map(|(_, stream)| Some((stream.oldest()?, stream)))
            .min_by_key(|(order, _)| *order);
        let stream_order = oldest_stream.as_ref().map_or(u64::MAX, |(order, _)| *order);
        let datagrams = self.datagrams.entry(edge).or_default();
        match datagrams.pop_front_if(|(order, _)| *order < stream_order) {
            Some((_, datagram)) => Some(vec![datagram]),
            None => oldest_stream.map(|(_, stream)| stream.release_message()),
        }
    }

    pub(super) fn discard(&mut self, edge: Edge) -> usize {
        let count = self.waiting(edge);
        self.datagrams.remove(&edge);
        // TCP cannot skip data, so each connection that loses some is reset at both ends.
        let losing = self.streams.extract_if(.., |(of, _), stream| {
            *of == edge && stream.oldest().is_some()
        });
        for ((_, ends), stream) in Vec::from_iter(losing) {
            self.streams.remove(&(edge.reversed(), ends.reversed()));
            let onward = stream.receiver_resets().map(|bytes| (edge, bytes));
            let resets = onward
                .into_iter()
                .chain([(edge.reversed(), stream.sender_reset())]);
            self.outbox.extend(resets.map(|(edge, bytes)| Outgoing {
                edge,
                bytes,
                must_arrive: true,
            }));
        }
        count
    }

    /// Returns true if [`GateTable::resend`] may have something to do.
    pub(super) fn has_streams(&self) -> bool {
        !self.streams.is_empty()
    }

    /// Sends all released data again that has not been acknowledged.
    pub(super) fn resend(&mut self) {
        let streams = self.streams.iter();
        let owed =
            streams.map(|((edge, _), stream)| (*edge, Vec::from_iter(stream.unacknowledged())));
        for (edge, packets) in Vec::from_iter(owed) {
            self.send(edge, packets);
        }
    }

    fn send(&mut self, edge: Edge, packets: impl IntoIterator<Item = Vec<u8>>) {
        self.outbox
            .extend(packets.into_iter().map(|bytes| Outgoing {
                edge,
                bytes,
                must_arrive: false,
            }));
    }

    /// Examines a packet that is about to cross `edge`. Returns true if it goes no further.
    pub(super) fn withholds(&mut self, edge: Edge, packet: &[u8]) -> bool {
        if self.closed_by_fault.is_empty() && self.streams.is_empty() {
            return false;
        }
        self.last_order += 1;
        if let Some((header, payload)) = TcpHeader::of(packet) {
            self.update_opposite_stream(edge.reversed(), header);
            return self.withholds_segment(edge, header, payload)
                || self.replaces_segment(edge, header, payload);
        }
        if !self.is_closed(edge) {
            return false;
        }
        let datagrams = self.datagrams.entry(edge).or_default();
        if datagrams.len() < DATAGRAMS_MAX {
            datagrams.push_back((self.last_order, packet.to_vec()));
        }
        *self.arrived.entry(edge).or_default() += 1;
        true
    }

    /// Processes `header` as an acknowledgment for the held stream on `edge`, if there is one. The
    /// header comes from that stream's receiver, so it travels opposite to `edge`.
    fn update_opposite_stream(&mut self, edge: Edge, header: TcpHeader) {
        let key = (edge, header.ends.reversed());
        let Some(stream) = self.streams.get_mut(&key) else {
            return;
        };
        // The receiver is gone, or a new connection has the same ports.
        if header.has(RST) || !header.has(ACK) {
            self.streams.remove(&key);
            return;
        }
        let is_first_answer = stream.note_receiver(header);
        if stream.is_empty() {
            // The receiver has all data, so a reset that waited for that can now follow.
            let reset = stream.late_reset();
            self.streams.remove(&key);
            self.send(edge, reset);
        } else if is_first_answer && stream.oldest().is_some() {
            // No earlier data is missing, so the gate can now acknowledge what it holds.
            let acknowledgment = stream.acknowledgment();
            self.send(edge.reversed(), acknowledgment);
        }
    }

    /// Keeps the open direction of a connection flowing while a gate holds the opposite one. A
    /// segment's acknowledgment number may lag so far behind the gate's that its receiver would
    /// ignore the segment. If so, this sends a copy with the gate's number, and returns true.
    fn replaces_segment(&mut self, edge: Edge, header: TcpHeader, payload: &[u8]) -> bool {
        let opposite = self.streams.get(&(edge.reversed(), header.ends.reversed()));
        let Some(updated) = opposite.and_then(|stream| stream.updated(header)) else {
            return false;
        };
        if payload.is_empty() || header.has(SYN) {
            return false;
        }
        self.send(edge, [updated.packet(payload)]);
        true
    }

    /// Adds a TCP segment to its held stream, if it has or needs one. Returns true if the segment
    /// must not be forwarded.
    fn withholds_segment(&mut self, edge: Edge, header: TcpHeader, payload: &[u8]) -> bool {
        let key = (edge, header.ends);
        let is_closed = self.is_closed(edge);

        // A SYN starts a new connection, so any old stream is obsolete. A reset normally waits for
        // the held data, but not if the gate has yet to acknowledge any of it to the sender.
        let is_abandoned =
            header.has(RST) && self.streams.get(&key).is_some_and(HeldStream::may_have_gap);
        if header.has(SYN) || is_abandoned {
            self.streams.remove(&key);
            return false;
        }

        // Connections open and close freely, unless that would overtake data.
        let starts_stream = is_closed && !payload.is_empty() && !header.has(RST);
        if !starts_stream && !self.streams.contains_key(&key) {
            return false;
        }

        let stream = self.streams.entry(key).or_insert(HeldStream::new(header));
        let ends_message = stream.push(header, payload, self.last_order);
        // The stream has recorded the reset, which is sent once the receiver has all data.
        if header.has(RST) {
            return true;
        }

        let is_bare = payload.is_empty() && !header.has(FIN);
        let holds_data = stream.waiting_messages() > 0 || !payload.is_empty();
        // A pure acknowledgment is forwarded. If it is a keep-alive probe, the gate answers it.
        if is_bare {
            if stream.is_keep_alive(header) {
                let acknowledgment = stream.acknowledgment();
                self.send(edge.reversed(), acknowledgment);
            }
            return false;
        }

        if !is_closed || !holds_data {
            // The packet itself is forwarded, and the stream keeps a copy.
            stream.release_message();
            return false;
        }

        // Hold the data, and acknowledge it in the receiver's place so that the sender does not
        // time out.
        let acknowledgment = stream.acknowledgment();
        // The receiver still gets the segment's header, which acknowledges its own data. If the
        // gate cannot acknowledge yet, a probe makes the receiver report what it has received.
        let mut onward = vec![stream.bare_header()];
        onward.extend(acknowledgment.is_none().then(|| stream.probe()));
        self.send(edge.reversed(), acknowledgment);
        self.send(edge, onward);
        *self.arrived.entry(edge).or_default() += usize::from(ends_message);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{network::tap::PSH, node::Node};

    const ENDS: Ends = Ends([10, 77, 0, 1, 10, 77, 0, 2, 0, 1, 0, 2]);

    fn edge() -> Edge {
        Edge::new(Node(1), Node(2))
    }

    fn header(ends: Ends, sequence: u32, acknowledged: u32, flags: u8) -> TcpHeader {
        TcpHeader {
            ends,
            sequence,
            acknowledged,
            flags,
            window: 100,
        }
    }

    /// Returns gates that have acknowledged `length` bytes from position 0 on.
    fn holding(length: usize) -> GateTable {
        let mut gates = GateTable::default();
        gates.close(1, &[edge()].into());
        gates.withholds(
            edge(),
            &header(ENDS, 0, 7, ACK | PSH).packet(&vec![0; length]),
        );
        gates.withholds(
            edge().reversed(),
            &header(ENDS.reversed(), 7, 0, ACK).packet(&[]),
        );
        gates.outbox.clear();
        gates
    }

    fn sent(gates: &GateTable) -> Vec<&[u8]> {
        Vec::from_iter(gates.outbox.iter().map(|sent| &*sent.bytes))
    }

    #[test]
    fn only_a_keep_alive_probe_is_answered() {
        let mut gates = holding(3);
        gates.withholds(edge(), &header(ENDS, 3, 7, ACK).packet(&[]));
        assert!(gates.outbox.is_empty());

        gates.withholds(edge(), &header(ENDS, 2, 7, ACK).packet(&[]));
        assert_eq!(
            sent(&gates),
            [header(ENDS.reversed(), 7, 3, ACK).packet(&[])]
        );
    }

    #[test]
    fn open_direction_never_acknowledges_more_than_a_window_behind() {
        let data = |acknowledged| header(ENDS.reversed(), 7, acknowledged, ACK).packet(b"abc");
        assert!(!holding(100).withholds(edge().reversed(), &data(0)));

        let mut gates = holding(101);
        assert!(gates.withholds(edge().reversed(), &data(0)));
        assert_eq!(sent(&gates), [data(101)]);
    }

    #[test]
    fn reset_waits_only_behind_data_that_can_be_delivered() {
        let (edge, ends) = (edge(), ENDS);
        for (receiver_position, is_held) in [(u32::MAX, true), (u32::MAX - 5, false)] {
            let mut gates = GateTable::default();
            gates.close(1, &[edge].into());
            assert!(gates.withholds(edge, &header(ends, u32::MAX, 7, ACK | PSH).packet(b"abc")));
            let answer = header(ends.reversed(), 7, receiver_position, ACK);
            assert!(!gates.withholds(edge.reversed(), &answer.packet(&[])));
            let has_acknowledged = gates.outbox.iter().any(|sent| sent.edge != edge);
            assert_eq!(has_acknowledged, is_held);
            assert_eq!(
                gates.withholds(edge, &header(ends, 2, 0, RST).packet(&[])),
                is_held
            );
            assert_eq!(gates.has_streams(), is_held);
        }
    }
}
