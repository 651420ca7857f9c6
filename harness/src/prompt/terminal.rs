//! Saves and restores the settings of the user's terminal, which the line editor and interactive
//! programs put into raw mode.

use crate::output::console;
use nix::libc::termios;
use nix::sys::termios::{SetArg, Termios, cfmakeraw, tcgetattr, tcsetattr};
use std::io::{self, stdin};

/// The settings that the standard input had at one time.
pub(super) struct TerminalMode(termios);

impl TerminalMode {
    /// Returns the current settings, or `None` if the input is not a terminal.
    pub(super) fn of_input() -> Option<Self> {
        Some(TerminalMode(tcgetattr(stdin()).ok()?.into()))
    }

    /// Makes the terminal pass on every key, including Ctrl-C. The output stays as it is.
    pub(super) fn make_raw(&self) -> io::Result<()> {
        let mut raw = Termios::from(self.0);
        let output_flags = raw.output_flags;
        cfmakeraw(&mut raw);
        raw.output_flags = output_flags;
        Ok(tcsetattr(stdin(), SetArg::TCSANOW, &raw)?)
    }

    /// Returns to these settings, and makes log lines go to stderr again instead of through the
    /// line editor.
    pub(super) fn restore(&self) {
        console::divert_error_lines(None);
        // Write the settings only if they differ. If ordeal runs as a background job, any such
        // write stops it with SIGTTOU.
        if Self::of_input().is_some_and(|current| current.0.c_lflag != self.0.c_lflag) {
            // This fails only if the terminal was closed.
            let _ = tcsetattr(stdin(), SetArg::TCSANOW, &self.0.into());
        }
    }
}
