//! The plan keys for the steps between recovery and the final reads.

use super::{Draft, Plan};
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::internal::FaultKind;
use ordeal_nemesis::planner::internal::is_sweep;
use serde::{Deserialize, Serialize};

/// The shortest run that has these steps by default.
const TIME_MIN_MS: u64 = 20_000;

/// The steps that make latent damage visible to the final reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClosingSteps {
    /// Whether each replica leads in turn, and serves the final reads as the leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) rotate_leaders: bool,
    /// Whether all nodes are then killed and restarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) final_restart: bool,
}

impl ClosingSteps {
    pub(crate) fn is_empty(self) -> bool {
        self == ClosingSteps::default()
    }
}

/// The closing steps that a draft turns on or off.
#[derive(Clone, Copy)]
pub(super) struct ClosingKeys {
    rotate_leaders: Option<bool>,
    final_restart: Option<bool>,
}

impl Draft {
    /// Returns the values of `rotate_leaders` and `final_restart` as written.
    pub(super) fn closing_keys(&self) -> ClosingKeys {
        ClosingKeys {
            rotate_leaders: self.rotate_leaders,
            final_restart: self.final_restart,
        }
    }
}

impl Plan {
    /// Sets the closing steps. A step that is not `written` is on if all of these hold:
    ///
    /// - The faults were generated, by a nemesis that is not limited to one kind.
    /// - The run is long enough.
    /// - The target must survive the step without losing writes.
    pub(super) fn set_closing_steps(&mut self, written: ClosingKeys, is_generated: bool) {
        // The steps precede final reads, which need a history.
        let is_broad = (self.injection.nemesis.is_combined()
            || self.is_sweep()
            || self.faults.policy().chooses_classes)
            && self.capabilities().has_history;
        let is_long = self.phases.time.as_millis() >= TIME_MIN_MS;
        let is_wanted = is_generated && is_broad && is_long;
        let promised = &self.checks.guarantees;
        let topology = self.topology();
        let survives = |class: FaultClass| {
            let faults = &promised.loss_faults;
            let window_covers_class = faults.is_empty() || faults.contains(&class.into());
            let may_lose_writes = promised.documented_loss.is_some()
                || (promised.loss_window.is_some() && window_covers_class);
            let mut groups = topology.groups().into_iter();
            !may_lose_writes
                && !self.injection.excluded_faults.contains_key(&class)
                && groups.all(|group| !self.unsupported_in(group).contains(&class))
        };
        let can_rotate = self.has_visible_failover()
            && topology.can_fail_over(topology.admin_group())
            && survives(FaultClass::Partition)
            && !promised.needs_convergence();
        // A node may detect damage only at a later start, and is then right to stop.
        let can_restart =
            survives(FaultClass::Kill) && !self.classes().contains_key(&FaultKind::Damage);
        self.phases.closing = ClosingSteps {
            rotate_leaders: written.rotate_leaders.unwrap_or(is_wanted && can_rotate),
            final_restart: written.final_restart.unwrap_or(is_wanted && can_restart),
        };
    }

    /// Returns true if a nemesis of the plan is a sweep.
    pub(crate) fn is_sweep(&self) -> bool {
        self.injection
            .nemesis
            .declared()
            .iter()
            .any(|name| is_sweep(name))
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::plan;
    use ordeal_nemesis::internal::FaultSpec;

    #[test]
    fn steps_depend_on_the_nemesis_and_the_target() {
        for (text, expected) in [
            ("nemesis = 'blackout'", (true, true)),
            ("nemesis = 'damaged-log'", (true, false)),
            ("nodes = 1", (false, true)),
            ("nemesis = 'crash-points'", (true, true)),
            ("nemesis = 'file-damage'", (true, false)),
            ("nemesis = 'partition'", (false, false)),
            ("nemesis = 'none'", (false, false)),
            ("nemesis = 'none'; final_restart = true", (false, true)),
            ("time = '10s'", (false, false)),
            ("loss_window = '1s'", (false, false)),
            ("target = 'postgres'", (false, true)),
        ] {
            let steps = plan(&format!("seed = 2; {text}")).unwrap().phases.closing;
            let actual = (steps.rotate_leaders, steps.final_restart);
            assert_eq!(actual, expected, "{text}");
        }
    }

    #[test]
    fn sweep_without_time_for_a_fault_is_rejected() {
        assert!(plan("nemesis = 'file-damage'; time = '5s'").is_err());
    }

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
}
