//! The process of a client program, and its pipes.

use super::super::presence::search_path;
use super::StderrLog;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use ordeal_nemesis::process::telling;
use parking_lot::Mutex;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::unix::pipe;
use tokio::time::Instant;

/// A longer line is no answer.
const LINE_BYTES_MAX: usize = 64 << 20;
/// What a program says on stderr is kept so far to tell why it ended.
const LAST_WORDS_MAX: usize = 2_000;

/// The process of a program, and those that it starts: they end with it.
pub(super) struct Process {
    child: Child,
    pub(super) stdin: pipe::Sender,
    stdout: BufReader<pipe::Receiver>,
    /// What has come of the next line.
    line: Vec<u8>,
    /// Its stderr, collected by a thread that ends with it.
    stderr_tail: Arc<Mutex<Vec<u8>>>,
}

impl Process {
    pub(super) fn start(words: &[String], log: &StderrLog) -> io::Result<Self> {
        let mut child = Command::new(&words[0])
            .args(&words[1..])
            .env("PATH", search_path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
        let (stdin, stdout) = (stdin.expect("it is piped"), stdout.expect("it is piped"));
        let mut stderr = child.stderr.take().expect("it is piped");
        let kept = Arc::new(Mutex::new(Vec::new()));
        let (collected, mut log) = (kept.clone(), log.open());
        std::thread::Builder::new()
            .name("client log".to_owned())
            .spawn(move || {
                let mut part = [0; 4096];
                while let Ok(count @ 1..) = io::Read::read(&mut stderr, &mut part) {
                    let mut kept = collected.lock();
                    kept.extend_from_slice(&part[..count]);
                    let surplus = kept.len().saturating_sub(LAST_WORDS_MAX);
                    kept.drain(..surplus);
                    // What it says is for people; a full disk is told by those who write evidence.
                    let _ = log.as_mut().map(|log| log.write_all(&part[..count]));
                }
            })?;
        Ok(Process {
            stdin: pipe::Sender::from_owned_fd(OwnedFd::from(stdin))?,
            line: Vec::new(),
            stdout: BufReader::new(pipe::Receiver::from_owned_fd(OwnedFd::from(stdout))?),
            stderr_tail: kept,
            child,
        })
    }

    /// Its next line; `None` if its output ends, or the line does not. Safe to cancel.
    pub(super) async fn next_line(&mut self) -> Option<Vec<u8>> {
        let room = LINE_BYTES_MAX + 1 - self.line.len();
        let mut limited = (&mut self.stdout).take(room as u64);
        limited.read_until(b'\n', &mut self.line).await.ok()?;
        self.line.pop_if(|last| *last == b'\n')?;
        Some(std::mem::take(&mut self.line))
    }

    /// How it ended, and the last line that it said on stderr.
    pub(super) async fn last_words(&mut self) -> String {
        let until = Instant::now() + Duration::from_secs(1);
        let mut status: Option<ExitStatus> = None;
        while status.is_none() && Instant::now() < until {
            status = self.child.try_wait().ok().flatten();
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let status = status.map_or_else(
            || "it closed its output".to_owned(),
            |status| status.to_string(),
        );
        let words = self.stderr_tail.lock();
        let words = String::from_utf8_lossy(&words);
        match telling(words.lines()).filter(|line| !line.trim().is_empty()) {
            Some(line) => format!("{status}; its last words: {}", line.trim()),
            None => format!("{status}, without a word on stderr"),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let pid = i32::try_from(self.child.id()).expect("a pid");
        // Its group: an interpreter may have been started by a script. Gone already is as well.
        let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
        let _ = self.child.wait();
    }
}
