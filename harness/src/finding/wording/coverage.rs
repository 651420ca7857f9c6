//! The wording of the coverage findings.

use super::{duration, fault_list, list};
use crate::finding::facts::{
    Baseline, ClusterActivity, FailoverRemedy, FaultCoverage, FaultOutcome, NoDataFailover,
    NoFailover, Period, ScenarioOutcome, ScenarioProgress, Service, ServiceOutcome, ShardCoverage,
    ShortTime, Shortfall, UnconfirmedFault,
};
use ordeal_checker::render::{counted, grouped};
use ordeal_nemesis::internal::FaultEffect;
use std::fmt::{self, Display};

impl Display for FaultCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.outcome {
            FaultOutcome::NonePlanned => f.write_str("no faults were planned"),
            FaultOutcome::NoneStarted => f.write_str("the run ended before its first fault"),
            FaultOutcome::Confirmed => {
                let confirmed: usize = self.classes.values().map(|count| count.confirmed).sum();
                let planned: usize = self.classes.values().map(|count| count.planned).sum();
                let classes = self
                    .classes
                    .iter()
                    .map(|(class, count)| format!("{class} {}/{}", count.confirmed, count.planned));
                let planned = counted(planned, "fault");
                write!(f, "{confirmed} of {planned} confirmed: {}", list(classes))
            }
            FaultOutcome::Unconfirmed { missing } => {
                let missing: Vec<_> = missing.iter().map(ToString::to_string).collect();
                write!(f, "no {} fault was confirmed", missing.join(" or "))
            }
            FaultOutcome::Interrupted { missing } => write!(
                f,
                "the run ended before these fault classes were confirmed: {}",
                list(missing)
            ),
            FaultOutcome::NotHealed { unhealed } => unhealed.fmt(f),
        }?;
        if let Some(count) = self.after_stop {
            write!(f, "; the run stopped before {count} of the planned faults")?;
        }
        let short_time = self.short_time;
        short_time.map_or(Ok(()), |short| write!(f, "; {short}"))
    }
}

impl Display for ShortTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`--time` was too short for this system, so {} did not start (repeat this plan with \
             `--time {}s`)",
            counted(self.unstarted, "fault"),
            self.suggested_s
        )
    }
}

impl Display for NoFailover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = counted(self.faults, "fault");
        let longest = duration(self.longest_ms);
        write!(
            f,
            "{faults} took out the leader for up to {longest}, but no other node led; "
        )?;
        match self.remedy {
            FailoverRemedy::FaultDuration => f.write_str(
                "use a longer `--fault-duration` or, in a plan that lists its faults, a longer \
                 `for_ms` or `await_elections = true`",
            ),
            FailoverRemedy::Time { suggested_s } => {
                write!(
                    f,
                    "`--time` was too short for this system (try `--time {suggested_s}s`)"
                )
            }
            FailoverRemedy::ElectionTimeout { timeout_ms } => write!(
                f,
                "raise the target's `timeouts.election` from {}, or set `failover = false` if it \
                 has none",
                duration(timeout_ms)
            ),
        }
    }
}

impl Display for NoDataFailover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("no node")?;
        if !self.groups.is_empty() {
            write!(f, " of {}", self.groups.join(" or "))?;
        }
        write!(
            f,
            " took over from a leader that was down or cut off; raise the target's \
             `timeouts.election` from {}, set its `failover = false` if it has none, or accept \
             this with `must_fail_over = false` in a plan",
            duration(self.timeout_ms)
        )
    }
}

impl Display for UnconfirmedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (outcome, evidence): (_, &dyn Display) = match &self.effect {
            FaultEffect::Installed(proof) => ("took effect", proof),
            FaultEffect::Skipped(reason) => ("was skipped", reason),
            FaultEffect::NoEffect(reason) => ("had no effect", reason),
            FaultEffect::Indeterminate(reason) => ("has an unknown effect", reason),
        };
        write!(f, "{} {outcome}", self.fault)?;
        if !self.healed {
            f.write_str(" and could not be healed")?;
        }
        write!(f, ": {evidence}")
    }
}

impl Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Name the main phase, because the verdict's other counts include all phases.
        let operations = counted(self.ok, "operation");
        let successes = format!("{operations} of the main phase succeeded");
        let share = match (self.ok_during_faults, self.ok_after_outage) {
            (Some(count), _) => format!(", {} of them during faults", grouped(count)),
            (_, Some(count)) => format!(", {} of them after an outage", grouped(count)),
            (None, None) => String::new(),
        };
        match &self.outcome {
            ServiceOutcome::Sufficient => write!(f, "{successes}{share}"),
            ServiceOutcome::TooFewSuccesses {
                required,
                duration_s,
            } => write!(
                f,
                "{successes} in {duration_s} s; at least {required} are required"
            ),
            ServiceOutcome::Starved { shortfalls, period } => {
                write!(f, "{} {period}", list(shortfalls))
            }
        }
    }
}

impl Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = match self.workload {
            Some(workload) => format!("{workload} {}", self.kind),
            None => self.kind.to_string(),
        };
        match self.invoked {
            0 => write!(f, "no {noun} was attempted"),
            invoked => write!(f, "{} of {} succeeded", self.ok, counted(invoked, &noun)),
        }
    }
}

impl Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Period::MainPhase => f.write_str("in the main phase"),
            Period::DuringFaults { faults } => {
                let faults = fault_list(faults);
                write!(f, "during {faults}, which left a majority connected")
            }
            Period::AfterOutage { faults } => write!(f, "after {}", fault_list(faults)),
        }
    }
}

impl Display for ShardCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.unproven.is_empty() {
            let names = self.unproven.join(", ");
            write!(
                f,
                "the latest writes to {names} failed or predate the last heal, and no probe got \
                 there (hash the keys, or raise --recovery-bound); "
            )?;
        }

        let failed_over = self.failovers.iter().filter(|(_, count)| **count > 0);
        let names = Vec::from_iter(failed_over.map(|(name, _)| name.as_str()));
        write!(f, "{} of {} failed over", names.len(), self.failovers.len())?;
        if !names.is_empty() {
            write!(f, ": {}", names.join(", "))?;
        }
        if self.interrupted_moves > 0 {
            write!(
                f,
                "; {} interrupted",
                counted(self.interrupted_moves, "move")
            )?;
        }
        Ok(())
    }
}

impl Display for Baseline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operations = counted(self.operations, "operation");
        write!(
            f,
            "{} of {operations} failed without any fault",
            grouped(self.failed)
        )
    }
}

impl Baseline {
    /// Says what to do if most operations failed. It names only settings that can still help.
    pub(crate) fn advice(self) -> String {
        /// A request that gets no response for this long, without a fault, is stuck and not slow.
        const STUCK_MS: u64 = 10_000;

        let remedy = if self.timed_out <= self.failed / 2 {
            "see the errors of the failed operations in the report".to_owned()
        } else if self.longest_timeout_ms >= STUCK_MS {
            let timeout = duration(self.longest_timeout_ms);
            format!("requests got no response even within {timeout}, so see the nodes' logs")
        } else {
            "most of the failures were timeouts, so raise --op-timeout".to_owned()
        };
        if self.is_rate_lowest {
            remedy
        } else {
            format!("{remedy}; if the nodes are overloaded, lower --rate")
        }
    }
}

impl Display for ClusterActivity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&counted(self.elections, "election"))?;
        if self.two_leaders > 0 {
            let periods = counted(self.two_leaders, "period");
            let reads = counted(self.reads_at_old_leader, "read");
            write!(f, ", {periods} with two leaders ({reads} at the old one)")?;
        }
        for (key, noun) in [
            ("snapshots", "snapshot"),
            ("snapshots_installed", "snapshot transfer"),
            ("starts_from_snapshot", "snapshot restore"),
            ("log_turns", "log rotation"),
            ("member_changes", "membership change"),
        ] {
            if let Some(count @ 1..) = self.traced.get(key) {
                write!(f, ", {}", counted(count, noun))?;
            }
        }
        Ok(())
    }
}

impl Display for ScenarioProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let completed = self.completed;
        let steps = counted(self.steps, "step");
        match &self.outcome {
            ScenarioOutcome::Completed | ScenarioOutcome::Incomplete => {
                write!(f, "{completed} of {steps} completed")
            }
            ScenarioOutcome::Interrupted => write!(f, "interrupted after {completed} of {steps}"),
            ScenarioOutcome::StepMissed { first } => first.fmt(f),
        }
    }
}
