//! Splits the bytes of one source into events, and tells a line that a kill cut off from a
//! malformed one.

use serde::de::IgnoredAny;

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
    /// It has several complete events.
    Joined,
    /// It has other text before its event.
    Prefixed,
    /// An event of this kind has `voters` outside its snapshot and its entries.
    MisplacedVoters(Kind),
    /// Its member would exceed the limit of 250,000 in all groups.
    TooManyMembers,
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
            ParseError::MisplacedVoters(kind) => Problem::MisplacedVoters(kind),
        }
    }
}

/// The events in one line.
#[allow(clippy::large_enum_variant, reason = "nearly every line has one event")]
pub(super) enum LineEvents {
    None,
    One(Event),
    /// An event of which a kill cut off only the line break, and the one after the kill.
    Two(Box<[Event; 2]>),
}

impl LineEvents {
    fn first(&self) -> Option<&Event> {
        match self {
            LineEvents::None => None,
            LineEvents::One(event) => Some(event),
            LineEvents::Two(both) => Some(&both[0]),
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
    /// The last such line that the next event has explained by a kill. It is an error after all if
    /// a member continues without starting again, because the process then did not end.
    pub(super) cut_by_kill: Option<MalformedEvent>,
}

impl Lines {
    pub(super) fn new(name: &str) -> Self {
        Lines {
            name: name.to_owned(),
            count: 0,
            unfinished: Vec::new(),
            cut_off: None,
            cut_by_kill: None,
        }
    }

    /// Takes `piece`, which has a line break at most at its end. Returns the event that it
    /// completes.
    pub(super) fn push(&mut self, piece: &[u8]) -> Result<LineEvents, MalformedEvent> {
        let is_oversized = self.unfinished.len() + piece.len() > LINE_BYTES_MAX;
        let is_complete = piece.ends_with(b"\n");
        if is_complete && !is_oversized && self.unfinished.is_empty() {
            return self.take(piece);
        }

        self.unfinished.extend(piece.iter().take(LINE_BYTES_MAX));
        if !is_complete && !is_oversized {
            return Ok(LineEvents::None);
        }

        let line = std::mem::take(&mut self.unfinished);
        if is_oversized {
            self.count += 1;
            return Err(self.error(&line, Problem::Oversized));
        }
        self.take(&line)
    }

    /// Returns the event in a last line that has no line break.
    pub(super) fn finish(&mut self) -> Result<LineEvents, MalformedEvent> {
        if self.unfinished.is_empty() {
            return Ok(LineEvents::None);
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

    fn take(&mut self, line: &[u8]) -> Result<LineEvents, MalformedEvent> {
        self.count += 1;
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
        let line = line.trim_ascii();
        if line.is_empty() {
            return Ok(LineEvents::None);
        }

        let parsed = match Event::parse(line) {
            Ok(event) => Ok(LineEvents::One(event)),
            Err(error) => parse_continued(line, error.into()).inspect(|events| {
                if matches!(events, LineEvents::One(last) if last.kind != Kind::Stopped) {
                    self.cut_by_kill = Some(self.error(line, Problem::Truncated));
                }
            }),
        };

        if let Some(cut_off) = self.cut_off.take() {
            // A process can be killed again while it writes its `start`.
            let next = parsed.as_ref().ok().and_then(LineEvents::first);
            if !next.map_or_else(|| may_be_start(line), follows_process) {
                return Err(cut_off);
            }
            if next.is_some_and(|event| event.kind != Kind::Stopped) {
                self.cut_by_kill = Some(cut_off);
            }
        }

        match parsed {
            Err(Problem::Truncated) if line.starts_with(b"{") => {
                self.cut_off = Some(self.error(line, Problem::Truncated));
                Ok(LineEvents::None)
            }
            other => other.map_err(|problem| self.error(line, problem)),
        }
    }
}

/// Returns the events in a `line` that is not a single event, if a kill explains that.
/// Otherwise returns the best description of its `problem`.
fn parse_continued(line: &[u8], problem: Problem) -> Result<LineEvents, Problem> {
    let Some((before, last)) = split_last_event(line) else {
        let is_joined = first_value(line).is_some_and(|(_, rest)| rest.starts_with(b"{"));
        return Err(if is_joined { Problem::Joined } else { problem });
    };
    if !may_begin_event(before) {
        return Err(Problem::Prefixed);
    }

    match first_value(before) {
        Some((first, [])) if follows_process(&last) => {
            Ok(LineEvents::Two(Box::new([Event::parse(first)?, last])))
        }
        Some(_) => Err(Problem::Joined),
        None if split_last_event(before).is_some() => Err(Problem::Joined),
        None if follows_process(&last) => Ok(LineEvents::One(last)),
        None => Err(problem),
    }
}

/// Returns true if `event` is the first after the events of a process have ended.
pub(super) fn follows_process(event: &Event) -> bool {
    matches!(
        event.kind,
        Kind::Start | Kind::Wiped | Kind::Damaged | Kind::Stopped
    )
}

/// Returns true if `text` starts like an event, or like one that was cut off after its brace.
fn may_begin_event(text: &[u8]) -> bool {
    let inside = text.strip_prefix(b"{").map(<[u8]>::trim_ascii_start);
    matches!(inside, Some([] | [b'"' | b'{', ..]))
}

/// Splits `text` after its first JSON value, if that is complete.
fn first_value(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let (value, rest) = text.split_at(values.byte_offset());
    Some((value, rest.trim_ascii()))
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

/// Returns the event at the end of `line`, and the text before it, if there is any.
fn split_last_event(line: &[u8]) -> Option<(&[u8], Event)> {
    // Entries are objects too, so the search is for those that have the field `event`.
    const FIELD: &[u8] = b"\"event\"";
    let field = line.windows(FIELD.len()).rposition(|text| text == FIELD)?;
    let braces = (1..field).rev().filter(|&at| line[at] == b'{');

    braces
        .take(CONTINUATIONS_MAX)
        .find_map(|at| Some((&line[..at], Event::parse(&line[at..]).ok()?)))
}
