//! Runs one program: its input, its answer, and not for ever.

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

/// No call of these programs takes longer, unless something is badly wrong.
const DEADLINE: Duration = Duration::from_secs(10);

/// Runs `command` with `input`. Returns what it has told when that is all there is to come, by
/// `is_complete`, and otherwise when it has ended.
///
/// A program that has told all of it and not ended yet is seen to its end by a thread of its own.
pub(super) fn run(
    mut command: Command,
    input: &str,
    is_complete: impl Fn(&str) -> bool,
) -> Result<String, NetworkError> {
    let program = Path::new(command.get_program()).display().to_string();
    match ToolProcess::start(&mut command, input) {
        Ok(process) => process.answer(is_complete).map_err(|error| {
            let said = error.to_string();
            NetworkError::Tool { program, said }
        }),
        Err(source) => Err(NetworkError::NotStarted { program, source }),
    }
}

struct ToolProcess {
    child: Child,
    until: Instant,
    /// A file in memory, so that nobody has to read it while the program runs.
    stderr: File,
}

impl ToolProcess {
    fn start(command: &mut Command, input: &str) -> io::Result<Self> {
        let stderr = File::from(memfd_create(c"stderr", MFdFlags::MFD_CLOEXEC)?);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(stderr.try_clone()?).spawn()?;
        let mut stdin = child.stdin.take().expect("it is piped");
        // A program that refuses its first line does not read the rest; it says why by itself.
        let _ = stdin.write_all(input.as_bytes());
        Ok(Self {
            child,
            until: Instant::now() + DEADLINE,
            stderr,
        })
    }

    /// What it prints, as soon as that is complete or it has ended in order.
    fn answer(mut self, is_complete: impl Fn(&str) -> bool) -> io::Result<String> {
        let mut bytes = Vec::new();
        while self.read(&mut bytes).inspect_err(|_| self.stop())? > 0 {
            let answer = String::from_utf8_lossy(&bytes);
            if is_complete(&answer) {
                self.end_later();
                return Ok(answer.into_owned());
            }
        }
        let status = self.end()?;
        if status.success() {
            return Ok(String::from_utf8_lossy(&bytes).into_owned());
        }
        let mut said = Vec::new();
        self.stderr.rewind()?;
        self.stderr.read_to_end(&mut said)?;
        let said = String::from_utf8_lossy(&said).trim().replace('\n', "; ");
        Err(io::Error::other(format!("{status}: {said}")))
    }

    /// Appends what it prints next; returns how many bytes that are, 0 at the end.
    fn read(&mut self, into: &mut Vec<u8>) -> io::Result<usize> {
        let stdout = self.child.stdout.as_mut().expect("it is piped");
        wait(&*stdout, self.until)?;
        let mut bytes = [0; 4096];
        let count = stdout.read(&mut bytes)?;
        into.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    /// Waits for its end.
    fn end(&mut self) -> io::Result<ExitStatus> {
        let ended = pidfd_open(Pid::from_child(&self.child), PidfdFlags::empty())
            .map_err(io::Error::from)
            .and_then(|pidfd| wait(&pidfd, self.until));
        ended.inspect_err(|_| self.stop())?;
        self.child.wait()
    }

    /// Sees it to its end while others go on.
    fn end_later(mut self) {
        // What it was to do is done, and was looked at: how it ends does not matter any more.
        let seen_to = thread::Builder::new()
            .name("see a tool to its end".to_owned())
            .spawn(move || drop(self.end()));
        // Without a thread it remains until this process ends, as a zombie of some bytes.
        drop(seen_to);
    }

    fn stop(&mut self) {
        // It may have ended by now; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until it can be read; fails when it takes too long.
fn wait(watched: &impl AsFd, until: Instant) -> io::Result<()> {
    loop {
        let left = until.saturating_duration_since(Instant::now());
        let left = Timespec::try_from(left).map_err(io::Error::other)?;
        match poll(&mut [PollFd::new(watched, PollFlags::IN)], Some(&left)) {
            Ok(0) => {
                let late = format!("did not end within {DEADLINE:?}");
                return Err(io::Error::new(io::ErrorKind::TimedOut, late));
            }
            Ok(_) => return Ok(()),
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
