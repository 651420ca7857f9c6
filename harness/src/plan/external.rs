//! The settings and faults that a plan can have if its cluster is external.

use super::nemeses::Nemeses;
use super::{DiskSetting, Plan, PlanError, SandboxSetting};
use crate::config::span::Span;
use crate::target::system::{Description, External};
use crate::time::clock::millis;
use ordeal_nemesis::internal::{ActionSpec, ClusterModel, FaultKind, FaultSpec, Trigger};
use ordeal_nemesis::network::BackendPreference;
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::{FaultClass, Node};
use std::collections::BTreeSet;
use std::time::Duration;

/// The longest interval between two retransmissions of Linux's TCP.
const BACKOFF_MAX: Duration = Duration::from_secs(120);

/// Returns the nemesis of an external cluster that has no commands for kills, pauses or partitions:
/// by default its custom faults, if it has any. Returns `None` for any other target.
pub(super) fn limited_nemesis(
    system: &Description,
    named: Option<&str>,
    model: &ClusterModel,
    themes: &[&str],
) -> Option<Result<Nemeses, PlanError>> {
    if system.external.as_ref()?.has_commands() {
        return None;
    }
    let custom = Vec::from_iter(system.faults.keys().map(String::as_str)).join(",");
    Some(
        match Nemeses::parse(named.unwrap_or(&custom), model, themes) {
            _ if named.is_none() && custom.is_empty() => Ok(Nemesis::None.into()),
            Ok(nemesis) if nemesis.is_combined() => Err(PlanError::Invalid(format!(
                "nemesis {nemesis} needs fault commands, and target {} has none; add \
                 [external.ssh] or [external.containers], or omit the nemesis",
                system.name
            ))),
            parsed => parsed,
        },
    )
}

impl Plan {
    /// Returns the description of the cluster, if it is external.
    pub(crate) fn external(&self) -> Option<&External> {
        self.cluster.system.as_ref()?.external.as_ref()
    }

    /// Returns true if the run may do anything to an external cluster besides its workload.
    pub(crate) fn has_external_faults(&self) -> bool {
        let has_faults =
            || !(self.possible_faults().faults.is_empty() && self.phases.closing.is_empty());
        let has_steps =
            self.faults.policy().acts_without_faults || self.cluster.promote_after.is_some();
        self.external().is_some() && (has_steps || has_faults())
    }

    /// Returns the classes whose commands the run needs.
    pub(crate) fn external_classes(&self) -> BTreeSet<FaultClass> {
        let classes = self.classes().into_keys().filter_map(|kind| match kind {
            FaultKind::Kill | FaultKind::CrashLoop => Some(FaultClass::Kill),
            FaultKind::Pause | FaultKind::Partition => kind.released(),
            _ => None,
        });
        let restart = self
            .phases
            .closing
            .final_restart
            .then_some(FaultClass::Kill);
        let rotation = self
            .phases
            .closing
            .rotate_leaders
            .then_some(FaultClass::Partition);
        classes.chain(restart).chain(rotation).collect()
    }

    /// Describes which of the run's faults end by themselves if this process is killed.
    pub(crate) fn describe_expiry(&self) -> Option<String> {
        let external = self.external()?;
        let mut expiring = Vec::new();
        let mut lasting = Vec::new();
        for class in self.external_classes() {
            if external.expires(class) {
                expiring.push(class.to_string());
            } else {
                lasting.push(class.to_string());
            }
        }
        if self.classes().contains_key(&FaultKind::Custom) {
            lasting.push(FaultKind::Custom.to_string());
        }
        let after = format!("{} after the last renewal", Span(external.expiry()));
        let parts = [(expiring, after), (lasting, "never".to_owned())].into_iter();
        let parts = parts.filter(|(classes, _)| !classes.is_empty());
        let parts = parts.map(|(classes, when)| format!("{}: {when}", classes.join(", ")));
        parts.reduce(|all, other| format!("{all}; {other}"))
    }

    /// Returns the reason why `fault` is impossible because the cluster is external, if it is.
    pub(super) fn external_obstacle(&self, fault: &FaultSpec) -> Option<String> {
        let (system, _) = self.cluster.system.as_ref().zip(self.external())?;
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

    /// Returns the plan if its cluster is not external, or permits all its settings and faults.
    pub(super) fn check_external(self) -> Result<Self, PlanError> {
        if self.external().is_none() {
            return Ok(self);
        }
        let settings = [
            ("--disk", self.backends.disk != DiskSetting::default()),
            (
                "--sandbox",
                self.backends.sandbox != SandboxSetting::default(),
            ),
            (
                "--network",
                self.backends.network != BackendPreference::default(),
            ),
            ("--node-flag", !self.cluster.node_flags.is_empty()),
            ("--crash-first-start", self.phases.crash_first_start),
        ];
        if let Some((flag, _)) = settings.iter().find(|(_, is_set)| *is_set) {
            let message = format!("{flag} does not apply to an external cluster; remove it");
            return Err(PlanError::Invalid(message));
        }
        for planned in &self.possible_faults().faults {
            if let Some(reason) = self.external_obstacle(&planned.fault) {
                let id = planned.id;
                let fault = &planned.fault;
                let message = format!("cannot inject fault {id} ({fault}): {reason}");
                return Err(PlanError::Invalid(message));
            }
        }
        Ok(self)
    }

    /// Extends the recovery bound of an external cluster by its longest partition. The nodes' TCP
    /// connections may stay silent for that long afterward, which cannot be measured from here.
    pub(super) fn allow_for_tcp_backoff(&mut self, bound_max: Span) {
        let faults = self.faults.scheduled().iter();
        let partitions = faults.filter(|planned| planned.fault.class() == FaultKind::Partition);
        let mut longest_ms = partitions.map(|planned| planned.for_ms).max().unwrap_or(0);
        if self.faults.policy().outlasts_elections {
            longest_ms = longest_ms.max(millis(self.election_timeout()));
        }
        if self.external().is_some() {
            if self.classes().contains_key(&FaultKind::Partition) {
                longest_ms = longest_ms.max(millis(self.faults.timed_waits()));
            }
            let backoff = Duration::from_secs(longest_ms.div_ceil(1000)).min(BACKOFF_MAX);
            self.phases.recovery_bound =
                Span(self.phases.recovery_bound.0 + backoff).min(bound_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::plan;

    const SCENARIO: &str = "
        [system]
        name = 'kv'
        workloads = ['register']
        port = 1
        client.command = ['c', '{prefix}']
        [system.external]
        nodes = [{ address = '127.0.0.1' }, { address = '127.0.0.2' }, { address = '127.0.0.3' }]
        kill = { inject = ['a'], confirm = ['b'], heal = ['c'] }
        partition = { inject = ['a'], confirm = ['b'], heal = ['c'] }
        [scenario]
        name = 'x'
        summary = 'x'
        step = [{ inject = 'FAULT n1' }, { wait = '7s' }, { heal = 'all' }]";

    #[test]
    fn recovery_bound_grows_by_the_waits_of_a_scenario_with_a_partition() {
        let bound_s = |fault: &str| {
            let plan = plan(&SCENARIO.replace("FAULT", fault)).unwrap();
            plan.phases.recovery_bound.0.as_secs()
        };
        assert_eq!(bound_s("isolate"), bound_s("kill") + 7);
    }
}
