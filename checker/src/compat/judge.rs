//! The former names and result types of [`check`].
//!
//! Enums are re-exported, because variants cannot be imported through a type alias.

use std::path::{Path, PathBuf};

use super::Finding;
use crate::budget::Budget;
use crate::check::{self, CheckOptions, Checker, ParseInitialError, check_file_with};
use crate::format::Format;
use crate::history::Event;

pub use super::subject::Subject;
/// Deprecated: renamed to [`check::CheckError`].
pub use crate::check::CheckError as NotJudged;
/// Deprecated: renamed to [`check::EventError`].
pub use crate::check::EventError as Unjudgeable;
/// Deprecated: renamed to [`check::FileError`].
pub use crate::check::FileError as JudgeError;
/// Deprecated: renamed to [`check::UnsupportedOptions`].
pub use crate::check::UnsupportedOptions as UnsupportedQuestion;
pub use crate::check::{Initial, Level, ModelName};

/// The former name of [`CheckOptions`].
#[deprecated(note = "renamed to `check::CheckOptions`")]
pub type Question = CheckOptions;

/// The former name of [`ParseInitialError`].
#[deprecated(note = "renamed to `check::ParseInitialError`")]
pub type NoValue = ParseInitialError;

/// The options of [`check_file`].
#[derive(Clone, Copy, Debug, Default)]
#[deprecated(note = "use `check::CheckOptions`")]
pub struct Options {
    /// The format of the file. It is detected if `None`.
    pub format: Option<Format>,
    /// The model to check against. It is detected if `None`.
    pub model: Option<Subject>,
    /// The search budget for each key.
    pub budget: Budget,
}

/// The result of [`check_file`].
#[derive(Clone, Debug)]
#[deprecated(note = "use `check::FileResult`")]
pub struct Report {
    /// The path of the file.
    pub path: PathBuf,
    /// The format that the file was read in.
    pub format: Format,
    /// The model that the history was checked against.
    pub model: Subject,
    /// The number of events in the history.
    pub events: usize,
    /// The number of the last line, if it was truncated and therefore ignored.
    pub torn: Option<usize>,
    /// The result of the check.
    pub finding: Finding,
    /// A plain-text explanation of each violation, with a diagram.
    pub explanation: Option<String>,
}

/// Checks the history file at `path` against one of the models in [`Subject`].
///
/// # Errors
/// If the file cannot be read, is not a valid history, or its format or model cannot be detected.
#[deprecated(note = "use `check::check_file`")]
pub fn check_file(path: &Path, options: &Options) -> Result<Report, JudgeError> {
    let options = CheckOptions {
        format: options.format,
        model: options.model.map(ModelName::from),
        budget: options.budget,
        ..CheckOptions::default()
    };
    match check_file_with(path, &options, |model| Subject::of(model).map(Into::into)) {
        Ok(result) => Ok(Report {
            path: result.path,
            format: result.format,
            model: Subject::of(result.model).expect("the filter accepts only subjects"),
            events: result.events,
            torn: result.torn,
            finding: result.finding.into(),
            explanation: result.explanation,
        }),
        Err(NotJudged::File(error)) => Err(error),
        Err(NotJudged::Unsupported { source, .. }) => {
            unreachable!("every model supports the default options: {source}")
        }
    }
}

/// The result of [`judge_file`].
#[derive(Clone, Debug)]
#[non_exhaustive]
#[deprecated(note = "use `check::FileResult`")]
pub struct FileVerdict {
    /// The path of the file.
    pub path: PathBuf,
    /// The format that the file was read in.
    pub format: Format,
    /// The model that the history was checked against.
    pub model: ModelName,
    /// The number of events in the history.
    pub events: usize,
    /// The number of the last line, if it was truncated and therefore ignored.
    pub torn: Option<usize>,
    /// The result of the check.
    pub finding: Finding,
    /// A plain-text explanation of each violation, with a diagram.
    pub explanation: Option<String>,
    /// Remarks on how the file was interpreted, one sentence each.
    pub notes: Vec<String>,
}

/// Checks the history file at `path`.
///
/// # Errors
/// As for [`check::check_file`].
#[deprecated(note = "use `check::check_file`")]
pub fn judge_file(path: &Path, question: &Question) -> Result<FileVerdict, NotJudged> {
    let result = check::check_file(path, question)?;
    Ok(FileVerdict {
        path: result.path,
        format: result.format,
        model: result.model,
        events: result.events,
        torn: result.torn,
        finding: result.finding.into(),
        explanation: result.explanation,
        notes: result.notes.iter().map(ToString::to_string).collect(),
    })
}

/// The result of [`Judge::finish`].
#[derive(Clone, Debug)]
#[deprecated(note = "use `check::CheckResult`")]
pub struct Judged {
    /// The number of events in the history.
    pub events: usize,
    /// The result of the check.
    pub finding: Finding,
    /// A plain-text explanation of each violation, with a diagram.
    pub explanation: Option<String>,
}

/// A [`Checker`] whose result holds rendered messages instead of typed fields.
#[derive(Debug)]
#[deprecated(note = "use `check::Checker`")]
pub struct Judge(Checker);

impl Judge {
    /// Creates a checker for `subject` with the default options.
    pub fn of(subject: Subject) -> Self {
        Judge::with_keys(subject, |key| Some(key.to_owned()))
    }

    /// Creates a checker for `subject` that displays each key as `words` returns it.
    pub fn with_keys(subject: Subject, words: fn(&str) -> Option<String>) -> Self {
        let judge = Judge::asked_in_words(subject.into(), &Question::default(), words);
        judge.expect("every model supports the default options")
    }

    /// Calls [`Checker::new`].
    ///
    /// # Errors
    /// If `model` does not support the level or the initial value in `question`.
    pub fn asked(model: ModelName, question: &Question) -> Result<Self, UnsupportedQuestion> {
        Checker::new(model, question).map(Judge)
    }

    /// Calls [`Checker::with_key_format`].
    ///
    /// # Errors
    /// If `model` does not support the level or the initial value in `question`.
    pub fn asked_in_words(
        model: ModelName,
        question: &Question,
        words: fn(&str) -> Option<String>,
    ) -> Result<Self, UnsupportedQuestion> {
        Checker::with_key_format(model, question, words).map(Judge)
    }

    /// Calls [`Checker::record`].
    ///
    /// # Errors
    /// If the model has no such operation, or the event is out of order for its process.
    pub fn see(&mut self, line: usize, event: &Event) -> Result<(), Unjudgeable> {
        self.0.record(line, event)
    }

    /// Calls [`Checker::finish`].
    pub fn finish(self, budget: &Budget) -> Judged {
        let result = self.0.finish(budget);
        Judged {
            events: result.events,
            finding: result.finding.into(),
            explanation: result.explanation,
        }
    }
}

impl Initial {
    /// The former name of [`Initial::is_unspecified`].
    #[deprecated(note = "renamed to `is_unspecified`")]
    pub fn is_unsaid(&self) -> bool {
        self.is_unspecified()
    }
}
