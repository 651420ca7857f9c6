//! The forwarding thread's work for the gates, which hold an edge's messages until their release.
//!
//! The gate table does no I/O. It puts the packets that it wants to send, such as released data and
//! acknowledgments, into an outbox, which the functions here empty.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use super::Carrier;
use crate::{
    network::{
        switch::{gate_table::Outgoing, matrix::Matrix},
        veth::endpoint_index,
    },
    node::Edge,
    sync::lock,
};

/// The interval at which released data is repeated until it is acknowledged.
const RESEND_INTERVAL: Duration = Duration::from_millis(200);

impl Carrier {
    /// Offers `packet` to the gates, and returns true if one takes it. Also sends the outbox, so
    /// that packets which were released earlier are not overtaken by `packet`.
    pub(super) fn is_gated(&mut self, matrix: &Matrix, edge: Edge, packet: &[u8]) -> bool {
        let mut gates = lock(&self.shared.gates);
        let is_withheld = gates.withholds(edge, packet);
        let outbox = std::mem::take(&mut gates.outbox);
        drop(gates);
        self.send_for_gates(matrix, outbox);
        is_withheld
    }

    /// Sends the packets that other threads have released, and those that are due again.
    pub(super) fn serve_gates(&mut self) {
        let shared = Arc::clone(&self.shared);
        let mut gates = lock(&shared.gates);
        if self.resend_at.is_some_and(|time| time <= Instant::now()) {
            self.resend_at = None;
            gates.resend();
        }
        if gates.has_streams() {
            self.resend_at
                .get_or_insert_with(|| Instant::now() + RESEND_INTERVAL);
        }
        let outbox = std::mem::take(&mut gates.outbox);
        drop(gates);
        if !outbox.is_empty() {
            self.send_for_gates(&lock(&shared.matrix), outbox);
        }
    }

    /// Sends the packets of `outbox`. They are subject to the partitions and packet faults in
    /// `matrix`, unless they are marked `must_arrive`.
    fn send_for_gates(&mut self, matrix: &Matrix, outbox: Vec<Outgoing>) {
        for packet in outbox {
            let from = usize::from(endpoint_index(packet.edge.from));
            let to = usize::from(endpoint_index(packet.edge.to));
            if packet.must_arrive {
                self.deliver(to, &packet.bytes);
            } else if self.passes(matrix, from, to) {
                self.carry_shaped(matrix, from, to, &packet.bytes);
            }
        }
    }
}
