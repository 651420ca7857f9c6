//! From a history file to a verdict: format and model are guessed where they are unambiguous.
//!
//! A file is read once, event by event, and of each operation a few packed bytes are kept, key by
//! key; only the keys that are being judged are unpacked, and of a verdict only what is told of it
//! stays. So a large file needs a fraction of its size as memory (`benches/README.md` has measured
//! it), as long as it is not all about one key.
//!
//! ```
//! use std::path::Path;
//!
//! use ordeal_checker::check::{ModelName, CheckOptions, check_file};
//! use ordeal_checker::verdict::Validity;
//!
//! let file = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/histories/stale-read.edn");
//! let answer = check_file(Path::new(file), &CheckOptions::default())?;
//! assert_eq!(answer.model, ModelName::Register); // told from its operations
//! assert_eq!(answer.finding.validity, Validity::Invalid);
//! assert_eq!(answer.finding.anomalies[0].lines, [5, 3, 1]); // the read, and whom it contradicts
//! # Ok::<(), ordeal_checker::check::CheckError>(())
//! ```
//!
//! [`CheckOptions`] has what may be said of a file: its format and model, what its objects held at
//! first, how strictly it is judged, and what that may cost.
//!
//! *Before: [`format`](mod@crate::format) · [contents](crate) · next: while a run goes on,
//! [`Monitor`](crate::linearizability::Monitor).*

mod checks;
mod clients;
mod clock;
mod dispute;
mod feed;
pub(crate) mod file;
mod file_state;
pub(crate) mod guess;
mod initial;
mod keys;
mod level;
mod lines;
mod model_name;
mod models;
mod object;
mod question;
mod reading;
mod sinks;
mod source;
mod transactions;
mod values;
mod verdict_text;

use std::borrow::Cow;
use std::path::PathBuf;

use crate::budget::Budget;
use crate::finding::{Details, Finding};
use crate::format::{Format, FormatError, steps};
use crate::history::{Event, EventKind, MalformedHistory};
use crate::model::Set;
use crate::verdict::Validity;
use clients::ClientStates;
use clock::EventOrder;
use file_state::FileState;
use keys::ObjectKeys;
use model_name::Method;
use models::FileModel;
use reading::InputError;
use sinks::sink_for;
use source::SourceFile;
use values::Values;

pub use crate::compat::judge::*;
pub use initial::{Initial, ParseInitialError};
pub use level::Level;
pub use model_name::ModelName;
pub use question::{CheckError, CheckOptions, FileResult, UnsupportedOptions};

/// A file that could not be judged.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// It could not be opened or read.
    #[error("{path}: {source}")]
    Io {
        /// Which file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// It is not what it should be.
    #[error("{path}: {source}")]
    Format {
        /// Which file.
        path: PathBuf,
        /// Where and how.
        source: FormatError,
    },
    /// Its events are no history.
    #[error("{path}: line {line}: {}", source.without_time())]
    Malformed {
        /// Which file.
        path: PathBuf,
        /// Where.
        line: usize,
        /// How.
        source: MalformedHistory,
    },
    /// It has no operation of a client.
    #[error("{0}: there is no operation of a client in it, read as {1}: nothing to judge")]
    Empty(PathBuf, Format),
    /// Its format cannot be told.
    #[error(
        "{0}: cannot tell the format, for it is empty or begins like none of them; say --format \
         jsonl, edn, json or console"
    )]
    UnknownFormat(PathBuf),
    /// Its model cannot be told.
    #[error(
        "{path}: cannot tell the model from the operations ({operations}): {why}; say --model with \
         one of {models}",
        models = ModelName::names()
    )]
    UnknownModel {
        /// Which file.
        path: PathBuf,
        /// What operations there are.
        operations: String,
        /// None fits, or more than one.
        why: String,
    },
}

/// An event that cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum EventError {
    /// It is no operation of that object.
    #[error(transparent)]
    Foreign(#[from] FormatError),
    /// No client can have seen that.
    #[error("line {line}: {source}")]
    Malformed {
        /// Where.
        line: usize,
        /// How.
        source: MalformedHistory,
    },
}

/// A judged history.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CheckResult {
    /// How many events it has.
    pub events: usize,
    /// The verdict.
    pub finding: Finding,
    /// The verdict with its evidence drawn for a terminal, where there is something to explain.
    pub explanation: Option<String>,
}

/// A history that is shown event by event, and judged when there are no more. Of each operation a
/// few packed bytes are kept.
pub struct Checker {
    sink: Box<dyn EventSink>,
    model: ModelName,
    file: FileState,
    keys: ObjectKeys,
    /// Some operation is known to have happened.
    has_happened: bool,
    /// And the result of some is known.
    has_result: bool,
}

/// What becomes of the events of one kind of object.
trait EventSink: Send {
    /// Refuses first values that no such object begins with.
    fn begin_with(&mut self, initial: &Initial) -> Result<(), InputError>;

    fn see(&mut self, file: &mut FileState, line: usize, event: &Event) -> Result<(), EventError>;

    /// Keys that have a first value, and no operation.
    fn unused_keys(&self, initial: &Initial) -> Vec<String>;

    fn finish(self: Box<Self>, file: &mut FileState, budget: &Budget) -> CheckResult;
}

/// Why a history is neither right nor wrong.
const NOTHING: &str = "nothing to judge: no operation is known to have happened";
const UNSEEN: &str = "nothing to judge: no read of the set returned more than nil, which does not \
                      say what is in it";

impl Checker {
    /// Of that model, at the level and with the first values that the question has.
    ///
    /// # Errors
    /// If that model is not judged at that level, or does not begin with such values.
    pub fn new(model: ModelName, question: &CheckOptions) -> Result<Self, UnsupportedOptions> {
        Checker::with_key_format(model, question, |key| Some(key.to_owned()))
    }

    /// The same, where a key is told in those words.
    ///
    /// # Errors
    /// If that model is not judged at that level, or does not begin with such values.
    pub fn with_key_format(
        model: ModelName,
        question: &CheckOptions,
        words: fn(&str) -> Option<String>,
    ) -> Result<Self, UnsupportedOptions> {
        let mut sink = sink_for(model, question.level)?;
        let mut values = Values::default();
        let initial = question.initial.for_model(model, &mut values);
        let begun = sink.begin_with(&initial);
        begun.map_err(|why| UnsupportedOptions::FirstValue {
            model,
            initial: question.initial.to_string(),
            why,
        })?;
        let file = FileState {
            level: question.level,
            words: match model {
                // They are one object, unless events say more.
                ModelName::Registers => |key| (!key.is_empty()).then(|| key.to_owned()),
                _ => words,
            },
            initial,
            values,
            clients: ClientStates::default(),
            source: SourceFile::default(),
            order: EventOrder::Times,
            names: Vec::new(),
        };
        Ok(Checker {
            sink,
            model,
            file,
            keys: ObjectKeys::new(true),
            has_happened: false,
            has_result: false,
        })
    }

    /// Takes note of an event, which ends on that line of its file. Those of one process come in
    /// their order. `[a b]` is a key and its value, where the event has no key beside it; of a file
    /// [`check_file`] finds out.
    ///
    /// # Errors
    /// If it is no operation of that object, or its process cannot do that now.
    pub fn record(&mut self, line: usize, event: &Event) -> Result<(), EventError> {
        let event = &mut Cow::Borrowed(event);
        self.keys.lift(self.model, event);
        if self.model.has_steps() {
            steps::rename(event);
        }
        // Other models have objects of their own under each key.
        if self.model.method() == Method::Dependencies {
            self.keys.qualify_names(event);
        }
        self.file.values.number(self.model, event);
        self.sink.see(&mut self.file, line, event)?;
        self.keys.follow(event);
        let is_answer = event.kind == EventKind::Ok;
        self.has_happened |= is_answer;
        self.has_result |= is_answer && !(self.model == ModelName::Set && Set::lacks_result(event));
        Ok(())
    }

    /// The verdict on all that was seen, with so much spent on each key.
    pub fn finish(mut self, budget: &Budget) -> CheckResult {
        let mut judged = self.sink.finish(&mut self.file, budget);
        if !self.has_result && judged.finding.validity != Validity::Invalid {
            judged.finding.validity = Validity::Unknown;
            let why = if self.has_happened { UNSEEN } else { NOTHING };
            judged.finding.details = Details::opaque(why.to_owned());
        }
        verdict_text::restore_values(&mut judged, &self.file.values);
        verdict_text::name_clients(&mut judged, &self.file.names);
        judged
    }
}

impl std::fmt::Debug for Checker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Checker").finish_non_exhaustive()
    }
}
