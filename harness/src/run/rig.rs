//! The cluster under trial: its network and its processes.

use super::RunSetting;
use super::administration::Administration;
use super::backoff;
use super::error::RunError;
use super::guard::of_no_room;
use super::live::Live;
use super::unhealed::InForce;
use crate::evidence::NodeDeath;
use crate::plan::Plan;
use crate::target::NodeSpec;
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::{Clocks, VdsoClocks};
use ordeal_nemesis::disk::{DiskBackend, Disks, FuseDisks, SeccompDisks};
use ordeal_nemesis::lever::{Admin, Levers};
use ordeal_nemesis::network::Network;
use ordeal_nemesis::process::{
    Death, Lifecycle, NodeCommand, Prepare, Processes, SpawnOptions, State,
};
use ordeal_workloads::seed;
use parking_lot::Mutex;
use rand::Rng;
use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// How long a node may take to stop in order before it is killed.
const STOP_WITHIN: Duration = Duration::from_secs(3);

/// Who died when, without having been told to.
type Deaths = Arc<Mutex<Vec<NodeDeath>>>;

/// The cluster under trial.
pub(super) struct Rig {
    pub(super) network: Arc<dyn Network>,
    pub(super) processes: Arc<Processes>,
    /// Under the nodes' data, where the plan has faults that need them.
    disks: Option<Arc<dyn Disks>>,
    /// Of the nodes, where the plan has faults that make them wrong.
    pub(super) clocks: Option<Arc<VdsoClocks>>,
    /// Where the target takes orders of an administrator.
    admin: Option<Arc<dyn Admin>>,
    deaths: Deaths,
    /// Where clients reach each node; node 1 first.
    pub(super) client_addresses: Vec<SocketAddr>,
}

impl Rig {
    /// Makes the network and starts every node; `live` tells of every death as it happens.
    pub(super) fn start(
        plan: &Plan,
        setting: &RunSetting,
        live: Arc<Live>,
    ) -> Result<Self, RunError> {
        let network: Arc<dyn Network> = setting
            .backend
            .create(&setting.sandbox, plan.processes(), plan.tcp_backoff)?
            .into();
        let addresses: Vec<Ipv4Addr> = Node::first(plan.processes())
            .map(|node| network.address(node))
            .collect();
        let begun = setting.target.begin(setting.folder.path(), &addresses);
        begun.map_err(RunError::Unfit)?;
        let commands = commands(plan, setting, &addresses)?;
        let clocks = clocks(plan);
        let (disks, prepare) = disks(plan, setting, clocks.as_ref())?;
        let deaths = Deaths::default();
        let (clock, died) = (setting.clock, deaths.clone());
        let (folder, means) = (setting.folder.clone(), setting.disks);
        let on_death = move |death: Death| {
            if let Some(full) = of_no_room(&death, means, &folder) {
                folder.alarm().raise(full);
            }
            live.print_death(&death);
            let time = clock.now();
            died.lock().push(NodeDeath { time, death });
        };
        let options = SpawnOptions {
            prepare: backoff::prepared(plan, &network, prepare),
            clocks: clocks.clone(),
        };
        let processes = Processes::fitted(&*network, commands, on_death, &options);
        let processes = Arc::new(processes);
        for node in Node::first(plan.processes()) {
            processes.start(node)?;
        }
        let takes_orders = !setting.target.orders(&plan.node_flags).is_empty();
        let admin = takes_orders
            .then(|| Administration {
                target: setting.target.clone(),
                network: network.clone(),
            })
            .map(|admin| Arc::new(admin) as Arc<dyn Admin>);
        let client_addresses = addresses
            .iter()
            .map(|address| setting.target.client_address(*address))
            .collect();
        Ok(Rig {
            network,
            processes,
            disks,
            clocks,
            admin,
            deaths,
            client_addresses,
        })
    }

    /// What is to be known of the machine, of the target, and of the means by which faults are
    /// injected here.
    pub(super) fn facts(&self, plan: &Plan, setting: &RunSetting) -> Vec<(String, String)> {
        let target = &setting.target;
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease");
        let kernel = kernel.map_or("unknown".to_owned(), |text| text.trim().to_owned());
        let backoff = if self.network.bounds_tcp_backoff() {
            format!("bounded to {} s at every node", backoff::of(plan).as_secs())
        } else {
            let why = "old connections may need as long as a cut lasted, which is measured";
            format!("not bounded: {why}")
        };
        let disks = match setting.disks {
            Some(DiskBackend::Fuse) => "ours, served through FUSE",
            Some(DiskBackend::Seccomp) => "the machine's own, behind a seccomp filter",
            None => "the machine's own",
        };
        let clocks = match self.clocks {
            Some(_) => "code of ours in the vdso of each process",
            None => "the machine's own",
        };
        let flags = &plan.node_flags;
        let all = [
            ("ordeal", Some(env!("CARGO_PKG_VERSION").to_owned())),
            ("kernel", Some(kernel)),
            ("version", target.version()),
            ("node flags", (!flags.is_empty()).then(|| flags.join(" "))),
            ("network", Some(self.network.mechanism())),
            ("TCP back-off", Some(backoff)),
            ("processes", Some("signals, held by pidfd".to_owned())),
            ("disks", Some(disks.to_owned())),
            ("clocks", Some(clocks.to_owned())),
            ("leader", plan.stand_in(target.tells_leader())),
        ];
        let known = |(name, value): (&str, Option<String>)| Some((name.to_owned(), value?));
        all.into_iter().filter_map(known).collect()
    }

    /// What faults are injected with.
    pub(super) fn levers(&self) -> Levers {
        Levers {
            processes: Some(self.processes.clone()),
            network: Some(self.network.clone()),
            disks: self.disks.clone(),
            clocks: self.clocks.clone().map(|clocks| clocks as Arc<dyn Clocks>),
            admin: self.admin.clone(),
        }
    }

    /// What the network has lost that no fault was to take, where there was any: not the target's
    /// fault, and not the plan's.
    pub(super) fn unasked_losses(&self) -> Option<(String, String)> {
        let lost = self.network.lost_unasked().filter(|lost| *lost > 0)?;
        let words = format!("{lost} packets by the network itself, on a machine too busy for it");
        Some(("lost unasked".to_owned(), words))
    }

    /// The deaths so far.
    pub(super) fn deaths(&self) -> Vec<NodeDeath> {
        self.deaths.lock().clone()
    }

    /// What the levers say is in force now.
    pub(super) fn in_force(&self) -> InForce {
        let are = |is: fn(&State) -> bool| {
            let nodes = Node::first(self.network.nodes());
            nodes
                .filter(|node| is(&self.processes.state(*node)))
                .collect()
        };
        InForce {
            cuts: self.network.cuts().len(),
            shapings: self.network.shapings().len(),
            ailments: self
                .disks
                .as_ref()
                .map_or(0, |disks| disks.ailments().len()),
            wrong: self
                .clocks
                .as_ref()
                .map_or(Vec::new(), |clocks| clocks.wrong()),
            paused: are(|state| matches!(state, State::Paused { .. })),
            down: are(|state| matches!(state, State::Absent | State::Ended { .. })),
        }
    }

    /// Stops every node that still runs, all at once; one that does not stop in order is killed.
    /// Then takes the disks away, and leaves what was on them in the nodes' data directories.
    pub(super) fn stop(&self) -> Result<(), RunError> {
        std::thread::scope(|scope| {
            for node in Node::first(self.network.nodes()) {
                // A node that died has nothing to stop, and its death is already on record.
                scope.spawn(move || drop(self.processes.stop(node, STOP_WITHIN)));
            }
        });
        if let Some(disks) = &self.disks {
            disks.unload()?;
        }
        Ok(())
    }
}

/// What makes disks ill, and what has to be done to a node's command for it.
type FaultyDisks = (Option<Arc<dyn Disks>>, Option<Prepare>);

/// The disks under the nodes' data, if the plan has a fault that makes them ill.
fn disks(
    plan: &Plan,
    setting: &RunSetting,
    clocks: Option<&Arc<VdsoClocks>>,
) -> Result<FaultyDisks, RunError> {
    let Some(means) = setting.disks else {
        return Ok((None, None));
    };
    let mut paths = BTreeMap::new();
    for node in Node::first(plan.processes()) {
        paths.insert(node, setting.folder.node_data(node)?);
    }
    Ok(match means {
        DiskBackend::Fuse => {
            let disks = FuseDisks::mount(&setting.sandbox, paths, plan.directories)?;
            (Some(Arc::new(disks)), None)
        }
        DiskBackend::Seccomp => {
            let disks = SeccompDisks::new(paths, &plan.faults().ailments())?;
            let disks = Arc::new(match clocks {
                Some(clocks) => disks.with_clocks(clocks.clone()),
                None => disks,
            });
            let filter = disks.clone();
            let prepare = move |node, command: &mut Command| filter.filter(node, command);
            (Some(disks), Some(Arc::new(prepare)))
        }
    })
}

/// The nodes' clocks, if the plan has a fault that makes them wrong. Nobody else gets code of ours.
fn clocks(plan: &Plan) -> Option<Arc<VdsoClocks>> {
    plan.sets_clocks()
        .then(|| Arc::new(VdsoClocks::new(Node::first(plan.processes()))))
}

fn commands(
    plan: &Plan,
    setting: &RunSetting,
    addresses: &[Ipv4Addr],
) -> Result<BTreeMap<Node, NodeCommand>, RunError> {
    let cluster = setting.folder.name();
    let mut commands = BTreeMap::new();
    for node in Node::first(plan.processes()) {
        let folder = setting.folder.node(node)?;
        let data_dir = folder.join("data");
        let program = setting.target.command(&NodeSpec {
            id: node.0,
            addresses,
            members: plan.nodes,
            cluster: &cluster,
            data_dir: &data_dir,
            seed: seed::derive(plan.seed, "node", u64::from(node.0)).next_u64(),
            defects: &plan.defects,
            binary: plan.node_binary.as_deref(),
            flags: &plan.node_flags,
        });
        let command = NodeCommand {
            program: program.program,
            args: program.args.into_iter().map(Into::into).collect(),
            env: Vec::new(),
            cwd: folder,
            log: setting.folder.node_log(node),
        };
        commands.insert(node, command);
    }
    Ok(commands)
}
