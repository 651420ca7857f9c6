//! A simulator for any replication core. It injects partitions, message loss, delay and
//! duplication, and crashes that lose unsynced writes, and it records the clients' history.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::{History, HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::model::{Keyed, RegisterOp, RegisterRet};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use target_node::raft::{BatchId, NodeId, Output, Recovered};

use crate::inputs::{Boot, Host, Inputs};

/// A register operation with its key.
pub(crate) type Op = Keyed<u8, RegisterOp>;
pub(crate) type ClientHistory = History<Op, RegisterRet>;

/// The length of one tick, in units of virtual time.
const TICK: u64 = 10;
/// The time after which a client stops waiting for a response.
const CLIENT_TIMEOUT: u64 = 60 * TICK;
const WORKERS: u64 = 4;
const KEYS: u8 = 2;

/// The result of a client's operation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Answer {
    Written,
    Read(Option<i64>),
    /// The operation definitely did not take effect.
    Failed,
    /// The outcome of the operation is indeterminate.
    Indeterminate,
}

/// The I/O that a core requests, and the requests that it has completed, by ID.
pub(crate) type NodeOutput<M> = (Output<M>, Vec<(u64, Answer)>);

/// A replication core together with the state that its driver would hold.
pub(crate) trait Node: Inputs + Sized {
    type Setting: Clone;
    /// The cluster-wide observations of a run, used to check invariants.
    type Log: Default;

    fn start(setting: &Self::Setting, members: &BTreeSet<NodeId>, own: NodeId, boot: Boot) -> Self;
    /// Starts the client operation `op` with the ID `request`.
    fn invoke(&mut self, request: u64, op: &Op);
    /// Promotes this node to primary. Does nothing in modes without a primary.
    fn promote(&mut self, _log: &mut Self::Log) {}
    fn take_output(&mut self, log: &mut Self::Log) -> Vec<NodeOutput<Self::Message>>;
}

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Environment {
    pub(crate) nodes: u64,
    pub(crate) ticks: u64,
    /// Whether random nodes are promoted at random times.
    pub(crate) promotions: bool,
    /// Whether the network drops 30% of messages and delays the rest by up to 30 ticks.
    pub(crate) lossy: bool,
}

enum ScheduledEvent<M> {
    Tick(NodeId),
    Deliver(M),
    Synced(NodeId, u64, BatchId),
    Work(u64),
    Timeout(u64),
    Fault,
    Restart(NodeId),
}

pub(crate) struct World<N: Node> {
    setting: N::Setting,
    environment: Environment,
    rng: ChaCha8Rng,
    now: u64,
    sequence: u64,
    event_queue: BTreeMap<(u64, u64), ScheduledEvent<N::Message>>,
    hosts: BTreeMap<NodeId, Host<N>>,
    /// The time at which each node's last sync completes.
    last_sync: BTreeMap<NodeId, u64>,
    partitioned: BTreeSet<NodeId>,
    loss: f64,
    delay_max: u64,
    sync_max: u64,
    history: HistoryBuilder<Op, RegisterRet>,
    /// The current history process of each worker.
    processes: BTreeMap<u64, Process>,
    /// The worker, process and operation of each pending request, by request ID.
    in_flight: BTreeMap<u64, (u64, Process, Op)>,
    next_request: u64,
    next_process: u64,
    is_healed: bool,
    pub(crate) log: N::Log,
}

impl<N: Node> World<N> {
    /// Runs the simulation for `seed` and returns the client history and the final state.
    pub(crate) fn run(
        seed: u64,
        setting: N::Setting,
        environment: Environment,
    ) -> (ClientHistory, Self) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let severity = rng.random_range(0..3);
        let (loss, delay_max) = if environment.lossy {
            (0.3, 300)
        } else {
            [(0.0, 5), (0.02, 20), (0.1, 60)][severity]
        };
        let mut world = Self {
            setting,
            environment,
            loss,
            delay_max,
            sync_max: [1, 10, 40][rng.random_range(0..3)],
            rng,
            now: 0,
            sequence: 0,
            event_queue: BTreeMap::new(),
            hosts: BTreeMap::new(),
            last_sync: BTreeMap::new(),
            partitioned: BTreeSet::new(),
            history: HistoryBuilder::new(),
            processes: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            next_request: 0,
            next_process: WORKERS,
            is_healed: false,
            log: N::Log::default(),
        };
        for id in 1..=environment.nodes {
            world.hosts.insert(id, Host::new(Recovered::default()));
            world.start(id);
            world.schedule(TICK, ScheduledEvent::Tick(id));
        }
        for worker in 0..WORKERS {
            world.processes.insert(worker, Process(worker));
            world.schedule(TICK + worker, ScheduledEvent::Work(worker));
        }
        world.schedule(TICK * 10, ScheduledEvent::Fault);
        world.simulate();
        let history = std::mem::take(&mut world.history).finish();
        (history, world)
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &N> {
        self.hosts.values().filter_map(|host| host.core.as_ref())
    }

    fn simulate(&mut self) {
        self.run_until(self.environment.ticks * TICK);
        self.is_healed = true;
        self.partitioned.clear();
        (self.loss, self.delay_max, self.sync_max) = (0.0, 5, 1);
        for id in 1..=self.environment.nodes {
            self.start(id);
        }
        self.run_until((self.environment.ticks + 300) * TICK);
    }

    fn run_until(&mut self, end: u64) {
        while let Some(entry) = self.event_queue.first_entry() {
            let (time, _) = *entry.key();
            if time > end {
                break;
            }
            self.now = time;
            let event = entry.remove();
            self.handle_event(event);
        }
    }

    fn schedule(&mut self, delay: u64, event: ScheduledEvent<N::Message>) {
        self.sequence += 1;
        self.event_queue
            .insert((self.now + delay, self.sequence), event);
    }

    fn handle_event(&mut self, event: ScheduledEvent<N::Message>) {
        match event {
            ScheduledEvent::Tick(id) => {
                self.schedule(TICK, ScheduledEvent::Tick(id));
                self.input(id, N::tick);
            }
            ScheduledEvent::Deliver(message) => {
                let (_, to) = N::endpoints(&message);
                self.input(to, |node| node.step(message));
            }
            ScheduledEvent::Synced(id, life, batch) => self.synced(id, life, batch),
            ScheduledEvent::Work(worker) => self.work(worker),
            ScheduledEvent::Timeout(request) => self.complete(request, Answer::Indeterminate),
            ScheduledEvent::Fault => self.fault(),
            ScheduledEvent::Restart(id) => self.start(id),
        }
    }

    fn input(&mut self, id: NodeId, act: impl FnOnce(&mut N)) {
        let host = self.hosts.get_mut(&id).expect("the node exists");
        let Some(node) = &mut host.core else {
            return;
        };
        act(node);
        for out in node.take_output(&mut self.log) {
            self.handle_output(id, out);
        }
    }

    fn handle_output(&mut self, id: NodeId, (out, answers): NodeOutput<N::Message>) {
        let sync = self.rng.random_range(0..=self.sync_max);
        let now = self.now;
        let host = self.hosts.get_mut(&id).expect("the node exists");
        if let Some(batch) = out.batch {
            // Syncs complete in the order in which they started.
            let last_sync = self.last_sync.entry(id).or_default();
            *last_sync = (now + sync).max(*last_sync);
            let (delay, life, number) = (*last_sync - now, host.life, batch.id);
            host.pending.push_back(batch);
            self.schedule(delay, ScheduledEvent::Synced(id, life, number));
        }
        let host = self.hosts.get_mut(&id).expect("the node exists");
        let mut messages = out.send_now;
        if out.barrier <= host.durable {
            messages.extend(out.send_durable);
        } else {
            let held = out.send_durable.into_iter();
            host.held.extend(held.map(|message| (out.barrier, message)));
        }
        self.send(messages);
        for (request, answer) in answers {
            self.complete(request, answer);
        }
    }

    fn send(&mut self, messages: Vec<N::Message>) {
        for message in messages {
            let (from, to) = N::endpoints(&message);
            let is_partitioned = self.partitioned.contains(&from) != self.partitioned.contains(&to);
            if is_partitioned || self.rng.random_bool(self.loss) {
                continue;
            }
            let copies = if self.rng.random_bool(self.loss) {
                2
            } else {
                1
            };
            for _ in 0..copies {
                let delay = self.rng.random_range(1..=self.delay_max);
                self.schedule(delay, ScheduledEvent::Deliver(message.clone()));
            }
        }
    }

    fn synced(&mut self, id: NodeId, life: u64, batch: BatchId) {
        let host = self.hosts.get_mut(&id).expect("the node exists");
        if host.life != life || host.core.is_none() {
            return;
        }
        let free = host.sync(batch);
        self.send(free);
        self.input(id, |node| node.persisted(batch));
    }

    fn start(&mut self, id: NodeId) {
        let members: BTreeSet<NodeId> = (1..=self.environment.nodes).collect();
        let host = self.hosts.get_mut(&id).expect("the node exists");
        if host.core.is_some() {
            return;
        }
        self.last_sync.remove(&id);
        host.start(|boot| N::start(&self.setting, &members, id, boot));
        self.input(id, |_| {});
    }

    /// Crashes node `id`. Up to two of its oldest unsynced batches survive.
    fn crash(&mut self, id: NodeId) {
        let kept = self.rng.random_range(0..3);
        let host = self.hosts.get_mut(&id).expect("the node exists");
        if host.core.is_none() {
            return;
        }
        host.crash(kept);
        let pause = self.rng.random_range(1..=40 * TICK);
        self.schedule(pause, ScheduledEvent::Restart(id));
    }

    fn fault(&mut self) {
        if self.is_healed {
            return;
        }
        let pause = self.rng.random_range(TICK..=40 * TICK);
        self.schedule(pause, ScheduledEvent::Fault);
        let victim = self.any_node();
        match self.rng.random_range(0..4) {
            0 => self.crash(victim),
            1 => {
                self.partitioned.insert(victim);
            }
            2 => self.partitioned.clear(),
            _ if self.environment.promotions => {
                let host = self.hosts.get_mut(&victim).expect("the node exists");
                if let Some(node) = &mut host.core {
                    node.promote(&mut self.log);
                }
                self.input(victim, |_| {});
            }
            _ => {}
        }
    }

    fn any_node(&mut self) -> NodeId {
        self.rng.random_range(1..=self.environment.nodes)
    }

    /// Sends a random operation to a random node, unless `worker` already has one in flight.
    fn work(&mut self, worker: u64) {
        let busy = self.in_flight.values().any(|(busy, ..)| *busy == worker);
        let pause = self.rng.random_range(5..=80);
        self.schedule(pause, ScheduledEvent::Work(worker));
        if busy {
            return;
        }
        let (request, process) = (self.next_request, self.processes[&worker]);
        self.next_request += 1;
        let value = i64::try_from(request).expect("the request ID fits in i64");
        let op = if self.rng.random_bool(0.5) {
            RegisterOp::Read
        } else {
            RegisterOp::Write(value)
        };
        let op = Keyed::new(self.rng.random_range(0..KEYS), op);
        let invoked = self.history.invoke(process, Time(self.now), op.clone());
        invoked.expect("a worker has one operation at a time");
        self.in_flight
            .insert(request, (worker, process, op.clone()));
        self.schedule(CLIENT_TIMEOUT, ScheduledEvent::Timeout(request));
        let id = self.any_node();
        if self.hosts[&id].core.is_none() {
            return self.complete(request, Answer::Failed);
        }
        self.input(id, |node| node.invoke(request, &op));
    }

    fn complete(&mut self, request: u64, answer: Answer) {
        let Some((worker, process, op)) = self.in_flight.remove(&request) else {
            return;
        };
        let is_read = op.op == RegisterOp::Read;
        let outcome = match answer {
            Answer::Written => Outcome::Ok(RegisterRet::Written),
            Answer::Read(value) => Outcome::Ok(RegisterRet::Value(value)),
            Answer::Failed => Outcome::Fail(Reason("refused".to_owned())),
            Answer::Indeterminate if is_read => Outcome::Fail(Reason("no answer".to_owned())),
            Answer::Indeterminate => {
                self.processes.insert(worker, Process(self.next_process));
                self.next_process += 1;
                Outcome::Info(Reason("no answer".to_owned()))
            }
        };
        let completed = self.history.complete(process, Time(self.now), outcome);
        completed.expect("an operation completes only once");
    }
}
