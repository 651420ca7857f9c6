//! Delimits and parses EDN tokens: numbers, keywords, symbols and literals.

use serde_json::{Number, Value};

/// True for the bytes that EDN treats as whitespace, which include the comma.
pub(super) const IS_SPACE: [bool; 256] = table(b" \t\n\r\x0C,");
/// True for the bytes that end a token.
pub(super) const ENDS_TOKEN: [bool; 256] = table(b" \t\n\r\x0C,;()[]{}\"");

const fn table(bytes: &[u8]) -> [bool; 256] {
    let (mut table, mut at) = ([false; 256], 0);
    while at < bytes.len() {
        table[bytes[at] as usize] = true;
        at += 1;
    }
    table
}

/// Parses `text` if it is a single simple token. This is a fast path for the fields of a log line.
pub(super) fn parse_single_token(text: &str) -> Option<Value> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b':' | b'-');
    (!text.is_empty() && text.bytes().all(is_plain)).then(|| parse_str(text))
}

/// Parses a token, or returns `None` if it is not valid UTF-8.
pub(super) fn parse_token(token: &[u8]) -> Option<Value> {
    str::from_utf8(token).ok().map(parse_str)
}

fn parse_str(text: &str) -> Value {
    match text {
        "nil" | "NaN" | "Inf" | "-Inf" => Value::Null,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ if text.starts_with(':') => Value::from(text.trim_start_matches(':')),
        _ => number(text).unwrap_or_else(|| Value::from(text)),
    }
}

fn number(token: &str) -> Option<Value> {
    let number = token.trim_end_matches(['N', 'M']).trim_start_matches('+');
    if let Ok(integer) = number.parse::<i64>() {
        return Some(Value::from(integer));
    }
    if let Ok(integer) = number.parse::<u64>() {
        return Some(Value::from(integer));
    }
    let is_float = number.contains(['.', 'e', 'E']);
    let float = number.parse().ok().filter(|_| is_float)?;
    Number::from_f64(float).map(Value::Number)
}
