//! The notation of faults that a target defines in its `target.toml`: custom faults, which run its
//! own commands, and version changes, which switch between an older and a newer start command.
//!
//! | notation | effect | healing |
//! |---|---|---|
//! | `custom vacuum n1` | runs the `inject` command of `vacuum` | runs its `heal` command |
//! | `custom crash n1: may-stop` | as above; the node may exit | also restarts the node |
//! | `upgrade n1 n2`, `upgrade all` | restarts one node at a time with the newer command | |
//! | `downgrade n1` | restarts one node at a time with the older command | |

pub(crate) mod custom;
pub(crate) mod version;

use std::fmt;

use super::{
    notation::NotationError,
    parameters::FaultParameters,
    target::{Targets, targets},
};

/// A fault that consists of the target's own commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CustomFault {
    /// The name under which the target declares the fault.
    pub name: String,
    /// The nodes for which its commands run.
    pub targets: Targets,
    /// Whether the nodes may exit or stop serving.
    pub may_stop: bool,
}

/// A fault that restarts nodes with the newer or the older version of their program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionChange {
    /// The nodes to restart.
    pub targets: Targets,
    /// True for an upgrade, and false for a downgrade.
    pub is_upgrade: bool,
}

impl fmt::Display for CustomFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.may_stop { ": may-stop" } else { "" };
        write!(f, "custom {} {}{suffix}", self.name, self.targets)
    }
}

impl FaultParameters for CustomFault {
    fn read(_: &str, rest: &str) -> Result<Self, NotationError> {
        const FORM: &str = "custom NAME n1` or `custom NAME leader";
        let (name, rest) = rest.split_once(' ').ok_or(NotationError::Form(FORM))?;
        let without_suffix = rest.strip_suffix(": may-stop");
        Ok(Self {
            name: name.to_owned(),
            targets: targets(without_suffix.unwrap_or(rest).trim(), FORM)?,
            may_stop: without_suffix.is_some(),
        })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }

    fn hits_processes(&self) -> bool {
        self.may_stop
    }
}

impl fmt::Display for VersionChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keyword = if self.is_upgrade {
            "upgrade"
        } else {
            "downgrade"
        };
        write!(f, "{keyword} {}", self.targets)
    }
}

impl FaultParameters for VersionChange {
    fn read(word: &str, rest: &str) -> Result<Self, NotationError> {
        Ok(Self {
            targets: targets(rest, "upgrade n1 n2` or `downgrade all")?,
            is_upgrade: word == "upgrade",
        })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }
}
