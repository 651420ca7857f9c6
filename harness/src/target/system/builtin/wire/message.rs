//! What all protocols send, and the ways in which an exchange can end without a response.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The size of the largest response that is read.
pub(super) const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// A request whose placeholders have been replaced.
pub(in super::super) struct Message {
    pub(in super::super) request: String,
    pub(in super::super) headers: Vec<(String, String)>,
    pub(in super::super) body: Option<String>,
}

/// The reason why a request has no response.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub(in super::super) enum NoResponse {
    /// Nothing was sent, so the request has no effect.
    #[error("{0}")]
    NotSent(String),
    #[error("no response within {0:?}")]
    Timeout(Duration),
    #[error("the response began with {0}, but did not end in time{1}")]
    Unfinished(String, &'static str),
    #[error(
        "the response is larger than {} MiB; the request must return only one key",
        RESPONSE_BYTES_MAX >> 20
    )]
    TooLarge,
    #[error("{0}")]
    ConnectionLost(String),
    #[error("{0}; check the client's protocol and port")]
    Malformed(String),
}

impl NoResponse {
    /// Returns the error code for the history.
    pub(in super::super) fn code(&self) -> &'static str {
        match self {
            NoResponse::NotSent(_) => "NOT_CONNECTED",
            NoResponse::Timeout(_) | NoResponse::Unfinished(..) => "TIMEOUT",
            NoResponse::TooLarge => "RESPONSE_TOO_LARGE",
            NoResponse::ConnectionLost(_) => "CONNECTION_LOST",
            NoResponse::Malformed(_) => "MALFORMED_RESPONSE",
        }
    }
}

impl From<io::Error> for NoResponse {
    fn from(error: io::Error) -> Self {
        NoResponse::ConnectionLost(error.to_string())
    }
}

/// The bytes of a response that have arrived so far. They outlive an exchange that times out, so
/// that an endless response can be told from a missing one.
#[derive(Default)]
pub(super) struct Received(Vec<u8>);

impl Received {
    pub(super) fn extend(&mut self, bytes: &[u8]) -> Result<(), NoResponse> {
        if self.0.len() + bytes.len() > RESPONSE_BYTES_MAX {
            return Err(NoResponse::TooLarge);
        }
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    /// Appends the next bytes from `stream`. Returns false if the peer has closed it.
    pub(super) async fn read_from(&mut self, stream: &mut TcpStream) -> Result<bool, NoResponse> {
        let mut buffer = vec![0; 16 << 10];
        let count = tokio::io::AsyncReadExt::read(stream, &mut buffer).await?;
        self.extend(&buffer[..count])?;
        Ok(count > 0)
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the first characters, quoted for a message.
    pub(super) fn beginning(&self) -> String {
        let start = &self.0[..self.0.len().min(40)];
        format!("{:?}", String::from_utf8_lossy(start))
    }
}

/// Connects to `address` within half of a request's timeout `within`, so that a failure is known
/// before the request expires.
pub(super) async fn connect(
    address: SocketAddr,
    within: Duration,
) -> Result<TcpStream, NoResponse> {
    let not_sent = |error: io::Error| NoResponse::NotSent(error.to_string());
    let Ok(connected) = timeout(within / 2, TcpStream::connect(address)).await else {
        let reason = format!("no connection within {:?}", within / 2);
        return Err(NoResponse::NotSent(reason));
    };
    let stream = connected.map_err(not_sent)?;
    stream.set_nodelay(true).map_err(not_sent)?;
    Ok(stream)
}

/// Returns the error for a peer that closed the connection before its response was complete.
pub(super) fn closed() -> NoResponse {
    NoResponse::ConnectionLost("the node closed the connection".to_owned())
}
