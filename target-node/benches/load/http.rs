//! A minimal HTTP/1.1 client: one request at a time, and responses must have a `Content-Length`.

use std::borrow::Cow;
use std::fmt::Write;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::Operation;

/// The JSON API to use.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Api {
    Bundled,
    /// etcd's JSON gateway, which takes keys and values in base64.
    Gateway,
}

impl Api {
    /// Encodes a key or value for a request body.
    fn encode(self, text: &str) -> Cow<'_, str> {
        match self {
            Self::Bundled => text.into(),
            Self::Gateway => BASE64_STANDARD.encode(text).into(),
        }
    }
}

/// A persistent HTTP/1.1 connection.
pub(crate) struct Connection {
    stream: TcpStream,
    api: Api,
    operation: Operation,
    buffer: Vec<u8>,
}

impl Connection {
    pub(crate) fn new(stream: TcpStream, api: Api, operation: Operation) -> Self {
        Self {
            stream,
            api,
            operation,
            buffer: Vec::new(),
        }
    }

    pub(crate) async fn call(&mut self, key: &str, value: &str) {
        let request = self.request(key, value);
        self.stream.write_all(request.as_bytes()).await.unwrap();
        let body = self.read_response().await;
        let is_valid = match (self.api, self.operation) {
            (Api::Bundled, Operation::Put) => contains(&body, b"\"index\":"),
            (Api::Bundled, Operation::Get) => contains(&body, value.as_bytes()),
            (Api::Gateway, Operation::Put) => contains(&body, b"\"revision\":"),
            (Api::Gateway, Operation::Get) => contains(&body, b"\"value\":"),
        };
        assert!(is_valid, "{}", String::from_utf8_lossy(&body));
    }

    fn request(&self, key: &str, value: &str) -> String {
        let path = match (self.api, self.operation) {
            (Api::Bundled, Operation::Put) => "/v1/kv/put",
            (Api::Bundled, Operation::Get) => "/v1/kv/get",
            (Api::Gateway, Operation::Put) => "/v3/kv/put",
            (Api::Gateway, Operation::Get) => "/v3/kv/range",
        };
        let key = self.api.encode(key);
        let body = match self.operation {
            Operation::Put => format!(r#"{{"key":"{key}","value":"{}"}}"#, self.api.encode(value)),
            Operation::Get => format!(r#"{{"key":"{key}"}}"#),
        };
        let mut request = String::with_capacity(300);
        let length = body.len();
        write!(
            request,
            "POST {path} HTTP/1.1\r\nhost: bench\r\ncontent-type: application/json\r\n\
             content-length: {length}\r\n\r\n{body}"
        )
        .unwrap();
        request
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
