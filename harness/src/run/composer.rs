//! Runs the test commands of an Antithesis set-up in their containers, and publishes how each ends.
//!
//! A template is a directory of executables. The prefix of a file's name says when it runs:
//! `first_` at the start, drivers and `anytime_` under faults, and `eventually_` or `finally_` at
//! the end. *Drivers* are the commands that generate the load.

mod template;

pub(super) use template::Template;

use super::events::EventStream;
use crate::finding::facts::{CommandKind as Kind, CommandOutcome, NodeEventKind};
use crate::target::image::{NOT_RUNNING, Running};
use crate::target::parts::NodePrograms;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::Duration;
use template::TestCommand;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The interval at which commands are checked, and at which at most one starts.
const INTERVAL: Duration = Duration::from_millis(100);
/// The time that a container may take to exit after its shutdown has killed a command.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The exit code of a command that was killed with SIGKILL.
const KILLED: i32 = 137;
/// The number of trailing bytes of a command's output that `commands.log` gets.
const OUTPUT_BYTES_MAX: u64 = 16 << 10;
/// The number of characters of a failed command's last line that its event keeps.
const LINE_CHARS_MAX: usize = 500;

/// The commands of one template, and those of them that are running.
pub(super) struct Composer {
    template: Template,
    programs: Arc<dyn NodePrograms>,
    stream: EventStream,
    log: PathBuf,
    running: Vec<Execution>,
    /// Whether some command was cut short, by its timeout or because its container went down.
    has_killed: bool,
}

/// One run of a command.
struct Execution {
    command: TestCommand,
    child: Child,
    output: File,
    /// The instance of the container in which the command started. A restart creates another.
    container: Running,
    /// The time at which the command was first seen to have exited.
    exited: Option<Instant>,
}

impl Execution {
    /// Returns how the command has ended, if that is known.
    fn outcome(&mut self) -> io::Result<Option<CommandOutcome>> {
        let Some(status) = self.child.try_wait()? else {
            return Ok(None);
        };

        // As in a shell, death by a signal counts as the exit code 128 plus the signal's number.
        let code = status
            .code()
            .or(status.signal().map(|signal| 128 + signal))
            .unwrap_or(1);
        let since_exit = self.exited.get_or_insert_with(Instant::now).elapsed();

        Ok(match code {
            0 => Some(CommandOutcome::Succeeded),
            _ if Running::of(&self.command.home) != Some(self.container) => {
                Some(CommandOutcome::Interrupted)
            }
            // The container may be going down. Wait for that before blaming the command.
            _ if [KILLED, NOT_RUNNING.into()].contains(&code) && since_exit < EXIT_TIMEOUT => None,
            code => Some(CommandOutcome::Failed { code }),
        })
    }

    /// Returns the last [`OUTPUT_BYTES_MAX`] bytes of the command's output.
    fn tail(&mut self) -> io::Result<String> {
        let length = self.output.metadata()?.len();
        let mut bytes = Vec::new();
        self.output
            .seek(SeekFrom::Start(length.saturating_sub(OUTPUT_BYTES_MAX)))?;
        (&self.output)
            .take(OUTPUT_BYTES_MAX)
            .read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl Composer {
    /// Publishes the commands of `template`. Their output will be appended to `log`.
    pub(super) fn new(
        template: Template,
        programs: Arc<dyn NodePrograms>,
        stream: EventStream,
        log: PathBuf,
    ) -> Self {
        for command in template.commands() {
            publish(&stream, command, CommandOutcome::Found, "");
        }
        Composer {
            template,
            programs,
            stream,
            log,
            running: Vec::new(),
            has_killed: false,
        }
    }

    /// Runs one command of one of the `kinds`, if there is any, for at most `timeout`.
    pub(super) async fn run_one(&mut self, kinds: &[Kind], timeout: Duration) -> io::Result<()> {
        if let Some(command) = self.template.choose(kinds) {
            self.start(command)?;
        }
        self.finish(timeout).await
    }

    /// Keeps starting drivers and `anytime_` commands until `stop` is cancelled. At most `parallel`
    /// drivers run at a time.
    pub(super) async fn drive(
        mut self,
        parallel: usize,
        stop: CancellationToken,
    ) -> io::Result<Self> {
        while !stop.is_cancelled() {
            self.reap()?;
            let running =
                Vec::from_iter(self.running.iter().map(|execution| execution.command.kind));
            let is_up = |command: &TestCommand| Running::of(&command.home).is_some();
            if let Some(command) = self.template.next(&running, parallel, &is_up) {
                self.start(command)?;
            }
            sleep(INTERVAL).await;
        }
        Ok(self)
    }

    /// Waits for the running commands, and kills those that remain after `timeout`.
    pub(super) async fn finish(&mut self, timeout: Duration) -> io::Result<()> {
        let deadline = Instant::now() + timeout;
        self.reap()?;
        while !self.running.is_empty() && Instant::now() < deadline {
            sleep(INTERVAL).await;
            self.reap()?;
        }

        while let Some(mut execution) = self.running.pop() {
            let pid = i32::try_from(execution.child.id()).expect("a process ID fits in an i32");
            if execution.child.try_wait()?.is_none() {
                killpg(Pid::from_raw(pid), Signal::SIGKILL)?;
                execution.child.wait()?;
            }
            self.conclude(execution, CommandOutcome::TimedOut)?;
        }
        Ok(())
    }

    /// Returns the kinds of command that may end the run. `finally_` requires that every command
    /// ended by itself.
    pub(super) fn closing_kinds(&self) -> &'static [Kind] {
        if self.has_killed {
            &[Kind::Eventually]
        } else {
            &[Kind::Eventually, Kind::Finally]
        }
    }

    /// Starts `command`. If its container is down, it counts as interrupted.
    fn start(&mut self, command: TestCommand) -> io::Result<()> {
        let launcher = self.programs.command_in(command.node, vec![command.path()]);
        let Some((mut launcher, container)) = launcher.zip(Running::of(&command.home)) else {
            publish(&self.stream, &command, CommandOutcome::Interrupted, "");
            return Ok(());
        };

        let output = File::from(memfd_create("output", MFdFlags::MFD_CLOEXEC)?);
        launcher.stdin(Stdio::null()).process_group(0);
        let child = launcher
            .stdout(output.try_clone()?)
            .stderr(output.try_clone()?)
            .spawn()?;

        self.running.push(Execution {
            command,
            child,
            output,
            container,
            exited: None,
        });
        Ok(())
    }

    /// Concludes the commands that have ended.
    fn reap(&mut self) -> io::Result<()> {
        for mut execution in std::mem::take(&mut self.running) {
            match execution.outcome()? {
                Some(outcome) => self.conclude(execution, outcome)?,
                None => self.running.push(execution),
            }
        }
        Ok(())
    }

    /// Publishes the `outcome` of a command, and appends its output to the log.
    fn conclude(&mut self, mut execution: Execution, outcome: CommandOutcome) -> io::Result<()> {
        self.has_killed |= matches!(
            outcome,
            CommandOutcome::Interrupted | CommandOutcome::TimedOut
        );

        let output = execution.tail()?;
        let command = &execution.command;
        let last_line = output.lines().map(str::trim).rfind(|line| !line.is_empty());
        let reason = match outcome {
            CommandOutcome::Failed { .. } => last_line.unwrap_or_default(),
            _ => "",
        };
        publish(&self.stream, command, outcome, reason);

        let entry = format!(
            "--- {} on {} {outcome}\n{output}",
            command.name, command.node
        );
        let mut log = File::options().append(true).create(true).open(&self.log)?;
        writeln!(log, "{}", entry.trim_end())
    }
}

fn publish(stream: &EventStream, command: &TestCommand, outcome: CommandOutcome, line: &str) {
    let event = NodeEventKind::TestCommand {
        name: command.name.clone(),
        kind: command.kind,
        outcome,
        line: line.chars().take(LINE_CHARS_MAX).collect(),
    };
    stream.publish(command.node, event);
}
