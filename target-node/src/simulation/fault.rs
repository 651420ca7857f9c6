//! Injects faults and admin commands into a simulation.

use std::ops::RangeInclusive;

use rand::RngExt;

use super::Broken;
use super::environment::Fault;
use super::event_queue::TICK;
use super::invariant::node_index;
use super::summary::Count;
use super::world::{ScheduledEvent, World};
use crate::raft::{Change, Raft};
use crate::storage::ExitKind;

impl World {
    pub(super) fn fault(&mut self) -> Result<(), Broken> {
        if self.is_healed || self.environment.faults.is_empty() {
            return Ok(());
        }
        let pause = self.rng.random_range(TICK..=self.environment.fault_pause);
        self.event_queue.schedule(pause, ScheduledEvent::Fault);
        let index = self.rng.random_range(0..self.environment.faults.len());
        match self.environment.faults[index] {
            Fault::Exit(kind) => {
                let id = self.any_node();
                return self.crash_all(id..=id, kind);
            }
            Fault::PowerLoss => {
                return self.crash_all(1..=self.nodes.len() as u64, ExitKind::PowerLoss);
            }
            Fault::Partition => self.network.change(&mut self.rng, &mut self.summary),
            Fault::Pause => self.pause(),
            Fault::Transfer => return self.transfer(),
            Fault::ForceElection => return self.force_election(),
            Fault::Change => return self.change(),
        }
        Ok(())
    }

    fn crash_all(&mut self, victims: RangeInclusive<u64>, kind: ExitKind) -> Result<(), Broken> {
        for id in victims {
            self.crash(id, kind)?;
            let pause = self.rng.random_range(1..=20 * TICK);
            self.event_queue
                .schedule(pause, ScheduledEvent::Restart(id));
        }
        Ok(())
    }

    /// Requests a leadership transfer to a random node.
    fn transfer(&mut self) -> Result<(), Broken> {
        let to = self.any_node();
        self.command_all(|raft| {
            // Nodes other than the leader reject the request.
            let _ = raft.transfer(to);
            None
        })
    }

    /// Calls `command` on each running node in turn, and handles that node's output before any
    /// other event reaches it.
    fn command_all(&mut self, command: impl Fn(&mut Raft) -> Option<Count>) -> Result<(), Broken> {
        for id in 1..=self.nodes.len() as u64 {
            if self.nodes[node_index(id)].is_stopped(self.now()) {
                continue;
            }
            self.observe(id);
            let count = self.node(id).raft.as_mut().and_then(&command);
            if let Some(count) = count {
                self.summary.add(count, 1);
            }
            self.handle_output(id)?;
        }
        Ok(())
    }

    /// Makes a random node campaign or step down. Half of the time, the link from the node to its
    /// leader is partitioned first, so that the leader does not notice immediately.
    fn force_election(&mut self) -> Result<(), Broken> {
        let id = self.any_node();
        if self.nodes[node_index(id)].is_stopped(self.now()) {
            return Ok(());
        }
        let steps_down = self.rng.random();
        self.observe(id);
        let leader = self.node(id).raft.as_ref().and_then(Raft::leader);
        if let Some(leader) = leader.filter(|&leader| leader != id && self.rng.random()) {
            self.network.cut((id, leader), &mut self.summary);
        }
        if let Some(raft) = &mut self.node(id).raft {
            let is_done = if steps_down {
                raft.step_down()
            } else {
                raft.campaign();
                true
            };
            self.summary.add(Count::Nudges, u64::from(is_done));
        }
        self.handle_output(id)
    }

    /// Requests a random membership change from every node that considers itself the leader.
    fn change(&mut self) -> Result<(), Broken> {
        let id = self.any_node();
        let change = match self.rng.random_range(0..7) {
            0 => Change::AddLearner(id),
            1 | 2 => Change::AddVoter(id),
            3 => Change::Promote(id),
            4 | 5 => Change::Remove(id),
            _ => {
                let count = self.nodes.len() as u64;
                let mut some = || (1..=count).filter(|_| self.rng.random()).collect();
                let (voters, learners) = (some(), some());
                Change::Replace { voters, learners }
            }
        };
        self.command_all(|raft| raft.change(&change).is_ok().then_some(Count::Changes))
    }

    /// Pauses a random process for up to 40 ticks. Its clock keeps running.
    fn pause(&mut self) {
        let id = self.any_node();
        let pause = self.rng.random_range(1..=40 * TICK);
        let until = self.now() + pause;
        let node = self.node(id);
        if node.raft.is_none() || node.paused_until > until {
            return;
        }
        node.paused_until = until;
        self.event_queue.schedule(pause, ScheduledEvent::Resume(id));
        self.summary.add(Count::Pauses, 1);
    }

    /// Delivers the events that were queued while node `id` was paused, in their original order.
    /// Does nothing if the node is still paused.
    pub(super) fn resume(&mut self, id: u64) -> Result<(), Broken> {
        let now = self.now();
        let node = self.node(id);
        if node.paused_until > now {
            return Ok(());
        }
        for event in std::mem::take(&mut node.backlog) {
            self.handle_event(event)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Plan;
    use super::*;

    /// If the events were reordered, a late sync notification for an early batch would lower the
    /// durable batch number, and messages that wait for a later batch would never be sent.
    #[test]
    fn events_queued_during_a_pause_keep_their_order() {
        let mut world = World::new(1, Plan::default(), false);
        let synced = |batch| ScheduledEvent::Synced {
            node: 1,
            incarnation: 1,
            batch,
        };
        let batches = |world: &World| -> Vec<u64> {
            let batch = |event: &ScheduledEvent| match event {
                ScheduledEvent::Synced { batch, .. } => *batch,
                _ => 0,
            };
            world.nodes[0].backlog.iter().map(batch).collect()
        };
        world.node(1).paused_until = 500;
        world.handle_event(synced(1)).unwrap();
        world.resume(1).unwrap();
        assert_eq!(batches(&world), [1], "the node is still paused");
        // The pause has expired, but this event arrives before the resume event.
        world.node(1).paused_until = 0;
        world.handle_event(synced(2)).unwrap();
        assert_eq!(batches(&world), [1, 2]);
        world.resume(1).unwrap();
        assert!(batches(&world).is_empty() && world.nodes[0].durable == 2);
    }
}
