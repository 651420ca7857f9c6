//! What goes wrong in a world, and what is asked of it by those who run it.

use std::ops::RangeInclusive;

use rand::RngExt;

use super::Broken;
use super::environment::Fault;
use super::event_queue::TICK;
use super::invariant::place;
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
        let place = self.rng.random_range(0..self.environment.faults.len());
        match self.environment.faults[place] {
            Fault::End(end) => {
                let id = self.any_node();
                return self.end_all(id..=id, end);
            }
            Fault::PowerLoss => {
                return self.end_all(1..=self.nodes.len() as u64, ExitKind::PowerLoss);
            }
            Fault::Cut => self.network.change(&mut self.rng, &mut self.summary),
            Fault::Pause => self.pause(),
            Fault::Transfer => return self.transfer(),
            Fault::Nudge => return self.nudge(),
            Fault::Change => return self.change(),
        }
        Ok(())
    }

    fn end_all(&mut self, victims: RangeInclusive<u64>, end: ExitKind) -> Result<(), Broken> {
        for id in victims {
            self.end(id, end)?;
            let pause = self.rng.random_range(1..=20 * TICK);
            self.event_queue
                .schedule(pause, ScheduledEvent::Restart(id));
        }
        Ok(())
    }

    /// A leader is asked to hand over, to whomever.
    fn transfer(&mut self) -> Result<(), Broken> {
        let to = self.any_node();
        self.ask_all(|raft| {
            // Whoever does not lead refuses.
            let _ = raft.transfer(to);
            None
        })
    }

    /// Asks every process that runs for something, one after the other, and has each do what
    /// follows before anything else happens to it.
    fn ask_all(&mut self, ask: impl Fn(&mut Raft) -> Option<Count>) -> Result<(), Broken> {
        for id in 1..=self.nodes.len() as u64 {
            if self.nodes[place(id)].is_stopped(self.now()) {
                continue;
            }
            self.observe(id);
            let told = self.node(id).raft.as_mut().and_then(&ask);
            if let Some(count) = told {
                self.summary.add(count, 1);
            }
            self.carry_out(id)?;
        }
        Ok(())
    }

    /// Somebody wants a node to campaign now, or to lead no more. Whoever it follows may not hear
    /// of that for a while.
    fn nudge(&mut self) -> Result<(), Broken> {
        let id = self.any_node();
        if self.nodes[place(id)].is_stopped(self.now()) {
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
        self.carry_out(id)
    }

    /// Whoever leads is asked for another configuration.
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
        self.ask_all(|raft| raft.change(&change).is_ok().then_some(Count::Changes))
    }

    /// A process stops for a while, and its clock does not.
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

    /// What came while the process was stopped, it takes in now, in that order; nothing where it
    /// is still to be stopped.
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

    /// Else a late report of an early batch takes back what a later one has told: the last of these
    /// would be of a batch long known to be durable, and promises behind it would never leave.
    #[test]
    fn what_came_while_a_process_was_stopped_is_taken_in_in_that_order() {
        let mut world = World::new(1, Plan::default(), false);
        let synced = |batch| ScheduledEvent::Synced {
            node: 1,
            life: 1,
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
        assert_eq!(batches(&world), [1], "it is still to be stopped");
        // It may go on, and comes to this before it was told.
        world.node(1).paused_until = 0;
        world.handle_event(synced(2)).unwrap();
        assert_eq!(batches(&world), [1, 2]);
        world.resume(1).unwrap();
        assert!(batches(&world).is_empty() && world.nodes[0].durable == 2);
    }
}
