//! The harness's own client sessions, which test whether nodes serve and send the final reads.
//!
//! A probe is a write followed by a read. Like a worker's operations, it is part of the history.

use super::context::RunContext;
use crate::plan::Plan;
use crate::run::error::RunError;
use crate::run::worker::{ClientSession, WorkerContext};
use crate::target::ClientError;
use ordeal_checker::history::Process;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::Observer as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A function that returns true if further requests to a node are futile: the node has exited, too
/// few others remain, or the run's time limit is reached.
pub(super) type IsFutile = Box<dyn Fn() -> bool + Send + Sync>;

/// The source of the sequence numbers that make each probe's write unique. Clones share it.
#[derive(Clone, Default)]
pub(super) struct ProbeNumbers(Arc<AtomicU64>);

impl ProbeNumbers {
    /// Returns the next number, starting with 1.
    pub(super) fn next(&self) -> u64 {
        self.0.fetch_add(1, Relaxed) + 1
    }
}

/// One session for each node that serves clients, starting with n1.
pub(super) struct Probers {
    sessions: Vec<ClientSession>,
    numbers: ProbeNumbers,
}

impl Probers {
    /// Creates the sessions, which connect at their first request.
    pub(super) fn new(plan: &Plan, context: &WorkerContext) -> Self {
        Probers {
            sessions: new_sessions(plan, context, 0),
            numbers: ProbeNumbers::default(),
        }
    }

    /// Replaces the sessions, for workers whose process ids begin at `first_process`.
    pub(super) fn renew_sessions(
        &mut self,
        plan: &Plan,
        context: &WorkerContext,
        first_process: u64,
    ) {
        self.sessions = new_sessions(plan, context, first_process);
    }

    /// Drops the sessions of a run that has no client, so that no node is probed.
    pub(super) fn close_sessions(&mut self) {
        self.sessions.clear();
    }

    pub(super) fn sessions(&self) -> &[ClientSession] {
        &self.sessions
    }

    /// Returns the number of sessions.
    pub(super) fn count(&self) -> usize {
        self.sessions.len()
    }

    /// Returns the session of the node with the zero-based `index`.
    pub(super) fn session(&mut self, index: usize) -> &mut ClientSession {
        &mut self.sessions[index]
    }

    pub(super) fn numbers(&self) -> ProbeNumbers {
        self.numbers.clone()
    }

    /// Sets the timeout of the later requests of every session.
    pub(super) fn set_timeout(&mut self, timeout: Duration) {
        for session in &mut self.sessions {
            session.set_timeout(timeout);
        }
    }

    /// Runs `work` concurrently on every session, and returns the results in node order. Each task
    /// owns its session, and must return it with its result.
    pub(super) async fn on_every_node<T, F>(
        &mut self,
        run: &RunContext<'_>,
        work: impl Fn(ClientSession, IsFutile) -> F,
    ) -> Result<Vec<T>, RunError>
    where
        T: Send + 'static,
        F: Future<Output = (ClientSession, Result<T, ClientError>)> + Send + 'static,
    {
        let mut tasks = Vec::new();
        for (node, session) in Node::first(run.plan.cluster.nodes).zip(self.sessions.drain(..)) {
            let nodes = run.deployed.nodes.clone();
            let cluster = run.cluster.clone();
            let is_out_of_time = run.setting.is_out_of_time();
            let is_futile = move || nodes.has_died(node) || cluster.is_dead() || is_out_of_time();
            tasks.push(tokio::spawn(work(session, Box::new(is_futile))));
        }

        let mut results = Vec::new();
        for task in tasks {
            let (session, result) = task.await?;
            self.sessions.push(session);
            results.push(result?);
        }
        Ok(results)
    }
}

/// Creates sessions whose process ids follow those of the workers, which begin at `first_process`.
fn new_sessions(plan: &Plan, context: &WorkerContext, first_process: u64) -> Vec<ClientSession> {
    let processes = (first_process + u64::from(plan.clients.worker_count())..).map(Process);
    let nodes = 0..usize::from(plan.cluster.topology().serving_count());
    nodes
        .zip(processes)
        .map(|(node, process)| ClientSession::new(context.clone(), process, node))
        .collect()
}
