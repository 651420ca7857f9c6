//! Reads the bug reports of Redis and its forks.

use super::{
    report::{Fatality, Log, Report, label},
    symbol::program_function,
};

/// Text that identifies the line with the failure: a failed assertion, a panic or a signal.
const FAILURES: [&str; 3] = ["==> ", "Guru Meditation: ", " crashed by signal: "];
/// The text of a crash by SIGABRT.
const ABORT: &str = " crashed by signal: 6,";
/// The functions that print a report, which older versions include in its stack.
const REPORTERS: [&str; 3] = ["logStackTrace", "printCrashReport", "sigsegvHandler"];

/// Returns the report that starts at the line `at`, if one does.
pub(super) fn read(log: &Log<'_>, at: usize) -> Option<Report> {
    let line = log.text(at);
    if !line.starts_with("=== ") || !line.contains(" BUG REPORT START") {
        return None;
    }
    let closing = log.position(at, |line| line.contains(" BUG REPORT END"));
    let body = Vec::from_iter(log.texts(at).take(closing - at));

    // The prefix up to `#` is dropped, because it has the server's role, which differs between
    // runs.
    let states_failure = |line: &&&str| FAILURES.iter().any(|part| line.contains(part));
    let failure = *body.iter().find(states_failure)?;
    let failure = failure.split_once(" # ").map_or(failure, |(_, text)| text);

    // Indented advice on reporting the bug follows the closing line, and belongs to the report.
    let is_advice = |line: &str| line.is_empty() || line.starts_with(' ');
    Some(Report {
        statement: format!("{}: {}", label::REDIS, failure.trim_start_matches("==> ")),
        functions: functions(&body),
        lines: at..log.position(closing + 1, |line| !is_advice(line)),
        fatality: if failure.contains(ABORT) {
            Fatality::Abort
        } else {
            Fatality::Certain
        },
        is_unfinished: closing == log.lines.len(),
    })
}

/// Returns the functions of the thread that failed. If a report has the stacks of all threads, in
/// any order, an asterisk marks that one.
fn functions(body: &[&str]) -> Vec<String> {
    let is_heading = |line: &&str| *line == "Backtrace:" || line.ends_with(" *");
    let stack = body.iter().copied().skip_while(|it| !is_heading(it));
    let frames = stack.take_while(|line| !line.is_empty());
    frames.filter_map(function).collect()
}

/// Returns the program's function in `redis-server *:6379(call+0xdb)[0x555688fed6fb]`.
fn function(frame: &str) -> Option<String> {
    let (file, symbol) = frame.rsplit_once('(')?;
    let (name, _offset) = symbol.split_once('+')?;
    let is_own = !file.contains("/libc.so") && !REPORTERS.contains(&name);
    program_function(name).filter(|_| is_own)
}
