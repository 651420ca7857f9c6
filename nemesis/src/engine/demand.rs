//! Decides whether a cluster must serve clients while some faults are active.

use std::{collections::BTreeSet, time::Duration};

use super::settings::{Demand, Limits};
use crate::{
    fault::{ActionSpec, AdminFault, CommandTarget, FaultKind, FaultSpec, PacketEffect},
    node::{Edge, Endpoint, Node},
    topology::{Topology, majority},
};

/// An active fault, and the nodes and edges that it affects.
pub(super) struct ActiveFault<'a> {
    pub(super) fault: &'a FaultSpec,
    pub(super) nodes: Vec<Node>,
    pub(super) edges: Vec<Edge>,
}

impl FaultSpec {
    /// Returns true if the fault only delays packets or fsyncs.
    #[doc(hidden)]
    pub fn only_delays(&self) -> bool {
        match &self.action {
            ActionSpec::Packets(packets) => packets.shaping.effects().eq([PacketEffect::Delay]),
            _ => matches!(
                self.disk_fault_kind(),
                Some(crate::DiskFaultKind::SlowFsync(_))
            ),
        }
    }
}

/// Returns an upper bound for the delay of a packet under `faults`. Delays on one link add up.
pub(super) fn total_delay<'a>(faults: impl IntoIterator<Item = &'a FaultSpec>) -> Duration {
    let delay = |fault: &FaultSpec| match &fault.action {
        ActionSpec::Packets(packets) => packets
            .shaping
            .delay()
            .map(|(shortest, jitter)| shortest + jitter),
        _ => None,
    };
    faults.into_iter().filter_map(delay).sum()
}

/// Returns true if `fault` gives no node a reason to stop serving. That holds for packet delays of
/// at most `delay_max`, and for admin commands, except for a leadership transfer that first
/// isolates the leader.
pub(super) fn is_harmless(fault: &FaultSpec, delay_max: Duration) -> bool {
    match &fault.action {
        ActionSpec::Packets(_) => fault.only_delays() && total_delay([fault]) <= delay_max,
        ActionSpec::Admin(AdminFault::Transfer { asked, .. }) => *asked == CommandTarget::Leader,
        ActionSpec::Admin(_) => true,
        _ => false,
    }
}

/// Returns true if the cluster must answer some client under the faults `active`, while the nodes
/// `down` have no process.
///
/// Service is required only under faults that remove nodes or links completely. A node that is
/// slow, loses packets, has a failing disk or has a stalled thread may keep its leadership without
/// serving.
pub(super) fn must_serve(
    topology: &Topology,
    limits: &Limits,
    active: &[ActiveFault<'_>],
    mut down: BTreeSet<Node>,
) -> bool {
    use FaultKind::{Kill, Partition, Pause, PowerLoss, Stop};
    if total_delay(active.iter().map(|active| active.fault)) > limits.delay_max {
        return false;
    }

    // Collect the nodes (`down`) and links (`cut`) that the faults remove. Under any other kind of
    // harmful fault, the cluster need not serve.
    let mut harmful = Vec::from_iter(active);
    harmful.retain(|active| !is_harmless(active.fault, limits.delay_max));
    let mut cut = BTreeSet::<Edge>::new();
    let mut with_clients = limits.nodes_with_clients.clone();
    for ActiveFault {
        fault,
        nodes,
        edges,
    } in &harmful
    {
        match (&fault.action, fault.class()) {
            (action, _) if action.may_block_any_majority() => return false,
            (_, Partition) => cut.extend(edges),
            (_, Kill | Pause | PowerLoss | Stop) => down.extend(nodes),
            // A membership change must be the only harmful fault, because the topology describes
            // the quorums of the original members, and not what the changed cluster tolerates.
            (ActionSpec::Member(change), _)
                if harmful.len() == 1 && change.asked == CommandTarget::Leader =>
            {
                let named = fault.named();
                let mut changing = change.joining();
                changing.extend(named.iter().chain(nodes));
                if !keeps_quorum(topology, &changing, &down) {
                    return false;
                }

                // The nodes that the change names or affects need not serve their clients. A change
                // at an isolated leader is an exception: it has edges, and its `nodes` are those of
                // that partition, not those that join or leave.
                let is_partition = !edges.is_empty();
                with_clients.retain(|node| {
                    !named.contains(node) && (is_partition || !nodes.contains(node))
                });
            }
            _ => return false,
        }
    }

    // A client may have to follow a redirect to any node, so any cut link of the clients can
    // prevent service.
    let involves_clients = |edge: &Edge| [edge.from, edge.to].contains(&Endpoint::Clients);
    if cut.iter().any(involves_clients) {
        return false;
    }

    let up = Vec::from_iter(Node::first(topology.count()).filter(|node| !down.contains(node)));
    // A partition is clean if it has separate sides, unlike a bridge, a ring or a one-way cut.
    let is_clean = is_clean(&up, &cut);
    if limits.demand == Demand::CleanPartitions && !is_clean {
        return false;
    }

    // A node to which no client writes counts as cut off from the clients.
    let without_clients = up.iter().filter(|node| !with_clients.contains(node));
    cut.extend(without_clients.map(|node| Edge::new(Endpoint::Clients, *node)));

    if is_clean {
        topology.is_available(&down, &cut)
    } else {
        has_connected_quorum(topology, &up, &down, &cut)
    }
}

/// Returns true if the exits of the nodes `down` leave a majority of the voters at each stage of a
/// change in which the nodes `changing` join or leave. A node that joins may not vote yet.
fn keeps_quorum(topology: &Topology, changing: &BTreeSet<Node>, down: &BTreeSet<Node>) -> bool {
    let members = topology.members(Some(topology.admin_group()));
    let mut staying = members.clone();
    staying.retain(|node| !changing.contains(node));
    let joining = changing
        .iter()
        .filter(|node| !members.contains(node))
        .count();

    let running = |voters: &[Node]| voters.iter().filter(|node| !down.contains(node)).count();
    let has_majority = |voters: &[Node]| running(voters) >= majority(voters.len() + joining);
    let are_all_staying_up = running(&staying) == staying.len();
    are_all_staying_up || (has_majority(&members) && has_majority(&staying))
}

/// Returns true if a quorum of the nodes `up` all reach each other. It is not enough that one node
/// reaches a quorum, because that node's log may be too old to win an election.
fn has_connected_quorum(
    topology: &Topology,
    up: &[Node],
    down: &BTreeSet<Node>,
    cut: &BTreeSet<Edge>,
) -> bool {
    let is_cut =
        |a: Node, b: Node| cut.contains(&Edge::new(a, b)) || cut.contains(&Edge::new(b, a));

    // From each node in turn, greedily grow a fully connected side, and treat the rest as down.
    up.iter().any(|first| {
        let mut side = vec![*first];
        let mut absent = down.clone();
        for &node in up.iter().filter(|node| *node != first) {
            if side.iter().any(|member| is_cut(*member, node)) {
                absent.insert(node);
            } else {
                side.push(node);
            }
        }
        topology.is_available(&absent, cut)
    })
}

/// Returns true if `cut` splits `nodes` into sides, within which all of them reach each other.
fn is_clean(nodes: &[Node], cut: &BTreeSet<Edge>) -> bool {
    let reached = |from: Node| {
        let nodes = nodes.iter().copied();
        Vec::from_iter(nodes.filter(|to| !cut.contains(&Edge::new(from, *to))))
    };
    nodes.iter().all(|node| {
        let side = reached(*node);
        side.iter().all(|other| reached(*other) == side)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn demands(faults: &[&str], demand: Demand, served: u16) -> bool {
        demands_without(&[], faults, demand, served)
    }

    fn demands_without(exited: &[Node], faults: &[&str], demand: Demand, served: u16) -> bool {
        let faults = Vec::from_iter(faults.iter().map(|text| text.parse::<FaultSpec>().unwrap()));
        let active = faults.iter().map(|fault| {
            let grudge = match &fault.action {
                ActionSpec::Partition(shape) => shape.grudge(5, &[]).unwrap(),
                _ => crate::Grudge::default(),
            };
            let nodes = Vec::from_iter(fault.possible_targets(5));
            ActiveFault {
                fault,
                nodes,
                edges: grudge.edges().collect(),
            }
        });
        let limits = Limits {
            demand,
            delay_max: Duration::from_millis(50),
            nodes_with_clients: Node::first(served).collect(),
            ..Limits::default()
        };
        must_serve(
            &Topology::uniform(5),
            &limits,
            &Vec::from_iter(active),
            exited.iter().copied().collect(),
        )
    }

    #[test]
    fn a_connected_majority_must_serve() {
        for (faults, expected) in [
            (&[][..], true),
            (&["isolate n1", "pause n2", "packets all: delay 20ms"], true),
            (&["halves n1 n2 | n3 n4 n5", "transfer any"], true),
            (&["shrink n1"], true),
            (&["halves n1 n2 | n3 n4 n5", "kill n3"], false),
            (&["shrink n1", "kill n2"], false),
            (&["transfer any: isolated"], false),
            (&["packets all: delay 200ms"], false),
            (&["packets all: delay 30ms"; 2], false),
            (&["packets n1: loss 50%"], false),
            (&["disk n1: slow-fsync 100ms"], false),
            (&["clients n1"], false),
            (&["chase 3"], false),
            (&["stall n1 at event commit"], false),
        ] {
            assert_eq!(
                demands(faults, Demand::CleanPartitions, 5),
                expected,
                "{faults:?}"
            );
        }
    }

    #[test]
    fn partial_partitions_need_a_declaration() {
        for fault in ["bridge n1 n2 | n3 | n4 n5", "one-way n1 -> n2 n3 n4 n5"] {
            assert!(!demands(&[fault], Demand::CleanPartitions, 5), "{fault}");
            assert!(demands(&[fault], Demand::PartialPartitions, 5), "{fault}");
        }
    }

    #[test]
    fn one_node_that_reaches_a_majority_owes_nothing() {
        for faults in [&["ring n1 n2 n3 n4 n5"][..], &["cut n1 | n2", "kill n4 n5"]] {
            assert!(!demands(faults, Demand::PartialPartitions, 5), "{faults:?}");
        }
    }

    #[test]
    fn changed_cluster_must_serve_while_its_voters_have_a_quorum() {
        for (change, exited, expected) in [
            ("shrink n1", &[1, 6][..], true),
            ("shrink n1", &[2], true),
            ("shrink n1", &[2, 3], false),
            ("shrink n1 n2", &[3], true),
            ("shrink n1 n2 n3", &[4], false),
            ("grow n6", &[1], true),
            ("grow n6", &[1, 2], false),
            ("replace n1 -> n6", &[2], true),
            ("replace n1 -> n6", &[1, 2], false),
        ] {
            let exited = Vec::from_iter(exited.iter().copied().map(Node));
            let is_demanded = demands_without(&exited, &[change], Demand::CleanPartitions, 5);
            assert_eq!(is_demanded, expected, "{change} without {exited:?}");
        }
    }

    #[test]
    fn the_majority_needs_a_client() {
        assert!(!demands(&["isolate n1"], Demand::CleanPartitions, 1));
        assert!(!demands(&["shrink n1"], Demand::CleanPartitions, 1));
        assert!(demands(&["isolate n1"], Demand::CleanPartitions, 2));
    }
}
