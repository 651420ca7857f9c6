//! Parses EDN strings, characters, comments, and the forms that start with `#`.

use std::io::BufRead;

use serde_json::Value;

use super::token::{ENDS_TOKEN, IS_SPACE};
use super::writer::sort_set;
use super::{Forms, INVALID_UTF8};
use crate::format::FormatError;

const ESCAPES: &str = r#"one of n, t, r, b, f, u, " or \ after a backslash"#;

impl<R: BufRead> Forms<R> {
    /// Skips whitespace, commas and comments, and returns the next byte without consuming it.
    #[inline(never)]
    pub(super) fn skip_blanks(&mut self) -> Result<Option<u8>, FormatError> {
        let mut is_comment = false;
        loop {
            let (mut spaces, mut lines) = (0, 0);
            let ahead = self.ahead()?;
            let mut next = None;
            for byte in ahead {
                match *byte {
                    b'\n' => (is_comment, lines) = (false, lines + 1),
                    _ if is_comment => {}
                    b';' => is_comment = true,
                    byte if IS_SPACE[usize::from(byte)] => {}
                    byte => {
                        next = Some(byte);
                        break;
                    }
                }
                spaces += 1;
            }
            self.line += lines;
            self.consume(spaces);
            if next.is_some() || spaces == 0 {
                return Ok(next);
            }
        }
    }

    /// Parses a character literal such as `\a`, `\(` or `\newline` as the text after the backslash.
    pub(super) fn character(&mut self) -> Result<Value, FormatError> {
        self.bump();
        let Some(first) = self.peek()? else {
            return self.end_of_file("a character after the backslash");
        };
        if !ENDS_TOKEN[usize::from(first)] {
            let text = |token: &[u8]| String::from_utf8_lossy(token).into_owned();
            return Ok(Value::String(self.token(text)?));
        }
        self.bump();
        Ok(Value::String(char::from(first).to_string()))
    }

    /// Parses a form that starts with `#`: `#{set}`, `#_ ignored`, `##NaN`, `#tag form`, or
    /// Clojure's `#"regex"` and `#'var`.
    pub(super) fn dispatch(&mut self, depth: usize) -> Result<Option<Value>, FormatError> {
        self.bump();
        match self.peek()? {
            Some(b'{') => {
                let items = self.list(b'}', depth)?;
                Ok(Some(Value::Array(sort_set(items))))
            }
            Some(b'_') => {
                self.bump();
                self.tagged(depth)?;
                self.value(depth + 1)
            }
            Some(b'"') => self.regex().map(Some),
            Some(b'#' | b'\'') => {
                self.bump();
                self.atom().map(Some)
            }
            _ => {
                self.token(|_| ())?;
                self.tagged(depth)
            }
        }
    }

    /// Parses a regular expression as its source text, in which any character may be escaped.
    fn regex(&mut self) -> Result<Value, FormatError> {
        self.bump();
        let (mut bytes, mut is_escaped) = (Vec::new(), false);
        loop {
            let Some(byte) = self.peek()? else {
                return self.end_of_file("the closing quote of a regular expression");
            };
            self.bump();
            if byte == b'"' && !is_escaped {
                let text = String::from_utf8(bytes);
                return text.map_or_else(|_| self.error(INVALID_UTF8), |text| Ok(text.into()));
            }
            is_escaped = byte == b'\\' && !is_escaped;
            bytes.push(byte);
            self.check_limits()?;
        }
    }

    pub(super) fn string(&mut self) -> Result<Value, FormatError> {
        self.bump();
        let mut bytes = Vec::new();
        loop {
            let Some(byte) = self.peek()? else {
                return self.end_of_file("the closing quote of a string");
            };
            self.bump();
            let byte = match byte {
                b'"' => break,
                b'\\' => {
                    let escaped = self.peek()?;
                    self.bump();
                    match escaped {
                        Some(b'n') => b'\n',
                        Some(b't') => b'\t',
                        Some(b'r') => b'\r',
                        Some(b'b') => 0x08,
                        Some(b'f') => 0x0C,
                        Some(b'u') => {
                            let c = self.code_point()?;
                            bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                            continue;
                        }
                        Some(byte @ (b'"' | b'\\')) => byte,
                        None => return self.end_of_file("the closing quote of a string"),
                        Some(other) => return self.unexpected(ESCAPES, other),
                    }
                }
                byte => byte,
            };
            bytes.push(byte);
            self.check_limits()?;
        }
        match String::from_utf8(bytes) {
            Ok(text) => Ok(Value::String(text)),
            Err(_) => self.error(INVALID_UTF8),
        }
    }

    /// Parses the four hexadecimal digits of an escape such as `\u00e9`. Rejects surrogates.
    fn code_point(&mut self) -> Result<char, FormatError> {
        let mut code = 0;
        for _ in 0..4 {
            let Some(byte) = self.peek()? else {
                return self.end_of_file("the closing quote of a string");
            };
            let Some(digit) = char::from(byte).to_digit(16) else {
                return self.unexpected("four hexadecimal digits after \\u", byte);
            };
            code = code * 16 + digit;
            self.bump();
        }
        match char::from_u32(code) {
            Some(c) => Ok(c),
            None => self.error(format!(
                "expected a Unicode character, found the surrogate \\u{code:04x}; write the \
                 character as UTF-8"
            )),
        }
    }
}
