//! Reads Java's exceptions, and the fatal errors of its virtual machine.

use super::{
    report::{Fatality, Log, Report, label},
    symbol,
};
use crate::process::stack_trace::LineKind;

const LIBRARY_PREFIXES: [&str; 7] = [
    "java.", "javax.", "jdk.", "sun.", "com.sun.", "scala.", "kotlin.",
];
const FATAL_ERROR: &str = "# A fatal error has been detected by the Java Runtime Environment";

/// Returns the exception that starts at the log line with index `at`, if one does. The report's
/// one-line statement ends with the root cause (the last `Caused by:`), and its functions are those
/// of the innermost cause that has any of the program's own.
pub(super) fn read_exception(log: &Log<'_>, at: usize) -> Option<Report> {
    let line = log.text(at);
    let is_frame =
        |index: usize| (log.lines.get(index)).is_some_and(|line| line.kind == LineKind::JavaFrame);
    let is_uncaught = line.trim_start().starts_with("Exception in thread ");
    let is_logged = is_frame(at + 1) && (line.contains("Exception") || line.contains("Error"));
    if !(is_uncaught || is_logged) || is_nested_exception(line) {
        return None;
    }

    let (mut statement, mut end) = log.statement(at, 0);
    let trace_start = end;
    while is_frame(end) || is_nested_exception(log.text(end)) {
        end += 1;
    }

    let trace = Vec::from_iter(log.texts(trace_start).take(end - trace_start));
    let mut causes = trace.iter().filter_map(|it| it.strip_prefix("Caused by: "));
    if let Some(cause) = causes.next_back() {
        statement = format!("{statement}; caused by {cause}");
    }
    let stacks = trace.rsplit(|line| line.starts_with("Caused by: "));
    let functions = stacks.map(functions_of).find(|all| !all.is_empty());

    let mut report = Report::fatal(statement, functions.unwrap_or_default(), at..end);
    if !is_uncaught {
        // The server may have logged and handled it, so it explains an exit only near the log's
        // end.
        report.fatality = Fatality::of_exception(at + 1);
    }
    Some(report)
}

/// Returns true if `line` introduces an exception within the trace of another one.
pub(super) fn is_nested_exception(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("Caused by: ") || line.starts_with("Suppressed: ")
}

/// Returns the program's methods in the `stack` of one exception, without those it suppressed.
fn functions_of(stack: &[&str]) -> Vec<String> {
    let method = |frame: &&str| {
        let (name, _) = frame.trim_start().strip_prefix("at ")?.split_once('(')?;
        // A class loader and a module can precede the class.
        let name = name.rsplit('/').next()?;
        let is_library = LIBRARY_PREFIXES.iter().any(|start| name.starts_with(start))
            || name.contains(".Preconditions.");
        (!is_library).then(|| name.to_owned())
    };
    let own = stack.iter().take_while(|line| !is_nested_exception(line));
    own.filter_map(method).collect()
}

/// Returns the fatal error that starts at the line `at`, if one does.
pub(super) fn read_fatal_error(log: &Log<'_>, at: usize) -> Option<Report> {
    if !log.text(at).starts_with(FATAL_ERROR) {
        return None;
    }
    let end = log.position(at, |line| !line.starts_with('#'));
    let lines = log.texts(at).take(end - at).skip(1);
    let mut lines = lines.map(|line| line.trim_start_matches(['#', ' ']));

    // The first text after the heading names the error. Its pid and thread id differ between runs.
    let error = lines.find(|line| !line.is_empty())?;
    let error = error.split(", pid=").next()?;
    let frame = lines.skip_while(|it| *it != "Problematic frame:").nth(1);
    let functions = Vec::from_iter(frame.and_then(problematic_function));

    let statement = format!("{}: {error}", label::JVM);
    Some(Report::fatal(statement, functions, at..end))
}

/// Returns the function in `V  [libjvm.so+0x7f4]  Unsafe_PutInt+0x124` or `j  kv.Log.sync()V+3`.
fn problematic_function(frame: &str) -> Option<String> {
    // `J` and `j` mark compiled and interpreted Java code. Other frames are native code.
    if frame.starts_with(['J', 'j']) {
        let (before, _) = frame.split_once('(')?;
        return before.split(' ').next_back().map(str::to_owned);
    }
    let (_, native) = frame.split_once(']')?;
    symbol::program_function(native.split("+0x").next()?)
}
