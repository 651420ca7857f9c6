//! The disk settings of a plan: the backend, and the capacity.

use super::Plan;
use ordeal_nemesis::disk::{DEFAULT_CAPACITY, DiskBackendPreference, FileSystem, LoopDisks};
use ordeal_nemesis::{Fault, PlannedFault};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The value of `--disk`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, try_from = "String")]
pub(crate) enum DiskSetting {
    /// The backend for disk faults. It is used only if the plan has any.
    Backend(DiskBackendPreference),
    /// A real file system for each node.
    Real(FileSystem),
}

impl Default for DiskSetting {
    fn default() -> Self {
        DiskSetting::Backend(DiskBackendPreference::Auto)
    }
}

impl FromStr for DiskSetting {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let real = FileSystem::ALL.into_iter().find(|real| real.name() == text);
        let backend = || text.parse().ok().map(DiskSetting::Backend);
        real.map(DiskSetting::Real).or_else(backend).ok_or_else(|| {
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

impl DiskSetting {
    /// Returns true if `fault` needs the simulated disk although a real file system is requested.
    pub(crate) fn lacks(self, fault: &Fault) -> bool {
        matches!(self, DiskSetting::Real(_))
            && match fault {
                Fault::Disk(fault) => !LoopDisks::supports(fault.ailment),
                Fault::Damage(_) => true,
                _ => false,
            }
    }
}

impl Plan {
    /// Returns the capacity of each node's disk in bytes.
    pub(crate) fn disk_bytes(&self) -> u64 {
        let declared = self.system.as_ref().and_then(|system| system.disk_capacity);
        let capacity = self.disk_capacity.or(declared);
        capacity.map_or(DEFAULT_CAPACITY, |capacity| capacity.0)
    }

    /// Returns the planned faults that the requested file system cannot inject.
    pub(crate) fn faults_without_disk(&self) -> Vec<PlannedFault> {
        let mut faults = self.faults().into_owned().faults;
        faults.retain(|planned| self.disk.lacks(&planned.fault));
        faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
