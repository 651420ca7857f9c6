//! The timing of a plan's faults: fixed by the user, or following the system under test.

use super::{Draft, Plan};
use crate::config::span::Span;
use crate::target::Target;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The plan keys that determine when faults start and end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FaultTiming {
    /// The duration of each generated fault, if the user set it.
    pub(crate) fault_duration: Option<SpanRange>,
    /// The time from one generated fault's heal to the next fault, if the user set it.
    pub(crate) fault_interval: Option<SpanRange>,
    /// Whether a fault that takes out the leader lasts until there is a new one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) await_elections: bool,
    /// Whether a fault after a fault-free interval waits until the cluster has recovered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) await_recovery: bool,
}

impl FaultTiming {
    /// Returns true if the user set the duration or the interval of generated faults.
    pub(super) fn is_custom(&self) -> bool {
        self.fault_duration.is_some() || self.fault_interval.is_some()
    }
}

/// A draft's `await_elections` and `await_recovery`.
#[derive(Clone, Copy)]
pub(super) struct WaitKeys {
    pub(super) elections: Option<bool>,
    pub(super) recovery: Option<bool>,
}

impl Draft {
    /// Returns the timing as written, in which waiting is off by default.
    pub(super) fn timing(&self) -> FaultTiming {
        FaultTiming {
            fault_duration: self.fault_duration,
            fault_interval: self.fault_interval,
            await_elections: self.await_elections.unwrap_or(false),
            await_recovery: self.await_recovery.unwrap_or(false),
        }
    }
}

impl Plan {
    /// Makes a generated schedule wait for the elections and the recovery of `target`, unless the
    /// user turned that off in `written`, or set a fixed duration or interval.
    pub(super) fn follow_target(&mut self, target: &dyn Target, written: WaitKeys) {
        let has_faults = !self.faults.scheduled().is_empty();
        let elections = written.elections.unwrap_or(has_faults);
        let recovery = written.recovery.unwrap_or(has_faults);
        let shows_elections = self.has_visible_failover() && target.tells_leader();
        let timing = &mut self.injection.timing;
        timing.await_elections = elections && shows_elections && timing.fault_duration.is_none();
        timing.await_recovery = recovery && timing.fault_interval.is_none();
    }

    /// Returns true if some group can replace its leader, and reports which node leads.
    pub(crate) fn has_visible_failover(&self) -> bool {
        let topology = self.topology();
        let groups = topology.groups();
        let can_fail_over = groups.iter().any(|group| topology.can_fail_over(group));
        can_fail_over && self.gets_new_leaders()
    }

    /// Returns the groups of data nodes that can be seen to replace their leader.
    pub(crate) fn data_groups_with_failover(&self) -> Vec<String> {
        if !self.gets_new_leaders() {
            return Vec::new();
        }
        let topology = self.topology();
        let groups = topology.data_groups_with_failover();
        groups.into_iter().map(str::to_owned).collect()
    }

    /// Returns true if either the target or the harness replaces a leader that fails.
    pub(super) fn gets_new_leaders(&self) -> bool {
        !self.capabilities().needs_promotion || self.cluster.promote_after.is_some()
    }

    /// Returns the text whose hash identifies the plan in a campaign. It omits the keys for
    /// waiting and measuring, which the campaigns of earlier releases do not have, and the target's
    /// files. Those belong to the build, which each shard may have made in a directory of its own.
    pub(crate) fn identity(&self) -> String {
        let mut plan = self.clone();
        plan.injection.timing.await_elections = false;
        plan.injection.timing.await_recovery = false;
        plan.cluster.node_binary = None;
        plan.clients.measure.clear();
        if let Some(system) = &mut plan.cluster.system {
            system.embedded_files.clear();
            system.programs.clear();
        }
        plan.to_toml()
    }
}

/// A duration such as `5s`, or an inclusive range such as `2s..8s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpanRange {
    min: Span,
    max: Span,
}

/// The error for an invalid [`SpanRange`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid duration {0:?}: expected at least 1ms with a unit, such as 5s, or an ascending range \
     such as 2s..8s"
)]
pub(crate) struct ParseRangeError(String);

impl SpanRange {
    pub(super) fn as_millis(self) -> RangeInclusive<u64> {
        self.min.as_millis()..=self.max.as_millis()
    }
}

impl FromStr for SpanRange {
    type Err = ParseRangeError;

    fn from_str(text: &str) -> Result<Self, ParseRangeError> {
        let (min, max) = text.split_once("..").unwrap_or((text, text));
        match [min, max].map(|end| end.trim().parse::<Span>()) {
            [Ok(min), Ok(max)] if min.as_millis() > 0 && min <= max => Ok(SpanRange { min, max }),
            _ => Err(ParseRangeError(text.to_owned())),
        }
    }
}

impl fmt::Display for SpanRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max {
            write!(f, "{}", self.min)
        } else {
            write!(f, "{}..{}", self.min, self.max)
        }
    }
}

crate::config::notation::stored_as_text!(SpanRange);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{PlanError, over};
    use crate::target::Targets;
    use crate::tests::draft;
    use crate::tests::plan;
    use ordeal_workloads::WorkloadName;

    const LISTED: &str = "fault = [{ id = 1, at_ms = 0, for_ms = 900, fault = 'kill leader' }]";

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
            assert_eq!(stored.validate(&Targets::default(), || 0).unwrap(), plan);
            assert_eq!(toml::from_str::<Plan>(&plan.to_toml()).unwrap(), plan);
        }
    }

    #[test]
    fn waiting_does_not_change_a_plans_identity() {
        let waiting = plan("nemesis = 'kill'").unwrap();
        let fixed =
            plan("nemesis = 'kill'; await_elections = false; await_recovery = false; measure = []");
        assert_eq!(waiting.identity(), fixed.unwrap().to_toml());
    }

    #[test]
    fn custom_duration_and_interval_apply_to_every_fault() {
        for nemesis in ["mixed", "swarm", "isolate-leader", "kill,partition"] {
            let timing = "time = '2m'; fault_duration = '6s..8s'; fault_interval = '10s'";
            let plan = plan(&format!("nemesis = '{nemesis}'; {timing}")).unwrap();
            let faults = plan.faults.scheduled();
            assert!(faults.len() >= 6, "{faults:?}");
            assert!(
                faults
                    .iter()
                    .all(|fault| (6000..=8000).contains(&fault.for_ms))
            );
            let mut gaps = faults.windows(2).map(|two| two[1].at_ms - two[0].heal_ms());
            assert!(gaps.all(|gap| gap == 10_000), "{faults:?}");
        }
    }

    #[test]
    fn invalid_timing_is_rejected() {
        for text in ["0s", "5", "3s..2s", "1s..", "1s..2s..3s"] {
            assert!(text.parse::<SpanRange>().is_err(), "{text}");
        }
        for key in ["fault_duration", "fault_interval"] {
            let flags = draft(&format!("{key} = '2s'"));
            let result = over(flags, draft(LISTED), &Targets::default(), || 7);
            assert!(matches!(result, Err(PlanError::FlagConflict { .. })));
        }
        let too_long = plan("fault_duration = '1m'");
        assert!(matches!(too_long, Err(PlanError::Planner(_))));
        assert!(plan("nemesis = 'flip-flop'; fault_interval = '2s'").is_err());
    }

    #[test]
    fn node_binary_defaults_to_the_register_workload() {
        let workload = |more| {
            plan(&format!("node_binary = '/bin/sh'; {more}"))
                .unwrap()
                .clients
                .workload
        };
        assert_eq!(workload(""), WorkloadName::REGISTER);
        assert_eq!(workload("workload = 'mixed'"), WorkloadName::MIXED);
    }
}
