//! Commands in RESP 2, the protocol of Redis, such as `SET {key} {value}`.

use super::super::response::{Response, Status, text_of};
use super::message::{NoResponse, RESPONSE_BYTES_MAX, Received, closed, connect};
use serde_json::Value;
use std::fmt::Write as _;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

/// The types of a reply, which a matcher calls its status.
pub(in super::super) const TYPES: [&str; 5] = ["string", "integer", "null", "array", "error"];
/// The deepest nesting of arrays that is read.
const DEPTH_MAX: usize = 16;
/// The longest line of a reply, and the longest array. An incomplete reply is parsed again whenever
/// more of it arrives, and only a bulk string can be skipped without looking at it.
const LENGTH_MAX: usize = 1 << 14;

/// A connection that is kept between requests.
#[derive(Default)]
pub(super) struct Resp(Option<TcpStream>);

impl Resp {
    pub(super) async fn exchange(
        &mut self,
        address: SocketAddr,
        within: Duration,
        command: &str,
        received: &mut Received,
    ) -> Result<Response, NoResponse> {
        let command = encode(command).map_err(NoResponse::NotSent)?;
        let mut stream = match self.0.take().filter(is_idle) {
            Some(stream) => stream,
            None => connect(address, within).await?,
        };
        stream.write_all(command.as_bytes()).await?;

        loop {
            if !received.read_from(&mut stream).await? {
                return Err(closed());
            }
            let mut rest = received.bytes();
            match parse(&mut rest, 0) {
                Ok((kind, value)) => {
                    // Surplus bytes would be taken for the next response.
                    self.0 = rest.is_empty().then_some(stream);
                    let body = if value.is_null() {
                        String::new()
                    } else {
                        text_of(&value)
                    };
                    return Ok(Response::new(Some(Status::Name(kind.to_owned())), &body));
                }
                Err(Unparsed::Incomplete) => {}
                Err(Unparsed::TooLarge) => return Err(NoResponse::TooLarge),
                Err(Unparsed::Invalid) => {
                    let reason = format!("the response {} is not RESP", received.beginning());
                    return Err(NoResponse::Malformed(reason));
                }
            }
        }
    }
}

/// Returns true if the peer has neither closed `stream` nor sent anything unasked.
fn is_idle(stream: &TcpStream) -> bool {
    let read = stream.try_read(&mut [0]);
    read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

/// Encodes a command whose words are quoted as in a shell.
pub(super) fn encode(command: &str) -> Result<String, String> {
    let words = shlex::split(command).filter(|words| !words.is_empty());
    let words = words.ok_or_else(|| format!("`request` is blank or lacks a quote: {command:?}"))?;

    let mut encoded = format!("*{}\r\n", words.len());
    for word in words {
        let _ = write!(encoded, "${}\r\n{word}\r\n", word.len());
    }
    Ok(encoded)
}

/// The reason why bytes are not a reply.
#[derive(Debug, PartialEq)]
enum Unparsed {
    Incomplete,
    TooLarge,
    Invalid,
}

/// Takes one reply from the start of `rest`, and returns its type and its value.
fn parse(rest: &mut &[u8], depth: usize) -> Result<(&'static str, Value), Unparsed> {
    let (marker, after) = rest.split_first().ok_or(Unparsed::Incomplete)?;
    if !b"+-:$*".contains(marker) || depth > DEPTH_MAX {
        return Err(Unparsed::Invalid);
    }
    let mut pairs = after.windows(2).take(LENGTH_MAX);
    let end = match pairs.position(|pair| pair == b"\r\n") {
        Some(end) => end,
        None if after.len() > LENGTH_MAX => return Err(Unparsed::Invalid),
        None => return Err(Unparsed::Incomplete),
    };
    let line = String::from_utf8_lossy(&after[..end]);
    *rest = &after[end + 2..];

    let number = || line.parse::<i64>().map_err(|_| Unparsed::Invalid);
    let length = |max: usize| match usize::try_from(number()?) {
        Ok(length) if length <= max => Ok(length),
        Ok(_) => Err(Unparsed::TooLarge),
        Err(_) => Err(Unparsed::Invalid),
    };
    match marker {
        b'+' => Ok(("string", line.as_ref().into())),
        b'-' => Ok(("error", line.as_ref().into())),
        b':' => Ok(("integer", number()?.into())),
        _ if line == "-1" => Ok(("null", Value::Null)),
        b'$' => {
            let split = rest.split_at_checked(length(RESPONSE_BYTES_MAX)? + 2);
            let (text, after) = split.ok_or(Unparsed::Incomplete)?;
            let text = text.strip_suffix(b"\r\n").ok_or(Unparsed::Invalid)?;
            *rest = after;
            Ok(("string", String::from_utf8_lossy(text).into()))
        }
        _ => {
            let items = (0..length(LENGTH_MAX)?).map(|_| Ok(parse(rest, depth + 1)?.1));
            Ok(("array", items.collect::<Result<_, _>>()?))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fuzz::fuzz;
    use serde_json::json;

    const NESTED: &str = "*3\r\n:1\r\n$-1\r\n*1\r\n$4\r\na\r\nb\r\n";

    fn parsed(text: &str) -> Result<(&'static str, Value), Unparsed> {
        parse(&mut text.as_bytes(), 0)
    }

    #[test]
    fn reply_is_complete_only_with_its_last_byte() {
        assert_eq!(parsed(NESTED), Ok(("array", json!([1, null, ["a\r\nb"]]))));
        for end in 0..NESTED.len() {
            assert_eq!(parsed(&NESTED[..end]), Err(Unparsed::Incomplete), "{end}");
        }
        assert_eq!(parsed("-ERR no\r\n"), Ok(("error", json!("ERR no"))));
    }

    #[test]
    fn hostile_replies_are_rejected() {
        assert_eq!(parsed("HTTP/1.1 400"), Err(Unparsed::Invalid));
        assert_eq!(parsed("$1\r\nabc\r\n"), Err(Unparsed::Invalid));
        assert_eq!(parsed("$99999999999\r\n"), Err(Unparsed::TooLarge));
        assert_eq!(parsed(&"*1\r\n".repeat(100_000)), Err(Unparsed::Invalid));
    }

    #[test]
    fn parser_survives_mutated_replies() {
        let samples = [NESTED.to_owned()];
        fuzz("RESP", samples, |text| parsed(text).is_ok());
    }

    #[test]
    fn quoted_word_is_one_argument() {
        let encoded = encode("EVAL 'return 1'").unwrap();
        assert_eq!(encoded, "*2\r\n$4\r\nEVAL\r\n$8\r\nreturn 1\r\n");
    }
}
