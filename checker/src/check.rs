//! Checks a history file, or a stream of events, against a built-in model.

pub use crate::judge::file::check_file;
pub use crate::judge::{
    CheckError, CheckOptions, CheckResult, Checker, EventError, FileError, FileResult, Initial,
    Level, ModelName, ParseInitialError, UnsupportedOptions,
};
