//! The workers: the tasks that send the workload's requests, each to one node, from the warm-up to
//! the end of the main phase.

use super::context::RunContext;
use crate::config::limit::Limit;
use crate::plan::{Pacing, Plan, PlannedWorkers};
use crate::run::disk_use::DiskUseMeter;
use crate::run::error::RunError;
use crate::run::worker::{
    ClientSession, Deadlines, FinishedWorker, WorkerContext, WorkerPace, work,
};
use crate::target::ClientError;
use ordeal_checker::history::Process;
use ordeal_workloads::workload::Generator;
use ordeal_workloads::{Key, Kind, Request};
use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The workers of a run, and what the finished ones leave for the final reads.
pub(super) struct Workers {
    context: WorkerContext,
    tasks: JoinSet<Result<FinishedWorker, ClientError>>,
    /// Ends the requests of the workers, but not those of the harness's own sessions.
    abandon: CancellationToken,
    used_keys: BTreeSet<Key>,
    /// The cleanup requests of each finished worker.
    cleanup: VecDeque<Vec<Request>>,
    /// The measurement of which disks change while the workers write.
    pub(super) disk_use: DiskUseMeter,
}

impl Workers {
    /// Prepares the workers of `run`, without starting any.
    pub(super) fn new(run: &RunContext<'_>) -> Self {
        let RunContext { plan, setting, .. } = run;
        let context = WorkerContext {
            has_unknown_responder: Arc::default(),
            driver: setting.parts.driver.clone(),
            workload: (setting.workload.clone(), plan.clients.workload.is_mix()),
            kinds: plan.clients.kinds(),
            nodes: run.deployed.client_addresses.clone(),
            clock: setting.clock,
            recorder: run.history.clone(),
            shards: run.cluster.shards.clone(),
            requests_end: setting.limit.map(Limit::requests_end),
            abandon: CancellationToken::new(),
            deadlines: Deadlines::of(plan),
            has_sessions: plan.checks.guarantees.needs_sessions(),
            // Episodes (`Pacing::Rounds`) advance on acknowledged writes. If their workload has no
            // writes, any response must count instead.
            has_writes: plan.faults.pacing() != Pacing::Rounds
                || setting.workload.kinds().contains(&Kind::Write),
            stride: PlannedWorkers::of(plan).process_stride(),
        };

        Workers {
            context,
            tasks: JoinSet::new(),
            abandon: CancellationToken::new(),
            used_keys: BTreeSet::new(),
            cleanup: VecDeque::new(),
            disk_use: DiskUseMeter::default(),
        }
    }

    /// Returns the context from which all client sessions of the run are created.
    pub(super) fn context(&self) -> &WorkerContext {
        &self.context
    }

    /// Makes later sessions use the timeouts in `plan`, and its stride: the step between the
    /// successive process ids of one worker, which depends on the number of workers.
    pub(super) fn adopt_pace(&mut self, plan: &Plan) {
        self.context.stride = PlannedWorkers::of(plan).process_stride();
        self.context.deadlines = Deadlines::of(plan);
    }

    /// Returns the keys that the final reads must cover.
    pub(super) fn used_keys(&self) -> &BTreeSet<Key> {
        &self.used_keys
    }

    /// Adds `keys` that were used before the workers started.
    pub(super) fn add_used_keys(&mut self, keys: &BTreeSet<Key>) {
        self.used_keys.extend(keys);
    }

    /// Removes and returns the cleanup requests of each finished worker.
    pub(super) fn take_cleanup(&mut self) -> VecDeque<Vec<Request>> {
        std::mem::take(&mut self.cleanup)
    }

    /// Starts all workers, with process ids from `first_process`. The first workers continue the
    /// `generators`, and the others get new ones.
    pub(super) async fn start(
        &mut self,
        run: &RunContext<'_>,
        first_process: u64,
        generators: Vec<Box<dyn Generator>>,
    ) -> Result<(), RunError> {
        let mut generators = generators.into_iter();
        let sessions = self.connect(run, first_process).await?;

        for (worker, session) in PlannedWorkers::of(&run.plan).iter().zip(sessions) {
            let generator = match generators.next() {
                Some(generator) => generator,
                None => worker.requests(&*run.setting.workload, run.plan.seed),
            };

            let nodes = run.deployed.nodes.clone();
            let node = session.node();
            let is_node_down = move || nodes.live_pid(node).is_none();
            let pace = WorkerPace::new(&run.plan, worker).idle_while(is_node_down);

            let control = run.control.clone();
            self.tasks.spawn(work(session, generator, pace, control));
        }
        Ok(())
    }

    /// Creates a connected session for each worker. This precedes the timed phases, because
    /// starting many client processes can take several seconds on a busy machine.
    async fn connect(
        &self,
        run: &RunContext<'_>,
        first_process: u64,
    ) -> Result<Vec<ClientSession>, RunError> {
        if !run.plan.capabilities().has_history {
            return Ok(Vec::new());
        }

        let mut connecting = Vec::new();
        for worker in PlannedWorkers::of(&run.plan).iter() {
            let mut context = self.context.clone();
            context.deadlines.default = worker.deadline;
            context.abandon = self.abandon.clone();
            let process = Process(first_process + u64::from(worker.number));
            let mut session = ClientSession::new(context, process, worker.node);

            let interrupt = run.setting.interrupt.clone();
            connecting.push(tokio::spawn(async move {
                tokio::select! {
                    result = session.connect() => result?,
                    () = interrupt.requested() => {}
                }
                Ok::<_, ClientError>(session)
            }));
        }

        let mut sessions = Vec::new();
        for task in connecting {
            sessions.push(task.await??);
        }
        Ok(sessions)
    }

    /// Waits for all workers, which have been told to stop. After `patience`, they give up their
    /// requests, which are then indeterminate.
    pub(super) async fn join_all(&mut self, patience: Option<Duration>) -> Result<(), RunError> {
        let abandon = self.abandon.clone();
        let mut all = pin!(async {
            while let Some(result) = self.join_next().await {
                result?;
            }
            Ok(())
        });

        if let Some(patience) = patience {
            match timeout(patience, &mut all).await {
                Ok(result) => return result,
                Err(_) => abandon.cancel(),
            }
        }
        all.await
    }

    /// Waits for the next worker to finish, and keeps its keys and cleanup requests. Returns `None`
    /// if no worker is left. It is safe to cancel this future.
    pub(super) async fn join_next(&mut self) -> Option<Result<(), RunError>> {
        Some(match self.tasks.join_next().await? {
            Ok(Ok(worker)) => {
                self.used_keys.extend(worker.used_keys);
                self.cleanup.push_back(worker.cleanup);
                Ok(())
            }
            Ok(Err(client_error)) => Err(client_error.into()),
            Err(panic) => Err(panic.into()),
        })
    }
}
