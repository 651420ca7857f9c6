//! The machines of a cluster: namespaces in the sandbox, or external hosts.

use super::external::Attachment;
use super::{clocks, commands, prepare_files};
use crate::plan::Plan;
use crate::run::disks::DiskKind;
use crate::run::error::RunError;
use crate::run::{RunSetting, backoff};
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::VdsoClocks;
use ordeal_nemesis::disk::Disks;
use ordeal_nemesis::network::{Backend, Network};
use ordeal_nemesis::process::{Processes, SpawnOptions, UnexpectedExit};
use ordeal_nemesis::sandbox::Sandbox;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The place in which the nodes run.
pub(super) enum Hosts {
    /// The sandbox, with these processes.
    Sandbox(Arc<Processes>),
    External(Attachment),
}

/// The hosts of a cluster, and the fault backends that depend on them.
pub(super) struct Machines {
    pub(super) hosts: Hosts,
    pub(super) network: Arc<dyn Network>,
    pub(super) disks: Option<Arc<dyn Disks>>,
    pub(super) clocks: Option<Arc<VdsoClocks>>,
}

impl Machines {
    pub(super) fn in_sandbox(
        plan: &Plan,
        setting: &RunSetting,
        (sandbox, backend): &(Sandbox, Backend),
        on_exit: impl Fn(UnexpectedExit) + Send + Sync + 'static,
    ) -> Result<Self, RunError> {
        let network = backend.create(sandbox, plan.processes(), plan.tcp_backoff)?;
        let network: Arc<dyn Network> = network.into();
        let addresses = addresses(&*network);
        prepare_files(plan, setting, &addresses)?;
        let commands = commands(plan, setting, &addresses)?;
        let clocks = clocks(plan);
        let create =
            |kind: DiskKind| kind.create(plan, sandbox, &setting.directory, clocks.clone());
        let (disks, prepare) = setting.disks.map(create).transpose()?.unzip();
        let options = SpawnOptions {
            prepare: backoff::with_backoff_hook(plan, &network, prepare.flatten()),
            clocks: clocks.clone(),
        };
        let processes = Processes::with_options(&*network, commands, on_exit, &options);
        Ok(Machines {
            hosts: Hosts::Sandbox(Arc::new(processes)),
            network,
            disks,
            clocks,
        })
    }

    pub(super) fn external(attachment: Attachment) -> Self {
        Machines {
            network: attachment.network.clone(),
            hosts: Hosts::External(attachment),
            disks: None,
            clocks: None,
        }
    }
}

/// Returns the address of each node, starting with n1.
pub(super) fn addresses(network: &dyn Network) -> Vec<Ipv4Addr> {
    let nodes = Node::first(network.nodes());
    nodes.map(|node| network.address(node)).collect()
}
