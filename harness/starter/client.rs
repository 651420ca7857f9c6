//! ordeal client for one node: reads JSON requests on stdin and writes JSON responses on stdout.
//!
//! - `ok`: the operation took effect, with this result.
//! - `fail`: it definitely did not take effect, for example because no connection was established.
//! - `info`: the outcome is unknown, for example because the connection broke after the request.
//!
//! Never retry a request.
//!
//! Build it first: rustc -O client.rs

use std::io::{BufRead, BufReader, Read, Write, stdin};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Returns the raw value of the field `name`. Register requests have no nested objects or spaces.
fn field<'a>(line: &'a str, name: &str) -> &'a str {
    let start = line
        .find(&format!("\"{name}\":"))
        .map(|at| at + name.len() + 3);
    let rest = &line[start.expect("the request has this field")..];
    let end = if rest.starts_with('[') {
        rest.find(']').map(|end| end + 1)
    } else {
        rest.find([',', '}'])
    };
    rest[..end.unwrap_or(rest.len())].trim_matches('"')
}

/// Reads an HTTP response and returns its status and body.
fn read(connection: TcpStream) -> std::io::Result<(u16, String)> {
    let mut lines = BufReader::new(connection);
    let (mut head, mut length) = (String::new(), 0);
    lines.read_line(&mut head)?;
    loop {
        let mut line = String::new();
        lines.read_line(&mut line)?;
        if line.trim().is_empty() {
            break;
        }
        if let Some(count) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = count.trim().parse().unwrap_or(0);
        }
    }
    let mut body = Vec::new();
    lines.take(length).read_to_end(&mut body)?;
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok());
    match status.filter(|_| body.len() as u64 == length) {
        Some(status) => Ok((status, String::from_utf8_lossy(&body).into_owned())),
        None => Err(std::io::Error::other(format!(
            "incomplete response: {head:?}"
        ))),
    }
}

/// Encodes `text` as a JSON string.
fn json(text: &str) -> String {
    let mut json = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => json.extend(['\\', c]),
            '\0'..='\x1f' => json += &format!("\\u{:04x}", c as u32),
            _ => json.push(c),
        }
    }
    json + "\""
}

/// Encodes a value that was read. A non-integer is passed on as a string, for the checker to
/// report.
fn value_of(body: &str) -> String {
    let number = body.parse().map(|number: i64| number.to_string());
    number.unwrap_or_else(|_| json(body))
}

/// Performs the request in `line` and returns the outcome as a JSON field.
fn execute(node: SocketAddr, line: &str) -> String {
    let (f, key, value) = (field(line, "f"), field(line, "key"), field(line, "value"));
    let timeout = Duration::from_millis(field(line, "timeout_ms").parse().unwrap_or(1000));
    let mut connection = match TcpStream::connect_timeout(&node, timeout) {
        Ok(connection) => connection,
        Err(error) => return format!("\"fail\":{}", json(&format!("not connected: {error}"))),
    };
    let (method, headers, body) = match f {
        "read" => ("GET", String::new(), ""),
        "cas" => {
            let (old, new) = value
                .trim_matches(['[', ']'])
                .split_once(',')
                .expect("[old,new]");
            let (old, new) = (old.trim_matches('"'), new.trim_matches('"'));
            let old = if old == "null" { "" } else { old };
            ("PUT", format!("If-Match: {old}\r\n"), new)
        }
        _ => ("PUT", String::new(), value),
    };
    let length = body.len();
    let request = format!(
        "{method} /{key} HTTP/1.1\r\nHost: {node}\r\nConnection: close\r\n{headers}\
         Content-Length: {length}\r\n\r\n{body}"
    );
    let response = connection
        .set_read_timeout(Some(timeout))
        .and_then(|()| connection.write_all(request.as_bytes()))
        .and_then(|()| read(connection));
    match (f, response) {
        (_, Err(error)) => format!("\"info\":{}", json(&error.to_string())),
        (_, Ok((503, _))) => "\"fail\":\"the node could not reach n1\"".to_owned(),
        ("read", Ok((200, body))) => format!("\"ok\":{}", value_of(&body)),
        ("read", Ok((404, _))) | ("write", Ok((200, _))) => "\"ok\":null".to_owned(),
        ("cas", Ok((status @ (200 | 412), _))) => format!("\"ok\":{}", status == 200),
        (_, Ok((status, _))) => format!("\"info\":\"status {status}\""),
    }
}

fn main() {
    let node = std::env::args().nth(1).and_then(|node| node.parse().ok());
    let node = node.expect("usage: client IP:PORT");
    println!("ready");
    for line in stdin().lines() {
        let line = line.expect("stdin is UTF-8");
        println!("{{\"id\":{},{}}}", field(&line, "id"), execute(node, &line));
    }
}
