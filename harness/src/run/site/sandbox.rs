//! Deploys a cluster in namespaces on this machine.

use super::local::{LocalMachines, clocks, commands, facts, watch_disk_space};
use crate::plan::Plan;
use crate::run::backoff;
use crate::run::deployment::{Deployment, addresses};
use crate::run::disks::DiskKind;
use crate::run::error::RunError;
use crate::run::load_monitor::{CpuMeter, meter_of};
use crate::run::setting::{RunSetting, Site, Watchers};
use nix::mount::{MsFlags, mount};
use ordeal_nemesis::Node;
use ordeal_nemesis::network::{Backend, Network};
use ordeal_nemesis::process::{Processes, SpawnOptions};
use ordeal_nemesis::sandbox::Sandbox;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::{fs, io};

/// The namespaces that contain this process, and the backends that were selected in them.
pub(crate) struct SandboxSite {
    pub(crate) sandbox: Sandbox,
    pub(crate) network: Backend,
    /// The disk backend, if the plan has disk faults or asks for a real file system.
    pub(crate) disks: Option<DiskKind>,
}

impl Site for SandboxSite {
    fn deploy(
        &self,
        plan: &Plan,
        setting: &RunSetting,
        watchers: Watchers,
    ) -> Result<Box<dyn Deployment>, RunError> {
        let sandbox = &self.sandbox;
        let network = self
            .network
            .create(sandbox, plan.processes(), plan.tcp_backoff)?;
        let network: Arc<dyn Network> = network.into();
        let addresses = addresses(&*network);
        prepare_files(plan, setting, &addresses)?;
        let commands = commands(plan, setting, &addresses)?;
        let clocks = clocks(plan);
        let create =
            |kind: DiskKind| kind.create(plan, sandbox, &setting.directory, clocks.clone());
        let (disks, prepare) = self.disks.map(create).transpose()?.unzip();
        let options = SpawnOptions {
            prepare: backoff::with_backoff_hook(plan, &network, prepare.flatten()),
            clocks: clocks.clone(),
        };
        let on_exit = watch_disk_space(setting, self.disks, watchers.on_exit);
        let processes = Processes::with_options(&*network, commands, on_exit, &options);
        Ok(Box::new(LocalMachines {
            facts: facts(plan, &*network, self.disks),
            processes: Arc::new(processes),
            network,
            disks,
            clocks,
        }))
    }

    fn cpu_meter(&self) -> CpuMeter {
        // Only the processes of the run are visible.
        meter_of(|_| true)
    }

    fn has_local_nodes(&self) -> bool {
        true
    }

    fn has_private_namespaces(&self) -> bool {
        true
    }
}

/// Writes the target's files and the host names into the run directory.
fn prepare_files(
    plan: &Plan,
    setting: &RunSetting,
    addresses: &[Ipv4Addr],
) -> Result<(), RunError> {
    let programs = &setting.parts.programs;
    let prepared = programs.begin(setting.directory.path(), addresses, plan.nodes);
    prepared.map_err(RunError::Unfit)?;
    if plan.capabilities().needs_host_names {
        name_hosts(setting, addresses).map_err(RunError::Hosts)?;
    }
    Ok(())
}

/// Adds the nodes' names to `/etc/hosts`, within the sandbox's mount namespace only.
fn name_hosts(setting: &RunSetting, addresses: &[Ipv4Addr]) -> io::Result<()> {
    let (hosts, path) = ("/etc/hosts", setting.directory.file("hosts"));
    let lines = (1..)
        .zip(addresses)
        .map(|(id, ip)| format!("{ip} {}\n", Node(id)));
    fs::write(
        &path,
        [lines.collect::<String>().into_bytes(), fs::read(hosts)?].concat(),
    )?;
    let none = None::<&str>;
    Ok(mount(Some(&path), hosts, none, MsFlags::MS_BIND, none)?)
}
