//! The operating-system process of a client program, and its pipes.

use super::super::executable::search_path;
use super::ClientOutput;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use ordeal_nemesis::process::internal::{family_of, last_panic};
use ordeal_nemesis::process::most_relevant_line;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::pipe;
use tokio::time::{Instant, error::Elapsed, timeout};

/// The maximum length of a response line.
const LINE_BYTES_MAX: usize = 64 << 20;
/// The number of trailing stderr bytes that are kept to explain why the program exited.
const STDERR_TAIL_BYTES: usize = 2_000;
/// The time that a program gets to print the stacks of its threads.
const STACK_DUMP_TIME: Duration = Duration::from_secs(1);

/// A running client program. Dropping it kills the program's whole process group.
pub(super) struct Process {
    child: Child,
    stdin: pipe::Sender,
    /// The bytes that have yet to be written to stdin.
    unsent: VecDeque<u8>,
    stdout: BufReader<pipe::Receiver>,
    /// The part of the next stdout line that has been read so far.
    line: Vec<u8>,
    /// The most recent stderr output, collected by a thread that exits with the process.
    stderr_tail: Arc<Mutex<Vec<u8>>>,
    /// The thread that reads stderr.
    collector: JoinHandle<()>,
}

impl Process {
    pub(super) fn start(
        command: &[String],
        node: SocketAddr,
        log: &ClientOutput,
    ) -> io::Result<Self> {
        let Some((executable, arguments)) = command.split_first() else {
            return Err(io::Error::other(
                "the target has none; add a [client] table",
            ));
        };
        let mut program = Command::new(executable);
        // Only nodes may report protocol events.
        program.env_remove(crate::target::EVENTS_VARIABLE);
        log.connect(program.args(arguments).env("PATH", search_path()), node)?;
        let mut child = program
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let stdin = child.stdin.take().expect("stdin is piped");
        let stdout = child.stdout.take().expect("stdout is piped");
        let stderr = child.stderr.take().expect("stderr is piped");
        let tail = Arc::new(Mutex::new(Vec::new()));
        let collected = tail.clone();
        let log_file = log.open();
        let collector = std::thread::Builder::new()
            .name("client log".to_owned())
            .spawn(move || collect_stderr(stderr, &collected, log_file))?;
        Ok(Process {
            stdin: pipe::Sender::from_owned_fd(OwnedFd::from(stdin))?,
            unsent: VecDeque::new(),
            line: Vec::new(),
            stdout: BufReader::new(pipe::Receiver::from_owned_fd(OwnedFd::from(stdout))?),
            stderr_tail: tail,
            collector,
            child,
        })
    }

    /// Adds `line` to the input that [`Process::next_line`] writes.
    pub(super) fn queue_input(&mut self, line: &str) {
        self.unsent.extend(line.as_bytes());
    }

    /// Returns the next line of stdout without its newline, or `None` if a pipe is closed or the
    /// line is too long. This method is cancellation safe.
    ///
    /// It writes the queued input meanwhile. A write alone could block forever, because a program
    /// may stop reading until its own output has been read.
    pub(super) async fn next_line(&mut self) -> Option<Vec<u8>> {
        loop {
            // One more byte is allowed for the newline.
            let remaining = LINE_BYTES_MAX + 1 - self.line.len();
            let mut limited = (&mut self.stdout).take(remaining as u64);
            tokio::select! {
                biased;
                read = limited.read_until(b'\n', &mut self.line) => {
                    read.ok()?;
                    // Without a newline, the read has stopped at the end of stdout or at the limit.
                    self.line.pop_if(|last| *last == b'\n')?;
                    return Some(std::mem::take(&mut self.line));
                }
                written = self.stdin.write_buf(&mut self.unsent), if !self.unsent.is_empty() => {
                    written.ok()?;
                }
            }
        }
    }

    /// Sends SIGQUIT, at which Go, Java and `ordeal_client.py` print the stacks of their threads.
    /// Java prints them to stdout, so that is copied to `log` too.
    pub(super) async fn dump_stacks(&mut self, log: &ClientOutput) {
        self.signal_group(Signal::SIGQUIT);
        let mut output = Vec::new();
        let mut limited = (&mut self.stdout).take(LINE_BYTES_MAX as u64);
        // The dump is only diagnostic, and a program may continue after it.
        let _ = timeout(STACK_DUMP_TIME, limited.read_to_end(&mut output)).await;
        let _ = log.open().map(|mut log| log.write_all(&output));
    }

    /// Signals the whole process group, because a script may have started an interpreter.
    fn signal_group(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).expect("a process ID fits in an i32");
        // An error means that the group has already exited.
        let _ = killpg(Pid::from_raw(pid), signal);
    }

    /// Returns the first line, like [`Process::next_line`], or an error after `limit`. Time in
    /// which the process waits for a CPU does not count, up to ten times the limit in all.
    pub(super) async fn first_line(&mut self, limit: Duration) -> Result<Option<Vec<u8>>, Elapsed> {
        let start = Instant::now();
        let mut allowed = limit;
        loop {
            let line = timeout(allowed.saturating_sub(start.elapsed()), self.next_line()).await;
            if line.is_ok() {
                return line;
            }
            allowed = (limit + longest_cpu_wait(&family_of(&self.child))).min(limit * 10);
            if start.elapsed() >= allowed {
                return line;
            }
        }
    }

    /// Returns true if a thread of the process or of a descendant is running, or waiting for a CPU
    /// or a disk.
    pub(super) fn is_busy(&self) -> bool {
        let processes = family_of(&self.child).into_iter();
        let listings = processes.filter_map(|process| process.join("task").read_dir().ok());
        listings.flatten().filter_map(Result::ok).any(|thread| {
            let status = std::fs::read_to_string(thread.path().join("status")).unwrap_or_default();
            // `R` is running or runnable, and `D` is an uninterruptible wait.
            status.contains("\nState:\tR") || status.contains("\nState:\tD")
        })
    }

    /// Waits up to a second for the process to exit and its stderr to end. Returns its exit status
    /// and the most informative line of its recent stderr output.
    pub(super) async fn describe_exit(&mut self) -> String {
        let until = Instant::now() + Duration::from_secs(1);
        let mut status: Option<ExitStatus> = None;
        while (status.is_none() || !self.collector.is_finished()) && Instant::now() < until {
            status = self.child.try_wait().ok().flatten();
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let status = status.map_or_else(
            || "stdout was closed".to_owned(),
            |status| status.to_string(),
        );
        let stderr = describe_stderr(&String::from_utf8_lossy(&self.stderr_tail.lock()));
        format!("{status}; {stderr}")
    }
}

/// Copies `stderr` to `log` until it is closed, and keeps its last bytes in `tail`.
fn collect_stderr(mut stderr: ChildStderr, tail: &Mutex<Vec<u8>>, mut log: Option<File>) {
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = io::Read::read(&mut stderr, &mut buffer) {
        let mut tail = tail.lock();
        tail.extend_from_slice(&buffer[..count]);
        let surplus = tail.len().saturating_sub(STDERR_TAIL_BYTES);
        tail.drain(..surplus);
        // The log is only diagnostic, so errors are ignored. A full disk is reported when the
        // history is written.
        let _ = log.as_mut().map(|log| log.write_all(&buffer[..count]));
    }
}

/// Returns the longest time that the main thread of one of `processes` has waited for a CPU, given
/// their directories in `/proc`. It is zero if the kernel does not record that time.
fn longest_cpu_wait(processes: &[PathBuf]) -> Duration {
    let waits = processes.iter().filter_map(|process| {
        let times = std::fs::read_to_string(process.join("schedstat")).ok()?;
        // The second field is the time on the run queue, in nanoseconds.
        times.split(' ').nth(1)?.parse().ok()
    });
    Duration::from_nanos(waits.max().unwrap_or(0))
}

/// Quotes the most informative line of `tail`, which is the end of a program's stderr.
pub(crate) fn describe_stderr(tail: &str) -> String {
    let last_line = || most_relevant_line(tail.lines()).map(|line| line.trim().to_owned());
    let line = last_panic(tail).or_else(last_line);
    match line.filter(|line| !line.is_empty()) {
        Some(line) => format!("stderr: {line}"),
        None => "stderr is empty".to_owned(),
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal_group(Signal::SIGKILL);
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_wait_of_a_child_counts_behind_an_idle_wrapper() {
        let root = tempfile::tempdir().unwrap();
        let family = ["exited", "wrapper", "child"].map(|name| root.path().join(name));
        assert_eq!(longest_cpu_wait(&family), Duration::ZERO);
        for (process, times) in family[1..].iter().zip(["900 5 1\n", "20 700 3\n"]) {
            std::fs::create_dir(process).unwrap();
            std::fs::write(process.join("schedstat"), times).unwrap();
        }
        assert_eq!(longest_cpu_wait(&family), Duration::from_nanos(700));
    }
}
