//! The kernel network backend: veth pairs and a bridge, with faults injected by iptables and tc.
//!
//! ```text
//!  n1 eth0 ══ v1 ┐ br0
//!  n2 eth0 ══ v2 ┤        each endpoint's namespace has iptables chains (`rules`)
//!  clients ══ v0 ┘        and qdiscs on `eth0` (`queues`)
//! ```
//!
//! In names, a *cut* is a partition, a *shaping* is a packet fault, and a *site* is an endpoint (a
//! node, or the clients) whose namespace holds rules of a fault.
//!
//! This backend forwards at kernel speed and can be inspected with familiar tools (`nsenter -t PID
//! -n iptables -nvL`). In exchange, a partition takes milliseconds to install rather than a
//! microsecond and is not atomic across namespaces, random effects cannot be seeded, and effects
//! whose kernel module is missing (most often netem) are rejected.

mod bridge;
mod installed;
mod queues;
mod removal;
mod rules;
mod run;
mod sites;
mod tools;

use std::{collections::BTreeSet, sync::Mutex};

pub use self::tools::Variant;
use self::{
    installed::{InstalledFault, IptablesFaults, check_effects},
    tools::Tools,
};
use super::{
    NODES_MAX, Namespace, Network, NetworkError, PacketFaultId, PacketSeed, PartitionId,
    TcpBackoff, check_nodes, endpoints, veth::VethPairs,
};
use crate::{
    grudge::Grudge,
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Shaped},
    sandbox::Sandbox,
    shaping::Shaping,
    sync::lock,
};

/// Options for creating an [`Iptables`] network.
#[derive(Debug, Clone, Default)]
pub struct IptablesOptions {
    /// The iptables variant to use.
    pub variant: Variant,
    /// The limit on TCP's retransmission backoff.
    pub backoff: TcpBackoff,
}

/// A network that the kernel forwards. Requires the `iptables` and `iproute2` packages.
#[derive(Debug)]
pub struct Iptables {
    veth: VethPairs,
    tools: Tools,
    variant: Variant,
    /// The installed faults. The lock is held while a fault is installed or removed.
    faults: Mutex<IptablesFaults>,
}

impl Iptables {
    /// Creates the namespaces, veth pairs, bridge and base iptables chains for `nodes` nodes.
    ///
    /// # Errors
    ///
    /// Fails if a command is missing, or the kernel rejects a namespace, an interface or a rule.
    pub fn create(
        _sandbox: &Sandbox,
        nodes: u16,
        options: &IptablesOptions,
    ) -> Result<Self, NetworkError> {
        if !(1..=NODES_MAX).contains(&nodes) {
            return Err(NetworkError::Nodes(nodes));
        }

        let tools = Tools::find(options.variant)?;
        let mtu = 1500;
        let uses_arp = true;
        let veth = VethPairs::create(nodes, mtu, uses_arp, options.backoff)?;
        bridge::join(&veth.hub, nodes)?;
        veth.await_carrier()?;
        let network = Self {
            veth,
            tools,
            variant: options.variant,
            faults: Mutex::default(),
        };

        let scaffold = rules::scaffold();
        // Set up one namespace first, so that the kernel loads its modules. Concurrent requests to
        // load a module can fail.
        let mut others: BTreeSet<Endpoint> = endpoints(nodes).collect();
        let first: BTreeSet<Endpoint> = others.pop_first().into_iter().collect();
        for sites in [first, others] {
            let done = network.at_each(&sites, |namespace, _| {
                network.tools.restore(namespace, &scaffold)
            });
            done.into_values().collect::<Result<(), _>>()?;
        }
        Ok(network)
    }

    /// Installs a packet fault on `edges`, or a partition if `shaping` is `None`. Returns its
    /// identifier.
    fn inject(&self, edges: BTreeSet<Edge>, shaping: Option<Shaping>) -> Result<u64, NetworkError> {
        let mut faults = lock(&self.faults);
        faults.last_id += 1;
        let id = faults.last_id;
        // Track the fault from before its installation until it is completely removed.
        let fault = InstalledFault::new(id, edges, shaping);
        faults.installed.insert(id, fault);
        let queues = faults.queue_changes(id);
        let fault = faults
            .installed
            .get_mut(&id)
            .expect("the fault was just inserted");
        let installed = self.install(fault, &queues);
        // `Half` means that the rollback failed too. Such a fault stays listed, so it can be
        // healed.
        if !matches!(installed, Ok(()) | Err(NetworkError::Half { .. })) {
            faults.installed.remove(&id);
        }
        installed.map(|()| id)
    }

    /// Removes the rules and then the queues of fault `id`, and returns it. On failure, the fault
    /// remains listed as installed.
    fn withdraw(
        &self,
        faults: &mut IptablesFaults,
        id: u64,
    ) -> Result<InstalledFault, NetworkError> {
        let queues = faults.queue_changes(id);
        let fault = faults
            .installed
            .get_mut(&id)
            .expect("the fault is installed");
        let (repaired_sites, removed) = self.remove_rules(fault, &queues);
        // Even if the removal failed, record where it found the base chains damaged, because the
        // counters of other faults are unreliable there.
        faults.disturb(&repaired_sites);
        removed?;
        self.remove_queues(id, &queues.keys().copied().collect(), &queues)?;
        Ok(faults
            .installed
            .remove(&id)
            .expect("the fault is installed"))
    }
}

impl Network for Iptables {
    fn nodes(&self) -> u16 {
        u16::try_from(self.veth.nodes.len()).expect("at most NODES_MAX nodes")
    }

    fn namespace(&self, node: Node) -> &Namespace {
        &self.veth.nodes[usize::from(node.0) - 1]
    }

    fn mechanism(&self) -> String {
        format!(
            "veth and bridge, {} and tc in a network namespace for each node",
            self.variant
        )
    }

    fn bounds_tcp_backoff(&self) -> bool {
        self.veth.bounds_tcp_backoff
    }

    /// Returns a longer interval than the default, because each poll runs a command in every
    /// affected namespace.
    fn look_interval(&self) -> std::time::Duration {
        std::time::Duration::from_millis(50)
    }

    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        check_nodes(grudge.edges(), self.nodes())?;
        self.inject(grudge.edges().collect(), None).map(PartitionId)
    }

    fn heal(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let mut faults = lock(&self.faults);
        let id = faults.cut(cut)?.id;
        let fault = self.withdraw(&mut faults, id)?;
        fault.healed(fault.dropped(&fault.counted))
    }

    fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let faults = lock(&self.faults);
        let fault = faults.cut(cut)?;
        Ok(fault.dropped(&self.counts(fault)?))
    }

    fn cuts(&self) -> Vec<PartitionId> {
        lock(&self.faults)
            .cuts()
            .map(|fault| PartitionId(fault.id))
            .collect()
    }

    /// Ignores `_seed`, because the kernel's random number generator cannot be seeded.
    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        _seed: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        check_nodes(edges.iter().copied(), self.nodes())?;
        check_effects(shaping)?;
        let id = self.inject(edges.clone(), Some(shaping.clone()))?;
        Ok(PacketFaultId(id))
    }

    fn unshape(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        let mut faults = lock(&self.faults);
        let id = faults.shaping(shaping)?.id;
        let fault = self.withdraw(&mut faults, id)?;
        fault.healed(fault.shaped(&fault.counted))
    }

    fn shaped(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        let faults = lock(&self.faults);
        let fault = faults.shaping(shaping)?;
        Ok(fault.shaped(&self.counts(fault)?))
    }

    fn shapings(&self) -> Vec<PacketFaultId> {
        let faults = lock(&self.faults);
        faults
            .shapings()
            .map(|fault| PacketFaultId(fault.id))
            .collect()
    }
}

impl Drop for Iptables {
    fn drop(&mut self) {
        // The nodes' namespaces are destroyed with their rules, but the clients share the harness's
        // namespace.
        let _ = self.tools.restore(&self.veth.clients, &rules::dismantle());
    }
}
