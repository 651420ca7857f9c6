//! Adapts a plan to a machine that lacks something that its faults need.

use super::Plan;
use super::backends::{DiskSetting, SandboxSetting};
use super::error::PlanError;
use super::generation::FaultGenerator;
use super::site_limits::SiteLimits;
use crate::target::Target;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::disk::DiskBackendPreference;
use ordeal_nemesis::doctor::Row;

/// A plan that is being adapted to this machine.
///
/// Generated faults are replaced by ones that the machine supports. Faults that the user requested
/// are never replaced, so the adaptation fails instead.
pub(crate) struct MachineAdapter<'a> {
    plan: &'a mut Plan,
    /// The target for which the faults were generated, or `None` if they must stay.
    generated_for: Option<&'a dyn Target>,
}

impl<'a> MachineAdapter<'a> {
    pub(crate) fn new(plan: &'a mut Plan, generated_for: Option<&'a dyn Target>) -> Self {
        MachineAdapter {
            plan,
            generated_for,
        }
    }

    /// Returns the plan with the adaptations so far.
    pub(crate) fn plan(&self) -> &Plan {
        self.plan
    }

    /// Adapts the plan to a machine that forbids namespaces.
    ///
    /// # Errors
    /// If something that the user requested needs namespaces.
    pub(crate) fn leave_namespaces(&mut self) -> Result<(), PlanError> {
        self.plan.backends.sandbox = SandboxSetting::Unprivileged;
        self.regenerate()?;
        SiteLimits::of(self.plan).check_sandbox(&self.plan.possible_faults())
    }

    /// Adapts the plan to a machine on which FUSE is unavailable for `reason`. Without FUSE, a
    /// fault cannot block a node at the moment when it reports a protocol event, such as a vote.
    ///
    /// # Errors
    /// If a fault that the user requested waits for a protocol event.
    pub(crate) fn hold_no_events(&mut self, reason: &str) -> Result<(), PlanError> {
        let obstacle = format!("holding a protocol event needs FUSE: {reason}");
        self.plan.backends.event_obstacle = Some(obstacle.clone());
        self.regenerate()?;

        let possible = self.plan.possible_faults();
        let mut faults = possible.faults.iter().map(|planned| &planned.fault);
        match faults.find(|fault| fault.holds_event()) {
            None => Ok(()),
            Some(fault) => Err(PlanError::Invalid(format!(
                "cannot inject `{fault}`: {obstacle}; remove the fault, or see `ordeal doctor`"
            ))),
        }
    }

    /// Excludes the fault classes that this machine lacks, and generates the faults again.
    /// `missing` has the result of each failed probe of the machine. Returns false, and changes
    /// nothing, if the user requested one of these classes.
    ///
    /// # Errors
    /// If no valid faults can be generated.
    pub(crate) fn exclude_unavailable(&mut self, missing: &[&Row]) -> Result<bool, PlanError> {
        let can_choose_classes = self.generated_for.is_some()
            && (self.plan.injection.nemesis.is_combined()
                || self.plan.faults.has_automatic_classes());
        if !can_choose_classes || missing.iter().any(|row| self.is_required(row.fault)) {
            return Ok(false);
        }

        // Exclude the classes that need a simulated disk first. Without them, another disk backend
        // may be able to provide the remaining ones.
        let needs_simulated_disk =
            |row: &&Row| row.fault.needs_disk() && row.fault != FaultClass::Disk;
        let mut rows = missing.to_vec();
        if rows.iter().any(needs_simulated_disk) {
            rows.retain(needs_simulated_disk);
        }

        for row in rows {
            let reason = row.reason().unwrap_or_default().to_owned();
            self.plan
                .injection
                .excluded_faults
                .insert(row.fault, reason);
        }
        self.regenerate()?;
        Ok(true)
    }

    /// Returns true if the plan cannot do without `class`.
    fn is_required(&self, class: FaultClass) -> bool {
        let requests_fuse =
            self.plan.backends.disk == DiskSetting::Backend(DiskBackendPreference::Fuse);
        match class {
            // These are the basic faults, without which a run would test too little.
            FaultClass::Kill | FaultClass::Pause | FaultClass::Partition => true,
            // The user has requested the simulated disk by name, so its faults must not be dropped.
            _ => class.needs_disk() && requests_fuse,
        }
    }

    fn regenerate(&mut self) -> Result<(), PlanError> {
        match self.generated_for {
            Some(target) => FaultGenerator::new(self.plan, target).regenerate(),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::Raft;
    use crate::tests::plan;
    use ordeal_nemesis::internal::FaultKind;

    const EVENT_THEME: &str = "held-steps";
    const LISTED: &str =
        "fault = [{ id = 1, at_ms = 1, for_ms = 9, fault = 'kill n1 at event ack' }]";

    #[test]
    fn generated_faults_need_no_namespaces() {
        use FaultKind::{Clock, Disk, Kill, Packet, Partition, Pause, PowerLoss};
        for text in ["", "nemesis = 'swarm'\ntime = '10m'"] {
            let requested = plan(&format!("sandbox = 'unprivileged'\n{text}")).unwrap();
            let mut moved = plan(text).unwrap();
            assert!(!moved.to_toml().contains("sandbox"));
            assert!(
                MachineAdapter::new(&mut moved.clone(), None)
                    .leave_namespaces()
                    .is_err()
            );
            MachineAdapter::new(&mut moved, Some(&Raft))
                .leave_namespaces()
                .unwrap();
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
    fn without_fuse_the_theme_is_omitted_and_listed_faults_are_refused() {
        let mut generated = plan("").unwrap();
        MachineAdapter::new(&mut generated, Some(&Raft))
            .hold_no_events("no device")
            .unwrap();
        assert!(!generated.possible_faults().holds_events());
        assert!(generated.faults.omitted_themes()[EVENT_THEME].contains("no device"));

        let mut listed = plan(LISTED).unwrap();
        let error = MachineAdapter::new(&mut listed, None).hold_no_events("no device");
        assert!(error.unwrap_err().to_string().contains("at event ack"));
    }

    #[test]
    fn without_namespaces_the_theme_is_omitted_and_listed_faults_are_refused() {
        let generated = plan("sandbox = 'unprivileged'").unwrap();
        assert!(generated.faults.omitted_themes()[EVENT_THEME].contains("namespaces"));
        assert!(plan(&format!("sandbox = 'unprivileged'; {LISTED}")).is_err());
    }
}
