//! Implements the two traits through which a run uses a `target.toml`: [`NodePrograms`], which
//! starts the nodes, and [`Driver`], which sends them requests and commands.
//!
//! A node's command line is always `ordeal launch FILE`. That file is rewritten to change what the
//! next start does, for example after an upgrade.

use super::builtin::BuiltInProbe;
use super::container::{self, ContainerProbe};
use super::description::{Action, Placeholders, SHARED, Site};
use super::launch::{self, Launch};
use super::probe::ConnectionProbe;
use super::task::{self, TaskRun};
use super::{System, installation};
use crate::store::RunDirectory;
use crate::target::parts::{
    Driver, NodePrograms, Recipient, RoleLifecycle, Start, StatusProbe, Task, TaskError,
};
use crate::target::{BoxFuture, Client, ClientError, NodeProgram, NodeSpec, Probe, Target};
use ordeal_checker::protocol::Kind;
use ordeal_nemesis::Node;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

/// The file in a node's directory that specifies how the node starts next.
const LAUNCH_FILE: &str = "launch.json";

/// Returns a probe for a node whose status the client does not report.
fn basic_probe(system: &System, node: SocketAddr, deadline: Duration) -> Box<dyn Probe> {
    let site = system.site();
    let id = system.node_at(node.ip());
    match site.role(id) {
        // A job, or a container without a port, accepts no connections, so its container is
        // observed.
        role if role.one_shot || role.image.is_some() && role.port == 0 => {
            Box::new(ContainerProbe {
                home: site.home(id),
                is_one_shot: role.one_shot,
            })
        }
        _ => Box::new(ConnectionProbe { node, deadline }),
    }
}

impl NodePrograms for System {
    fn begin(
        &self,
        run_dir: &Path,
        addresses: &[Ipv4Addr],
        members: u16,
    ) -> Result<(), ClientError> {
        let installed =
            fs::create_dir_all(run_dir.join(SHARED)).and_then(|()| self.install_files(run_dir));
        let dir = installed.map_err(|error| {
            let name = self.name();
            ClientError::new(format!("cannot write the files of target {name}: {error}"))
        })?;

        // A run begins only once, so the cells that are set here are still empty.
        let mut site = Site::new(&self.description, [run_dir, &dir], addresses, members);
        site.create_secrets(&self.description).map_err(|error| {
            ClientError::new(format!("cannot create the directory for secrets: {error}"))
        })?;
        let _ = self.site.set(site);
        let site = self.site();
        let homes = site.nodes().map(|node| (site.ip(node), site.home(node)));
        self.pool
            .log
            .set_paths(run_dir.join("clients.log"), homes.collect());
        if let Some(secrets) = site.secrets() {
            self.pool.log.set_secrets(secrets);
        }
        let _ = self.pool.cluster.set(addresses.into());
        if let Some(api) = self.api.clone() {
            let addresses = addresses.iter().map(|ip| self.address(*ip)).collect();
            let description = &self.description;
            let service = description.service(api, addresses, &self.options, run_dir);
            let _ = self.service.set(service);
        }

        container::publish_hostnames(&self.values(Node(1))).map_err(|error| {
            ClientError::new(format!("cannot add `hostnames` to /etc/hosts: {error}"))
        })?;

        // `installed_version` may already have run the `version` command.
        let version = match self.version.get() {
            Some(version) => Some(version.clone()),
            None => {
                installation::query_version(self, self.dir(), None).map_err(ClientError::new)?
            }
        };
        if let Some(version) = version {
            installation::check_version(self, &version).map_err(ClientError::new)?;
            let _ = self.version.set(version);
        }
        Ok(())
    }

    fn installed_version(&self, limit: Option<Duration>) -> Option<String> {
        installation::probe_version(self, limit)
    }

    fn command(&self, spec: &NodeSpec<'_>) -> NodeProgram {
        let node = Node(spec.id);
        self.arguments
            .lock()
            .insert(node, (spec.seed, spec.flags.to_vec()));
        let file = self.site().home(node).join(LAUNCH_FILE);
        NodeProgram {
            program: PathBuf::from("/proc/self/exe"),
            args: vec!["launch".to_owned(), file.display().to_string()],
        }
    }

    fn configure(&self, node: Node, start: &Start) -> io::Result<()> {
        let (seed, flags) = self
            .arguments
            .lock()
            .get(&node)
            .cloned()
            .unwrap_or_default();
        let site = self.site();

        // Node flags apply only to the first role.
        let is_first_role = site.role(node).name == site.roles[0].name;
        let values = Placeholders {
            seed,
            flags: if is_first_role { &flags } else { &[] },
            members: start.joined.as_ref(),
            ..self.values(node)
        };

        let launch = Launch::of_node(&values, start);
        launch.announce()?;
        fs::write(site.home(node).join(LAUNCH_FILE), launch.to_json())
    }

    fn erase(&self, node: Node) -> io::Result<()> {
        let site = self.site();
        launch::erase(&site.home(node).join("data"))?;

        // Record the wipe, so that the checker of protocol events expects the loss of state.
        let directory = RunDirectory::existing(site.run_dir.clone());
        let reported = directory.report_destruction(node, Kind::Wiped);
        reported.map_err(io::Error::other)
    }

    fn command_in(&self, node: Node, args: Vec<String>) -> Option<Command> {
        let launch = Launch::of_task(&self.values(node), args, true);
        let mut command = Command::new("/proc/self/exe");
        command.args(["launch", &launch.to_json()]);
        Some(command)
    }

    fn lifecycle(&self, role: usize) -> RoleLifecycle {
        let role = &self.site().roles[role];
        RoleLifecycle {
            after: role.after.clone(),
            starts_in_order: role.start_in_order,
            joins_empty: role.join.is_some(),
            has_founder: !role.founder_flags.is_empty(),
        }
    }
}

impl Driver for System {
    fn address(&self, ip: Ipv4Addr) -> SocketAddr {
        (ip, self.site().port(self.node_at(ip.into()))).into()
    }

    fn client(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
        self.connect(node, deadline)
    }

    fn status(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> Result<Box<dyn StatusProbe>, ClientError> {
        if let Some(service) = self.service.get() {
            let role = self.site().role(self.node_at(node.ip()));
            return Ok(if role.serves_clients() || role.has_status == Some(true) {
                Box::new(BuiltInProbe::new(service.clone(), node, deadline))
            } else {
                Box::new(basic_probe(self, node, deadline))
            });
        }
        Ok(match self.program_probe(node, deadline) {
            Some(probe) => Box::new(probe),
            None => Box::new(basic_probe(self, node, deadline)),
        })
    }

    fn declares(&self, node: Node, task: &Task) -> Option<String> {
        Some(task::declaration(&self.description, self.site(), node, task)?.0)
    }

    fn perform<'a>(
        &'a self,
        recipient: &'a Recipient,
        task: &'a Task,
    ) -> BoxFuture<'a, Result<String, TaskError>> {
        Box::pin(async move {
            let Recipient { node, ip, .. } = *recipient;
            let declared = task::declaration(&self.description, self.site(), node, task);
            let undeclared = || TaskError::Refused("the target does not declare it".to_owned());
            let (key, action) = declared.ok_or_else(undeclared)?;

            // The subjects are the other nodes that the task concerns, such as a member to add.
            let subjects = task::subjects(task);
            let task_run = TaskRun {
                values: Placeholders {
                    subjects: &subjects,
                    shard: recipient.shard.as_deref(),
                    ..self.values(node)
                },
                task,
                key: &key,
                timeout: self.description.command_timeout(),
            };

            match action {
                Action::Command(command) => task_run.run(&command),
                Action::Request(_) => {
                    let address = self.address(ip);
                    let command = || self.client_command(address);
                    let client = self.pool.connect(address, command, task_run.timeout);
                    let broken = |error: ClientError| TaskError::Broken(error.to_string());
                    task_run.request(&client.await.map_err(broken)?).await
                }
            }
        })
    }
}
