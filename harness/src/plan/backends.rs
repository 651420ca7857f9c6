//! The section of a plan that selects the sandbox, the network and the disks.

use crate::config::capacity::Capacity;
use ordeal_nemesis::disk::{Directories, DiskBackendPreference, FileSystem, LoopDisks};
use ordeal_nemesis::internal::{ActionSpec, FaultSpec};
use ordeal_nemesis::network::{BackendPreference, TcpBackoff};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The requested sandbox, network and disks.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BackendSettings {
    /// The kind of sandbox. A run that does without namespaces records that here.
    pub(crate) sandbox: SandboxSetting,
    /// The requested network backend.
    pub(crate) network: BackendPreference,
    /// The limit on TCP's retransmission backoff.
    pub(crate) tcp_backoff: TcpBackoff,
    /// The requested disk fault backend.
    pub(crate) disk: DiskSetting,
    /// Whether the nodes get the simulated disk even if no fault needs it. It is not stored.
    pub(crate) prefers_fuse: bool,
    /// The capacity of each disk, if it differs from the target's or the default.
    pub(crate) disk_capacity: Option<Capacity>,
    /// The rule for when directory entries become durable on simulated disks.
    pub(crate) directories: Directories,
    /// The reason why this machine cannot block a node while it reports a protocol event, as some
    /// faults require. It is set once a probe has failed, and is not stored.
    pub(super) event_obstacle: Option<String>,
}

/// The fault backends that a machine provides for a plan, each with the reason for the choice.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BackendChoices {
    #[serde(rename = "network_used")]
    pub(crate) network: Option<String>,
    /// `None` if the plan needs no disk backend.
    #[serde(rename = "disk_used")]
    pub(crate) disk: Option<String>,
}

/// The way in which the nodes are separated from each other and from the machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SandboxSetting {
    // Namespaces, unless the machine forbids them.
    #[default]
    Auto,
    Namespaces,
    Unprivileged,
}

/// The value of `--disk`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, try_from = "String")]
pub(crate) enum DiskSetting {
    /// The backend for disk faults. It is used only if the plan has disk faults, or has clock
    /// faults, which must also shift the timestamps of files.
    Backend(DiskBackendPreference),
    /// A real file system for each node.
    Real(FileSystem),
}

impl DiskSetting {
    /// Returns true if the nodes may get the simulated disk.
    pub(super) fn permits_fuse(self) -> bool {
        use DiskBackendPreference::{Auto, Fuse};
        matches!(self, DiskSetting::Backend(Auto | Fuse))
    }

    /// Returns true if this is a real file system, and `fault` needs the simulated disk.
    pub(crate) fn lacks(self, fault: &FaultSpec) -> bool {
        if !matches!(self, DiskSetting::Real(_)) {
            return false;
        }
        match &fault.action {
            _ if fault.watches_disk() => true,
            ActionSpec::Disk(fault) => !LoopDisks::supports(fault.ailment),
            ActionSpec::Damage(_) => true,
            _ => false,
        }
    }
}

impl Default for DiskSetting {
    fn default() -> Self {
        DiskSetting::Backend(DiskBackendPreference::Auto)
    }
}

impl FromStr for DiskSetting {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(real) = FileSystem::ALL.into_iter().find(|real| real.name() == text) {
            return Ok(DiskSetting::Real(real));
        }
        text.parse().map(DiskSetting::Backend).map_err(|_| {
            format!("unknown disk backend `{text}`; expected auto, fuse, seccomp, ext4 or xfs")
        })
    }
}

impl TryFrom<String> for DiskSetting {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    #[test]
    fn real_file_systems_lack_only_simulated_faults() {
        let ext4: DiskSetting = "ext4".parse().unwrap();
        for (fault, lacks) in [
            ("power-loss n1: torn", false),
            ("disk n1: fsync-error", false),
            ("disk n1: lying-fsync", true),
            ("damage n1: wipe", true),
        ] {
            assert_eq!(ext4.lacks(&fault.parse().unwrap()), lacks, "{fault}");
            assert!(!DiskSetting::default().lacks(&fault.parse().unwrap()));
        }
    }

    #[test]
    fn clock_faults_want_the_simulated_disk_unless_another_is_chosen() {
        for (disk, fault, expected) in [
            ("auto", "clock n1: +5s", true),
            ("fuse", "clock n1: +5s", true),
            ("seccomp", "clock n1: +5s", false),
            ("ext4", "clock n1: +5s", false),
            ("fuse", "kill n1", false),
        ] {
            let faults = format!("[{{ id = 1, at_ms = 1, for_ms = 9, fault = '{fault}' }}]");
            let plan = plan(&format!("disk = '{disk}'; fault = {faults}")).unwrap();
            assert_eq!(plan.wants_skewed_file_times(), expected, "{disk}, {fault}");
        }
    }
}
