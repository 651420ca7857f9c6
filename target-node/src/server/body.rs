//! Strict parsing of JSON request bodies.
//!
//! This module rejects three kinds of input that `serde_json` accepts:
//!
//! - Deep nesting. A value near the parser's depth limit would become unreadable once it is wrapped
//!   in a list, a snapshot or a forwarded request.
//! - An array in place of an object, which would be mapped to the fields by position.
//! - An integer beyond 64 bits, which would be rounded to a float, so that the client would read
//!   back a different number.

use serde::de::DeserializeOwned;
use thiserror::Error;

/// The reason that a request body is invalid.
#[derive(Debug, Error)]
pub(super) enum BodyError {
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    #[error("expected a JSON object")]
    NotAnObject,
    #[error("nesting exceeds {DEPTH_MAX} levels")]
    Depth,
    #[error("integer {0} does not fit in 64 bits; send it as a string")]
    Number(String),
}

/// The maximum nesting depth of a request, which is half of `serde_json`'s limit.
const DEPTH_MAX: usize = 64;

/// Parses a request body.
pub(super) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, BodyError> {
    let request = serde_json::from_slice(bytes)?;
    if !bytes.trim_ascii_start().starts_with(b"{") {
        return Err(BodyError::NotAnObject);
    }
    if depth(bytes) > DEPTH_MAX {
        return Err(BodyError::Depth);
    }
    match integers(bytes).find(|text| !fits(text)) {
        Some(text) => Err(BodyError::Number(text.chars().take(40).collect())),
        None => Ok(request),
    }
}

fn fits(number: &str) -> bool {
    number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok()
}

/// Returns the maximum nesting depth of valid JSON.
fn depth(json: &[u8]) -> usize {
    let (mut current, mut deepest) = (0_usize, 0);
    for byte in outside_strings(json).flatten() {
        match byte {
            b'[' | b'{' => current += 1,
            b']' | b'}' => current = current.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(current);
    }
    deepest
}

/// Returns the integer literals in valid JSON, ignoring the contents of strings.
fn integers(json: &[u8]) -> impl Iterator<Item = &str> {
    let ends_number = |byte: &u8| !matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-');
    let is_integer = |number: &&[u8]| number.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'-'));
    outside_strings(json)
        .flat_map(move |piece| piece.split(ends_number))
        .filter(move |number| !number.is_empty() && is_integer(number))
        .filter_map(|number| str::from_utf8(number).ok())
}

/// Returns the segments of valid JSON that lie outside string literals.
fn outside_strings(json: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = json;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let length = rest.iter().take_while(|&&byte| byte != b'"').count();
        let (piece, string) = rest.split_at(length);
        rest = skip_string(string);
        Some(piece)
    })
}

/// Returns the bytes after the string literal at the start of `text`.
fn skip_string(text: &[u8]) -> &[u8] {
    let mut is_escaped = false;
    let end = text.iter().skip(1).position(|&byte| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    });
    end.map_or(&[], |end| &text[end + 2..])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn error(text: &str) -> BodyError {
        parse::<Value>(text.as_bytes()).unwrap_err()
    }

    #[test]
    fn rejects_integers_beyond_64_bits() {
        for text in [
            r#"{"value": 18446744073709551615}"#,
            r#"{"value": [-9223372036854775808, 1e300, 123456789012345678901234567890.5]}"#,
            r#"{"value": "18446744073709551616", "a \" 18446744073709551616": "\\"}"#,
        ] {
            parse::<Value>(text.as_bytes()).unwrap();
        }
        for number in ["18446744073709551616", "-9223372036854775809"] {
            for text in [
                format!(r#"{{"a": ["\\", {number}]}}"#),
                format!(r#"{{"{number}": {number}}}"#),
            ] {
                assert!(matches!(error(&text), BodyError::Number(found) if found == number));
            }
        }
    }

    #[test]
    fn depth_limit_ignores_brackets_in_strings() {
        let nested = |levels: usize| {
            let (open, close) = ("[".repeat(levels), "]".repeat(levels));
            format!(r#"{{"{open}": "{open}\"{open}", "value": {open}{close}}}"#)
        };
        parse::<Value>(nested(DEPTH_MAX - 1).as_bytes()).unwrap();
        assert!(matches!(error(&nested(DEPTH_MAX)), BodyError::Depth));
    }

    #[test]
    fn rejects_bodies_that_are_not_objects() {
        for text in ["[\"x\", 1]", " null", "7", "\"{}\""] {
            assert!(matches!(error(text), BodyError::NotAnObject), "{text}");
        }
        assert!(matches!(error("{"), BodyError::Json(json) if json.is_eof()));
    }

    proptest! {
        #[test]
        fn finds_only_integers_outside_strings(text in ".*", number in any::<i64>()) {
            let json = serde_json::json!({ text.clone(): [text, number] }).to_string();
            let found: Vec<&str> = integers(json.as_bytes()).collect();
            prop_assert_eq!(found, [number.to_string()]);
        }
    }
}
