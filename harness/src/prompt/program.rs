//! Runs the program that the user starts at the prompt with `exec` or `shell`.
//!
//! In a script, the program's output is captured. For an interactive user, the program needs a
//! terminal on which Ctrl-C and job control work. The harness has no controlling terminal to pass
//! on, so it creates a pseudo-terminal and relays input and output, as ssh does.

use super::terminal::TerminalMode;
use crate::store::tail;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};
use nix::pty::openpty;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, read};
use ordeal_nemesis::injector::Stop;
use ordeal_nemesis::internal::{control_terminal_before_exec, copy_window_size};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// The interval between checks of whether the program has exited.
const POLL_INTERVAL_MS: u8 = 10;
/// The number of trailing bytes of each output stream that are captured.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// The most output that is shown at a time. It exceeds the buffer of a pseudo-terminal.
const BURST_BYTES_MAX: u64 = 128 << 10;

/// A program that has exited. Its output is empty if it went to the terminal.
#[derive(Default)]
pub(crate) struct Finished {
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Runs `command` without input, until it exits or `stop` is requested.
pub(crate) fn run_captured(mut command: Command, stop: &Stop) -> io::Result<Finished> {
    // Capture the output in files in memory. Reading a pipe to its end would block for as long as a
    // background process of the command keeps it open.
    let create = || memfd_create("output", MFdFlags::MFD_CLOEXEC).map(File::from);
    let stdout = create()?;
    let stderr = create()?;
    command.stdin(Stdio::null()).process_group(0);
    command.stdout(stdout.try_clone()?);
    command.stderr(stderr.try_clone()?);
    let status = supervise(command.spawn()?, stop, || {
        std::thread::sleep(Duration::from_millis(POLL_INTERVAL_MS.into()));
        Ok(())
    })?;
    let text = |file| -> io::Result<String> {
        let (bytes, _) = tail(file, OUTPUT_BYTES_MAX)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    Ok(Finished {
        status,
        stdout: text(stdout)?,
        stderr: text(stderr)?,
    })
}

/// Connects `command` to the user's terminal, until it exits or `stop` is requested.
pub(crate) fn run_on_terminal(mut command: Command, stop: &Stop) -> io::Result<Finished> {
    let original = TerminalMode::of_input().ok_or(Errno::ENOTTY)?;
    let pty = openpty(None, None)?;
    for end in [&pty.master, &pty.slave] {
        fcntl(end, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    }
    fcntl(&pty.master, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    copy_window_size(io::stdin().as_fd(), pty.master.as_fd());
    command.stdin(pty.slave.try_clone()?);
    command.stdout(pty.slave.try_clone()?);
    command.stderr(pty.slave);
    control_terminal_before_exec(&mut command);
    let mut relay = Relay {
        program: pty.master.into(),
        keys: Vec::new(),
        is_mid_line: false,
    };

    original.make_raw()?;
    let child = command.spawn();
    let status = child.and_then(|child| supervise(child, stop, || relay.exchange()));
    original.restore();
    relay.finish()?;
    Ok(Finished {
        status: status?,
        ..Finished::default()
    })
}

/// Calls `wait_briefly` until `child` exits. Kills its group if that fails or `stop` is requested.
fn supervise(
    mut child: Child,
    stop: &Stop,
    mut wait_briefly: impl FnMut() -> io::Result<()>,
) -> io::Result<ExitStatus> {
    while child.try_wait()?.is_none() {
        if stop.is_requested() || wait_briefly().is_err() {
            killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL)?;
            break;
        }
    }
    child.wait()
}

/// The link between the user's terminal and that of a program.
struct Relay {
    program: File,
    /// The input that the program's terminal has yet to accept.
    keys: Vec<u8>,
    /// Whether the output so far lacks a final newline.
    is_mid_line: bool,
}

impl Relay {
    /// Waits briefly for keys or output, and passes them on.
    fn exchange(&mut self) -> io::Result<()> {
        let user = io::stdin();
        copy_window_size(user.as_fd(), self.program.as_fd());
        let sources = [user.as_fd(), self.program.as_fd()];
        let mut polled = sources.map(|source| PollFd::new(source, PollFlags::POLLIN));
        if poll(&mut polled, POLL_INTERVAL_MS).is_ok() && polled[0].any() == Some(true) {
            let mut typed = [0; 1024];
            match read(&user, &mut typed)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => self.keys.extend(&typed[..count]),
            }
        }
        let accepted = self.program.write(&self.keys).unwrap_or(0);
        self.keys.drain(..accepted);
        self.show_output()
    }

    fn show_output(&mut self) -> io::Result<()> {
        let mut output = Vec::new();
        // The read ends with an error once it would block, and keeps what it has read until then.
        let mut available = (&self.program).take(BURST_BYTES_MAX);
        drop(available.read_to_end(&mut output));
        if let Some(last) = output.last() {
            self.is_mid_line = *last != b'\n';
        }
        io::stdout().write_all(&output)?;
        io::stdout().flush()
    }

    /// Shows the remaining output, and ends its last line, which the prompt would overwrite.
    fn finish(mut self) -> io::Result<()> {
        self.show_output()?;
        if self.is_mid_line {
            io::stdout().write_all(b"\n")?;
        }
        Ok(())
    }
}
