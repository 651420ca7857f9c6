//! Performs the tasks that a `target.toml` declares for a node: lifecycle commands such as `ready`,
//! admin commands, and the steps of faults. Each is a command or a request to the client program.

use super::description::{Action, Description, Placeholders, Site};
use super::launch::Launch;
use super::pool::PooledClient;
use super::request::ProgramRequest;
use crate::output::printable;
use crate::store::tail;
use crate::target::Outcome;
use crate::target::parts::{Task, TaskError};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::AdminCommand;
use ordeal_nemesis::network::Namespace;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// An empty file in the run directory of an external cluster. Every command gets it as its stdin,
/// with a shared lock. It thus stays locked until the last command exits, even if the run is
/// killed, so `ordeal heal` can wait for them.
pub(crate) const COMMANDS_LOCK: &str = "commands.lock";

/// The exit code with which a command reports that it cannot run at the moment (`EX_TEMPFAIL`).
const NOT_NOW: i32 = 75;
/// The start of the reason with which, by the client protocol, a client rejects an operation that
/// it lacks.
const UNSUPPORTED: &str = "unsupported operation";
/// The number of trailing bytes of each output stream that are kept.
const OUTPUT_BYTES_MAX: u64 = 16 << 10;
/// The number of characters of a command's last line that messages quote.
const LINE_CHARS_MAX: usize = 200;
/// The interval between checks of whether a command has exited.
const EXIT_INTERVAL: Duration = Duration::from_millis(5);

/// Returns the key that declares `task` for `node`, and its value.
pub(super) fn declaration(
    description: &Description,
    site: &Site,
    node: Node,
    task: &Task,
) -> Option<(String, Action)> {
    let role = site.role(node);
    let of_role = |key: &str, command: &Vec<String>| {
        (
            format!("{}{key}", role.prefix),
            Action::Command(command.clone()),
        )
    };

    Some(match task {
        Task::Ready => of_role("ready", role.ready.as_ref()?),
        Task::Recover => of_role("recover", role.recover.as_ref()?),
        Task::BootstrapRole(index) => of_role("bootstrap", role.bootstrap.get(*index)?),
        Task::BootstrapCluster(index) => {
            let command = description.bootstrap.get(*index)?.clone();
            ("bootstrap".to_owned(), Action::Command(command))
        }
        Task::Admin(command) => {
            let (key, action) = description.admin.operation(command);
            (format!("admin.{key}"), action?.clone())
        }
        Task::Custom(name, step) => {
            let (key, action) = description.faults.get(name)?.step(*step);
            (format!("faults.{name}.{key}"), action?.clone())
        }
        Task::External(step) => {
            let external = description.external.as_ref()?;
            let (key, command) = external.command(step, node, &site.addresses)?;
            (key, Action::Command(command))
        }
    })
}

/// Returns the other nodes that `task` concerns.
pub(super) fn subjects(task: &Task) -> Vec<Node> {
    use AdminCommand::{AddLearner, Change, Promote, Remove, Transfer};
    match task {
        Task::Admin(AddLearner(node) | Promote(node) | Remove(node) | Transfer(node)) => {
            vec![*node]
        }
        Task::Admin(Change(nodes)) => nodes.iter().copied().collect(),
        _ => Vec::new(),
    }
}

/// One execution of a task for one node.
pub(super) struct TaskRun<'a> {
    pub(super) values: Placeholders<'a>,
    pub(super) task: &'a Task,
    /// The key that declares the task.
    pub(super) key: &'a str,
    pub(super) timeout: Duration,
}

impl TaskRun<'_> {
    /// Runs `command` in the node's environment and in this thread's network namespace. Blocks
    /// until it exits or times out.
    pub(super) fn run(&self, command: &[String]) -> Result<String, TaskError> {
        let args = self.values.fill_all(command);
        let shown = printable::line(&args.join(" ")).to_string();
        // `recover` runs while the node is down, so there is no running container to join.
        let joins_container = *self.task != Task::Recover;
        let launch = Launch::of_task(&self.values, args, joins_container);
        let CommandOutput {
            status,
            stdout,
            stderr,
        } = self
            .stdin()
            .and_then(|stdin| execute(&launch, stdin, self.timeout))
            .map_err(|error| TaskError::Broken(format!("cannot run `{shown}`: {error}")))?;

        let ending = match status {
            Some(status) => format!("ended with {status}"),
            None => format!("was killed after {:?} (timeouts.command)", self.timeout),
        };
        self.log(&format!("`{shown}` {ending}\n{stdout}{stderr}"));

        let reason = last_line(&stderr).or_else(|| last_line(&stdout));
        let message = format!(
            "`{shown}` {ending}{}",
            reason.map_or_else(String::new, |reason| format!(": {reason}"))
        );
        let is_confirm = self.task.is_confirmation();
        match status.and_then(|status| status.code()) {
            Some(0) => Ok(last_line(&stdout).unwrap_or_default()),
            Some(NOT_NOW) => Err(TaskError::Refused(message)),
            // A `confirm` command exits with 1 if the fault has not had its effect yet.
            Some(1) if is_confirm => Err(TaskError::Refused(message)),
            _ => Err(TaskError::Broken(message)),
        }
    }

    /// Returns the stdin of a command, which is [`COMMANDS_LOCK`] in an external cluster.
    fn stdin(&self) -> io::Result<Stdio> {
        if self.values.description.external.is_none() {
            return Ok(Stdio::null());
        }
        let path = self.values.site.run_dir.join(COMMANDS_LOCK);
        let file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(path)?;
        file.lock_shared()?;
        Ok(file.into())
    }

    /// Sends the task to `client` as a request.
    pub(super) async fn request(&self, client: &PooledClient) -> Result<String, TaskError> {
        let site = self.values.site;
        let subjects = self.values.subjects.iter();
        let mut subjects =
            subjects.map(|node| json!({"id": node.0, "name": node, "ip": site.ip(*node)}));
        let value = match self.task {
            Task::Custom(name, _) => Some(json!(name)),
            Task::Admin(AdminCommand::Change(_)) => Some(subjects.collect()),
            _ => subjects.next(),
        };

        // The key `admin.step_down` becomes the function `step-down`.
        let f = self
            .key
            .rsplit('.')
            .next()
            .unwrap_or_default()
            .replace('_', "-");
        let request = ProgramRequest::control(self.values.description.client.protocol(), &f, value);
        let request = request.for_shard(self.values.shard);
        let response = client.control(request, self.timeout).await;
        let result = match response.ok().flatten() {
            Some(Outcome::Ok(Value::String(text))) => Ok(last_line(&text).unwrap_or_default()),
            Some(Outcome::Ok(_)) => Ok(String::new()),
            // The client lacks the operation, so the declaration is wrong and a retry cannot help.
            Some(Outcome::Fail(reason)) if reason.0.starts_with(UNSUPPORTED) => Err(
                TaskError::Broken(format!("the client answered `{f}` with: {}", reason.0)),
            ),
            Some(Outcome::Fail(reason)) => Err(TaskError::Refused(reason.0)),
            Some(Outcome::Info(reason)) => Err(TaskError::Unclear(reason.0)),
            None => Err(TaskError::Broken(format!(
                "the client exited or did not answer `{f}` within {:?}",
                self.timeout
            ))),
        };

        match &result {
            Ok(_) => self.log("ok"),
            Err(error) => self.log(&error.to_string()),
        }
        result
    }

    fn log(&self, text: &str) {
        let path = self.values.site.run_dir.join("commands.log");
        let node = self.values.node;
        let entry = format!("--- {} for {node}: {}\n", self.key, text.trim_end());
        // The log is only diagnostic, so errors are ignored.
        let file = File::options().append(true).create(true).open(path);
        let _ = file.and_then(|mut file| file.write_all(entry.as_bytes()));
    }
}

fn last_line(output: &str) -> Option<String> {
    let line = output
        .lines()
        .map(str::trim)
        .rfind(|line| !line.is_empty())?;
    Some(line.chars().take(LINE_CHARS_MAX).collect())
}

struct CommandOutput {
    /// The exit status, or `None` if the command timed out.
    status: Option<ExitStatus>,
    stdout: String,
    stderr: String,
}

/// Runs `launch`, and kills its process group after `timeout`.
fn execute(launch: &Launch, stdin: Stdio, timeout: Duration) -> io::Result<CommandOutput> {
    // The output goes to files in memory. Reading a pipe would block until every background process
    // that the command started has closed it.
    let create = || memfd_create("output", MFdFlags::MFD_CLOEXEC).map(File::from);
    let stdout = create()?;
    let stderr = create()?;

    let mut command = Command::new("/proc/self/exe");
    Namespace::share_current_boot(&mut command);
    let mut child = command
        .args(["launch", &launch.to_json()])
        .stdin(stdin)
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?)
        .process_group(0)
        .spawn()?;

    let deadline = Instant::now() + timeout;
    let mut status = None;
    while status.is_none() && Instant::now() < deadline {
        std::thread::sleep(EXIT_INTERVAL);
        status = child.try_wait()?;
    }
    if status.is_none() {
        let pid = i32::try_from(child.id()).expect("a process ID fits in an i32");
        killpg(Pid::from_raw(pid), Signal::SIGKILL)?;
        child.wait()?;
    }

    let text =
        |file| io::Result::Ok(String::from_utf8_lossy(&tail(file, OUTPUT_BYTES_MAX)?.0).into());
    Ok(CommandOutput {
        status,
        stdout: text(stdout)?,
        stderr: text(stderr)?,
    })
}
