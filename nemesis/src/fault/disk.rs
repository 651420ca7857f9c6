//! What happens to disks: power lost, requests that fail or lie, bytes that are not what they were.
//!
//! | text | what happens, and what heals it |
//! |---|---|
//! | `power-loss n1` | cut off, SIGKILL, what was not fsynced is lost; started again |
//! | `power-loss leader: some` | the same, but any of the unsynced writes may have survived |
//! | `power-loss all: torn` | the same, and a write may have survived in part, by sectors |
//! | `disk n1: read-error` | every read fails with EIO; reads again |
//! | `disk n1: write-error` | every write fails with EIO; writes again |
//! | `disk n1: fsync-error` | fsync fails with EIO, what it was to write is lost; syncs again |
//! | `disk n1: full` | what needs room fails with ENOSPC; there is room again |
//! | `disk n1: full after 64kb` | the same once its files have grown by so much |
//! | `disk n1: slow-fsync 20ms` | every fsync takes so much longer; at once again |
//! | `disk n1: lying-fsync` | fsync says that it did, and does nothing; syncs again |
//! | `damage n1: bit-flip 3` | SIGKILL, so many bits of its files flip, started again |
//! | `damage n1: truncate` | SIGKILL, the last bytes of one file are gone, started again |
//! | `damage n1: restore` | SIGKILL, the disk is as it was when faults began, started again |
//! | `damage n1: wipe` | SIGKILL, the disk is empty, started again |
//!
//! Damage stays. What heals is the node: one that ended because of what it found, as a careful
//! node does, gets the damage undone and is started again.

mod damage;
pub(crate) mod generators;
mod injection;
mod power;
pub(crate) mod probe;

use std::{fmt, time::Duration};

use super::{
    notation::{NotationError, number},
    parameters::FaultParameters,
    target::{Targets, targets},
};
pub use crate::disk::{Ailment, Damage, Keep};

/// Power lost, by some nodes at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PowerLoss {
    /// By whom.
    pub targets: Targets,
    /// What of the unsynced survives.
    pub keep: Keep,
}

/// Requests to a disk that do not go as they should.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskFault {
    /// On whose disk.
    pub targets: Targets,
    /// How.
    pub ailment: Ailment,
}

/// Bytes changed under a node's feet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamageFault {
    /// On whose disk.
    pub targets: Targets,
    /// Which.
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

const POWER_LOSS: &str = "power-loss n1 n2` or `power-loss leader: some` or `power-loss all: torn";

impl FaultParameters for PowerLoss {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (who, keep) = text.split_once(':').unwrap_or((text, "none"));
        let keep = match keep.trim() {
            "none" => Keep::Nothing,
            "some" => Keep::Some,
            "torn" => Keep::Torn,
            _ => return Err(NotationError::Form(POWER_LOSS)),
        };
        let targets = targets(who.trim(), POWER_LOSS)?;
        Ok(Self { targets, keep })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }
}

const DISK: &str = "disk n1: fsync-error` or `disk leader: slow-fsync 20ms` (read-error, \
                    write-error, fsync-error, full, slow-fsync, lying-fsync, lying-write, \
                    read-flip) or `disk all: full after 64kb";
const SLOW: &str = "disk n1: slow-fsync 20ms` (1ms to 2000ms) or `disk leader: slow-fsync 5ms";
const FULL: &str = "disk n1: full` or `disk n1: full after 64kb` (1kb to 4294967295kb) or \
                    `disk all: full after 1kb";

impl FaultParameters for DiskFault {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (who, how) = text.split_once(':').ok_or(NotationError::Form(DISK))?;
        let ailment = ailment(how).map_err(NotationError::Form)?;
        let targets = targets(who.trim(), DISK)?;
        Ok(Self { targets, ailment })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }

    fn hits_processes(&self) -> bool {
        self.ailment.is_noticed()
    }
}

/// A process that waits for an fsync cannot be killed before it ends: no longer than this.
const SLOW_MS_MAX: u64 = 2000;

/// The error is the form in which to write what this was meant to be.
fn ailment(text: &str) -> Result<Ailment, &'static str> {
    let words: Vec<&str> = text.split_whitespace().collect();
    Ok(match words.as_slice() {
        ["read-error"] => Ailment::ReadError,
        ["write-error"] => Ailment::WriteError,
        ["fsync-error"] => Ailment::FsyncError,
        ["lying-fsync"] => Ailment::LyingFsync,
        ["lying-write"] => Ailment::LyingWrite,
        ["read-flip"] => Ailment::ReadFlip,
        ["slow-fsync", late] => {
            let ms = number(late, "ms", 1..=SLOW_MS_MAX).ok_or(SLOW)?;
            Ailment::SlowFsync(Duration::from_millis(ms))
        }
        ["slow-fsync", ..] => return Err(SLOW),
        ["full"] => Ailment::Full,
        ["full", "after", kb] => Ailment::FullAfter(number(kb, "kb", 1..=u32::MAX).ok_or(FULL)?),
        ["full", ..] => return Err(FULL),
        _ => return Err(DISK),
    })
}

const DAMAGE: &str = "damage n1: bit-flip 3` or `damage n1: truncate` or `damage n1: restore` or \
                      `damage n1: wipe";
const BIT_FLIP: &str = "damage n1: bit-flip 3` (1 to 65535 bits) or `damage leader: bit-flip 1";

impl FaultParameters for DamageFault {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (who, how) = text.split_once(':').ok_or(NotationError::Form(DAMAGE))?;
        let words: Vec<&str> = how.split_whitespace().collect();
        let damage = match words.as_slice() {
            ["truncate"] => Damage::Truncate,
            ["restore"] => Damage::Restore,
            ["wipe"] => Damage::Wipe,
            ["bit-flip", bits @ ..] => {
                let bits = number(&bits.join(" "), "", 1..=u16::MAX);
                Damage::BitFlip(bits.ok_or(NotationError::Form(BIT_FLIP))?)
            }
            _ => return Err(NotationError::Form(DAMAGE)),
        };
        let targets = targets(who.trim(), DAMAGE)?;
        Ok(Self { targets, damage })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }
}
