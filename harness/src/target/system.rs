//! An external system under test: configured by a `target.toml`, with a client in any language.
//!
//! ```text
//!   target.toml ──▶ Description ──▶ System ──▶ ordeal launch … ──▶ node
//!                   (in the plan)      ├─────▶ client program ◀──JSON lines──▶ worker
//!                                      └─────▶ or a built-in client
//! ```
//!
//! `docs/reference/target-toml.md` documents the file, and `docs/reference/client-protocol.md` the
//! requests and responses.

pub(crate) mod builtin;
mod cluster;
mod container;
mod description;
mod executable;
mod host;
mod installation;
mod launch;
mod library;
mod pool;
mod probe;
mod program;
mod reporting;
mod request;
mod response;
mod status;
mod task;
pub(crate) mod template;

pub(crate) use description::{Description, Logs, Protocol, UnsupportedOperation, build_command};
pub(crate) use description::{External, Role, Unknown, embeddable, key_prefix};
pub(crate) use description::{installed_file, words_of};
pub(crate) use executable::search_path;
pub(crate) use host::{SHARED_MEMORY, bind_opened, mentioned_in, open_path};
pub(crate) use launch::launch;
pub(crate) use library::{files as built_in_files, get as built_in, names as built_in_names};
pub(crate) use program::describe_stderr;
pub(crate) use reporting::{ASSERTIONS_DIR, SDK_OUTPUT};
pub(super) use response::ForeignValues;
pub(crate) use task::COMMANDS_LOCK;

use super::parts::{NodePrograms, Start};
use super::{BoxFuture, Client, ClientError, NodeProgram, NodeSpec, Probe, Target, Times};
use crate::compat;
use crate::config::names::UnknownName;
use crate::config::unreadable::with_fix;
use builtin::{Api, BuiltInClient, Service};
use description::{Placeholders, Site};
use launch::Launch;
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::internal::Demand;
use ordeal_nemesis::{FaultClass, Node};
use ordeal_workloads::WorkloadName;
use parking_lot::Mutex;
use pool::Pool;
use probe::{ConnectionProbe, ProgramProbe};
use status::StatusFormat;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The subdirectory of a run directory that holds the target's own files.
const DIR: &str = "target";

/// The name and contents of the Python module for clients, which every target may import.
pub(crate) const PYTHON_MODULE: (&str, &str) = (
    "ordeal_client.py",
    include_str!("../../python/ordeal_client.py"),
);

/// An error in a target's description or files. The message names the file or key.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SystemError(String);

impl From<UnknownName> for SystemError {
    fn from(unknown: UnknownName) -> Self {
        SystemError(unknown.to_string())
    }
}

impl SystemError {
    /// Returns an error about the key or file `location`.
    fn at(location: impl Display, message: impl Display) -> Self {
        SystemError(format!("{location}: {message}"))
    }

    fn unreadable(path: &Path, error: &io::Error) -> Self {
        let error = with_fix(path, error);
        SystemError(format!("cannot read {}: {error}", path.display()))
    }
}

/// A target that is configured by a `target.toml`, with a value for each of its options.
pub struct System {
    description: Description,
    options: BTreeMap<String, String>,
    /// The directories, addresses and roles of the run's nodes, set when the run begins.
    site: OnceLock<Site>,
    /// The seed and the flags of each node.
    arguments: Mutex<BTreeMap<Node, (u64, Vec<String>)>>,
    /// The output of the `version` command, set when the run begins.
    version: OnceLock<String>,
    /// The running client programs.
    pool: Pool,
    /// The interface of the built-in client, if the target has one instead of a program.
    api: Option<Arc<Api>>,
    /// What the built-in clients share, set when the run begins.
    service: OnceLock<Arc<Service>>,
}

// Released versions were unwind-safe. A panic leaves the cells of the pool empty, and the built-in
// clients with an outdated guess of the leader; both are valid states.
impl std::panic::UnwindSafe for System {}

impl System {
    /// Reads a target from `path`, which is a `target.toml` or a directory that contains one.
    /// Options that are not in `options` get their defaults.
    ///
    /// # Errors
    /// If the description is unreadable or invalid, or if it does not allow `options`.
    pub fn read(path: &Path, options: &BTreeMap<String, String>) -> Result<Self, SystemError> {
        System::new(Description::read(path)?, options)
    }

    pub(crate) fn new(
        description: Description,
        options: &BTreeMap<String, String>,
    ) -> Result<Self, SystemError> {
        // The description may come from a plan that was edited by hand.
        description.check()?;
        Ok(System {
            options: description.resolve_options(options)?,
            pool: Pool::new(&description.client, description.times().start),
            api: description.api()?.map(Arc::new),
            service: OnceLock::new(),
            site: OnceLock::new(),
            arguments: Mutex::default(),
            version: OnceLock::new(),
            description,
        })
    }

    /// Returns the directory with the target's own files, or `.` before the run begins.
    fn dir(&self) -> &Path {
        self.site.get().map_or(Path::new("."), |site| &site.dir)
    }

    /// Expands the placeholders in `text` that have the same value on all nodes.
    fn expand_shared(&self, text: &str) -> String {
        self.expand_in(self.dir(), text)
    }

    /// Like [`System::expand_shared`], with the target's own files in `dir`.
    fn expand_in(&self, dir: &Path, text: &str) -> String {
        template::fill(text, |name| match name {
            "dir" => dir.display().to_string(),
            "port" => self.description.port.to_string(),
            name => self.options.get(name).cloned().unwrap_or_default(),
        })
    }

    /// Writes the target's files into the run directory, so that every process of the run can find
    /// them. Returns the absolute path of the directory that holds them.
    fn install_files(&self, run_dir: &Path) -> io::Result<PathBuf> {
        let dir = run_dir.join(DIR);
        fs::create_dir_all(&dir)?;
        let dir = dir.canonicalize()?;

        fs::write(dir.join(PYTHON_MODULE.0), PYTHON_MODULE.1)?;
        for (name, text) in &self.description.embedded_files {
            let path = prepare_path(&dir, name)?;
            fs::write(&path, text)?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        }

        for (name, program) in &self.description.programs {
            let path = prepare_path(&dir, name)?;
            // Most programs were already copied here together with the plan.
            if !path.exists() {
                symlink(program, path)?;
            }
        }
        Ok(dir)
    }

    /// Returns the directories, addresses and roles of the nodes. Panics before the run begins.
    fn site(&self) -> &Site {
        self.site.get().expect("the run has begun")
    }

    /// Returns the node with the address `ip`. Any other address, such as a relay's, counts as n1.
    fn node_at(&self, ip: std::net::IpAddr) -> Node {
        let site = self.site();
        site.nodes()
            .find(|node| site.ip(*node) == ip)
            .unwrap_or(Node(1))
    }

    /// Returns the values of placeholders such as `{ip}` for `node`.
    fn values(&self, node: Node) -> Placeholders<'_> {
        Placeholders::new(&self.description, &self.options, self.site(), node)
    }

    /// Returns the command line of the client program for `node`.
    fn client_command(&self, node: SocketAddr) -> Vec<String> {
        let values = self.values(self.node_at(node.ip()));
        // The address may be a relay's instead of the node's own, so it replaces these values.
        let value = |name: &str| match name {
            "node" => node.to_string(),
            "ip" => node.ip().to_string(),
            "port" => node.port().to_string(),
            name => values.value(name),
        };
        values.fill_all_with(&self.description.client.command, value)
    }

    /// Returns a probe that uses the client program, if that handles status requests for `node`.
    fn program_probe(&self, node: SocketAddr, deadline: Duration) -> Option<ProgramProbe> {
        let site = self.site();
        let protocol = self.description.client.protocol();
        let role = site.role(self.node_at(node.ip()));

        let admin_commands = self.description.admin.kinds();
        let changes_members = admin_commands.contains(&AdminCommandKind::Membership);
        let format = StatusFormat {
            reports_leader: role.reports_leader(),
            has_shards: site
                .topology
                .sharding
                .iter()
                .any(|sharding| sharding.role == role.name),
            has_details: protocol == Protocol::V2,
            has_members: protocol == Protocol::V2 || changes_members,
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
            failure: None,
        })
    }
}

/// Returns true if the path `name` is relative and has no `..`.
pub(crate) fn stays_inside(name: &str) -> bool {
    let is_inside = |part| matches!(part, Component::Normal(_) | Component::CurDir);
    Path::new(name).components().all(is_inside)
}

/// Returns the path of the file `name` in `dir`, and creates its parent directories.
pub(crate) fn prepare_path(dir: &Path, name: &str) -> io::Result<PathBuf> {
    if !stays_inside(name) {
        let message = format!("{name} is outside the target directory");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
    }
    let path = dir.join(name);
    fs::create_dir_all(path.parent().expect("a joined path has a parent"))?;
    Ok(path)
}

impl Target for System {
    fn name(&self) -> &str {
        &self.description.name
    }

    fn summary(&self) -> &str {
        &self.description.summary
    }

    #[allow(deprecated, reason = "for first-generation callers")]
    fn workloads(&self) -> &[compat::Name] {
        compat::workloads(&self.description.workloads)
    }

    fn serves(&self) -> Vec<WorkloadName> {
        self.description.workloads.clone()
    }

    fn defects(&self) -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram {
        let site = Site::new(
            &self.description,
            [self.dir().parent().unwrap_or(self.dir()), self.dir()],
            node.addresses,
            node.members,
        );
        let values = Placeholders {
            seed: node.seed,
            flags: node.flags,
            spec: Some(node),
            ..Placeholders::new(&self.description, &self.options, &site, Node(node.id))
        };
        // The node starts through `ordeal launch`, which gets its instructions as an argument.
        let launch = Launch::of_node(&values, &Start::default());
        NodeProgram {
            program: PathBuf::from("/proc/self/exe"),
            args: vec!["launch".to_owned(), launch.to_json()],
        }
    }

    fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
        (node, self.description.roles()[0].port).into()
    }

    fn connect(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
        Box::pin(async move {
            if let Some(service) = self.service.get() {
                let client = BuiltInClient::new(service.clone(), node, deadline);
                return Ok(Box::new(client) as Box<dyn Client>);
            }
            let command = || self.client_command(node);
            let client = self.pool.connect(node, command, deadline).await?;
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }

    fn probe(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Probe>, ClientError> {
        Ok(match self.program_probe(node, deadline) {
            Some(probe) => Box::new(probe),
            None => Box::new(ConnectionProbe { node, deadline }),
        })
    }

    fn variations(&self) -> Vec<Vec<String>> {
        self.description.random_flags.clone()
    }

    fn sizes(&self) -> Option<std::ops::RangeInclusive<u32>> {
        let description = &self.description;
        Some(description.min_nodes(&BTreeMap::new())..=description.max_nodes?)
    }

    fn demand(&self, _flags: &[String]) -> Option<Demand> {
        self.description.demand()
    }

    fn tells_leader(&self) -> bool {
        self.description.reports_leader()
    }

    fn distrusts_disks(&self) -> bool {
        self.description.detects_corruption
    }

    fn orders(&self, _flags: &[String]) -> BTreeSet<AdminCommandKind> {
        self.description.admin.kinds()
    }

    fn begin(&self, run_dir: &Path, addresses: &[Ipv4Addr]) -> Result<(), ClientError> {
        if self.description.needs_plan() {
            return Err(ClientError::new(format!(
                "target {} has roles, lifecycle commands or admin commands, which the Target \
                 trait cannot express; pass the path of its target.toml to --target",
                self.name()
            )));
        }
        let members = u16::try_from(addresses.len()).map_err(ClientError::new)?;
        NodePrograms::begin(self, run_dir, addresses, members)
    }

    fn set_up(&self, node: SocketAddr, deadline: Duration) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if !self.description.client.has_setup {
                return Ok(());
            }
            if let Some(service) = self.service.get() {
                return service.set_up(node, deadline).await;
            }
            let command = || self.client_command(node);
            let client = self.pool.connect(node, command, deadline).await;
            let mut client = client.map_err(|error| error.to_string())?;
            client.set_up(deadline).await
        })
    }

    fn finish(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        if let Some(site) = self.site.get()
            && self.description.has_images()
        {
            container::release_all(site);
        }
        Box::pin(self.pool.finish())
    }

    fn unavailable(&self) -> Option<String> {
        installation::first_missing(self)
    }

    fn version(&self) -> Option<String> {
        let version = self.version.get().cloned();
        version.or_else(|| self.description.describe_images())
    }

    fn without(&self) -> BTreeMap<FaultClass, String> {
        self.description.unsupported_faults.clone()
    }

    fn times(&self) -> Times {
        self.description.times()
    }
}
