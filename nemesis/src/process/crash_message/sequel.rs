//! Appends the sequel of a Rust panic to its message, and parses that again.
//!
//! A panic ends only its own thread. Other threads may then panic because of it, or the process may
//! run on and end for another reason. A message states both after the panic's own statement:
//!
//! ```text
//!   FIRST PANIC[; then LAST PANIC][; the process ran on] [in FUNCTION]
//! ```
//!
//! [`crate::process::UnexpectedExit`] has only one string for a crash. No other code parses this
//! notation.

use super::{
    go,
    location::{split_function, with_function},
    report::label,
    rust,
};

const THEN: &str = "; then ";
const RAN_ON: &str = "; the process ran on";

/// The events that followed the failure in a message.
#[derive(Default)]
pub(super) struct Sequel {
    /// The statement of the last panic that resulted from the failure.
    pub(super) consequence: Option<String>,
    /// Whether the process logged more after its last panic than a shutdown explains.
    pub(super) has_run_on: bool,
}

impl Sequel {
    pub(super) fn append_to(&self, mut statement: String) -> String {
        if let Some(consequence) = &self.consequence {
            statement += THEN;
            statement += consequence;
        }
        if self.has_run_on {
            statement += RAN_ON;
        }
        statement
    }
}

/// The parts of a crash message by which the crash is identified.
#[derive(Debug)]
pub struct CrashIdentity {
    /// The first failure, and its function. Its consequences can differ between runs.
    pub failure: String,
    /// Whether the failure is a Rust panic, which can end a process only by an exit or an abort.
    pub is_panic: bool,
    /// Whether the process survived the failure for so long that its end may have another reason.
    pub has_run_on: bool,
    /// The message that version 0.1.1 gave the crash, if it recognized the format.
    pub former: Option<String>,
}

impl CrashIdentity {
    /// Reads a message that [`super::last_panic`] has returned.
    pub fn of(message: &str) -> Self {
        let (text, function) = split_function(message);
        let without_end = text.strip_suffix(RAN_ON);
        let has_run_on = without_end.is_some();
        let statements = without_end.unwrap_or(&text);

        let (first, last) = statements
            .rsplit_once(THEN)
            .filter(|(_, last)| rust::is_panic(last))
            .unwrap_or((statements, statements));
        CrashIdentity {
            failure: with_function(first, function),
            is_panic: rust::is_panic(first),
            has_run_on,
            former: (!is_recent_format(last)).then(|| go::without_signal(last).to_owned()),
        }
    }
}

/// Returns true if `statement` comes from a format that version 0.1.1 did not recognize.
fn is_recent_format(statement: &str) -> bool {
    const LABELS: [&str; 7] = [
        label::ERLANG,
        label::GLOG,
        label::JVM,
        label::LIBC,
        label::PYTHON,
        label::RACE_DETECTOR,
        label::REDIS,
    ];
    let name = statement.split(": ").next().unwrap_or_default();
    LABELS.contains(&name) || name.ends_with(label::SANITIZER)
}
