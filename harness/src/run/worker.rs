//! One worker: a stream of operations, done one after another by one logical process at a time.
//!
//! ```text
//!   process 3 ├─ ok ─┤ ├─ fail ─┤ ├─── info (its node is cut off) ─ ─ ▸
//!   process 13                          ├─ ok ─┤ ├─ ok ─┤    the same worker goes on
//! ```
//!
//! The worker takes the time itself, right before the request and right after the answer, and owns
//! the deadline: whatever the target does, it moves on. It never asks twice. A read of all that was
//! ever written takes longer the more that is, and has a deadline of its own.

mod pace;

pub(crate) use pace::WorkerPace;

use super::gate::Gate;
use crate::clock::RunClock;
use crate::run::recorder::HistoryRecorder;
use crate::target::{Client, ClientError, Reply, Target};
use ordeal_checker::history::{Event, EventKind, Outcome, Process, Time};
use ordeal_workloads::workload::Generator as Requests;
use ordeal_workloads::{Key, Request};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// What all workers of a run share.
#[derive(Clone)]
pub(crate) struct WorkerContext {
    /// What is asked.
    pub(crate) target: Arc<dyn Target>,
    /// Where its nodes are; node 1 first.
    pub(crate) nodes: Vec<SocketAddr>,
    /// When everything happens.
    pub(crate) clock: RunClock,
    /// Where it is taken down.
    pub(crate) recorder: HistoryRecorder,
    /// When a worker gives up on an answer.
    pub(crate) deadlines: Deadlines,
    /// A retired process is followed by the one this much further on.
    pub(crate) stride: u64,
}

/// How a run steers its workers. Clones are the same.
#[derive(Clone, Default)]
pub(super) struct WorkerControl {
    /// Closed while a scenario holds the workload.
    pub(super) gate: Gate,
    /// The warm-up is over.
    pub(super) main_begun: CancellationToken,
    /// No further operation begins.
    pub(super) stop: CancellationToken,
}

/// After how long nobody waits for an answer any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadlines {
    /// Of any operation but the following.
    pub(crate) usual: Duration,
    /// Of a read whose answer grows with all that was written.
    pub(crate) whole_read: Duration,
}

impl Deadlines {
    /// That of this request.
    pub(crate) fn of(&self, request: &Request) -> Duration {
        if request.is_whole_read() {
            self.whole_read
        } else {
            self.usual
        }
    }
}

/// A logical process at work on one node.
pub(crate) struct ClientSession {
    context: WorkerContext,
    process: Process,
    node: usize,
    /// With the deadline that it was made for.
    client: Option<(Duration, Box<dyn Client>)>,
}

impl ClientSession {
    /// A process that works on that node (counted from 0).
    pub(crate) fn new(context: WorkerContext, process: Process, node: usize) -> Self {
        ClientSession {
            context,
            process,
            node,
            client: None,
        }
    }

    /// Makes its client before there is something to ask: a program takes its time to start.
    ///
    /// # Errors
    /// If none can be made.
    pub(super) async fn connect(&mut self) -> Result<(), ClientError> {
        let deadline = self.context.deadlines.usual;
        let client = self.client(deadline).await?;
        self.client = Some((deadline, client));
        Ok(())
    }

    /// The one that it has, or another where that waits for another time.
    async fn client(&mut self, deadline: Duration) -> Result<Box<dyn Client>, ClientError> {
        match self.client.take() {
            Some((made_for, client)) if made_for == deadline => Ok(client),
            _ => {
                let node = self.context.nodes[self.node];
                self.context.target.connect(node, deadline).await
            }
        }
    }

    /// Does one operation and takes it down; what came of it.
    ///
    /// # Errors
    /// If no client can be made: nothing was asked then, and nothing was taken down.
    pub(crate) async fn invoke(
        &mut self,
        request: &Request,
        phase: RunPhase,
    ) -> Result<Outcome<Value>, ClientError> {
        let (clock, deadline) = (self.context.clock, self.context.deadlines.of(request));
        let mut client = self.client(deadline).await?;
        self.record(request, clock.now(), phase, None);
        let reply = timeout(deadline, client.invoke_request(request)).await;
        let at = clock.now();
        let late = |_| Reply::info("TIMEOUT", format!("no answer within {deadline:?}"));
        let reply = reply.unwrap_or_else(late).harmless_if(request.is_read());
        self.record(request, at, phase, Some(&reply));
        match &reply.outcome {
            Outcome::Ok(_) => self.client = Some((deadline, client)),
            // A connection that failed is not used again: an answer may still be on its way.
            Outcome::Fail(_) => {}
            Outcome::Info(_) => self.process.0 += self.context.stride,
        }
        Ok(reply.outcome)
    }

    fn record(&self, request: &Request, time: Time, phase: RunPhase, reply: Option<&Reply>) {
        let (kind, value) = match reply.map(|reply| &reply.outcome) {
            None => (EventKind::Invoke, request.value.clone()),
            Some(Outcome::Ok(result)) => (EventKind::Ok, result.clone()),
            Some(Outcome::Fail(_)) => (EventKind::Fail, Value::Null),
            Some(Outcome::Info(_)) => {
                let taken = reply.and_then(|reply| reply.taken.clone());
                (EventKind::Info, taken.unwrap_or_default())
            }
        };
        self.context.recorder.record(Event {
            index: 0,
            process: self.process,
            kind,
            f: request.f.to_owned(),
            key: request.key.map(|key| json!(key)),
            value,
            time,
            node: Some(format!("n{}", self.node + 1)),
            term: reply.and_then(|reply| reply.term),
            log_index: reply.and_then(|reply| reply.log_index),
            error: reply.and_then(Reply::error),
            phase: phase.label(),
        });
    }
}

/// When in a run an operation is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunPhase {
    /// Before the first fault.
    WarmUp,
    /// While faults come and go.
    Main,
    /// After the last heal, until every node has served.
    Recovery,
    /// The reads that end a run.
    Final,
}

impl RunPhase {
    /// How it stands in a history; the main phase goes without saying.
    pub(crate) fn label(self) -> Option<String> {
        let label = match self {
            RunPhase::Main => return None,
            RunPhase::WarmUp => "warm-up",
            RunPhase::Recovery => "recovery",
            RunPhase::Final => "final",
        };
        Some(label.to_owned())
    }
}

/// What a worker leaves behind.
pub(super) struct FinishedWorker {
    /// The keys that it used.
    pub(super) used_keys: BTreeSet<Key>,
    /// What is to be asked, in this order, once the cluster has recovered.
    pub(super) to_settle: Vec<Request>,
}

/// Does operations until told to stop.
///
/// # Errors
/// If no client can be made.
pub(super) async fn work(
    mut session: ClientSession,
    mut requests: Box<dyn Requests>,
    mut pace: WorkerPace,
    control: WorkerControl,
) -> Result<FinishedWorker, ClientError> {
    let mut used_keys = BTreeSet::new();
    loop {
        tokio::select! {
            biased;
            () = control.stop.cancelled() => {
                let to_settle = requests.final_requests();
                return Ok(FinishedWorker { used_keys, to_settle });
            }
            () = async { pace.turn().await; control.gate.pass().await } => {}
        }
        let phase = if control.main_begun.is_cancelled() {
            RunPhase::Main
        } else {
            RunPhase::WarmUp
        };
        let request = requests.next_request();
        used_keys.extend(request.keys());
        let outcome = session.invoke(&request, phase).await?;
        requests.learn(&request, &outcome);
        for _ in 0..pace.missed() {
            requests.next_request();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::recorder::record_history;
    use crate::store::RunFolder;
    use crate::target::{Boxed, Completion, NodeProgram, NodeSpec, Probe};
    use ordeal_workloads::{Name, Op};
    use std::net::Ipv4Addr;

    /// Answers whatever it is asked with the milliseconds that its client is given for it.
    struct Timekeeper;

    struct DeadlineClient(Duration);

    impl Client for DeadlineClient {
        fn invoke<'a>(&'a mut self, _: &'a Op) -> Boxed<'a, Completion> {
            unreachable!("it is asked in words")
        }

        fn invoke_request<'a>(&'a mut self, _: &'a Request) -> Boxed<'a, Reply> {
            let ms = u64::try_from(self.0.as_millis()).unwrap();
            Box::pin(async move { Reply::ok(ms) })
        }
    }

    impl Target for Timekeeper {
        fn name(&self) -> &str {
            "timekeeper"
        }

        fn summary(&self) -> &str {
            "it tells how long it is waited for"
        }

        fn workloads(&self) -> &[Name] {
            &Name::ALL
        }

        fn defects(&self) -> Vec<(&'static str, &'static str)> {
            Vec::new()
        }

        fn command(&self, _: &NodeSpec<'_>) -> NodeProgram {
            unreachable!("it has no nodes")
        }

        fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
            (node, 1).into()
        }

        fn client(
            &self,
            _: SocketAddr,
            deadline: Duration,
        ) -> Result<Box<dyn Client>, ClientError> {
            Ok(Box::new(DeadlineClient(deadline)))
        }

        fn probe(&self, _: SocketAddr, _: Duration) -> Result<Box<dyn Probe>, ClientError> {
            unreachable!("nobody looks at it")
        }
    }

    #[tokio::test]
    async fn a_whole_set_is_read_within_a_deadline_of_its_own() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        let recorder = HistoryRecorder::new(record_history(&folder).unwrap().recorder());
        let context = WorkerContext {
            target: Arc::new(Timekeeper),
            nodes: vec![(Ipv4Addr::LOCALHOST, 1).into()],
            clock: RunClock::start(),
            recorder,
            deadlines: Deadlines {
                usual: Duration::from_secs(60),
                whole_read: Duration::from_secs(600),
            },
            stride: 1,
        };
        let mut session = ClientSession::new(context, Process(0), 0);
        let (add, read) = (Op::Add { element: 5 }, Op::ReadSet);
        for (op, ms) in [(&add, 60_000), (&read, 600_000), (&add, 60_000)] {
            let outcome = session.invoke(&op.into(), RunPhase::Main).await.unwrap();
            assert_eq!(outcome, Outcome::Ok(json!(ms)), "{op}");
        }
    }
}
