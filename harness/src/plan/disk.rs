//! The disk settings of a plan: the backend, and the capacity.

use super::{Draft, Plan, PlanError};
use crate::config::span::Span;
use ordeal_nemesis::disk::{DEFAULT_CAPACITY, DiskBackendPreference, FileSystem, LoopDisks};
use ordeal_nemesis::internal::{ActionSpec, FaultKind, FaultSpec};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The value of `--disk`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, try_from = "String")]
pub(crate) enum DiskSetting {
    /// The backend for disk faults. It is used only if the plan has any, or to skew file times.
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
    pub(crate) fn lacks(self, fault: &FaultSpec) -> bool {
        matches!(self, DiskSetting::Real(_))
            && match &fault.action {
                _ if fault.watches_disk() => true,
                ActionSpec::Disk(fault) => !LoopDisks::supports(fault.ailment),
                ActionSpec::Damage(_) => true,
                _ => false,
            }
    }
}

impl Draft {
    pub(super) fn disk_setting(&self) -> Result<DiskSetting, PlanError> {
        let setting = self.disk.as_deref().map(str::parse).transpose();
        Ok(setting.map_err(PlanError::Invalid)?.unwrap_or_default())
    }

    /// Returns the warm-up. By default, a crash of the first start does not wait for one.
    pub(super) fn warm_up(&self) -> Span {
        let crashes_first_start = self.crash_first_start == Some(true);
        let default_s = if crashes_first_start { 0 } else { 1 };
        self.warm_up.unwrap_or(Span::from_secs(default_s))
    }
}

impl Plan {
    /// Returns true if the plan has a clock fault and permits the simulated disk, which is the only
    /// one whose file times follow a node's clock.
    pub(crate) fn wants_skewed_file_times(&self) -> bool {
        let permits_fuse = matches!(
            self.backends.disk,
            DiskSetting::Backend(DiskBackendPreference::Auto | DiskBackendPreference::Fuse)
        );
        permits_fuse && self.sets_clocks()
    }

    /// Returns true if the nodes get the simulated disk on a machine that has it.
    pub(crate) fn uses_fuse(&self) -> bool {
        let is_of_disks = |class| matches!(class, FaultKind::PowerLoss | FaultKind::Disk);
        self.wants_skewed_file_times() || self.classes().into_keys().any(is_of_disks)
    }

    /// Returns the capacity of each node's disk in bytes.
    pub(crate) fn disk_bytes(&self) -> u64 {
        let declared = self
            .cluster
            .system
            .as_ref()
            .and_then(|system| system.disk_capacity);
        let capacity = self.backends.disk_capacity.or(declared);
        capacity.map_or(DEFAULT_CAPACITY, |capacity| capacity.0)
    }

    /// Describes the planned faults that the requested file system cannot inject, if there are any.
    fn unsupported_disk_faults(&self) -> Option<String> {
        let all = self.possible_faults();
        let faults = all
            .faults
            .iter()
            .filter(|planned| self.backends.disk.lacks(&planned.fault));
        let faults = faults.map(|planned| format!("fault {} ({})", planned.id, planned.fault));
        let faults = faults.take(if self.faults.policy().lists_each_fault {
            usize::MAX
        } else {
            1
        });
        faults.reduce(|all, next| format!("{all}, {next}"))
    }

    /// Returns the plan if its disk backend can inject all of its faults.
    pub(super) fn check_disk(self) -> Result<Self, PlanError> {
        match self.unsupported_disk_faults() {
            None => Ok(self),
            Some(faults) => Err(PlanError::Invalid(format!(
                "a real file system cannot inject {faults}; remove them, or use `--disk fuse`"
            ))),
        }
    }

    /// Switches the plan to `disk`, and removes the faults that it cannot inject. Returns a
    /// description of those, if there are any.
    ///
    /// # Errors
    /// If a scenario has such a fault, because its later steps may depend on it.
    pub(crate) fn move_to(
        mut self,
        disk: DiskSetting,
    ) -> Result<(Self, Option<String>), PlanError> {
        self.backends.disk = disk;
        let omitted = self.unsupported_disk_faults();
        self.faults
            .retain_scheduled(|planned| !disk.lacks(&planned.fault));
        let model = self.model();
        self.retain_rounds(|_, round| !round.faults(&model).any(|fault| disk.lacks(&fault)))?;
        Ok((self.check_disk()?, omitted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    #[test]
    fn unsupported_faults_are_omitted_unless_requested() {
        assert!(plan("disk = 'xfs'\nnemesis = 'wipe'").is_err());
        let generated = plan("disk = 'xfs'\nnemesis = 'flip-flop'\ntime = '10m'").unwrap();
        assert!(generated.to_toml().contains("disk = \"xfs\""));
        let (moved, omitted) = plan("").unwrap().move_to(generated.backends.disk).unwrap();
        let faults = moved.possible_faults().into_owned().faults;
        assert!(
            omitted.is_some()
                && !faults
                    .iter()
                    .any(|planned| generated.backends.disk.lacks(&planned.fault))
        );
        let listed = "fault = [{ id = 1, at_ms = 1, for_ms = 9, fault = 'damage n1: wipe' }, \
                      { id = 2, at_ms = 9000, for_ms = 9, fault = 'kill n2' }]";
        let (moved, omitted) = plan(listed)
            .unwrap()
            .move_to(generated.backends.disk)
            .unwrap();
        assert_eq!(moved.faults.scheduled().len(), 1);
        insta::assert_snapshot!(omitted.unwrap());
    }

    #[test]
    fn first_start_is_crashed_only_on_request() {
        for time in ["2s", "30s"] {
            let text = format!("crash_first_start = true\ntime = '{time}'");
            assert_eq!(
                plan(&text).unwrap().faults.episodes()[0].theme,
                "first-start"
            );
            let plan = plan(&format!("{text}\nnemesis = 'swarm'")).unwrap();
            let first = &plan.faults.scheduled()[0];
            assert_eq!(first.fault, "power-loss all".parse().unwrap());
            assert_eq!((first.at_ms, plan.phases.warm_up.as_millis()), (0, 0));
            assert_eq!(plan.faults.scheduled().len() > 1, time == "30s");
        }
    }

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
