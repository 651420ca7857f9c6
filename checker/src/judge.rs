//! The implementation of [`check`](crate::check).

mod checker;
mod checks;
mod clients;
mod clock;
mod dispute;
mod error;
pub(crate) mod facts;
mod feed;
pub(crate) mod file;
mod file_state;
pub(crate) mod guess;
mod initial;
mod keys;
mod level;
mod lines;
mod look_ahead;
mod model_name;
mod models;
mod object;
mod operations;
mod options;
mod reading;
mod sinks;
mod source;
mod transactions;
mod values;

use sinks::EventSink;

pub use crate::compat::judge::*;
pub use checker::{CheckResult, Checker};
pub use error::{CheckError, EventError, FileError, UnsupportedOptions};
pub use facts::Note;
pub use file::FileResult;
pub use initial::{Initial, ParseInitialError};
pub use level::Level;
pub use model_name::ModelName;
pub use options::CheckOptions;
