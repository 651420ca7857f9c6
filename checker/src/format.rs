//! History files: other tools' and our own, read event by event, so that a file need not fit in
//! memory.
//!
//! | format | looks like |
//! |---|---|
//! | [`Format::Jsonl`] | `{"index":0,"process":1,"type":"invoke","f":"read","time":12}` |
//! | [`Format::Edn`] | `{:process 1, :type :invoke, :f :write, :value 3}`, in lines or one vector |
//! | [`Format::Json`] | `[{"process":1,"type":"invoke","value":[["append",1,2]]}, …` |
//! | [`Format::Console`] | `INFO  jepsen.util - 1 :invoke :write 3`, or from the `1` on |
//!
//! Porcupine's kv text is EDN too. [`Reading`] unpacks gzip and zstd, and reads UTF-16. A line or
//! an event of more than 64 MiB is refused, and one with more than 8 million values.
//!
//! Events of a nemesis are skipped: of whoever is called so, or only tells, and never asks. Clients
//! may have names instead of numbers, or one may have neither. A process that goes on after an
//! unknown outcome, which some tools allow, goes on under a new number. A time of -1 is none. Where
//! nothing was asked before, an answer with the steps of a transaction says all of it.
//!
//! JSON lines are taken for ours until one that only Jepsen writes ([`Reading`]). Where there is
//! one event a line and the file ends within the last, as of a run that was killed, that line is
//! left out and told, and an operation that it may have completed is open. All else that is wrong
//! is an error with its line. A console log does not tell whether `12` was to be `123`: there a
//! last line without its end is always left out. Nil can be written to registers, and put, as the
//! empty string, under a key.
//!
//! Keys are told apart by what they are: `1` and `"1"` are two, of which the second is told in
//! quotes. A keyword is the word that it is: `:a` and `"a"` are one, as in the JSON that Jepsen
//! writes of both. An answer that repeats its question has to repeat it as it was asked; only what
//! was read may be new in it.
//!
//! ```
//! use ordeal_checker::format::{Format, events};
//! use ordeal_checker::history::EventKind;
//!
//! let file = "{:process 0, :type :invoke, :f :write, :value 3}\n{:process 0, :type :ook}";
//! let format = Format::guess(file).expect("only EDN begins like that");
//! let mut events = events(file.as_bytes(), format);
//!
//! let (line, event) = events.next().expect("there is an event")?;
//! assert_eq!((line, event.kind, event.f.as_str()), (1, EventKind::Invoke, "write"));
//! let wrong = events.next().expect("there is another").expect_err("no such type");
//! assert_eq!(wrong.line, 2);
//! # Ok::<(), ordeal_checker::format::FormatError>(())
//! ```
//!
//! [`write_edn`] goes the other way. [`judge`](crate::judge) does all of it for a file.
//!
//! *Before: [`transaction`](crate::transaction) · [contents](crate) · next: from a file to a
//! verdict, [`judge`](crate::judge).*

mod client;
mod console;
mod decoded;
pub(crate) mod edn;
mod jepsen;
mod json;
mod line;
mod reading;
mod refusal;
pub(crate) mod steps;

use std::fmt;
use std::io::BufRead;

use serde_json::Value;

use crate::history::Event;

pub(crate) use client::UNNAMED;
pub use edn::{EdnLines, write_edn};
pub(crate) use jepsen::Stamp;
use jepsen::{EventStream, Reader};
pub use reading::Reading;

/// How a file is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Our own: one JSON event a line.
    Jsonl,
    /// Jepsen's EDN, as a vector, a list or lines.
    Edn,
    /// Jepsen's events as JSON, in an array or one after the other.
    Json,
    /// Jepsen's console log.
    Console,
}

impl Format {
    /// All, with the names that a command line takes.
    pub const ALL: [(&'static str, Format); 4] = [
        ("jsonl", Format::Jsonl),
        ("edn", Format::Edn),
        ("json", Format::Json),
        ("console", Format::Console),
    ];

    /// What it is, in one line.
    pub fn summary(self) -> &'static str {
        match self {
            Format::Jsonl => "ordeal's own: one JSON event a line",
            Format::Edn => "Jepsen's and porcupine's EDN: a vector, a list or lines",
            Format::Json => "Jepsen's events as JSON: an array, or one after the other",
            Format::Console => "Jepsen's lines of text: history.txt, jepsen.log, its console",
        }
    }

    /// What a file with that beginning is, if it can be told. Jepsen's JSON, one event a line, may
    /// begin like ours: [`Reading`] sees where it goes on otherwise.
    pub fn guess(beginning: &str) -> Option<Format> {
        let text = beginning.trim_start();
        let inner =
            text.trim_start_matches(|sign: char| "[(".contains(sign) || sign.is_whitespace());
        if console::is_console(text) {
            Some(Format::Console)
        } else if has_json_key(inner) {
            Some(if is_ours(text) {
                Format::Jsonl
            } else {
                Format::Json
            })
        } else {
            begins_edn(inner).then_some(Format::Edn)
        }
    }
}

/// A map, a comment, or what stands before one. The keys of other languages' maps, `'type'` and
/// `type:`, are none of EDN.
fn begins_edn(text: &str) -> bool {
    match text.as_bytes() {
        [b';' | b'^', ..] => true,
        [b'#', next, ..] => next.is_ascii_alphabetic() || b"{_^".contains(next),
        [b'{', ..] => {
            let key =
                text[1..].trim_start_matches(|sign: char| sign == ',' || sign.is_whitespace());
            let word = key.split(char::is_whitespace).next().unwrap_or_default();
            !word.starts_with('\'') && word.find(':').is_none_or(|at| at == 0)
        }
        _ => false,
    }
}

/// `{"process": …`, which in EDN would have no colon.
fn has_json_key(text: &str) -> bool {
    let key = text.strip_prefix('{').map(str::trim_start);
    let key = key.and_then(|key| key.strip_prefix('"'));
    let end = key.and_then(|key| key.split_once('"'));
    end.is_some_and(|(_, after)| after.trim_start().starts_with(':'))
}

/// True where each of these lines is an event of ours; the last may be cut off.
fn is_ours(text: &str) -> bool {
    let ours = |line: &str| serde_json::from_str::<Event>(line).is_ok();
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let is_first_ours = lines.next().is_some_and(ours);
    // A whole object that is none of ours, as a nemesis is with Jepsen.
    let is_foreign = |line: &str| serde_json::from_str::<Value>(line).is_ok() && !ours(line);
    is_first_ours && !lines.any(is_foreign)
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = Format::ALL.iter().find(|(_, format)| format == self);
        f.pad(row.expect("each has a row").0)
    }
}

/// A file that cannot be read, and where.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {what}")]
pub struct FormatError {
    /// Counted from one.
    pub line: usize,
    /// What is wrong there.
    pub what: String,
    /// The file has one event a line, and ends within this one, the last: its writer was stopped,
    /// and what stands before it is whole.
    pub is_torn: bool,
}

impl FormatError {
    pub(crate) fn new(line: usize, what: impl Into<String>) -> Self {
        FormatError {
            line,
            what: what.into(),
            is_torn: false,
        }
    }

    /// The same, of a last line that is cut off if that is true.
    fn torn_if(mut self, is_torn: bool) -> Self {
        if is_torn {
            self.is_torn = true;
            self.what += ", as one does whose writer was killed";
        }
        self
    }
}

/// A longer line, or event, is refused.
const EVENT_MAX: usize = 64 << 20;

/// So many values an event may have, where it may be so long: each of them takes 32 bytes until it
/// was read.
fn values_max(event_max: usize) -> usize {
    event_max / 8
}

fn too_many(line: usize, event_max: usize) -> FormatError {
    let most = values_max(event_max);
    FormatError::new(line, format!("an event with more than {most} values"))
}

fn too_long(line: usize, most: usize) -> FormatError {
    let most = match most >> 20 {
        0 => format!("{most} bytes"),
        mebibytes => format!("{mebibytes} MiB"),
    };
    FormatError::new(line, format!("an event or a line of more than {most}"))
}

/// An event, and the line that it ends on.
pub type Line = Result<(usize, Event), FormatError>;

/// The events of a file, one after the other.
pub fn events<R: BufRead + 'static>(input: R, format: Format) -> Box<dyn Iterator<Item = Line>> {
    let (mut source, mut reader) = (source(input, format, EVENT_MAX), Reader::default());
    Box::new(std::iter::from_fn(move || source.next(&mut reader)))
}

/// Where they come from; a longer line or event is refused.
fn source<R: BufRead + 'static>(
    input: R,
    format: Format,
    event_max: usize,
) -> Box<dyn EventStream> {
    match format {
        Format::Jsonl => Box::new(json::JsonlEvents::new(input, event_max, false)),
        Format::Edn => Box::new(jepsen::MapEvents::new(edn::Forms::new(input, event_max))),
        Format::Json => Box::new(jepsen::MapEvents::new(json::Objects::new(input, event_max))),
        Format::Console => Box::new(console::ConsoleEvents::new(input, event_max)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_with_too_many_values_is_refused() {
        for (beginning, end, format) in [
            ("{\"index\":0,\"value\":[", "]}", Format::Jsonl),
            ("{\"process\":0,\"value\":[", "]}", Format::Json),
            ("{:process 0 :value [", "]}", Format::Edn),
        ] {
            let text = [beginning, &"1,".repeat(600), "1", end].concat();
            let mut events = source(std::io::Cursor::new(text), format, 4096);
            let next = events.next(&mut Reader::default());
            let error = next.expect("there is one").expect_err("too many");
            let words = "line 1: an event with more than 512 values";
            assert_eq!(error.to_string(), words, "{format}");
        }
    }

    #[test]
    fn an_event_without_an_end_is_refused_at_once() {
        for (beginning, more, format) in [
            ("{\"index\":0,\"f\":\"", "a", Format::Jsonl),
            ("{\"process\":0,\"f\":[", "1,", Format::Json),
            ("{:process 0 :value [", "1234567890123456 ", Format::Edn),
            ("{:process 0 ", ":f :read ", Format::Edn),
            ("{:process 0 :f \"", "a", Format::Edn),
            ("{:process 0 :f ", "a", Format::Edn),
            ("0\t:invoke\t:write\t", "1", Format::Console),
        ] {
            let text = beginning.to_owned() + &more.repeat(8192);
            let input = std::io::Cursor::new(text.into_bytes());
            let mut events = source(std::io::BufReader::with_capacity(64, input), format, 4096);
            let next = events.next(&mut Reader::default());
            let error = next.expect("there is one").expect_err("it has no end");
            let words = "line 1: an event or a line of more than 4096 bytes";
            assert_eq!(error.to_string(), words, "{format}");
        }
    }
}
