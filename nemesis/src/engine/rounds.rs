//! Rounds, which give faults a scope, and the recovery after the last round of an episode.

use std::time::Duration;

use super::{
    Engine,
    cluster::Answers,
    outcome::{Break, Flow, Halt, Outage, RoundRecord},
    source::StepSource,
};
use crate::{
    node::Node,
    planner::atlas::CATCH_UP_MS,
    step::{Condition, Workload},
};

impl Engine<'_> {
    /// Executes the steps of `source` as the round `number`. A missed step ends only the round,
    /// unless it is in the setup, round 0, on which all others depend.
    pub(crate) fn play_round(&mut self, number: usize, source: &mut dyn StepSource) -> Flow {
        self.round = number;
        self.round_record = RoundRecord::default();
        self.substitute_leaders.clear();
        self.cluster.begin_round();
        match self.run(source) {
            None | Some(Ok(_) | Err(Break::Failed(_))) => {
                self.await_ends(&self.open_ids(|open| open.is_timed))
            }
            Some(Err(Break::Missed(_))) if number > 0 => {
                // The steps that would have cleaned up did not run.
                self.set_workload(Workload::Resume);
                self.await_service_under_open_faults()?;
                self.heal_faults(&self.open_ids(|open| open.round > 0))
            }
            Some(Err(end)) => Err(end),
        }
    }

    /// Makes the first step that begins after the time `end` miss, which ends its round. So does
    /// one that begins after steering has proved futile.
    pub(crate) fn end_round_at(&mut self, end: Option<Duration>) {
        self.round_end = end;
    }

    /// Returns the shards that missed the bound of the last recovery.
    pub(crate) fn take_unserved_shards(&mut self) -> Vec<String> {
        std::mem::take(&mut self.unserved_shards)
    }

    /// Returns the number of nodes, without spares.
    pub(crate) fn node_count(&self) -> u16 {
        self.model.topology.count()
    }

    /// Returns the record of the current round, which ends now.
    pub(crate) fn take_round_record(&mut self) -> RoundRecord {
        self.round_record.end_ns = self.now_ns();
        std::mem::take(&mut self.round_record)
    }

    /// Waits for the service that is owed under the faults that rounds have left active.
    pub(crate) fn await_service_under_open_faults(&mut self) -> Flow {
        if self.open.iter().all(|open| open.round == 0) {
            return Ok(());
        }
        self.await_owed_service()
    }

    /// Forgets all names, heals all faults and waits until every node serves. A later election must
    /// not hide a node that cannot rejoin. Does not wait if the episode's `outage` ends the run.
    pub(crate) fn finish_episode(&mut self, outage: Option<&Outage>) -> Flow {
        self.bound.clear();
        self.set_workload(Workload::Resume);
        let is_abandoned = outage.is_some_and(|outage| self.cluster.abandon_at(outage));
        let healed = self.heal_faults(&self.open_ids(|_| true));
        if is_abandoned {
            return Err(Break::Halt(Halt::Abandoned));
        }
        healed?;
        self.await_recovery()
    }

    /// Returns true if, since the last call, the cluster recovered only after the nodes whose clock
    /// was stepped back had been restarted.
    pub(crate) fn take_needed_clock_restart(&mut self) -> bool {
        std::mem::take(&mut self.needed_clock_restart)
    }

    /// Waits until the cluster has recovered. If it does not, restarts any nodes whose clock a
    /// heal has stepped back, and waits again.
    pub(super) fn await_recovery(&mut self) -> Flow {
        let start_ns = self.now_ns();
        if self.await_every_node()? {
            return Ok(());
        }
        if self.cluster.revive()
            && self.restart_stepped_back(start_ns)?
            && self.await_every_node()?
        {
            self.needed_clock_restart = true;
            return Ok(());
        }
        Err(Break::Halt(Halt::Unrecovered))
    }

    /// Restarts the nodes that a backward step may have delayed at `time_ns`. Returns false if
    /// there are none.
    fn restart_stepped_back(&mut self, time_ns: u64) -> Flow<bool> {
        let nodes = self.cluster.stepped_back(time_ns);
        for node in &nodes {
            let kill = format!("kill {node}")
                .parse()
                .expect("it has no placeholder");
            self.inject(&kill, None, None)?;
            self.heal_faults(&[self.last_fault_id])?;
        }
        Ok(!nodes.is_empty())
    }

    /// Waits until every node that has clients, and every shard, has answered a write. Returns
    /// false if a node crashes, or if the bound passes first.
    fn await_every_node(&mut self) -> Flow<bool> {
        let before = self.observe_without_status();
        let start_ns = self.now_ns();
        let mut has_crash = false;

        self.cluster.want_answers(Answers::FromEveryShard);
        let is_in_time = self.until_deadline(self.limits.bound, |engine| {
            has_crash = !engine.cluster.revive();
            let now = engine.observe_without_status();
            let serves = |node: &Node| now.ok_at(&[*node]) > before.ok_at(&[*node]);
            let do_shards_serve = engine.cluster.unserved_shards(start_ns).is_empty();
            has_crash || do_shards_serve && engine.limits.served.iter().all(serves)
        })?;

        self.unserved_shards = if is_in_time {
            Vec::new()
        } else {
            self.cluster.unserved_shards(start_ns)
        };
        self.cluster.want_answers(Answers::Unneeded);
        Ok(is_in_time && !has_crash)
    }

    /// Waits until no acknowledged write depends on a single disk; see [`crate::planner::atlas`].
    pub(super) fn await_catch_up(&mut self) -> Flow {
        self.await_recovery()?;
        self.until_deadline(self.limits.election, |engine| {
            engine.cluster.is_status_fresh()
        })?;
        let before = self.observe_with_status();
        let topology = &self.model.topology;
        let nodes = topology.members(None);
        let caught_up = Condition::CaughtUp("$all".parse().expect("the name is valid"));
        self.until_deadline(Duration::from_millis(CATCH_UP_MS), |engine| {
            let now = engine.observe_with_status();
            caught_up.evaluate(topology, &now, &before, &nodes).holds
        })?;
        Ok(())
    }
}
