//! Skews the wall clock of individual nodes from the outside, without changes to their executables.
//! A *skew* is a deviation from real time, such as an offset or a drift.
//!
//! A node's process is stopped before its first instruction, and the code in `sys/skew.rs` is
//! injected into its vDSO. From then on, two small writes to its memory change its clock
//! immediately. A restarted node is patched again, with the skew that is active at the time.
//!
//! Every executable that the process or its descendants run later is patched in the same way
//! (`clock/follow.rs`), so a server started by a wrapper script is covered from its first
//! instruction. Forked children inherit the patch, and are discovered when the skew changes.
//!
//! The kernel's clock stays correct, so a seccomp listener translates the system calls that pass a
//! wall-clock time to or from the kernel (`clock/calls.rs`). Monotonic clocks are deliberately left
//! alone, because kernels never let them jump.

#[cfg(target_arch = "x86_64")]
mod calls;
#[cfg(target_arch = "x86_64")]
mod follow;
#[cfg(target_arch = "x86_64")]
mod patch;
#[cfg(target_arch = "x86_64")]
mod reads;
mod skew;
pub(crate) mod time_report;
#[cfg(target_arch = "x86_64")]
mod timespec;
#[cfg(target_arch = "x86_64")]
mod untranslated;
mod usage;
#[cfg(target_arch = "x86_64")]
mod vdso;
#[cfg(target_arch = "x86_64")]
mod waits;
mod wall_clock;

#[cfg(not(target_arch = "x86_64"))]
#[path = "clock/unsupported.rs"]
mod patch;

use std::{
    collections::BTreeMap,
    io,
    process::Command,
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

#[cfg(not(target_arch = "x86_64"))]
use self::patch::{interceptor, restart_waits};
#[doc(hidden)]
pub use self::usage::{ClockUsage, TimeInterface, UntranslatedUse};
pub(crate) use self::wall_clock::WallClock;
#[cfg(target_arch = "x86_64")]
use self::{calls::interceptor, waits::restart_waits};
use self::{patch::PatchedProcess, skew::SkewParameters};
pub use self::{skew::Skew, time_report::ClockReport};
use crate::{
    intercept::{Interceptor, filter},
    node::Node,
    process_tree::ProcessTree,
    sync::lock,
};

/// How long to wait for a process that has just called exec to be patched. This takes a fraction of
/// a millisecond on an idle machine.
const PATCH_TIMEOUT: Duration = Duration::from_secs(1);

/// The fault backend for clock faults.
pub trait Clocks: Send + Sync {
    /// Applies `skew` to all current and future processes of `node`, or removes the skew if it is
    /// `None`. Returns the resulting reading, or `None` if the node is not running.
    ///
    /// # Errors
    ///
    /// Fails if a process of the node is not patched or its memory cannot be written.
    fn set(&self, node: Node, skew: Option<Skew>) -> Result<Option<Reading>, ClockError>;

    /// Reads the current skew from one of the processes of `node`. Returns `None` if the node is
    /// not running.
    ///
    /// # Errors
    ///
    /// Fails if the memory of the process cannot be read.
    fn read(&self, node: Node) -> Result<Option<Reading>, ClockError>;

    /// Returns the nodes whose clocks are currently skewed.
    fn wrong(&self) -> Vec<Node>;

    /// Returns what the system calls of `node` have shown since its skew was applied. The skew must
    /// still be active.
    #[doc(hidden)]
    fn usage(&self, _node: Node) -> ClockUsage {
        ClockUsage::default()
    }
}

/// The offset of a node's wall clock at one point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// The pid of the node's root process.
    pub pid: u32,
    /// The offset from real time in nanoseconds. It is positive if the clock is ahead.
    pub ahead_ns: i64,
}

/// An error from skewing or reading a node's clock.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClockError {
    /// The clock backend does not manage this node.
    #[error("node {0} is not managed by the clock backend")]
    NoSuchNode(Node),
    /// The vDSO of a process could not be patched.
    #[error("cannot install the clock patch in {node} (pid {pid}): {why}")]
    Patch {
        /// The node.
        node: Node,
        /// The pid of the process.
        pid: u32,
        /// The reason and, if known, the fix.
        why: String,
    },
    /// The memory of a patched process could not be accessed.
    #[error("the clock of {node} (pid {pid}) cannot be {verb}: {source}")]
    Memory {
        /// The node.
        node: Node,
        /// The pid of the process.
        pid: u32,
        /// The attempted access: `changed` or `read`.
        verb: &'static str,
        /// The underlying error.
        source: io::Error,
    },
}

/// Returns the real wall-clock time in nanoseconds since the Unix epoch.
#[allow(
    clippy::disallowed_types,
    reason = "clock faults are defined relative to the wall clock"
)]
pub(crate) fn now_ns() -> i64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let since = since.map_or(0, |since| since.as_nanos());
    i64::try_from(since).unwrap_or(i64::MAX)
}

/// A clock backend that patches the vDSO of each node process.
#[derive(Debug)]
pub struct VdsoClocks {
    nodes: BTreeMap<Node, Arc<NodeClock>>,
}

impl VdsoClocks {
    /// Creates an unskewed clock for each of `nodes`.
    pub fn new(nodes: impl IntoIterator<Item = Node>) -> Self {
        let clock = |node| (node, Arc::new(NodeClock::new(node)));
        Self {
            nodes: nodes.into_iter().map(clock).collect(),
        }
    }

    /// Returns the clock of `node`, which its supervisor needs to patch new processes.
    pub(crate) fn of(&self, node: Node) -> Option<Arc<NodeClock>> {
        self.nodes.get(&node).cloned()
    }

    /// Returns a handler for the system calls of one process tree of `node`.
    pub(crate) fn interceptor(&self, node: Node) -> Option<Box<dyn Interceptor>> {
        self.of(node).map(interceptor)
    }

    /// Returns the time as `node` sees it.
    pub(crate) fn wall_clock(&self, node: Node) -> Option<Arc<WallClock>> {
        Some(Arc::clone(&self.nodes.get(&node)?.wall))
    }

    fn node(&self, node: Node) -> Result<&NodeClock, ClockError> {
        Ok(self.nodes.get(&node).ok_or(ClockError::NoSuchNode(node))?)
    }
}

impl Clocks for VdsoClocks {
    fn set(&self, node: Node, skew: Option<Skew>) -> Result<Option<Reading>, ClockError> {
        self.node(node)?.set(skew)
    }

    fn read(&self, node: Node) -> Result<Option<Reading>, ClockError> {
        let clock = self.node(node)?;
        clock.reading(&lock(&clock.state))
    }

    fn wrong(&self) -> Vec<Node> {
        let wrong = self
            .nodes
            .iter()
            .filter(|(_, clock)| clock.wall.is_skewed());
        wrong.map(|(node, _)| *node).collect()
    }

    fn usage(&self, node: Node) -> ClockUsage {
        let usage = self.node(node).map(|clock| clock.wall.usage(node));
        usage.unwrap_or_default()
    }
}

/// The clock of one node, shared by all its processes and kept across restarts.
#[derive(Debug)]
pub(crate) struct NodeClock {
    node: Node,
    /// The active skew, which the handler of the node's system calls also reads.
    wall: Arc<WallClock>,
    /// Lock it before `wall`.
    state: Mutex<ClockState>,
}

#[derive(Debug, Default)]
struct ClockState {
    /// The node's process tree, once it has been started.
    tree: Option<ProcessTree>,
    /// The processes known to be patched, by pid.
    patched: BTreeMap<i32, PatchedProcess>,
    /// The reason why patching failed, by pid.
    failures: BTreeMap<i32, String>,
}

/// The result of one pass over all processes of a node.
enum SweepOutcome {
    /// Every process already had the current parameters.
    Done,
    /// At least one process has been given the current parameters.
    Changed,
    /// The process with this pid is not patched.
    Unpatched(i32),
}

impl NodeClock {
    fn new(node: Node) -> Self {
        Self {
            node,
            wall: Arc::default(),
            state: Mutex::default(),
        }
    }

    /// Configures `command` to stop at its first exec, and to report later calls by its process
    /// tree. The thread that spawns it must then call [`NodeClock::adopt`].
    ///
    /// # Errors
    ///
    /// Fails if a socket or thread cannot be created.
    pub(crate) fn trace(self: &Arc<Self>, command: &mut Command) -> io::Result<()> {
        patch::trace(command);
        // If another backend has installed the listener, that one reports the calls.
        let is_required = false;
        filter(vec![interceptor(Arc::clone(self))], is_required)?.install_before_exec(command);
        Ok(())
    }

    /// Patches the newly spawned process `pid` and lets it run.
    pub(crate) fn adopt(&self, pid: u32, tree: &ProcessTree) -> Result<(), ClockError> {
        let mut state = lock(&self.state);
        *state = ClockState::default();
        self.wall.begin_incarnation(pid);
        let patched = PatchedProcess::adopt(pid, &self.wall.parameters()).map_err(|why| {
            ClockError::Patch {
                node: self.node,
                pid,
                why,
            }
        })?;
        let raw = i32::try_from(pid).expect("a pid fits in i32");
        state.patched.insert(raw, patched);
        state.tree = Some(tree.clone());
        Ok(())
    }

    fn set(&self, skew: Option<Skew>) -> Result<Option<Reading>, ClockError> {
        let parameters = skew.map_or_else(SkewParameters::default, |skew| {
            SkewParameters::of(skew, now_ns())
        });
        // The kernel times waits that began earlier with its own clock. Once all processes have
        // the new time, these waits are restarted, so that the seccomp listener can time them.
        let waits = self.wall.begin_step(parameters);
        let reading = self.update_processes(skew.is_some());
        self.wall.end_step();
        let restarted = restart_waits(waits);
        if restarted.is_err() {
            self.wall
                .note_untranslated(TimeInterface::WaitInProgress, now_ns());
        }
        reading
    }

    /// Writes the current parameters into every process of the node, including new ones.
    fn update_processes(&self, is_skewed: bool) -> Result<Option<Reading>, ClockError> {
        let began = Instant::now();
        // Repeat until a pass changes nothing, because a process can fork before it is updated.
        loop {
            let mut state = lock(&self.state);
            match self.sweep(&mut state)? {
                SweepOutcome::Done => return self.reading(&state),
                SweepOutcome::Changed => {}
                // An unpatched process already has the correct time.
                SweepOutcome::Unpatched(_) if !is_skewed => return self.reading(&state),
                SweepOutcome::Unpatched(pid) if began.elapsed() > PATCH_TIMEOUT => {
                    let why = state.failures.remove(&pid);
                    return Err(ClockError::Patch {
                        node: self.node,
                        pid: pid.unsigned_abs(),
                        why: why.unwrap_or_else(|| NOT_FOLLOWED.to_owned()),
                    });
                }
                // The process may be in an exec. Release the lock, which patching it needs.
                SweepOutcome::Unpatched(_) => {
                    drop(state);
                    thread::sleep(Duration::from_millis(1));
                }
            }
        }
    }

    /// Writes the current parameters into every process of the node that lacks them.
    fn sweep(&self, state: &mut ClockState) -> Result<SweepOutcome, ClockError> {
        let ClockState { tree, patched, .. } = state;
        let parameters = &self.wall.parameters();
        let mut outcome = SweepOutcome::Done;
        let write = |pid: i32, patched: &PatchedProcess| match patched.write(parameters) {
            Ok(()) => Ok(()),
            // The process has exited, or has called exec and will be patched again.
            Err(error) if is_gone(&error) => Ok(()),
            Err(source) => Err(self.memory_error(pid.unsigned_abs(), "changed", source)),
        };

        // Update the known processes first, because a scan takes time.
        for (pid, process) in &*patched {
            if process.read().is_ok_and(|stored| stored != *parameters) {
                write(*pid, process)?;
                outcome = SweepOutcome::Changed;
            }
        }

        // Then look for processes that have started or called exec since the last sweep.
        let Some(Ok(scan)) = tree.as_ref().map(ProcessTree::scan) else {
            patched.clear();
            return Ok(SweepOutcome::Done);
        };
        let processes: BTreeMap<i32, i32> = scan.processes().collect();
        patched.retain(|pid, process| processes.contains_key(pid) && process.read().is_ok());
        for (pid, thread) in processes {
            if patched.contains_key(&pid) {
                continue;
            }
            match PatchedProcess::find(pid, thread) {
                Some(process) => {
                    write(pid, &process)?;
                    patched.insert(pid, process);
                    outcome = SweepOutcome::Changed;
                }
                // The process has exited since the scan, or is in the middle of an exec.
                None => outcome = SweepOutcome::Unpatched(pid),
            }
        }
        Ok(outcome)
    }

    /// Reads the offset from the first patched process that still exists. Returns `None` if there
    /// is none.
    fn reading(&self, state: &ClockState) -> Result<Option<Reading>, ClockError> {
        let Some(tree) = &state.tree else {
            return Ok(None);
        };
        for (pid, patched) in &state.patched {
            match patched.read() {
                Ok(parameters) => {
                    return Ok(Some(Reading {
                        pid: tree.number(),
                        ahead_ns: parameters.ahead_ns(now_ns()),
                    }));
                }
                Err(error) if is_gone(&error) => {}
                Err(source) => return Err(self.memory_error(pid.unsigned_abs(), "read", source)),
            }
        }
        Ok(None)
    }

    fn memory_error(&self, pid: u32, verb: &'static str, source: io::Error) -> ClockError {
        ClockError::Memory {
            node: self.node,
            pid,
            verb,
            source,
        }
    }
}

/// The reason given if a process called exec without a seccomp notification.
const NOT_FOLLOWED: &str = "a wrapper started it, and exec calls cannot be intercepted here (a \
                            container runtime may already have a seccomp listener); start the node \
                            without a wrapper script";

/// Returns true if `error` means that the address space no longer exists, because the process has
/// exited or called exec.
fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof
        || error.kind() == io::ErrorKind::WriteZero
        || error.raw_os_error() == Some(libc::ESRCH)
}
