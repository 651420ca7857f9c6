//! The capabilities and requirements of the system under test. The rest of the harness reads these,
//! and does not ask where a target or a workload came from.

use super::clients::ClientSettings;
use super::cluster::ClusterSettings;
use crate::target::system::{Description, UnsupportedOperation};

/// The capabilities and needs of a plan's target and workload. They follow from the stored plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Capabilities {
    /// Whether workers send operations and record them.
    pub(crate) has_history: bool,
    /// Whether the target's own test programs, in the style of Antithesis, replace the workers.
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
    /// Whether the target is described by a `target.toml`, which lists the admin commands one by
    /// one and so may support only some of a class.
    pub(crate) declares_admin_commands: bool,
    /// Whether the harness must promote a node if the primary fails.
    pub(crate) needs_promotion: bool,
}

impl Capabilities {
    pub(super) fn of(cluster: &ClusterSettings, clients: &ClientSettings) -> Self {
        let system = cluster.system.as_ref();
        let is_described = system.is_some();
        let is_external = cluster.external().is_some();
        let is_maelstrom = clients.maelstrom.is_some();
        let drives_itself = system.is_some_and(|system| system.test_commands);
        let has_history = clients.has_workload && !drives_itself;
        let lacks_cas = system.is_some_and(|system| {
            let unsupported = &system.client.unsupported;
            unsupported.contains(&UnsupportedOperation::Cas)
        });

        Capabilities {
            has_history,
            has_test_commands: clients.has_workload && drives_itself,
            has_built_in_operations: clients.custom.is_none(),
            has_named_workload: has_history && !is_maelstrom,
            has_cas: !lacks_cas,
            has_deletes: system.is_some_and(|system| system.client.deletes),
            needs_steady_rate: is_maelstrom,
            // A read may advance a Maelstrom node's view of a weakly consistent service, such as
            // `seq-kv`, so an extra read could change what later reads return.
            can_repeat_reads: !is_maelstrom,
            has_client_programs: is_described,

            needs_sandbox: !is_external,
            starts_empty: !is_external,
            has_node_events: is_described,
            needs_host_names: system.is_some_and(Description::has_own_hosts),
            reports_leader: system.is_none_or(Description::reports_leader),
            needs_polls_for_admin: is_described,
            declares_admin_commands: is_described,
            needs_promotion: cluster.needs_promotion(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::Plan;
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
