//! The shape of a cluster: its roles, their replication groups, and when it can serve clients.
//!
//! All quorum arithmetic is in this file.

use std::collections::BTreeSet;

use crate::node::{Edge, Endpoint, Node};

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

/// The roles of a cluster. Nodes are numbered role by role, and spares follow the last role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topology {
    /// The roles. There is at least one, and those that serve clients come first.
    pub roles: Vec<Role>,
    /// The index of the role that has admin commands, and to which spares belong.
    pub admin_role: usize,
    /// The node without which the cluster cannot serve, if it has no failover.
    pub primary: Option<Node>,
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
        }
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
        let mut last = 0;
        let found = self.roles.iter().find(|role| {
            last += role.count;
            node.0 <= last
        });
        found.unwrap_or(&self.roles[self.admin_role])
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
        let (nodes, needed) = self.quorum(role);
        nodes.len() > needed.max(1)
    }

    /// Returns the nodes that count toward the availability of `role`, and how many it needs.
    fn quorum(&self, role: &Role) -> (Vec<Node>, usize) {
        let own = || self.members(Some(&role.name));
        match role.availability {
            Availability::Majority => {
                let group = self.members(Some(&role.group));
                let needed = majority(group.len());
                (group, needed)
            }
            Availability::All => (own(), role.count.into()),
            Availability::AtLeast(count) => (own(), count.into()),
        }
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
        let quorums = self.roles.iter().map(|role| self.quorum(role));
        let hubs = quorums
            .filter(|(_, needed)| *needed > 0)
            .map(|(nodes, needed)| {
                let peer_count = |hub| {
                    nodes
                        .iter()
                        .filter(|peer| links.are_connected(hub, **peer))
                        .count()
                };
                let hubs = nodes.iter().copied().filter(can_lead);
                hubs.filter(|hub| peer_count(*hub) >= needed).collect()
            });
        let hubs: Vec<Vec<Node>> = hubs.collect();
        let mut entries = Node::first(self.serving_count()).filter(can_lead);
        entries.any(|entry| {
            links.are_connected(Endpoint::Clients, entry) && links.extend(&mut vec![entry], &hubs)
        })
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

    /// Returns true if one node of each list in `candidates` can be added to `chosen`, so that all
    /// chosen nodes are connected to each other.
    fn extend(&self, chosen: &mut Vec<Node>, candidates: &[Vec<Node>]) -> bool {
        let fits =
            |chosen: &[Node], node| chosen.iter().all(|other| self.are_connected(*other, node));
        let has_fit = |nodes: &Vec<Node>| nodes.iter().any(|node| fits(chosen, *node));
        let Some((next, rest)) = candidates.split_first() else {
            return true;
        };
        candidates.iter().all(has_fit)
            && next.iter().any(|&node| {
                let is_fit = fits(chosen, node);
                chosen.push(node);
                let is_complete = is_fit && self.extend(chosen, rest);
                chosen.pop();
                is_complete
            })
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

    #[test]
    fn spares_belong_to_the_admin_role() {
        let topology = sharded();
        assert_eq!(topology.role_of(Node(9)).name, "a");
        assert_eq!(topology.members(Some("a")), [3, 4, 5].map(Node));
        assert_eq!(topology.group(None), "a");
        assert!(topology.can_fail_over("b") && !topology.can_fail_over("router"));
    }
}
