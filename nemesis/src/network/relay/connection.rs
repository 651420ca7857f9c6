//! Forwards one TCP connection in both directions, under the faults of its edges.
//!
//! ```text
//!  sender ─▶ read ─▶ taps ─▶ reset? rate, delay ─▶ queue ─▶ partition? ─▶ write ─▶ receiver
//! ```
//!
//! An *edge* is one direction between two endpoints, and a *tap* is an observer that may withhold
//! data. Faults treat the data of one read, a *piece*, as one packet. The end of the stream and a
//! reset are pieces too. A partition holds all pieces back until it is healed.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::{Duration, Instant},
};

use rustix::net::{SendFlags, Shutdown, send, shutdown};
use tokio::{
    io::{AsyncReadExt as _, Interest},
    net::{TcpStream, tcp::ReadHalf},
    sync::{Semaphore, mpsc, watch},
    time::timeout_at,
};

use crate::{
    network::switch::{Matrix, Stop},
    node::Edge,
};

/// The bytes that may wait in one direction, like a TCP window.
const WINDOW: usize = 1 << 20;
/// The size of one read under a packet fault. It is small, so that connections that share a rate
/// limit take turns.
const SHAPED_READ: usize = 4096;
/// How long before a rate-limited link becomes free the next read starts. Timers are coarse, so
/// starting exactly on time would leave the link idle.
const READ_AHEAD: Duration = Duration::from_millis(3);

/// The result of one read.
enum Piece {
    /// At least one byte.
    Data(Box<[u8]>),
    /// The orderly end of the stream.
    End,
    Reset,
}

impl Piece {
    fn size(&self) -> usize {
        match self {
            Self::Data(bytes) => bytes.len(),
            Self::End | Self::Reset => 0,
        }
    }
}

/// The reason why a connection is over.
pub(super) enum Closed {
    /// Both streams have ended normally.
    InOrder,
    Reset,
}

/// What the two directions of a connection share.
pub(super) struct Connection {
    /// The active faults of each edge. Subscribers are woken whenever they change.
    pub(super) matrix: watch::Sender<Matrix>,
    /// For each of the two sockets, whether a write to it has failed. The failed write consumes the
    /// socket's error, so a later read reports a normal end, which must be treated as a reset.
    pub(super) is_broken: [AtomicBool; 2],
    /// Whether the end of one stream has been delivered.
    pub(super) is_half_closed: AtomicBool,
}

impl Connection {
    /// Forwards the direction `edge`, from the first of `ports` to the second, until the connection
    /// is over. One loop reads pieces and queues them, while another delivers them when they are
    /// due.
    pub(super) async fn forward(
        &self,
        edge: Edge,
        ports: [u16; 2],
        mut from: ReadHalf<'_>,
        to: &TcpStream,
    ) -> Result<((), ()), Closed> {
        let window = Semaphore::new(WINDOW);
        let (queue, mut queued) = mpsc::unbounded_channel();

        let receive = async {
            let mut changes = self.matrix.subscribe();
            let mut has_read_all = false;
            for number in (0..=u32::MAX).cycle() {
                let piece = self.read(edge, &mut from, has_read_all).await;
                let size = piece.size();
                let is_reset = matches!(piece, Piece::Reset);
                has_read_all = size == 0;

                // The piece has passed the rate limits at `departure`, which paces the next read.
                // After the delays, it reaches the receiver at `arrival`.
                let [departure, arrival] = loop {
                    let passage = changes.borrow().cross(edge, ports, Some(number), size);
                    match passage {
                        Ok(times) => break times,
                        Err(Stop::Lost) => return Err(Closed::Reset),
                        // Like a retransmission, the piece is offered again.
                        Err(Stop::Withheld) => {
                            let _ = changes.changed().await;
                        }
                    }
                };

                // A piece that is already due bypasses an empty queue, unless a partition (a cut)
                // blocks the edge.
                let can_skip_queue =
                    window.available_permits() == WINDOW && arrival <= Instant::now();
                if can_skip_queue && changes.borrow().on(edge).cuts.is_empty() {
                    self.deliver(edge, piece, to).await?;
                    continue;
                }

                // Waiting for space in the window slows the sender down. The extra byte makes an
                // empty piece occupy the window too, so that no later piece bypasses it.
                let window_share =
                    window.acquire_many(u32::try_from(size + 1).expect("reads are short"));
                let _ = queue.send((arrival, piece, window_share.await));
                if is_reset {
                    break;
                }
                self.wait(edge, departure - READ_AHEAD).await;
            }
            Ok(())
        };

        let deliver = async {
            let mut changes = self.matrix.subscribe();
            while let Some((arrival, piece, _window_share)) = queued.recv().await {
                self.wait(edge, arrival).await;
                // A partition also stops what is still on its way.
                drop(changes.wait_for(|matrix| matrix.on(edge).passes()).await);
                self.deliver(edge, piece, to).await?;
            }
            Ok(())
        };

        tokio::try_join!(receive, deliver)
    }

    /// Returns the flag of the socket from which the direction `edge` reads.
    fn is_broken(&self, edge: Edge) -> &AtomicBool {
        // The two directions have their endpoints in opposite order, so each gets its own flag.
        let [descending, ascending] = &self.is_broken;
        if edge.from < edge.to {
            ascending
        } else {
            descending
        }
    }

    /// Waits until `time`, unless the packet faults of `edge` are healed earlier.
    async fn wait(&self, edge: Edge, time: Instant) {
        if time > Instant::now() {
            let mut changes = self.matrix.subscribe();
            let healed = changes.wait_for(|matrix| matrix.on(edge).links.is_empty());
            drop(timeout_at(time.into(), healed).await);
        }
    }

    /// Waits for the next piece. `has_read_all` means that the stream has ended, so that only a
    /// reset can follow.
    async fn read(&self, edge: Edge, from: &mut ReadHalf<'_>, has_read_all: bool) -> Piece {
        if has_read_all {
            drop(from.ready(Interest::ERROR).await);
            return Piece::Reset;
        }
        if from.readable().await.is_err() {
            return Piece::Reset;
        }
        let is_shaped = !self.matrix.borrow().on(edge).links.is_empty();
        let mut bytes = Vec::with_capacity(if is_shaped { SHAPED_READ } else { 1 << 16 });
        match from.read_buf(&mut bytes).await {
            Ok(0) if !self.is_broken(edge).load(Relaxed) => Piece::End,
            Ok(0) | Err(_) => Piece::Reset,
            Ok(_) => Piece::Data(bytes.into()),
        }
    }

    /// Writes `piece` to the socket `to`. An error means that the connection is over.
    async fn deliver(&self, edge: Edge, piece: Piece, to: &TcpStream) -> Result<(), Closed> {
        let bytes = match piece {
            Piece::Data(bytes) => bytes,
            Piece::Reset => return Err(Closed::Reset),
            Piece::End => {
                // If the connection has failed, the other direction reads that.
                let _ = shutdown(to, Shutdown::Write);
                if self.is_half_closed.swap(true, Relaxed) {
                    return Err(Closed::InOrder);
                }
                return Ok(());
            }
        };
        let mut rest: &[u8] = &bytes;
        while !rest.is_empty() {
            let write = || Ok(send(to, rest, SendFlags::NOSIGNAL)?);
            let sent = to.async_io(Interest::WRITABLE, write).await;
            // A failed write discards the piece, and only marks the socket as broken. The other
            // direction may still have data to read from that socket, and reports the reset
            // afterward. If that direction has already ended, the reset is reported here.
            self.is_broken(edge.reversed())
                .fetch_or(sent.is_err(), Relaxed);
            if sent.is_err() && self.is_half_closed.load(Relaxed) {
                return Err(Closed::Reset);
            }
            rest = &rest[sent.unwrap_or(rest.len())..];
        }
        Ok(())
    }
}
