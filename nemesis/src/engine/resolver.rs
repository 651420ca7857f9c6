//! Resolves placeholders such as `$leader` to nodes, and stores the names that `let` binds.

use std::collections::{BTreeMap, BTreeSet};

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::IndexedRandom};

use super::{
    cluster::Cluster,
    demand::is_harmless,
    outcome::{Break, Outcome, StepResult},
    settings::EngineSettings,
    strategy::{Leaders, WaitStrategy},
    testbed::Testbed,
};
use crate::{
    fault::FaultSpec,
    node::Node,
    step::{Bindings, Template, Unbound},
    text::spaced,
};

/// The names of nodes, and the source of all random choices among nodes.
pub(super) struct Resolver<'a> {
    settings: &'a EngineSettings,
    strategy: &'a dyn WaitStrategy,
    rng: ChaCha8Rng,
    /// The nodes that `let` steps have bound, by name.
    bound: BTreeMap<String, Vec<Node>>,
    /// For each group that reports no leader, the node that `$leader` refers to in this round.
    substitute_leaders: BTreeMap<&'a str, Node>,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(settings: &'a EngineSettings, strategy: &'a dyn WaitStrategy) -> Self {
        Self {
            settings,
            strategy,
            rng: ChaCha8Rng::seed_from_u64(settings.seed),
            bound: BTreeMap::new(),
            substitute_leaders: BTreeMap::new(),
        }
    }

    /// Lets the new round choose its own substitute leaders.
    pub(super) fn begin_round(&mut self) {
        self.substitute_leaders.clear();
    }

    /// Removes the names that `let` steps have bound.
    pub(super) fn clear_names(&mut self) {
        self.bound.clear();
    }

    /// Executes `let`.
    pub(super) fn bind(
        &mut self,
        testbed: &mut Testbed<'_>,
        name: &str,
        nodes: &Template,
    ) -> Outcome {
        let nodes = self.nodes(testbed, nodes)?;
        let message = format!("${name} is {}", spaced(&nodes));
        self.bound.insert(name.to_owned(), nodes);
        Ok(message)
    }

    /// Returns the nodes that the list `template` matches now.
    pub(super) fn nodes(
        &mut self,
        testbed: &mut Testbed<'_>,
        template: &Template,
    ) -> StepResult<Vec<Node>> {
        self.resolve(testbed, |bindings| template.nodes(bindings))
    }

    /// Returns [`Self::nodes`] without changing the random choices of later steps.
    pub(super) fn preview_nodes(
        &mut self,
        testbed: &mut Testbed<'_>,
        template: &Template,
    ) -> StepResult<Vec<Node>> {
        let rng_of_steps = std::mem::replace(&mut self.rng, ChaCha8Rng::seed_from_u64(0));
        let nodes = self.nodes(testbed, template);
        self.rng = rng_of_steps;
        nodes
    }

    /// Returns the fault of `template`, with the current nodes and election time filled in.
    pub(super) fn fault(
        &mut self,
        testbed: &mut Testbed<'_>,
        template: &Template,
    ) -> StepResult<FaultSpec> {
        let timed = template.timed(testbed.timing.election_time());
        let notation = self.resolve(testbed, |bindings| timed.fill(bindings))?;
        self.settings.model.parse(&notation).map_err(Break::Missed)
    }

    /// Returns the result of `fill`. If that needs a leader, waits for one first.
    fn resolve<T>(
        &mut self,
        testbed: &mut Testbed<'_>,
        fill: impl Fn(&mut Bindings<'_>) -> Result<T, Unbound>,
    ) -> StepResult<T> {
        let start_ns = testbed.cluster().now_ns();
        let faulty_nodes = nodes_with_harmful_faults(testbed);
        let strategy = self.strategy;

        // The strategy calls the closure until it returns true or the time is up. Each call tries
        // `fill` with the current leaders, and leaves its outcome in `result`.
        let mut result = Err(Unbound::NoLeader);
        strategy.await_leaders(testbed, &mut |cluster, wanted| {
            let leaders = match wanted {
                Leaders::Unknown => Vec::new(),
                Leaders::Reported => cluster.observe_with_status().leaders,
                Leaders::ReportedOrSubstitutes => {
                    self.leaders_or_substitutes(cluster, &faulty_nodes)
                }
            };
            result = fill(&mut Bindings {
                topology: &self.settings.topology_of(cluster.shard()),
                leaders: &leaders,
                bound: &self.bound,
                rng: &mut self.rng,
                except: Vec::new(),
            });
            !matches!(result, Err(Unbound::NoLeader))
        })?;

        result.map_err(|unbound| match unbound {
            Unbound::NoNodes(why) => Break::Missed(why),
            Unbound::NoLeader => {
                let waited_ms = testbed.cluster().elapsed_since(start_ns).as_millis();
                Break::Missed(format!("no leader was found within {waited_ms} ms"))
            }
        })
    }

    /// Returns the nodes that claim leadership. A group that reports no leader gets a random
    /// substitute for one round, if possible one that is not among the `faulty_nodes`.
    fn leaders_or_substitutes(
        &mut self,
        cluster: &dyn Cluster,
        faulty_nodes: &BTreeSet<Node>,
    ) -> Vec<Node> {
        let topology = &self.settings.model.topology;
        let mut leaders = cluster.observe_with_status().leaders;

        for group in topology.groups() {
            // No substitute is needed if the leader is reported, or is a fixed primary.
            if topology.reports_leader(group) || topology.primary.is_some() {
                continue;
            }
            let mut members = topology.members(Some(group));
            leaders.retain(|node| !members.contains(node));

            if members.iter().any(|node| !faulty_nodes.contains(node)) {
                members.retain(|node| !faulty_nodes.contains(node));
            }
            if let Some(chosen) = members.choose(&mut self.rng) {
                // A substitute from earlier in the round takes precedence over the new choice.
                let substitute = self.substitute_leaders.entry(group).or_insert(*chosen);
                leaders.push(*substitute);
            }
        }
        leaders
    }
}

/// Returns the nodes that are named in an open fault that may stop their service.
fn nodes_with_harmful_faults(testbed: &Testbed<'_>) -> BTreeSet<Node> {
    let delay_max = testbed.limits().delay_max;
    let faults = testbed.faults.iter().map(|open| &open.fault);
    let harmful = faults.filter(|fault| !is_harmless(fault, delay_max));
    harmful.flat_map(FaultSpec::named).collect()
}
