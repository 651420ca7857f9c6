//! A client program at work: lines in, lines out, and what it says besides.
//!
//! One task owns its pipes. Requests come to it over a channel and go out as lines; answers find
//! the one who waits by their id. Who does not wait any more leaves the program busy until it has
//! answered: what it says late is nobody's result.

mod process;

use super::answer::ProgramResponse;
use super::request::ProgramRequest;
use crate::target::ClientError;
use process::Process;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// Who has not answered so long after nobody waits any more never will.
const LATE: Duration = Duration::from_secs(10);

/// Why a client program cannot be used. It is the user's own, and no part of the system: whatever
/// it does wrong ends the run, and never becomes a verdict.
#[derive(Clone, Debug, Default)]
pub(super) struct ProtocolViolation(Arc<OnceLock<String>>);

impl ProtocolViolation {
    /// The first one counts.
    fn record(&self, why: String) {
        let _ = self.0.set(why);
    }

    /// Nothing, as long as all of them behave; else what one did, and where there may be more.
    pub(super) fn check(&self, log: &StderrLog) -> Result<(), ClientError> {
        let Some(why) = self.0.get() else {
            return Ok(());
        };
        let more = log.0.get().map_or_else(String::new, |path| {
            format!("; what it wrote to stderr is in {}", path.display())
        });
        Err(ClientError::new(format!("{why}{more}")))
    }
}

/// Where the stderr of all programs goes.
#[derive(Clone, Debug, Default)]
pub(super) struct StderrLog(Arc<OnceLock<PathBuf>>);

impl StderrLog {
    pub(super) fn keep(&self, path: PathBuf) {
        // A run begins once.
        let _ = self.0.set(path);
    }

    fn open(&self) -> Option<File> {
        let path = self.0.get()?;
        OpenOptions::new().append(true).create(true).open(path).ok()
    }
}

/// The network namespace of this thread, in which programs are started; none where the kernel does
/// not tell.
pub(super) fn network() -> Option<PathBuf> {
    std::fs::read_link("/proc/thread-self/ns/net").ok()
}

/// What one may ask of a program, while others do.
#[derive(Clone)]
pub(super) struct Program {
    requests: mpsc::UnboundedSender<QueuedRequest>,
    /// How many requests it has not answered yet.
    pending_count: watch::Receiver<usize>,
    violation: ProtocolViolation,
}

/// A request, and who waits for its answer.
struct QueuedRequest {
    request: ProgramRequest,
    within: Duration,
    /// Held until it is answered.
    slot: Option<Arc<dyn Send + Sync>>,
    answer: oneshot::Sender<ProgramResponse>,
}

impl Program {
    /// Starts it, in the network namespace of this thread, and waits until it is ready.
    ///
    /// # Errors
    /// If it cannot be started, or is not ready in time.
    pub(super) async fn start(
        words: &[String],
        node: SocketAddr,
        log: &StderrLog,
        violation: &ProtocolViolation,
        ready_within: Duration,
    ) -> Result<Self, ClientError> {
        let named = words.join(" ");
        let fails = |error: io::Error| {
            ClientError::new(format!(
                "cannot start the client program `{named}`: {error}"
            ))
        };
        let mut process = Process::start(words, log).map_err(fails)?;
        let ready = timeout(ready_within, process.next_line()).await;
        let wrong = |why| {
            Err(ClientError::new(format!(
                "the client program `{named}` {why}"
            )))
        };
        match ready {
            Ok(Some(line)) if line.trim_ascii() == b"ready" => {}
            Ok(Some(line)) => {
                let line = String::from_utf8_lossy(&line);
                return wrong(format!("began with {line:?}, not `ready`"));
            }
            Ok(None) => {
                let end = process.last_words().await;
                return wrong(format!("ended before it was ready: {end}"));
            }
            Err(_) => {
                let busy = busy();
                return wrong(format!("did not say `ready` within {ready_within:?}{busy}"));
            }
        }
        let (requests, queue) = mpsc::unbounded_channel();
        let (count_sender, pending_count) = watch::channel(0);
        let task = ProgramTask {
            name: format!("the client program of {node}"),
            process,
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

    /// True where nobody attends to it any more.
    pub(super) fn has_ended(&self) -> bool {
        self.requests.is_closed()
    }

    /// Waits until it owes no answer, or nobody attends to it any more.
    pub(super) async fn has_answered(&self) {
        let _ = self
            .pending_count
            .clone()
            .wait_for(|count| *count == 0)
            .await;
    }

    /// Asks once; nothing where the program did not answer and never will.
    pub(super) async fn ask(
        &self,
        request: ProgramRequest,
        within: Duration,
        slot: Option<Arc<dyn Send + Sync>>,
    ) -> Option<ProgramResponse> {
        let (answer, answered) = oneshot::channel();
        let queued = QueuedRequest {
            request,
            within,
            slot,
            answer,
        };
        self.requests.send(queued).ok()?;
        answered.await.ok()
    }

    /// Ends the run: the program has answered that request with what cannot be its answer.
    pub(super) fn report_wrong_answer(&self, request: &ProgramRequest, why: &str) {
        let line = request.line(0, Duration::ZERO);
        let line = line.trim_end();
        let why = format!("a client program answered {line} with what is no answer: {why}");
        self.violation.record(why);
    }
}

/// A request that was sent to the program and is not answered yet.
struct PendingRequest {
    line: String,
    /// Nobody believes any more that it will be answered.
    until: Instant,
    _slot: Option<Arc<dyn Send + Sync>>,
    answer: oneshot::Sender<ProgramResponse>,
}

/// The task that owns a program's pipes, between it and all who ask it.
struct ProgramTask {
    name: String,
    process: Process,
    violation: ProtocolViolation,
    pending: BTreeMap<u64, PendingRequest>,
    /// Tells how many of them there are.
    count_sender: watch::Sender<usize>,
    /// The id of the last request.
    last_id: u64,
}

impl ProgramTask {
    async fn run(mut self, mut requests: mpsc::UnboundedReceiver<QueuedRequest>) {
        loop {
            self.count_sender.send_replace(self.pending.len());
            let until = self.pending.values().map(|pending| pending.until).min();
            let overdue = sleep_until(until.unwrap_or_else(Instant::now));
            tokio::select! {
                biased;
                said = self.process.next_line() => match said {
                    Some(line) => if let Err(why) = self.receive(&line) {
                        return self.violation.record(why);
                    },
                    None => return self.report_end().await,
                },
                queued = requests.recv() => match queued {
                    Some(queued) => match self.send(queued).await {
                        Ok(()) => {}
                        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                            return self.report_silence();
                        }
                        Err(_) => return self.report_end().await,
                    },
                    // Nobody will ask again.
                    None => return,
                },
                () = overdue, if until.is_some() => return self.report_silence(),
            }
        }
    }

    /// Who gives no answer at all, not even that nobody knows, says nothing about the system.
    fn report_silence(&self) {
        let latest = self.pending.values().min_by_key(|pending| pending.until);
        let request = latest.map(|pending| pending.line.trim());
        let (name, request) = (&self.name, request.unwrap_or_default());
        self.violation.record(format!(
            "{name} did not answer {request} within {LATE:?} more than it had: a client gives up \
             by itself, and says `info`"
        ));
    }

    async fn send(&mut self, queued: QueuedRequest) -> io::Result<()> {
        self.last_id += 1;
        let line = queued.request.line(self.last_id, queued.within);
        let until = Instant::now() + queued.within + LATE;
        let pending = PendingRequest {
            line: line.clone(),
            until,
            _slot: queued.slot,
            answer: queued.answer,
        };
        self.pending.insert(self.last_id, pending);
        self.count_sender.send_replace(self.pending.len());
        // One that does not even read is as silent as one that does not answer.
        timeout_at(until, self.process.stdin.write_all(line.as_bytes())).await?
    }

    /// Gives an answer to the one who waits for it.
    fn receive(&mut self, line: &[u8]) -> Result<(), String> {
        let text = String::from_utf8_lossy(line);
        let shown: String = text.chars().take(200).collect();
        let name = &self.name;
        let said = |why: &str| format!("{name} said {shown:?}, which is no answer: {why}");
        let answer = ProgramResponse::parse(&text).map_err(|why| said(&why))?;
        let pending = match (answer.id, self.pending.len()) {
            (Some(id), _) => self.pending.remove(&id),
            // Who serves one at a time need not say which.
            (None, 1) => self.pending.pop_first().map(|(_, pending)| pending),
            (None, 0) => None,
            (None, _) => return Err(said("several requests are out, and it has no `id`")),
        };
        let pending = pending.ok_or_else(|| said("nobody asked, or it was answered before"))?;
        // Who does not wait any more has taken it for unknown.
        drop(pending.answer.send(answer));
        Ok(())
    }

    /// It ended though it was needed.
    async fn report_end(mut self) {
        let end = self.process.last_words().await;
        // Whoever waits goes on waiting until it is told.
        let request = self
            .pending
            .last_key_value()
            .map(|(_, pending)| pending.line.trim());
        let request = request.map_or_else(String::new, |line| format!(" when it was asked {line}"));
        self.violation
            .record(format!("{} ended{request}: {end}", self.name));
    }
}

/// Whether the machine has more to do than it can: an interpreter takes its time to start then.
fn busy() -> String {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = load
        .split(' ')
        .next()
        .and_then(|load| load.parse::<f64>().ok());
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    #[allow(clippy::cast_precision_loss, reason = "processors are few")]
    match load {
        Some(load) if load > 3.0 * processors as f64 => {
            format!(": this machine is busy, with a load of {load} on {processors} processors")
        }
        _ => String::new(),
    }
}
