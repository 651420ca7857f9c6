//! The state of a simulated cluster: its processes, and the faults on its links and disks.

use super::behavior::{Behavior, Incident, NO_FSYNC, NO_RESTART, NO_STORAGE, PANIC};
use super::replica::Replica;
use ordeal::internal::DeploymentRequest;
use ordeal_nemesis::process::{State, UnexpectedExit};
use ordeal_nemesis::proof::{Dropped, Shaped};
use ordeal_nemesis::{DiskFaultKind, Edge, Endpoint, Node};
use ordeal_workloads::seed;
use rand::RngExt;
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::Write;
use std::time::{Duration, Instant};

/// The time that a process takes until it serves.
const START_TIME: Duration = Duration::from_millis(30);
/// The shortest election timeout. The longest is twice as long.
pub(super) const ELECTION_TIMEOUT: Duration = Duration::from_millis(150);

/// A disk fault of one node, and the number of requests that it has affected.
pub(super) struct DiskFault {
    pub(super) node: Node,
    pub(super) kind: DiskFaultKind,
    pub(super) hits: u64,
}

/// A simulated cluster. It changes only when it is accessed, and first catches up with the clock.
pub(super) struct World {
    pub(super) request: DeploymentRequest,
    pub(super) behavior: Behavior,
    pub(super) origin: Instant,
    /// The time since `origin` that the state reflects.
    pub(super) now: Duration,
    /// The time of the next heartbeat.
    pub(super) next_beat: Duration,
    pub(super) replicas: BTreeMap<Node, Replica>,
    /// The partitions, packet faults and disk faults by id, with their counters.
    pub(super) cuts: BTreeMap<u64, Dropped>,
    pub(super) shapings: BTreeMap<u64, Shaped>,
    pub(super) disk_faults: BTreeMap<u64, DiskFault>,
    /// The lines that all nodes have printed, each with its node.
    pub(super) journal: Vec<String>,
    last_id: u32,
}

impl World {
    pub(super) fn new(request: DeploymentRequest, behavior: Behavior) -> Self {
        let replica = |(number, _)| {
            let mut rng = seed::derive(request.seed, "election timeout", u64::from(number));
            let timeout = ELECTION_TIMEOUT.mul_f64(rng.random_range(1.0..2.0));
            (Node(number), Replica::new(timeout))
        };
        World {
            replicas: (1_u16..).zip(&request.logs).map(replica).collect(),
            request,
            behavior,
            origin: Instant::now(),
            now: Duration::ZERO,
            next_beat: Duration::ZERO,
            cuts: BTreeMap::new(),
            shapings: BTreeMap::new(),
            disk_faults: BTreeMap::new(),
            journal: Vec::new(),
            last_id: 100,
        }
    }

    pub(super) fn replica(&mut self, node: Node) -> &mut Replica {
        self.replicas.get_mut(&node).unwrap()
    }

    /// Returns a new id for a process or a fault.
    pub(super) fn new_id(&mut self) -> u32 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn has(&self, defect: &str) -> bool {
        self.behavior.defects.contains(&defect)
            || self.request.defects.iter().any(|it| it == defect)
    }

    /// Returns the pid of `node` if it is running or paused.
    pub(super) fn pid(&self, node: Node) -> Option<u32> {
        match self.replicas[&node].process {
            State::Running { pid } | State::Paused { pid } => Some(pid),
            _ => None,
        }
    }

    /// Returns true if `node` has started and is not paused.
    pub(super) fn is_active(&self, node: Node) -> bool {
        let replica = &self.replicas[&node];
        matches!(replica.process, State::Running { .. }) && replica.ready_at <= self.now
    }

    /// Appends `line` to the log file of `node`.
    pub(super) fn print(&mut self, node: Node, line: &str) {
        self.journal.push(format!("{node} {line}"));
        let path = &self.request.logs[usize::from(node.0) - 1];
        let file = OpenOptions::new().create(true).append(true).open(path);
        file.unwrap()
            .write_all(format!("{line}\n").as_bytes())
            .unwrap();
    }

    /// Starts a process for `node`, and returns its pid.
    pub(super) fn start(&mut self, node: Node) -> u32 {
        let (pid, forgets) = (self.new_id(), self.has(NO_STORAGE));
        let ready_at = self.now + START_TIME + self.behavior.start_time;
        let replica = self.replica(node);
        let previous = std::mem::replace(&mut replica.process, State::Running { pid });
        (replica.ready_at, replica.heard_at, replica.leader) = (ready_at, ready_at, None);
        if forgets {
            replica.truncate(0);
        }
        if previous != State::Absent {
            self.expel(node);
        }
        self.print(node, &format!("started as pid {pid}"));
        let is_read = |kind| matches!(kind, DiskFaultKind::ReadError | DiskFaultKind::ReadFlip);
        if !self.use_disk(node, is_read).is_empty() {
            self.crash(node, "cannot read the log");
        } else if previous != State::Absent && self.has(NO_RESTART) {
            self.crash(node, PANIC);
        }
        pid
    }

    fn expel(&mut self, node: Node) {
        self.replica(node).expelled_until = self.now + self.behavior.rejoin_time;
    }

    fn is_expelled(&self, node: Node) -> bool {
        self.now < self.replicas[&node].expelled_until
    }

    /// Expels `node` if it is isolated, or if a partition interrupts its return.
    pub(super) fn update_membership(&mut self, node: Node) {
        let is_cut = |peer: &Node| {
            let mut cuts = self.cuts.values();
            cuts.any(|cut| cut.packets.contains_key(&Edge::new(node, *peer)))
        };
        let group = self.group(node);
        let is_isolated = group.iter().filter(|peer| is_cut(peer)).count() * 2 > group.len();
        if is_isolated || (self.is_expelled(node) && !self.cuts.is_empty()) {
            self.expel(node);
        }
    }

    /// Makes the process of `node` exit with `message`, if it has one.
    fn crash(&mut self, node: Node, message: &str) {
        let Some(pid) = self.pid(node) else { return };
        self.print(node, message);
        let exit = UnexpectedExit {
            node,
            pid,
            status: "exit status: 101".to_owned(),
            panic: Some(message.to_owned()),
            log_tail: vec![message.to_owned()],
        };
        self.replica(node).process = State::Died(exit.clone());
        (self.request.on_exit)(exit);
    }

    /// Lets the incidents happen whose time has come.
    pub(super) fn cause_incidents(&mut self) {
        while self
            .behavior
            .incidents
            .first()
            .is_some_and(|(time, _)| *time <= self.now)
        {
            match self.behavior.incidents.remove(0).1 {
                Incident::Crash(node) => self.crash(node, PANIC),
                Incident::Signal(signal) => (self.request.interrupt)(signal),
            }
        }
    }

    /// Sends a packet, and returns true if it arrives. Packet faults count it, but do not harm it.
    pub(super) fn send(&mut self, from: impl Into<Endpoint>, to: impl Into<Endpoint>) -> bool {
        let edge = Edge::new(from, to);
        let dropped = self
            .cuts
            .values_mut()
            .filter_map(|cut| cut.packets.get_mut(&edge));
        if dropped.map(|packets| *packets += 1).count() > 0 {
            return false;
        }
        if let (Some(from), Some(to)) = (edge.from.node(), edge.to.node())
            && (self.is_expelled(from) || self.is_expelled(to))
        {
            return false;
        }
        for counts in self
            .shapings
            .values_mut()
            .filter_map(|it| it.edges.get_mut(&edge))
        {
            counts.packets += 1;
            counts.effects.values_mut().for_each(|hits| *hits += 1);
        }
        true
    }

    /// Sends a message to `peer`, and returns true if the answer arrives.
    pub(super) fn call(&mut self, node: Node, peer: Node) -> bool {
        self.send(node, peer) && self.is_active(peer) && self.send(peer, node)
    }

    /// Counts a request for each disk fault of `node` that it `meets`, and returns those faults.
    fn use_disk(&mut self, node: Node, meets: fn(DiskFaultKind) -> bool) -> Vec<DiskFaultKind> {
        let faults = self.disk_faults.values_mut();
        let met = faults.filter(|fault| fault.node == node && meets(fault.kind));
        let count = |fault: &mut DiskFault| {
            fault.hits += 1;
            fault.kind
        };
        met.map(count).collect()
    }

    /// Syncs the log of `node`. Returns the time that takes, or `None` if the node has exited.
    pub(super) fn sync(&mut self, node: Node) -> Option<Duration> {
        use DiskFaultKind::{LyingFsync, LyingWrite, ReadError, ReadFlip, SlowFsync};
        let (mut is_durable, mut time) = (!self.has(NO_FSYNC), Duration::ZERO);
        for fault in self.use_disk(node, |kind| !matches!(kind, ReadError | ReadFlip)) {
            match fault {
                SlowFsync(delay) => time += delay,
                LyingFsync | LyingWrite => is_durable = false,
                _ if self.behavior.exit_delay.is_zero() => self.crash(node, "cannot write the log"),
                _ => {
                    let time = self.now + self.behavior.exit_delay;
                    self.behavior.incidents.push((time, Incident::Crash(node)));
                }
            }
        }
        self.pid(node)?;
        let replica = self.replica(node);
        if is_durable {
            replica.synced = replica.log.len();
        }
        Some(time)
    }
}
