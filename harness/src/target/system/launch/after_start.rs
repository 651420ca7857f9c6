//! Repeats a node's `after_start` command until it succeeds.
//!
//! The launcher runs each attempt as one of the node's processes, so that faults kill and pause it
//! with the node. It tells the harness about the progress through a file in the node's directory.

use super::children::exit_code;
use crate::output::printable;
use crate::store::{AFTER_START_LOG, AFTER_START_STATUS, tail};
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::WaitStatus;
use nix::unistd::Pid;
use ordeal_nemesis::internal::spawn_unblocked;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The delay after the first failure. It doubles with each further one.
const FIRST_DELAY: Duration = Duration::from_millis(50);
const DELAY_MAX: Duration = Duration::from_millis(500);
/// The number of trailing bytes of an attempt's output that are searched for its last line.
const OUTPUT_BYTES_MAX: u64 = 4096;
/// The number of characters of the command and of its last line that the status quotes.
const QUOTED_CHARS_MAX: usize = 200;

/// The `after_start` command of a node.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct AfterStart {
    pub(super) args: Vec<String>,
    /// The command as the description has it.
    pub(super) text: String,
    /// The time after which an attempt is killed.
    pub(super) timeout: Duration,
}

impl AfterStart {
    /// Records in the node's directory `home` that the command has yet to succeed.
    pub(super) fn announce(&self, home: &Path) -> io::Result<()> {
        fs::write(
            home.join(AFTER_START_STATUS),
            self.status("has not finished"),
        )
    }

    fn status(&self, outcome: &str) -> String {
        format!("`{}` {outcome}", shortened(&self.text))
    }
}

/// The attempts during one start of a node.
pub(super) struct Attempts {
    log: File,
    /// The file that describes the last failure, and is empty after a success.
    status: File,
    state: State,
    /// The delay after the next failure.
    delay: Duration,
    /// The length of the log when the last attempt began.
    output_start: u64,
}

#[derive(Clone, Copy)]
enum State {
    Waiting {
        until: Instant,
    },
    Running {
        pid: Pid,
        deadline: Instant,
    },
    /// The attempt has timed out and was killed, but has not been reaped yet.
    Killed {
        pid: Pid,
    },
    Over,
}

impl Attempts {
    /// Opens the files in the node's directory `home`, which a container would hide later.
    pub(super) fn open(home: &Path) -> io::Result<Self> {
        let mut options = File::options();
        options.create(true).read(true).write(true).truncate(false);
        Ok(Attempts {
            status: options.open(home.join(AFTER_START_STATUS))?,
            log: options.append(true).open(home.join(AFTER_START_LOG))?,
            state: State::Waiting {
                until: Instant::now(),
            },
            delay: FIRST_DELAY,
            output_start: 0,
        })
    }

    /// Returns the time until [`Attempts::advance`] has something to do.
    pub(super) fn time_left(&self) -> Option<Duration> {
        match self.state {
            State::Waiting { until: due } | State::Running { deadline: due, .. } => {
                Some(due.saturating_duration_since(Instant::now()))
            }
            State::Killed { .. } | State::Over => None,
        }
    }

    /// Starts the next attempt with `command` if it is due, or kills one that has timed out.
    pub(super) fn advance(&mut self, after_start: &AfterStart, command: impl FnOnce() -> Command) {
        if self.time_left() != Some(Duration::ZERO) {
            return;
        }
        if let State::Running { pid, .. } = self.state {
            kill_group(pid);
            self.state = State::Killed { pid };
            return;
        }

        match self.spawn(command()) {
            Ok(pid) => {
                let deadline = Instant::now() + after_start.timeout;
                self.state = State::Running { pid, deadline };
            }
            Err(error) => self.fail(after_start, &format!("cannot be run: {error}")),
        }
    }

    fn spawn(&mut self, mut command: Command) -> io::Result<Pid> {
        self.output_start = self.log.metadata()?.len();
        command
            .stdin(Stdio::null())
            .stdout(self.log.try_clone()?)
            .stderr(self.log.try_clone()?)
            .process_group(0);
        Ok(Pid::from_raw(spawn_unblocked(command)?.id().cast_signed()))
    }

    /// Takes note of a reaped child, if it is the current attempt.
    pub(super) fn observe(&mut self, after_start: &AfterStart, status: WaitStatus) {
        let (State::Running { pid, .. } | State::Killed { pid }) = self.state else {
            return;
        };
        if status.pid() != Some(pid) {
            return;
        }

        let outcome = match (self.state, exit_code(status)) {
            (_, 0) => {
                self.record("succeeded", "");
                self.state = State::Over;
                return;
            }
            (State::Killed { .. }, _) => {
                format!(
                    "was killed after {:?} (timeouts.command)",
                    after_start.timeout
                )
            }
            (_, code) => format!("exited with {code}"),
        };
        // What the attempt has left in the background must not overlap with the next one.
        kill_group(pid);
        match self.last_line() {
            Some(line) => self.fail(after_start, &format!("{outcome}: {line}")),
            None => self.fail(after_start, &outcome),
        }
    }

    /// Kills the current attempt, and starts no other.
    pub(super) fn cancel(&mut self) {
        if let State::Running { pid, .. } = self.state {
            kill_group(pid);
        }
        self.state = State::Over;
    }

    fn fail(&mut self, after_start: &AfterStart, outcome: &str) {
        self.record(outcome, &after_start.status(outcome));
        let until = Instant::now() + self.delay;
        self.state = State::Waiting { until };
        self.delay = (self.delay * 2).min(DELAY_MAX);
    }

    /// Logs `outcome` and replaces the status. A failure to do so must not stop the node.
    fn record(&mut self, outcome: &str, status: &str) {
        let _ = writeln!(self.log, "--- after_start {outcome}");
        // Truncating first would make the file look like a success for a moment.
        let _ = self.status.write_all_at(status.as_bytes(), 0);
        let _ = self.status.set_len(status.len() as u64);
    }

    fn last_line(&self) -> Option<String> {
        let length = self
            .log
            .metadata()
            .ok()?
            .len()
            .checked_sub(self.output_start)?;
        let (output, _) = tail(self.log.try_clone().ok()?, length.min(OUTPUT_BYTES_MAX)).ok()?;
        let output = String::from_utf8_lossy(&output);
        let line = output.lines().rfind(|line| !line.trim().is_empty())?;
        Some(shortened(line))
    }
}

fn kill_group(leader: Pid) {
    // This fails only if no process of the group is left.
    let _ = killpg(leader, Signal::SIGKILL);
}

/// Returns the start of `text` as one printable line.
fn shortened(text: &str) -> String {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let mut start = String::from_iter(text.chars().take(QUOTED_CHARS_MAX));
    if start.len() < text.len() {
        start.push('…');
    }
    printable::line(&start).to_string()
}
