//! Deploys a cluster on this machine's loopback interface, without namespaces.

use super::local::{LocalMachines, clocks, commands, facts, watch_disk_space};
use crate::plan::Plan;
use crate::run::deployment::{Deployment, addresses};
use crate::run::disks::{DiskKind, seccomp_disks};
use crate::run::error::RunError;
use crate::run::load_monitor::{CpuMeter, meter_of};
use crate::run::setting::{RunSetting, Site, Watchers};
use crate::target::{ClientError, NODE_IP_VARIABLE};
use ordeal_nemesis::disk::Disks;
use ordeal_nemesis::internal::{Guard, create_relay};
use ordeal_nemesis::process::{Processes, SpawnOptions, UnexpectedExit};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

/// A machine on which this process has no privileges.
pub(crate) struct UnprivilegedSite {
    pub(crate) guard: Guard,
    /// Whether the plan has disk faults.
    pub(crate) has_disks: bool,
}

impl Site for UnprivilegedSite {
    fn deploy(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        watchers: Watchers,
    ) -> Result<Box<dyn Deployment>, RunError> {
        let (clocks, kind) = (clocks(plan), self.has_disks.then_some(DiskKind::Seccomp));
        let disks = kind.map(|_| seccomp_disks(plan, &setting.directory).map(Arc::new));
        let disks = disks.transpose()?;
        let relay = create_relay(&self.guard, plan.processes(), disks.clone(), clocks.clone())?;
        let (relay, parts) = (Arc::new(relay), &setting.parts);
        let addresses = addresses(&*relay);
        let prepared = parts
            .programs
            .begin(setting.directory.path(), &addresses, plan.nodes);
        let mut client_addresses = addresses.iter().map(|ip| parts.driver.address(*ip));
        let prepared = prepared.and_then(|()| client_addresses.try_for_each(check_port));
        prepared.map_err(RunError::Unfit)?;
        let mut commands = commands(plan, setting, &addresses)?;
        for (command, ip) in commands.values_mut().zip(&addresses) {
            command
                .env
                .push((NODE_IP_VARIABLE.into(), ip.to_string().into()));
        }
        let options = SpawnOptions {
            prepare: None,
            clocks: clocks.clone(),
        };
        let (on_exit, network) = (
            watch_disk_space(setting, kind, watchers.on_exit),
            relay.clone(),
        );
        let on_exit = move |mut exit: UnexpectedExit| {
            exit.panic = network.denial().or(exit.panic);
            on_exit(exit);
        };
        Ok(Box::new(LocalMachines {
            facts: facts(plan, &*relay, kind),
            processes: Arc::new(Processes::with_options(
                &*relay, commands, on_exit, &options,
            )),
            network: relay,
            disks: disks.map(|disks| disks as Arc<dyn Disks>),
            clocks,
        }))
    }

    fn cpu_meter(&self) -> CpuMeter {
        let mark = self.guard.mark();
        meter_of(move |pid| mark.includes(pid))
    }

    fn has_local_nodes(&self) -> bool {
        true
    }
}

/// Fails if another program listens on the port of `address` on all interfaces. It would receive
/// the clients' requests.
fn check_port(address: SocketAddr) -> Result<(), ClientError> {
    TcpListener::bind(address).map(drop).map_err(|error| {
        ClientError::new(format!(
            "cannot use port {}: {error}; without namespaces, the nodes share this machine's \
             ports, so choose another one, or stop the program that listens on all addresses",
            address.port()
        ))
    })
}
