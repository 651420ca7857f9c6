//! Waits until every node serves again after the faults have been healed. The time limit for that
//! is the *recovery bound*.

use std::{collections::BTreeSet, time::Duration};

use super::{
    cluster::Answers,
    outcome::{Break, Halt, StepResult},
    testbed::Testbed,
};
use crate::{
    node::Node,
    planner::atlas::CATCH_UP_MS,
    step::{Condition, Evaluation},
};

/// The findings of an episode's waits for a recovery.
#[derive(Default)]
pub(crate) struct Recovery {
    /// Whether the cluster recovered only after a restart of the nodes whose clock a heal had
    /// stepped back.
    pub(crate) needed_clock_restart: bool,
    /// The shards that did not serve within the recovery bound in the last wait.
    pub(crate) unserved_shards: Vec<String>,
}

impl Recovery {
    /// Waits until the cluster has recovered. Halts the run if it does not.
    pub(super) fn wait(&mut self, testbed: &mut Testbed<'_>) -> StepResult {
        let unrecovered = Err(Break::Halt(Halt::Unrecovered));
        let start_ns = testbed.cluster().now_ns();
        if self.await_every_node(testbed)? {
            return Ok(());
        }

        // `revive` restarts the nodes that a fault made exit, and returns false if one has crashed.
        let has_crash = !testbed.cluster_mut().revive();
        if has_crash {
            return unrecovered;
        }

        // Healing a clock fault can set a node's clock back, which delays its timers until it
        // restarts. Such nodes are restarted, and the cluster gets a second chance.
        let delayed_nodes = testbed.cluster_mut().stepped_back(start_ns);
        if delayed_nodes.is_empty() {
            return unrecovered;
        }
        for node in delayed_nodes {
            restart(testbed, node)?;
        }

        if !self.await_every_node(testbed)? {
            return unrecovered;
        }
        self.needed_clock_restart = true;
        Ok(())
    }

    /// Waits until the cluster has recovered, and then gives all nodes some time to apply the log.
    /// A fault can then damage one disk without destroying the only copy of an acknowledged write.
    pub(super) fn await_catch_up(&mut self, testbed: &mut Testbed<'_>) -> StepResult {
        self.wait(testbed)?;

        let election_timeout = testbed.limits().election_timeout;
        testbed
            .poller
            .until_deadline(election_timeout, |cluster| cluster.is_status_fresh())?;
        let baseline = testbed.cluster().observe_with_status();

        let topology = &testbed.model().topology;
        let nodes = topology.members(None);
        let caught_up = Condition::CaughtUp("$all".parse().expect("the name is valid"));
        let limit = Duration::from_millis(CATCH_UP_MS);
        testbed.poller.until_deadline(limit, |cluster| {
            let now = cluster.observe_with_status();
            Evaluation::of(&caught_up, topology, &now, &baseline, &nodes).holds
        })?;
        Ok(())
    }

    /// Waits for the nodes that have yet to rejoin, before a fault takes the nodes `next` out.
    /// Halts the run if one stays away although no fault is active.
    pub(super) fn await_rejoining(
        &mut self,
        testbed: &mut Testbed<'_>,
        next: &BTreeSet<Node>,
    ) -> StepResult {
        // A fault that only hits returning nodes again, during their recovery, takes no more out.
        let nodes = testbed.nodes_about_to_rejoin();
        let hits_them_again = !next.is_empty() && next.is_subset(&nodes);
        if nodes.is_empty() || hits_them_again {
            return Ok(());
        }

        let is_undisturbed = testbed.is_undisturbed();
        if is_undisturbed {
            self.wait(testbed)?;
        }
        let have_rejoined = testbed.await_rejoined(&nodes)?;
        if is_undisturbed && !have_rejoined {
            return Err(Break::Halt(Halt::Unrecovered));
        }
        Ok(())
    }

    /// Waits until every node that has clients, and every shard, has answered a write. Returns
    /// false if a node crashes, or if the recovery bound passes first.
    fn await_every_node(&mut self, testbed: &mut Testbed<'_>) -> StepResult<bool> {
        let limits = testbed.limits();
        let before = testbed.cluster().observe_without_status();
        let start_ns = testbed.cluster().now_ns();
        let mut has_crash = false;

        let activity = "a write through every node";
        testbed.cluster_mut().note_activity(&activity);
        testbed.cluster_mut().want_answers(Answers::FromEveryShard);
        let poller = &mut testbed.poller;
        let is_in_time = poller.retry_until_deadline(limits.recovery_bound, |cluster| {
            has_crash = !cluster.revive();

            let now = cluster.observe_without_status();
            let has_served = |node: &Node| now.ok_at(&[*node]) > before.ok_at(&[*node]);
            let have_nodes_served = limits.nodes_with_clients.iter().all(has_served);
            let have_shards_served = cluster.unserved_shards(start_ns).is_empty();
            has_crash || (have_nodes_served && have_shards_served)
        })?;

        self.unserved_shards = if is_in_time {
            Vec::new()
        } else {
            testbed.cluster().unserved_shards(start_ns)
        };
        testbed.cluster_mut().want_answers(Answers::Unneeded);
        Ok(is_in_time && !has_crash)
    }
}

/// Kills `node`, and starts it again by healing that fault.
fn restart(testbed: &mut Testbed<'_>, node: Node) -> StepResult {
    let kill = testbed.model().parse(&format!("kill {node}"));
    let id = testbed.start_fault(kill.map_err(Break::Missed)?);
    testbed.await_confirmation(id, testbed.limits().recovery_bound)?;
    testbed.heal_faults(&[id])
}
