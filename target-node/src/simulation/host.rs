//! A simulated node: a Raft core, its disk, and the state that the real driver would hold.

use std::collections::{BTreeMap, VecDeque};

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::client::PendingRequest;
use super::disk::Disk;
use super::event_queue::Time;
use super::invariant::{broken, is_quorum, node_index};
use super::summary::Count;
use super::world::{ScheduledEvent, World};
use super::{Broken, Disks, Invariant};
use crate::machine::Machine;
use crate::raft::{Batch, BatchId, Entry, Event, Index, Message, NodeId, Output, Raft, Role, Term};
use crate::reporter::{EventFile, Reporter};
use crate::storage::ExitKind;

#[derive(Default)]
pub(super) struct Host {
    pub(super) raft: Option<Raft>,
    pub(super) disk: Disk,
    pub(super) reporter: Reporter,
    /// The file in which the disk's batches are reported once they are durable.
    storage_events: EventFile,
    /// Outgoing messages, grouped by the batch that must be durable before they are sent.
    held_messages: VecDeque<(BatchId, Vec<Message>)>,
    pub(super) durable: BatchId,
    /// The number of times the node has started. Sync events from earlier incarnations are ignored.
    incarnation: u64,
    /// The interval between this node's ticks. It differs between nodes to simulate clock drift.
    pub(super) tick: Time,
    /// The writes proposed on this node that have no response yet, by log index.
    pub(super) pending_requests: BTreeMap<Index, PendingRequest>,
    /// The pending reads by ID, each with the highest index acknowledged when the read started.
    pub(super) reads: BTreeMap<u64, Index>,
    last_sync: Time,
    /// The state machine, which is the same implementation that real nodes use.
    pub(super) machine: Machine,
    /// The number of ticks that this node has processed.
    pub(super) ticks: u64,
    /// For each peer, the term of its last message and the tick at which that message arrived.
    heard: Vec<(Term, u64)>,
    /// The tick at which this node last became leader or changed its configuration.
    leader_since: u64,
    /// Whether check-quorum is enabled in the current incarnation.
    check_quorum: bool,
    /// The time at which the current pause ends.
    pub(super) paused_until: Time,
    /// The events that arrived while the process was paused.
    pub(super) backlog: Vec<ScheduledEvent>,
}

impl Host {
    /// Creates a stopped node with an empty disk and tick interval `tick`, in a cluster of `count`
    /// nodes.
    pub(super) fn new(tick: Time, count: u64) -> Self {
        Self {
            tick,
            heard: (0..count).map(|_| (0, 0)).collect(),
            ..Self::default()
        }
    }

    /// Returns true if the process is paused or has not yet handled the events queued during a
    /// pause.
    pub(super) fn is_stopped(&self, now: Time) -> bool {
        self.paused_until > now || !self.backlog.is_empty()
    }
}

fn broken_recovery(id: NodeId, detail: &str) -> Broken {
    Broken {
        invariant: Invariant::Recovery,
        detail: format!("node {id}: {detail}"),
    }
}

impl World {
    /// Starts node `id` from the contents of its disk. Does nothing if it is already running.
    pub(super) fn start(&mut self, id: NodeId) -> Result<(), Broken> {
        if self.node(id).raft.is_some() {
            return Ok(());
        }
        let now = self.now();
        let seed = self.rng.random();
        let is_purged = self.rng.random();
        let mut config = self.environment.config(id, &mut self.rng);
        let (disks, is_monitored) = (self.plan.disks, self.lapses.is_some());
        let node = &mut self.nodes[node_index(id)];
        node.reporter = Reporter::new(self.events.file(id));
        node.storage_events = self.events.file(id);
        node.incarnation += 1;
        if node.incarnation == 1 && disks == Disks::Files {
            node.disk
                .use_files(seed)
                .map_err(|detail| broken_recovery(id, &detail))?;
        }
        config.first_read = node.incarnation << 32;
        node.check_quorum = config.check_quorum;
        node.heard.fill((0, 0));
        let recovered = node.disk.recover(is_purged);
        let raft = Raft::new(config, recovered, ChaCha8Rng::seed_from_u64(seed));
        let raft = node.raft.insert(raft.expect("the configuration is valid"));
        node.reporter.started(raft);
        if is_monitored {
            raft.start_monitor();
        }
        node.durable = 0;
        node.last_sync = now;
        if node.incarnation == 1 {
            let tick = node.tick;
            self.event_queue.schedule(tick, ScheduledEvent::Tick(id));
        }
        self.events.check()?;
        self.restore(id)
    }

    /// Restores the state machine of node `id` from its snapshot, and checks that the result equals
    /// the state that other nodes had after the same entry.
    fn restore(&mut self, id: NodeId) -> Result<(), Broken> {
        let node = &mut self.nodes[node_index(id)];
        let Some(snapshot) = node.raft.as_ref().and_then(Raft::snapshot) else {
            node.machine = Machine::default();
            return Ok(());
        };

        let last = snapshot.last;
        let machine = Machine::decode(&snapshot.state).ok();
        let Some(machine) = machine.filter(|machine| machine.hash().index == last.index) else {
            let detail = format!("the snapshot of node {id} is not a state after {last}");
            return broken(Invariant::SnapshotEquality, detail);
        };

        node.reporter.restored(last, machine.hash());
        node.machine = machine;
        let checked = self.events.check();
        checked.or_else(|violation| broken(Invariant::SnapshotEquality, violation.detail))
    }

    /// Takes a snapshot on node `id` if it has applied enough entries since the last one.
    fn compact(&mut self, id: NodeId) {
        let Some(interval) = self.environment.snapshot_entries else {
            return;
        };
        let node = self.node(id);
        if let Some(raft) = &mut node.raft
            && raft.applied() >= raft.snapshot_index() + interval
        {
            raft.compact(node.machine.encode());
        }
    }

    /// Terminates the process of node `id`, which loses some or all of its unsynced writes.
    pub(super) fn crash(&mut self, id: NodeId, kind: ExitKind) -> Result<(), Broken> {
        let random = self.rng.random();
        let node = &mut self.nodes[node_index(id)];
        if node.raft.take().is_none() {
            return Ok(());
        }
        let counts = node.disk.crash(kind, random);
        let counts = counts.map_err(|detail| broken_recovery(id, &detail))?;
        node.held_messages.clear();
        node.pending_requests.clear();
        node.reads.clear();
        node.paused_until = 0;
        self.invariants.crashed(id);
        self.summary.add(Count::Crashes, 1);
        match kind {
            ExitKind::PowerLoss => {}
            ExitKind::Kill => self.summary.kills += 1,
            ExitKind::DiskError => self.summary.disk_errors += 1,
        }
        for count in counts {
            self.summary.add(count, 1);
        }
        self.resume(id)
    }

    pub(super) fn synced(
        &mut self,
        id: NodeId,
        incarnation: u64,
        batch: BatchId,
    ) -> Result<(), Broken> {
        let node = &mut self.nodes[node_index(id)];
        let Some(raft) = node
            .raft
            .as_mut()
            .filter(|_| node.incarnation == incarnation)
        else {
            return Ok(());
        };
        let synced = node.disk.sync(batch);
        for batch in synced.map_err(|detail| broken_recovery(id, &detail))? {
            node.storage_events.persisted(&batch);
        }
        node.durable = batch;
        raft.persisted(batch);
        while let Some((_, messages)) = self.nodes[node_index(id)]
            .held_messages
            .pop_front_if(|(barrier, _)| *barrier <= batch)
        {
            self.send(id, messages);
        }
        self.handle_output(id)
    }

    /// Handles the core's output as the real driver does, and checks the invariants.
    pub(super) fn handle_output(&mut self, id: NodeId) -> Result<(), Broken> {
        self.observe(id);
        let node = &mut self.nodes[node_index(id)];
        let Some(raft) = &mut node.raft else {
            return Ok(());
        };
        let output = raft.take_output();
        node.reporter.advanced(raft, &output);

        let Output {
            batch,
            send_now,
            send_durable,
            barrier,
            rebuild,
            committed,
            reads,
            events,
        } = output;
        if let Some(lapses) = &mut self.lapses {
            lapses.extend(raft.take_lapses());
        }
        if let Some(batch) = batch {
            self.write(id, batch);
        }
        self.send(id, send_now);
        if barrier <= self.node(id).durable {
            self.send(id, send_durable);
        } else if !send_durable.is_empty() {
            self.node(id)
                .held_messages
                .push_back((barrier, send_durable));
        }
        self.take_events(id, &events);
        self.check(id)?;
        if rebuild {
            self.restore(id)?;
        }
        for entry in &committed {
            self.apply(id, entry)?;
        }
        for read in reads {
            self.answer_read(id, read.name)?;
        }
        self.compact(id);
        Ok(())
    }

    fn write(&mut self, id: NodeId, batch: Batch) {
        let latency = self.rng.random_range(0..=self.environment.sync_max);
        let now = self.now();
        let node = self.node(id);
        // Batches become durable in order.
        node.last_sync = node.last_sync.max(now + latency);
        let (delay, incarnation, number) = (node.last_sync - now, node.incarnation, batch.id);
        node.disk.write(batch);
        let synced = ScheduledEvent::Synced {
            node: id,
            incarnation,
            batch: number,
        };
        self.event_queue.schedule(delay, synced);
    }

    /// Passes the current time on the local clock of node `id` to its core.
    pub(super) fn observe(&mut self, id: NodeId) {
        let now = self.now();
        let node = self.node(id);
        let moment = now * 1000 / node.tick;
        if let Some(raft) = &mut node.raft {
            raft.observe(moment);
        }
    }

    fn check(&mut self, id: NodeId) -> Result<(), Broken> {
        let nodes = &self.nodes;
        let disks = |id: NodeId| nodes[node_index(id)].disk.synced();
        let raft = nodes[node_index(id)].raft.as_ref();
        let raft = raft.expect("only running nodes are checked");
        if let Some(forgot) = raft.forgot() {
            return Err(broken_recovery(id, &format!("{forgot:?}")));
        }
        if let Some(breach) = raft.breach() {
            return Err(broken_recovery(id, &breach.to_string()));
        }
        self.events.check()?;
        self.invariants.check_node(raft, &disks)
    }

    /// Records that node `id` received a message from `from`, if `term` is the node's current term.
    pub(super) fn note_heard(&mut self, id: NodeId, from: NodeId, term: Term) {
        let node = self.node(id);
        if node.raft.as_ref().is_some_and(|raft| raft.term() == term) {
            node.heard[node_index(from)] = (term, node.ticks);
        }
    }

    /// Checks that a leader with check-quorum has received messages from a majority within the last
    /// two election timeouts. Leaders elected more recently than that are exempt.
    pub(super) fn check_contact(&self, id: NodeId) -> Result<(), Broken> {
        let node = &self.nodes[node_index(id)];
        let Some(raft) = &node.raft else {
            return Ok(());
        };
        let horizon = 2 * u64::from(self.environment.raft.election_ticks);
        let is_fresh = |since: u64| node.ticks.saturating_sub(since) <= horizon;
        if raft.role() != Role::Leader || !node.check_quorum || is_fresh(node.leader_since) {
            return Ok(());
        }
        let is_heard = |(term, tick)| term == raft.term() && is_fresh(tick);
        let has = |peer| peer == id || is_heard(node.heard[node_index(peer)]);
        if is_quorum(raft.members(), has) {
            return Ok(());
        }
        let detail = format!(
            "node {id} still leads {1} in term {0}, although it has not heard from a quorum",
            raft.term(),
            raft.members()
        );
        broken(Invariant::LeaderInContact, detail)
    }

    fn send(&mut self, id: NodeId, messages: Vec<Message>) {
        for message in messages {
            self.node(id).reporter.sending(&message);
            let link = (message.from, message.to);
            let disposition = self.network.send(link, &mut self.rng, &mut self.summary);
            let number = disposition.number;
            let [first, second] = disposition.delays;
            if let Some(delay) = second {
                let message = message.clone();
                let again = ScheduledEvent::Deliver { message, number };
                self.event_queue.schedule(delay, again);
            }
            if let Some(delay) = first {
                let once = ScheduledEvent::Deliver { message, number };
                self.event_queue.schedule(delay, once);
            }
        }
    }

    fn take_events(&mut self, id: NodeId, events: &[Event]) {
        for event in events {
            // Restart the grace period, because the leader has not contacted new members yet.
            if matches!(event, Event::BecameLeader { .. } | Event::Configured { .. }) {
                let node = self.node(id);
                node.leader_since = node.ticks;
            }
            let count = match event {
                Event::LostQuorum { .. } => Count::QuorumsLost,
                Event::TransferBegan { .. } => Count::Transfers,
                Event::Compacted { .. } => Count::Compacted,
                Event::Installed { .. } => Count::Installed,
                Event::Truncated { .. } => Count::Truncations,
                Event::BecameLeader { .. } => Count::Leaders,

                _ => continue,
            };
            self.summary.add(count, 1);
        }
    }

    fn apply(&mut self, id: NodeId, entry: &Entry) -> Result<(), Broken> {
        let node = self.node(id);
        let applied = node.machine.apply(entry.id, &entry.payload);
        node.reporter.applied(entry, || node.machine.hash());
        self.events.check()?;
        self.check_once(id, entry.id)?;
        self.answer(id, entry, applied)
    }

    fn answer_read(&mut self, id: NodeId, read: u64) -> Result<(), Broken> {
        let node = self.node(id);
        let applied = node.raft.as_ref().map_or(0, Raft::applied);
        if let Some(floor) = node.reads.remove(&read) {
            self.clients.read(id, applied, floor)?;
            self.summary.add(Count::Reads, 1);
        }
        Ok(())
    }
}
