//! Runs an external command with a timeout and captures its output.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, Write as _},
    os::fd::AsFd,
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use nix::sys::memfd::{MFdFlags, memfd_create};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
    process::{Pid, PidfdFlags, pidfd_open},
};

use crate::network::NetworkError;

/// The timeout for one iptables or tc command, far longer than any of them should take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs `command` with `input` on stdin. Returns its stdout as soon as `is_complete` accepts it, or
/// else when the command exits.
///
/// A command that is still running at that point is reaped by a background thread.
pub(super) fn run(
    mut command: Command,
    input: &str,
    is_complete: impl Fn(&str) -> bool,
) -> Result<String, NetworkError> {
    let program = Path::new(command.get_program()).display().to_string();
    match ToolProcess::start(&mut command, input) {
        Ok(process) => process.output(is_complete).map_err(|error| {
            let said = error.to_string();
            NetworkError::Tool { program, said }
        }),
        Err(source) => Err(NetworkError::NotStarted { program, source }),
    }
}

struct ToolProcess {
    child: Child,
    /// The time at which the command times out.
    until: Instant,
    /// An in-memory file. Unlike a pipe, it does not have to be drained while the command runs.
    stderr: File,
}

impl ToolProcess {
    fn start(command: &mut Command, input: &str) -> io::Result<Self> {
        let stderr = File::from(memfd_create(c"stderr", MFdFlags::MFD_CLOEXEC)?);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(stderr.try_clone()?).spawn()?;
        let mut stdin = child.stdin.take().expect("stdin is piped");
        // The write fails if the command rejects its input early. Its stderr then gives the reason.
        let _ = stdin.write_all(input.as_bytes());
        Ok(Self {
            child,
            until: Instant::now() + TIMEOUT,
            stderr,
        })
    }

    /// Returns stdout as soon as it is complete or the command has exited successfully.
    fn output(mut self, is_complete: impl Fn(&str) -> bool) -> io::Result<String> {
        let mut bytes = Vec::new();
        loop {
            // After a timeout or a failed read, the command must not be left running.
            let count = self.read(&mut bytes).inspect_err(|_| self.stop())?;
            if count == 0 {
                break;
            }
            let output = String::from_utf8_lossy(&bytes);
            if is_complete(&output) {
                self.reap_in_background();
                return Ok(output.into_owned());
            }
        }
        let status = self.wait_for_exit()?;
        if status.success() {
            return Ok(String::from_utf8_lossy(&bytes).into_owned());
        }
        let mut stderr = Vec::new();
        self.stderr.rewind()?;
        self.stderr.read_to_end(&mut stderr)?;
        let stderr = String::from_utf8_lossy(&stderr).trim().replace('\n', "; ");
        Err(io::Error::other(format!("{status}: {stderr}")))
    }

    /// Appends the next chunk of stdout to `into`. Returns the number of bytes read, which is 0 at
    /// end of file.
    fn read(&mut self, into: &mut Vec<u8>) -> io::Result<usize> {
        let stdout = self.child.stdout.as_mut().expect("stdout is piped");
        await_readable(&*stdout, self.until)?;
        let mut bytes = [0; 4096];
        let count = stdout.read(&mut bytes)?;
        into.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    /// Waits for the command to exit.
    fn wait_for_exit(&mut self) -> io::Result<ExitStatus> {
        let ended = pidfd_open(Pid::from_child(&self.child), PidfdFlags::empty())
            .map_err(io::Error::from)
            .and_then(|pidfd| await_readable(&pidfd, self.until));
        ended.inspect_err(|_| self.stop())?;
        self.child.wait()
    }

    /// Reaps the command on a background thread.
    fn reap_in_background(mut self) {
        // The output has confirmed the result, so the exit status is irrelevant.
        let reaper = thread::Builder::new()
            .name("reap tool".to_owned())
            .spawn(move || drop(self.wait_for_exit()));
        // If the thread cannot be started, the command remains a zombie until this process exits.
        drop(reaper);
    }

    fn stop(&mut self) {
        // Killing fails harmlessly if the command has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until `watched` is readable, and fails at the deadline `until`.
fn await_readable(watched: &impl AsFd, until: Instant) -> io::Result<()> {
    loop {
        let left = until.saturating_duration_since(Instant::now());
        let left = Timespec::try_from(left).map_err(io::Error::other)?;
        match poll(&mut [PollFd::new(watched, PollFlags::IN)], Some(&left)) {
            Ok(0) => {
                let message = format!("timed out after {TIMEOUT:?}");
                return Err(io::Error::new(io::ErrorKind::TimedOut, message));
            }
            Ok(_) => return Ok(()),
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
