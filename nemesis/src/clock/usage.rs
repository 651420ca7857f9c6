//! Records how a node used the wall clock while a fault *skewed* it (made it deviate from real
//! time).
//!
//! Some kernel interfaces are *untranslated*: they keep using the real time. A node that uses one
//! sees two clocks that disagree, which a real clock error would not cause, so a failure that
//! follows may not be the node's bug.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::node::Node;

/// An interface to the kernel's wall clock that does not follow a skew.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TimeInterface {
    /// A timerfd with a wall-clock deadline.
    Timerfd,
    /// A POSIX timer with a wall-clock deadline.
    PosixTimer,
    /// A POSIX message queue call with a deadline.
    MessageQueue,
    /// A priority-inheritance futex with a wall-clock deadline.
    PriorityFutex,
    /// A `futex_waitv` or `futex_wait` call with a wall-clock deadline.
    Futex2,
    /// The receive times of packets.
    PacketTimestamps,
    /// An io_uring, whose timeouts cannot be seen.
    IoUring,
    /// A wait that began before the skew, and could not be interrupted.
    WaitInProgress,
    /// Any system call of a node for which no seccomp listener could be installed.
    Unobserved,
}

impl TimeInterface {
    /// Returns true if its use proves that the node depended on the kernel's wall clock.
    pub fn is_certain(self) -> bool {
        !matches!(self, Self::IoUring | Self::Unobserved)
    }
}

impl fmt::Display for TimeInterface {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Timerfd => "timerfd_settime",
            Self::PosixTimer => "timer_settime",
            Self::MessageQueue => "mq_timedsend or mq_timedreceive",
            Self::PriorityFutex => "a priority-inheritance futex",
            Self::Futex2 => "futex_waitv or futex_wait",
            Self::PacketTimestamps => "SO_TIMESTAMP",
            Self::IoUring => "io_uring",
            Self::WaitInProgress => "a wait that ptrace could not interrupt",
            Self::Unobserved => "system calls without a seccomp listener",
        })
    }
}

/// The use of an interface that does not follow a skew, while one was active.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UntranslatedUse {
    /// The node.
    pub node: Node,
    /// The pid of its root process at the time.
    pub pid: u32,
    /// The interface.
    pub interface: TimeInterface,
}

/// The observations during one clock fault that can explain a later crash or stall.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockUsage {
    /// The interfaces through which nodes did not see the skew.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untranslated: Vec<UntranslatedUse>,
    /// The node and root pid of each process tree that waited for a wall-clock deadline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiters: Vec<(Node, u32)>,
}

impl ClockUsage {
    /// Returns true if nothing was observed.
    pub fn is_empty(&self) -> bool {
        self.untranslated.is_empty() && self.waiters.is_empty()
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.untranslated.extend(other.untranslated);
        self.waiters.extend(other.waiters);
    }
}
