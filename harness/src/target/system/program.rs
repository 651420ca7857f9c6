//! A running client program, which reads requests on stdin and writes responses on stdout.
//!
//! One task owns the program's pipes. It receives requests over a channel, writes them as lines,
//! and routes each response to its caller by ID. If a caller gives up, the request still occupies
//! the program until the response arrives. A late response is discarded.

mod process;

pub(crate) use process::describe_stderr;

use super::reporting::{ASSERTIONS_DIR, Reporting};
use super::request::ProgramRequest;
use super::response::ProgramResponse;
use crate::target::ClientError;
use process::Process;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

/// The time after a request's timeout at which a program that has not responded is considered hung.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// An overdue program that is computing or waiting for a CPU gets up to this much more time. It is
/// examined again after each [`EXTENSION_STEP`].
const EXTENSION_MAX: Duration = Duration::from_secs(90);
const EXTENSION_STEP: Duration = Duration::from_secs(1);

/// The first protocol violation by any client program, shared by all of them. A client is not part
/// of the system under test, so a violation ends the run without a verdict.
#[derive(Clone, Debug, Default)]
pub(super) struct ProtocolViolation(Arc<OnceLock<String>>);

impl ProtocolViolation {
    /// Records `message`, unless an earlier violation was recorded.
    fn record(&self, message: String) {
        let _ = self.0.set(message);
    }

    /// Returns the recorded violation, if any, as an error that also points to the stderr log.
    pub(super) fn check(&self, log: &ClientOutput) -> Result<(), ClientError> {
        let Some(message) = self.0.get() else {
            return Ok(());
        };
        let hint = log.paths.get().map_or_else(String::new, |(path, _)| {
            format!("; the client's stderr is in {}", path.display())
        });
        Err(ClientError::new(format!("{message}{hint}")))
    }
}

/// The file for the stderr of client programs, and the nodes' directories, which receive their SDK
/// assertions. Both are set when the run begins.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientOutput {
    paths: Arc<OnceLock<(PathBuf, Homes)>>,
    /// The directory for secrets, if the run has one.
    secrets: Arc<OnceLock<PathBuf>>,
}

/// The address and the directory of each node.
type Homes = Vec<(Ipv4Addr, PathBuf)>;

impl ClientOutput {
    /// Sets the file for the stderr of all programs, and the directories for assertions.
    pub(super) fn set_paths(&self, stderr: PathBuf, homes: Homes) {
        // A run begins only once.
        let _ = self.paths.set((stderr, homes));
    }

    /// Sets the directory for secrets, which programs find in their environment.
    pub(super) fn set_secrets(&self, directory: &std::path::Path) {
        let _ = self.secrets.set(directory.to_owned());
    }

    /// Opens the file for stderr, in order to append to it.
    fn open(&self) -> Option<File> {
        let (path, _) = self.paths.get()?;
        OpenOptions::new().append(true).create(true).open(path).ok()
    }

    /// Directs the SDK assertions of `command` to the directory of `node`. If no node has that
    /// address, as with a relay, they go to that of n1.
    fn connect(&self, command: &mut Command, node: SocketAddr) -> io::Result<()> {
        if let Some(secrets) = self.secrets.get() {
            command.env(crate::store::SECRETS_VARIABLE, secrets);
        }

        let homes = self.paths.get().map_or(&[][..], |(_, homes)| homes);
        let own = homes.iter().find(|(ip, _)| node.ip() == *ip);
        let Some((_, home)) = own.or(homes.first()) else {
            return Ok(());
        };
        let reporting = Reporting {
            directory: home.join(ASSERTIONS_DIR),
            starter: std::process::id(),
        };
        std::fs::create_dir_all(&reporting.directory)?;
        reporting.connect(command, true);
        reporting.inspect(command, false)
    }
}

/// A cloneable handle for sending concurrent requests to one client program.
#[derive(Clone)]
pub(super) struct Program {
    requests: mpsc::UnboundedSender<QueuedRequest>,
    /// The number of requests that await a response.
    pending_count: watch::Receiver<usize>,
    violation: ProtocolViolation,
}

/// A request on its way to the program's task, with the channel for the response.
struct QueuedRequest {
    request: ProgramRequest,
    request_timeout: Duration,
    /// The caller's slot in the pool, held until the response arrives.
    _slot: Option<Arc<dyn Send + Sync>>,
    response: oneshot::Sender<ProgramResponse>,
}

impl QueuedRequest {
    fn deadline_from_now(&self) -> Instant {
        Instant::now() + self.request_timeout + GRACE_PERIOD
    }
}

impl Program {
    /// Starts `command` in this thread's network namespace and waits until it prints `ready`.
    ///
    /// # Errors
    /// If the program cannot be started, or does not print `ready` within `ready_timeout`.
    pub(super) async fn start(
        command: &[String],
        node: SocketAddr,
        log: &ClientOutput,
        violation: &ProtocolViolation,
        ready_timeout: Duration,
    ) -> Result<Self, ClientError> {
        let name = format!("client program `{}`", command.join(" "));
        let failed = |error| ClientError::new(format!("cannot start {name}: {error}"));
        let mut process = Process::start(command, node, log).map_err(failed)?;
        if let Err(problem) = await_ready(&mut process, ready_timeout).await {
            return Err(ClientError::new(format!("{name} {problem}")));
        }
        let (requests, queue) = mpsc::unbounded_channel();
        let (count_sender, pending_count) = watch::channel(0);
        let task = ProgramTask {
            name: format!("the client program for {node}"),
            process,
            log: log.clone(),
            violation: violation.clone(),
            pending: BTreeMap::new(),
            count_sender,
            last_id: 0,
        };
        tokio::spawn(task.run(queue));
        Ok(Program {
            requests,
            pending_count,
            violation: violation.clone(),
        })
    }

    /// Returns true if the program's task has stopped, so that no further requests can be sent.
    pub(super) fn has_ended(&self) -> bool {
        self.requests.is_closed()
    }

    /// Waits until no request is pending or the program's task has stopped.
    pub(super) async fn wait_until_idle(&self) {
        let _ = self
            .pending_count
            .clone()
            .wait_for(|count| *count == 0)
            .await;
    }

    /// Sends `request` once and waits for the response. Returns `None` if the program exits or
    /// violates the protocol first.
    pub(super) async fn call(
        &self,
        request: ProgramRequest,
        request_timeout: Duration,
        slot: Option<Arc<dyn Send + Sync>>,
    ) -> Option<ProgramResponse> {
        let (sender, receiver) = oneshot::channel();
        let queued = QueuedRequest {
            request,
            request_timeout,
            _slot: slot,
            response: sender,
        };
        self.requests.send(queued).ok()?;
        receiver.await.ok()
    }

    /// Records a protocol violation, which ends the run: the result does not fit `request`.
    pub(super) fn report_invalid_result(&self, request: &ProgramRequest, problem: &str) {
        // The line is only for the message, so its ID and timeout are dummies.
        let line = request.encode(0, Duration::ZERO);
        let line = line.trim_end();
        self.violation.record(format!(
            "a client program returned an invalid result for {line}: {problem}"
        ));
    }
}

/// Waits until `process` prints `ready`. The error completes a sentence about the program.
async fn await_ready(process: &mut Process, ready_timeout: Duration) -> Result<(), String> {
    match process.first_line(ready_timeout).await {
        Ok(Some(line)) if line.trim_ascii() == b"ready" => Ok(()),
        Ok(Some(line)) => {
            let line = String::from_utf8_lossy(&line);
            Err(format!(
                "must print `ready` as its first line, got {line:?}"
            ))
        }
        Ok(None) => {
            let exit = process.describe_exit().await;
            Err(format!("exited before it printed `ready` ({exit})"))
        }
        Err(_) => Err(format!(
            "did not print `ready` within {ready_timeout:?}{}",
            overload_hint()
        )),
    }
}

/// A request that was written to the program and awaits a response.
struct PendingRequest {
    line: String,
    /// The time at which the program is considered hung if it has not responded.
    deadline: Instant,
    /// Whether the program is known to have read it.
    is_read: bool,
    queued: QueuedRequest,
}

impl PendingRequest {
    /// Records that the program has read the request by now. A program that has fallen behind
    /// starts its own timeout late, so the deadline starts again.
    fn mark_read(&mut self) {
        if !self.is_read {
            self.is_read = true;
            self.deadline = self.queued.deadline_from_now();
        }
    }
}

/// The task that owns a program's pipes and matches responses to requests.
struct ProgramTask {
    name: String,
    process: Process,
    log: ClientOutput,
    violation: ProtocolViolation,
    pending: BTreeMap<u64, PendingRequest>,
    /// Publishes the number of pending requests.
    count_sender: watch::Sender<usize>,
    /// The ID of the most recent request.
    last_id: u64,
}

impl ProgramTask {
    /// Forwards requests and responses until the program fails or all its handles are dropped.
    async fn run(mut self, mut requests: mpsc::UnboundedReceiver<QueuedRequest>) {
        let mut extended_until = Instant::now();
        // The missed deadline, if the program was idle when it was last examined after missing it.
        let mut idle_after = None;
        loop {
            self.count_sender.send_replace(self.pending.len());
            let deadline = self.pending.values().map(|pending| pending.deadline).min();
            let deadline = deadline.unwrap_or_else(Instant::now);
            let overdue = sleep_until(deadline.max(extended_until));
            tokio::select! {
                biased;
                line = self.process.next_line() => match line {
                    Some(line) => if let Err(message) = self.receive(&line) {
                        return self.violation.record(message);
                    },
                    None => return self.report_exit().await,
                },
                queued = requests.recv() => match queued {
                    Some(queued) => self.send(queued),
                    // All handles were dropped, so there will be no more requests.
                    None => return,
                },
                () = overdue, if !self.pending.is_empty() => {
                    if deadline.elapsed() >= EXTENSION_MAX || idle_after == Some(deadline) {
                        return self.report_hang().await;
                    }
                    // An idle program may have responded a moment ago, so it counts as hung only if
                    // the same request is still pending after one more step.
                    idle_after = (!self.process.is_busy()).then_some(deadline);
                    extended_until = Instant::now() + EXTENSION_STEP;
                }
            }
        }
    }

    /// Records that the program hung. A client must respond to every request, at least with `info`.
    async fn report_hang(mut self) {
        self.process.dump_stacks(&self.log).await;
        let overdue = self.pending.values().min_by_key(|pending| pending.deadline);
        let request = overdue.map(|pending| pending.line.trim());
        let name = &self.name;
        let request = request.unwrap_or_default();
        self.violation.record(format!(
            "{name} did not respond to {request}, even {GRACE_PERIOD:?} after the timeout; a \
             client must enforce the timeout itself and respond with `info`"
        ));
    }

    fn send(&mut self, queued: QueuedRequest) {
        self.last_id += 1;
        let line = queued.request.encode(self.last_id, queued.request_timeout);
        self.process.queue_input(&line);
        let pending = PendingRequest {
            line,
            deadline: queued.deadline_from_now(),
            is_read: false,
            queued,
        };
        self.pending.insert(self.last_id, pending);
    }

    /// Parses a line from the program and delivers the response to its caller.
    fn receive(&mut self, line: &[u8]) -> Result<(), String> {
        let text = String::from_utf8_lossy(line);
        let shown: String = text.chars().take(200).collect();
        let name = &self.name;
        let invalid =
            |message: &str| format!("{name} sent an invalid response {shown:?}: {message}");
        let response = ProgramResponse::parse(&text).map_err(|message| invalid(&message))?;
        let pending = match (response.id, self.pending.len()) {
            (Some(id), _) => self.pending.remove(&id),
            // The ID is optional while only one request is pending.
            (None, 1) => self.pending.pop_first().map(|(_, pending)| pending),
            (None, 0) => None,
            (None, _) => {
                return Err(invalid(
                    "`id` is required while several requests are pending",
                ));
            }
        };
        let pending = pending.ok_or_else(|| invalid("no pending request matches it"))?;

        // A program reads its requests in order.
        let earlier = self.pending.range_mut(..response.id.unwrap_or(0));
        earlier.for_each(|(_, request)| request.mark_read());

        // A caller that gave up has already recorded the operation as indeterminate.
        drop(pending.queued.response.send(response));
        Ok(())
    }

    /// Records that the program exited or closed its stdout while it was still needed.
    async fn report_exit(mut self) {
        let exit = self.process.describe_exit().await;
        // Pending callers wake up when `self` is dropped, which is after the violation is recorded.
        let request = self
            .pending
            .last_key_value()
            .map(|(_, pending)| pending.line.trim());
        let request = request.map_or_else(String::new, |line| format!(" while handling {line}"));
        self.violation.record(format!(
            "{} exited unexpectedly{request} ({exit})",
            self.name
        ));
    }
}

/// Returns a note for a startup timeout error if the machine is overloaded, or an empty string.
fn overload_hint() -> String {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = load
        .split(' ')
        .next()
        .and_then(|load| load.parse::<f64>().ok());
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    #[allow(clippy::cast_precision_loss, reason = "the CPU count is small")]
    match load {
        Some(load) if load > 3.0 * cpus as f64 => {
            format!("; this machine is overloaded (load average {load} on {cpus} CPUs)")
        }
        _ => String::new(),
    }
}
