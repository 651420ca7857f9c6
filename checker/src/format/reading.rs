//! A file of events whose format may have to be told from its beginning.

use std::io::{self, BufRead};

use super::decoded::{BEGINNING, decoded, is_plain};
use super::jepsen::{EventStream, Reader, Stamp};
use super::{EVENT_MAX, Format, FormatError, Line, json, source};
use crate::history::Process;

/// The events of a file, one after the other.
///
/// A last line that its writer did not finish is left out, and [told](Reading::torn): what stands
/// before it is whole. An operation whose completion is lost so is open, as one of unknown outcome.
///
/// ```
/// use ordeal_checker::format::{Format, Reading};
///
/// let killed = "{:process 0, :type :invoke, :f :write, :value 3}\n{:process 0, :type :o";
/// let mut reading = Reading::open(killed.as_bytes(), None)?.expect("only EDN begins like that");
/// assert_eq!(reading.by_ref().filter_map(Result::ok).count(), 1);
/// assert_eq!((reading.format(), reading.torn()), (Format::Edn, Some(2)));
/// # Ok::<(), std::io::Error>(())
/// ```
pub struct Reading {
    format: Format,
    events: Box<dyn EventStream>,
    reader: Reader,
    torn: Option<FormatError>,
}

impl Reading {
    /// Of that format, or of the one that it begins like; nothing where that cannot be told. What
    /// gzip or zstd packed is unpacked, and UTF-16 is read as what it says.
    ///
    /// # Errors
    /// If nothing can be read of it.
    pub fn open<R: BufRead + 'static>(
        mut input: R,
        format: Option<Format>,
    ) -> io::Result<Option<Reading>> {
        if is_plain(input.fill_buf()?) {
            Reading::of_text(input, format)
        } else {
            Reading::of_text(decoded(Box::new(input))?, format)
        }
    }

    fn of_text<R: BufRead + 'static>(
        mut input: R,
        format: Option<Format>,
    ) -> io::Result<Option<Reading>> {
        let guess = match format {
            Some(_) => format,
            None => guess(input.fill_buf()?),
        };
        let Some(guess) = guess else {
            return Ok(None);
        };
        let events = match (guess, format) {
            // Jepsen's may begin like ours.
            (Format::Jsonl, None) => Box::new(json::JsonlEvents::new(input, EVENT_MAX, true)),
            _ => source(input, guess, EVENT_MAX),
        };
        Ok(Some(Reading {
            format: guess,
            events,
            reader: Reader::default(),
            torn: None,
        }))
    }

    /// What the last event said of its place.
    pub(crate) fn stamp(&self) -> Stamp {
        match self.format() {
            // Ours are ordered by their times alone: the index is no order between processes.
            Format::Jsonl => Stamp {
                index: None,
                is_timed: true,
            },
            _ => self.reader.stamp,
        }
    }

    /// The name of a client that has one in the file, and in events a number.
    pub fn client(&self, process: Process) -> Option<&str> {
        let rank = (process.0 % Process::LIFE).checked_sub(Process::NAMED)?;
        let name = self.names().get(usize::try_from(rank).ok()?);
        name.map(String::as_str)
    }

    /// The names of the clients that have one, from [`Process::NAMED`] on.
    pub(crate) fn names(&self) -> &[String] {
        self.reader.names()
    }

    /// Takes a last line as it stands, where nothing tells whether it is whole.
    pub(crate) fn take_unended(&mut self) {
        self.events.take_unended();
    }

    /// How it is read: where that was guessed, as far as it has been read.
    pub fn format(&self) -> Format {
        match self.format {
            Format::Jsonl if self.reader.is_jepsens => Format::Json,
            format => format,
        }
    }

    /// The last line, once it was met, if it is cut off and left out.
    pub fn torn(&self) -> Option<usize> {
        self.torn.as_ref().map(|error| error.line)
    }

    /// What is wrong with that line.
    pub fn into_torn(self) -> Option<FormatError> {
        self.torn
    }
}

impl Iterator for Reading {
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

impl std::fmt::Debug for Reading {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut debug = f.debug_struct("Reading");
        debug.field("format", &self.format());
        debug.finish_non_exhaustive()
    }
}

fn guess(ahead: &[u8]) -> Option<Format> {
    let blank = ahead.iter().take_while(|byte| byte.is_ascii_whitespace());
    let blank = blank.count();
    let mut line = ahead[blank..].iter();
    let end = line.position(|byte| *byte == b'\n').map(|at| blank + at);
    let enough = end.unwrap_or(ahead.len()).max(BEGINNING.min(ahead.len()));
    // The lossy conversion is slow, also where nothing is lost.
    match str::from_utf8(&ahead[..enough]) {
        Ok(text) => Format::guess(text),
        Err(_) => Format::guess(&String::from_utf8_lossy(&ahead[..enough])),
    }
}
