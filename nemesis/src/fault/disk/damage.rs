//! Injection of disk damage. The fault is confirmed if at least one stored byte changed.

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
    proof::{Cause, Confirmation, Damaged, DamagedNode, Killed},
    text::spaced,
};

/// The maximum age of the observer's information about the leader.
const OBSERVATION_AGE_MAX: Duration = Duration::from_millis(300);

/// The time that a leader gets to bring the undamaged nodes up to date.
const CATCH_UP_TIME: Duration = Duration::from_millis(500);

impl Injection<'_> {
    pub(crate) fn damage(&mut self, nodes: &BTreeSet<Node>, fault: &DamageFault) -> FaultResult {
        let damage = fault.damage;
        let processes = self.processes()?;
        let disks = self.disks()?;
        let action = format!("damage the disk of {}: {damage}", spaced(nodes));
        self.injecting_at(nodes, &action);
        let had_leader = self.current_leader().is_some();
        let (killed, mut failures) = at_least_one_ended(each(nodes, |node| processes.kill(node)))?;
        let mut results = self.damage_each(disks, killed, damage, &mut failures);
        self.mark_active();
        if had_leader {
            self.await_catch_up(nodes);
        }
        for result in &results {
            match processes.start(result.killed.node) {
                Ok(pid) if result.damaged.bytes > 0 => self.record_hit(result.killed.node, pid),
                Ok(_) => {}
                Err(error) => failures.push(error),
            }
        }
        let has_effect = results.iter().any(|result| result.damaged.bytes > 0);
        if has_effect {
            self.installed(&Confirmation::Damaged {
                nodes: results.clone(),
            });
        }
        self.await_healing();
        for result in &mut results {
            if let Err(reason) = self.recover(processes, disks, result) {
                let state = processes.state(result.killed.node);
                failures.note_healed(matches!(state, State::Running { .. }));
                failures.push(reason);
            }
        }
        let otherwise = "no stored byte changed";
        Ok(failures.confirm_if(
            has_effect,
            Confirmation::Damaged { nodes: results },
            otherwise,
        ))
    }

    /// Keeps the damaged `nodes` down until the other nodes have a leader and have had time to
    /// catch up, or until it is time to heal. [`crate::planner::atlas`] explains why.
    fn await_catch_up(&self, nodes: &BTreeSet<Node>) {
        let killed_at = Instant::now();
        let has_leader = || {
            let leader = self.current_leader();
            leader.is_some_and(|node| !nodes.contains(&node))
        };
        let mut led_since: Option<Instant> = None;
        while !self.is_over() {
            if !has_leader() {
                led_since = None;
            } else if let Some(since) = led_since {
                if since.elapsed() >= CATCH_UP_TIME {
                    return;
                }
            } else if killed_at.elapsed() >= OBSERVATION_AGE_MAX {
                // An earlier observation could predate the kill.
                led_since = Some(Instant::now());
            }
            self.wait_to_poll();
        }
    }

    fn damage_each(
        &mut self,
        disks: &dyn Disks,
        killed: Vec<Killed>,
        damage: Damage,
        failures: &mut Failures,
    ) -> Vec<DamagedNode> {
        let mut results = Vec::new();
        for killed in killed {
            let node = killed.node;
            let seed = self.seed_of(killed.node);
            // All nodes are damaged in the same class of files and the same region.
            let aim = match &self.cause {
                Some(Cause::Place(aim)) => Some(aim),
                _ => self.planned.fault.aim.as_ref(),
            };
            let damaged = match aim.map(|aim| disks.damage_at(node, (damage, aim), seed)) {
                None => disks.damage(node, damage, seed),
                Some(aimed) => aimed.map(|(damaged, aim)| {
                    self.cause = Some(Cause::Place(aim));
                    damaged
                }),
            };
            let damaged = damaged.unwrap_or_else(|error| {
                failures.push(error);
                Damaged::default()
            });
            results.push(DamagedNode {
                killed,
                damaged,
                refused: false,
            });
        }
        results
    }

    /// Waits until the node serves on its damaged disk and keeps running. If it does not, undoes
    /// the damage and restarts it.
    fn recover(
        &self,
        processes: &dyn Lifecycle,
        disks: &dyn Disks,
        result: &mut DamagedNode,
    ) -> Result<(), String> {
        let node = result.killed.node;
        if let State::Running { pid } = processes.state(node) {
            let since = Instant::now();
            if let Ok(successor) = self.await_serving(processes, node, pid, since)
                && !self.exits_within(processes, node, self.driver.timeouts.refusal)
            {
                result.killed.successor = Some(successor);
                return Ok(());
            }
        }
        result.refused = true;
        if matches!(processes.state(node), State::Running { .. }) {
            processes.kill(node).map_err(|error| error.to_string())?;
        }
        disks.repair(node).map_err(|error| error.to_string())?;
        result.killed.successor = Some(self.start_one(processes, node)?);
        Ok(())
    }
}
