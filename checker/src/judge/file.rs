//! One file, from its first byte to its verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use super::feed::{EventFeed, LOOK_AHEAD, StampedEvent};
use super::guess::{alike, guess, no_guess};
use super::keys::{KeyDetection, ObjectKeys, under_key};
use super::model_name::{Method, ModelName, Payload};
use super::question::{CheckError, CheckOptions, FileResult};
use super::{Checker, EventError, FileError};
use crate::finding::Details;
use crate::format::{Format, FormatError, Reading};
use crate::history::{Event, EventKind, Process, Time};
use crate::indirect::SortIndirectly;
use crate::verdict::Validity;

/// Reads and judges one file.
///
/// Of a console log whose last line may be cut off, that line is left out; where it would be a
/// violation as it stands, the history is undecided.
///
/// # Errors
/// If it cannot be read, is not a history, what it is cannot be told, or that is not judged so.
pub fn check_file(path: &Path, question: &CheckOptions) -> Result<FileResult, CheckError> {
    check_file_with(path, question, Some)
}

/// Maps the detected model to the model to check with, or to `None` to reject it.
type ModelFilter = fn(ModelName) -> Option<ModelName>;

/// Checks the file at `path` like [`check_file`], passing the detected model through `filter`.
pub(crate) fn check_file_with(
    path: &Path,
    question: &CheckOptions,
    filter: ModelFilter,
) -> Result<FileResult, CheckError> {
    let answer = judge_lines(path, question, filter, open(path, question.format)?)?;
    match answer.torn {
        // A pipe can be read only once.
        Some(line) if answer.format == Format::Console && path.is_file() => {
            let mut lines = open(path, question.format)?;
            lines.take_unended();
            let whole = judge_lines(path, question, filter, lines);
            Ok(doubted(answer, line, whole.ok().as_ref()))
        }
        _ => Ok(answer),
    }
}

/// The answer without that last line, where one with all of it is known, too.
fn doubted(mut answer: FileResult, line: usize, whole: Option<&FileResult>) -> FileResult {
    let is_violation = |answer: &FileResult| answer.finding.validity == Validity::Invalid;
    if whole.is_some_and(is_violation) && !is_violation(&answer) {
        answer.finding.validity = Validity::Unknown;
        answer.finding.details = Details::opaque(format!(
            "line {line}, the last, decides: as it stands it is a violation, but it may be cut \
             off; if it is whole, end it with a newline"
        ));
    }
    answer
}

fn judge_lines(
    path: &Path,
    question: &CheckOptions,
    filter: ModelFilter,
    mut lines: Reading,
) -> Result<FileResult, CheckError> {
    let unread = |source| FileError::Format {
        path: path.to_owned(),
        source,
    };
    let mut ahead = LookAhead::default();
    ahead.read(&mut lines, LOOK_AHEAD).map_err(unread)?;
    let model = ahead.model(question, &mut lines).map_err(unread)?;
    let model = model.and_then(filter);
    if ahead.events.is_empty() {
        return Err(nothing(path, lines).into());
    }
    let is_moot = model.is_none() && ahead.is_unread();
    // As which of the two makes no difference.
    let model = model.or(is_moot.then_some(ModelName::Set));
    let model = model.ok_or_else(|| ahead.unknown_model(path))?;
    let has_keys = ahead.has_keys(model, &mut lines).map_err(unread)?;
    ahead.arrange(&mut lines).map_err(unread)?;
    if model == ModelName::TotalQueue {
        ahead.arrange_by_time(&mut lines).map_err(unread)?;
    }
    let judge = Checker::new(model, question).map_err(|source| CheckError::Unsupported {
        path: path.to_owned(),
        source,
    })?;
    let has_no_invocations =
        model.has_steps() && ahead.all().all(|event| event.kind != EventKind::Invoke);
    let keys = ObjectKeys::new(has_keys);
    let mut feed = EventFeed::new(Checker { keys, ..judge }, has_no_invocations);
    let hint = question.model.is_none().then_some(model);
    let doubt = hint.and_then(|model| ahead.doubt(model));
    let unjudged = |error| match error {
        EventError::Foreign(source) => unread(hinted(source, hint)),
        EventError::Malformed { line, source } => FileError::Malformed {
            path: path.to_owned(),
            line,
            source,
        },
    };
    for stamped in &std::mem::take(&mut ahead.events) {
        feed.see(stamped).map_err(unjudged)?;
    }
    while let Some(stamped) = &next(&mut lines).map_err(unread)? {
        feed.see(stamped).map_err(unjudged)?;
    }
    let finished = feed.finish(&question.budget, lines.names());
    let (mut judged, mut notes) = finished.map_err(unjudged)?;
    if judged.finding.validity == Validity::Invalid {
        notes.extend(doubt.map(str::to_owned));
    }
    if is_moot {
        judged.finding.validity = Validity::Unknown;
        judged.finding.details = Details::opaque(UNREAD.to_owned());
    }
    Ok(FileResult {
        path: path.to_owned(),
        format: lines.format(),
        model,
        events: judged.events,
        torn: lines.torn(),
        finding: judged.finding,
        explanation: judged.explanation,
        notes,
    })
}

fn open(path: &Path, format: Option<Format>) -> Result<Reading, FileError> {
    let io = |source| FileError::Io {
        path: path.to_owned(),
        source,
    };
    let input = BufReader::with_capacity(1 << 16, File::open(path).map_err(io)?);
    let reading = Reading::open(input, format).map_err(io)?;
    reading.ok_or_else(|| FileError::UnknownFormat(path.to_owned()))
}

/// Why a file without events has none.
fn nothing(path: &Path, lines: Reading) -> FileError {
    let (path, format) = (path.to_owned(), lines.format());
    match lines.into_torn() {
        Some(source) => FileError::Format { path, source },
        None => FileError::Empty(path, format),
    }
}

/// Where only something was added, and nobody looked.
const UNREAD: &str = "nothing was read: whatever was added, nothing shows that it is there, nor \
                      whether it is a set or a counter (--model says which)";

/// What the judge says of a file that may be of something else.
fn hinted(mut error: FormatError, guessed: Option<ModelName>) -> FormatError {
    if let Some(model) = guessed {
        let others = match alike(model) {
            [] => ModelName::ALL.iter().map(|(_, other)| *other).collect(),
            alike => alike.to_vec(),
        };
        let others = others.iter().filter(|other| **other != model);
        let others: Vec<String> = others.map(ModelName::to_string).collect();
        error.what += &format!(
            "; it was taken for a history of {model} by the names of its operations: if it is \
             none, say --model with one of {}",
            others.join(", ")
        );
    }
    error
}

#[inline(always)] // an event is 200 bytes, which each return would copy
fn next(lines: &mut Reading) -> Result<Option<StampedEvent>, FormatError> {
    let Some(line) = lines.next() else {
        return Ok(None);
    };
    let (line, event) = line?;
    let stamp = lines.stamp();
    Ok(Some(StampedEvent { line, event, stamp }))
}

/// So many more are looked at where the first do not tell the model.
const LOOK_AHEAD_MAX: usize = 128 * LOOK_AHEAD;

/// The beginning of a file, or all of it.
#[derive(Default)]
struct LookAhead {
    events: Vec<StampedEvent>,
    is_all: bool,
}

impl LookAhead {
    /// Until there are so many.
    fn read(&mut self, lines: &mut Reading, count: usize) -> Result<(), FormatError> {
        self.events.reserve(count.min(256));
        while self.events.len() < count && !self.is_all {
            match next(lines)? {
                Some(stamped) => self.events.push(stamped),
                None => self.is_all = true,
            }
        }
        Ok(())
    }

    fn all(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().map(|stamped| &stamped.event)
    }

    /// The model that was asked for, or else guessed, if the question admits it.
    fn model(
        &mut self,
        question: &CheckOptions,
        lines: &mut Reading,
    ) -> Result<Option<ModelName>, FormatError> {
        match question.model {
            Some(model) => Ok(Some(model)),
            // What is read in the end may tell, as of a set or a counter.
            None => self.read_until(lines, |ahead| guess(ahead.all())),
        }
    }

    /// Reads on, twice as far each time, until these events tell that, or no more are looked at.
    fn read_until<T>(
        &mut self,
        lines: &mut Reading,
        tell: fn(&Self) -> Option<T>,
    ) -> Result<Option<T>, FormatError> {
        loop {
            let (told, count) = (tell(self), self.events.len());
            if told.is_some() || self.is_all || count >= LOOK_AHEAD_MAX {
                return Ok(told);
            }
            self.read(lines, 2 * count)?;
        }
    }

    /// True where something was added, and nothing was read.
    fn is_unread(&self) -> bool {
        let is_add = |event: &Event| event.f == "add";
        let is_unread = |event: &Event| {
            event.f == "read" && (event.kind != EventKind::Ok || under_key(event, true).is_null())
        };
        self.is_all && self.all().any(is_add) && self.all().all(|one| is_add(one) || is_unread(one))
    }

    fn unknown_model(&self, path: &Path) -> FileError {
        let names: BTreeSet<&str> = self.all().map(|event| event.f.as_str()).collect();
        FileError::UnknownModel {
            path: path.to_owned(),
            why: no_guess(&names),
            operations: Vec::from_iter(names).join(", "),
        }
    }

    /// True where `[a b]` is a key and its value, and not a value: see [`KeyDetection`].
    fn has_keys(&mut self, model: ModelName, lines: &mut Reading) -> Result<bool, FormatError> {
        let is_typed = model.method() == Method::Search && model.payload() == Payload::Typed;
        if model.has_steps() || is_typed {
            return Ok(true);
        }
        let told = self.read_until(lines, |ahead| KeyDetection::of(ahead.all()).are_there())?;
        Ok(told.unwrap_or(true))
    }

    /// What the names of operations leave open, where a violation may come from that.
    fn doubt(&self, guessed: ModelName) -> Option<&'static str> {
        Some(match guessed {
            ModelName::Mutex => {
                "taken for a lock that its holder cannot take again: if it can, say --model \
                 reentrant-lock"
            }
            ModelName::Queue => {
                "taken for a first-in first-out queue: if it promises no order, say --model \
                 total-queue"
            }
            ModelName::Bank if self.all().all(|event| event.f != "transfer") => {
                "taken for accounts whose total stays, since each read gives numbers by name: if \
                 it is one value, say --model register"
            }
            _ => return None,
        })
    }

    /// Puts them in the order of their indices, where the file has them in another. Where two
    /// events have one index it is not that of the history.
    fn arrange(&mut self, lines: &mut Reading) -> Result<(), FormatError> {
        let index = |stamped: &StampedEvent| stamped.stamp.index;
        if self.events.is_sorted_by_key(index) {
            return Ok(());
        }
        self.read(lines, LOOK_AHEAD_MAX)?;
        let all: BTreeSet<u64> = self.events.iter().filter_map(index).collect();
        let is_whole = self.is_all && all.len() == self.events.len();
        if !is_whole {
            return Ok(());
        }
        self.events.sort_indirectly(index);
        for (place, stamped) in (0..).zip(&mut self.events) {
            if !stamped.stamp.is_timed {
                stamped.event.time = Time(place);
            }
        }
        Ok(())
    }

    /// The same by their times, where no index says another order, for what is judged as it comes.
    /// Where a clock was set back it stays as it is.
    fn arrange_by_time(&mut self, lines: &mut Reading) -> Result<(), FormatError> {
        let time = |stamped: &StampedEvent| stamped.event.time;
        let has_index = |stamped: &StampedEvent| stamped.stamp.index.is_some();
        if self.events.is_sorted_by_key(time) || self.events.iter().any(has_index) {
            return Ok(());
        }
        self.read(lines, LOOK_AHEAD_MAX)?;
        let mut latest: BTreeMap<Process, Time> = BTreeMap::new();
        let keeps_order = |Event { process, time, .. }: &Event| {
            latest
                .insert(*process, *time)
                .is_none_or(|before| before <= *time)
        };
        if self.is_all && self.all().all(keeps_order) {
            self.events.sort_indirectly(time);
        }
        Ok(())
    }
}
