//! The shape of a cluster: its roles, their replication groups, and when it can serve clients.
//!
//! A *role* is a set of nodes that run the same program, and a *group* has one or more roles whose
//! nodes elect one leader. A role's nodes may also host several *shards*, of which a run acts on
//! one at a time, the shard *in focus*. A *spare* is a node that a membership fault may add.
//!
//! All quorum arithmetic is in this file.

use std::collections::BTreeSet;

use crate::node::{Edge, Endpoint, Node};
use crate::shard::{Electorate, Shard, Sharding};

/// Returns the size of the smallest majority of `count` nodes.
pub fn majority(count: usize) -> usize {
    count.min(count / 2 + 1)
}

/// Returns the size of the largest minority of `count` nodes.
pub fn minority(count: usize) -> usize {
    count - majority(count)
}

/// The number of nodes that a role needs in order to work.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Availability {
    /// A majority of the role's group.
    #[default]
    Majority,
    /// Every node of the role.
    All,
    /// This many nodes of the role.
    AtLeast(u16),
}

/// A set of nodes that run the same program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Role {
    /// The role's name.
    pub name: String,
    /// The name of the replication group, whose nodes elect one leader.
    pub group: String,
    /// The initial number of nodes.
    pub count: u16,
    /// Whether clients send operations to the role's nodes.
    pub serves_clients: bool,
    /// Whether the role's nodes report whether they are the leader.
    pub reports_leader: bool,
    /// The number of nodes that the role needs.
    pub availability: Availability,
}

impl Role {
    /// Returns the name of the role or group whose nodes count toward this role's availability.
    fn quorum_scope(&self) -> &str {
        match self.availability {
            Availability::Majority => &self.group,
            Availability::All | Availability::AtLeast(_) => &self.name,
        }
    }

    /// Returns how many nodes the role needs, if its quorum scope has `count` nodes.
    fn needed_of(&self, count: usize) -> usize {
        match self.availability {
            Availability::Majority => majority(count),
            Availability::All => count,
            Availability::AtLeast(needed) => needed.into(),
        }
    }

    fn is_needed(&self) -> bool {
        self.needed_of(self.count.into()) > 0
    }
}

/// The roles of a cluster. Nodes are numbered role by role, and spares follow the last role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topology {
    /// The roles. There is at least one, and those that serve clients come first.
    pub roles: Vec<Role>,
    /// The index of the role that has admin commands, and to which spares belong.
    pub admin_role: usize,
    /// The node without which the cluster cannot serve, if it has no failover.
    pub primary: Option<Node>,
    /// False if the system has no leader at all, as opposed to one that it does not report.
    pub has_leader: bool,
    /// The shards, if the nodes report any.
    pub sharding: Option<Sharding>,
}

impl Topology {
    /// The name of the only role of a cluster that declares none.
    pub const DEFAULT_ROLE: &str = "node";

    /// Returns a cluster of `count` identical nodes that needs a majority.
    pub fn uniform(count: u16) -> Self {
        let role = Role {
            name: Self::DEFAULT_ROLE.to_owned(),
            group: Self::DEFAULT_ROLE.to_owned(),
            count,
            serves_clients: true,
            reports_leader: true,
            availability: Availability::Majority,
        };
        Self {
            roles: vec![role],
            admin_role: 0,
            primary: None,
            has_leader: true,
            sharding: None,
        }
    }

    /// Returns a cluster of `count` identical nodes that needs a majority, but has no leader.
    pub fn leaderless(count: u16) -> Self {
        let mut topology = Self::uniform(count);
        topology.has_leader = false;
        topology.roles[0].reports_leader = false;
        topology
    }

    /// Returns the initial number of nodes.
    pub fn count(&self) -> u16 {
        self.roles.iter().map(|role| role.count).sum()
    }

    /// Returns the number of nodes that serve clients. They are numbered from 1.
    pub fn serving_count(&self) -> u16 {
        let serving = self.roles.iter().filter(|role| role.serves_clients);
        serving.map(|role| role.count).sum()
    }

    /// Returns the role of `node`, which may be a spare.
    pub fn role_of(&self, node: Node) -> &Role {
        let mut last_number = 0;
        for role in &self.roles {
            last_number += role.count;
            if node.0 <= last_number {
                return role;
            }
        }
        &self.roles[self.admin_role]
    }

    /// Returns true if `node` belongs to the role or group `name`.
    pub fn contains(&self, name: &str, node: Node) -> bool {
        let role = self.role_of(node);
        role.name == name || role.group == name
    }

    /// Returns the initial nodes of the role or group `name`, or of the cluster if it is `None`.
    pub fn members(&self, name: Option<&str>) -> Vec<Node> {
        let is_member = |node: &Node| name.is_none_or(|name| self.contains(name, *node));
        Node::first(self.count()).filter(is_member).collect()
    }

    /// Returns the topology in which steps act on `shard`.
    pub(crate) fn focused_on(&self, shard: Option<Shard>) -> Self {
        let mut topology = self.clone();
        if let Some(sharding) = &mut topology.sharding {
            sharding.focus = shard;
        }
        topology
    }

    /// Returns the sharding of the role `name`. `None` stands for the cluster's only role.
    pub(crate) fn sharding_of(&self, name: Option<&str>) -> Option<&Sharding> {
        self.sharding.as_ref().filter(|sharding| match name {
            Some(name) => sharding.role == name,
            None => self.roles.len() == 1,
        })
    }

    /// Returns true if the role of `node` holds shards.
    pub fn has_shards(&self, node: Node) -> bool {
        self.sharding_of(Some(&self.role_of(node).name)).is_some()
    }

    /// Returns the nodes among which a step chooses: the [members](Self::members) of `name`, or
    /// those of its shard in focus. Before a run, its first nodes stand for that shard.
    pub(crate) fn replicas(&self, name: Option<&str>) -> Vec<Node> {
        let mut nodes = self.members(name);
        if let Some(sharding) = self.sharding_of(name) {
            match &sharding.focus {
                Some(shard) => nodes.clone_from(&shard.members),
                None => nodes.truncate(sharding.replicas.into()),
            }
        }
        nodes
    }

    /// Returns the initial number of nodes in the role or group `name`.
    pub fn size(&self, name: &str) -> u16 {
        let roles = self
            .roles
            .iter()
            .filter(|role| role.name == name || role.group == name);
        roles.map(|role| role.count).sum()
    }

    /// Returns the names of all roles and groups.
    pub fn names(&self) -> BTreeSet<&str> {
        let roles = self.roles.iter();
        roles.flat_map(|role| [&*role.name, &*role.group]).collect()
    }

    /// Returns the names of the groups, in the order of their nodes.
    pub fn groups(&self) -> Vec<&str> {
        let mut seen = BTreeSet::new();
        let groups = self.roles.iter().map(|role| role.group.as_str());
        groups.filter(|group| seen.insert(*group)).collect()
    }

    /// Returns the group of the role or group `name`. For `None`, returns the default group: the
    /// first that reports a leader, or else the first.
    pub fn group(&self, name: Option<&str>) -> &str {
        let is_wanted = |role: &&Role| match name {
            Some(name) => role.name == name || role.group == name,
            None => role.reports_leader,
        };
        &self
            .roles
            .iter()
            .find(is_wanted)
            .unwrap_or(&self.roles[0])
            .group
    }

    /// Returns the group to which admin commands apply.
    pub fn admin_group(&self) -> &str {
        &self.roles[self.admin_role].group
    }

    /// Returns true if the nodes of `group` report their leader.
    pub fn reports_leader(&self, group: &str) -> bool {
        let mut roles = self.roles.iter();
        roles.any(|role| role.group == group && role.reports_leader)
    }

    /// Returns true if clients connect to any node of `group`.
    pub(crate) fn serves_clients(&self, group: &str) -> bool {
        let mut roles = self.roles.iter();
        roles.any(|role| role.group == group && role.serves_clients)
    }

    /// Returns true if `group` reports its leader, and is still available without that node.
    pub fn can_fail_over(&self, group: &str) -> bool {
        let mut leading = self.roles.iter().filter(|role| role.reports_leader);
        self.primary.is_none()
            && leading.any(|role| role.group == group && self.can_lose_a_node(role))
    }

    /// Returns true if `group` reports a leader that is not fixed, and has a majority without it.
    pub(crate) fn may_elect(&self, group: &str) -> bool {
        self.primary.is_none() && self.reports_leader(group) && self.size(group) >= 3
    }

    /// Returns the groups that hold the clients' data, and can be seen to replace their leader.
    ///
    /// If clients connect to a group that has a leader, the other groups only coordinate it.
    /// Otherwise they connect to routers, and any group that has a leader may hold data.
    pub fn data_groups_with_failover(&self) -> Vec<&str> {
        let mut groups = self.groups();
        groups.retain(|group| self.reports_leader(group));
        if groups.iter().any(|group| self.serves_clients(group)) {
            groups.retain(|group| self.serves_clients(group));
        }
        groups.retain(|group| self.can_fail_over(group) || self.may_elect(group));
        groups
    }

    /// Returns true if `group` is still available without any one of its nodes.
    pub fn tolerates_a_failure(&self, group: &str) -> bool {
        let mut roles = self.roles.iter().filter(|role| role.group == group);
        self.can_fail_over(group)
            || (self.primary.is_none() && roles.all(|role| self.can_lose_a_node(role)))
    }

    fn can_lose_a_node(&self, role: &Role) -> bool {
        let nodes = self.replicas(Some(role.quorum_scope())).len();
        nodes > role.needed_of(nodes).max(1)
    }

    /// Returns the quorums that a node must reach in order to serve for `role`. The first is the
    /// role's own quorum, to which the node itself must belong.
    fn quorums(&self, role: &Role) -> Vec<Quorum> {
        let own = |nodes: Vec<Node>| Quorum {
            needed: role.needed_of(nodes.len()),
            nodes,
        };
        let nodes = self.members(Some(role.quorum_scope()));
        let Some(sharding) = self.sharding_of(Some(&role.name)) else {
            return vec![own(nodes)];
        };

        // Without a focus, any node may be a member or a leader.
        let (members, leaders) = match &sharding.focus {
            Some(shard) => (shard.members.clone(), shard.all_leaders.clone()),
            None => (nodes.clone(), nodes),
        };
        match sharding.electorate {
            Electorate::Members => vec![own(members)],
            Electorate::Leaders => vec![own(members), Quorum::majority_of(leaders)],
        }
    }

    /// Returns false if `node` belongs to the shard in focus, but could not take it over.
    fn is_eligible(&self, node: Node) -> bool {
        let sharding = self.sharding_of(Some(&self.role_of(node).name));
        let focus = sharding.and_then(|sharding| sharding.focus.as_ref());
        focus.is_none_or(|shard| shard.candidates.contains(&node))
    }

    /// Returns true if the cluster should serve clients while the nodes `down` are not running and
    /// the edges `cut` are blocked.
    ///
    /// Every role then has a hub: a node that is connected to as many nodes as the role needs. All
    /// hubs are connected to each other, and to a node that clients can reach.
    pub fn is_available(&self, down: &BTreeSet<Node>, cut: &BTreeSet<Edge>) -> bool {
        let links = Links { down, cut };
        // In the group of a fixed primary, no other node can lead.
        let can_lead = |node: &Node| match self.primary {
            Some(primary) if self.role_of(primary).group == self.role_of(*node).group => {
                primary == *node
            }
            _ => true,
        };

        // For each role, the nodes that could be its hub.
        let mut hubs = Vec::new();
        for role in self.roles.iter().filter(|role| role.is_needed()) {
            let quorums = self.quorums(role);
            let mut nodes = quorums[0].nodes.clone();
            nodes.retain(|node| can_lead(node) && self.is_eligible(*node));
            nodes.retain(|node| quorums.iter().all(|quorum| links.reaches(*node, quorum)));
            hubs.push(nodes);
        }

        // An entry is a node through which clients could reach the cluster.
        let mut entries = Node::first(self.serving_count()).filter(can_lead);
        entries.any(|entry| {
            links.are_connected(Endpoint::Clients, entry) && links.extend(&mut vec![entry], &hubs)
        })
    }
}

/// Some nodes, of which a number must be reachable.
struct Quorum {
    nodes: Vec<Node>,
    needed: usize,
}

impl Quorum {
    fn majority_of(nodes: Vec<Node>) -> Self {
        Self {
            needed: majority(nodes.len()),
            nodes,
        }
    }
}

/// The state of the nodes and of the links between them.
struct Links<'a> {
    down: &'a BTreeSet<Node>,
    cut: &'a BTreeSet<Edge>,
}

impl Links<'_> {
    /// Returns true if both ends are running and can exchange messages.
    fn are_connected(&self, one: impl Into<Endpoint>, other: Node) -> bool {
        let edge = Edge::new(one, other);
        let is_down = |end: Endpoint| end.node().is_some_and(|node| self.down.contains(&node));
        let is_cut = self.cut.contains(&edge) || self.cut.contains(&edge.reversed());
        !(is_down(edge.from) || is_down(edge.to) || is_cut)
    }

    fn reaches(&self, node: Node, quorum: &Quorum) -> bool {
        let peers = quorum.nodes.iter();
        peers
            .filter(|peer| self.are_connected(node, **peer))
            .count()
            >= quorum.needed
    }

    /// Returns true if one node of each list in `candidates` can be added to `chosen`, so that all
    /// chosen nodes are connected to each other.
    fn extend(&self, chosen: &mut Vec<Node>, candidates: &[Vec<Node>]) -> bool {
        let fits =
            |chosen: &[Node], node| chosen.iter().all(|other| self.are_connected(*other, node));
        let has_fit = |nodes: &Vec<Node>| nodes.iter().any(|node| fits(chosen, *node));
        let Some((next, rest)) = candidates.split_first() else {
            return true;
        };

        // This is a backtracking search. Give up early if any later list has no fitting node.
        if !candidates.iter().all(has_fit) {
            return false;
        }

        for &node in next {
            if !fits(chosen, node) {
                continue;
            }
            chosen.push(node);
            let is_complete = self.extend(chosen, rest);
            chosen.pop();
            if is_complete {
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::grudge::Grudge;

    /// Returns two routers (n1, n2) and two shards (n3 to n5, n6 to n8).
    pub(crate) fn sharded() -> Topology {
        let role = |name: &str, count, is_router| Role {
            name: name.to_owned(),
            group: name.to_owned(),
            count,
            serves_clients: is_router,
            reports_leader: !is_router,
            availability: if is_router {
                Availability::AtLeast(1)
            } else {
                Availability::Majority
            },
        };
        Topology {
            roles: vec![
                role("router", 2, true),
                role("a", 3, false),
                role("b", 3, false),
            ],
            admin_role: 1,
            primary: None,
            has_leader: true,
            sharding: None,
        }
    }

    fn nodes(numbers: &[u16]) -> BTreeSet<Node> {
        numbers.iter().copied().map(Node).collect()
    }

    #[test]
    fn majority_and_minority_partition_the_cluster() {
        let sizes = [0, 1, 2, 3, 4, 5].map(|count| (majority(count), minority(count)));
        assert_eq!(sizes, [(0, 0), (1, 0), (2, 0), (2, 1), (3, 1), (3, 2)]);
    }

    #[test]
    fn every_role_needs_its_own_quorum() {
        let is_available = |down| sharded().is_available(&nodes(down), &BTreeSet::new());
        assert!(is_available(&[1, 3, 6]));
        assert!(!is_available(&[3, 4]), "six of eight nodes are up");
        assert!(!is_available(&[1, 2]));
    }

    #[test]
    fn roles_must_reach_each_other() {
        let is_available = |left, right| {
            let cut = Grudge::halves(&nodes(left), &nodes(right));
            sharded().is_available(&BTreeSet::new(), &cut.edges().collect())
        };
        assert!(is_available(&[1], &[3, 4, 5]));
        assert!(!is_available(&[1, 2], &[3, 4, 5]));
        assert!(!is_available(&[6, 7, 8], &[3, 4, 5]));
    }

    #[test]
    fn data_groups_exclude_routers_and_coordinators() {
        let mut topology = sharded();
        assert_eq!(topology.data_groups_with_failover(), ["a", "b"]);

        topology.roles[1].serves_clients = true;
        topology.roles[1].availability = Availability::All;
        assert_eq!(topology.data_groups_with_failover(), ["a"]);

        topology.roles[1].count = 2;
        assert!(topology.data_groups_with_failover().is_empty());
    }

    /// Returns six nodes in pairs, led by n1 to n3, with the focus on the pair of n1 and n4.
    fn pairs(candidates: &[u16]) -> Topology {
        let mut topology = Topology::uniform(6);
        topology.roles[0].availability = Availability::AtLeast(1);
        topology.sharding = Some(Sharding {
            role: Topology::DEFAULT_ROLE.to_owned(),
            replicas: 2,
            electorate: Electorate::Leaders,
            focus: None,
        });
        topology.focused_on(Some(Shard {
            members: vec![Node(1), Node(4)],
            candidates: Vec::from_iter(nodes(candidates)),
            all_leaders: Node::first(3).collect(),
        }))
    }

    #[test]
    fn shard_needs_a_candidate_and_its_electorate() {
        let is_available =
            |candidates, down| pairs(candidates).is_available(&nodes(down), &BTreeSet::new());
        assert!(is_available(&[1, 4], &[1, 5, 6]));
        assert!(!is_available(&[1], &[1]), "n4 is not synchronized");
        assert!(!is_available(&[1, 4], &[1, 4]), "only other shards are up");
        assert!(!is_available(&[1, 4], &[1, 2]), "one leader of three is up");
    }

    #[test]
    fn spares_belong_to_the_admin_role() {
        let topology = sharded();
        assert_eq!(topology.role_of(Node(9)).name, "a");
        assert_eq!(topology.members(Some("a")), [3, 4, 5].map(Node));
        assert_eq!(topology.group(None), "a");
        assert!(topology.can_fail_over("b") && !topology.can_fail_over("router"));
    }
}
