//! What nodes are asked after the last heal: whether they serve again, and what they have.

use super::{Trial, next};
use crate::clock::{RunClock, nanos};
use crate::evidence::NodeStatus;
use crate::run::error::RunError;
use crate::run::worker::{ClientSession, RunPhase};
use crate::store::last_lines;
use crate::target::ClientError;
use ordeal_checker::history::{Outcome, Time};
use ordeal_nemesis::Node;
use ordeal_nemesis::process::{Lifecycle as _, State};
use ordeal_workloads::Request;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two attempts of one node to serve.
const PAUSE: Duration = Duration::from_millis(25);

/// Between two attempts of a final read.
const FINAL_READ_PAUSE: Duration = Duration::from_millis(100);

/// So many lines of a node's log are kept with its status.
const LOG_LINES: usize = 3;

impl Trial<'_> {
    /// Asks every node until it serves again, all at once; nobody, where a fault is still in force.
    pub(in crate::run) async fn recover(&mut self) -> Result<(), RunError> {
        if self.record.not_asked.is_none() {
            self.live.phase("recovery");
            self.record.served = self.served().await?;
            let nodes = Node::first(self.plan.nodes);
            self.record.statuses = nodes.map(|node| self.status(node)).collect();
        }
        self.record.phases.recovered = self.setting.clock.now();
        Ok(())
    }

    /// How a node stands now: later its log ends with its shutdown.
    fn status(&self, node: Node) -> NodeStatus {
        let view = self.cluster.view(node);
        let view = view.as_ref();
        NodeStatus {
            node: node.to_string(),
            role: view.map(|view| view.role.clone()),
            term: view.map(|view| view.term).filter(|term| *term > 0),
            applied: view.and_then(|view| view.applied),
            last: view.and_then(|view| view.applied.and(Some(view.last))),
            log_tail: last_lines(&self.setting.folder.node_log(node), LOG_LINES),
        }
    }

    /// When each node served.
    async fn served(&mut self) -> Result<Vec<Option<Time>>, RunError> {
        let clock = self.setting.clock;
        // From the last heal or from now, whichever is later: every node is asked, however long ago
        // that heal was.
        let begun = clock.now().max(self.record.phases.last_heal);
        let until = Time(begun.0.saturating_add(nanos(self.plan.recovery_bound.0)));
        let (workload, probes) = (self.setting.workload.clone(), self.probes.clone());
        self.of_every_node(move |mut session, has_died| {
            let (workload, probes) = (workload.clone(), probes.clone());
            async move {
                let probe = || workload.probes(next(&probes));
                let is_over = || has_died() || clock.now() >= until;
                let served = serves(&mut session, probe, clock, is_over).await;
                (session, served)
            }
        })
        .await
    }

    /// Reads at every node what the workload wants to be read at the end, and settles what its
    /// workers have left open.
    pub(in crate::run) async fn final_reads(&mut self) -> Result<(), RunError> {
        sleep(self.setting.target.times().settle).await;
        self.live.phase("final reads");
        let reads = Arc::new(self.setting.workload.final_requests(&self.used_keys));
        // Whoever has answered its reads takes the next: a node that is cut off holds nothing up.
        let to_settle = Arc::new(Mutex::new(std::mem::take(&mut self.to_settle)));
        // A cluster that does not serve any more must not hold up its verdict.
        let silence_max = self.plan.recovery_bound.0;
        let end = Instant::now() + silence_max + self.plan.time.0;
        let is_done = self.of_every_node(move |mut session, has_died| {
            let (reads, to_settle) = (reads.clone(), to_settle.clone());
            async move {
                let is_over = |served: Instant| {
                    has_died() || served.elapsed() >= silence_max || Instant::now() >= end
                };
                let next_left = || to_settle.lock().pop_front();
                let mut done = read_all(&mut session, &reads, is_over).await;
                while let Ok(true) = done
                    && let Some(requests) = next_left()
                {
                    done = settle(&mut session, &requests, is_over).await;
                }
                (session, done)
            }
        });
        for (place, is_done) in (1..).zip(is_done.await?) {
            if !is_done {
                let words = format!("n{place} did not answer all final reads: it was given up");
                self.live.print(&words);
            }
        }
        Ok(())
    }

    /// Does the same with the harness's own process of every node, all at once, in their order. The
    /// work can ask whether its node has died, which nobody starts again after the last heal.
    async fn of_every_node<T, F, W>(&mut self, work: W) -> Result<Vec<T>, RunError>
    where
        T: Send + 'static,
        F: Future<Output = (ClientSession, Result<T, ClientError>)> + Send + 'static,
        W: Fn(ClientSession, Box<dyn Fn() -> bool + Send + Sync>) -> F,
    {
        let processes = &self.rig.processes;
        let nodes = Node::first(self.plan.nodes);
        let tasks: Vec<_> = nodes
            .zip(self.probers.drain(..))
            .map(|(node, session)| {
                let processes = processes.clone();
                let has_died = move || matches!(processes.state(node), State::Died(_));
                tokio::spawn(work(session, Box::new(has_died)))
            })
            .collect();
        let mut results = Vec::new();
        for task in tasks {
            let (session, result) = task.await?;
            self.probers.push(session);
            results.push(result?);
        }
        Ok(results)
    }
}

/// Asks one node for a write and then a read until both are served, or asking is in vain; when they
/// were.
///
/// # Errors
/// If no client can be made.
async fn serves(
    session: &mut ClientSession,
    mut probe: impl FnMut() -> [Request; 2],
    clock: RunClock,
    is_over: impl Fn() -> bool,
) -> Result<Option<Time>, ClientError> {
    let mut written = false;
    while !is_over() {
        let [write, read] = probe();
        let op = if written { read } else { write };
        match session.invoke(&op, RunPhase::Recovery).await? {
            Outcome::Ok(_) if written => return Ok(Some(clock.now())),
            Outcome::Ok(_) => written = true,
            Outcome::Fail(_) | Outcome::Info(_) => sleep(PAUSE).await,
        }
    }
    Ok(None)
}

/// A read that fails is asked again after the others, as another operation, until that is in vain,
/// by when the node last served; whether all were answered.
async fn read_all(
    session: &mut ClientSession,
    reads: &[Request],
    is_over: impl Fn(Instant) -> bool,
) -> Result<bool, ClientError> {
    let mut served = Instant::now();
    let mut left: VecDeque<&Request> = reads.iter().collect();
    while let Some(read) = left.pop_front() {
        if session.invoke(read, RunPhase::Final).await?.ok().is_some() {
            served = Instant::now();
            continue;
        }
        left.push_back(read);
        sleep(FINAL_READ_PAUSE).await;
        if is_over(served) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// So often a lock that surely was not released is released again.
const RELEASES_MAX: usize = 20;

/// Asks for each of what a worker has left open, unless that is in vain; whether all was asked.
/// Once only, since to be refused is an answer too; but whoever has a lock releases it.
async fn settle(
    session: &mut ClientSession,
    requests: &[Request],
    is_over: impl Fn(Instant) -> bool,
) -> Result<bool, ClientError> {
    let mut answered = Instant::now();
    for request in requests {
        let attempts = if request.f == "release" {
            RELEASES_MAX
        } else {
            1
        };
        for _ in 0..attempts {
            if is_over(answered) {
                return Ok(false);
            }
            let outcome = session.invoke(request, RunPhase::Final).await?;
            if !outcome.is_info() {
                answered = Instant::now();
            }
            if attempts == 1 || !matches!(outcome, Outcome::Fail(_)) {
                break;
            }
            sleep(FINAL_READ_PAUSE).await;
        }
    }
    Ok(true)
}
