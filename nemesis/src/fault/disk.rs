//! Disk faults: power loss, failing or misleading I/O, and damaged data.
//!
//! | notation | effect |
//! |---|---|
//! | `power-loss n1` | the node is isolated and killed, and loses its unsynced writes |
//! | `power-loss leader: some` | as above, but any of the unsynced writes may survive |
//! | `power-loss all: torn` | as above, and individual sectors of a write may survive |
//! | `disk n1: read-error` | every read fails with EIO |
//! | `disk n1: write-error` | every write fails with EIO |
//! | `disk n1: fsync-error` | fsync fails with EIO, and the data it should flush is lost |
//! | `disk n1: full` | requests that need space fail with ENOSPC |
//! | `disk n1: full after 64kb` | as above, once the files have grown by 64 KiB |
//! | `disk n1: slow-fsync 20ms` | every fsync takes 20 ms longer |
//! | `disk n1: lying-fsync` | fsync reports success without flushing |
//! | `damage n1: bit-flip 3` | three bits in the node's files are flipped |
//! | `damage n1: truncate` | one file loses its last bytes |
//! | `damage n1: restore` | the disk is rolled back to its state before the first fault |
//! | `damage n1: wipe` | the disk is emptied |
//!
//! Healing restarts the node after a power loss, and restores normal I/O after a `disk` fault.
//!
//! A `damage` fault kills the node, changes its files and restarts it. The damage is permanent
//! unless the node refuses to run on the damaged disk, as a node that detects corruption should.
//! Healing then undoes the damage and restarts the node.

pub(crate) mod damage;
pub(crate) mod generators;
pub(crate) mod injection;
pub(crate) mod power;
pub(crate) mod probe;

use std::{fmt, time::Duration};

use super::{
    notation::{NotationError, milliseconds, number},
    parameters::FaultParameters,
    target::{Targets, targets},
};
pub use crate::compat::Ailment;
pub use crate::disk::{Damage, DiskFaultKind, Keep};

/// A fault that cuts the power of one or more nodes at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PowerLoss {
    /// The nodes that lose power.
    pub targets: Targets,
    /// Which unsynced writes survive.
    pub keep: Keep,
}

/// A fault that makes disk requests fail, stall or falsely report success.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskFault {
    /// The nodes whose disks are affected.
    pub targets: Targets,
    /// The kind of disk fault.
    pub ailment: DiskFaultKind,
}

/// A fault that alters a node's stored data while the node is down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamageFault {
    /// The nodes whose disks are damaged.
    pub targets: Targets,
    /// The kind of damage.
    pub damage: Damage,
}

impl fmt::Display for PowerLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "power-loss {}", self.targets)?;
        match self.keep {
            Keep::Nothing => Ok(()),
            Keep::Some => f.write_str(": some"),
            Keep::Torn => f.write_str(": torn"),
        }
    }
}

impl fmt::Display for DiskFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "disk {}: {}", self.targets, self.ailment)
    }
}

impl fmt::Display for DamageFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "damage {}: {}", self.targets, self.damage)
    }
}

// The `_FORM` constants are usage examples for parse errors. The message adds the first and the
// last backtick.
const POWER_LOSS_FORM: &str =
    "power-loss n1 n2` or `power-loss leader: some` or `power-loss all: torn";

impl FaultParameters for PowerLoss {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (nodes, keep) = text.split_once(':').unwrap_or((text, "none"));
        let keep = match keep.trim() {
            "none" => Keep::Nothing,
            "some" => Keep::Some,
            "torn" => Keep::Torn,
            _ => return Err(NotationError::Form(POWER_LOSS_FORM)),
        };
        let targets = targets(nodes.trim(), POWER_LOSS_FORM)?;
        Ok(Self { targets, keep })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }
}

const DISK_FORM: &str = "disk n1: fsync-error` or `disk leader: slow-fsync 20ms` (read-error, \
                         write-error, fsync-error, full, slow-fsync, lying-fsync, lying-write, \
                         read-flip) or `disk all: full after 64kb";
const SLOW_FORM: &str = "disk n1: slow-fsync 20ms` (1ms to 2000ms) or `disk leader: slow-fsync 5ms";
const FULL_FORM: &str = "disk n1: full` or `disk n1: full after 64kb` (1kb to 4294967295kb) or \
                         `disk all: full after 1kb";

impl FaultParameters for DiskFault {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (nodes, argument) = text.split_once(':').ok_or(NotationError::Form(DISK_FORM))?;
        let ailment = parse_kind(argument).map_err(NotationError::Form)?;
        let targets = targets(nodes.trim(), DISK_FORM)?;
        Ok(Self { targets, ailment })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }

    fn hits_processes(&self) -> bool {
        // A node that notices a disk error may exit, so such a fault can stop its process.
        self.ailment.is_detectable()
    }
}

/// The longest fsync delay. A process that is blocked in fsync cannot be killed until it returns.
const SLOW_MS_MAX: u64 = 2000;

/// Parses the kind of a disk fault. On failure, returns the usage examples to show.
fn parse_kind(text: &str) -> Result<DiskFaultKind, &'static str> {
    let words: Vec<&str> = text.split_whitespace().collect();
    Ok(match words.as_slice() {
        ["read-error"] => DiskFaultKind::ReadError,
        ["write-error"] => DiskFaultKind::WriteError,
        ["fsync-error"] => DiskFaultKind::FsyncError,
        ["lying-fsync"] => DiskFaultKind::LyingFsync,
        ["lying-write"] => DiskFaultKind::LyingWrite,
        ["read-flip"] => DiskFaultKind::ReadFlip,
        ["slow-fsync", delay @ ..] => {
            let ms = milliseconds(&delay.join(" "), 1..=SLOW_MS_MAX).ok_or(SLOW_FORM)?;
            DiskFaultKind::SlowFsync(Duration::from_millis(ms))
        }
        ["full"] => DiskFaultKind::Full,
        ["full", "after", kb] => {
            DiskFaultKind::FullAfter(number(kb, "kb", 1..=u32::MAX).ok_or(FULL_FORM)?)
        }
        ["full", ..] => return Err(FULL_FORM),
        _ => return Err(DISK_FORM),
    })
}

const DAMAGE_FORM: &str = "damage n1: bit-flip 3` or `damage n1: truncate` or \
                           `damage n1: restore` or `damage n1: wipe";
const BIT_FLIP_FORM: &str =
    "damage n1: bit-flip 3` (1 to 65535 bits) or `damage leader: bit-flip 1";

impl FaultParameters for DamageFault {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (nodes, argument) = text
            .split_once(':')
            .ok_or(NotationError::Form(DAMAGE_FORM))?;
        let words: Vec<&str> = argument.split_whitespace().collect();
        let damage = match words.as_slice() {
            ["truncate"] => Damage::Truncate,
            ["restore"] => Damage::Restore,
            ["wipe"] => Damage::Wipe,
            ["bit-flip", bits @ ..] => {
                let bits = number(&bits.join(" "), "", 1..=u16::MAX);
                Damage::BitFlip(bits.ok_or(NotationError::Form(BIT_FLIP_FORM))?)
            }
            _ => return Err(NotationError::Form(DAMAGE_FORM)),
        };
        let targets = targets(nodes.trim(), DAMAGE_FORM)?;
        Ok(Self { targets, damage })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }
}
