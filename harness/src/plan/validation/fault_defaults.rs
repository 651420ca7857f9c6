//! Fills in the defaults that depend on a plan's faults, and so are known only after them.

use super::{RECOVERY_BOUND, WARM_UP};
use crate::config::span::Span;
use crate::plan::Plan;
use crate::plan::draft::Draft;
use crate::plan::faults::Pacing;
use crate::plan::phases::ClosingSteps;
use crate::target::Target;
use crate::time::clock::millis;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::internal::FaultKind;
use ordeal_nemesis::planner::Nemesis;
use std::time::Duration;

/// The shortest run that has closing steps by default: a rotation of the leader and a restart of
/// all nodes, just before the final reads.
const CLOSING_TIME_MIN: Span = Span::from_secs(20);

/// The longest interval between two retransmissions of Linux's TCP.
const BACKOFF_MAX: Duration = Duration::from_secs(120);

/// The last step of validation. It changes only the settings that the draft leaves open.
pub(super) struct FaultDefaults<'a> {
    plan: &'a mut Plan,
    draft: &'a Draft,
    target: &'a dyn Target,
}

impl<'a> FaultDefaults<'a> {
    pub(super) fn new(plan: &'a mut Plan, draft: &'a Draft, target: &'a dyn Target) -> Self {
        FaultDefaults {
            plan,
            draft,
            target,
        }
    }

    pub(super) fn fill(mut self) {
        let is_generated = !self.draft.lists_faults();
        if is_generated {
            self.wait_for_target();
        }
        self.plan.phases.closing = self.closing_steps(is_generated);

        if self.draft.recovery_bound.is_none() && self.plan.cluster.external().is_some() {
            self.allow_for_tcp_backoff();
        }
        if self.draft.warm_up.is_none() && is_generated {
            self.warm_up_beyond_loss_window();
        }
        if self.draft.node_flags.is_none() {
            self.keep_memory_faults_effective();
        }
    }

    /// Makes a generated schedule wait for the elections and the recovery of the target, unless the
    /// user turned that off, or set a fixed duration or interval.
    fn wait_for_target(&mut self) {
        let has_schedule = !self.plan.faults.scheduled().is_empty();
        let elections = self.draft.await_elections.unwrap_or(has_schedule);
        let recovery = self.draft.await_recovery.unwrap_or(has_schedule);
        let shows_elections =
            self.plan.cluster.has_visible_failover() && self.target.tells_leader();

        let timing = &mut self.plan.injection.timing;
        timing.await_elections = elections && shows_elections && timing.fault_duration.is_none();
        timing.await_recovery = recovery && timing.fault_interval.is_none();
    }

    /// Returns the closing steps. A step that the draft does not set is on if all of these hold:
    ///
    /// - The faults were generated, by a nemesis that is not limited to one kind.
    /// - The run is long enough, and has final reads, which need a history.
    /// - The target must survive the step without losing writes.
    fn closing_steps(&self, is_generated: bool) -> ClosingSteps {
        let plan = &*self.plan;
        let nemesis = &plan.injection.nemesis;
        let is_broad =
            nemesis.is_combined() || nemesis.is_sweep() || plan.faults.has_automatic_classes();
        let is_long = plan.phases.time >= CLOSING_TIME_MIN;
        let is_wanted = is_generated && is_broad && is_long && plan.capabilities().has_history;

        let topology = plan.cluster.topology();
        let can_rotate = plan.cluster.has_visible_failover()
            && topology.can_fail_over(topology.admin_group())
            && self.must_survive(FaultClass::Partition)
            && !plan.checks.guarantees.needs_convergence();
        // A node may notice damaged files only when it next starts, and may then rightly refuse to
        // run. A final restart would mistake that for a failure.
        let can_restart =
            self.must_survive(FaultClass::Kill) && !plan.classes().contains_key(&FaultKind::Damage);

        ClosingSteps {
            rotate_leaders: self.draft.rotate_leaders.unwrap_or(is_wanted && can_rotate),
            final_restart: self.draft.final_restart.unwrap_or(is_wanted && can_restart),
        }
    }

    /// Returns true if every group supports faults of `class`, and may lose no writes to them.
    fn must_survive(&self, class: FaultClass) -> bool {
        let guarantees = &self.plan.checks.guarantees;
        let loss_faults = &guarantees.loss_faults;
        let window_covers_class = loss_faults.is_empty() || loss_faults.contains(&class.into());
        let may_lose_writes = guarantees.documented_loss.is_some()
            || (guarantees.loss_window.is_some() && window_covers_class);

        let cluster = &self.plan.cluster;
        let topology = cluster.topology();
        let mut groups = topology.groups().into_iter();
        let is_supported = groups.all(|group| !cluster.unsupported_in(group).contains(&class));
        let is_excluded = self.plan.injection.excluded_faults.contains_key(&class)
            || guarantees.excludes(class.into());
        is_supported && !is_excluded && !may_lose_writes
    }

    /// Extends the recovery bound of an external cluster by its longest partition. The nodes' TCP
    /// connections may stay silent for that long afterward, which cannot be measured from here.
    fn allow_for_tcp_backoff(&mut self) {
        let faults = &self.plan.faults;
        let longest_ms = match faults.pacing() {
            Pacing::Clock => {
                let scheduled = faults.scheduled().iter();
                let partitions =
                    scheduled.filter(|planned| planned.fault.class() == FaultKind::Partition);
                partitions.map(|planned| planned.for_ms).max().unwrap_or(0)
            }
            Pacing::Rounds => millis(self.plan.cluster.election_timeout()),
            Pacing::Steps if self.plan.classes().contains_key(&FaultKind::Partition) => {
                millis(faults.timed_waits())
            }
            Pacing::Steps => 0,
        };

        let backoff = Duration::from_secs(longest_ms.div_ceil(1000)).min(BACKOFF_MAX);
        let bound = &mut self.plan.phases.recovery_bound;
        *bound = Span(bound.0 + backoff).min(*RECOVERY_BOUND.end());
    }

    /// Extends the warm-up so that some writes are outside every loss window.
    ///
    /// A target with a loss window may lose the writes that it acknowledged within that time of a
    /// fault or an election. Episodes leave no pause between faults, so only writes from the
    /// warm-up can be required to survive.
    fn warm_up_beyond_loss_window(&mut self) {
        let guarantees = &self.plan.checks.guarantees;
        let phases = &mut self.plan.phases;
        if let Some(window) = guarantees.loss_window
            && guarantees.loss_faults.is_empty()
            && !self.plan.faults.episodes().is_empty()
            && !phases.crash_first_start
        {
            // One window follows the first election, and one precedes the first fault.
            let extended = phases.warm_up.0.saturating_add(window.0.saturating_mul(2));
            phases.warm_up = Span(extended).min(*WARM_UP.end());
        }
    }

    /// Removes the random node flags with which a node needs so little memory that a memory limit
    /// would have no effect.
    ///
    /// Default episodes are exempt. They always have a memory fault, so those flags would otherwise
    /// never be tested by default.
    fn keep_memory_faults_effective(&mut self) {
        let plan = &mut *self.plan;
        let is_default =
            plan.injection.nemesis == Nemesis::Mixed && !plan.faults.episodes().is_empty();
        let has_memory_fault = plan
            .possible_faults()
            .classes()
            .contains(&FaultKind::Memory);
        if has_memory_fault && !is_default {
            plan.cluster
                .node_flags
                .retain(|flag| !self.target.saves_memory(flag));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::validate;
    use crate::target::Targets;
    use crate::tests::plan;

    const LISTED: &str = "fault = [{ id = 1, at_ms = 0, for_ms = 900, fault = 'kill leader' }]";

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
    fn only_generated_schedules_wait_by_default() {
        let promoted = "node_binary = '/bin/sh'; node_flags = ['--replication=async']";
        for (text, expected) in [
            ("", (true, true)),
            ("time = '10s'", (true, true)),
            ("node_binary = '/bin/sh'", (true, true)),
            (promoted, (false, true)),
            ("target = 'etcd'", (true, true)),
            ("target = 'etcd'; nodes = 1", (false, true)),
            ("target = 'postgres'", (false, true)),
            ("target = 'etcd'; await_recovery = false", (true, false)),
            ("target = 'etcd'; fault_duration = '2s..3s'", (false, true)),
            ("target = 'etcd'; fault_interval = '2s'", (true, false)),
            (&format!("target = 'etcd'; {LISTED}"), (false, false)),
            (&format!("await_elections = true; {LISTED}"), (true, false)),
        ] {
            let plan = plan(&format!("nemesis = 'swarm'; {text}")).unwrap();
            let awaits = (
                plan.injection.timing.await_elections,
                plan.injection.timing.await_recovery,
            );
            assert_eq!(awaits, expected, "{text}");
            let stored: Draft = toml::from_str(&plan.to_toml()).unwrap();
            assert_eq!(validate(stored, &Targets::default(), || 0).unwrap(), plan);
            assert_eq!(toml::from_str::<Plan>(&plan.to_toml()).unwrap(), plan);
        }
    }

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
    fn recovery_bound_grows_by_the_waits_of_a_scenario_with_a_partition() {
        let bound_s = |fault: &str| {
            let plan = plan(&SCENARIO.replace("FAULT", fault)).unwrap();
            plan.phases.recovery_bound.0.as_secs()
        };
        assert_eq!(bound_s("isolate"), bound_s("kill") + 7);
    }

    #[test]
    fn most_default_plans_rotate_their_logs() {
        let rotates = |text: &str| {
            let flags = plan(text).unwrap().cluster.node_flags;
            flags
                .iter()
                .any(|flag| flag.starts_with("--log-file-bytes"))
        };
        let seeds = Vec::from_iter((1..=4).filter(|seed| rotates(&format!("seed = {seed}"))));
        assert_eq!(seeds.len(), 3);
        assert!(!rotates(&format!(
            "seed = {}; nemesis = 'memory'",
            seeds[0]
        )));
    }
}
