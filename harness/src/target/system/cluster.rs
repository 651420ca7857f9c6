//! The parts of a described target that a run uses: its node programs and its driver.

use super::System;
use super::container::{self, ContainerProbe};
use super::description::{Action, Placeholders, Protocol, SHARED, Site};
use super::launch::{self, Launch};
use super::probe::{ConnectionProbe, ProgramProbe};
use super::status::StatusFormat;
use super::task::{self, Performance};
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

/// The file in a node's directory that says how the node starts next.
const LAUNCH_FILE: &str = "launch.json";

impl System {
    pub(super) fn site(&self) -> &Site {
        self.site.get().expect("the run has begun")
    }

    /// Returns the node with the address `ip`. Any other address, such as a relay's, stands for n1.
    fn node_at(&self, ip: std::net::IpAddr) -> Node {
        let site = self.site();
        site.nodes()
            .find(|node| site.ip(*node) == ip)
            .unwrap_or(Node(1))
    }

    pub(super) fn values(&self, node: Node) -> Placeholders<'_> {
        Placeholders::new(&self.description, &self.options, self.site(), node)
    }

    /// Returns the command line of the client program for `node`.
    pub(super) fn client_command(&self, node: SocketAddr) -> Vec<String> {
        let values = self.values(self.node_at(node.ip()));
        let value = |name: &str| match name {
            "node" => node.to_string(),
            "ip" => node.ip().to_string(),
            "port" => node.port().to_string(),
            name => values.value(name),
        };
        values.fill_all_with(&self.description.client.command, value)
    }

    /// Returns a probe for a node whose status the client does not report.
    fn basic_probe(&self, node: SocketAddr, deadline: Duration) -> Box<dyn Probe> {
        let site = self.site();
        let id = self.node_at(node.ip());
        match site.role(id) {
            role if role.one_shot || role.image.is_some() && role.port == 0 => {
                Box::new(ContainerProbe {
                    home: site.home(id),
                    is_one_shot: role.one_shot,
                })
            }
            _ => Box::new(ConnectionProbe { node, deadline }),
        }
    }

    /// Returns a probe that uses the client program, if that handles status requests for `node`.
    pub(super) fn program_probe(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> Option<ProgramProbe> {
        let site = self.site();
        let protocol = self.description.client.protocol();
        let role = site.role(self.node_at(node.ip()));
        let format = StatusFormat {
            reports_leader: role.reports_leader(),
            has_shards: site.topology.sharding.iter().any(|it| it.role == role.name),
            has_details: protocol == Protocol::V2,
            cluster: site.addresses.clone(),
            hostnames: container::nodes_by_name(&self.values(Node(1))),
        };
        (role.has_status == Some(true)).then(|| ProgramProbe {
            command: self.client_command(node),
            protocol,
            format,
            log: self.pool.log.clone(),
            deadline,
            program: None,
        })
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
        // A run begins only once.
        let _ = self.site.set(Site::new(
            &self.description,
            [run_dir, &dir],
            addresses,
            members,
        ));
        let site = self.site();
        let homes = site.nodes().map(|node| (site.ip(node), site.home(node)));
        self.pool
            .log
            .set_paths(run_dir.join("clients.log"), homes.collect());
        let _ = self.pool.cluster.set(addresses.into());
        self.publish_hostnames().map_err(|error| {
            ClientError::new(format!("cannot add `hostnames` to /etc/hosts: {error}"))
        })?;
        let version = match self.version.get() {
            Some(version) => Some(version.clone()),
            None => self
                .query_version(self.dir(), None)
                .map_err(ClientError::new)?,
        };
        if let Some(version) = version {
            self.check_version(&version).map_err(ClientError::new)?;
            let _ = self.version.set(version);
        }
        Ok(())
    }

    fn installed_version(&self, limit: Option<Duration>) -> Option<String> {
        self.probe_version(limit)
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
        let is_first_role = site.role(node).name == site.roles[0].name;
        let values = Placeholders {
            seed,
            flags: if is_first_role { &flags } else { &[] },
            members: start.joined.as_ref(),
            ..self.values(node)
        };
        let launch = Launch::of_node(&values, start);
        fs::write(site.home(node).join(LAUNCH_FILE), launch.to_json())
    }

    fn erase(&self, node: Node) -> io::Result<()> {
        let site = self.site();
        launch::erase(&site.home(node).join("data"))?;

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
        Ok(match self.program_probe(node, deadline) {
            Some(probe) => Box::new(probe),
            None => Box::new(self.basic_probe(node, deadline)),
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
            let subjects = task::subjects(task);
            let performance = Performance {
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
                Action::Command(command) => performance.run(&command),
                Action::Request(_) => {
                    let address = self.address(ip);
                    let command = || self.client_command(address);
                    let client = self.pool.connect(address, command, performance.timeout);
                    let broken = |error: ClientError| TaskError::Broken(error.to_string());
                    performance.request(&client.await.map_err(broken)?).await
                }
            }
        })
    }
}
