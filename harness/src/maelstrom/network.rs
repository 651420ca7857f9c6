//! The network as a Maelstrom node sees it: ids, neighbors and delays.

use super::services::SERVICES;
use super::settings::{Distribution, MaelstromWorkload, Settings, Topology};
use ordeal_nemesis::Node;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The facts about a run that the hub and all adapters share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Network {
    pub(super) settings: Settings,
    pub(super) nodes: u16,
    pub(super) seed: u64,
    /// Whether the plan has faults.
    pub(super) has_faults: bool,
}

/// The sender or the receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Party {
    Node(Node),
    Client,
    Service,
}

impl Network {
    /// Returns the party that has the given `id`, if there is one.
    pub(super) fn party(&self, id: &str) -> Option<Party> {
        let ids = &self.settings.node_ids;
        if let Some((number, _)) = (1..).zip(ids).find(|(_, listed)| *listed == id) {
            return Some(Party::Node(Node(number)));
        }
        if id.starts_with('c') {
            return Some(Party::Client);
        }
        if SERVICES.contains(&id) {
            return Some(Party::Service);
        }
        // Any other id must be `n` and a number. ordeal numbers nodes from 1, even if their ids
        // start at `n0`. Comparing with the real id rejects spellings such as `n01`.
        let number: u16 = id.strip_prefix('n')?.parse().ok()?;
        let node = Node(number.checked_add(self.settings.ids_from_zero.into())?);
        let is_known = (1..=self.nodes).contains(&node.0) && self.settings.id(node) == id;
        is_known.then_some(Party::Node(node))
    }

    /// Returns the bodies of the requests that `node` receives before all others.
    pub(super) fn greetings(&self, node: Node) -> Vec<Value> {
        let id = |node| self.settings.id(node);
        let ids = Vec::from_iter(Node::first(self.nodes).map(id));
        let mut bodies = vec![json!({"type": "init", "node_id": id(node), "node_ids": ids})];
        if self.settings.workload == MaelstromWorkload::Broadcast {
            let entry = |index: usize| {
                let others = neighbors(self.settings.topology, ids.len(), index);
                let others = others.into_iter().map(|other| &*ids[other]);
                (&*ids[index], Value::from_iter(others))
            };
            let topology = Value::from_iter((0..ids.len()).map(entry));
            bodies.push(json!({"type": "topology", "topology": topology}));
        }
        bodies
    }

    /// Draws the delay of one message that involves no client.
    pub(super) fn delay(&self, rng: &mut ChaCha8Rng) -> Duration {
        // Each distribution has a mean of 1, so the mean delay is the configured latency.
        let factor = match self.settings.latency_dist {
            Distribution::Constant => 1.0,
            Distribution::Uniform => rng.random_range(0.0..2.0),
            Distribution::Exponential => (1.0 - rng.random::<f64>()).ln().abs(),
        };
        Duration::from_millis(self.settings.latency.into()).mul_f64(factor)
    }
}

/// Returns the indices of the neighbors of the node `index`, among `count` nodes.
fn neighbors(topology: Topology, count: usize, index: usize) -> Vec<usize> {
    // The width of the smallest square grid that holds all nodes.
    let side = (count - 1).isqrt() + 1;
    // In a tree with `k` children per node, the parent of `high` is `(high - 1) / k`.
    let is_edge = |low: usize, high: usize| match topology {
        Topology::Grid => {
            let is_below = high == low + side;
            let is_next_in_row = high == low + 1 && !high.is_multiple_of(side);
            is_below || is_next_in_row
        }
        Topology::Line => high == low + 1,
        Topology::Total => true,
        Topology::Tree2 => (high - 1) / 2 == low,
        Topology::Tree3 => (high - 1) / 3 == low,
        Topology::Tree4 => (high - 1) / 4 == low,
    };
    let is_neighbor =
        |other: &usize| *other != index && is_edge(index.min(*other), index.max(*other));
    (0..count).filter(is_neighbor).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use clap::{Args, FromArgMatches};

    /// Returns the settings that `flags` select.
    pub(in crate::maelstrom) fn settings(flags: &str) -> Settings {
        let command = Settings::augment_args(clap::Command::new("test").no_binary_name(true));
        Settings::from_arg_matches(&command.get_matches_from(flags.split_whitespace())).unwrap()
    }

    fn network(flags: &str) -> Network {
        Network {
            settings: settings(flags),
            nodes: 3,
            seed: 1,
            has_faults: false,
        }
    }

    #[test]
    fn topologies_have_the_documented_edges() {
        let all = |topology, count| {
            let each = (0..count).map(|index| neighbors(topology, count, index));
            json!(Vec::from_iter(each))
        };
        let grid = json!([[1, 3], [0, 2, 4], [1], [0, 4], [1, 3]]);
        assert_eq!(all(Topology::Grid, 5), grid);
        assert_eq!(neighbors(Topology::Grid, 25, 12), [7, 11, 13, 17]);
        assert_eq!(all(Topology::Grid, 1), json!([[]]));
        assert_eq!(all(Topology::Line, 3), json!([[1], [0, 2], [1]]));
        assert_eq!(all(Topology::Total, 3), json!([[1, 2], [0, 2], [0, 1]]));
        assert_eq!(all(Topology::Tree2, 4), json!([[1, 2], [0, 3], [0], [1]]));
        assert_eq!(neighbors(Topology::Tree3, 9, 1), [0, 4, 5, 6]);
        assert_eq!(neighbors(Topology::Tree4, 7, 1), [0, 5, 6]);
    }

    #[test]
    fn ids_are_listed_or_start_at_zero_or_one() {
        let mut network = network("");
        let first = Some(Party::Node(Node(1)));
        assert_eq!([network.party("n0"), network.party("n1")], [None, first]);
        network.settings.ids_from_zero = true;
        assert_eq!(network.party("n0"), first);
        for unknown in ["n3", "n01", "n65535", "n", "", "kv"] {
            assert_eq!(network.party(unknown), None, "{unknown}");
        }
        network.settings.node_ids = ["cat", "b", "n9"].map(str::to_owned).into();
        assert_eq!([network.party("n0"), network.party("cat")], [None, first]);
    }

    #[test]
    fn delays_have_the_requested_mean_and_range() {
        for (name, longest) in [
            ("constant", 100..=100),
            ("uniform", 190..=200),
            ("exponential", 500..=5_000),
        ] {
            let network = network(&format!("--latency 100 --latency-dist {name}"));
            let mut rng = ordeal_workloads::seed::derive(1, name, 0);
            let delays = Vec::from_iter((0..5_000).map(|_| network.delay(&mut rng)));
            let mean = (delays.iter().sum::<Duration>() / 5_000).as_millis();
            assert!((95..=105).contains(&mean), "{name}: {mean}");
            assert!(longest.contains(&delays.iter().max().unwrap().as_millis()));
        }
    }
}
