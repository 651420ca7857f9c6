//! The state and event loop of a simulation.

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::client::SimulatedClients;
use super::environment::Environment;
use super::event_queue::{EventQueue, TICK, Time};
use super::events::Events;
use super::host::Host;
use super::invariant::{Invariants, node_index};
use super::network::Network;
use super::summary::{Count, Summary};
use super::{Broken, Plan};
use crate::raft::monitor::Lapse;
use crate::raft::{BatchId, Message, NodeId, Raft, Role};

#[derive(Debug)]
pub(super) enum ScheduledEvent {
    Tick(NodeId),
    Deliver {
        message: Message,
        /// The sequence number of the message, in sending order.
        number: u64,
    },
    Synced {
        node: NodeId,
        incarnation: u64,
        batch: BatchId,
    },
    Client,
    Fault,
    Restart(NodeId),
    Resume(NodeId),
}

impl ScheduledEvent {
    /// Returns the node whose process handles this event, or `None` if the simulator handles it.
    fn process(&self) -> Option<NodeId> {
        match self {
            Self::Tick(id) | Self::Synced { node: id, .. } => Some(*id),
            Self::Deliver { message, .. } => Some(message.to),
            Self::Client | Self::Fault | Self::Restart(_) | Self::Resume(_) => None,
        }
    }
}

/// A simulated cluster with its network, clients and invariant checker.
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) rng: ChaCha8Rng,
    pub(super) event_queue: EventQueue<ScheduledEvent>,
    /// The nodes in ID order. Node 1 is at index 0.
    pub(super) nodes: Vec<Host>,
    pub(super) network: Network,
    pub(super) environment: Environment,
    pub(super) events: Events,
    pub(super) invariants: Invariants,
    pub(super) summary: Summary,
    pub(super) clients: SimulatedClients,
    pub(super) is_healed: bool,
    /// The violations detected by the nodes' monitors, or `None` if monitors are disabled.
    pub(super) lapses: Option<Vec<Lapse>>,
}

impl World {
    pub(super) fn new(seed: u64, plan: Plan, is_monitored: bool) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let environment = Environment::sample(&plan, &mut rng);
        let count = environment.size + environment.spares;
        let nodes = (1..=count).map(|_| {
            let tick = if !environment.raft.leases {
                rng.random_range(8..=12)
            } else if plan.clocks_drift {
                [4, 24][rng.random_range(0..2)]
            } else {
                rng.random_range(10..=11)
            };
            Host::new(tick, count)
        });
        let nodes = nodes.collect();
        let mut world = Self {
            plan,
            event_queue: EventQueue::new(),
            nodes,
            network: Network::new(count, &mut rng),
            environment,
            events: Events::new(),
            invariants: Invariants::new(count),
            summary: Summary::default(),
            clients: SimulatedClients::default(),
            is_healed: false,
            lapses: is_monitored.then(Vec::new),
            rng,
        };
        for id in 1..=count {
            world.start(id).expect("a new node violates no invariant");
        }
        world
            .event_queue
            .schedule(TICK * 15, ScheduledEvent::Client);
        world.event_queue.schedule(TICK * 15, ScheduledEvent::Fault);
        world.summary.add(Count::Schedules, 1);
        world
    }

    pub(super) fn now(&self) -> Time {
        self.event_queue.now()
    }

    pub(super) fn run_until(&mut self, end: Time) -> Result<(), Broken> {
        while let Some(event) = self.event_queue.next(end) {
            self.summary.add(Count::Steps, 1);
            self.handle_event(event)?;
        }
        Ok(())
    }

    pub(super) fn handle_event(&mut self, event: ScheduledEvent) -> Result<(), Broken> {
        if let Some(id) = event.process()
            && self.nodes[node_index(id)].is_stopped(self.now())
        {
            // Queue the event until the paused process resumes.
            self.node(id).backlog.push(event);
            return Ok(());
        }
        match event {
            ScheduledEvent::Tick(id) => self.tick(id),
            ScheduledEvent::Deliver { message, number } => self.deliver(message, number),
            ScheduledEvent::Synced {
                node,
                incarnation,
                batch,
            } => self.synced(node, incarnation, batch),
            ScheduledEvent::Client => self.client(),
            ScheduledEvent::Fault => self.fault(),
            ScheduledEvent::Restart(id) => self.start(id),
            ScheduledEvent::Resume(id) => self.resume(id),
        }
    }

    fn tick(&mut self, id: NodeId) -> Result<(), Broken> {
        let node = self.node(id);
        let interval = node.tick;
        if let Some(raft) = &mut node.raft {
            raft.tick();
            node.ticks += 1;
        }
        self.event_queue
            .schedule(interval, ScheduledEvent::Tick(id));
        self.handle_output(id)?;
        self.check_contact(id)
    }

    fn deliver(&mut self, message: Message, number: u64) -> Result<(), Broken> {
        let (id, from, term) = (message.to, message.from, message.term);
        let is_overtaken = self.network.arrived((from, id), number);
        self.summary.add(Count::Reordered, u64::from(is_overtaken));
        let Host {
            raft: Some(raft),
            reporter,
            ..
        } = self.node(id)
        else {
            return Ok(());
        };

        let was_leader = raft.role() == Role::Leader;
        reporter.receiving(&message);
        raft.step(message);
        if !was_leader {
            reporter.followed(raft.commit());
        }

        self.note_heard(id, from, term);
        self.handle_output(id)
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Host {
        &mut self.nodes[node_index(id)]
    }

    /// Returns the cores of all nodes that are up.
    pub(super) fn running(&self) -> impl Iterator<Item = &Raft> {
        self.nodes.iter().filter_map(|node| node.raft.as_ref())
    }

    /// Returns the leader with the highest term, if any node is a leader.
    pub(super) fn leader(&self) -> Option<&Raft> {
        let leaders = self.running().filter(|raft| raft.role() == Role::Leader);
        leaders.max_by_key(|raft| raft.term())
    }

    pub(super) fn any_node(&mut self) -> NodeId {
        self.rng.random_range(1..=self.nodes.len() as u64)
    }
}
