//! Splits the bytes of one source into events, and tells a line that a kill cut off from a
//! malformed one.

use super::event::{Event, Kind, ParseError};

/// The maximum length of a line, in bytes.
pub(crate) const LINE_BYTES_MAX: usize = 16 << 20;

/// The number of bytes of a malformed line that an error quotes.
const EXCERPT_BYTES: usize = 120;

/// The number of `{` at which a line is searched for an event that continues it. The bound keeps
/// the search linear.
const CONTINUATIONS_MAX: usize = 64;

/// A line that cannot be checked. Later lines of its source cannot be either, because the missing
/// step could explain any violation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MalformedEvent {
    /// The name of the source.
    pub source: String,
    /// The number of the line, starting at 1.
    pub line: u64,
    /// The start of the line.
    pub excerpt: String,
    /// What is wrong with it.
    pub problem: Problem,
}

impl std::error::Error for MalformedEvent {}

/// The defect of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Problem {
    /// It is not JSON, or has an unknown field or a wrong value. The text is the parser's.
    Invalid(String),
    /// It ends early, and its process continued.
    Truncated,
    /// It is longer than 16 MiB.
    Oversized,
    /// It has this version of the format, which is unknown.
    Version(u64),
    /// An event of this kind lacks this field.
    MissingField(Kind, &'static str),
    /// It has this index, which exceeds 2^63 - 1.
    IndexTooLarge(u64),
    /// It lists an entry at index 0.
    EntryAtZero,
    /// Its member also reports in the source with this name.
    SharedMember(String),
}

impl From<ParseError> for Problem {
    fn from(error: ParseError) -> Self {
        match error {
            ParseError::Json(error, _) if error.is_eof() => Problem::Truncated,
            ParseError::Json(error, field) => {
                // The parser sees a single line, so its position would mislead.
                let position = format!(" at line {} column {}", error.line(), error.column());
                let place = field.map_or(String::new(), |field| format!(" in `{field}`"));
                Problem::Invalid(error.to_string().replace(&position, &place))
            }
            ParseError::Version(version) => Problem::Version(version),
            ParseError::MissingField { kind, field } => Problem::MissingField(kind, field),
            ParseError::IndexTooLarge(index) => Problem::IndexTooLarge(index),
            ParseError::EntryAtZero => Problem::EntryAtZero,
        }
    }
}

/// The reading position in one source.
#[derive(Debug)]
pub(super) struct Lines {
    pub(super) name: String,
    /// The number of complete lines.
    pub(super) count: u64,
    /// The start of the next line.
    unfinished: Vec<u8>,
    /// A line that ended early. It is an error unless its process ended there.
    cut_off: Option<MalformedEvent>,
    /// Whether a `start` has occurred. Otherwise a new process can begin with any event.
    has_starts: bool,
}

impl Lines {
    pub(super) fn new(name: &str) -> Self {
        Lines {
            name: name.to_owned(),
            count: 0,
            unfinished: Vec::new(),
            cut_off: None,
            has_starts: false,
        }
    }

    /// Takes `piece`, which has a line break at most at its end. Returns the event that it
    /// completes.
    pub(super) fn push(&mut self, piece: &[u8]) -> Result<Option<Event>, MalformedEvent> {
        let is_oversized = self.unfinished.len() + piece.len() > LINE_BYTES_MAX;
        let is_complete = piece.ends_with(b"\n");
        if is_complete && !is_oversized && self.unfinished.is_empty() {
            return self.take(piece);
        }

        self.unfinished.extend(piece.iter().take(LINE_BYTES_MAX));
        if !is_complete && !is_oversized {
            return Ok(None);
        }

        let line = std::mem::take(&mut self.unfinished);
        if is_oversized {
            self.count += 1;
            return Err(self.error(&line, Problem::Oversized));
        }
        self.take(&line)
    }

    /// Returns the event in a last line that has no line break.
    pub(super) fn finish(&mut self) -> Result<Option<Event>, MalformedEvent> {
        if self.unfinished.is_empty() {
            return Ok(None);
        }
        let line = std::mem::take(&mut self.unfinished);
        self.take(&line)
    }

    /// Returns an error about the last complete line, which is `line`.
    pub(super) fn error(&self, line: &[u8], problem: Problem) -> MalformedEvent {
        let start = &line[..line.len().min(EXCERPT_BYTES)];
        MalformedEvent {
            source: self.name.clone(),
            line: self.count,
            excerpt: String::from_utf8_lossy(start).trim_end().to_owned(),
            problem,
        }
    }

    fn take(&mut self, line: &[u8]) -> Result<Option<Event>, MalformedEvent> {
        self.count += 1;
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
        let line = line.trim_ascii();
        if line.is_empty() {
            return Ok(None);
        }

        let has_starts = self.has_starts;
        let can_follow_kill = |event: &Event| {
            !has_starts || matches!(event.kind, Kind::Start | Kind::Wiped | Kind::Damaged)
        };
        let continued = |error| continuation(line).filter(can_follow_kill).ok_or(error);
        let parsed = Event::parse(line).or_else(continued);
        self.has_starts |= parsed.as_ref().is_ok_and(|event| event.kind == Kind::Start);

        if let Some(cut_off) = self.cut_off.take() {
            // A process can be killed again while it writes its `start`.
            let is_new_process = match &parsed {
                Ok(event) => can_follow_kill(event),
                Err(_) => may_be_start(line),
            };
            if !is_new_process {
                return Err(cut_off);
            }
        }

        match parsed.map_err(Problem::from) {
            Ok(event) => Ok(Some(event)),
            Err(Problem::Truncated) if line.starts_with(b"{") => {
                self.cut_off = Some(self.error(line, Problem::Truncated));
                Ok(None)
            }
            Err(problem) => Err(self.error(line, problem)),
        }
    }
}

/// Returns true unless the malformed `line` names another kind than `start`.
fn may_be_start(line: &[u8]) -> bool {
    const START: &str = "\"start\"";
    let text = String::from_utf8_lossy(line);
    text.split_once("\"event\"").is_none_or(|(_, rest)| {
        let kind = rest.trim_start_matches([':', ' ', '\t']);
        kind.starts_with(START) || START.starts_with(kind)
    })
}

/// Returns the event that was appended to a line that a kill had cut off.
fn continuation(line: &[u8]) -> Option<Event> {
    // Entries are objects too, so the search is for those that have the field `event`.
    const FIELD: &[u8] = b"\"event\"";
    let field = line.windows(FIELD.len()).rposition(|text| text == FIELD)?;
    let braces = (1..field).rev().filter(|&at| line[at] == b'{');

    braces
        .take(CONTINUATIONS_MAX)
        .find_map(|at| Event::parse(&line[at..]).ok())
}
