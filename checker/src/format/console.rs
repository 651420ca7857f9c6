//! Parses Jepsen's text logs: console output, `history.txt`, and `jepsen.log` of any version.
//!
//! ```text
//!   INFO  jepsen.util - 7  :invoke  :cas  [1 2]
//!   INFO [2023-01-30 20:00:09,100] jepsen worker 7 - jepsen.util 7  :invoke  :cas  [1 2]
//!   2024-08-10 07:24:27,635{GMT}  INFO  [jepsen worker 7] jepsen.util: 7  :invoke  :cas  [1 2]
//!   {"logger_name":"jepsen.util","message":"7\t:invoke\t:cas\t[1 2]", …}
//!   INFO  jepsen.util - [ 1500 ] 7  :invoke  :cas  [1 2]
//!   7  :invoke  :cas  [1 2]
//! ```
//!
//! Fields are separated by tabs or spaces, and have the same meaning as in EDN. Any text after the
//! value is the error of the operation. All other lines of a log are ignored.

use std::borrow::Cow;
use std::io::BufRead;

use serde_json::Value;

use super::client::is_nemesis;
use super::diagnosis::abbreviate;
use super::jepsen::{EventStream, Field, Reader};
use super::line::{LineEvent, TextLines, next_event};
use super::{FormatError, Line, edn};
use crate::history::Event;

/// The events of a text log.
pub(super) struct ConsoleEvents<R> {
    lines: TextLines<R>,
    /// Whether the file contains only operations, without log prefixes. The first line decides.
    is_bare: Option<bool>,
    /// Whether the last operation had an error or came from a nemesis. Its text may continue on the
    /// following lines.
    has_error: bool,
    /// Whether to accept an unterminated last line as complete.
    accepts_unterminated: bool,
    /// Whether some line had a client's event.
    has_event: bool,
    /// The error for the first ignored line that mentions an invocation. It is reported at the end
    /// of a file without events.
    unreadable: Option<FormatError>,
}

impl<R: BufRead> ConsoleEvents<R> {
    pub(super) fn new(input: R, line_max: usize) -> Self {
        ConsoleEvents {
            lines: TextLines::new(input, line_max),
            is_bare: None,
            has_error: false,
            accepts_unterminated: false,
            has_event: false,
            unreadable: None,
        }
    }

    /// Parses the next line, which may have no event. Returns `None` at the end of the file.
    fn event(&mut self, reader: &mut Reader) -> Result<Option<LineEvent>, FormatError> {
        let Some(line) = self.lines.next()? else {
            let error = self.unreadable.take().filter(|_| !self.has_event);
            return error.map_or(Ok(None), Err);
        };
        let number = line.number;
        // Stack traces and error messages may be in the system's code page.
        let (text, is_lossy) = match str::from_utf8(line.text) {
            Ok(text) => (Cow::Borrowed(text), false),
            Err(_) => (String::from_utf8_lossy(line.text), true),
        };
        let text = text.trim_start();
        let log_message = log_message(text);
        if text.is_empty() {
            return Ok(Some((number, None)));
        }
        let is_bare = *self.is_bare.get_or_insert_with(|| is_operation(text));
        let message = log_message.as_deref().map(without_tags);
        let message = message.or(is_bare.then_some(text));
        if !self.has_event && self.unreadable.is_none() && !message.is_some_and(is_operation) {
            self.unreadable = unreadable_invocation(number, message.unwrap_or(text));
        }
        let Some(message) = message else {
            return Ok(Some((number, None)));
        };
        if !line.is_terminated && !self.accepts_unterminated && !has_complete_value(message) {
            let error = FormatError::new(number, "the last line does not end with a newline");
            return Err(error.torn_if(true));
        }
        if !is_operation(message) {
            return if is_bare && !self.has_error {
                Err(FormatError::new(number, not_an_operation(message)))
            } else {
                Ok(Some((number, None)))
            };
        }
        let event = operation(message, reader);
        let event = event.map_err(|error| FormatError::new(number, error))?;
        if is_lossy
            && event
                .as_ref()
                .is_some_and(|event| is_garbled(message, event))
        {
            let message = "expected UTF-8 text, found invalid bytes";
            return Err(FormatError::new(number, message));
        }
        self.has_event |= event.is_some();
        self.has_error = event.as_ref().is_none_or(|event| event.error.is_some());
        Ok(Some((number, event)))
    }
}

impl<R: BufRead> EventStream for ConsoleEvents<R> {
    fn next(&mut self, reader: &mut Reader) -> Option<Line> {
        next_event(|| self.event(reader))
    }

    fn accept_unterminated(&mut self) {
        self.accepts_unterminated = true;
    }
}

/// Returns true if `message`, the text of `event`, has a replacement character before its error.
fn is_garbled(message: &str, event: &Event) -> bool {
    let error = event.error.as_ref().map_or("", |error| &error.message);
    let operation = message.trim_end().strip_suffix(error).unwrap_or(message);
    operation.contains(char::REPLACEMENT_CHARACTER)
}

fn not_an_operation(line: &str) -> String {
    let found = abbreviate(&line.trim_end().into());
    format!("expected process, type, function and value, as in `0 :invoke :write 3`, found {found}")
}

/// Returns an error for the ignored `text` on `line` if it mentions an invocation.
fn unreadable_invocation(line: usize, text: &str) -> Option<FormatError> {
    text.contains(":invoke").then(|| {
        let error = not_an_operation(text);
        let advice = "pass history.edn, or reduce the log to lines of that form";
        FormatError::new(line, format!("{error}; {advice}"))
    })
}

/// Removes the bracketed tags, such as a time or a node, that some tests log before an operation.
fn without_tags(mut message: &str) -> &str {
    while let Some((tag, rest)) = message.strip_prefix('[').and_then(|it| it.split_once(']'))
        && !tag.contains(['[', '{'])
    {
        message = rest.trim_start();
    }
    message
}

/// The names of the Jepsen loggers that log operations.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// Returns the message of a log line if it comes from one of [`LOGGERS`].
fn log_message(line: &str) -> Option<Cow<'_, str>> {
    if line.starts_with('{') {
        let mut object: Value = serde_json::from_str(line).ok()?;
        let logger = object.get("logger_name")?.as_str()?;
        let message = LOGGERS
            .contains(&logger)
            .then(|| object["message"].take())?;
        return message.as_str().map(|text| text.to_owned().into());
    }
    // Searching for one character is much faster than searching for a substring.
    line.match_indices('j').find_map(|(at, _)| {
        let (before, rest) = line.split_at(at);
        let after = LOGGERS
            .iter()
            .find_map(|logger| rest.strip_prefix(logger))?;
        let is_logger = before.is_empty() || before.ends_with(' ');
        let marked = after.strip_prefix(':').or(after.strip_prefix(" -"));
        let message = marked.unwrap_or(after);
        let has_message =
            message.starts_with([' ', '\t']) && (marked.is_some() || !message.trim().is_empty());
        (is_logger && has_message).then(|| message.trim_start().into())
    })
}

/// Returns true if `text` starts like an operation, such as `7 :invoke …` or `:nemesis :info …`.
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

/// Returns true if `beginning` looks like the start of a text log.
pub(super) fn is_console(beginning: &str) -> bool {
    const LEVELS: [&str; 5] = ["INFO", "WARN", "ERROR", "DEBUG", "TRACE"];
    let line = beginning.lines().next().unwrap_or("");
    let mut tokens = line.split_ascii_whitespace();
    let first = tokens.next().unwrap_or("");
    let is_date = first.len() == 10 && {
        let mut bytes = first.bytes().enumerate();
        bytes.all(|(at, c)| match at {
            4 | 7 => c == b'-',
            _ => c.is_ascii_digit(),
        })
    };
    let is_time = |word: &str| word.starts_with(|c: char| c.is_ascii_digit());
    LEVELS.contains(&first)
        || is_date && tokens.next().is_some_and(is_time)
        || is_operation(line)
        || line.starts_with('{') && line.contains("\"logger_name\"")
}

/// Returns true if one of Jepsen's loggers wrote any line of `text`. The output of Leiningen or of
/// the JVM may come first.
pub(super) fn has_jepsen_line(text: &str) -> bool {
    let is_logged = |line: &str| is_console(line) && line.contains("jepsen.");
    text.lines()
        .any(|line| is_logged(line) || log_message(line).is_some())
}

/// Splits an operation into its process, type and function, and the remaining text.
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

/// Returns true if the value of the operation in `text` is complete even if the line was truncated.
/// For example, `[1 2]` is complete, but `12` may have been `123`.
fn has_complete_value(text: &str) -> bool {
    let (_, value) = fields(text);
    let Ok((_, reason)) = edn::parse_first(value) else {
        return false;
    };
    let is_closed = |c: char| c.is_whitespace() || "])}\"".contains(c);
    !reason.is_empty() || value.ends_with(is_closed) || ["nil", "true", "false"].contains(&value)
}

/// Parses an operation. Returns `None` if it is not from a client.
fn operation(text: &str, reader: &mut Reader) -> Result<Option<Event>, String> {
    let ([process, kind, f], rest) = fields(text);
    // The value of a nemesis event may not be valid EDN.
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
    if !fields.put_token(Field::Process, process.as_bytes()) {
        fields.put(Field::Process, edn::parse(process)?);
    }
    if !fields.put_token(Field::Kind, kind.as_bytes()) {
        fields.put(Field::Kind, Value::from(kind.trim_start_matches(':')));
    }
    let is_plain = f.bytes().skip(1).all(|byte| byte.is_ascii_alphabetic());
    if !(is_plain && fields.put_token(Field::F, f.as_bytes())) {
        fields.put(Field::F, edn::parse(f)?);
    }
    fields.put(Field::Value, value);
    if !reason.is_empty() {
        fields.put(Field::Error, Value::from(reason));
    }
    reader.event()
}
