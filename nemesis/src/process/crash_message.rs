//! Extracts the panic or fatal error message from the log of a crashed process.

use std::ops::Range;

use super::stack_trace::{Line, LineKind, classify};

/// The number of characters after which a quoted message is truncated.
const MESSAGE_MAX: usize = 600;

/// The maximum number of log messages that may follow a Python or logged Java exception that counts
/// as the cause of the exit. If more follow, the server is assumed to have handled the exception.
const TRAILING_MESSAGES_MAX: usize = 3;

/// A crash message, and the indexes of the log lines that it was assembled from.
struct Crash {
    message: String,
    lines: Range<usize>,
}

/// Returns the last crash message in `log`, on one line and without its stack trace.
///
/// Recognizes Rust and Go panics, Java and Python exceptions, uncaught C++ exceptions and failed C
/// assertions.
pub fn last_panic(log: &str) -> Option<String> {
    find_crash(&classify(log.lines())).map(|crash| crash.message)
}

/// Returns the last `lines_max` lines of `log`, skipping blank lines and stack traces. A crash
/// message counts as one line.
pub(super) fn excerpt(log: &str, lines_max: usize) -> Vec<String> {
    let lines = classify(log.lines());
    let crash = find_crash(&lines);
    let quote = |(index, line): (usize, &Line<'_>)| match &crash {
        Some(crash) if index == crash.lines.start => Some(crash.message.clone()),
        Some(crash) if crash.lines.contains(&index) => None,
        _ => line.is_message().then(|| truncate(line.text.to_owned())),
    };
    let newest_first = lines.iter().enumerate().rev().filter_map(quote);
    let mut excerpt: Vec<String> = newest_first.take(lines_max).collect();
    excerpt.reverse();
    excerpt
}

fn find_crash(lines: &[Line<'_>]) -> Option<Crash> {
    let mut trailing = 0;
    for (index, line) in lines.iter().enumerate().rev() {
        if !line.is_message() || is_nested_exception(line.text) {
            continue;
        }
        let next = lines.get(index + 1);
        let is_python = index > 0 && lines[index - 1].kind == LineKind::PythonFrame;
        let is_java = next.is_some_and(|next| next.kind == LineKind::JavaFrame)
            && (line.text.contains("Exception") || line.text.contains("Error"));
        let is_unhandled = (is_python || is_java) && trailing <= TRAILING_MESSAGES_MAX;
        if starts_crash(line.text) || is_unhandled {
            return Some(assemble(lines, index, is_python));
        }
        trailing += 1;
    }
    None
}

/// Joins the crash message that starts at `lines[start]` with its continuation lines and, for
/// Java, its root cause.
fn assemble(lines: &[Line<'_>], start: usize, is_python: bool) -> Crash {
    let first = lines[start].text.trim();
    // Rust prints the location on the first line and the message on the following ones. Go indents
    // continuation lines with a tab, and C++ prints the exception's `what()`.
    let is_multiline = is_python || first.ends_with(':');
    let continues = |line: &&Line<'_>| {
        let is_marked = line.text.starts_with('\t') || line.text.starts_with("  what():");
        line.is_message() && (is_multiline || is_marked)
    };
    let mut parts = vec![first];
    let rest = lines[start + 1..].iter().take_while(continues);
    parts.extend(rest.map(|line| line.text.trim()));
    let mut end = start + parts.len();

    let mut root_cause = None;
    while let Some(line) = lines.get(end)
        && (line.kind == LineKind::JavaFrame || is_nested_exception(line.text))
    {
        root_cause = line.text.strip_prefix("Caused by: ").or(root_cause);
        end += 1;
    }
    let mut message = parts.join(" ");
    if let Some(cause) = root_cause {
        message = format!("{message}; caused by {cause}");
    }
    Crash {
        message: truncate(message),
        lines: start..end,
    }
}

/// Returns true if `line` is the first line that a language runtime prints for a crash.
fn starts_crash(line: &str) -> bool {
    // Go indents the later panics of one crash with a tab.
    let line = line.trim_start_matches(' ');
    let rust = line.starts_with("thread '")
        && (line.contains(" panicked at ") || line.ends_with(" has overflowed its stack"));
    let go = ["panic: ", "fatal error: ", "SIGSEGV: "]
        .iter()
        .any(|start| line.starts_with(start));
    let runtime = line.starts_with("terminate called ") || line.starts_with("Exception in thread ");
    let memory = line.starts_with("memory allocation of ") && line.ends_with(" failed");
    let assert = line.contains("Assertion `") && line.ends_with("failed.");
    rust || go || runtime || memory || assert
}

/// Returns true if `line` introduces a Java exception within the trace of another one.
fn is_nested_exception(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("Caused by: ") || line.starts_with("Suppressed: ")
}

fn truncate(mut message: String) -> String {
    if let Some((at, _)) = message.char_indices().nth(MESSAGE_MAX) {
        message.truncate(at);
        message.push('…');
    }
    message
}

/// Returns true if `line` reports a failure to allocate heap memory or a thread stack. Recognizes
/// the messages of Rust, Go, the C and C++ libraries, the dynamic loader, the JVM, Erlang, Lua,
/// Python and shells.
pub(super) fn is_out_of_memory(line: &str) -> bool {
    const PHRASES: [&str; 21] = [
        "memory allocation of ",
        "out of memory",
        "outofmemory",
        "out of space",
        "insufficient memory",
        "not enough memory",
        "cannot allocate",
        "can't allocate",
        "could not allocate",
        "failed to allocate",
        "unable to allocate",
        "cannot map zero-fill pages",
        "failed to map segment",
        "bad_alloc",
        "memoryerror",
        "memory exhausted",
        "enomem",
        "os error 12",
        "failed to spawn thread",
        "spawn worker thread",
        "failed to create new os thread",
    ];
    let line = line.to_ascii_lowercase();
    // `pthread_create` fails with EAGAIN if it cannot allocate a stack.
    let is_stack = line.contains("thread") && line.contains("resource temporarily unavailable");
    is_stack || PHRASES.iter().any(|phrase| line.contains(phrase))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates a log line: either part of a crash report or arbitrary text.
    fn line() -> impl Strategy<Value = String> {
        let known = prop::sample::select(vec![
            "thread 'main' (7) panicked at src/log.rs:3:5:",
            "panic: the log is corrupt",
            "memory allocation of 99 bytes failed",
            "stack backtrace:",
            "  File \"node.py\", line 4, in apply",
            "\tat Node.main(Node.java:8)",
            "Caused by: java.io.IOException",
            "",
        ]);
        prop_oneof![known.prop_map(str::to_owned), any::<String>()]
    }

    proptest! {
        #[test]
        fn crash_message_is_one_bounded_line(
            lines in prop::collection::vec(line(), 0..20),
        ) {
            let log = lines.join("\n");
            is_out_of_memory(&log);
            prop_assert!(excerpt(&log, 3).len() <= 3);
            if let Some(message) = last_panic(&log) {
                prop_assert!(message.chars().count() <= MESSAGE_MAX + 1);
                prop_assert!(!message.contains('\n'));
            }
        }
    }

    #[test]
    fn finds_rust_panic_before_a_long_backtrace() {
        let backtrace =
            "   3: core::panicking::panic_fmt\n             at library/core\n".repeat(99);
        let log = format!(
            "serving\n\nthread 'main' (7) panicked at src/log.rs:3:5:\nthe log is corrupt\nat \
             entry 9\nstack backtrace:\n{backtrace}"
        );
        assert_eq!(
            last_panic(&log).unwrap(),
            "thread 'main' (7) panicked at src/log.rs:3:5: the log is corrupt at entry 9"
        );
    }

    #[test]
    fn recognizes_single_line_crash_messages() {
        for line in [
            "panic: runtime error: index out of range [3] with length 3",
            "fatal error: all goroutines are asleep - deadlock!",
            "memory allocation of 67108864 bytes failed",
            "terminate called after throwing an instance of 'std::bad_alloc'",
            "node: log.c:7: append: Assertion `term > 0' failed.",
            "Exception in thread \"main\" java.lang.OutOfMemoryError: Java heap space",
        ] {
            let log = format!("started\n{line}\n\ngoroutine 1 [running]:\n");
            assert_eq!(last_panic(&log).as_deref(), Some(line));
        }
    }

    #[test]
    fn distinguishes_allocation_failures_from_other_errors() {
        for line in [
            "memory allocation of 67108864 bytes failed",
            "runtime: out of memory: cannot allocate 4194304-byte block (3768320 in use)",
            "terminate called after throwing an instance of 'std::bad_alloc'",
            "Exception in thread \"main\" java.lang.OutOfMemoryError: Java heap space",
            "# There is insufficient memory for the Java Runtime Environment to continue.",
            "eheap_alloc: Cannot allocate 1098556 bytes of memory (of type \"heap\").",
            "PANIC: unprotected error in call to Lua API (not enough memory)",
            "sh: 1: Out of space",
            "mmap: Cannot allocate memory",
            "Error: failed libjvm.so, because libjvm.so: cannot map zero-fill pages",
            "kv: libz.so: failed to map segment from shared object",
            "OS can't spawn worker thread: Resource temporarily unavailable (os error 11)",
            "n4 stops: cannot start a thread: Resource temporarily unavailable (os error 11)",
        ] {
            assert!(is_out_of_memory(line), "{line}");
        }
        for line in [
            "thread 'applier' (7) panicked at src/log.rs:3:5: entry 9 is not there",
            "No space left on device (os error 28)",
            "read: Resource temporarily unavailable (os error 11)",
            "",
        ] {
            assert!(!is_out_of_memory(line), "{line}");
        }
    }

    #[test]
    fn returns_the_last_panic_truncated() {
        let log = "panic: first\npanic: second\nexit status 2\n";
        assert_eq!(last_panic(log).as_deref(), Some("panic: second"));
        assert_eq!(last_panic("I do not panic: never\nlistening\n"), None);
        let long = format!("panic: {}", "ü".repeat(MESSAGE_MAX));
        assert_eq!(last_panic(&long).unwrap().chars().count(), MESSAGE_MAX + 1);
    }

    #[test]
    fn quotes_real_crashes_without_their_stack_traces() {
        let samples = include_str!("crash_message/samples.txt").replace("\\t", "\t");
        let mut report = Vec::new();
        for sample in samples.split("=== ").skip(1) {
            let (name, log) = sample.split_once('\n').unwrap();
            report.push(format!("{name} => {}", last_panic(log).unwrap()));
            report.extend(excerpt(log, 3).iter().map(|line| format!("    | {line}")));
        }
        insta::assert_snapshot!(report.join("\n"));
    }

    #[test]
    fn ignores_exceptions_that_the_process_survived() {
        for trace in [
            "java.io.IOException: reset\n\tat Node.main(Node.java:8)\n",
            "Traceback (most recent call last):\n  File \"a.py\", line 1\nOSError: reset\n",
        ] {
            let log = |messages| format!("{trace}{}", "serving\n".repeat(messages));
            assert!(last_panic(&log(TRAILING_MESSAGES_MAX)).is_some(), "{trace}");
            assert_eq!(last_panic(&log(TRAILING_MESSAGES_MAX + 1)), None);
        }
    }

    #[test]
    fn excerpt_omits_the_crash_of_an_earlier_process() {
        let log = "panic: old\n\ngoroutine 1 [running]:\nmain.main()\n\t./main.go:3\none\ntwo\n";
        assert_eq!(excerpt(log, 2), ["one", "two"]);
    }
}
