//! A minimal gRPC client for etcd's `Put` and `Range`, over HTTP/2 (RFC 9113) with one stream at a
//! time.
//!
//! The first request adds its headers to the server's HPACK table (RFC 7541). Later requests refer
//! to them in six bytes, as etcd's own client does. Only the DATA frames of a response are read. A
//! failed request has none, so response headers need not be decoded.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::Operation;
use crate::http::contains;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GO_AWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// The connection's flow-control window. It exceeds the traffic of a run, so it is set only once.
const WINDOW_BYTES: u32 = 1 << 30;

/// A persistent gRPC connection to etcd.
pub(crate) struct Connection {
    stream: TcpStream,
    operation: Operation,
    next_id: u32,
    incoming: Vec<u8>,
    consumed: usize,
    outgoing: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(stream: TcpStream, operation: Operation) -> Self {
        let mut outgoing = PREFACE.to_vec();
        frame(&mut outgoing, SETTINGS, 0, 0, &[]);
        frame(
            &mut outgoing,
            WINDOW_UPDATE,
            0,
            0,
            &WINDOW_BYTES.to_be_bytes(),
        );
        let (incoming, consumed, next_id) = (Vec::new(), 0, 1);
        let mut connection = Self {
            stream,
            operation,
            next_id,
            incoming,
            consumed,
            outgoing,
        };
        connection.send().await;
        connection
    }

    async fn send(&mut self) {
        self.stream.write_all(&self.outgoing).await.unwrap();
        self.outgoing.clear();
    }

    pub(crate) async fn call(&mut self, key: &str, value: &str) {
        let id = self.next_id;
        self.next_id += 2;
        let head = match id {
            1 => self.first_headers(),
            // POST, http, and the four headers that the first request added to the HPACK table.
            _ => vec![0x83, 0x86, 0xc1, 0xc0, 0xbf, 0xbe],
        };
        frame(&mut self.outgoing, HEADERS, END_HEADERS, id, &head);
        let message = self.message(key, value);
        let mut body = vec![0];
        body.extend_from_slice(&u32::try_from(message.len()).unwrap().to_be_bytes());
        body.extend_from_slice(&message);
        frame(&mut self.outgoing, DATA, END_STREAM, id, &body);
        self.send().await;
        let response = self.read_response(id).await;
        let is_valid = match self.operation {
            Operation::Put => response.len() > 5,
            Operation::Get => contains(&response, value.as_bytes()),
        };
        assert!(is_valid, "{response:?}");
    }

    /// Encodes the first request's headers as four literals that the server indexes. Afterward,
    /// `te` has index 62 and the path has index 65.
    fn first_headers(&self) -> Vec<u8> {
        let path = match self.operation {
            Operation::Put => "/etcdserverpb.KV/Put",
            Operation::Get => "/etcdserverpb.KV/Range",
        };
        let mut head = vec![0x83, 0x86];
        let mut literal = |name: &[u8], value: &str| {
            head.extend_from_slice(name);
            head.push(u8::try_from(value.len()).unwrap());
            head.extend_from_slice(value.as_bytes());
        };
        literal(&[0x44], path);
        literal(&[0x41], "bench");
        literal(&[0x5f], "application/grpc");
        literal(b"\x40\x02te", "trailers");
        head
    }

    /// Encodes a `PutRequest` or `RangeRequest`. The key is field 1, and a put's value is field 2.
    fn message(&self, key: &str, value: &str) -> Vec<u8> {
        let mut message = Vec::new();
        let mut field = |tag: u8, bytes: &[u8]| {
            message.extend([tag << 3 | 2, u8::try_from(bytes.len()).unwrap()]);
            message.extend_from_slice(bytes);
        };
        field(1, key.as_bytes());
        if self.operation == Operation::Put {
            field(2, value.as_bytes());
        }
        message
    }

    /// Reads frames until stream `id` ends, and returns that stream's data.
    async fn read_response(&mut self, id: u32) -> Vec<u8> {
        let mut data = Vec::new();
        loop {
            let (kind, flags, stream, length) = self.next_frame().await;
            let payload = &self.incoming[self.consumed - length..self.consumed];
            match kind {
                DATA if stream == id => data.extend_from_slice(payload),
                SETTINGS if flags & ACK == 0 => frame(&mut self.outgoing, SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => {
                    let payload = payload.to_vec();
                    frame(&mut self.outgoing, PING, ACK, 0, &payload);
                }
                RST_STREAM | GO_AWAY => panic!("etcd reset the stream or connection: {payload:?}"),
                _ => {}
            }
            if !self.outgoing.is_empty() {
                self.send().await;
            }
            if stream == id && matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                assert!(!data.is_empty(), "etcd rejected the request");
                return data;
            }
        }
    }

    /// Reads the next frame and returns its type, flags, stream ID and payload length. The payload
    /// ends at offset `consumed` of `incoming`.
    async fn next_frame(&mut self) -> (u8, u8, u32, usize) {
        const HEAD: usize = 9;
        loop {
            let rest = &self.incoming[self.consumed..];
            if let Some(head) = rest.first_chunk::<HEAD>() {
                let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
                let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
                let (kind, flags) = (head[3], head[4]);
                if rest.len() >= HEAD + length {
                    self.consumed += HEAD + length;
                    return (kind, flags, stream, length);
                }
            }
            self.incoming.drain(..self.consumed);
            self.consumed = 0;
            let read = self.stream.read_buf(&mut self.incoming).await.unwrap();
            assert!(read > 0, "etcd closed the connection");
        }
    }
}

fn frame(bytes: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    bytes.extend_from_slice(&length[1..]);
    bytes.extend([kind, flags]);
    bytes.extend_from_slice(&stream.to_be_bytes());
    bytes.extend_from_slice(payload);
}
