//! Damaged disks: proven by bytes that differ.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::DamageFault;
use crate::{
    disk::Disks,
    fault::Damage,
    fault::injection::{Failures, FaultResult, Injection, at_least_one_ended, each},
    node::Node,
    process::{Lifecycle, State},
    proof::{Damaged, DamagedNode, Killed, Proof},
    text::spaced,
};

/// How old a look at who leads may be.
const OLD_LOOK: Duration = Duration::from_millis(300);

/// How long a leader is given to send everybody what they lack.
const LEVEL_AFTER: Duration = Duration::from_millis(500);

impl Injection<'_> {
    pub(crate) fn damage(&mut self, nodes: &BTreeSet<Node>, fault: &DamageFault) -> FaultResult {
        let damage = fault.damage;
        let processes = self.processes("that can be killed")?;
        let disks = self.disks()?;
        let what = format!("{damage} on the disk of {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let had_leader = self.injector.observer.leader().is_some();
        let (killed, mut failures) = at_least_one_ended(each(nodes, |node| processes.kill(node)))?;
        let mut done = self.damage_each(disks, killed, damage, &mut failures);
        self.mark_in_force();
        if had_leader {
            self.await_catch_up(nodes);
        }
        for one in &done {
            match processes.start(one.killed.node) {
                Ok(pid) if one.damaged.bytes > 0 => self.has_met(one.killed.node, pid),
                Ok(_) => {}
                Err(error) => failures.push(error),
            }
        }
        let met = done.iter().any(|one| one.damaged.bytes > 0);
        if met {
            self.installed(&Proof::Damaged {
                nodes: done.clone(),
            });
        }
        self.await_healing();
        for one in &mut done {
            if let Err(why) = self.bring_back(processes, disks, one) {
                let state = processes.state(one.killed.node);
                failures.note_healed(matches!(state, State::Running { .. }));
                failures.push(why);
            }
        }
        let otherwise = "not a byte is other than it was";
        Ok(failures.proven_if(met, Proof::Damaged { nodes: done }, otherwise))
    }

    /// Who has forgotten what it had comes back when the others have a leader, and had the time to
    /// get from it what they lacked: see [`crate::planner::atlas`]. Not later than the fault heals.
    fn await_catch_up(&self, nodes: &BTreeSet<Node>) {
        let gone = Instant::now();
        let leads = || {
            let leader = self.injector.observer.leader();
            leader.is_some_and(|node| !nodes.contains(&node))
        };
        let mut since = None;
        while !self.is_over() {
            match (leads(), since) {
                // What was seen before they were gone may be an old look.
                (true, None) if gone.elapsed() >= OLD_LOOK => since = Some(Instant::now()),
                (true, Some(since)) if since.elapsed() >= LEVEL_AFTER => return,
                (true, _) => {}
                (false, _) => since = None,
            }
            self.wait_to_poll();
        }
    }

    fn damage_each(
        &self,
        disks: &dyn Disks,
        killed: Vec<Killed>,
        damage: Damage,
        failures: &mut Failures,
    ) -> Vec<DamagedNode> {
        let mut done = Vec::new();
        for killed in killed {
            let damaged = disks.damage(killed.node, damage, self.seed_of(killed.node));
            let damaged = damaged.unwrap_or_else(|error| {
                failures.push(error);
                Damaged::default()
            });
            done.push(DamagedNode {
                killed,
                damaged,
                refused: false,
            });
        }
        done
    }

    /// Waits until the node serves on its damaged disk, and goes on to; one that does not gets the
    /// damage undone.
    fn bring_back(
        &self,
        processes: &dyn Lifecycle,
        disks: &dyn Disks,
        one: &mut DamagedNode,
    ) -> Result<(), String> {
        let node = one.killed.node;
        if let State::Running { pid } = processes.state(node) {
            let looked = Instant::now();
            if let Ok(successor) = self.await_back(processes, node, pid, looked)
                && !self.ends_within(processes, node, self.injector.patience.refusal)
            {
                one.killed.successor = Some(successor);
                return Ok(());
            }
        }
        one.refused = true;
        if matches!(processes.state(node), State::Running { .. }) {
            processes.kill(node).map_err(|error| error.to_string())?;
        }
        disks.repair(node).map_err(|error| error.to_string())?;
        one.killed.successor = Some(self.start_one(processes, node)?);
        Ok(())
    }
}
