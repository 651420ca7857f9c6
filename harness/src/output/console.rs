//! Terminal output. A closed terminal never aborts a run, and control characters and CI commands
//! are escaped with [`printable`].

use super::exit::Exit;
use crate::output::printable;
use parking_lot::Mutex;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::sync::mpsc::Sender;

/// The output of a command.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Printed {
    /// The text for stdout.
    pub stdout: String,
    /// The text for stderr.
    pub stderr: String,
}

/// The output so far, while [`capture`] is running.
static CAPTURED: Mutex<Option<Printed>> = Mutex::new(None);

/// The recipient of the lines for stderr, while an interactive prompt owns the terminal. Its line
/// editor prints them without garbling the user's input.
static DIVERSION: Mutex<Option<Sender<String>>> = Mutex::new(None);

/// Sends the lines of [`print_error_line`] to `editor` from now on, or else to stderr again.
pub(crate) fn divert_error_lines(editor: Option<Sender<String>>) {
    *DIVERSION.lock() = editor;
}

/// Calls `work`, and returns the output of all threads meanwhile instead of writing it. Concurrent
/// calls run one after another.
pub fn capture<T>(work: impl FnOnce() -> T) -> (T, Printed) {
    static TURN: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let _turn = TURN.lock();
    *CAPTURED.lock() = Some(Printed::default());
    let result = work();
    (result, CAPTURED.lock().take().unwrap_or_default())
}

/// Returns true if the lines of [`print_error_line`] go to a terminal.
pub(crate) fn is_terminal() -> bool {
    CAPTURED.lock().is_none() && io::stderr().is_terminal()
}

/// Writes a line to stderr, ignoring errors.
pub(crate) fn print_error_line(line: impl std::fmt::Display) {
    let line = printable::log(&line.to_string());
    if let Some(printed) = &mut *CAPTURED.lock() {
        printed.stderr.extend([&line, "\n"]);
        return;
    }
    if let Some(editor) = &*DIVERSION.lock() {
        drop(editor.send(line + "\n"));
        return;
    }
    drop(writeln!(io::stderr().lock(), "{line}"));
}

/// Writes `text` to stdout and flushes it.
///
/// # Errors
/// If the write fails. A broken pipe, as caused by `head`, is not an error.
pub(crate) fn print(text: &str) -> io::Result<()> {
    print_document(&printable::log(text))
}

/// Like [`print()`], but escapes only control characters. This is for output that is saved and read
/// back, such as a plan, whose scripts may contain `##[`.
pub(crate) fn print_document(text: &str) -> io::Result<()> {
    let text = printable::block(text);
    if let Some(printed) = &mut *CAPTURED.lock() {
        printed.stdout += &text;
        return Ok(());
    }
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

/// Returns `exit` if the command's output was `printed`. Otherwise reports the error and returns
/// the more severe of `exit` and a harness failure, so that a violation is never hidden.
pub(crate) fn exit_after_printing(printed: io::Result<()>, exit: Exit) -> Exit {
    match printed {
        Ok(()) => exit,
        Err(error) => {
            print_error_line(format_args!("ordeal: cannot write to stdout: {error}"));
            exit.worse(Exit::Harness)
        }
    }
}
