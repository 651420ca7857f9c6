//! Decides whether a target and the requested backends support a fault.
//!
//! An *obstacle* is a message that says why a fault cannot be injected. A *group* is a set of nodes
//! at which faults are aimed together, and the *site* is the place in which the cluster runs.

use super::Plan;
use super::backends::DiskSetting;
use super::error::PlanError;
use super::faults::{FaultSource, Pacing};
use super::site_limits::SiteLimits;
use crate::config::guarantees::NO_PERSISTENCE;
use crate::target::Target;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::disk::DiskBackendPreference;
use ordeal_nemesis::internal::{ClusterModel, FaultSpec};
use ordeal_nemesis::network::BackendPreference;

/// The faults that one target supports under the settings of a plan.
pub(super) struct FaultSupport<'a> {
    plan: &'a Plan,
    target: &'a dyn Target,
    /// The plan's cluster, with the admin commands that the target supports.
    pub(super) model: ClusterModel,
}

impl<'a> FaultSupport<'a> {
    pub(super) fn new(plan: &'a Plan, target: &'a dyn Target) -> Self {
        let mut model = plan.cluster.model();
        model.admin = target.orders(&plan.cluster.node_flags);
        FaultSupport {
            plan,
            target,
            model,
        }
    }

    /// Fails if the site, a backend or the target cannot inject one of the plan's faults.
    pub(super) fn check_plan(&self) -> Result<(), PlanError> {
        let faults = self.plan.possible_faults();
        let site = SiteLimits::of(self.plan);
        site.check_external(&faults)?;
        site.check_sandbox(&faults)?;
        check_disk(self.plan)?;
        site.check_network(&faults)?;

        let needed = faults
            .faults
            .iter()
            .filter_map(|planned| planned.fault.admin_kind());
        let target = &self.plan.cluster.target;
        match needed.filter(|kind| !self.model.admin.contains(kind)).min() {
            None => Ok(()),
            Some(kind) if self.plan.capabilities().declares_admin_commands => {
                Err(PlanError::Invalid(format!(
                    "target {target} does not support the admin command `{kind}`; remove the \
                     faults that use it, or declare it under [admin]"
                )))
            }
            Some(kind) => Err(PlanError::Invalid(format!(
                "target {target} does not support the admin command `{kind}` with these node \
                 flags; remove the faults that use it, or change node_flags"
            ))),
        }
    }

    /// Returns the reason why `fault` is impossible in `group`, if it is.
    pub(super) fn obstacle(&self, fault: &FaultSpec, group: &str) -> Option<String> {
        self.admin_obstacle(fault, group)
            .or_else(|| self.backend_obstacle(fault))
            .or_else(|| self.class_obstacle(fault, group))
            .or_else(|| self.event_obstacle(fault, group))
            .or_else(|| SiteLimits::of(self.plan).obstacle(fault))
    }

    /// Returns the reason why `fault` is impossible in every group that it may affect, if it is.
    pub(super) fn obstacle_in_every_group(&self, fault: &FaultSpec) -> Option<String> {
        let topology = &self.model.topology;
        let groups = match &fault.scope {
            Some(scope) => vec![topology.group(Some(scope))],
            None => topology.groups(),
        };

        let mut last_reason = None;
        for group in groups {
            last_reason = self.obstacle(fault, group);
            if last_reason.is_none() {
                break;
            }
        }
        last_reason
    }

    /// Returns an obstacle if `fault` needs an admin command that the target lacks in `group`, or
    /// replaces several members in one change although the target can only change one at a time.
    fn admin_obstacle(&self, fault: &FaultSpec, group: &str) -> Option<String> {
        let kind = fault.admin_kind()?;
        if !self.model.admin.contains(&kind) || group != self.model.topology.admin_group() {
            return Some(format!("the admin command `{kind}` is not declared"));
        }
        if !fault.changes_members_at_once() {
            return None;
        }

        let cluster = &self.plan.cluster;
        if let Some(system) = &cluster.system
            && !system.admin.changes_members_at_once()
        {
            return Some("the admin command `change_members` is not declared".to_owned());
        }
        if !self.target.changes_members_at_once(&cluster.node_flags) {
            return Some("the node flags allow only changes of one voter".to_owned());
        }
        None
    }

    /// Returns an obstacle if `fault` needs the user-space network switch or the simulated disk,
    /// and the plan requests another backend.
    fn backend_obstacle(&self, fault: &FaultSpec) -> Option<String> {
        let backends = &self.plan.backends;
        let needs_switch = fault.admin_kind().is_none() && fault.needs_switch();
        if needs_switch && backends.network == BackendPreference::Iptables {
            return Some("it needs `--network switch`".to_owned());
        }

        let is_simulated = match backends.disk {
            DiskSetting::Backend(backend) => backend != DiskBackendPreference::Seccomp,
            DiskSetting::Real(_) => false,
        };
        if backends.disk.lacks(fault) || (!is_simulated && fault.watches_disk()) {
            return Some("it needs the simulated disk".to_owned());
        }
        None
    }

    /// Returns the reason why the plan, the target or `group` excludes a class that `fault` needs.
    fn class_obstacle(&self, fault: &FaultSpec, group: &str) -> Option<String> {
        // In a session, the user chooses each fault, and may want to see what a restart does.
        let is_generated = self.plan.faults.source() == FaultSource::Nemesis;
        if is_generated && self.plan.checks.guarantees.excludes(fault.class()) {
            return Some(NO_PERSISTENCE.to_owned());
        }

        let exclusion_reason = |class: FaultClass| {
            if let Some(reason) = self.plan.injection.excluded_faults.get(&class) {
                return Some(reason.clone());
            }
            if let Some(reason) = self.target.without().get(&class) {
                return Some(reason.clone());
            }
            let is_unsupported = self.plan.cluster.unsupported_in(group).contains(&class);
            is_unsupported.then(|| format!("{group} does not support {class} faults"))
        };
        fault
            .needed_classes()
            .into_iter()
            .find_map(exclusion_reason)
    }

    /// Returns an obstacle if `fault` waits for a protocol event, and no node of `group` reports
    /// any.
    fn event_obstacle(&self, fault: &FaultSpec, group: &str) -> Option<String> {
        if !fault.holds_event() {
            return None;
        }
        let topology = self.plan.cluster.topology();
        let mut reporting = self.plan.reporting_nodes().into_iter();
        let reports = reporting.any(|node| topology.contains(group, node));
        (!reports).then(|| "it needs nodes that report `protocol_events`".to_owned())
    }
}

/// Fails if the plan requests a real file system, which cannot inject one of its faults.
pub(super) fn check_disk(plan: &Plan) -> Result<(), PlanError> {
    match describe_unsupported_disk_faults(plan) {
        None => Ok(()),
        Some(faults) => Err(PlanError::Invalid(format!(
            "a real file system cannot inject {faults}; remove them, or use `--disk fuse`"
        ))),
    }
}

/// Describes the planned faults that the requested file system cannot inject, if there are any.
pub(super) fn describe_unsupported_disk_faults(plan: &Plan) -> Option<String> {
    let mut descriptions = Vec::new();
    for planned in &plan.possible_faults().faults {
        if plan.backends.disk.lacks(&planned.fault) {
            descriptions.push(format!("fault {} ({})", planned.id, planned.fault));
        }
    }

    // Episodes have too many faults to name each of them.
    if plan.faults.pacing() == Pacing::Rounds {
        descriptions.truncate(1);
    }
    (!descriptions.is_empty()).then(|| descriptions.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    #[test]
    fn default_runs_have_only_the_triggers_that_the_target_and_the_backends_permit() {
        let has = |text: &str, predicate: fn(&FaultSpec) -> bool| {
            let plans = (1..=3).map(|seed| plan(&format!("seed = {seed}; {text}")).unwrap());
            let mut faults = plans.flat_map(|plan| plan.possible_faults().into_owned().faults);
            faults.any(|planned| predicate(&planned.fault))
        };
        assert!(has("", FaultSpec::needs_switch));
        assert!(!has("network = 'iptables'", FaultSpec::needs_switch));
        assert!(has("", FaultSpec::watches_disk));
        assert!(!has("disk = 'ext4'", FaultSpec::watches_disk));
    }

    #[test]
    fn theme_that_needs_the_switch_is_omitted_under_iptables() {
        let own = "[[theme]]; name = 'a'; summary = 'a'; rounds = 1; steps = ['inject hold n1: 1']";
        assert!(!plan(own).unwrap().faults.omitted_themes().contains_key("a"));
        let limited = plan(&format!("network = 'iptables'; {own}")).unwrap();
        assert!(limited.faults.omitted_themes()["a"].contains("--network switch"));
        let faults = limited.possible_faults().into_owned().faults;
        assert!(!faults.iter().any(|planned| planned.fault.needs_switch()));
        let error = plan(&format!("network = 'iptables'; nemesis = 'a'; {own}")).unwrap_err();
        assert!(error.to_string().contains("--network switch"), "{error}");
    }

    #[test]
    fn change_of_several_voters_is_planned_only_if_supported() {
        for (target, expected) in [
            ("node_flags = []", true),
            ("node_flags = ['--conf-change=single']", false),
            ("target = 'etcd'", false),
        ] {
            let plan = plan(&format!("{target}; nemesis = 'returning-leader,terms'"));
            let text = plan.unwrap().to_toml();
            assert_eq!(text.contains("inject shrink"), expected, "{target}");
            assert_eq!(text.contains("\"propose\""), expected, "{target}");
            assert!(text.contains("\"remove\""), "{target}");
            let has_join = target.contains("etcd");
            assert_eq!(text.contains("remove-several"), !has_join, "{target}");
        }
    }
}
