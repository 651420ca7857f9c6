//! Determines the guarantees that a run is checked for.

use super::{Draft, Plan, PlanError};
use crate::config::guarantees::Guarantees;
use crate::config::span::Span;
use ordeal_workloads::check::{HistoryCheck, Monitor};
use ordeal_workloads::internal::{checks_at, monitor_at};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Mix, WorkloadName};

/// Returns the components of `workload`, or the workload itself if it is not a mix.
pub(crate) fn components(workload: WorkloadName, mix: Option<&Mix>) -> Vec<WorkloadName> {
    match mix {
        Some(mix) => mix.parts().into_iter().collect(),
        None if workload.is_mix() => {
            let all = Vec::from_iter(WorkloadName::all());
            Mix::of_served(&all).parts().into_iter().collect()
        }
        None => vec![workload],
    }
}

impl Draft {
    /// Returns the plan's own guarantees, or else the target's, with the flags applied.
    ///
    /// A stored plan without guarantees was written before targets could declare any. It gets none,
    /// so it is checked at the strictest levels, and its stored form does not change.
    pub(super) fn resolve_guarantees(
        &self,
        workload: WorkloadName,
    ) -> Result<Guarantees, PlanError> {
        if let Some(custom) = &self.custom {
            let refused = custom.refuse_level(self.level.is_some() || self.loss_window.is_some());
            return refused
                .map(|()| Guarantees::default())
                .map_err(PlanError::Invalid);
        }
        let workloads = components(workload, self.mix.as_ref());
        let is_stored = self.format.is_some() && !self.has_outdated_guarantees;
        let mut guarantees = self.guarantees.clone().unwrap_or_default();
        let invalid = |key: &str, reason| PlanError::Invalid(format!("invalid {key}: {reason}"));
        let checked = guarantees.check();
        checked.map_err(|reason| invalid("[guarantees]", reason))?;
        if !is_stored {
            let options = self.options.clone().unwrap_or_default();
            let declared = self
                .system
                .as_ref()
                .map(|system| system.guarantees_with(&options));
            guarantees = declared.unwrap_or_default().replaced_by(&[&guarantees]);
            guarantees.select(&workloads);
        }
        if let Some(requested) = &self.level {
            let applied = guarantees.request(requested, &workloads);
            applied.map_err(|reason| invalid("level", reason))?;
        }
        if let Some(window) = self.loss_window {
            guarantees.set_loss_window(window);
        }
        // A window of zero in a file also means that there is none.
        guarantees.loss_window.take_if(|window| window.0.is_zero());
        Ok(guarantees)
    }
}

impl Plan {
    /// Returns the workloads that the plan's clients run.
    pub(crate) fn components(&self) -> Vec<WorkloadName> {
        components(self.clients.workload, self.clients.mix.as_ref())
    }

    /// Extends the warm-up, up to `limit`, so that some writes must survive. Episodes leave no
    /// pause between faults, so a window around every fault covers all that follows.
    pub(super) fn warm_up_beyond_loss_window(&mut self, limit: Span) {
        let guarantees = &self.checks.guarantees;
        if let Some(window) = guarantees.loss_window
            && guarantees.loss_faults.is_empty()
            && !self.faults.episodes().is_empty()
            && !self.phases.crash_first_start
        {
            // One window follows the first election, and one precedes the first fault.
            let extended = self
                .phases
                .warm_up
                .0
                .saturating_add(window.0.saturating_mul(2));
            self.phases.warm_up = Span(extended).min(limit);
        }
    }

    /// Returns the checks of `workload` at the plan's levels.
    pub(crate) fn checks(&self, workload: &dyn Workload) -> Vec<HistoryCheck> {
        checks_at(workload, &self.checks.guarantees.levels)
    }

    /// Returns the monitor of `workload` at the plan's levels. A plan with a loss window has none,
    /// because only a later fault can show that a loss is permitted.
    pub(crate) fn monitor(&self, workload: &dyn Workload) -> Option<Box<dyn Monitor>> {
        if self.checks.guarantees.loss_window.is_some() {
            return None;
        }
        monitor_at(workload, &self.checks.guarantees.levels)
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::layer::tests::apply as plan;

    const RUN: &str = "target = 'postgres'\nworkload = 'append'\nnemesis = 'none'\n";

    fn level(flags: &str, file: &str) -> Option<String> {
        let levels = plan(flags, file).unwrap().checks.guarantees.levels;
        levels.values().next().map(ToString::to_string)
    }

    #[test]
    fn options_replace_the_declared_level_and_flags_override_both() {
        let option = "options = { isolation = 'repeatable-read' }";
        assert_eq!(level("", RUN).unwrap(), "serializable");
        assert_eq!(level(option, RUN).unwrap(), "snapshot-isolation");
        let both = format!("level = 'strict-serializable'\n{option}");
        assert_eq!(level(&both, RUN).unwrap(), "strict-serializable");
    }

    #[test]
    fn stored_plan_keeps_its_levels_until_a_flag_changes_the_system() {
        let stored = plan("", RUN).unwrap().to_toml();
        assert_eq!(plan("", &stored).unwrap().to_toml(), stored);
        let table = |level| format!("\n[guarantees]\nappend = \"{level}\"");
        let edited = stored.replacen(&table("serializable"), &table("read-atomic"), 1);
        assert_eq!(level("", &edited).unwrap(), "read-atomic");
        let option = "options = { isolation = 'read-committed' }";
        assert_eq!(level(option, &edited).unwrap(), "read-committed");
        let requested = plan("level = 'read-atomic'", RUN).unwrap().to_toml();
        assert_eq!(level(option, &requested).unwrap(), "read-atomic");
    }

    #[test]
    fn default_warm_up_outlasts_a_window_that_covers_every_fault() {
        for (file, seconds) in [
            ("target = 'valkey-cluster'", 7),
            ("target = 'valkey-cluster'\nwarm_up = '2s'", 2),
            ("target = 'valkey-cluster'\noptions.wait = 'replica'", 1),
            ("target = 'nats'", 1),
        ] {
            let warm_up = plan("", file).unwrap().phases.warm_up;
            assert_eq!(warm_up.0.as_secs(), seconds, "{file}");
        }
    }

    #[test]
    fn stored_plan_without_levels_keeps_the_strictest() {
        let stored = format!("format = 1\n{RUN}[options]\nisolation = 'read-committed'");
        assert_eq!(level("", &stored), None);
        assert_eq!(level("options = { commit = 'on' }", &stored), None);
    }
}
