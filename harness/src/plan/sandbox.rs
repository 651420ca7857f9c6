//! The plan key `sandbox`, and the limits of a run without namespaces.

use super::{DiskSetting, Plan, PlanError};
use ordeal_nemesis::disk::DiskBackendPreference;
use ordeal_nemesis::internal::{FaultSpec, needs_namespaces};
use ordeal_nemesis::network::BackendPreference;
use serde::{Deserialize, Serialize};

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

impl Plan {
    /// Returns the reason why `fault` is impossible where the cluster runs, if it is.
    pub(super) fn site_obstacle(&self, fault: &FaultSpec) -> Option<String> {
        match self.backends.sandbox {
            SandboxSetting::Unprivileged => needs_namespaces(fault),
            _ if fault.holds_event() && self.external().is_none() => {
                self.injection.event_obstacle.clone()
            }
            _ => self.external_obstacle(fault),
        }
    }

    /// Returns the reason why a setting or the target needs namespaces, if one does.
    fn need_for_namespaces(&self) -> Option<String> {
        use DiskBackendPreference::{Auto, Seccomp};
        let roles = self.declared_roles();
        let target = &self.cluster.target;
        if self.backends.network != BackendPreference::Auto {
            Some(format!(
                "--network {} needs namespaces",
                self.backends.network
            ))
        } else if !matches!(self.backends.disk, DiskSetting::Backend(Auto | Seccomp)) {
            Some("this --disk needs namespaces; only seccomp does not".to_owned())
        } else if self.phases.crash_first_start {
            Some("--crash-first-start needs namespaces and FUSE".to_owned())
        } else if roles.iter().any(|role| role.image.is_some()) {
            Some(format!("the images of target {target} need namespaces"))
        } else if self.capabilities().needs_host_names {
            Some(format!(
                "target {target} gives each node its own host name and /tmp, which needs \
                 namespaces; if it can do without them, set `own_host = false`"
            ))
        } else {
            None
        }
    }

    /// Returns the plan if it may use namespaces, or needs none.
    pub(super) fn check_sandbox(self) -> Result<Self, PlanError> {
        self.check_without_namespaces().map(|()| self)
    }

    /// Fails if the plan runs unprivileged, but a setting, the target or a fault needs namespaces.
    pub(super) fn check_without_namespaces(&self) -> Result<(), PlanError> {
        if self.backends.sandbox != SandboxSetting::Unprivileged {
            return Ok(());
        }
        let need_of_faults = || {
            self.possible_faults().faults.iter().find_map(|planned| {
                let reason = needs_namespaces(&planned.fault)?;
                Some(format!("cannot inject `{}`: {reason}", planned.fault))
            })
        };
        let reason = self.need_for_namespaces().or_else(need_of_faults);
        reason.map_or(Ok(()), |reason| {
            Err(PlanError::Invalid(format!(
                "{reason}; change the plan, or run it with `--sandbox namespaces` on a machine \
                 that allows them (see `ordeal doctor`)"
            )))
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::target::Raft;
    use crate::tests::plan;
    use ordeal_nemesis::internal::FaultKind;

    #[test]
    fn generated_faults_need_no_namespaces() {
        use FaultKind::{Clock, Disk, Kill, Packet, Partition, Pause, PowerLoss};
        for text in ["", "nemesis = 'swarm'\ntime = '10m'"] {
            let requested = plan(&format!("sandbox = 'unprivileged'\n{text}")).unwrap();
            let mut moved = plan(text).unwrap();
            assert!(!moved.to_toml().contains("sandbox"));
            assert!(moved.clone().leave_namespaces(None).is_err());
            moved.leave_namespaces(Some(&Raft)).unwrap();
            assert_eq!(moved.possible_faults(), requested.possible_faults());
            assert!(moved.to_toml().contains("sandbox = \"unprivileged\""));
            let classes = moved.possible_faults().classes();
            assert!(!classes.contains(&PowerLoss));
            let kept = [Kill, Pause, Partition, Packet, Clock, Disk];
            assert!(
                !text.is_empty() || kept.iter().all(|class| classes.contains(class)),
                "{classes:?}"
            );
        }
    }

    #[test]
    fn requests_that_need_namespaces_are_refused() {
        let fault = |notation| {
            format!("fault = [{{ id = 1, at_ms = 1, for_ms = 9, fault = '{notation}' }}]")
        };
        let system = "[system]; name = 'kv'; workloads = ['register']; port = 1; \
                      command = ['kv']; client = { command = ['c'] }";
        let refused = [
            "network = 'switch'".to_owned(),
            "disk = 'fuse'".to_owned(),
            "crash_first_start = true".to_owned(),
            "nemesis = 'power-loss'".to_owned(),
            fault("packets n1: delay 5ms, corrupt 5%"),
            fault("kill n1 at new-point"),
            fault("disk n1: read-flip"),
            format!("{system}; own_host = true"),
        ];
        let message = |text| plan(&format!("sandbox = 'unprivileged'; {text}")).unwrap_err();
        insta::assert_snapshot!(refused.map(|text| message(text).to_string()).join("\n"));
        for text in [
            system,
            "disk = 'seccomp'",
            &fault("hold n1"),
            &fault("disk n1: full"),
        ] {
            plan(&format!("sandbox = 'unprivileged'; {text}")).unwrap();
        }
    }
}
