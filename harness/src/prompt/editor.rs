//! The line editor, which adds history and completion to a terminal.

use super::completion::Names;
use crate::output::console::{self, print_error_line};
use parking_lot::Mutex;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Config, Context, Editor, ExternalPrinter as _};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

/// The editor's access to the names that it completes.
struct Completions(Arc<Mutex<Names>>);

impl Completer for Completions {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let (start, mut words) = self.0.lock().complete(&line[..cursor]);

        // A unique completion ends the word, as in a shell.
        if let [only] = &mut words[..] {
            only.push(' ');
        }
        Ok((start, words))
    }
}

impl rustyline::hint::Hinter for Completions {
    type Hint = String;
}
impl rustyline::highlight::Highlighter for Completions {}
impl rustyline::validate::Validator for Completions {}
impl rustyline::Helper for Completions {}

/// An editor that shows the live log above the line that is being typed.
pub(super) struct LineEditor {
    editor: Editor<Completions, DefaultHistory>,
    /// The queue of the log lines to print above the prompt. It is `None` if the terminal cannot
    /// redraw the prompt, or if the log does not go to the terminal.
    log: Option<Sender<String>>,
}

impl LineEditor {
    pub(super) fn new(names: Arc<Mutex<Names>>) -> rustyline::Result<Self> {
        let config = Config::builder()
            .auto_add_history(true)
            .completion_type(CompletionType::List)
            // Without bracketed paste, pasted lines arrive one by one, and each is a command.
            .bracketed_paste(false)
            .build();
        let mut editor = Editor::with_config(config)?;
        editor.set_helper(Some(Completions(names)));
        let mut log = None;
        if let Ok(mut printer) = editor.create_external_printer()
            && console::is_terminal()
        {
            // Printing can block, and the threads that log faults and statuses must not. They
            // therefore queue their lines for a thread that only prints.
            let (sender, lines) = channel();
            let print_all = move || lines.iter().try_for_each(|line| printer.print(line));
            std::thread::Builder::new().spawn(print_all)?;
            log = Some(sender);
        }
        Ok(LineEditor { editor, log })
    }

    /// Reads a line. The first Ctrl-C only discards what has been typed.
    pub(super) fn read(&mut self) -> rustyline::Result<String> {
        match self.read_once() {
            Err(ReadlineError::Interrupted) => {
                print_error_line("  to finish, enter `quit` or press Ctrl-C again");
                self.read_once()
            }
            result => result,
        }
    }

    fn read_once(&mut self) -> rustyline::Result<String> {
        console::divert_error_lines(self.log.clone());
        let line = self.editor.readline("> ");
        console::divert_error_lines(None);
        line
    }
}
