//! Wall clocks that are wrong: per node, from outside, for any program.
//!
//! A process whose clock can be made wrong is held at its start, before its first instruction,
//! until the code of `sys/skew.rs` is in its vdso; from then on two small writes into its memory
//! change its clock at once. Every start of the node does the same again, with the clock as it is
//! then.
//!
//! So does every program that the process executes later, or a child of it (`clock/follow.rs`): a
//! wrapper's server has the clock from its first instruction on. Children that execute nothing are
//! born with it, and are found when it changes.
//!
//! What it does not reach: programs that ask the kernel past the vdso, and what sleeps until a time
//! of the wall clock. Monotonic clocks are right on purpose: no kernel lets them be wrong.

#[cfg(target_arch = "x86_64")]
mod follow;
#[cfg(target_arch = "x86_64")]
mod patch;
mod skew;
pub(crate) mod time_report;
#[cfg(target_arch = "x86_64")]
mod vdso;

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

use self::patch::PatchedProcess;
pub use self::{skew::Skew, time_report::ClockReport};
use crate::{node::Node, process_tree::ProcessTree, sync::lock};

/// How long a program that was executed just now may lack the clock: that takes a fraction of a
/// millisecond, unless the machine is busy.
const FOLLOWED_WITHIN: Duration = Duration::from_secs(1);

/// What a lever can do to clocks.
pub trait Clocks: Send + Sync {
    /// Makes a node's clock wrong, or right again, from now on, in every process of the node and in
    /// all to come. What their clock is then; `None` where no process of it runs now.
    ///
    /// # Errors
    ///
    /// When a process of it has no clock of ours, or its memory cannot be written.
    fn set(&self, node: Node, skew: Option<Skew>) -> Result<Option<Reading>, ClockError>;

    /// How wrong the clock of the node's processes is now, read from one of them.
    ///
    /// # Errors
    ///
    /// When its memory cannot be read.
    fn read(&self, node: Node) -> Result<Option<Reading>, ClockError>;

    /// The nodes whose clocks were made wrong and not right again.
    fn wrong(&self) -> Vec<Node>;
}

/// How wrong a node's clock was when it was looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// Its first process.
    pub pid: u32,
    /// How far its wall clock is ahead, in nanoseconds; negative where it is behind.
    pub ahead_ns: i64,
}

/// A clock that cannot be made wrong, or not be looked at.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClockError {
    /// There is no such node.
    #[error("there is no {0} whose clock could be changed")]
    NoSuchNode(Node),
    /// The process cannot be given a clock of ours.
    #[error("{node} (pid {pid}) cannot get a clock of ours: {why}")]
    Patch {
        /// Whose.
        node: Node,
        /// The process.
        pid: u32,
        /// Why not, and what to do.
        why: String,
    },
    /// Its memory cannot be used.
    #[error("the clock of {node} (pid {pid}) cannot be {verb}: {source}")]
    Memory {
        /// Whose.
        node: Node,
        /// The process.
        pid: u32,
        /// `changed` or `read`.
        verb: &'static str,
        /// How it failed.
        source: io::Error,
    },
}

/// How wrong, in the numbers that stand in a process's memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct SkewParameters {
    offset_ns: i64,
    base_ns: i64,
    /// What each true nanosecond since the base adds, in units of 2^-32.
    rate: i64,
    /// So long wrong, so long right, since the base; 0: always wrong.
    period_ns: i64,
}

impl SkewParameters {
    fn of(skew: Skew, now_ns: i64) -> Self {
        let (offset_ns, rate, period_ns) = match skew {
            Skew::Offset { ns } => (ns, 0, 0),
            Skew::Rate { millionths } => {
                let gain = i64::from(millionths) - 1_000_000;
                (0, (gain << 32) / 1_000_000, 0)
            }
            Skew::Strobe { ns, period_ns } => (ns, 0, period_ns),
        };
        Self {
            offset_ns,
            base_ns: now_ns,
            rate,
            period_ns,
        }
    }

    /// How far ahead a clock with this setting is: what the code in the process calculates.
    fn ahead_ns(&self, now_ns: i64) -> i64 {
        let since = now_ns.wrapping_sub(self.base_ns);
        if self.period_ns != 0 && (since.cast_unsigned() / self.period_ns.cast_unsigned()) & 1 == 1
        {
            return 0;
        }
        let drifted = (i128::from(since) * i128::from(self.rate)) >> 32;
        self.offset_ns
            .saturating_add(i64::try_from(drifted).unwrap_or(i64::MAX))
    }
}

/// The time of this machine, in nanoseconds since 1970.
#[allow(
    clippy::disallowed_types,
    reason = "what is made wrong is the wall clock"
)]
pub(crate) fn now_ns() -> i64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let since = since.map_or(0, |since| since.as_nanos());
    i64::try_from(since).unwrap_or(i64::MAX)
}

/// Clocks by way of the vdso.
#[derive(Debug)]
pub struct VdsoClocks {
    nodes: BTreeMap<Node, Arc<NodeClock>>,
}

impl VdsoClocks {
    /// Clocks for these nodes, right at first.
    pub fn new(nodes: impl IntoIterator<Item = Node>) -> Self {
        let clock = |node| (node, Arc::new(NodeClock::new(node)));
        Self {
            nodes: nodes.into_iter().map(clock).collect(),
        }
    }

    /// The clock of one node, for whoever starts its processes.
    pub(crate) fn of(&self, node: Node) -> Option<Arc<NodeClock>> {
        self.nodes.get(&node).cloned()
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
        let wrong = self.nodes.iter().filter(|(_, clock)| clock.is_wrong());
        wrong.map(|(node, _)| *node).collect()
    }
}

/// One node's clock, over the life of all its processes.
#[derive(Debug)]
pub(crate) struct NodeClock {
    node: Node,
    state: Mutex<ClockState>,
}

#[derive(Debug, Default)]
struct ClockState {
    parameters: SkewParameters,
    /// The node's processes, from the start of the first one on.
    tree: Option<ProcessTree>,
    /// Those that are known to have the code, by their numbers.
    patched: BTreeMap<i32, PatchedProcess>,
    /// Why the program of a process could not get it.
    refused: BTreeMap<i32, String>,
}

/// What came of a pass over all processes of a node.
enum SweepOutcome {
    /// Everybody has the setting, and had it before.
    Done,
    Changed,
    /// This one has no code of ours.
    Lacks(i32),
}

impl NodeClock {
    fn new(node: Node) -> Self {
        Self {
            node,
            state: Mutex::default(),
        }
    }

    /// Before a process is spawned: it is to wait for [`NodeClock::adopt`], on the same thread;
    /// what it and its children execute later is followed.
    ///
    /// # Errors
    ///
    /// When there is no socket or thread to be had.
    pub(crate) fn trace(self: &Arc<Self>, command: &mut Command) -> io::Result<()> {
        patch::trace(command);
        #[cfg(target_arch = "x86_64")]
        follow::start(self, command)?;
        Ok(())
    }

    /// Gives a process that has just been spawned this node's clock, and lets it run.
    pub(crate) fn adopt(&self, pid: u32, tree: &ProcessTree) -> Result<(), ClockError> {
        let mut state = lock(&self.state);
        *state = ClockState {
            parameters: state.parameters,
            ..ClockState::default()
        };
        let patched =
            PatchedProcess::adopt(pid, &state.parameters).map_err(|why| ClockError::Patch {
                node: self.node,
                pid,
                why,
            })?;
        let raw = i32::try_from(pid).expect("the kernel gives out positive pids");
        state.patched.insert(raw, patched);
        state.tree = Some(tree.clone());
        Ok(())
    }

    fn set(&self, skew: Option<Skew>) -> Result<Option<Reading>, ClockError> {
        let parameters = skew.map_or_else(SkewParameters::default, |skew| {
            SkewParameters::of(skew, now_ns())
        });
        let began = Instant::now();
        lock(&self.state).parameters = parameters;
        // Until a pass finds nobody without it: one that was not reached yet may have had a child.
        loop {
            let mut state = lock(&self.state);
            match self.sweep(&mut state)? {
                SweepOutcome::Done => return self.reading(&state),
                SweepOutcome::Changed => {}
                // Its time is right, with no code of ours too.
                SweepOutcome::Lacks(_) if skew.is_none() => return self.reading(&state),
                SweepOutcome::Lacks(pid) if began.elapsed() > FOLLOWED_WITHIN => {
                    let why = state.refused.remove(&pid);
                    return Err(ClockError::Patch {
                        node: self.node,
                        pid: pid.unsigned_abs(),
                        why: why.unwrap_or_else(|| NOT_FOLLOWED.to_owned()),
                    });
                }
                SweepOutcome::Lacks(_) => {
                    drop(state);
                    thread::sleep(Duration::from_millis(1));
                }
            }
        }
    }

    /// Writes the setting into the memory of every process that lacks it.
    fn sweep(&self, state: &mut ClockState) -> Result<SweepOutcome, ClockError> {
        let ClockState {
            parameters,
            tree,
            patched,
            ..
        } = state;
        let mut outcome = SweepOutcome::Done;
        let write = |pid: i32, patched: &PatchedProcess| match patched.write(parameters) {
            Ok(()) => Ok(()),
            // It is gone, or executes another program, which starts with the setting.
            Err(error) if is_gone(&error) => Ok(()),
            Err(source) => Err(self.memory(pid.unsigned_abs(), "changed", source)),
        };
        // Those that are known at once, before anybody is looked for.
        for (pid, one) in &*patched {
            if one.read().is_ok_and(|now| now != *parameters) {
                write(*pid, one)?;
                outcome = SweepOutcome::Changed;
            }
        }
        let Some(Ok(scan)) = tree.as_ref().map(ProcessTree::scan) else {
            patched.clear();
            return Ok(SweepOutcome::Done);
        };
        let processes: BTreeMap<i32, i32> = scan.processes().collect();
        patched.retain(|pid, one| processes.contains_key(pid) && one.read().is_ok());
        for (pid, thread) in processes {
            if patched.contains_key(&pid) {
                continue;
            }
            match PatchedProcess::find(pid, thread) {
                Some(one) => {
                    write(pid, &one)?;
                    patched.insert(pid, one);
                    outcome = SweepOutcome::Changed;
                }
                // It has ended since the scan, or executes a program just now.
                None => outcome = SweepOutcome::Lacks(pid),
            }
        }
        Ok(outcome)
    }

    fn is_wrong(&self) -> bool {
        lock(&self.state).parameters != SkewParameters::default()
    }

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
                Err(source) => return Err(self.memory(pid.unsigned_abs(), "read", source)),
            }
        }
        Ok(None)
    }

    fn memory(&self, pid: u32, verb: &'static str, source: io::Error) -> ClockError {
        ClockError::Memory {
            node: self.node,
            pid,
            verb,
            source,
        }
    }
}

/// Where a program was executed that no filter told of.
const NOT_FOLLOWED: &str = "it runs a program that another process of the node has started, and no \
                            seccomp filter tells of those here, as where a container runtime has \
                            one with a listener; let the node start without a script around it";

/// The memory that was opened is nobody's any more: the process has ended, or executes another
/// program.
fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof
        || error.kind() == io::ErrorKind::WriteZero
        || error.raw_os_error() == Some(libc::ESRCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_says_what_the_code_in_the_process_calculates() {
        const S: i64 = 1_000_000_000;
        let offset = SkewParameters::of(Skew::Offset { ns: -11 }, 5 * S);
        assert_eq!((offset.ahead_ns(5 * S), offset.ahead_ns(9 * S)), (-11, -11));
        let fast = SkewParameters::of(
            Skew::Rate {
                millionths: 1_100_000,
            },
            5 * S,
        );
        assert_eq!(fast.ahead_ns(5 * S), 0);
        let ahead = fast.ahead_ns(15 * S);
        assert!((ahead - S).abs() < 10, "{ahead}");
        let slow = SkewParameters::of(
            Skew::Rate {
                millionths: 500_000,
            },
            0,
        );
        assert_eq!(slow.ahead_ns(10 * S), -5 * S);
        let strobe = Skew::Strobe {
            ns: 7,
            period_ns: 10,
        };
        let strobe = SkewParameters::of(strobe, 100);
        let seen = [100, 109, 110, 119, 120].map(|now| strobe.ahead_ns(now));
        assert_eq!(seen, [7, 7, 0, 0, 7]);
        assert_eq!(SkewParameters::default().ahead_ns(1_700_000_000 * S), 0);
    }
}
