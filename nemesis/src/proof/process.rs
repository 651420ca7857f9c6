//! Evidence of process faults.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{node::Node, text::counted};

/// Evidence about a node that a fault stopped, with the process that replaced it.
pub(crate) trait StoppedProcess {
    fn node(&self) -> Node;

    /// Returns the process that replaced the stopped one, once it serves.
    fn successor(&self) -> Option<&Successor>;

    /// Records the process that replaced the stopped one.
    fn replace(&mut self, successor: Successor);
}

/// Implements [`StoppedProcess`] for types that have `node` and `successor` fields, either directly
/// (`Killed;`) or in the field after the comma (`PowerLost, killed;`).
macro_rules! ended {
    ($($type:ty $(, $field:ident)?;)+) => {$(
        impl $crate::proof::StoppedProcess for $type {
            fn node(&self) -> Node {
                self$(.$field)?.node
            }

            fn successor(&self) -> Option<&Successor> {
                self$(.$field)?.successor.as_ref()
            }

            fn replace(&mut self, successor: Successor) {
                self$(.$field)?.successor = Some(successor);
            }
        }
    )+};
}

pub(crate) use ended;

ended! {
    Killed;
    Stopped;
    CrashLooped;
    StartKilled;
    Starved;
}

/// Evidence that all processes of one node were killed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Killed {
    /// The killed node.
    pub node: Node,
    /// The node's main process, which is reaped after all its descendants have exited.
    pub pid: u32,
    /// The time from the signal until the process was reaped, in microseconds.
    pub gone_after_us: u64,
    /// The replacement process, or `None` until the fault is healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// The process that replaced a stopped one. Either it or one of its descendants serves requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    /// The process id inside the sandbox.
    pub pid: u32,
    /// The time from its start until the node was observed to serve, in milliseconds.
    pub serving_after_ms: u64,
}

/// Evidence that one node was paused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paused {
    /// The paused node.
    pub node: Node,
    /// The node's main process.
    pub pid: u32,
    /// The number of paused processes, including descendants.
    #[serde(default = "default_process_count")]
    pub processes: u32,
    /// The total number of threads, all of which were in state `T` (stopped).
    pub threads: u32,
    /// The time from the signal until all threads were observed to be stopped, in microseconds.
    pub stopped_after_us: u64,
}

/// Returns the process count to assume for older records that lack the field.
fn default_process_count() -> u32 {
    1
}

/// Evidence that one node exited after SIGTERM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped {
    /// The stopped node.
    pub node: Node,
    /// The node's main process, which is reaped after all its descendants have exited.
    pub pid: u32,
    /// The exit status, such as `exit status: 0` or `signal: 15 (SIGTERM)`.
    pub status: String,
    /// Whether the shutdown was graceful: all processes exited in time and the status shows no
    /// error.
    pub in_order: bool,
    /// The time from the signal until the process was reaped, in microseconds.
    pub gone_after_us: u64,
    /// The replacement process, or `None` until the fault is healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// Evidence that one node was killed repeatedly.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashLooped {
    /// The killed node.
    pub node: Node,
    /// The processes that were reaped after SIGKILL. Each after the first was observed to serve
    /// before it was killed.
    pub pids: Vec<u32>,
    /// The final replacement process, or `None` until the fault is healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// Evidence of an attempt to kill one node during its startup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartKilled {
    /// The killed node.
    pub node: Node,
    /// The process that was killed and reaped.
    pub pid: u32,
    /// The time from the process's `exec` to the kill, in microseconds.
    pub killed_after_us: u64,
    /// Whether startup had already finished: the node had a listening socket or was observed to
    /// serve. This is checked while all its threads are stopped.
    pub was_up: bool,
    /// The replacement process, or `None` until the fault is healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// Evidence that one node's CPU time was throttled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slowed {
    /// The throttled node.
    pub node: Node,
    /// The node's main process.
    pub pid: u32,
    /// The number of times that all its threads were observed in state `T` (stopped) and then
    /// resumed.
    pub stops: u64,
    /// The total time for which the node was stopped, in microseconds.
    pub stopped_us: u64,
    /// The time for which the fault was active, in microseconds.
    pub lasted_us: u64,
    /// The CPU time that the node used during the fault according to the kernel, in microseconds.
    pub cpu_us: u64,
}

/// The memory usage of a node under a limit. Each of its processes is limited to its own usage plus
/// the same headroom.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starved {
    /// The limited node.
    pub node: Node,
    /// The node's main process.
    pub pid: u32,
    /// The data size limit in bytes: the initial usage plus the headroom.
    pub limit: u64,
    /// The data size in bytes when the limit was applied.
    pub had: u64,
    /// The peak data size in bytes under the limit. If the node has several processes, this is
    /// taken from the one with the least headroom left.
    pub most: u64,
    /// The exit status, if the node exited and reported a lack of memory. If only a child process
    /// failed and was replaced, this is that process's error message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// The replacement process, if the node exited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

impl Starved {
    /// Returns true if the node reached its limit: it exited for lack of memory, or its usage grew
    /// to within 256 KiB (about one thread stack) of the limit.
    pub fn reached_limit(&self) -> bool {
        const NEAR: u64 = 256 << 10;
        let is_near_limit = self.most.saturating_add(NEAR) >= self.limit;
        self.ran_out() || (self.has_grown_under_limit() && is_near_limit)
    }

    /// Returns true if the process exited, reported an error or hung for lack of memory.
    pub(crate) fn ran_out(&self) -> bool {
        self.ended.is_some()
    }

    /// Returns true if the process has used more memory than when the limit was applied.
    pub(crate) fn has_grown_under_limit(&self) -> bool {
        self.most > self.had
    }

    /// Returns the number of bytes that the process could still allocate when it was limited.
    pub(crate) fn headroom(&self) -> u64 {
        self.limit.saturating_sub(self.had)
    }
}

impl fmt::Display for Killed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} killed", process(self.node, self.pid))?;
        write_successor(f, self.successor.as_ref())
    }
}

impl fmt::Display for Paused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let process = process(self.node, self.pid);
        let threads = self.threads;
        match self.processes {
            _ if threads == 0 => write!(f, "{process} paused"),
            1 => write!(f, "{process} paused ({})", counted(threads, "thread")),
            processes => write!(
                f,
                "{process} paused ({threads} threads in {processes} processes)"
            ),
        }
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node, pid, status, ..
        } = self;
        let manner = if self.in_order { "" } else { " uncleanly" };
        let after_ms = self.gone_after_us / 1000;
        write!(
            f,
            "{node} pid {pid} exited{manner} after {after_ms} ms ({status})"
        )?;
        write_successor(f, self.successor.as_ref())
    }
}

impl fmt::Display for CrashLooped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} killed {}",
            self.node,
            counted(self.pids.len(), "time")
        )?;
        write_successor(f, self.successor.as_ref())
    }
}

impl fmt::Display for StartKilled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, pid, .. } = self;
        let phase = if self.was_up {
            "already running"
        } else {
            "still starting"
        };
        let after_us = self.killed_after_us;
        write!(
            f,
            "{node} pid {pid} killed {after_us} µs after exec, {phase}"
        )?;
        write_successor(f, self.successor.as_ref())
    }
}

impl fmt::Display for Slowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |us: u64| us / 1000;
        write!(
            f,
            "{} pid {} stopped {} for {} of {} ms, used {} ms of CPU time",
            self.node,
            self.pid,
            counted(self.stops, "time"),
            ms(self.stopped_us),
            ms(self.lasted_us),
            ms(self.cpu_us)
        )
    }
}

impl fmt::Display for Starved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kib = |bytes: u64| bytes >> 10;
        write!(
            f,
            "{} pid {} used {} KiB, peak {} KiB, limit {} KiB",
            self.node,
            self.pid,
            kib(self.had),
            kib(self.most),
            kib(self.limit)
        )?;
        if let Some(status) = &self.ended {
            write!(f, ", ran out of memory ({status})")?;
        }
        write_successor(f, self.successor.as_ref())
    }
}

/// Names the main process of `node`. A backend that does not know its id reports 0.
fn process(node: Node, pid: u32) -> String {
    match pid {
        0 => node.to_string(),
        _ => format!("{node} pid {pid}"),
    }
}

fn write_successor(f: &mut fmt::Formatter<'_>, successor: Option<&Successor>) -> fmt::Result {
    match successor {
        Some(Successor { pid: 0, .. }) => f.write_str(", restarted"),
        Some(successor) => write!(f, ", restarted as pid {}", successor.pid),
        None => Ok(()),
    }
}
