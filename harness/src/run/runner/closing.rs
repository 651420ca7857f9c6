//! The steps between recovery and the final reads that make latent damage visible.
//!
//! If reads go through the leader, a follower's state is invisible until it leads, and no node's
//! disk is read until it restarts. The replicas lead first, since a restart can repair their state.

use super::Runner;
use crate::checks::has_remaining_fault;
use crate::finding::facts::{Closing, Unhealed};
use crate::run::error::RunError;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{AdminCommandKind, Observer as _};
use ordeal_nemesis::internal::{FaultReport, ScheduledFault};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The planned duration of each step. A step also waits for its election or restart.
const STEP_MS: u64 = 10;

/// The interval between checks for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Runner<'_> {
    /// Makes the replicas lead in turn and restarts all nodes, as far as the plan says so. Does
    /// nothing if the run has already failed or was interrupted.
    pub(in crate::run) async fn close(&mut self) -> Result<(), RunError> {
        let record = &self.record;
        let steps = self.plan.phases.closing;
        let has_recovered = !record.served.is_empty() && !record.served.contains(&None);
        let is_sound = has_recovered && record.stalled_groups.is_empty();
        if !is_sound || record.interrupted.is_some() || steps.is_empty() {
            return Ok(());
        }
        let mut closing = Closing::default();
        let mut reports = Vec::new();
        if self.setting.time_for_faults() == Some(Duration::ZERO) {
            self.record.limit = self.setting.limit.map(|limit| limit.total);
            return Ok(());
        }
        if steps.rotate_leaders && self.cluster.reports_leader() {
            self.live.phase("leader rotation");
            sleep(self.setting.parts.target.times().settle).await;
            self.rotate_leaders(&mut closing.leaders, &mut reports)
                .await?;
        }
        if steps.final_restart && self.has_time_for_step() {
            self.live.phase("final restart");
            closing.has_restarted = true;
            // One group at a time, because a node may need another group in order to start.
            for group in self.plan.topology().groups() {
                closing.has_restarted &= self
                    .extra_step("kill all", Some(group), &mut reports)
                    .await?;
            }
        }
        self.record.closing = Some(closing);
        self.recover_again(reports).await
    }

    /// Returns true unless the run was interrupted, or its limit leaves no time for faults.
    fn has_time_for_step(&self) -> bool {
        let is_late = self.setting.time_for_faults() == Some(Duration::ZERO);
        !is_late && !self.setting.interrupt.is_requested()
    }

    /// Repeats the recovery probe after the closing steps, whose faults are `reports`. If it
    /// passes, the record of the first probe is restored. It then gains these faults only if the
    /// guarantees have a loss window.
    async fn recover_again(&mut self, reports: Vec<FaultReport>) -> Result<(), RunError> {
        let record_before = self.record.clone();
        let active = self.deployed.active_faults();
        if has_remaining_fault(&reports, &active) {
            let unhealed = Unhealed::new(&reports, active);
            self.record.probe_skip_reason = Some(unhealed.to_string());
            self.record.still_active = unhealed.active;
        }
        self.record.faults.extend(reports);
        self.record.phases.last_heal = self.setting.clock.now();
        self.recover().await?;
        let record = &self.record;
        let has_failed = record.probe_skip_reason.is_some()
            || record.served.contains(&None)
            || !record.stalled_groups.is_empty();
        if !has_failed {
            let record_after = std::mem::replace(&mut self.record, record_before);
            let stall = &mut self.record.stalled_until_restart;
            *stall = stall.or(record_after.stalled_until_restart);
            if self.plan.checks.guarantees.loss_window.is_some() {
                self.record.faults = record_after.faults;
            }
        }
        Ok(())
    }

    /// Changes the leader once for each other member of the admin group, and sends the final reads
    /// after each election of a node that is not yet in `led`.
    async fn rotate_leaders(
        &mut self,
        led: &mut BTreeSet<Node>,
        reports: &mut Vec<FaultReport>,
    ) -> Result<(), RunError> {
        let topology = self.plan.topology();
        let group = topology.admin_group();
        let mut members = topology.members(Some(group));
        if topology.has_shards(members[0]) {
            members = self.cluster.shard_members().unwrap_or(members);
        }
        let admin = self.deployed.fault_backends().admin;
        let can_transfer = admin.is_some_and(|admin| admin.supports(AdminCommandKind::Transfer));
        let mut untried = members.clone();
        for round in 1..=members.len() {
            let Some(leader) = self.await_leader(&members).await else {
                break;
            };
            if led.insert(leader) {
                self.read_through(leader).await?;
            }
            untried.retain(|node| !led.contains(node));
            if round == members.len() || !self.has_time_for_step() {
                break;
            }
            let step = match untried.pop() {
                None => break,
                Some(next) if can_transfer => format!("transfer {next}"),
                Some(_) => "isolate leader".to_owned(),
            };
            self.extra_step(&step, Some(group), reports).await?;
        }
        Ok(())
    }

    /// Waits until new polls show that exactly one of `members` leads, and returns it. After the
    /// election timeout, returns any of them that claims to lead.
    async fn await_leader(&self, members: &[Node]) -> Option<Node> {
        let since = Instant::now();
        let until = since + self.plan.election_timeout();
        loop {
            let mut leaders = self.cluster.leaders();
            leaders.retain(|node| members.contains(node));
            let has_sole_leader =
                leaders.len() == 1 && self.cluster.is_from_after(since.into_std());
            if has_sole_leader || Instant::now() >= until {
                return leaders.first().copied();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Injects the fault `text` in `group`, and adds it to `reports`. Returns true if it was
    /// confirmed.
    pub(super) async fn extra_step(
        &self,
        text: &str,
        group: Option<&str>,
        reports: &mut Vec<FaultReport>,
    ) -> Result<bool, RunError> {
        let model = self.plan.model();
        let mut fault = model.parse(text).expect("the notation is valid");
        let has_several_roles = model.topology.roles.len() > 1;
        fault.scope = if has_several_roles {
            group.map(str::to_owned)
        } else {
            None
        };
        let earlier = self.record.faults.iter().chain(&*reports);
        let id = earlier.map(|report| report.planned.id).max().unwrap_or(0);
        let planned = ScheduledFault {
            id: id.saturating_add(1),
            at_ms: 0,
            for_ms: STEP_MS,
            fault,
        };
        let report = self.inject_alone(planned).await?;
        let is_confirmed = report.effect.is_installed();
        reports.push(report);
        Ok(is_confirmed)
    }
}
