//! The process backend of a cluster. It starts each node with the command that its situation
//! requires: as a founder, as a new member, or in another version.
//!
//! The founder of a group is the node that starts it first, and that the other members join. At
//! first that is the group's first node. After the whole group was down, it is the node with the
//! most recent data, as the target's `recover` command reports.

use crate::external::concurrently;
use crate::run::deployment::{Deployment, StepResult, UndoRecorder};
use crate::run::tasks::Tasks;
use crate::target::parts::{NodePrograms, RoleLifecycle, Start, Task};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{CustomStep, DeclaredFaults, Topology};
use ordeal_nemesis::process::{Lifecycle, ProcessError, State};
use ordeal_nemesis::proof::{Killed, Paused, Slowed, Starved, Stopped};
use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The process backend of a cluster.
pub(in crate::run) struct Nodes {
    processes: Arc<dyn Lifecycle>,
    /// See [`Deployment::controls_starts`].
    controls_starts: bool,
    /// The log of how to undo custom faults, which an external cluster needs.
    undo_recorder: Option<UndoRecorder>,
    /// The runner of the commands that the target declares, such as `recover`.
    pub(in crate::run) tasks: Arc<Tasks>,
    topology: Topology,
    programs: Arc<dyn NodePrograms>,
    /// The time before which no node had started.
    created: Instant,
    /// The settings for each node's next start that a membership change or an upgrade has made.
    starts: Mutex<BTreeMap<Node, Start>>,
    /// The founder of each group, or `None` once the group has responded to a status poll.
    founders: BTreeMap<String, Mutex<Option<Founder>>>,
    /// Shared by the calls that act on processes, and held exclusively while the run is paused.
    control: RwLock<()>,
}

/// The node that starts a group in which no member is running.
#[derive(Clone, Copy)]
struct Founder {
    node: Node,
    selected_at: Instant,
}

impl Founder {
    fn select(node: Node) -> Self {
        let selected_at = Instant::now();
        Founder { node, selected_at }
    }
}

/// The sole control over the nodes. Faults wait until it is dropped.
pub(in crate::run) struct ExclusiveControl<'a> {
    pub(in crate::run) processes: &'a dyn Lifecycle,
    _guard: RwLockWriteGuard<'a, ()>,
}

impl Nodes {
    pub(super) fn new(
        deployment: &dyn Deployment,
        tasks: Arc<Tasks>,
        topology: Topology,
        programs: Arc<dyn NodePrograms>,
    ) -> Self {
        let founders = topology.groups().into_iter().map(|group| {
            let first = Founder::select(topology.members(Some(group))[0]);
            (group.to_owned(), Mutex::new(Some(first)))
        });
        Nodes {
            founders: founders.collect(),
            processes: deployment.backends().processes,
            controls_starts: deployment.controls_starts(),
            undo_recorder: deployment.undo_recorder(),
            tasks,
            topology,
            programs,
            created: Instant::now(),
            starts: Mutex::default(),
            control: RwLock::default(),
        }
    }

    /// Waits for the actions in progress, and keeps faults from starting others.
    pub(in crate::run) fn exclude_faults(&self) -> ExclusiveControl<'_> {
        ExclusiveControl {
            processes: &*self.processes,
            _guard: self.control.write(),
        }
    }

    /// Blocks while there is an [`ExclusiveControl`]. Returns true if there was one.
    pub(in crate::run) fn wait_while_excluded(&self) -> bool {
        let is_excluded = self.control.try_read().is_none();
        // Acquiring the lock is the wait.
        drop(self.control.read());
        is_excluded
    }

    /// Returns the lifecycle of the role of `node`.
    pub(in crate::run) fn lifecycle(&self, node: Node) -> RoleLifecycle {
        let role = self.topology.role_of(node);
        let index = self.topology.roles.iter().position(|other| other == role);
        self.programs.lifecycle(index.unwrap_or(0))
    }

    /// Starts `node` without data, as a new member of the group `members`. Kills its old process
    /// first.
    pub(in crate::run) fn join(&self, node: Node, members: BTreeSet<Node>) -> Result<(), String> {
        if self.live_pid(node).is_some() {
            // An error means that the process has just exited, which has the same result.
            let _ = self.kill(node);
        }
        self.erase(node)?;

        self.starts.lock().entry(node).or_default().joined = Some(members);
        self.start(node).map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Removes the data of `node`, which must not be running.
    pub(in crate::run) fn erase(&self, node: Node) -> Result<(), String> {
        let erased = self.programs.erase(node);
        erased.map_err(|error| format!("cannot erase the data of {node}: {error}"))
    }

    /// Returns the process of `node`, if it is running or paused.
    pub(in crate::run) fn live_pid(&self, node: Node) -> Option<u32> {
        match self.state(node) {
            State::Running { pid } | State::Paused { pid } => Some(pid),
            State::Absent | State::Ended { .. } | State::Died(_) => None,
        }
    }

    /// Returns true for a spare, a node outside the initial cluster, that has not been started.
    pub(in crate::run) fn is_unused_spare(&self, node: Node) -> bool {
        node.0 > self.topology.count() && matches!(self.state(node), State::Absent)
    }

    /// Returns true if the last process of `node` exited on its own.
    pub(in crate::run) fn has_died(&self, node: Node) -> bool {
        matches!(self.state(node), State::Died(_))
    }

    /// Returns the founder that the group of `members` needs for a start now, given its `current`
    /// one.
    ///
    /// # Errors
    /// If the whole group is down, and the target's `recover` command fails.
    fn next_founder(
        &self,
        current: Option<Founder>,
        members: &[Node],
    ) -> Result<Option<Founder>, String> {
        let is_down =
            |node: &Node| matches!(self.state(*node), State::Ended { .. } | State::Died(_));
        if members.iter().all(is_down) {
            let most_recent = self.recover_group(members)?;
            return Ok(Some(Founder::select(most_recent)));
        }

        // Once the group has responded, it needs no founder until all of it is down again.
        let cluster = &self.tasks.cluster;
        let has_group_responded = |since| {
            let mut members = members.iter();
            members.any(|member| cluster.has_responded_since(*member, since))
        };
        Ok(current.filter(|founder| !has_group_responded(founder.selected_at)))
    }

    /// Runs the `recover` command for all `members`, which are down. Returns the first of those
    /// with the highest position.
    fn recover_group(&self, members: &[Node]) -> Result<Node, String> {
        let positions = concurrently(members, |node| self.recover_node(*node));
        let positions: Vec<i128> = positions.into_iter().collect::<Result<_, _>>()?;

        let ranked = members.iter().zip(positions);

        // `max_by_key` would return the last of several equal positions, instead of the first.
        let highest = ranked.min_by_key(|(_, position)| Reverse(*position));
        let (node, _) = highest.expect("a group has a node");
        Ok(*node)
    }

    /// Runs the `recover` command for `node`, and returns the position that it prints, such as the
    /// index of the node's last transaction. A node without that command has the lowest position.
    fn recover_node(&self, node: Node) -> Result<i128, String> {
        let Some(output) = self.tasks.run(node, &Task::Recover) else {
            return Ok(i128::MIN);
        };
        let output = output.map_err(|error| error.to_string())?;

        match output.parse() {
            Ok(position) => Ok(position),
            // The position does not matter if the founder starts like any other node.
            Err(_) if !self.lifecycle(node).has_founder => Ok(0),
            Err(_) => {
                let key = self.tasks.driver.declares(node, &Task::Recover);
                let key = key.unwrap_or_default();
                Err(format!(
                    "{key} printed {output:?} for {node}; its last line must be an integer"
                ))
            }
        }
    }

    /// Returns the circumstances in which `node`, one of `members`, starts now.
    fn circumstances(&self, node: Node, members: &[Node], founder: Option<Founder>) -> Start {
        let has_run = |member: Node| self.tasks.cluster.has_responded_since(member, self.created);
        let has_peer_run = members.iter().any(|peer| *peer != node && has_run(*peer));
        let settings = self.starts.lock().get(&node).cloned().unwrap_or_default();

        Start {
            is_returning: has_run(node) && has_peer_run,
            is_founder: founder.is_some_and(|founder| founder.node == node),
            ..settings
        }
    }
}

/// Implements methods of [`Lifecycle`] by calling those of `self.processes`, once the run is not
/// paused. Each method also has the parameters `&self` and `node`.
macro_rules! delegate {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        fn $name(&self, node: Node, $($argument: $type),*) -> $result {
            let _shared = self.control.read();
            self.processes.$name(node, $($argument),*)
        }
    )*};
}

impl Lifecycle for Nodes {
    fn start(&self, node: Node) -> Result<u32, ProcessError> {
        if !self.controls_starts {
            return self.processes.start(node);
        }
        let failed = |what: &str, source| ProcessError::Start {
            node,
            what: what.to_owned(),
            source,
        };

        // The lock is held until the process runs, so that a group's nodes start one at a time and
        // agree on the founder.
        let group = &self.topology.role_of(node).group;
        let members = self.topology.members(Some(group));
        let mut founder = self.founders[group].lock();
        *founder = match self.next_founder(*founder, &members) {
            Ok(next) => next,
            Err(message) => {
                self.tasks.error.raise(message.clone());
                return Err(failed("the recovery step", io::Error::other(message)));
            }
        };

        let start = self.circumstances(node, &members, *founder);
        let configured = self.programs.configure(node, &start);
        configured.map_err(|source| failed("its instructions", source))?;

        // This waits while the run is paused.
        let _shared = self.control.read();
        self.tasks.cluster.revival.record_start(node);
        self.processes.start(node)
    }

    delegate! {
        kill() -> Result<Killed, ProcessError>;
        pause() -> Result<Paused, ProcessError>;
        resume() -> Result<u32, ProcessError>;
        terminate(deadline: Duration) -> Result<Stopped, ProcessError>;
        listens() -> Result<bool, ProcessError>;
        slow(percent: u8) -> Result<u32, ProcessError>;
        slowed() -> Option<Slowed>;
        hasten() -> Result<Slowed, ProcessError>;
        limit_memory(headroom: u64) -> Result<Starved, ProcessError>;
        memory() -> Result<u64, ProcessError>;
        refused_memory() -> Option<String>;
        allow_memory() -> Result<(), ProcessError>;
        reboot(id: u128) -> Result<(), ProcessError>;
    }

    fn state(&self, node: Node) -> State {
        self.processes.state(node)
    }

    fn pids(&self, node: Node) -> Vec<u32> {
        self.processes.pids(node)
    }
}

impl DeclaredFaults for Nodes {
    fn run(&self, name: &str, step: CustomStep, node: Node) -> StepResult {
        let task = |step| Task::Custom(name.to_owned(), step);
        let run = || {
            let result = self.tasks.run(node, &task(step))?;
            Some(result.map_err(|error| error.to_string()))
        };

        // In an external cluster, a fault that has a heal is logged, so that it can be undone even
        // if this run is killed.
        match &self.undo_recorder {
            Some(record) if self.tasks.has(node, &task(CustomStep::Heal)) => {
                record((name, step, node), &run)
            }
            _ => run(),
        }
    }

    fn is_upgraded(&self, node: Node) -> bool {
        let starts = self.starts.lock();
        starts.get(&node).is_some_and(|start| start.is_upgraded)
    }

    fn set_upgraded(&self, node: Node, is_upgraded: bool) {
        self.starts.lock().entry(node).or_default().is_upgraded = is_upgraded;
    }
}
