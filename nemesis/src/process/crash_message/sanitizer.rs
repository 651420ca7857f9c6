//! Parses the reports of AddressSanitizer and its relatives, and of Go's race detector.
//!
//! Each `read*` function tests whether the log line with index `at` starts a report in one format.
//! A report's [`Fatality`] says whether it can explain the process's exit.

use super::{
    go,
    report::{Fatality, Log, Report, label},
    symbol,
};

/// The line before and after the report of a data race.
const RULER: &str = "==================";
/// The number of lines after the summary in which AddressSanitizer reports that it aborts.
const APPENDIX_LINES_MAX: usize = 50;
/// Parts of the paths of the sanitizers' runtimes and of the C library.
const LIBRARY_PATHS: [&str; 6] = [
    "/libsanitizer/",
    "/compiler-rt/",
    "san.so",
    "/sysdeps/",
    "libc.so",
    "libstdc++.so",
];

/// Returns the report of a sanitizer that starts at the line `at`, if one does.
pub(super) fn read(log: &Log<'_>, at: usize) -> Option<Report> {
    let line = log.text(at);
    // For example: `==7==ERROR: AddressSanitizer: heap-use-after-free on address …`.
    let (before, error) = line.split_once("Sanitizer: ")?;
    let (level, tool) = before.rsplit_once(": ")?;
    if !(level.ends_with("ERROR") || level.ends_with("WARNING")) || tool.contains(' ') {
        return None;
    }

    let summary = log.position(at, |line| line.starts_with("SUMMARY: "));
    let body = Vec::from_iter(log.texts(at).take(summary - at));
    let is_race = error.starts_with("data race");
    let functions = functions(&body, function_in_frame, is_race);

    let end = log.lines.len().min(last_line(log, summary, tool) + 1);

    // Drop the addresses and thread ids after the error's name, which differ between runs.
    let error = error.split(" on ").next()?.split(" (").next()?;
    Some(Report {
        statement: format!("{tool}{}: {error}", label::SANITIZER),
        functions,
        lines: at..end,
        fatality: match tool {
            // Leaks are reported when the process is already exiting.
            "Leak" => Fatality::Never,
            "Thread" if level.ends_with("WARNING") => if_last(end),
            _ => Fatality::Certain,
        },
        is_unfinished: summary == log.lines.len(),
    })
}

/// Returns the index of the last line of a report by `tool`, given the index of its `summary`.
fn last_line(log: &Log<'_>, summary: usize, tool: &str) -> usize {
    if log.text(summary + 1) == RULER {
        return summary + 1;
    }
    // AddressSanitizer continues up to the line in which it aborts. A leak report has no such line.
    let mut appendix = log.texts(summary).take(APPENDIX_LINES_MAX);
    match appendix.position(|line| line.ends_with("==ABORTING")) {
        Some(offset) if tool != "Leak" => summary + offset,
        _ => summary,
    }
}

/// Returns the undefined behavior that the line `at` reports, if it does, as in
/// `log.c:11:28: runtime error: signed integer overflow`. A stack trace is optional.
pub(super) fn read_undefined_behavior(log: &Log<'_>, at: usize) -> Option<Report> {
    let (place, error) = log.text(at).split_once(": runtime error: ")?;
    // The line and column numbers distinguish this from Go's `panic: runtime error: …`.
    let numbers = place.rsplit(':').map_while(|it| it.parse::<u32>().ok());
    if numbers.count() < 2 {
        return None;
    }

    let is_part = |line: &str| is_frame(line) || line.is_empty() || line.starts_with("SUMMARY: ");
    let end = log.position(at + 1, |line| !is_part(line));
    let body = Vec::from_iter(log.texts(at).take(end - at));
    let file = place.rsplit('/').next()?;
    let statement = format!("UndefinedBehavior{}: {file}: {error}", label::SANITIZER);
    let functions = functions(&body, function_in_frame, false);
    Some(Report {
        fatality: if_last(end),
        ..Report::fatal(statement, functions, at..end)
    })
}

/// Returns the report of Go's race detector that starts at the line `at`, if one does.
pub(super) fn read_go_race(log: &Log<'_>, at: usize) -> Option<Report> {
    if log.text(at) != "WARNING: DATA RACE" {
        return None;
    }
    let ruler = log.position(at, |line| line == RULER);
    let body = Vec::from_iter(log.texts(at).take(ruler - at));
    let end = log.lines.len().min(ruler + 1);
    Some(Report {
        statement: format!("{}: data race", label::RACE_DETECTOR),
        functions: functions(&body, |line| go::program_function(line.trim()), true),
        lines: at..end,
        fatality: if_last(end),
        is_unfinished: ruler == log.lines.len(),
    })
}

/// Returns the fatality of a report after which a program continues, unless an option stops it.
/// Such a report explains an exit only if the log has no message from the line `from` on.
fn if_last(from: usize) -> Fatality {
    Fatality::IfLast {
        from,
        messages_max: 0,
    }
}

/// Returns the functions of the first stack in `body` that has any. Either access of a race can
/// come first, so a race has one entry that names both, in alphabetical order.
fn functions(body: &[&str], function: fn(&str) -> Option<String>, is_race: bool) -> Vec<String> {
    let of_paragraph = |lines: &[&str]| Vec::from_iter(lines.iter().copied().filter_map(function));
    let paragraphs = body.split(|line| line.is_empty());
    let mut stacks = paragraphs.map(of_paragraph).filter(|all| !all.is_empty());
    if !is_race {
        return stacks.next().unwrap_or_default();
    }

    let mut accesses = Vec::from_iter(stacks.take(2).map(|mut stack| stack.remove(0)));
    accesses.sort();
    accesses.dedup();
    Vec::from_iter((!accesses.is_empty()).then(|| accesses.join(",")))
}

fn is_frame(line: &str) -> bool {
    line.starts_with(' ') && line.trim_start().starts_with('#')
}

/// Returns the program's function in `#1 0x557c32a4a24d in sync log.c:7` or `#1 sync log.c:7`.
fn function_in_frame(line: &str) -> Option<String> {
    if !is_frame(line) || LIBRARY_PATHS.iter().any(|path| line.contains(path)) {
        return None;
    }
    let (_number, frame) = line.trim_start().split_once(' ')?;
    if frame.starts_with("0x") {
        return symbol::program_function(frame.split_once(" in ")?.1);
    }
    symbol::program_function(frame)
}
