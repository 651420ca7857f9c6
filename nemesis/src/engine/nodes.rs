//! Resolves placeholders to nodes, and executes `let`.

use std::{collections::BTreeSet, time::Duration};

use rand::seq::IndexedRandom;

use super::{
    Engine,
    demand::is_harmless,
    outcome::{Break, Flow, Outcome},
    policy::Tempo,
};
use crate::{
    node::Node,
    step::{Bindings, Template, Unbound},
    text::spaced,
};

/// How long a verified step that refers to the leader waits for one to exist.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

impl Engine<'_> {
    /// Executes `let`.
    pub(super) fn bind(&mut self, name: &str, nodes: &Template) -> Outcome {
        let nodes = self.resolve(|bindings| nodes.nodes(bindings))?;
        let message = format!("${name} is {}", spaced(&nodes));
        self.bound.insert(name.to_owned(), nodes);
        Ok(message)
    }

    /// Returns the result of `fill`. If that needs a leader, waits for one first.
    pub(super) fn resolve<T>(
        &mut self,
        fill: impl Fn(&mut Bindings<'_>) -> Result<T, Unbound>,
    ) -> Flow<T> {
        let start_ns = self.now_ns();
        let mut result = Err(Unbound::NoLeader);
        // Returns true once the result no longer lacks a leader.
        let mut try_fill = |engine: &mut Self, leaders: Vec<Node>| {
            result = fill(&mut Bindings {
                topology: &engine.topology(),
                leaders: &leaders,
                bound: &engine.bound,
                rng: &mut engine.rng,
                except: Vec::new(),
            });
            !matches!(result, Err(Unbound::NoLeader))
        };
        if self.tempo == Tempo::Verified {
            self.until_deadline(LEADER_TIMEOUT, |engine| {
                let leaders = engine.observe_with_status().leaders;
                try_fill(engine, leaders)
            })?;
        } else if !try_fill(self, Vec::new()) {
            // Filling without any leaders has shown that `fill` needs one.
            self.await_leaders(try_fill)?;
        }
        result.map_err(|unbound| match unbound {
            Unbound::NoNodes(why) => Break::Missed(why),
            Unbound::NoLeader => {
                let waited_ms = self.cluster.elapsed_since(start_ns).as_millis();
                Break::Missed(format!("no leader was found within {waited_ms} ms"))
            }
        })
    }

    /// Waits, at the pace of the system, until `are_enough` accepts the current leaders.
    fn await_leaders(&mut self, mut are_enough: impl FnMut(&mut Self, Vec<Node>) -> bool) -> Flow {
        let mut has_leader = |engine: &mut Self| {
            if !engine.cluster.is_status_fresh() {
                return false;
            }
            let leaders = engine.leaders_or_substitutes();
            are_enough(engine, leaders)
        };
        let is_found = self.await_service(&mut has_leader)?.is_some();
        // A cluster that serves has a leader, although a busy machine delays its report.
        if !is_found && self.owes_service() {
            self.until_deadline(self.limits.bound, has_leader)?;
        }
        Ok(())
    }

    /// Returns the nodes that claim to lead. In a group that reports no leader, a node that no
    /// fault affects is the substitute for one round.
    fn leaders_or_substitutes(&mut self) -> Vec<Node> {
        let topology = &self.model.topology;
        let faults = self.open.iter().map(|open| &open.fault);
        let harmful = faults.filter(|fault| !is_harmless(fault, self.limits.delay_max));
        let mut affected = BTreeSet::new();
        for fault in harmful {
            affected.extend(fault.named());
        }
        let mut leaders = self.observe_with_status().leaders;
        for group in topology.groups() {
            if topology.reports_leader(group) || topology.primary.is_some() {
                continue;
            }
            let mut members = topology.members(Some(group));
            leaders.retain(|node| !members.contains(node));
            if members.iter().any(|node| !affected.contains(node)) {
                members.retain(|node| !affected.contains(node));
            }
            if let Some(chosen) = members.choose(&mut self.rng) {
                leaders.push(*self.substitute_leaders.entry(group).or_insert(*chosen));
            }
        }
        leaders
    }
}
