//! Reads lines on a thread of its own, so that a run can end while nobody types.
//!
//! The thread reads one line for each *demand*, a message that asks it to. In between, the terminal
//! is free for the programs that the commands `exec` and `shell` start.

use super::completion::Names;
use super::editor::LineEditor;
use parking_lot::Mutex;
use rustyline::error::ReadlineError;
use std::io::{self, BufRead as _, ErrorKind, IsTerminal as _, Read as _};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// The interval between checks of whether the run is ending.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const LINE_BYTES_MAX: usize = 64 << 10;

/// The result of an attempt to read a line.
pub(super) enum Input {
    Line(String),
    End,
    Interrupt,
    Error(String),
}

/// The source of lines.
pub(super) struct Reader {
    /// The names to complete, or `None` to read without an editor.
    names: Option<Arc<Mutex<Names>>>,
    /// The channels for demands and for their results, once the thread runs.
    thread: Option<(Sender<()>, Receiver<Input>)>,
    /// Whether the latest demand is still unanswered.
    is_reading: bool,
}

impl Reader {
    pub(super) fn new(names: Option<Arc<Mutex<Names>>>) -> Self {
        Reader {
            names,
            thread: None,
            is_reading: false,
        }
    }

    /// Waits for the next line. Returns `None` once `is_stopped`.
    pub(super) fn next(&mut self, is_stopped: &dyn Fn() -> bool) -> Option<Input> {
        if self.thread.is_none() {
            match start_thread(self.names.clone()) {
                Ok(channels) => self.thread = Some(channels),
                Err(error) => return Some(Input::Error(error.to_string())),
            }
        }
        let (demands, results) = self.thread.as_ref()?;
        while !is_stopped() {
            if !self.is_reading {
                self.is_reading = demands.send(()).is_ok();
            }
            match results.recv_timeout(POLL_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => {}
                result => {
                    self.is_reading = false;
                    return Some(result.unwrap_or(Input::End));
                }
            }
        }
        None
    }
}

fn start_thread(
    names: Option<Arc<Mutex<Names>>>,
) -> rustyline::Result<(Sender<()>, Receiver<Input>)> {
    let (demand_sender, demands) = channel();
    let (result_sender, results) = channel();
    let mut editor = names.map(LineEditor::new).transpose()?;
    let answer_demands = move || {
        for () in demands {
            let input = editor.as_mut().map_or_else(read_plain, read_edited);
            drop(result_sender.send(input));
        }
    };
    let thread = std::thread::Builder::new().name("prompt".to_owned());
    thread.spawn(answer_demands)?;
    Ok((demand_sender, results))
}

fn read_edited(editor: &mut LineEditor) -> Input {
    match editor.read() {
        Ok(line) => Input::Line(line),
        Err(ReadlineError::Interrupted) => Input::Interrupt,
        Err(ReadlineError::Eof) => Input::End,
        // Input that is not UTF-8 must not end the prompt. Replace it with a line that the parser
        // rejects like any other typing error.
        Err(ReadlineError::Io(error)) if error.kind() == ErrorKind::InvalidData => {
            Input::Line(char::REPLACEMENT_CHARACTER.into())
        }
        // The terminal was closed.
        Err(_) if !io::stdin().is_terminal() => Input::End,
        Err(error) => Input::Error(error.to_string()),
    }
}

/// Reads a line without an editor, as from a script.
fn read_plain() -> Input {
    let mut line = Vec::new();
    let mut limited = io::stdin().lock().take(LINE_BYTES_MAX as u64);
    match limited.read_until(b'\n', &mut line) {
        Ok(0) => Input::End,
        Ok(LINE_BYTES_MAX) => Input::Error(format!("it must have under {LINE_BYTES_MAX} bytes")),
        Ok(_) => {
            // Some editors begin a file with a byte order mark, and scripts may be concatenated.
            let line = String::from_utf8_lossy(&line);
            Input::Line(line.trim_start_matches('\u{feff}').to_owned())
        }
        Err(error) => Input::Error(error.to_string()),
    }
}
