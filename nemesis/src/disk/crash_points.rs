//! Counts the crash points that nodes pass, and holds a node at the one that a fault waits for.
//!
//! A *crash point* is the moment just before or after one kind of disk operation on one class of
//! files, such as the fsync of a log. A node is *held* there so that a fault, such as a power loss,
//! hits at exactly that moment. A fault waits either for a given point (`PointTrigger::Nth`), or
//! for any that is *untested*, which means that no such fault has happened there
//! (`PointTrigger::New`).
//!
//! A disk has one FUSE thread. It waits here without replying, so the calling thread stays in its
//! system call and the node's later requests queue up in the kernel. A thread with an unanswered
//! request cannot exit, so the wait ends as soon as the caller has a pending SIGKILL.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Condvar, Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use nix::errno::Errno;

use crate::{
    crash_point::{CrashPoint, DiskOperation, PointTrigger, matches_path},
    node::Node,
    sync::lock,
};

/// The number of points that are recorded. Random file names can make their number unbounded.
const POINTS_MAX: usize = 2000;
/// The longest time for which a node is held.
const HOLD_MAX: Duration = Duration::from_secs(3);
/// The interval at which a held request checks whether it may continue.
const HOLD_POLL: Duration = Duration::from_millis(1);
/// The expected number of untested points that one fault accepts. If it accepted all, every seed
/// would test the points of a startup in the same order.
const ACCEPTED_POINTS: u64 = 6;
/// In a startup, a fault accepts at least one in this many of the untested points.
const STARTUP_ODDS: u64 = 3;

/// A point is rare if it has been passed at most this often, or this many times less often than the
/// most frequent one.
const RARITY: u64 = 20;

/// The crash points of all disks of a cluster.
#[derive(Debug, Default)]
pub struct CrashPoints {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The number of times that each point was passed.
    seen: BTreeMap<CrashPoint, u64>,
    /// The points at which each variety of fault has happened.
    tested: BTreeMap<String, BTreeSet<CrashPoint>>,
    /// The waiting faults, by id.
    traps: BTreeMap<u32, Trap>,
    /// The highest count in `seen`.
    passes_max: u64,
    /// The nodes whose operations are all held, each with the id of its fault.
    halted: BTreeMap<Node, u32>,
    /// The files that were written since their last fsync.
    unsynced: BTreeMap<Node, BTreeSet<String>>,
}

/// A fault that waits for a crash point.
#[derive(Debug)]
pub(crate) struct Trap {
    pub(crate) trigger: PointTrigger,
    /// For each node that may be held, the number of matching operations so far.
    pub(crate) nodes: BTreeMap<Node, u32>,
    /// A name for the sort of fault. Faults with the same name share their set of tested points.
    pub(crate) variety: String,
    pub(crate) seed: u64,
    /// Whether the nodes are starting, and so pass many new points that will not come again.
    pub(crate) is_startup: bool,
    /// Until this time, [`PointTrigger::New`] accepts only rare points.
    pub(crate) rare_until: Instant,
    /// The nodes that are held, each with the path of its operation.
    pub(crate) held: BTreeMap<Node, String>,
}

impl Trap {
    /// Returns true if the fault chooses `point`, which is one of `untested` points at which its
    /// variety has not happened yet.
    fn accepts_new_point(&self, point: &CrashPoint, untested: u64, is_rare: bool) -> bool {
        // A hash gives a point the same draw at every pass, so frequent points gain no advantage.
        let mut hasher = DefaultHasher::new();
        (self.seed, point).hash(&mut hasher);
        let draw = hasher.finish();
        if self.is_startup && draw.is_multiple_of(STARTUP_ODDS) {
            return true;
        }
        let is_eligible = is_rare || Instant::now() >= self.rare_until;
        // Each point has a chance of `ACCEPTED_POINTS` in `untested`.
        is_eligible && draw % untested < ACCEPTED_POINTS
    }
}

/// Returns true if `thread` has a pending SIGKILL, so that it will never return from its system
/// call.
pub(super) fn is_killed(thread: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default();
    let pending = status.lines().find_map(|line| line.strip_prefix("SigPnd:"));
    let pending = pending.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    let sigkill_bit: u64 = 1 << (libc::SIGKILL - 1);
    pending.is_some_and(|mask| mask & sigkill_bit != 0)
}

impl CrashPoints {
    /// Returns the points that nodes have passed, and how often.
    pub fn seen(&self) -> Vec<(CrashPoint, u64)> {
        lock(&self.state).seen.clone().into_iter().collect()
    }

    /// Starts holding nodes for the fault `id`.
    pub(crate) fn arm(&self, id: u32, trap: Trap) {
        lock(&self.state).traps.insert(id, trap);
    }

    /// Releases the nodes of the fault `id`, and holds no more.
    pub(crate) fn disarm(&self, id: u32) {
        let mut state = lock(&self.state);
        state.traps.remove(&id);
        state.halted.retain(|_, fault| *fault != id);
    }

    /// Holds all further operations of `node` for the fault `id`.
    pub(crate) fn halt(&self, id: u32, node: Node) {
        lock(&self.state).halted.insert(node, id);
    }

    /// Returns true if `node` has written to a file that matches `pattern` since its last fsync.
    pub(crate) fn has_unsynced(&self, node: Node, pattern: &str) -> bool {
        let state = lock(&self.state);
        let mut paths = state.unsynced.get(&node).into_iter().flatten();
        paths.any(|path| matches_path(pattern, path))
    }

    /// Records that the disk of `node` has no unsynced writes.
    pub(super) fn forget_unsynced(&self, node: Node) {
        lock(&self.state).unsynced.remove(&node);
    }

    /// Starts counting again for the fault `id`, and only on `nodes`, which were killed.
    pub(crate) fn restart_count(&self, id: u32, nodes: &BTreeSet<Node>) {
        if let Some(trap) = lock(&self.state).traps.get_mut(&id) {
            trap.held.clear();
            trap.is_startup = true;
            trap.nodes = nodes.iter().map(|node| (*node, 0)).collect();
        }
    }

    /// Waits until the fault `id` holds `count` nodes, or for `timeout`. Returns its point and the
    /// nodes with their paths, unless it holds none.
    pub(crate) fn await_held(
        &self,
        id: u32,
        count: usize,
        timeout: Duration,
    ) -> Option<(CrashPoint, Vec<(Node, String)>)> {
        let holds_too_few = |state: &mut State| {
            state
                .traps
                .get(&id)
                .is_some_and(|trap| trap.held.len() < count)
        };
        let waited = self
            .changed
            .wait_timeout_while(lock(&self.state), timeout, holds_too_few);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let trap = state.traps.get(&id).filter(|trap| !trap.held.is_empty())?;
        let PointTrigger::Nth(point, _) = &trap.trigger else {
            return None;
        };
        Some((point.clone(), trap.held.clone().into_iter().collect()))
    }

    /// Records that the thread `caller` of `node` passes the point before `operation` on `path`, or
    /// the one after it if `is_after`. Holds the thread if a fault waits for that point. The disk
    /// must not be locked.
    ///
    /// # Errors
    ///
    /// Fails if the caller was killed before its operation, which must then not take effect.
    pub(super) fn pass(
        &self,
        (node, caller): (Node, u32),
        operation: DiskOperation,
        path: &str,
        is_after: bool,
    ) -> Result<(), Errno> {
        let point = CrashPoint::of(operation, path, is_after);
        let Some(id) = lock(&self.state).pass(node, &point, path) else {
            return Ok(());
        };
        self.changed.notify_all();

        // Hold the caller until it is killed or released, but not indefinitely.
        let until = Instant::now() + HOLD_MAX;
        loop {
            let is_armed = lock(&self.state).holds(id, node);
            if is_killed(caller) {
                // Give the node's other threads a moment to die, which withdraws their queued
                // requests.
                thread::sleep(HOLD_POLL);
                // The kernel caches the result, so a completed operation must not report an error.
                return if is_after { Ok(()) } else { Err(Errno::EIO) };
            }
            if !is_armed || Instant::now() >= until {
                let mut state = lock(&self.state);
                if let Some(trap) = state.traps.get_mut(&id) {
                    trap.held.remove(&node);
                }
                return Ok(());
            }
            thread::sleep(HOLD_POLL);
        }
    }
}

impl State {
    /// Returns true if the fault `id` has not released `node` yet.
    fn holds(&self, id: u32, node: Node) -> bool {
        self.traps.contains_key(&id) || self.halted.get(&node) == Some(&id)
    }

    /// Updates the set of files with unsynced writes, once the operation of `point` has completed.
    fn track_unsynced(&mut self, node: Node, point: &CrashPoint, path: &str) {
        use DiskOperation::{Fsync, Rename, Unlink, Write};
        let paths = self.unsynced.entry(node).or_default();
        match point.operation {
            _ if !point.is_after => {}
            Write if paths.len() < POINTS_MAX => {
                paths.insert(path.to_owned());
            }
            Fsync | Rename | Unlink => {
                paths.remove(path);
            }
            _ => {}
        }
    }

    /// Counts one pass. Returns the id of the fault that holds `node` at it, if any.
    fn pass(&mut self, node: Node, point: &CrashPoint, path: &str) -> Option<u32> {
        let is_recorded = self.seen.len() < POINTS_MAX || self.seen.contains_key(point);
        if is_recorded {
            let passes = self.seen.entry(point.clone()).or_default();
            *passes += 1;
            self.passes_max = self.passes_max.max(*passes);
        }
        self.track_unsynced(node, point, path);

        if let Some(id) = self.halted.get(&node) {
            return Some(*id);
        }

        for (id, trap) in &mut self.traps {
            if !trap.nodes.contains_key(&node) {
                continue;
            }

            let tested = self.tested.entry(trap.variety.clone()).or_default();
            // A fault that waits for any untested point may choose this one.
            if trap.trigger == PointTrigger::New && is_recorded && !tested.contains(point) {
                let untested = self.seen.len().saturating_sub(tested.len()).max(1) as u64;
                let is_rare = self.seen[point] <= RARITY.max(self.passes_max / RARITY);
                if trap.accepts_new_point(point, untested, is_rare) {
                    // The fault's other nodes now wait for the same point.
                    trap.trigger = PointTrigger::Nth(point.clone(), 1);
                }
            }

            // Hold the node when it passes the fault's point for the `nth` time.
            if let PointTrigger::Nth(wanted, nth) = &trap.trigger
                && wanted.matches(point, path)
                && let Some(count) = trap.nodes.get_mut(&node)
            {
                *count = count.saturating_add(1);
                if count == nth {
                    tested.insert(point.clone());
                    trap.held.insert(node, path.to_owned());
                    return Some(*id);
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trigger::Trigger;

    fn armed(state: &mut State, trigger: &str, variety: &str, rare_for: Duration) {
        let Some(Trigger::Point(trigger)) = Trigger::parse(trigger) else {
            panic!("{trigger} is no crash point")
        };
        let trap = Trap {
            trigger,
            is_startup: false,
            nodes: [(Node(1), 0), (Node(2), 0)].into(),
            variety: variety.to_owned(),
            seed: 1,
            rare_until: Instant::now() + rare_for,
            held: BTreeMap::new(),
        };
        state.traps.insert(7, trap);
    }

    fn holds(state: &mut State, node: u16, path: &str) -> bool {
        let point = CrashPoint::of(DiskOperation::Fsync, path, false);
        state.pass(Node(node), &point, path).is_some()
    }

    #[test]
    fn each_node_is_held_at_its_nth_match() {
        let state = &mut State::default();
        armed(state, "before fsync wal/* #2", "kill", Duration::ZERO);
        let passes = [
            (1, "wal/1"),
            (1, "db"),
            (2, "wal/1"),
            (3, "wal/1"),
            (1, "wal/2"),
        ];
        let held = passes.map(|(node, path)| holds(state, node, path));
        assert_eq!(held, [false, false, false, false, true]);
        assert!(holds(state, 2, "wal/2") && !holds(state, 3, "wal/2"));
    }

    #[test]
    fn new_point_is_rare_untested_and_shared_by_all_nodes() {
        let state = &mut State::default();
        (0..RARITY).for_each(|_| assert!(!holds(state, 1, "wal/1")));
        armed(state, "at new-point", "kill", Duration::from_hours(1));
        assert!(!holds(state, 1, "wal/1") && holds(state, 1, "snap/1"));
        assert!(!holds(state, 2, "db") && holds(state, 2, "snap/2"));
        armed(state, "at new-point", "kill", Duration::ZERO);
        assert!(!holds(state, 1, "snap/3") && holds(state, 1, "wal/1"));
        armed(state, "at new-point", "power-loss", Duration::ZERO);
        assert!(holds(state, 1, "snap/3"));
    }
}
