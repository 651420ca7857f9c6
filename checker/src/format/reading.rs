//! Opens a history file, detecting its encoding and format.

use std::io::{self, BufRead, Read as _};

use serde_json::Value;

use super::decoded::{BEGINNING, decoded, input_of};
use super::jepsen::{EventStream, Reader, Stamp};
use super::{EVENT_MAX, FieldSurvey, Format, FormatError, Line, json, source};
use crate::history::{Event, Process};

/// An iterator over the events of a history file.
///
/// A truncated last line is skipped, and [`EventReader::torn`] reports it. If that line was a
/// completion, its operation remains indeterminate.
///
/// ```
/// use ordeal_checker::format::{Format, EventReader};
///
/// let killed = "{:process 0, :type :invoke, :f :write, :value 3}\n{:process 0, :type :o";
/// let mut reading = EventReader::open(killed.as_bytes(), None)?.expect("the format is EDN");
/// assert_eq!(reading.by_ref().filter_map(Result::ok).count(), 1);
/// assert_eq!((reading.format(), reading.torn()), (Format::Edn, Some(2)));
/// # Ok::<(), std::io::Error>(())
/// ```
pub struct EventReader {
    format: Format,
    events: Box<dyn EventStream>,
    reader: Reader,
    torn: Option<FormatError>,
}

impl EventReader {
    /// Starts reading `input` in `format`, or detects the format if that is `None`. Returns `None`
    /// if detection fails. gzip, zstd and UTF-16 are decoded automatically.
    ///
    /// # Errors
    /// If the beginning of `input` cannot be read or decoded.
    pub fn open<R: BufRead + 'static>(
        input: R,
        format: Option<Format>,
    ) -> io::Result<Option<EventReader>> {
        EventReader::of(Box::new(input), format)
    }

    fn of(input: Box<dyn BufRead>, format: Option<Format>) -> io::Result<Option<EventReader>> {
        let input = decoded(input)?;
        let (input, guess) = match format {
            Some(_) => (input, format),
            None => detect(input)?,
        };
        let Some(guess) = guess else {
            return Ok(None);
        };
        let events = match (guess, format) {
            // Jepsen's JSON can start like ordeal's format.
            (Format::Jsonl, None) => {
                Box::new(json::JsonlEvents::new(input_of(input), EVENT_MAX, true))
            }
            _ => source(input, guess, EVENT_MAX),
        };
        Ok(Some(EventReader {
            format: guess,
            events,
            reader: Reader::default(),
            torn: None,
        }))
    }

    /// Overwrites `event` with the next one and returns its line, or returns `None` at the end of
    /// the file. This is faster than [`Iterator::next`], because it reuses the event's memory.
    #[inline]
    pub(crate) fn read_into(&mut self, event: &mut Event) -> Result<Option<usize>, FormatError> {
        if let Some(line) = self.events.next_in_place(&mut self.reader, event) {
            return Ok(Some(line));
        }
        let next = self.next().transpose()?;
        Ok(next.map(|(line, next)| {
            *event = next;
            line
        }))
    }

    /// Returns the ordering information of the most recent event.
    pub(crate) fn stamp(&self) -> Stamp {
        match self.format() {
            // In ordeal's format, only timestamps order the events of different processes.
            Format::Jsonl => Stamp {
                index: None,
                is_timed: true,
            },
            _ => self.reader.stamp,
        }
    }

    /// Returns the name that the file uses for `process`, if it is a named client.
    pub fn client(&self, process: Process) -> Option<&str> {
        let rank = (process.0 % Process::INCARNATION).checked_sub(Process::NAMED)?;
        let name = self.names().get(usize::try_from(rank).ok()?);
        name.map(String::as_str)
    }

    /// Returns the client names, indexed by process number minus [`Process::NAMED`].
    pub(crate) fn names(&self) -> &[String] {
        self.reader.names()
    }

    /// Returns the unknown fields of the first events.
    pub(crate) fn survey(&self) -> &FieldSurvey {
        &self.reader.survey
    }

    /// Returns the name and the value of an unknown field that behaves like a time, and
    /// contradicts the order of the events.
    pub(crate) fn contradicting_time(&self) -> Option<(String, Value)> {
        self.reader.ignored_clocks.contradiction()
    }

    /// Ends the survey, during which the fast parsers are not used.
    #[cfg(test)]
    pub(super) fn end_survey(&mut self) {
        while self.reader.survey.is_open() {
            let kind = crate::history::EventKind::Ok;
            self.reader.survey.record(kind, true, Vec::new());
        }
    }

    /// Accepts a last line without a newline as complete, even in a console log, whose last value
    /// may then be truncated.
    pub(crate) fn accept_unterminated(&mut self) {
        self.events.accept_unterminated();
    }

    /// Returns the format. A detected format may still change from JSON Lines to Jepsen's JSON as
    /// more events are read.
    pub fn format(&self) -> Format {
        match self.format {
            Format::Jsonl if self.reader.is_jepsen => Format::Json,
            format => format,
        }
    }

    /// Returns the number of the last line if it was truncated and skipped. This is known only
    /// after the iterator has ended.
    pub fn torn(&self) -> Option<usize> {
        self.torn.as_ref().map(|error| error.line)
    }

    /// Returns the error for the truncated last line, if there is one.
    pub fn into_torn(self) -> Option<FormatError> {
        self.torn
    }
}

impl Iterator for EventReader {
    type Item = Line;

    fn next(&mut self) -> Option<Line> {
        let next = self.events.next(&mut self.reader);
        if let Some(Err(FormatError { is_torn: true, .. })) = next {
            self.torn = next?.err();
            return None;
        }
        next
    }
}

impl std::fmt::Debug for EventReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut debug = f.debug_struct("EventReader");
        debug.field("format", &self.format());
        debug.finish_non_exhaustive()
    }
}

/// Returns all of `input`, and its format if that is recognized.
fn detect(mut input: Box<dyn BufRead>) -> io::Result<(Box<dyn BufRead>, Option<Format>)> {
    /// The most bytes of other output that may precede a log.
    const PREAMBLE_MAX: u64 = 1 << 20;

    if let Some(format) = guess(input.fill_buf()?) {
        return Ok((input, Some(format)));
    }

    let mut beginning = Vec::new();
    (&mut input)
        .take(PREAMBLE_MAX)
        .read_to_end(&mut beginning)?;
    let format = Format::guess(&String::from_utf8_lossy(&beginning));
    Ok((Box::new(io::Cursor::new(beginning).chain(input)), format))
}

fn guess(ahead: &[u8]) -> Option<Format> {
    let blank = ahead.iter().take_while(|byte| byte.is_ascii_whitespace());
    let blank = blank.count();
    let mut line = ahead[blank..].iter();
    let end = line.position(|byte| *byte == b'\n').map(|at| blank + at);
    let enough = end.unwrap_or(ahead.len()).max(BEGINNING.min(ahead.len()));
    // Lossy conversion is slow even for valid UTF-8, so the strict conversion is tried first.
    match str::from_utf8(&ahead[..enough]) {
        Ok(text) => Format::guess(text),
        Err(_) => Format::guess(&String::from_utf8_lossy(&ahead[..enough])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_flag_sets_the_phase_unless_one_is_named() {
        let edn = "{:process 0, :type :invoke, :f :read, FIELDS}";
        let json = r#"{"process":0,"type":"invoke","f":"read",FIELDS}"#;
        let lines = r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"read",FIELDS}"#;
        for (event, fields, phase) in [
            (edn, ":final? true", Some("final")),
            (edn, ":final? false", None),
            (edn, ":phase \"recovery\", :final? true", Some("recovery")),
            (json, r#""final?":true"#, Some("final")),
            (json, r#""final?":true,"phase":null"#, Some("final")),
            (lines, r#""final?":true"#, Some("final")),
            (lines, r#""value":"final?""#, None),
        ] {
            let text = io::Cursor::new(event.replace("FIELDS", fields) + "\n");
            let mut reader = EventReader::open(text, None).unwrap().unwrap();
            let (_, event) = reader.next().unwrap().unwrap();
            assert_eq!(event.phase.as_deref(), phase, "{fields}");
        }
    }

    #[test]
    fn log_is_detected_after_other_output() {
        let open = |text: String| {
            let input = io::BufReader::with_capacity(16, io::Cursor::new(text));
            EventReader::open(input, None).unwrap()
        };
        let downloads = "Retrieving jepsen/jepsen/0.3.5/jepsen-0.3.5.jar\n".repeat(2000);
        for preamble in ["\nlein test a.b-test\n", "SLF4J: Failed\n", &downloads] {
            let events = open(format!(
                "{preamble}INFO  jepsen.util - 0 :invoke :write 1\n"
            ));
            let (line, event) = events.unwrap().next().unwrap().unwrap();
            assert_eq!((line, &*event.f), (preamble.lines().count() + 1, "write"));

            assert!(open(format!("{preamble}INFO  example.db - started\n")).is_none());
        }
    }
}
