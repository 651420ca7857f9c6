//! What the nodes said about themselves when they were polled, and who led when.

use super::interval::Interval;
use crate::evidence::Observation;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Topology;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time by which a status poll may trail a new leader's first response.
pub(crate) const POLL_LAG: Duration = Duration::from_millis(300);

/// A node's answer to a status poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    /// Any other answer, such as follower or candidate.
    Other,
    /// The node did not answer.
    Silent,
}

/// A change in a node's answer. It holds until the next change.
#[derive(Clone, Debug)]
pub(crate) struct Status {
    pub(crate) time: Time,
    pub(crate) node: Node,
    pub(crate) role: Role,
    term: Option<u64>,
    /// The shard in which the node has this role, if it is not that of the whole node.
    shard: Option<String>,
}

/// A period in which a node reported at every poll that it leads.
#[derive(Clone, Debug)]
pub(crate) struct Leadership {
    pub(crate) node: Node,
    /// The group of nodes that elect this leader among themselves.
    pub(crate) group: String,
    /// The shard that it led, if its group has a leader for each shard.
    pub(crate) shard: Option<String>,
    /// It is `None` if the target has no terms.
    pub(crate) term: Option<u64>,
    /// It has no end if the node led until the end of the run.
    pub(crate) during: Interval,
}

impl Leadership {
    /// Returns what it led. Only leaders of the same thing are rivals, or succeed each other.
    pub(crate) fn office(&self) -> (&str, Option<&str>) {
        (&self.group, self.shard.as_deref())
    }
}

/// The changes in all nodes' answers, in order of time.
#[derive(Debug, Default)]
pub(crate) struct Statuses {
    of_nodes: Vec<Status>,
    of_shards: Vec<Status>,
}

impl Status {
    fn of(stored: &Observation) -> Option<Self> {
        Some(Status {
            time: stored.time,
            node: stored.node.parse().ok()?,
            role: match stored.role.as_str() {
                "leader" => Role::Leader,
                "silent" => Role::Silent,
                _ => Role::Other,
            },
            term: stored.term.filter(|term| *term > 0),
            shard: stored.group.clone(),
        })
    }
}

impl Statuses {
    /// Decodes the lines of `cluster.jsonl` and of `groups.jsonl`.
    pub(super) fn of(of_nodes: &[Observation], of_shards: &[Observation]) -> Self {
        Statuses {
            of_nodes: of_nodes.iter().filter_map(Status::of).collect(),
            of_shards: of_shards.iter().filter_map(Status::of).collect(),
        }
    }

    /// Returns the changes of `node` as a whole.
    pub(crate) fn of_node(&self, node: Node) -> impl DoubleEndedIterator<Item = &Status> {
        self.of_nodes.iter().filter(move |it| it.node == node)
    }

    /// Returns true if some node as a whole has ever claimed to lead.
    pub(crate) fn has_leader(&self) -> bool {
        self.of_nodes.iter().any(|it| it.role == Role::Leader)
    }

    /// Returns the times at which a node began to claim that it leads, as a whole or in a shard.
    pub(crate) fn claims_to_lead(&self) -> impl Iterator<Item = Time> {
        let all = self.of_nodes.iter().chain(&self.of_shards);
        all.filter(|it| it.role == Role::Leader).map(|it| it.time)
    }

    /// Returns the names of the shards that the nodes have reported.
    pub(crate) fn shards(&self) -> BTreeSet<&str> {
        BTreeSet::from_iter(self.of_shards.iter().filter_map(|it| it.shard.as_deref()))
    }

    /// Returns since when `node` had not answered at `time`, or `None` if it was answering.
    pub(crate) fn silent_since(&self, node: Node, time: Time) -> Option<Time> {
        let last = self.of_node(node).rfind(|status| status.time <= time)?;
        (last.role == Role::Silent).then_some(last.time)
    }

    /// Returns the time of the first change after `time` in which `node` answered.
    pub(super) fn next_answer(&self, node: Node, time: Time) -> Option<Time> {
        let mut later = self.of_node(node).filter(|status| status.time > time);
        Some(later.find(|status| status.role != Role::Silent)?.time)
    }

    /// Returns all leaderships, in order of their start.
    pub(super) fn leaderships(&self, topology: &Topology) -> Vec<Leadership> {
        // A node with shards leads each one separately, so its own status says nothing.
        let of_nodes = self.of_nodes.iter();
        let of_whole_nodes = of_nodes.filter(|status| !topology.has_shards(status.node));

        // A status lasts until the next one of the same node and shard, so go backward.
        let mut next_change = BTreeMap::new();
        let mut leaderships = Vec::new();
        for status in of_whole_nodes.chain(&self.of_shards).rev() {
            let end = next_change.insert((status.node, &status.shard), status.time);
            if status.role == Role::Leader {
                leaderships.push(Leadership {
                    node: status.node,
                    group: topology.role_of(status.node).group.clone(),
                    shard: status.shard.clone(),
                    term: status.term,
                    during: Interval {
                        start: status.time,
                        end,
                    },
                });
            }
        }

        leaderships.sort_by_key(|leadership| leadership.during.start);
        leaderships
    }
}
