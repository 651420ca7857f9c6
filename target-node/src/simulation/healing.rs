//! The liveness check: after all faults are healed, the cluster must converge.
//!
//! ```text
//!   faults   │ healed, clients continue        │ clients stop, one final write
//!            │ until all nodes follow a leader │ until all logs and states are equal
//!            │ at most 200 ticks               │ at most 200 ticks
//! ```
//!
//! Most simulations end each phase as soon as its condition holds. One in ten runs to the time
//! limits and must have equal logs and states at the end. If Raft does not guarantee progress, for
//! example without jitter ([`Environment::is_live`](super::environment::Environment::is_live)), the
//! same phases run and all other invariants are checked, but a failure to converge is tolerated.

use super::event_queue::{TICK, Time};
use super::invariant::node_index;
use super::summary::Count;
use super::world::World;
use super::{Broken, Invariant};
use crate::raft::{Index, LogId, Raft};

/// The time limit for the healed cluster to serve clients again, in ticks.
const SERVING_TICKS: Time = 200;

/// The time limit for all nodes to converge after the clients stop, in ticks.
const QUIET_TICKS: Time = 200;

/// The maximum time from the acknowledgement of a write until all nodes have applied it while
/// clients are active, in ticks.
const LAG_TICKS: Time = 60;

/// The interval between convergence checks, in ticks.
const POLL_TICKS: Time = 4;

fn broken(detail: String) -> Broken {
    Broken {
        invariant: Invariant::Convergence,
        detail,
    }
}

impl World {
    pub(super) fn simulate(&mut self) -> Result<(), Broken> {
        self.run_until(self.environment.fault_ticks * TICK)?;
        self.heal()?;
        let recovery = self.serve();
        self.tolerate_if_not_live(recovery)?;
        self.clients.are_stopped = true;
        let agreement = self.agree();
        self.tolerate_if_not_live(agreement)?;
        self.summary.add(Count::Ticks, self.now() / TICK);
        Ok(())
    }

    fn tolerate_if_not_live(&mut self, result: Result<(), Broken>) -> Result<(), Broken> {
        match result {
            Err(broken)
                if broken.invariant == Invariant::Convergence && !self.environment.is_live =>
            {
                self.summary.add(Count::Unpromised, 1);
                Ok(())
            }
            result => result,
        }
    }

    /// Heals all faults and establishes Raft's timing requirement: messages and syncs are much
    /// faster than the election timeout (Raft paper, section 5.6).
    fn heal(&mut self) -> Result<(), Broken> {
        self.is_healed = true;
        self.network.heal();
        self.environment.sync_max = self.environment.sync_max.min(TICK / 2);
        // Limit the request rate to the throughput of the smallest replication window.
        self.environment.client_pause = self.environment.client_pause.max(2 * TICK);
        for id in 1..=self.nodes.len() as u64 {
            self.node(id).paused_until = 0;
            self.resume(id)?;
            self.start(id)?;
        }
        Ok(())
    }

    fn serve(&mut self) -> Result<(), Broken> {
        let end = self.now() + SERVING_TICKS * TICK;
        let mut result = Ok(());
        let mut was_following = false;
        let mut floors = Vec::new();
        while self.now() < end && (self.environment.is_thorough || !was_following) {
            self.run_until(self.now() + POLL_TICKS * TICK)?;
            let floor = self.clients.acknowledged_index();
            was_following |= self.following(floor).is_ok();
            // Clients keep writing, so only require the writes from `LAG_TICKS` ago to be applied.
            let polls =
                usize::try_from(LAG_TICKS / POLL_TICKS).expect("the poll count fits in usize");
            let earlier = floors.iter().rev().nth(polls).copied();
            result = self.following(earlier.unwrap_or(0)).map(|_| ());
            floors.push(floor);
        }
        if was_following { Ok(()) } else { result }
    }

    /// Proposes a final write and waits until it is committed and is the last entry in every log.
    fn agree(&mut self) -> Result<(), Broken> {
        let end = self.now() + QUIET_TICKS * TICK;
        let mut last = None;
        while self.now() < end {
            // A delayed message can still cause a new leader to be elected without the write.
            let term = self.leader().map(Raft::term);
            if last.map(|id: LogId| id.term) != term {
                last = self.write_at_leader()?;
            }
            self.run_until(self.now() + POLL_TICKS * TICK)?;
            if !self.environment.is_thorough && self.check_agreement(last).is_ok() {
                break;
            }
        }
        self.check_agreement(last)
    }

    /// Proposes a write on the current leader, if there is one.
    fn write_at_leader(&mut self) -> Result<Option<LogId>, Broken> {
        let Some(leader) = self.leader().map(Raft::id) else {
            return Ok(None);
        };
        self.observe(leader);
        let written = self.propose(leader);
        self.handle_output(leader)?;
        Ok(written)
    }

    /// Checks that all running members follow one leader and have applied index `floor`. Returns
    /// the leader and those members.
    fn following(&self, floor: Index) -> Result<(&Raft, Vec<&Raft>), Broken> {
        let leader = self.leader();
        let leader = leader.ok_or_else(|| broken(format!("no leader: {}", self.statuses())))?;
        let members = leader.members();
        if members.is_joint() {
            return Err(broken(format!(
                "membership change to {members} is incomplete"
            )));
        }
        let running = self.running().filter(|raft| members.contains(raft.id()));
        let running: Vec<&Raft> = running.collect();
        for raft in &running {
            let is_equal = (raft.term(), raft.leader()) == (leader.term(), Some(leader.id()));
            if !is_equal || raft.applied() < floor {
                return Err(broken(format!(
                    "node {} has applied index {} in term {} with leader {:?}; expected it to \
                     follow the latest leader and to have applied the acknowledged index {floor}",
                    raft.id(),
                    raft.applied(),
                    raft.term(),
                    raft.leader(),
                )));
            }
        }
        Ok((leader, running))
    }

    /// Checks that the final write `last` was acknowledged, and that all members have the same
    /// fully committed and applied log, the same state, and no pending reads.
    fn check_agreement(&self, last: Option<LogId>) -> Result<(), Broken> {
        let last: Index = last.map_or(Index::MAX, |id| id.index);
        if self.clients.acknowledged_index() < last {
            let statuses = self.statuses();
            return Err(broken(format!(
                "the healed cluster did not commit index {last}: {statuses}"
            )));
        }
        let (leader, members) = self.following(last)?;
        let state = self.nodes[node_index(leader.id())].machine.hash();
        for raft in &members {
            let node = &self.nodes[node_index(raft.id())];
            let ends = [raft.last().index, raft.commit(), raft.applied()];
            let is_equal = raft.last() == leader.last()
                && ends == [leader.last().index; 3]
                && node.machine.hash() == state;
            if !is_equal || !node.reads.is_empty() {
                return Err(broken(format!(
                    "node {} has not converged with leader {} ({} pending reads): {}",
                    raft.id(),
                    leader.id(),
                    node.reads.len(),
                    self.statuses()
                )));
            }
        }
        self.clients.check_durability(&members)
    }

    /// Returns a one-line description of every running node, for failure messages.
    fn statuses(&self) -> String {
        let status = |raft: &Raft| {
            format!(
                "node {}: role {:?}, members {}, term {}, last entry {}, committed {}, applied {}",
                raft.id(),
                raft.role(),
                raft.members(),
                raft.term(),
                raft.last(),
                raft.commit(),
                raft.applied(),
            )
        };
        self.running().map(status).collect::<Vec<_>>().join("; ")
    }
}
