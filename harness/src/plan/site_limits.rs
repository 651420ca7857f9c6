//! Decides which faults and settings are possible at the site of a run: in an external cluster, or
//! in a sandbox with the requested backends.

use super::Plan;
use super::backends::{BackendSettings, DiskSetting, SandboxSetting};
use super::cluster::ClusterSettings;
use super::error::PlanError;
use crate::target::system::Description;
use ordeal_nemesis::Node;
use ordeal_nemesis::disk::DiskBackendPreference;
use ordeal_nemesis::internal::{ActionSpec, FaultPlan, FaultSpec, Trigger, needs_namespaces};
use ordeal_nemesis::network::BackendPreference;

/// The limits that follow from the place in which a cluster runs.
#[derive(Clone, Copy)]
pub(super) struct SiteLimits<'a> {
    cluster: &'a ClusterSettings,
    backends: &'a BackendSettings,
    crashes_first_start: bool,
}

impl<'a> SiteLimits<'a> {
    pub(super) fn of(plan: &'a Plan) -> Self {
        SiteLimits {
            cluster: &plan.cluster,
            backends: &plan.backends,
            crashes_first_start: plan.phases.crash_first_start,
        }
    }

    /// Returns the reason why `fault` is impossible at the site, if it is.
    pub(super) fn obstacle(self, fault: &FaultSpec) -> Option<String> {
        if self.backends.sandbox == SandboxSetting::Unprivileged {
            needs_namespaces(fault)
        } else if self.cluster.external().is_some() {
            self.external_obstacle(fault)
        } else if fault.holds_event() {
            self.backends.event_obstacle.clone()
        } else {
            None
        }
    }

    /// Returns the reason why `fault` is impossible in the external cluster, if it is.
    fn external_obstacle(self, fault: &FaultSpec) -> Option<String> {
        let system = self.cluster.system.as_ref()?;
        let class = fault.class().released();
        if let Some(reason) = class.and_then(|class| system.unsupported_faults.get(&class)) {
            return Some(reason.clone());
        }

        let reason = match (&fault.action, &fault.trigger) {
            _ if fault.needs_switch() || fault.watches_disk() || fault.is_in_first_start() => {
                "ordeal sees neither the packets nor the disks of an external cluster"
            }
            _ if fault.holds_event() => "an external cluster reports no protocol events",
            (_, Some(Trigger::Event(wanted, _))) if wanted.is_logged() => {
                "ordeal does not read the logs of an external cluster"
            }
            (ActionSpec::Chase(chase), _) if chase.shaping.is_some() => {
                "an external cluster has no packet faults"
            }
            (ActionSpec::Partition(shape), _) => {
                // The clients run on this machine, so only links between nodes can be cut. The
                // grudge lists the links that this shape cuts, and any leader will do for that.
                let example_leaders = [Node(1)];
                let grudge = shape.grudge(self.cluster.nodes, &example_leaders)?;
                let mut ends = grudge.edges().flat_map(|edge| [edge.from, edge.to]);
                let is_between_nodes = ends.all(|end| end.node().is_some());
                if is_between_nodes {
                    return None;
                }
                "the clients cannot be cut off from an external cluster"
            }
            _ => return None,
        };
        Some(reason.to_owned())
    }

    /// Fails if the cluster is external, and a setting or one of `faults` does not apply to it.
    pub(super) fn check_external(self, faults: &FaultPlan) -> Result<(), PlanError> {
        if self.cluster.external().is_none() {
            return Ok(());
        }

        let backends = self.backends;
        let local_flags = [
            ("--disk", backends.disk != DiskSetting::default()),
            ("--sandbox", backends.sandbox != SandboxSetting::default()),
            (
                "--network",
                backends.network != BackendPreference::default(),
            ),
            ("--node-flag", !self.cluster.node_flags.is_empty()),
            ("--crash-first-start", self.crashes_first_start),
        ];
        if let Some((flag, _)) = local_flags.iter().find(|(_, is_set)| *is_set) {
            let message = format!("{flag} does not apply to an external cluster; remove it");
            return Err(PlanError::Invalid(message));
        }

        for planned in &faults.faults {
            if let Some(reason) = self.external_obstacle(&planned.fault) {
                let id = planned.id;
                let fault = &planned.fault;
                let message = format!("cannot inject fault {id} ({fault}): {reason}");
                return Err(PlanError::Invalid(message));
            }
        }
        Ok(())
    }

    /// Fails if the run is unprivileged, and a setting, the target or a fault needs namespaces.
    pub(super) fn check_sandbox(self, faults: &FaultPlan) -> Result<(), PlanError> {
        if self.backends.sandbox != SandboxSetting::Unprivileged {
            return Ok(());
        }

        let need_of_faults = || {
            faults.faults.iter().find_map(|planned| {
                let reason = needs_namespaces(&planned.fault)?;
                Some(format!("cannot inject `{}`: {reason}", planned.fault))
            })
        };
        match self.need_for_namespaces().or_else(need_of_faults) {
            None => Ok(()),
            Some(reason) => Err(PlanError::Invalid(format!(
                "{reason}; change the plan, or run it with `--sandbox namespaces` on a machine \
                 that allows them (see `ordeal doctor`)"
            ))),
        }
    }

    /// Returns the reason why a setting or the target needs namespaces, if one does.
    fn need_for_namespaces(self) -> Option<String> {
        use DiskBackendPreference::{Auto, Seccomp};
        let network = self.backends.network;
        let roles = self.cluster.declared_roles();
        let system = self.cluster.system.as_ref();
        let target = &self.cluster.target;

        if network != BackendPreference::Auto {
            Some(format!("--network {network} needs namespaces"))
        } else if !matches!(self.backends.disk, DiskSetting::Backend(Auto | Seccomp)) {
            Some("this --disk needs namespaces; only seccomp does not".to_owned())
        } else if self.crashes_first_start {
            Some("--crash-first-start needs namespaces and FUSE".to_owned())
        } else if roles.iter().any(|role| role.image.is_some()) {
            Some(format!("the images of target {target} need namespaces"))
        } else if system.is_some_and(Description::has_own_hosts) {
            Some(format!(
                "target {target} gives each node its own host name and /tmp, which needs \
                 namespaces; if it can do without them, set `own_host = false`"
            ))
        } else {
            None
        }
    }

    /// Fails if the network backend cannot inject one of `faults`.
    pub(super) fn check_network(self, faults: &FaultPlan) -> Result<(), PlanError> {
        if self.backends.network != BackendPreference::Iptables {
            return Ok(());
        }
        match faults
            .faults
            .iter()
            .find(|planned| planned.fault.needs_switch())
        {
            None => Ok(()),
            Some(planned) => Err(PlanError::Invalid(format!(
                "iptables cannot inject fault {} ({}); remove it, or use `--network switch`",
                planned.id, planned.fault
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::plan;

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
