//! A minimal HTTP/1.1 client: one request at a time, and responses must have a `Content-Length`.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::Operation;

/// A persistent connection to the bundled node's JSON API.
pub(crate) struct Connection {
    stream: TcpStream,

    operation: Operation,
    buffer: Vec<u8>,
}

impl Connection {
    pub(crate) fn new(stream: TcpStream, operation: Operation) -> Self {
        Self {
            stream,
            operation,
            buffer: Vec::new(),
        }
    }

    pub(crate) async fn call(&mut self, key: &str, value: &str) {
        let (path, fields, expected) = match self.operation {
            Operation::Put => ("put", format!(r#","value":"{value}""#), r#""index":"#),
            Operation::Get => ("get", String::new(), value),
        };
        let body = format!(r#"{{"key":"{key}"{fields}}}"#);
        let length = body.len();
        let request = format!(
            "POST /v1/kv/{path} HTTP/1.1\r\nhost: bench\r\ncontent-type: application/json\r\n\
             content-length: {length}\r\n\r\n{body}"
        );
        self.stream.write_all(request.as_bytes()).await.unwrap();
        let body = self.read_response().await;
        let is_valid = contains(&body, expected.as_bytes());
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

/// Returns true if `bytes` contains `needle` as a contiguous subsequence.
pub(crate) fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    find(bytes, needle).is_some()
}
