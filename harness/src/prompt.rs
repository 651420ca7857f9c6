//! The prompt at which a user controls a run: either an interactive session, or a run that has
//! paused at a violation. It reads lines and prints replies, and knows nothing about the cluster.
//!
//! ```text
//!   line editor ─┐                                  ┌─▶ text
//!                ├─▶ Request ──the run──▶ Reply ────┤
//!   a pipe ──────┘                                  └─▶ JSON
//! ```

mod completion;
mod editor;
mod input;
pub(crate) mod program;
mod reply;
mod request;
mod terminal;

pub(crate) use completion::Names;
pub(crate) use reply::{Mistake, Reply};
pub(crate) use request::{Place, Query, Request, help};

use crate::output::console::{print, print_document, print_error_line};
use crate::output::exit::Exit;
use input::{Input, Reader};
use parking_lot::Mutex;
use std::io::{self, IsTerminal as _};
use std::sync::Arc;
use terminal::TerminalMode;

/// The reason why a prompt takes no more lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The user entered `quit` or `continue`.
    Quit,
    /// The input has ended.
    Closed,
    /// The user pressed Ctrl-C twice.
    Interrupted,
    /// A line of a script failed, so the exit status is at least this severe.
    Failed(Exit),
    /// The run is ending for a reason of its own.
    Stopped,
}

/// The progress of the current line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    Idle,
    Executing,
    Cancelled,
}

/// The connection to a person or a script, through the standard streams.
pub(crate) struct Prompt {
    pub(crate) is_json: bool,
    /// The original mode of the input, if that is a terminal.
    terminal: Option<TerminalMode>,
    /// The names that Tab completes.
    pub(crate) names: Arc<Mutex<Names>>,
    reader: Mutex<Reader>,
    activity: Mutex<Activity>,
    ending: Mutex<Option<Ending>>,
}

impl Prompt {
    /// Creates the prompt. It starts no thread yet, so the process can still enter a sandbox.
    pub(crate) fn new(is_json: bool) -> Self {
        let names = Arc::<Mutex<Names>>::default();
        let has_editor = !is_json && io::stdin().is_terminal();
        Prompt {
            is_json,
            terminal: TerminalMode::of_input(),
            reader: Mutex::new(Reader::new(has_editor.then(|| names.clone()))),
            names,
            activity: Mutex::new(Activity::Idle),
            ending: Mutex::default(),
        }
    }

    /// Returns true if a person types the lines and reads the replies.
    pub(crate) fn is_interactive(&self) -> bool {
        self.terminal.is_some() && !self.is_json
    }

    /// Passes each request to `execute` and prints its reply, until the input ends or `is_stopped`.
    pub(crate) fn serve(
        &self,
        is_stopped: &dyn Fn() -> bool,
        execute: &mut dyn FnMut(Request) -> Reply,
    ) -> Ending {
        let mut reader = self.reader.lock();
        let mut line_number = 0;
        let ending = loop {
            line_number += 1;
            let request = match reader.next(is_stopped) {
                None => break Ending::Stopped,
                Some(Input::End) => break Ending::Closed,
                Some(Input::Interrupt) => break Ending::Interrupted,
                Some(Input::Error(error)) => {
                    let message = format!("cannot read the line: {error}");
                    self.show(&Reply::error(Mistake::Invalid, message), line_number);
                    break Ending::Failed(Exit::Usage);
                }
                Some(Input::Line(line)) => Request::parse(&line),
            };

            *self.activity.lock() = Activity::Executing;
            let reply = match request {
                Ok(Request::Quit) => break Ending::Quit,
                Ok(request) => execute(request),
                Err(message) => Reply::error(Mistake::Invalid, message),
            };
            *self.activity.lock() = Activity::Idle;
            self.show(&reply, line_number);

            // A script ends at its first error, whereas a person can try again.
            if let Some(mistake) = reply.mistake
                && self.terminal.is_none()
                && !is_stopped()
            {
                break Ending::Failed(mistake.exit());
            }
        };
        *self.activity.lock() = Activity::Idle;
        *self.ending.lock() = Some(ending);
        ending
    }

    /// Returns the latest result of [`Prompt::serve`].
    pub(crate) fn ending(&self) -> Option<Ending> {
        *self.ending.lock()
    }

    /// Handles Ctrl-C. Returns false if it cancels no line, and so is meant for the whole run.
    pub(crate) fn cancel_line(&self) -> bool {
        let mut activity = self.activity.lock();
        let can_cancel = self.is_interactive() && *activity == Activity::Executing;
        if can_cancel {
            *activity = Activity::Cancelled;
        }
        can_cancel
    }

    pub(crate) fn is_line_cancelled(&self) -> bool {
        *self.activity.lock() == Activity::Cancelled
    }

    /// Withdraws the cancellation of the current line, so that it can still heal its faults.
    pub(crate) fn resume_line(&self) {
        *self.activity.lock() = Activity::Executing;
    }

    /// Restores the terminal, which stays in raw mode if the run ends while a line is edited.
    pub(crate) fn restore_terminal(&self) {
        if let Some(original) = &self.terminal {
            original.restore();
        }
    }

    /// Prints a part of a reply early, unless replies are JSON.
    pub(crate) fn show_progress(&self, text: &str) {
        if !self.is_json {
            for line in text.lines() {
                // A closed output must not keep the faults from being healed.
                let _ = print(&format!("  {line}\n"));
            }
        }
    }

    fn show(&self, reply: &Reply, line_number: usize) {
        let message = &reply.message;
        if self.is_json {
            let _ = print_document(&reply.to_json_line());
        } else if reply.mistake.is_none() {
            self.show_progress(message);
        } else if self.is_interactive() {
            self.show_progress(&format!("error: {message}"));
        } else {
            print_error_line(format_args!("ordeal: line {line_number}: {message}"));
        }
    }
}
