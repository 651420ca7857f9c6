//! Crashes during the first start, which happen before the cluster has ever served.

use super::Runner;
use crate::run::error::RunError;

impl Runner<'_> {
    /// Injects the plan's faults of the first start, one after another, until one is not reached.
    /// Each starts the nodes that are down, and leaves its own nodes down.
    pub(in crate::run) async fn crash_first_start(&mut self) -> Result<(), RunError> {
        let scheduled = self.plan.faults.scheduled().to_vec();
        for planned in scheduled {
            if !planned.fault.is_in_first_start() || self.setting.interrupt.is_requested() {
                continue;
            }
            let report = self.inject_alone(planned).await?;
            let is_reached = report.effect.is_installed();
            // A sweep plans more crashes than a first start has crash points, so a crash that was
            // not reached is recorded only if there is no other.
            if is_reached || self.record.faults.is_empty() {
                self.record.faults.push(report);
            }
            if !is_reached {
                break;
            }
        }
        Ok(())
    }

    /// Handles an `error` of the startup. If the cluster did not start after one of these crashes,
    /// that is a finding, which the recovery probe records. Any other error is returned.
    pub(in crate::run) async fn explain_failed_start(
        &mut self,
        error: RunError,
    ) -> Result<(), RunError> {
        use RunError::{DiedAtStart, NeverServed, NotSetUp};
        let has_crashed = self
            .record
            .faults
            .iter()
            .any(|fault| fault.effect.is_installed());
        let is_failed_start = matches!(
            error,
            DiedAtStart { .. } | NeverServed { .. } | NotSetUp { .. }
        );
        if !has_crashed || !is_failed_start {
            return Err(error);
        }
        let reason = "the cluster did not serve after crashes during its first start";
        self.live.log("warning", reason);
        self.record.interrupted = Some(reason.to_owned());
        let now = self.setting.clock.now();
        let phases = &mut self.record.phases;
        phases.stopped = now;
        phases.healed = now;
        phases.last_heal = now;
        self.recover().await
    }
}
