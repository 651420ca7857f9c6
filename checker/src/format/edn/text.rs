//! Strings, characters and comments.

use std::io::BufRead;

use serde_json::Value;

use super::Forms;
use super::word::{ENDS_WORD, IS_SPACE};
use crate::format::FormatError;

impl<R: BufRead> Forms<R> {
    /// Past all spaces, commas and comments; gives the byte after them.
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
            self.pass(spaces);
            if next.is_some() || spaces == 0 {
                return Ok(next);
            }
        }
    }

    /// `\a`, `\(`, `\newline`: as the word after the backslash.
    pub(super) fn character(&mut self) -> Result<Value, FormatError> {
        self.bump();
        let Some(first) = self.peek()? else {
            return self.ends("within a character");
        };
        if !ENDS_WORD[usize::from(first)] {
            let text = |word: &[u8]| String::from_utf8_lossy(word).into_owned();
            return Ok(Value::String(self.word(text)?));
        }
        self.bump();
        Ok(Value::String(char::from(first).to_string()))
    }

    pub(super) fn string(&mut self) -> Result<Value, FormatError> {
        self.bump();
        let mut bytes = Vec::new();
        loop {
            let Some(byte) = self.peek()? else {
                return self.ends("within a string");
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
                            let sign = self.code_point()?;
                            bytes.extend_from_slice(sign.encode_utf8(&mut [0; 4]).as_bytes());
                            continue;
                        }
                        Some(byte @ (b'"' | b'\\')) => byte,
                        None => return self.ends("within a string"),
                        Some(_) => return self.error("an escape that is not known"),
                    }
                }
                byte => byte,
            };
            bytes.push(byte);
            self.is_short_enough()?;
        }
        match String::from_utf8(bytes) {
            Ok(text) => Ok(Value::String(text)),
            Err(_) => self.error("a string that is not UTF-8"),
        }
    }

    /// The four digits of `\u00e9`; no half of a pair of surrogates.
    fn code_point(&mut self) -> Result<char, FormatError> {
        let mut code = 0;
        for _ in 0..4 {
            let Some(digit) = self.peek()? else {
                return self.ends("within a string");
            };
            let Some(digit) = char::from(digit).to_digit(16) else {
                return self.error("an escape that is not known");
            };
            code = code * 16 + digit;
            self.bump();
        }
        match char::from_u32(code) {
            Some(sign) => Ok(sign),
            None => self.error("an escape that is no character"),
        }
    }
}
