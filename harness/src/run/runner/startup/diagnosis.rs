//! Explains why a cluster did not start, from its nodes' ports and from its size.

use crate::run::runner::context::RunContext;
use crate::target::system::Description;
use ordeal_checker::render::counted;
use ordeal_nemesis::Node;
use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::sleep;

/// The smallest cluster in which a node has a majority of peers.
const USUAL_NODES: u16 = 3;
/// The interval between looks at the ports of a cluster that is still starting.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(1);

/// The likely cause of a failed start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The node listens on its port, but at an address that clients do not use.
    OtherAddress { node: Node, listener: SocketAddr },
    /// The node listens, but not on the port of its description.
    OtherPort {
        node: Node,
        declared: u16,
        actual: BTreeSet<u16>,
    },
    /// The node looks for a peer at a port of localhost that no node has bound.
    MissingPeer { node: Node, port: u16 },
    /// The cluster has this number of nodes, which may be fewer than the system expects.
    FewNodes(u16),
    /// The node listens on no TCP port, apart from the further ports of its role.
    NoListener { node: Node, declared: u16 },
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::OtherAddress { node, listener } => write!(
                f,
                "{node} listens only on {listener}, which clients and other nodes cannot reach; \
                 make it listen on `{{ip}}` or 0.0.0.0, or give each node its own line in \
                 `commands`, which makes localhost work"
            ),
            Cause::OtherPort {
                node,
                declared,
                actual,
            } => {
                let actual = Vec::from_iter(actual.iter().map(u16::to_string)).join(" and ");
                write!(
                    f,
                    "{node} listens on port {actual}, but the target says {declared}; correct its \
                     `port` or `ports`, or pass `{{port}}` in the command"
                )
            }
            Cause::MissingPeer { node, port } => write!(
                f,
                "{node} dials localhost:{port}, which no node has bound; correct the peers' ports \
                 in `commands`, or add the command of the missing node"
            ),
            Cause::FewNodes(nodes) => write!(
                f,
                "the cluster has only {}; if the system needs more to elect a leader, pass \
                 `--nodes {USUAL_NODES}`, or set `min_nodes = {USUAL_NODES}`",
                counted(nodes, "node")
            ),
            Cause::NoListener { node, declared } => write!(
                f,
                "{node} does not listen on port {declared}; if it waits for more nodes, set \
                 `min_nodes`, and if it is just slow, raise `timeouts.startup`"
            ),
        }
    }
}

/// The addresses of a running node that should serve clients.
struct Listening {
    node: Node,
    /// The address to which its clients connect.
    declared: SocketAddr,
    actual: Vec<SocketAddr>,
    /// The ports that its role declares for other purposes. They may open before the clients' port.
    further: BTreeSet<u16>,
    /// The ports of localhost that it has dialed, and that no node has bound.
    missing: Vec<u16>,
}

/// Runs `startup`, and meanwhile warns if a node listens on an unreachable address.
///
/// That does not end the startup, because a server may listen on localhost only while it sets
/// itself up. The other causes are left to the timeout, because any slow start shows them.
pub(in crate::run::runner) async fn with_early_diagnosis<T>(
    run: &RunContext<'_>,
    startup: impl Future<Output = T>,
) -> T {
    let warn = async {
        loop {
            sleep(DIAGNOSIS_INTERVAL).await;
            if let Some(cause @ Cause::OtherAddress { .. }) = diagnose(run) {
                run.live.log("warning", cause);
                return std::future::pending().await;
            }
        }
    };
    tokio::select! {
        biased;
        result = startup => result,
        never = warn => never,
    }
}

/// Returns the likely cause of the failed start of `run`, if it can be seen.
pub(super) fn diagnose(run: &RunContext<'_>) -> Option<Cause> {
    // The nodes of an external cluster are not visible, and Maelstrom's have no ports.
    if !run.setting.site.has_local_nodes() || run.plan.clients.maelstrom.is_some() {
        return None;
    }
    let topology = run.plan.cluster.topology();
    let roles = run.plan.cluster.declared_roles();
    let further_ports = |node| {
        let role = roles
            .iter()
            .find(|it| it.name == topology.role_of(node).name);
        BTreeSet::from_iter(role.iter().flat_map(|role| role.ports.values().copied()))
    };

    // A node whose role has not been started yet is not the cause.
    let serving = Node::first(topology.serving_count()).zip(&run.deployed.client_addresses);
    let running = serving.filter(|(node, _)| run.deployed.nodes.live_pid(*node).is_some());
    let nodes = running.filter_map(|(node, &declared)| {
        let actual = run.deployed.network.namespace(node).listening_addresses();
        Some(Listening {
            node,
            declared,
            actual: actual.ok()?,
            further: further_ports(node),
            missing: run.deployed.network.namespace(node).missing_ports(),
        })
    });

    let system = run.plan.cluster.system.as_ref();
    let routes_localhost = system.is_some_and(Description::has_literal_commands);
    let is_size_free = !routes_localhost && topology.roles.len() == 1;
    let size = is_size_free.then_some(topology.count());
    find_cause(&Vec::from_iter(nodes), routes_localhost, size)
}

/// Returns the most specific cause. `size` is the number of nodes, unless the target fixes it.
fn find_cause(nodes: &[Listening], routes_localhost: bool, size: Option<u16>) -> Option<Cause> {
    let missing_peer = nodes.iter().find_map(|listening| {
        let (node, port) = (listening.node, *listening.missing.first()?);
        Some(Cause::MissingPeer { node, port })
    });
    let few_nodes = size.filter(|size| *size < USUAL_NODES).map(Cause::FewNodes);
    let lack_of_peers = missing_peer.or(few_nodes);

    let is_reachable = |node: &&Listening| {
        let on_port = node
            .actual
            .iter()
            .filter(|it| it.port() == node.declared.port());
        // A JVM binds an IPv4 address in its IPv6 form.
        let mut ips = on_port.map(|it| it.ip().to_canonical());
        ips.any(|ip| routes_localhost || ip.is_unspecified() || ip == node.declared.ip())
    };
    let Some(node) = nodes.iter().find(|node| !is_reachable(node)) else {
        return lack_of_peers;
    };

    let declared = node.declared.port();
    if let Some(&listener) = node.actual.iter().find(|it| it.port() == declared) {
        let node = node.node;
        return Some(Cause::OtherAddress { node, listener });
    }

    let actual = BTreeSet::from_iter(node.actual.iter().map(SocketAddr::port));
    if actual.is_subset(&node.further) {
        let node = node.node;
        return lack_of_peers.or(Some(Cause::NoListener { node, declared }));
    }
    Some(Cause::OtherPort {
        node: node.node,
        declared,
        actual,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The port of a role's peers.
    const FURTHER_PORT: u16 = 7000;

    fn cause(actual: &[&str], routes_localhost: bool, size: u16) -> Option<Cause> {
        let node = Listening {
            node: Node(1),
            further: BTreeSet::from([FURTHER_PORT]),
            missing: Vec::new(),
            declared: "10.77.0.1:80".parse().unwrap(),
            actual: actual.iter().map(|text| text.parse().unwrap()).collect(),
        };
        find_cause(&[node], routes_localhost, Some(size))
    }

    #[test]
    fn reachable_node_is_not_blamed() {
        for address in ["10.77.0.1:80", "0.0.0.0:80", "[::]:80"] {
            assert_eq!(cause(&["127.0.0.1:80", address], false, 3), None);
        }
        assert_eq!(cause(&["127.0.0.1:80"], true, 3), None);
    }

    #[test]
    fn mapped_address_is_as_reachable_as_its_ipv4_form() {
        assert_eq!(cause(&["[::ffff:10.77.0.1]:80"], false, 3), None);
        assert_eq!(cause(&["[::ffff:0.0.0.0]:80"], false, 3), None);

        let found = cause(&["[::ffff:127.0.0.1]:80"], false, 3);
        assert!(
            matches!(found, Some(Cause::OtherAddress { .. })),
            "{found:?}"
        );
    }

    #[test]
    fn further_port_is_not_taken_for_a_wrong_one() {
        let further = format!("0.0.0.0:{FURTHER_PORT}");
        let (node, declared) = (Node(1), 80);
        let found = cause(&[&further], false, 3);
        assert_eq!(found, Some(Cause::NoListener { node, declared }));

        let found = cause(&[&further, "0.0.0.0:81"], false, 3);
        assert!(matches!(found, Some(Cause::OtherPort { .. })), "{found:?}");
    }

    #[test]
    fn port_that_no_node_has_bound_is_named() {
        let (node, port) = (Node(2), 9002);
        let listening = Listening {
            node,
            declared: "10.77.0.2:80".parse().unwrap(),
            actual: vec!["127.0.0.1:80".parse().unwrap()],
            further: BTreeSet::new(),
            missing: vec![port],
        };
        let found = find_cause(&[listening], true, None);
        assert_eq!(found, Some(Cause::MissingPeer { node, port }));
    }

    #[test]
    fn each_cause_names_its_fix() {
        let causes = [
            cause(&["127.0.0.1:80", "0.0.0.0:7000"], false, 1),
            cause(&["0.0.0.0:81", "[::]:81", "0.0.0.0:7000"], false, 3),
            cause(&["0.0.0.0:80"], false, 1),
            cause(&[], false, 2),
            cause(&[], false, 3),
        ];
        insta::assert_snapshot!(causes.map(|cause| cause.unwrap().to_string()).join("\n"));
    }
}
