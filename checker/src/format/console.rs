//! Jepsen's operations as lines of text: its console, `jepsen.log` of every age, `history.txt`.
//!
//! ```text
//!   INFO  jepsen.util - 7  :invoke  :cas  [1 2]
//!   INFO [2023-01-30 20:00:09,100] jepsen worker 7 - jepsen.util 7  :invoke  :cas  [1 2]
//!   2024-08-10 07:24:27,635{GMT}  INFO  [jepsen worker 7] jepsen.util: 7  :invoke  :cas  [1 2]
//!   {"logger_name":"jepsen.util","message":"7\t:invoke\t:cas\t[1 2]", …}
//!   7  :invoke  :cas  [1 2]
//! ```
//!
//! Fields are apart by tabs or spaces; what follows the value is why it was not `:ok`. A log's
//! other lines say nothing. An operation means what it means in EDN.

use std::io::BufRead;

use serde_json::Value;

use super::client::is_nemesis;
use super::jepsen::{EventStream, Field, Reader};
use super::line::{LineEvent, TextLines, next_event};
use super::{FormatError, Line, edn};
use crate::history::Event;

/// The events of such a file.
pub(super) struct ConsoleEvents<R> {
    lines: TextLines<R>,
    /// The file has nothing but operations.
    is_bare: Option<bool>,
    /// What went wrong may be told on more lines than one.
    has_reason: bool,
    /// A last line without its end is taken as it stands.
    takes_unended: bool,
}

impl<R: BufRead> ConsoleEvents<R> {
    pub(super) fn new(input: R, line_max: usize) -> Self {
        ConsoleEvents {
            lines: TextLines::new(input, line_max),
            is_bare: None,
            has_reason: false,
            takes_unended: false,
        }
    }

    /// The next line's event: nothing where it has none.
    fn event(&mut self, reader: &mut Reader) -> Result<Option<LineEvent>, FormatError> {
        let Some(line) = self.lines.next()? else {
            return Ok(None);
        };
        let number = line.number;
        let Ok(text) = str::from_utf8(line.text) else {
            return Err(FormatError::new(number, "a line that is not UTF-8"));
        };
        let text = text.trim_start();
        let logged = logged(text);
        if text.is_empty() {
            return Ok(Some((number, None)));
        }
        let is_bare = *self.is_bare.get_or_insert_with(|| is_operation(text));
        let said = match (&logged, is_bare) {
            (Some(said), _) => said.as_ref(),
            (None, true) => text,
            (None, false) => return Ok(Some((number, None))),
        };
        if !line.is_ended && !self.takes_unended && !has_whole_value(said) {
            let error = FormatError::new(number, "the file ends before this line does");
            return Err(error.torn_if(true));
        }
        if !is_operation(said) {
            return if is_bare && !self.has_reason {
                Err(FormatError::new(number, NO_OPERATION))
            } else {
                Ok(Some((number, None)))
            };
        }
        let event = operation(said, reader);
        let event = event.map_err(|what| FormatError::new(number, what))?;
        self.has_reason = event.as_ref().is_none_or(|event| event.error.is_some());
        Ok(Some((number, event)))
    }
}

impl<R: BufRead> EventStream for ConsoleEvents<R> {
    fn next(&mut self, reader: &mut Reader) -> Option<Line> {
        next_event(|| self.event(reader))
    }

    fn take_unended(&mut self) {
        self.takes_unended = true;
    }
}

const NO_OPERATION: &str = "expected an operation: its process, :type, :f and value, apart by tabs";

/// Who writes operations into a log.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// What Jepsen logged on that line, where it is one that may have operations.
fn logged(line: &str) -> Option<std::borrow::Cow<'_, str>> {
    if line.starts_with('{') {
        let mut object: Value = serde_json::from_str(line).ok()?;
        let logger = object.get("logger_name")?.as_str()?;
        let message = LOGGERS
            .contains(&logger)
            .then(|| object["message"].take())?;
        return message.as_str().map(|words| words.to_owned().into());
    }
    // A letter is found much faster than a word.
    line.match_indices('j').find_map(|(at, _)| {
        let (before, rest) = line.split_at(at);
        let after = LOGGERS
            .iter()
            .find_map(|logger| rest.strip_prefix(logger))?;
        let is_logger = before.is_empty() || before.ends_with(' ');
        let marked = after.strip_prefix(':').or(after.strip_prefix(" -"));
        let said = marked.unwrap_or(after);
        let is_said =
            said.starts_with([' ', '\t']) && (marked.is_some() || !said.trim().is_empty());
        (is_logger && is_said).then(|| said.trim_start().into())
    })
}

/// `7 :invoke …`, `:nemesis :info …`.
pub(super) fn is_operation(text: &str) -> bool {
    let mut fields = text.split_ascii_whitespace();
    let (process, kind) = (fields.next().unwrap_or(""), fields.next().unwrap_or(""));
    let is_process = process.bytes().all(|byte| byte.is_ascii_digit())
        || process.starts_with([':', '"']) && process.len() > 1;
    let is_kind = kind.strip_prefix(':').is_some_and(|kind| {
        let is_word = |byte: u8| byte.is_ascii_alphanumeric() || b"-_?!".contains(&byte);
        !kind.is_empty() && kind.bytes().all(is_word)
    });
    !process.is_empty() && is_process && is_kind && fields.next().is_some()
}

/// True where a file with that beginning is such a file.
pub(super) fn is_console(beginning: &str) -> bool {
    const LEVELS: [&str; 5] = ["INFO", "WARN", "ERROR", "DEBUG", "TRACE"];
    let line = beginning.lines().next().unwrap_or("");
    let mut words = line.split_ascii_whitespace();
    let first = words.next().unwrap_or("");
    let is_date = first.len() == 10 && {
        let mut signs = first.bytes().enumerate();
        signs.all(|(at, sign)| match at {
            4 | 7 => sign == b'-',
            _ => sign.is_ascii_digit(),
        })
    };
    let is_time = |word: &str| word.starts_with(|sign: char| sign.is_ascii_digit());
    LEVELS.contains(&first)
        || is_date && words.next().is_some_and(is_time)
        || is_operation(line)
        || line.starts_with('{') && line.contains("\"logger_name\"")
}

/// Process, type and name of an operation, and what follows them.
fn fields(text: &str) -> ([&str; 3], &str) {
    let mut rest = text;
    let fields = [(); 3].map(|()| {
        let end = rest.bytes().position(|byte| byte.is_ascii_whitespace());
        let (field, after) = rest.split_at(end.unwrap_or(rest.len()));
        rest = after.trim_start();
        field
    });
    (fields, rest)
}

/// True of an operation that ends after its value, wherever its line was cut off: `12` may have
/// been `123`, and `[1 2]` was nothing else.
fn has_whole_value(text: &str) -> bool {
    let (_, value) = fields(text);
    let Ok((_, reason)) = edn::parse_first(value) else {
        return false;
    };
    let is_closed = |sign: char| sign.is_whitespace() || "])}\"".contains(sign);
    !reason.is_empty() || value.ends_with(is_closed) || ["nil", "true", "false"].contains(&value)
}

/// Nothing where no client did it.
fn operation(text: &str, reader: &mut Reader) -> Result<Option<Event>, String> {
    let ([process, kind, f], rest) = fields(text);
    // What it says may be no EDN.
    if is_nemesis(process.trim_start_matches([':', '"'])) {
        return Ok(None);
    }
    let rest = rest.trim_end();
    let (value, reason) = if rest.is_empty() {
        (Value::Null, "")
    } else {
        edn::parse_first(rest)?
    };
    let fields = &mut reader.fields;
    if !fields.put_word(Field::Process, process.as_bytes()) {
        fields.put(Field::Process, edn::parse(process)?);
    }
    if !fields.put_word(Field::Kind, kind.as_bytes()) {
        fields.put(Field::Kind, Value::from(kind.trim_start_matches(':')));
    }
    let is_plain = f.bytes().skip(1).all(|byte| byte.is_ascii_alphabetic());
    if !(is_plain && fields.put_word(Field::F, f.as_bytes())) {
        fields.put(Field::F, edn::parse(f)?);
    }
    fields.put(Field::Value, value);
    if !reason.is_empty() {
        fields.put(Field::Error, Value::from(reason));
    }
    reader.event()
}
