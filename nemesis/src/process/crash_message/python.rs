//! Reads Python's exceptions, and the fatal errors of its interpreter.

use super::report::{Fatality, Log, Report, label};
use crate::process::stack_trace::{Line, LineKind};

/// Returns the exception that the line `at` states, if it does. Its traceback precedes it.
pub(super) fn read_exception(log: &Log<'_>, at: usize) -> Option<Report> {
    let is_frame = |line: &&Line<'_>| line.kind == LineKind::PythonFrame;
    let frames = Vec::from_iter(log.lines[..at].iter().rev().take_while(is_frame));
    let before = (at - frames.len()).checked_sub(1);
    let heading = before.map_or("", |index| log.text(index));
    // "Most recent call first" heads a dump by `faulthandler`, which no exception follows.
    if frames.is_empty() || heading.ends_with("(most recent call first):") {
        return None;
    }

    // Python does not mark the further lines of a message. After an exit, all directly following
    // messages are taken as such lines. In a running process, they may be unrelated.
    let further_lines_max = if log.has_exited { usize::MAX } else { 0 };
    let (statement, end) = log.statement(at, further_lines_max);
    let functions = frames.iter().filter_map(|line| function(line.text));
    let start = at - frames.len() - usize::from(heading.starts_with("Traceback "));
    Some(Report {
        fatality: Fatality::of_exception(at + 1),
        ..Report::fatal(statement, functions.collect(), start..end)
    })
}

/// Returns the fatal error that starts at the line `at`, if one does. `faulthandler` reports
/// signals in this way.
pub(super) fn read_fatal_error(log: &Log<'_>, at: usize) -> Option<Report> {
    let line = log.text(at);
    let error = line.strip_prefix(label::PYTHON)?.strip_prefix(": ")?;

    let stack = log.position(at, |line| line.starts_with("Current thread ")) + 1;
    let frames = log.texts(stack).take_while(|line| line.starts_with("  "));
    let functions = frames.filter_map(function).collect();
    let mut report = Report::fatal(line.to_owned(), functions, at..at + 1);
    // This only reports SIGABRT. An earlier report may have the reason for it.
    if error == "Aborted" {
        report.fatality = Fatality::Abort;
    }
    Some(report)
}

/// Returns the program's function in a frame: `File "kv/log.py", line 4, in sync` gives `log.sync`.
fn function(frame: &str) -> Option<String> {
    let (path, place) = frame.strip_prefix("  File \"")?.split_once("\", ")?;
    let (_, name) = place.split_once(" in ")?;

    let is_standard = path.starts_with("<frozen ")
        || (path.contains("/python3.") && !path.contains("-packages/"));
    let module = path.rsplit('/').next()?.trim_end_matches(".py");
    (!is_standard).then(|| format!("{module}.{name}"))
}
