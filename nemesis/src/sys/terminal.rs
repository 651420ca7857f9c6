//! System calls for running a program on a pseudo-terminal.

use std::{
    os::{
        fd::{AsRawFd, BorrowedFd},
        unix::process::CommandExt,
    },
    process::Command,
};

use nix::{errno::Errno, unistd::setsid};

/// Configures `command` to lead a new session, whose controlling terminal is its standard input.
pub fn control_terminal_before_exec(command: &mut Command) {
    let prepare = || {
        setsid()?;
        // SAFETY: this request takes an integer, and no pointer.
        Errno::result(unsafe { libc::ioctl(libc::STDIN_FILENO, libc::TIOCSCTTY, 0) })?;
        super::reset_inheritance()
    };
    // SAFETY: as in `enter_before_exec`, with setsid and ioctl in place of setns.
    unsafe { command.pre_exec(prepare) };
}

/// Gives the terminal `to` the size of `from`. Does nothing unless both are terminals.
pub fn copy_window_size(from: BorrowedFd<'_>, to: BorrowedFd<'_>) {
    let mut size = libc::winsize {
        ws_row: 0,
        ws_col: 0,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    // SAFETY: both requests take a pointer to one `winsize`, which outlives them.
    unsafe {
        if libc::ioctl(from.as_raw_fd(), libc::TIOCGWINSZ, &raw mut size) == 0 {
            libc::ioctl(to.as_raw_fd(), libc::TIOCSWINSZ, &raw const size);
        }
    }
}
