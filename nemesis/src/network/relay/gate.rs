//! A TCP socket of the relay, at which the kernel drops packets during a partition.
//!
//! The sender gets no acknowledgments, so it retransmits, backs off and times out as on a real
//! network. Merely not reading would answer its keepalives, and accept its new connections.

use std::{
    io,
    os::fd::{AsFd, OwnedFd},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use rustix::net::sockopt;

use crate::{network::switch::Matrix, node::Edge, sync::lock, sys};

/// The idle time after which a healed connection checks whether its peer has given up meanwhile.
const KEEPALIVE: Duration = Duration::from_secs(1);

/// Switches the dropping on and off for one socket. The gate is *closed* while it drops packets.
pub(super) struct Gate {
    /// A second descriptor of the socket.
    pub(super) socket: OwnedFd,
    /// The edges on which a partition closes the gate.
    edges: Vec<Edge>,
    /// The drop counters of the partitions that keep the gate closed, and the kernel's drop count
    /// for the socket when they were last updated.
    counters: Mutex<(Vec<Arc<AtomicU64>>, u32)>,
}

impl Gate {
    /// Creates an open gate.
    pub(super) fn new(socket: impl AsFd, edges: &[Edge]) -> io::Result<Self> {
        // An accepted socket inherits the state of its listener.
        sys::drop_packets(&socket, false)?;
        Ok(Self {
            socket: socket.as_fd().try_clone_to_owned()?,
            edges: edges.into(),
            counters: Mutex::default(),
        })
    }

    /// Counts the packets that were dropped since the last call, and closes or opens the gate.
    pub(super) fn apply(&self, matrix: &Matrix) -> io::Result<()> {
        // `cuts` has a drop counter for each partition of an edge. The first blocked edge gets the
        // counts.
        let mut cuts = self.edges.iter().map(|edge| &matrix.on(*edge).cuts[..]);
        let blocking = cuts.find(|counters| !counters.is_empty());
        self.close_for(blocking.unwrap_or_default())
    }

    /// Closes the gate for the partitions with the counters `cuts`, or opens it if there are none.
    fn close_for(&self, cuts: &[Arc<AtomicU64>]) -> io::Result<()> {
        let socket = &self.socket;
        let (counters, counted) = &mut *lock(&self.counters);
        let was_closed = !counters.is_empty();
        let is_closed = !cuts.is_empty();
        // Credit the new drops to the partitions that were active since the last call.
        if was_closed || is_closed {
            let total = sys::dropped_packets(socket);
            for counter in std::mem::replace(counters, cuts.to_vec()) {
                counter.fetch_add(total.wrapping_sub(*counted).into(), Relaxed);
            }
            *counted = total;
        }
        if was_closed != is_closed {
            sys::drop_packets(socket, is_closed)?;
            sockopt::set_tcp_keepidle(socket, KEEPALIVE)?;
            sockopt::set_socket_keepalive(socket, !is_closed)?;
        }
        Ok(())
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        // Add the last drops to the partitions' counters. A failure to open the gate is harmless,
        // because the socket is no longer used.
        let _ = self.close_for(&[]);
    }
}
