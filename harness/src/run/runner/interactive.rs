//! Connects the phases of a run to its prompt, if it has one.

use super::Runner;
use crate::finding::facts::{NodeEventKind, OwnCommands};
use crate::plan::Plan;
use crate::run::access::Access;
use crate::run::error::RunError;
use crate::run::events::Subscriber;
use crate::run::live::Live;
use crate::run::pause::pause;
use ordeal_nemesis::injector::Stop;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Runner<'_> {
    /// Returns the access for the session, if `plan` takes its steps from the prompt.
    pub(super) fn session_of(&self, plan: &Plan) -> Option<Access> {
        self.access().filter(|_| plan.faults.policy().reads_prompt)
    }

    fn access(&self) -> Option<Access> {
        let setting = self.setting;
        Some(Access {
            interaction: setting.interaction.clone()?,
            plan: self.plan.clone(),
            parts: setting.parts.clone(),
            workload: setting.workload.clone(),
            directory: setting.directory.clone(),
            clock: setting.clock,
            nodes: self.deployed.nodes.clone(),
            cluster: self.cluster.clone(),
            counters: self.context.recorder.counters.clone(),
            live: self.live.clone(),
            interrupt: setting.interrupt.clone(),
            stop: Stop::new(),
            frozen_reports: None,
        })
    }

    /// Returns a future that announces the first violation, and yields it if it ends the faults.
    pub(super) fn stopping_violation(&self) -> impl Future<Output = String> + use<> {
        let first = self.setting.violation.clone();
        let interaction = self.setting.interaction.clone();
        let live = self.live.clone();
        let only_watches =
            self.plan.watches_for_violations() && !self.plan.phases.stop_on_violation;
        async move {
            let violation = first.wait().await;
            live.announce_violation(violation);
            if let Some(interaction) = interaction
                && let Some(&since) = interaction.first_exec.get()
            {
                live.log("note", OwnCommands { since });
            }
            if only_watches {
                std::future::pending::<()>().await;
            }
            violation.clone()
        }
    }

    /// Pauses the run if it has a violation at which the user wants that. `faults` is the request
    /// that ends the injection. Returns true if it has paused.
    pub(in crate::run) async fn pause_if_violated(&self, faults: Stop) -> Result<bool, RunError> {
        let (Some(violation), Some(access)) = (self.setting.violation.get(), self.access()) else {
            return Ok(false);
        };
        let interaction = access.interaction.clone();
        let is_wanted = std::mem::take(&mut *interaction.is_pause_pending.lock());
        if !is_wanted || access.is_stopped() {
            return Ok(false);
        }
        self.live.announce_violation(violation);
        let clock = self.load_monitor.clock.clone();
        let workers = self.control.stop.clone();
        let stop_run = move || {
            faults.request();
            workers.cancel();
        };
        tokio::task::spawn_blocking(move || pause(access, &clock, stop_run)).await?;
        interaction.prompt.restore_terminal();
        Ok(true)
    }

    /// Replaces the plan of a session by the scenario that it recorded. Returns false if the run is
    /// no session.
    pub(super) fn adopt_recorded_plan(&mut self) -> bool {
        let Some(interaction) = &self.setting.interaction else {
            return false;
        };
        let Some(recorded) = interaction.recorded_plan.lock().take() else {
            return false;
        };
        interaction.prompt.restore_terminal();
        self.plan = recorded;
        true
    }
}

/// Returns a subscriber that logs each node that reports itself as leader, if `plan` wants that.
pub(super) fn election_announcer(plan: &Plan, live: Arc<Live>) -> Subscriber {
    let is_wanted = plan.faults.policy().announces_elections;
    let topology = plan.topology();
    let has_shards = move |node| topology.has_shards(node);
    let announced = Mutex::new(BTreeSet::new());
    Box::new(move |event| {
        if is_wanted
            && let NodeEventKind::Status { role, term, group } = &event.kind
            && role == "leader"
            && group.is_some() == has_shards(event.node)
        {
            match term {
                _ if let Some(group) = group => {
                    live.log("leader", format!("{}, group {group}", event.node));
                }
                // A deposed leader claims its old term again when it resumes.
                Some(term @ 1..) if !announced.lock().insert((event.node, *term)) => {}
                Some(term @ 1..) => live.log("leader", format!("{}, term {term}", event.node)),
                _ => live.log("leader", event.node),
            }
        }
    })
}
