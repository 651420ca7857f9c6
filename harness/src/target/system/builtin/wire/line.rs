//! Requests and responses that are one line of text each, such as `SET {key} {value}`.
//!
//! Each request has its own connection, because many such servers close it after one response, or
//! serve only one connection at a time.

use super::super::response::{CLOSED, Response, Status};
use super::message::{NoResponse, Received, closed, connect};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;

/// The advice for a response that does not end.
pub(super) const UNFINISHED_ADVICE: &str =
    "; if the protocol has no line breaks, set `line_ending = \"\"`";

/// Sends `request` and `ending`. The response ends with a line feed or with the connection. If
/// `ending` is empty, the protocol has no delimiters, and the response is the first data to arrive.
pub(super) async fn exchange(
    address: SocketAddr,
    within: Duration,
    (request, ending): (&str, &str),
    received: &mut Received,
) -> Result<Response, NoResponse> {
    let mut stream = connect(address, within).await?;
    let line = format!("{request}{ending}");
    stream.write_all(line.as_bytes()).await?;

    let mut searched = 0;
    let end = loop {
        let is_open = received.read_from(&mut stream).await?;
        let bytes = received.bytes();
        if bytes.is_empty() {
            return Err(closed());
        }
        if ending.is_empty() || !is_open {
            break bytes.len();
        }
        if bytes[searched..].contains(&b'\n') {
            break bytes.iter().take_while(|byte| **byte != b'\n').count();
        }
        searched = bytes.len();
    };

    let line = String::from_utf8_lossy(&received.bytes()[..end]);
    let may_be_cut = end == received.bytes().len();
    let is_closed = may_be_cut && !ending.is_empty();
    let status = is_closed.then(|| Status::Name(CLOSED.to_owned()));
    Ok(Response {
        may_be_cut,
        ..Response::new(status, &line)
    })
}
