//! Measures the throughput of three nodes on loopback, for `.ci/speed`.
//!
//! Clients are spread over all nodes, starting with the leader. They run on one thread, each with
//! one connection and one request in flight. Puts write 100 bytes to one of 1,000 keys, and gets
//! are linearizable.

#![allow(clippy::unwrap_used, reason = "benchmarks panic on unexpected errors")]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "benchmarks measure time and start processes"
)]

#[allow(dead_code, reason = "the cluster tests use the rest of this module")]
#[path = "../tests/node/cluster/process.rs"]
mod process;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

const KEYS: usize = 1000;
const VALUE_BYTES: usize = 100;

#[derive(Clone, Copy, Debug)]
enum Operation {
    Put,
    Get,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let cluster = process::Cluster::start(3, &["--profile", "etcd"]);
    let leader = cluster.elected_leader() - 1;
    let address = |client: usize| cluster.nodes[(leader + client) % 3].client;
    // Write every key once, so that every read returns a value.
    let mut connection = Connection::open(address(0)).await;
    for key in 0..KEYS {
        connection.call(Operation::Put, key).await;
    }
    println!("| operation | clients | metric | value |\n|---|---:|---|---:|");
    for operation in [Operation::Put, Operation::Get] {
        for clients in [1, 16, 64] {
            let end = Instant::now() + Duration::from_secs(1);
            let tasks = (0..clients).map(|client| run(address(client), operation, client, end));
            let count: u64 = JoinSet::from_iter(tasks).join_all().await.iter().sum();
            println!("| {operation:?} | {clients} | per second | {count} |");
        }
    }
}

/// Sends requests until `end`, and returns their number.
async fn run(address: SocketAddr, operation: Operation, client: usize, end: Instant) -> u64 {
    let mut connection = Connection::open(address).await;
    // Prime offsets and strides keep the clients from accessing the same keys in lockstep.
    let (mut key, mut count) = (client * 61, 0);
    while Instant::now() < end {
        key = (key + 7) % KEYS;
        connection.call(operation, key).await;
        count += 1;
    }
    count
}

/// A persistent HTTP/1.1 connection to a node.
struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl Connection {
    async fn open(address: SocketAddr) -> Self {
        let (stream, buffer) = (TcpStream::connect(address).await.unwrap(), Vec::new());
        stream.set_nodelay(true).unwrap();
        Self { stream, buffer }
    }

    /// Sends one request and waits for the response. Panics if the request fails.
    async fn call(&mut self, operation: Operation, key: usize) {
        let value = "v".repeat(VALUE_BYTES);
        let (path, fields, expected) = match operation {
            Operation::Put => ("put", format!(r#","value":"{value}""#), r#""index":"#),
            Operation::Get => ("get", String::new(), &*value),
        };
        let body = format!(r#"{{"key":"key-{key:04}"{fields}}}"#);
        let length = body.len();
        let request = format!(
            "POST /v1/kv/{path} HTTP/1.1\r\nhost: bench\r\ncontent-type: application/json\r\n\
             content-length: {length}\r\n\r\n{body}"
        );
        self.stream.write_all(request.as_bytes()).await.unwrap();
        let body = self.read_response().await;
        let is_valid = find(&body, expected.as_bytes()).is_some();
        assert!(is_valid, "{}", String::from_utf8_lossy(&body));
    }

    /// Reads a response and returns its body. Panics unless the status is 200.
    async fn read_response(&mut self) -> Vec<u8> {
        self.buffer.clear();
        loop {
            let read = self.stream.read_buf(&mut self.buffer).await.unwrap();
            assert!(read > 0, "the connection was closed");
            let Some(head) = find(&self.buffer, b"\r\n\r\n") else {
                continue;
            };
            let text = std::str::from_utf8(&self.buffer[..head]).unwrap();
            assert!(text.starts_with("HTTP/1.1 200 "), "{text}");
            let length = text
                .lines()
                .find_map(content_length)
                .expect("the response should have a Content-Length header");
            let body = head + 4;
            while self.buffer.len() < body + length {
                let read = self.stream.read_buf(&mut self.buffer).await.unwrap();
                assert!(read > 0, "the connection was closed");
            }
            return self.buffer[body..].to_vec();
        }
    }
}

fn content_length(line: &str) -> Option<usize> {
    let (name, value) = line.split_once(": ")?;
    name.eq_ignore_ascii_case("content-length")
        .then(|| value.parse().unwrap())
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes
        .windows(needle.len())
        .position(|window| window == needle)
}
