//! The kernel's own network: veth pairs and a bridge, cut by iptables, slowed by tc.
//!
//! ```text
//!  n1 eth0 ══ v1 ┐ br0
//!  n2 eth0 ══ v2 ┤        in every endpoint's namespace: chains of ours, see `rules`,
//!  clients ══ v0 ┘        and queues at `eth0`, see `queues`
//! ```
//!
//! What people know and can inspect (`nsenter -t PID -n iptables -nvL`), at the kernel's speed. In
//! return, a cut takes milliseconds rather than a microsecond, reaches one namespace after the
//! other, the kernel's dice have no seed, and what a machine lacks (netem above all) is refused.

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
    CutId, NODES_MAX, Namespace, Network, NetworkError, PacketSeed, ShapingId, TcpBackoff,
    check_nodes, endpoints, veth::VethPairs,
};
use crate::{
    grudge::Grudge,
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Shaped},
    sandbox::Sandbox,
    shaping::Shaping,
    sync::lock,
};

/// How to build the kernel's network.
#[derive(Debug, Clone, Default)]
pub struct IptablesOptions {
    /// Which iptables to use.
    pub variant: Variant,
    /// How long TCP waits before it sends again.
    pub backoff: TcpBackoff,
}

/// The network as the kernel has it: needs the programs of `iptables` and `iproute2`.
#[derive(Debug)]
pub struct Iptables {
    veth: VethPairs,
    tools: Tools,
    variant: Variant,
    /// Held while a fault comes or goes.
    faults: Mutex<IptablesFaults>,
}

impl Iptables {
    /// Builds namespaces, veth pairs, the bridge, and the chains that faults are hung into.
    ///
    /// # Errors
    ///
    /// When a program is missing, or the kernel refuses a namespace, an interface or a rule.
    pub fn create(
        _inside: &Sandbox,
        nodes: u16,
        options: &IptablesOptions,
    ) -> Result<Self, NetworkError> {
        if !(1..=NODES_MAX).contains(&nodes) {
            return Err(NetworkError::Nodes(nodes));
        }
        let tools = Tools::find(options.variant)?;
        let veth = VethPairs::lay(nodes, 1500, true, options.backoff)?;
        bridge::join(&veth.hub, nodes)?;
        veth.await_carrier()?;
        let network = Self {
            veth,
            tools,
            variant: options.variant,
            faults: Mutex::default(),
        };
        let scaffold = rules::scaffold();
        // One first, for which the kernel loads its modules: where several ask it to at once, it
        // may refuse the second.
        let mut everywhere: BTreeSet<Endpoint> = endpoints(nodes).collect();
        let first: BTreeSet<Endpoint> = everywhere.pop_first().into_iter().collect();
        for sites in [first, everywhere] {
            let done =
                network.at_each(&sites, |inside, _| network.tools.restore(inside, &scaffold));
            done.into_values().collect::<Result<(), _>>()?;
        }
        Ok(network)
    }

    /// Installs a shaping of these edges, or a cut where there is none; returns its number.
    fn inject(&self, edges: BTreeSet<Edge>, shaping: Option<Shaping>) -> Result<u64, NetworkError> {
        let mut faults = lock(&self.faults);
        faults.next += 1;
        let id = faults.next;
        // Known before it is there, and until nothing of it is.
        let fault = InstalledFault::new(id, edges, shaping);
        faults.installed.insert(id, fault);
        let queues = faults.queue_changes(id);
        let fault = faults.installed.get_mut(&id).expect("inserted just now");
        let installed = self.install(fault, &queues);
        if !matches!(installed, Ok(()) | Err(NetworkError::Half { .. })) {
            faults.installed.remove(&id);
        }
        installed.map(|()| id)
    }

    /// Takes an installed fault away, rules first, and returns it. Where that fails it stays known.
    fn withdraw(
        &self,
        faults: &mut IptablesFaults,
        id: u64,
    ) -> Result<InstalledFault, NetworkError> {
        let queues = faults.queue_changes(id);
        let fault = faults.installed.get_mut(&id).expect("it is installed");
        let (unhooked, removed) = self.remove_rules(fault, &queues);
        faults.disturb(&unhooked);
        removed?;
        self.remove_queues(id, &queues.keys().copied().collect(), &queues)?;
        Ok(faults.installed.remove(&id).expect("it is installed"))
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

    /// Each look runs a program in every namespace concerned.
    fn look_interval(&self) -> std::time::Duration {
        std::time::Duration::from_millis(50)
    }

    fn cut(&self, grudge: &Grudge) -> Result<CutId, NetworkError> {
        check_nodes(grudge.edges(), self.nodes())?;
        self.inject(grudge.edges().collect(), None).map(CutId)
    }

    fn heal(&self, cut: CutId) -> Result<Dropped, NetworkError> {
        let mut faults = lock(&self.faults);
        let id = faults.cut(cut)?.id;
        let fault = self.withdraw(&mut faults, id)?;
        fault.healed(fault.dropped(&fault.counted))
    }

    fn dropped(&self, cut: CutId) -> Result<Dropped, NetworkError> {
        let faults = lock(&self.faults);
        let fault = faults.cut(cut)?;
        Ok(fault.dropped(&self.counts(fault)?))
    }

    fn cuts(&self) -> Vec<CutId> {
        lock(&self.faults).cuts().map(|it| CutId(it.id)).collect()
    }

    /// The kernel's dice have no seed: `_seed` is not used.
    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        _seed: PacketSeed,
    ) -> Result<ShapingId, NetworkError> {
        check_nodes(edges.iter().copied(), self.nodes())?;
        check_effects(shaping)?;
        let id = self.inject(edges.clone(), Some(shaping.clone()))?;
        Ok(ShapingId(id))
    }

    fn unshape(&self, shaping: ShapingId) -> Result<Shaped, NetworkError> {
        let mut faults = lock(&self.faults);
        let id = faults.shaping(shaping)?.id;
        let fault = self.withdraw(&mut faults, id)?;
        fault.healed(fault.shaped(&fault.counted))
    }

    fn shaped(&self, shaping: ShapingId) -> Result<Shaped, NetworkError> {
        let faults = lock(&self.faults);
        let fault = faults.shaping(shaping)?;
        Ok(fault.shaped(&self.counts(fault)?))
    }

    fn shapings(&self) -> Vec<ShapingId> {
        let faults = lock(&self.faults);
        faults.shapings().map(|it| ShapingId(it.id)).collect()
    }
}

impl Drop for Iptables {
    fn drop(&mut self) {
        // The nodes' namespaces go with all that is in them; the clients' is the harness's own.
        let _ = self.tools.restore(&self.veth.clients, &rules::dismantle());
    }
}
