//! A fault's read-only view of its plan and its cluster: the backends through which it acts, the
//! nodes and their leader, its random seeds, and the time.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use rand::{Rng, SeedableRng, rngs::ChaCha8Rng};

use super::{driver::FaultDriver, outcome::Abort, reservation::NodeReservations};
use crate::{
    backend::{Admin, DeclaredFaults},
    clock::Clocks,
    disk::{Disks, crash_points::CrashPoints},
    fault::{FaultSpec, ScheduledFault},
    network::{Network, PacketSeed},
    node::Node,
    process::Lifecycle,
    topology::Topology,
    trigger::{events::EventTraps, protocol::ProtocolTraps},
};

/// The default interval between polls of process, disk and leader state.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The reason to skip a fault that needs to hold a protocol event, if that is impossible.
pub(super) const CANNOT_HOLD_EVENT: &str =
    "the nodes have no file in which a protocol event can be held";

/// One planned fault and its environment. A method that returns a backend skips the fault if that
/// backend is missing.
#[derive(Clone, Copy)]
pub(crate) struct FaultContext<'a> {
    pub(crate) driver: &'a FaultDriver<'a>,
    pub(crate) planned: &'a ScheduledFault,
    /// The nodes that the faults of the same schedule have claimed, so that no two of them stop one
    /// node at a time. It is `None` outside a schedule.
    pub(crate) reservations: Option<&'a NodeReservations>,
}

impl<'a> FaultContext<'a> {
    /// Returns the context of a fault that reserves no nodes.
    pub(crate) fn new(driver: &'a FaultDriver<'a>, planned: &'a ScheduledFault) -> Self {
        Self {
            driver,
            planned,
            reservations: None,
        }
    }

    pub(crate) fn id(self) -> u32 {
        self.planned.id
    }

    pub(crate) fn fault(self) -> &'a FaultSpec {
        &self.planned.fault
    }

    /// Returns the planned time from injection to healing.
    pub(crate) fn duration(self) -> Duration {
        Duration::from_millis(self.planned.for_ms)
    }

    // Backends

    pub(crate) fn processes(self) -> Result<&'a dyn Lifecycle, Abort> {
        let processes = self.driver.backends.processes.as_deref();
        processes.ok_or_else(|| Abort::skipped("no process backend is available"))
    }

    pub(crate) fn network(self) -> Result<&'a dyn Network, Abort> {
        let network = self.driver.backends.network.as_deref();
        network.ok_or_else(|| Abort::skipped("no network backend is available"))
    }

    pub(crate) fn disks(self) -> Result<&'a dyn Disks, Abort> {
        let disks = self.driver.backends.disks.as_deref();
        disks.ok_or_else(|| Abort::skipped("no disk backend is available"))
    }

    pub(crate) fn clocks(self) -> Result<&'a dyn Clocks, Abort> {
        let clocks = self.driver.backends.clocks.as_deref();
        clocks.ok_or_else(|| Abort::skipped("no clock backend is available"))
    }

    pub(crate) fn admin(self) -> Result<&'a dyn Admin, Abort> {
        let admin = self.driver.backends.admin.as_deref();
        admin.ok_or_else(|| Abort::skipped("the target does not support admin commands"))
    }

    pub(crate) fn declared_faults(self) -> Result<&'a dyn DeclaredFaults, Abort> {
        let declared = self.driver.declared;
        declared.ok_or_else(|| Abort::skipped("the target declares no such fault"))
    }

    /// Returns the registry in which a fault can wait for a status change or a log line.
    pub(crate) fn event_traps(self) -> Result<&'a EventTraps, Abort> {
        let traps = self.driver.observer.events();
        traps.ok_or_else(|| Abort::skipped("the nodes' status and output are not observed"))
    }

    /// Returns the registry in which a fault can wait for a protocol event, such as a vote.
    pub(crate) fn protocol_traps(self) -> Result<&'a ProtocolTraps, Abort> {
        let traps = self.driver.observer.protocol_traps();
        traps.ok_or_else(|| Abort::skipped(CANNOT_HOLD_EVENT))
    }

    /// Returns the registry in which a fault can wait for a disk operation. Only the simulated disk
    /// has one.
    pub(super) fn crash_points(self) -> Option<&'a Arc<CrashPoints>> {
        self.disks().ok()?.crash_points()
    }

    // The cluster

    pub(crate) fn topology(self) -> &'a Topology {
        &self.driver.model.topology
    }

    /// Returns the number of nodes, including the spares that a membership fault may add.
    pub(crate) fn node_count(self) -> u16 {
        self.topology().count() + self.driver.spares
    }

    /// Returns the initial nodes of the role or group that the fault is limited to, as in `kill one
    /// of shard1`, or of the whole cluster.
    pub(super) fn scope_members(self) -> Vec<Node> {
        self.topology().members(self.fault().scope.as_deref())
    }

    /// Returns the replication group whose leader the fault refers to.
    pub(crate) fn group(self) -> &'a str {
        self.topology().group(self.fault().scope.as_deref())
    }

    /// Returns the members that the fault's group started with.
    pub(crate) fn original_members(self) -> BTreeSet<Node> {
        BTreeSet::from_iter(self.topology().members(Some(self.group())))
    }

    /// Returns the nodes that claim to lead the fault's group, highest term first.
    pub(crate) fn current_leaders(self) -> Vec<Node> {
        let mut leaders = self.driver.observer.leaders();
        leaders.retain(|node| self.topology().contains(self.group(), *node));
        leaders
    }

    /// Returns the leader of the fault's group, if one is known.
    pub(crate) fn current_leader(self) -> Option<Node> {
        self.current_leaders().first().copied()
    }

    /// Returns the nodes that claim leadership. Waits for one for at most `limit` or the leader
    /// timeout, whichever is shorter.
    pub(crate) fn await_leaders(self, limit: Duration) -> Vec<Node> {
        let until = Instant::now() + self.driver.timeouts.leader.min(limit);
        loop {
            let leaders = self.current_leaders();
            if !leaders.is_empty() || Instant::now() >= until {
                return leaders;
            }

            let is_stopping = self.wait_to_poll();
            if is_stopping {
                return leaders;
            }
        }
    }

    // Seeds

    /// Returns the seed for random choices that concern the fault as a whole.
    pub(crate) fn seed(self) -> u64 {
        // Nodes are numbered from 1, so no node has this seed.
        self.seed_of(Node(0))
    }

    /// Returns the seed for the fault's random choices on `node`, derived from the plan's seed, the
    /// fault's id and the node.
    pub(crate) fn seed_of(self, node: Node) -> u64 {
        let mut rng = ChaCha8Rng::seed_from_u64(self.driver.seed);
        // Node numbers have 16 bits, so each pair of a fault and a node gets its own stream.
        rng.set_stream(u64::from(self.id()) << 16 | u64::from(node.0));
        rng.next_u64()
    }

    /// Returns the seed that selects the packets that the fault affects.
    pub(crate) fn packet_seed(self) -> PacketSeed {
        PacketSeed {
            seed: self.driver.seed,
            fault: self.id(),
        }
    }

    // Time

    /// Returns the time on the harness's clock.
    pub(crate) fn now_ns(self) -> u64 {
        (self.driver.clock)()
    }

    /// Returns true if the fault has been asked to heal now.
    pub(crate) fn is_stopping(self) -> bool {
        self.driver.stop.is_requested()
    }

    /// Waits for `time`, or until a stop is requested. Returns true if one was.
    pub(crate) fn wait_for(self, time: Duration) -> bool {
        self.driver.stop.wait_for(time)
    }

    /// Waits for one poll interval, or until a stop is requested. Returns true if one was.
    pub(crate) fn wait_to_poll(self) -> bool {
        self.wait_for(POLL_INTERVAL)
    }
}
