//! JSON: our own lines, and Jepsen's objects in an array or one after the other.

use std::io::BufRead;

use serde_json::{Map, Value};

use super::jepsen::{EventStream, Fields, Maps, Reader, is_no_time};
use super::line::{LineEvent, TextLines, next_event};
use super::refusal::{no_json, refusal};
use super::{FormatError, Line, too_long, too_many, values_max};
use crate::history::Event;

/// One event a line: ours, or, where nobody said so, Jepsen's from the first line that only Jepsen
/// writes.
///
/// ```text
///   {"index":0,"process":0,"type":"invoke",…     both write that, and mean the same by it
///   {"index":1,"process":"nemesis",…             only Jepsen: from here on read as Jepsen's
/// ```
///
/// What both write before that line is the same event either way, so nothing has to be read again.
pub(super) struct JsonlEvents<R> {
    lines: TextLines<R>,
    /// Nobody said that it is ours: it may be Jepsen's.
    is_guessed: bool,
}

impl<R: BufRead> JsonlEvents<R> {
    pub(super) fn new(input: R, event_max: usize, is_guessed: bool) -> Self {
        let lines = TextLines::new(input, event_max);
        JsonlEvents { lines, is_guessed }
    }

    /// The next line's event: nothing where no client did it.
    fn event(&mut self, reader: &mut Reader) -> Result<Option<LineEvent>, FormatError> {
        let Some(line) = self.lines.next()? else {
            return Ok(None);
        };
        let number = line.number;
        if line.text.iter().all(u8::is_ascii_whitespace) {
            return Ok(Some((number, None)));
        }
        if has_too_many_values(line.text, line.max) {
            return Err(too_many(number, line.max));
        }
        // One check of the whole line is cheaper than one of each string in it.
        let ours = match str::from_utf8(line.text) {
            Ok(text) => serde_json::from_str::<Event>(text),
            Err(_) => serde_json::from_slice(line.text),
        };
        let wrong = match ours {
            Ok(event) if !self.is_guessed => return Ok(Some((number, Some(event)))),
            Ok(mut event) if !reader.is_jepsens => {
                let process = reader.follow(&event);
                // It goes on after an unknown outcome, as no process of ours does.
                reader.is_jepsens = process != event.process;
                event.process = process;
                return Ok(Some((number, Some(event))));
            }
            ours => ours.err(),
        };
        if self.is_guessed
            && let Ok(map) = serde_json::from_slice(line.text)
            && (reader.is_jepsens || is_jepsens(&map))
        {
            reader.is_jepsens = true;
            reader.fields.put_all(map);
            let event = reader.event();
            let event = event.map_err(|what| FormatError::new(number, what))?;
            return Ok(Some((number, event)));
        }
        let Some(error) = wrong else {
            return Err(FormatError::new(number, "expected an object"));
        };
        let is_torn = error.is_eof() && !line.is_ended;
        let what = if is_torn {
            "the file ends within this line".to_owned()
        } else {
            refusal(line.text, &error)
        };
        Err(FormatError::new(number, what).torn_if(is_torn))
    }
}

/// Each value but the first of a list stands after a comma. Few events are so long that they have
/// to be counted.
fn has_too_many_values(text: &[u8], event_max: usize) -> bool {
    let most = values_max(event_max);
    text.len() > 2 * most && text.iter().filter(|byte| **byte == b',').count() > most
}

/// A nemesis by its name, an error that is none of ours, or no time: only Jepsen writes those.
fn is_jepsens(map: &Map<String, Value>) -> bool {
    let is_word = |name| map.get(name).is_some_and(Value::is_string);
    let is_untimed = map.get("time").is_none_or(is_no_time);
    is_word("process")
        || is_word("error")
        || map.get("error").is_some_and(Value::is_array)
        || is_untimed
}

impl<R: BufRead> EventStream for JsonlEvents<R> {
    fn next(&mut self, reader: &mut Reader) -> Option<Line> {
        next_event(|| self.event(reader))
    }
}

/// The outermost objects of a JSON text, whatever array or commas are around them.
pub(super) struct Objects<R> {
    input: R,
    /// A longer one is refused, in bytes.
    event_max: usize,
    line: usize,
    /// So many arrays are open around it.
    arrays: usize,
    /// The line on which the object begins that is being read.
    began: usize,
    /// The line on which the last one ended.
    ended: usize,
}

impl<R: BufRead> Objects<R> {
    pub(super) fn new(input: R, event_max: usize) -> Self {
        Objects {
            input,
            event_max,
            line: 1,
            arrays: 0,
            began: 1,
            ended: 0,
        }
    }

    fn byte(&mut self) -> Result<Option<u8>, FormatError> {
        let error = |line, error: std::io::Error| FormatError::new(line, error.to_string());
        let byte = self
            .input
            .fill_buf()
            .map_err(|e| error(self.line, e))?
            .first()
            .copied();
        if byte.is_some() {
            self.input.consume(1);
        }
        self.line += usize::from(byte == Some(b'\n'));
        Ok(byte)
    }

    /// Past what is around objects.
    fn between(&mut self, byte: u8) -> Result<(), FormatError> {
        match byte {
            b'[' => self.arrays += 1,
            b']' if self.arrays > 0 => self.arrays -= 1,
            b',' => {}
            byte if byte.is_ascii_whitespace() => {}
            _ => {
                let what = format!("expected an object, found {:?}", char::from(byte));
                return Err(FormatError::new(self.line, what));
            }
        }
        Ok(())
    }

    fn object(&mut self) -> Result<Option<Map<String, Value>>, FormatError> {
        let (mut text, mut depth) = (Vec::new(), 0_usize);
        let (mut is_string, mut is_escaped) = (false, false);
        loop {
            let Some(byte) = self.byte()? else {
                let what = match (depth, self.arrays) {
                    (0, 0) => return Ok(None),
                    (0, _) => "the file ends within an array",
                    _ => "the file ends within an object",
                };
                // One object a line, the last of which does not end.
                let is_line = depth > 0 && self.arrays == 0;
                let is_last = self.began == self.line && self.ended < self.line;
                let error = FormatError::new(self.line, what);
                return Err(error.torn_if(is_line && is_last));
            };
            if depth == 0 && byte != b'{' {
                self.between(byte)?;
                continue;
            }
            if depth == 0 {
                self.began = self.line;
            }
            text.push(byte);
            if text.len() > self.event_max {
                return Err(too_long(self.line, self.event_max));
            }
            if is_escaped {
                is_escaped = false;
            } else if is_string {
                is_escaped = byte == b'\\';
                is_string = byte != b'"';
            } else {
                match byte {
                    b'"' => is_string = true,
                    b'{' => depth += 1,
                    b'}' => depth -= 1,
                    _ => {}
                }
                if depth == 0 {
                    self.ended = self.line;
                    if has_too_many_values(&text, self.event_max) {
                        return Err(too_many(self.line, self.event_max));
                    }
                    let object = serde_json::from_slice(&text);
                    let wrong = |error: serde_json::Error| {
                        FormatError::new(
                            self.began + error.line().saturating_sub(1),
                            no_json(&error),
                        )
                    };
                    return object.map(Some).map_err(wrong);
                }
            }
        }
    }
}

impl<R: BufRead> Maps for Objects<R> {
    fn next(&mut self, fields: &mut Fields) -> Result<Option<usize>, FormatError> {
        Ok(self.object()?.map(|object| {
            fields.put_all(object);
            self.line
        }))
    }
}
