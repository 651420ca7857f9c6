//! A streaming parser for the subset of EDN that histories use.
//!
//! The top-level forms may be bare, or wrapped in a vector or list. Keywords and symbols become
//! strings, and vectors, lists and sets become arrays. Maps become objects with string keys, and a
//! tagged literal becomes its value. The elements of a set are sorted, so that equal sets compare
//! equal. Nesting is limited, so that no input can overflow the stack.

mod plain;
mod text;
mod token;
mod writer;

use std::io::BufRead;

use serde_json::{Map, Value};

use super::decoded::Input;
use super::diagnosis::{abbreviate, unexpected_end};
use super::jepsen::{Field, Fields, Maps};
use super::{EVENT_MAX, FormatError, Stamp, too_long, too_many, values_max};
use crate::history::Event;
use token::{ENDS_TOKEN, IS_SPACE, parse_token};

pub use writer::{EdnLines, write_edn};

const DEPTH_MAX: usize = 64;
const INVALID_UTF8: &str = "expected UTF-8 text, found invalid bytes";

/// A parser for the top-level maps of a file.
pub(super) struct Forms<R> {
    input: R,
    /// The maximum size of a top-level form, in bytes.
    form_max: usize,
    line: usize,
    /// The closing bracket of the vector or list that wraps the events, while the parser is inside
    /// it.
    wrapped: Option<u8>,
    /// The line on which the current top-level form started.
    began: usize,
    /// The line on which the previous top-level form ended.
    ended: usize,
    /// The size of the current top-level form so far, in bytes.
    length: usize,
    /// The number of values in the current top-level form so far.
    values: usize,
}

/// Parses the first form of `text`, and ignores the rest.
pub(super) fn parse(text: &str) -> Result<Value, String> {
    parse_first(text).map(|(form, _)| form)
}

/// Parses `text`, which must consist of exactly one form.
pub(crate) fn parse_all(text: &str) -> Result<Value, String> {
    match parse_first(text)? {
        (form, "") => Ok(form),
        (_, after) => Err(format!("expected a single value, found {after:?} after it")),
    }
}

/// Parses the first form of `text`, and returns it with the remaining text.
pub(super) fn parse_first(text: &str) -> Result<(Value, &str), String> {
    if let Some(form) = token::parse_single_token(text) {
        return Ok((form, ""));
    }
    let mut forms = Forms::new(text.as_bytes(), EVENT_MAX);
    let form = forms.value(0).map_err(|error| error.what)?;
    let form = form.ok_or_else(|| "expected a value, found none".to_owned())?;
    let after = text.get(text.len() - forms.input.len()..);
    Ok((form, after.unwrap_or("").trim()))
}

impl<R: BufRead> Forms<R> {
    pub(super) fn new(input: R, form_max: usize) -> Self {
        Forms {
            input,
            form_max,
            line: 1,
            wrapped: None,
            began: 1,
            ended: 0,
            length: 0,
            values: 0,
        }
    }

    fn error<T>(&self, what: impl Into<String>) -> Result<T, FormatError> {
        Err(FormatError::new(self.line, what))
    }

    /// Returns the error for an end of file where `expected` was required. It is marked as a
    /// truncated last line if the current form is alone on that line and is not wrapped in a list.
    fn end_of_file<T>(&self, expected: &str) -> Result<T, FormatError> {
        let is_line = self.wrapped.is_none() && self.began == self.line && self.ended < self.line;
        let error = unexpected_end(self.line, expected);
        Err(error.torn_if(is_line))
    }

    /// Returns the buffered input, which is empty at the end of the file.
    #[inline]
    fn ahead(&mut self) -> Result<&[u8], FormatError> {
        let line = self.line;
        let ahead = self.input.fill_buf();
        ahead.map_err(|error| FormatError::new(line, error.to_string()))
    }

    fn consume(&mut self, bytes: usize) {
        self.length += bytes;
        self.input.consume(bytes);
    }

    /// Fails if the current top-level form exceeds the limit on bytes or values.
    fn check_limits(&self) -> Result<(), FormatError> {
        match () {
            () if self.length > self.form_max => Err(too_long(self.line, self.form_max)),
            () if self.values > values_max(self.form_max) => {
                Err(too_many(self.line, self.form_max))
            }
            () => Ok(()),
        }
    }

    fn peek(&mut self) -> Result<Option<u8>, FormatError> {
        Ok(self.ahead()?.first().copied())
    }

    /// Consumes the byte that `peek` returned.
    fn bump(&mut self) {
        if let Ok(Some(byte)) = self.peek() {
            self.line += usize::from(byte == b'\n');
            self.consume(1);
        }
    }

    /// Skips whitespace, commas and comments, and returns the next byte without consuming it.
    #[inline(always)]
    fn significant(&mut self) -> Result<Option<u8>, FormatError> {
        let is_significant = |byte: u8| !IS_SPACE[usize::from(byte)] && byte != b';';
        // Fast path for the common separators: none, a space, or a comma and a space.
        let (spaces, byte) = match *self.ahead()? {
            [byte, ..] if is_significant(byte) => return Ok(Some(byte)),
            [b' ', byte, ..] => (1, byte),
            [b',', b' ', byte, ..] => (2, byte),
            _ => (0, b' '),
        };
        if is_significant(byte) {
            self.consume(spaces);
            return Ok(Some(byte));
        }
        self.skip_blanks()
    }

    /// Parses the next form. Returns `None` at the end of the file or before a closing bracket.
    fn value(&mut self, depth: usize) -> Result<Option<Value>, FormatError> {
        if depth > DEPTH_MAX {
            return self.error(format!(
                "value exceeds the limit of {DEPTH_MAX} nesting levels"
            ));
        }
        self.values += 1;
        self.check_limits()?;
        let Some(byte) = self.significant()? else {
            return Ok(None);
        };
        match byte {
            b')' | b']' | b'}' => Ok(None),
            b'[' => self.list(b']', depth).map(Value::Array).map(Some),
            b'(' => self.list(b')', depth).map(Value::Array).map(Some),
            b'{' => self.map(depth).map(Some),
            b'"' => self.string().map(Some),
            b'\\' => self.character().map(Some),
            b'#' => self.dispatch(depth),
            b'^' => {
                self.bump();
                self.tagged(depth)?;
                self.tagged(depth)
            }
            _ => self.atom().map(Some),
        }
    }

    /// Parses the form that must follow a tag, `#_` or `^`.
    fn tagged(&mut self, depth: usize) -> Result<Option<Value>, FormatError> {
        if let Some(value) = self.value(depth + 1)? {
            return Ok(Some(value));
        }
        match self.peek()? {
            Some(byte) => self.unexpected("a value after the tag", byte),
            None => self.end_of_file("a value after the tag"),
        }
    }

    fn list(&mut self, close: u8, depth: usize) -> Result<Vec<Value>, FormatError> {
        self.bump();
        let mut items = Vec::new();
        while let Some(item) = self.value(depth + 1)? {
            items.push(item);
        }
        self.close(close)?;
        Ok(items)
    }

    fn unexpected<T>(&self, expected: &str, found: u8) -> Result<T, FormatError> {
        self.error(format!(
            "expected {expected}, found {:?}",
            char::from(found)
        ))
    }

    /// Consumes the closing `bracket`, and fails if the next byte is anything else.
    fn close(&mut self, bracket: u8) -> Result<(), FormatError> {
        let expected = || format!("{:?}", char::from(bracket));
        match self.peek()? {
            Some(byte) if byte == bracket => self.bump(),
            Some(other) => return self.unexpected(&expected(), other),
            None => return self.end_of_file(&expected()),
        }
        Ok(())
    }

    fn map(&mut self, depth: usize) -> Result<Value, FormatError> {
        self.bump();
        let mut map = Map::new();
        while let Some(key) = self.value(depth + 1)? {
            let key = match key {
                Value::String(key) => key,
                other => other.to_string(),
            };
            map.insert(key, self.map_value(depth)?);
        }
        self.close(b'}')?;
        Ok(Value::Object(map))
    }

    /// Parses the value for the map key that was just read.
    fn map_value(&mut self, depth: usize) -> Result<Value, FormatError> {
        if let Some(value) = self.value(depth + 1)? {
            return Ok(value);
        }
        match self.peek()? {
            Some(byte) => self.unexpected("a value for the map key", byte),
            None => self.end_of_file("a value for the map key"),
        }
    }

    /// Parses an operation map into `fields`.
    fn fields(&mut self, fields: &mut Fields) -> Result<(), FormatError> {
        self.bump();
        loop {
            self.check_limits()?;
            let mut unknown = None;
            let mut field_of = |name: &[u8]| {
                let field = Field::of(name);
                if field.is_none() && !fields.skips_unknown {
                    unknown = Some(String::from_utf8_lossy(name).into_owned());
                }
                field
            };
            let field = if self.significant()? == Some(b':') {
                self.token(|token| field_of(&token[1..]))?
            } else {
                match self.value(1)? {
                    Some(Value::String(key)) => field_of(key.as_bytes()),
                    Some(_) => None,
                    None => return self.close(b'}'),
                }
            };
            match unknown {
                Some(name) => fields.unknown.push((name, self.map_value(0)?)),
                None => self.field_value(field, fields)?,
            }
        }
    }

    fn field_value(
        &mut self,
        field: Option<Field>,
        fields: &mut Fields,
    ) -> Result<(), FormatError> {
        let starts_token = |byte: u8| byte == b':' || byte.is_ascii_digit();
        let value = match field {
            Some(field) if self.significant()?.is_some_and(starts_token) => {
                let read =
                    |token: &[u8]| (!fields.put_token(field, token)).then(|| parse_token(token));
                match self.token(read)? {
                    None => return Ok(()),
                    Some(Some(value)) => value,
                    Some(None) => return self.error(INVALID_UTF8),
                }
            }
            _ => self.map_value(0)?,
        };
        if let Some(field) = field {
            fields.put(field, value);
        }
        Ok(())
    }

    /// Consumes the next token, and returns the result of calling `read` on it.
    fn token<T>(&mut self, read: impl FnOnce(&[u8]) -> T) -> Result<T, FormatError> {
        let ahead = self.ahead()?;
        let ends_token = |byte: &u8| ENDS_TOKEN[usize::from(*byte)];
        if let Some(end) = ahead.iter().position(ends_token).filter(|end| *end > 0) {
            let result = read(&ahead[..end]);
            self.consume(end);
            return Ok(result);
        }
        // The token continues past the end of the buffer.
        let mut token = Vec::new();
        loop {
            let ahead = self.ahead()?;
            let end = ahead.iter().position(ends_token);
            let part = &ahead[..end.unwrap_or(ahead.len())];
            token.extend_from_slice(part);
            let (bytes, is_empty) = (part.len(), ahead.is_empty());
            self.consume(bytes);
            self.check_limits()?;
            if end.is_some() || is_empty {
                break;
            }
        }
        match (token.is_empty(), self.peek()?) {
            (true, None) => self.end_of_file("a symbol, keyword or number"),
            (true, Some(byte)) => self.unexpected("a symbol, keyword or number", byte),
            // The file ends in the middle of a multi-byte character.
            (false, None) if str::from_utf8(&token).is_err() => {
                self.end_of_file("the rest of a UTF-8 character")
            }
            (false, _) => Ok(read(&token)),
        }
    }

    fn atom(&mut self) -> Result<Value, FormatError> {
        match self.token(parse_token)? {
            Some(value) => Ok(value),
            None => self.error(INVALID_UTF8),
        }
    }

    /// Returns the first byte of the next top-level form, entering or leaving a wrapping vector or
    /// list if necessary.
    fn form(&mut self) -> Result<Option<u8>, FormatError> {
        loop {
            match self.significant()? {
                Some(open @ (b'[' | b'(')) if self.wrapped.is_none() => {
                    self.wrapped = Some(if open == b'[' { b']' } else { b')' });
                    self.bump();
                }
                Some(bracket @ (b')' | b']' | b'}')) => match self.wrapped.take() {
                    Some(close) => self.close(close)?,
                    None => return self.unexpected("an event map", bracket),
                },
                None if self.wrapped.is_some() => {
                    return self.end_of_file("the closing bracket of the list of events");
                }
                byte => {
                    (self.began, self.length, self.values) = (self.line, 0, 0);
                    return Ok(byte);
                }
            }
        }
    }
}

impl Maps for Forms<Input> {
    #[inline]
    fn next_plain(&mut self, event: &mut Event, is_timed: bool) -> Option<(usize, Stamp)> {
        let buffered = self.input.buffer();
        // An event that may exceed a limit is never passed in full.
        let text = &buffered[..buffered.len().min(values_max(self.form_max))];
        let parsed = plain::parse_event(text, event);
        let (bytes, lines, stamp) = parsed.filter(|(.., stamp)| stamp.is_timed == is_timed)?;
        self.input.consume(bytes);
        self.line += lines;
        self.ended = self.line;
        Some((self.line, stamp))
    }

    /// Fails if the next top-level form is not a map.
    fn next(&mut self, fields: &mut Fields) -> Result<Option<usize>, FormatError> {
        loop {
            match self.form()? {
                None => return Ok(None),
                Some(b'{') => self.fields(fields)?,
                Some(_) => match self.value(0)? {
                    Some(Value::Object(map)) => fields.put_all(map),
                    Some(other) => {
                        let found = abbreviate(&other);
                        return self.error(format!("expected an event map, found {found}"));
                    }
                    // The form was discarded with `#_`.
                    None => continue,
                },
            }
            self.ended = self.line;
            return Ok(Some(self.line));
        }
    }
}
