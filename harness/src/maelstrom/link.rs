//! Streams of lines: the TCP link between the hub and an adapter, and the pipes of a node.
//!
//! The *hub* is the harness's end of the network, and an *adapter* wraps one node's program. The
//! adapter sends the hub the node's messages to clients and services. The hub first sends the
//! node's number and the network's settings as JSON. Each of its later lines starts with a *tag*,
//! one byte that says what the line is.

use ordeal_nemesis::Node;
use ordeal_nemesis::network::{CLIENT_ADDRESS, address};
use std::net::Ipv4Addr;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

/// The TCP port of the hub. An adapter receives from node number `n` on the UDP port `PORT + n`.
pub(super) const PORT: u16 = 7000;

/// Returns the address of `node`, or of the hub for `None`, in the /24 network of `member`.
pub(super) fn address_near(member: Ipv4Addr, node: Option<Node>) -> Ipv4Addr {
    let [a, b, c, _] = member.octets();
    let [.., last] = node.map_or(CLIENT_ADDRESS, address).octets();
    Ipv4Addr::new(a, b, c, last)
}

/// The tag of a message from a client.
pub(super) const FROM_CLIENT: u8 = b'c';
/// The tag of a message from a service.
pub(super) const FROM_SERVICE: u8 = b's';
/// The tag of the description of a protocol violation, for which the node is stopped.
pub(super) const VIOLATION: u8 = b'!';

/// The spacing of message ids. The hub uses the multiples of this number, and each
/// adapter adds its node's number, so that no two senders use the same id.
pub(super) const ID_STRIDE: u64 = 100;

/// The length at which a line is cut off.
pub(super) const LINE_BYTES_MAX: usize = 64 << 20;

/// A reader of lines.
pub(super) struct Lines {
    reader: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    /// The part of the next line that has been read.
    line: Vec<u8>,
}

impl Lines {
    pub(super) fn new(reader: Box<dyn AsyncRead + Send + Unpin>) -> Self {
        Lines {
            reader: BufReader::with_capacity(1 << 16, reader),
            line: Vec::new(),
        }
    }

    /// Returns the next line without its newline, or `None` at the end. It is cancellation safe.
    pub(super) async fn next(&mut self) -> Option<Vec<u8>> {
        // A cancelled call leaves its bytes in `self.line`, where the next call continues.
        let mut limited = (&mut self.reader).take((LINE_BYTES_MAX - self.line.len()) as u64);
        limited.read_until(b'\n', &mut self.line).await.ok()?;
        let mut line = std::mem::take(&mut self.line);
        if line.is_empty() {
            return None;
        }
        line.pop_if(|last| *last == b'\n');
        Some(line)
    }
}

/// A writer of lines that never blocks. Lines are dropped once the stream is closed.
#[derive(Clone)]
pub(super) struct Outbox(UnboundedSender<Vec<u8>>);

impl Outbox {
    pub(super) fn new(mut writer: Box<dyn AsyncWrite + Send + Unpin>) -> Self {
        let (sender, mut receiver) = unbounded_channel::<Vec<u8>>();
        tokio::spawn(async move {
            while let Some(line) = receiver.recv().await {
                let written = writer.write_all(&line).await;
                if written.is_err() {
                    break;
                }
            }
        });
        Outbox(sender)
    }

    pub(super) fn send(&self, mut line: Vec<u8>) {
        line.push(b'\n');
        drop(self.0.send(line));
    }

    pub(super) fn send_tagged(&self, tag: u8, text: &str) {
        self.send([&[tag], text.as_bytes()].concat());
    }

    /// Returns true if `other` writes to the same stream.
    pub(super) fn is(&self, other: &Outbox) -> bool {
        self.0.same_channel(&other.0)
    }
}

/// Returns the first 300 characters of `line`, for an error message.
pub(super) fn excerpt(line: &str) -> String {
    match line.char_indices().nth(300) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}
