//! Fault outcomes and their evidence. A fault counts only if evidence confirms that it took effect.

mod admin;
mod clock;
pub(crate) mod confirmation;
mod disk;
mod packets;
mod partition;
mod process;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::{
    admin::{LogIndexes, Members},
    clock::SkewedClock,
    disk::{Damaged, DamagedNode, DiskHits, Lost, PowerLost},
    packets::{PacketCounts, Shaped},
    partition::Dropped,
    process::{CrashLooped, Killed, Paused, Slowed, StartKilled, Starved, Stopped, Successor},
};
pub(crate) use self::{
    confirmation::{Cause, Confirmation},
    process::StoppedProcess,
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{ClockSeen, DiskMet, Effect, Fates, LogKept, Proof};
use crate::crash_point::CrashPoint;

/// The outcome of a fault. Only [`FaultEffect::Installed`] counts toward coverage.
#[must_use = "an unconfirmed fault must not be counted as injected"]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "status", content = "detail", rename_all = "kebab-case")]
pub enum FaultEffect {
    /// The fault took effect.
    Installed(Confirmation),
    /// The fault was not attempted.
    Skipped(String),
    /// The fault affected nothing.
    NoEffect(String),
    /// The fault may or may not have taken effect.
    Indeterminate(String),
}

impl FaultEffect {
    /// Returns true if the fault is confirmed to have taken effect.
    pub fn is_installed(&self) -> bool {
        matches!(self, Self::Installed(_))
    }

    /// Returns the crash point, the moment before or after a disk operation, at which the fault is
    /// confirmed to have happened, if any.
    pub fn point(&self) -> Option<&CrashPoint> {
        match self {
            Self::Installed(Confirmation::CrashPoint { point, .. }) => Some(point),
            _ => None,
        }
    }

    /// Returns true if the fault is confirmed to have happened at `seen`, a crash point that the
    /// run discovered. The fault's own pattern may be wider, so this compares by the actual paths.
    pub fn reached(&self, seen: &CrashPoint) -> bool {
        let Self::Installed(Confirmation::CrashPoint { point, paths, .. }) = self else {
            return false;
        };
        let mut paths = paths.iter();
        paths.any(|(_, path)| CrashPoint::of(point.operation, path, point.is_after) == *seen)
    }

    /// Returns the backend's measurement that confirmed the fault, without the record of its
    /// trigger. Returns `None` if the fault is unconfirmed or has another kind of evidence.
    pub fn proof(&self) -> Option<&Confirmation> {
        match self {
            Self::Installed(confirmation) => confirmation.proof(),
            _ => None,
        }
    }
}

impl fmt::Display for FaultEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Installed(confirmation) => write!(f, "installed: {confirmation}"),
            Self::Skipped(reason) => write!(f, "skipped: {reason}"),
            Self::NoEffect(reason) => write!(f, "no effect: {reason}"),
            Self::Indeterminate(reason) => write!(f, "indeterminate: {reason}"),
        }
    }
}
