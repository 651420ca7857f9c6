//! The capabilities and requirements of the system under test. The rest of the harness reads these,
//! and does not ask where a target or a workload came from.

use super::Plan;
use crate::maelstrom::Measurements;
use crate::output::node_names::NodeNames;
use crate::target::system::{Description, Logs, Role, UnsupportedOperation};
use crate::target::{Raft, Target as _, Times, replaces_raft};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::FaultKind;
use ordeal_workloads::WorkloadName;
use std::time::Duration;

/// The capabilities and needs of a plan's target and workload. They follow from the stored plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Capabilities {
    /// Whether workers send operations and record them.
    pub(crate) has_history: bool,
    /// Whether the target drives itself instead.
    pub(crate) has_test_commands: bool,
    /// Whether the names of operations and anomalies have their built-in meaning, so that a
    /// reference model applies and the checks run no program.
    pub(crate) has_built_in_operations: bool,
    /// Whether the plan's `workload` selects the operations that workers send.
    pub(crate) has_named_workload: bool,
    /// Whether the target supports compare-and-set.
    pub(crate) has_cas: bool,
    /// Whether the target can delete a key.
    pub(crate) has_deletes: bool,
    /// Whether requests must be spread evenly, without bursts.
    pub(crate) needs_steady_rate: bool,
    /// Whether a read can be repeated without changing the results of later reads.
    pub(crate) can_repeat_reads: bool,
    /// Whether the clients are programs, which need the async runtime and write `clients.log`.
    pub(crate) has_client_programs: bool,

    /// Whether the harness starts the nodes, in a sandbox whose fault backends it selects.
    pub(crate) needs_sandbox: bool,
    /// Whether the cluster is known to hold no data at the start.
    pub(crate) starts_empty: bool,
    /// Whether the nodes' output can contain log events, assertions and digests.
    pub(crate) has_node_events: bool,
    /// Whether each node needs its own host name.
    pub(crate) needs_host_names: bool,
    /// Whether the status of a node tells if it leads.
    pub(crate) reports_leader: bool,
    /// Whether the status polls are the only source of the state that admin commands change.
    pub(crate) needs_polls_for_admin: bool,
    /// Whether the target declares each admin command on its own, and so may have only some.
    pub(crate) declares_admin_commands: bool,
    /// Whether the harness must promote a node if the primary fails.
    pub(crate) needs_promotion: bool,
}

impl Plan {
    /// Derives the capabilities. They are not cached, because callers may change a plan's fields.
    pub(crate) fn capabilities(&self) -> Capabilities {
        let system = self.cluster.system.as_ref();
        let is_described = system.is_some();
        let is_external = self.external().is_some();
        let is_maelstrom = self.clients.maelstrom.is_some();
        let lacks_cas = |system: &Description| {
            system
                .client
                .unsupported
                .contains(&UnsupportedOperation::Cas)
        };
        let drives_itself = system.is_some_and(|system| system.test_commands);
        let has_history = self.clients.has_workload && !drives_itself;
        Capabilities {
            has_history,
            has_test_commands: self.clients.has_workload && drives_itself,
            has_built_in_operations: self.clients.custom.is_none(),
            has_named_workload: has_history && !is_maelstrom,
            has_cas: !system.is_some_and(lacks_cas),
            has_deletes: system.is_some_and(|system| system.client.deletes),
            needs_steady_rate: is_maelstrom,
            // Each read moves a Maelstrom node to a newer state of a service.
            can_repeat_reads: !is_maelstrom,
            has_client_programs: is_described,
            needs_sandbox: !is_external,
            starts_empty: !is_external,
            has_node_events: is_described,
            needs_host_names: system.is_some_and(Description::has_own_hosts),
            reports_leader: system.is_none_or(Description::reports_leader),
            needs_polls_for_admin: is_described,
            declares_admin_commands: is_described,
            needs_promotion: self.is_bundled()
                && replaces_raft(&self.cluster.node_flags)
                && self.topology().has_leader,
        }
    }

    /// Returns true if the run checks that the voters change only on request.
    pub(crate) fn watches_members(&self) -> bool {
        let is_promised = match &self.cluster.system {
            Some(system) => system.admin.manual_membership,
            // Reading the bundled node's voters takes requests, which other plans can save.
            None => {
                self.cluster.target == Raft.name()
                    && self
                        .possible_faults()
                        .classes()
                        .contains(&FaultKind::Membership)
            }
        };
        // A cluster that loses committed entries also loses committed changes.
        is_promised && !self.injection.unsurvivable && self.external().is_none()
    }

    /// Returns the fixed primary, if the target has no failover.
    pub(crate) fn fixed_primary(&self) -> Option<Node> {
        let system = self.cluster.system.as_ref();
        system.filter(|system| !system.failover).map(|_| Node(1))
    }

    /// Returns the time that the target may take to elect a new leader.
    pub(crate) fn election_timeout(&self) -> Duration {
        let system = self.cluster.system.as_ref();
        system.map_or_else(Times::default, Description::times).elect
    }

    /// Returns the roles that the target declares.
    pub(crate) fn declared_roles(&self) -> Vec<Role> {
        self.cluster
            .system
            .iter()
            .flat_map(Description::roles)
            .collect()
    }

    /// Returns the nodes that run in a root file system of their own, with their roles.
    pub(crate) fn containers(&self) -> Vec<(Node, Role)> {
        let topology = self.topology();
        let mut containers = Vec::new();
        for role in self
            .declared_roles()
            .iter()
            .filter(|role| role.image.is_some())
        {
            let nodes = Node::first(self.processes());
            let nodes = nodes.filter(|node| topology.role_of(*node).name == role.name);
            containers.extend(nodes.map(|node| (node, role.clone())));
        }
        containers
    }

    /// Returns the nodes that are declared to report protocol events, including spares.
    pub(crate) fn reporting_nodes(&self) -> Vec<Node> {
        let nodes = Node::first(self.processes());
        if self.is_bundled() {
            // Another build of the node may not report.
            let reports = self.cluster.node_binary.is_none() && !self.withholds_event_file();
            return nodes.filter(|_| reports).collect();
        }

        let topology = self.topology();
        let mut roles = self.declared_roles();
        roles.retain(Role::reports_events);
        let reports = |node: &Node| {
            let name = &topology.role_of(*node).name;
            roles.iter().any(|role| role.name == *name)
        };
        nodes.filter(reports).collect()
    }

    /// Returns true if the nodes get no file for protocol events. That is the case for the bundled
    /// node if it does not run Raft, or if the user has redirected its trace.
    pub(crate) fn withholds_event_file(&self) -> bool {
        let flags = &self.cluster.node_flags;
        let has_own_trace = flags.iter().any(|flag| flag.starts_with("--trace"));
        self.is_bundled() && (has_own_trace || replaces_raft(flags))
    }

    pub(crate) fn is_bundled(&self) -> bool {
        self.cluster.system.is_none() && self.cluster.target == Raft.name()
    }

    /// Returns the workloads that the target serves, if the plan records them.
    pub(crate) fn declared_workloads(&self) -> Option<&[WorkloadName]> {
        Some(&self.cluster.system.as_ref()?.workloads)
    }

    /// Returns the patterns that the target declares for its nodes' output.
    pub(crate) fn log_patterns(&self) -> Option<&Logs> {
        Some(&self.cluster.system.as_ref()?.logs)
    }

    /// Returns the names by which the nodes know each other.
    pub(crate) fn node_names(&self) -> NodeNames {
        let nodes = Node::first(self.cluster.nodes);
        let ids = self
            .clients
            .maelstrom
            .as_ref()
            .map(|test| nodes.map(|node| test.id(node)).collect());
        NodeNames::new(ids.unwrap_or_default())
    }

    /// Returns true if the live log includes the nodes' output.
    pub(crate) fn shows_node_output(&self) -> bool {
        self.clients
            .maelstrom
            .as_ref()
            .is_some_and(|test| test.log_stderr)
    }

    /// Returns true if no fault can have an effect on `group`.
    pub(super) fn is_idle(&self, group: &str) -> bool {
        self.cluster
            .system
            .as_ref()
            .is_some_and(|system| system.is_idle(group))
    }

    /// Starts the measurements of availability, messages and stability, if the plan has them.
    pub(crate) fn measurements(&self) -> Option<Measurements<'_>> {
        self.clients.maelstrom.as_ref().map(Measurements::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    /// Lists the capabilities in which the stored form of `plan` differs from the bundled node.
    fn differences(plan: &Plan) -> String {
        let stored: Plan = toml::from_str(&plan.to_toml()).unwrap();
        let [bundled, own] = [&self::plan("fault = []").unwrap(), &stored].map(Plan::capabilities);
        let [bundled, own] = [bundled, own].map(|capabilities| format!("{capabilities:#?}"));
        let changed = own.lines().filter(|line| !bundled.contains(line));
        let changed = changed.map(|line| match line.trim().split_once(": ").unwrap() {
            (name, "true,") => name.to_owned(),
            (name, _) => format!("!{name}"),
        });
        changed.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn bundled_node_reports_events_unless_it_is_replaced() {
        let of = |text: &str| {
            let plan = plan(&format!("nodes = 3; fault = []; {text}")).unwrap();
            (plan.reporting_nodes().len(), plan.withholds_event_file())
        };
        assert_eq!(of(""), (3, false));
        assert_eq!(of("node_binary = '/bin/sh'"), (0, false));
        assert_eq!(of("node_flags = ['--trace=/dev/null']"), (0, true));
        assert_eq!(of("node_flags = ['--replication=async']"), (0, true));
    }

    #[test]
    fn roles_inherit_or_override_protocol_events() {
        let of = |top: &str, db: &str| {
            let text = format!(
                "[system]; name = 'kv'; workloads = ['register']; port = 1; {top}; \
                 client = {{ command = ['c'] }}; \
                 [system.roles.api]; count = 1; command = ['api']; \
                 [system.roles.db]; count = 2; command = ['db']; {db}"
            );
            plan(&text).unwrap().reporting_nodes()
        };
        assert_eq!(of("", ""), []);
        assert_eq!(of("", "protocol_events = true"), [Node(2), Node(3)]);
        let overridden = of("protocol_events = true", "protocol_events = false");
        assert_eq!(overridden, [Node(1)]);
    }

    #[test]
    fn capabilities_follow_from_the_stored_plan() {
        let of = |text| differences(&plan(text).unwrap());
        assert_eq!(of("node_binary = '/bin/sh'"), "");
        assert_eq!(
            of("node_flags = ['--replication=async']"),
            "needs_promotion"
        );
        assert_eq!(of("node_flags = ['--replication=raft']"), "");
        assert_eq!(of("node_flags = ['--replication', 'raft']"), "");
        let described = "[system]; name = 'kv'; workloads = ['register']; port = 1; \
                         command = ['kv']; client = { command = ['c'], unsupported = ['cas'] }";
        assert!(
            plan(&described.replace("'cas'", ""))
                .unwrap()
                .capabilities()
                .has_cas
        );
        assert_eq!(
            of(described),
            "!has_cas has_client_programs has_node_events !reports_leader needs_polls_for_admin \
             declares_admin_commands"
        );
    }
}
