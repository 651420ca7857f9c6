//! What proves that something became of processes.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::node::Node;

/// A node that a fault ended, and who serves in its place.
pub(crate) trait EndedProcess {
    fn node(&self) -> Node;

    fn successor(&self) -> Option<&Successor>;

    fn replace(&mut self, successor: Successor);
}

/// For types that have both, or a field that has them.
macro_rules! ended {
    ($($type:ty $(, $field:ident)?;)+) => {$(
        impl $crate::proof::EndedProcess for $type {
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

/// One node killed, with all its processes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Killed {
    /// Whose.
    pub node: Node,
    /// Its first process, which was reaped when nobody else was left.
    pub pid: u32,
    /// From the signal to the reaped process, in microseconds.
    pub gone_after_us: u64,
    /// Who serves in its place; absent until healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// The process that took over after a kill, and serves, itself or by whoever came of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    /// Its process id, in the sandbox.
    pub pid: u32,
    /// From its start until the node was seen to serve, in milliseconds.
    pub serving_after_ms: u64,
}

/// One process paused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paused {
    /// Whose.
    pub node: Node,
    /// The process.
    pub pid: u32,
    /// How many processes it was with whoever came of it.
    #[serde(default = "one")]
    pub processes: u32,
    /// How many threads they had, all of them in state `T`.
    pub threads: u32,
    /// From the signal until all of them were seen to stand still, in microseconds.
    pub stopped_after_us: u64,
}

/// What was told of a pause before the processes were counted.
fn one() -> u32 {
    1
}

/// One node told to end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped {
    /// Whose.
    pub node: Node,
    /// Its first process, which was reaped when nobody else was left.
    pub pid: u32,
    /// How that ended: `exit status: 0`, `signal: 15 (SIGTERM)`.
    pub status: String,
    /// Whether all of it ended in order: in time, and with nothing amiss in that status.
    pub in_order: bool,
    /// From the signal to the reaped process, in microseconds.
    pub gone_after_us: u64,
    /// Who serves in its place; absent until healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// One process killed as often as it came up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashLooped {
    /// Whose.
    pub node: Node,
    /// The processes that were reaped after SIGKILL; each after the first had been seen to serve.
    pub pids: Vec<u32>,
    /// Who serves at last; absent until healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// One process killed while it started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartKilled {
    /// Whose.
    pub node: Node,
    /// The process that was reaped.
    pub pid: u32,
    /// From its start, when its program was executed, to SIGKILL, in microseconds.
    pub killed_after_us: u64,
    /// Whether it was up: a socket of its machine listened, or it was seen to serve. Looked at
    /// while all its threads stood still.
    pub was_up: bool,
    /// Who serves in its place; absent until healed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

/// One node that ran a share of the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slowed {
    /// Whose.
    pub node: Node,
    /// The process.
    pub pid: u32,
    /// How often all threads of all its processes were seen in state `T`, and continued.
    pub stops: u64,
    /// How long it was stopped, in microseconds.
    pub stopped_us: u64,
    /// How long the fault was in force, in microseconds.
    pub lasted_us: u64,
    /// The processor time that they had meanwhile, in microseconds, as the kernel counts it.
    pub cpu_us: u64,
}

/// One node that got no more memory: none of its processes more than so much above what it had.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starved {
    /// Whose.
    pub node: Node,
    /// The process.
    pub pid: u32,
    /// How many bytes of data it had when the limit came, and the room for more.
    pub limit: u64,
    /// How many it had then.
    pub had: u64,
    /// The most it was seen to have since; of several processes, by the one that had the least
    /// room left.
    pub most: u64,
    /// How it ended, where it did for want of memory, by its own words; or what one of its
    /// processes said of that, whom another one replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// Who serves in its place, where it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<Successor>,
}

impl Starved {
    /// Whether it met its limit: it ended by it, or got more and then had all of it but what a
    /// thread's stack takes.
    pub fn met(&self) -> bool {
        const NEAR: u64 = 256 << 10;
        let has_all = self.most.saturating_add(NEAR) >= self.limit;
        self.ended.is_some() || (self.most > self.had && has_all)
    }
}

impl fmt::Display for Killed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} pid {} gone", self.node, self.pid)?;
        serving(f, self.successor.as_ref())
    }
}

impl fmt::Display for Paused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node, pid, threads, ..
        } = self;
        match self.processes {
            1 => write!(f, "{node} pid {pid} in state T ({threads} threads)"),
            processes => write!(
                f,
                "{node} pid {pid} in state T ({threads} threads of {processes} processes)"
            ),
        }
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node, pid, status, ..
        } = self;
        let order = if self.in_order { "" } else { " not in order:" };
        let after_ms = self.gone_after_us / 1000;
        write!(
            f,
            "{node} pid {pid} ended{order} after {after_ms} ms ({status})"
        )?;
        serving(f, self.successor.as_ref())
    }
}

impl fmt::Display for CrashLooped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} killed {} times", self.node, self.pids.len())?;
        serving(f, self.successor.as_ref())
    }
}

impl fmt::Display for StartKilled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, pid, .. } = self;
        let up = if self.was_up {
            "up by then"
        } else {
            "not up yet"
        };
        let after_us = self.killed_after_us;
        write!(
            f,
            "{node} pid {pid} gone {after_us} µs after its start, {up}"
        )?;
        serving(f, self.successor.as_ref())
    }
}

impl fmt::Display for Slowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |us: u64| us / 1000;
        write!(
            f,
            "{} pid {} stopped {} times, {} of {} ms; {} ms of processor time",
            self.node,
            self.pid,
            self.stops,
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
            "{} pid {} had {} KiB of data, at most {} of {}",
            self.node,
            self.pid,
            kib(self.had),
            kib(self.most),
            kib(self.limit)
        )?;
        if let Some(status) = &self.ended {
            write!(f, ", ended by it ({status})")?;
        }
        serving(f, self.successor.as_ref())
    }
}

fn serving(f: &mut fmt::Formatter<'_>, successor: Option<&Successor>) -> fmt::Result {
    match successor {
        Some(successor) => write!(f, ", pid {} serving", successor.pid),
        None => Ok(()),
    }
}
