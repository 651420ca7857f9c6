//! The closing phase, between recovery and the final reads. It exposes latent damage by making each
//! replica the leader, and then restarting all nodes.
//!
//! If reads go through the leader, a follower's state is invisible until it leads, and no node's
//! disk is read until it restarts. The replicas lead first, since a restart can repair their state.

use super::context::RunContext;
use super::final_reads::read_all;
use super::injector::FaultInjector;
use super::probers::Probers;
use crate::finding::facts::Closing;
use crate::run::error::RunError;
use crate::run::worker::RunPhase;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{AdminCommandKind, Observer as _};
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _, FaultReport};
use ordeal_workloads::{Key, Request};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The interval between checks for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The results of the closing phase.
#[derive(Default)]
pub(super) struct ClosingRecord {
    pub(super) outcome: Closing,
    /// The leader changes and restarts that the phase injected.
    pub(super) faults: Vec<FaultReport>,
}

/// The closing phase.
pub(super) struct ClosingPhase<'r> {
    run: &'r RunContext<'r>,
    injector: &'r FaultInjector,
    probers: &'r mut Probers,
    /// The keys that are read through each leader.
    used_keys: &'r BTreeSet<Key>,
    /// The faults of the earlier phases.
    earlier_faults: &'r [FaultReport],
    record: ClosingRecord,
}

impl<'r> ClosingPhase<'r> {
    pub(super) fn new(
        run: &'r RunContext<'r>,
        injector: &'r FaultInjector,
        probers: &'r mut Probers,
        used_keys: &'r BTreeSet<Key>,
        earlier_faults: &'r [FaultReport],
    ) -> Self {
        ClosingPhase {
            run,
            injector,
            probers,
            used_keys,
            earlier_faults,
            record: ClosingRecord::default(),
        }
    }

    /// Makes the replicas lead in turn and then restarts all nodes, each if the plan asks for it.
    pub(super) async fn execute(mut self) -> Result<ClosingRecord, RunError> {
        let run = self.run;
        let steps = run.plan.phases.closing;

        if steps.rotate_leaders && run.cluster.reports_leader() {
            run.live.phase("leader rotation");
            sleep(run.setting.parts.target.times().settle).await;
            self.rotate_leaders().await?;
        }
        if steps.final_restart && self.has_time_for_step() {
            run.live.phase("final restart");
            self.restart_all().await?;
        }
        Ok(self.record)
    }

    /// Returns true unless the run was interrupted, or its limit leaves no time for faults.
    fn has_time_for_step(&self) -> bool {
        let setting = self.run.setting;
        let is_late = setting.time_for_faults() == Some(Duration::ZERO);
        !is_late && !setting.interrupt.is_requested()
    }

    /// Changes the leader once for each other member of the admin group, which is the replication
    /// group that accepts admin commands. Reads all data through each node that leads for the first
    /// time.
    async fn rotate_leaders(&mut self) -> Result<(), RunError> {
        let topology = self.run.plan.cluster.topology();
        let group = topology.admin_group();
        let mut members = topology.members(Some(group));

        // With shards, only the replicas of the shard on which faults act can take turns.
        if topology.has_shards(members[0]) {
            members = self.run.cluster.shard_members().unwrap_or(members);
        }

        let admin = self.run.deployed.fault_backends().admin;
        let can_transfer = admin.is_some_and(|admin| admin.supports(AdminCommandKind::Transfer));

        let mut untried = members.clone();
        for round in 1..=members.len() {
            let Some(leader) = self.await_leader(&members).await else {
                break;
            };
            let is_new_leader = self.record.outcome.leaders.insert(leader);
            if is_new_leader {
                self.read_through(leader).await?;
            }

            untried.retain(|node| !self.record.outcome.leaders.contains(node));
            if round == members.len() || !self.has_time_for_step() {
                break;
            }
            let Some(next) = untried.pop() else {
                break;
            };

            // If the target has no command to transfer the leadership, isolating the leader forces
            // an election. Any node may win that, including one that has already led.
            let fault = if can_transfer {
                format!("transfer {next}")
            } else {
                "isolate leader".to_owned()
            };
            self.inject(&fault, group).await?;
        }
        Ok(())
    }

    /// Waits until new polls show that exactly one of `members` leads, and returns it. After the
    /// election timeout, returns any of them that claims to lead.
    async fn await_leader(&self, members: &[Node]) -> Option<Node> {
        let cluster = &self.run.cluster;
        let start = Instant::now();
        let end = start + self.run.plan.cluster.election_timeout();

        loop {
            let mut leaders = cluster.leaders();
            leaders.retain(|node| members.contains(node));
            let has_sole_leader = leaders.len() == 1 && cluster.is_from_after(start.into_std());
            if has_sole_leader || Instant::now() >= end {
                return leaders.first().copied();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends the final reads that change nothing to `leader`, or to n1 if it serves no clients.
    /// They are recorded as ordinary reads. The durability check thus ignores them, and cannot take
    /// them as proof of data that the restart afterward loses.
    async fn read_through(&mut self, leader: Node) -> Result<(), RunError> {
        let mut reads = self.run.setting.workload.final_requests(self.used_keys);
        reads.retain(Request::is_read);

        let leader_index = usize::from(leader.0) - 1;
        let serves_clients = leader_index < self.probers.count();
        let session = self
            .probers
            .session(if serves_clients { leader_index } else { 0 });

        let clock = &self.run.deadline_clock;
        let deadline = Deadline::new(clock.now_ns(), self.run.plan.phases.recovery_bound.0);
        let should_give_up = |_| deadline.has_passed(clock);
        read_all(session, &reads, RunPhase::Recovery, should_give_up).await?;
        Ok(())
    }

    /// Kills and restarts one group at a time, because a node may need another group to start.
    async fn restart_all(&mut self) -> Result<(), RunError> {
        let mut are_all_confirmed = true;
        for group in self.run.plan.cluster.topology().groups() {
            let is_confirmed = self.inject("kill all", group).await?;
            are_all_confirmed &= is_confirmed;
        }
        self.record.outcome.has_restarted = are_all_confirmed;
        Ok(())
    }

    /// Injects and records the fault `notation` in `group`. Returns true if it was confirmed.
    async fn inject(&mut self, notation: &str, group: &str) -> Result<bool, RunError> {
        let earlier = self.earlier_faults.iter().chain(&self.record.faults);
        let report = self
            .injector
            .inject_unplanned(self.run, notation, Some(group), earlier)
            .await?;

        let is_confirmed = report.effect.is_installed();
        self.record.faults.push(report);
        Ok(is_confirmed)
    }
}
