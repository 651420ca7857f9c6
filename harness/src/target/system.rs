//! An external system under test: configured by a `target.toml`, with a client in any language.
//!
//! ```text
//!   target.toml ──▶ Description ──▶ System ──▶ ordeal launch … ──▶ node
//!                   (in the plan)      └─────▶ client program ◀──JSON lines──▶ worker
//! ```
//!
//! `docs/reference/target-toml.md` documents the file, and `docs/reference/client-protocol.md` the
//! requests and responses.

mod description;
mod installation;
mod launch;
mod library;
mod pool;
mod probe;
mod program;
mod request;
mod response;
mod template;

pub(crate) use description::{Description, Protocol, UnsupportedOperation, build_command};
pub(crate) use launch::{Launch, launch};
pub(crate) use library::{files as built_in_files, get as built_in, names as built_in_names};
pub(super) use response::ForeignValues;

use super::{BoxFuture, Client, ClientError, NodeProgram, NodeSpec, Probe, Target, Times};
use crate::compat;
use crate::names::UnknownName;
use ordeal_nemesis::FaultClass;
use ordeal_workloads::WorkloadName;
use pool::Pool;
use probe::{ConnectionProbe, ProgramProbe};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

/// The subdirectory of a run directory that holds the target's own files.
const DIR: &str = "target";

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
        SystemError(format!("cannot read {}: {error}", path.display()))
    }
}

/// A target that is configured by a `target.toml`, with a value for each of its options.
pub struct System {
    description: Description,
    options: BTreeMap<String, String>,
    /// Set when the run begins.
    deployment: OnceLock<Deployment>,
    /// The output of the `version` command, set when the run begins.
    version: OnceLock<String>,
    pool: Pool,
}

/// The directories and node addresses of one run.
struct Deployment {
    run_dir: PathBuf,
    /// The directory with the target's own files: the value of `{dir}`.
    dir: PathBuf,
    addresses: Vec<Ipv4Addr>,
}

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
            deployment: OnceLock::new(),
            version: OnceLock::new(),
            description,
        })
    }

    /// Returns the directory with the target's own files, or `.` before the run begins.
    fn dir(&self) -> &Path {
        self.deployment
            .get()
            .map_or(Path::new("."), |deployment| &deployment.dir)
    }

    /// Expands the placeholders in `text` that have the same value on all nodes.
    fn expand_shared(&self, text: &str) -> String {
        template::fill(text, |name| match name {
            "dir" => self.dir().display().to_string(),
            "port" => self.description.port.to_string(),
            name => self.options.get(name).cloned().unwrap_or_default(),
        })
    }

    /// Returns the command line of the client program for `node`.
    fn client_command(&self, node: SocketAddr) -> Vec<String> {
        let deployment = self
            .deployment
            .get()
            .expect("clients are created after Target::begin");
        // An address that belongs to no node, such as a relay's, is treated as node 1.
        let index = deployment.addresses.iter().position(|ip| *ip == node.ip());
        let id = u16::try_from(index.unwrap_or(0) + 1).expect("at most 50 nodes");
        let spec = NodeSpec {
            id,
            addresses: &deployment.addresses,
            members: u16::try_from(deployment.addresses.len()).expect("at most 50 nodes"),
            cluster: &deployment
                .run_dir
                .file_name()
                .unwrap_or_default()
                .to_string_lossy(),
            data_dir: &deployment.run_dir.join(format!("nodes/n{id}/data")),
            seed: 0,
            defects: &[],
            flags: &[],
            binary: None,
        };
        let (description, dir) = (&self.description, &deployment.dir);
        let value = |name: &str| match name {
            "node" => node.to_string(),
            "ip" => node.ip().to_string(),
            "port" => node.port().to_string(),
            name => description.placeholder_value(&self.options, &spec, dir, name),
        };
        let args = description.client.command.iter();
        args.map(|arg| template::fill(arg, value)).collect()
    }

    /// Writes the target's files into the run directory, so that every process of the run can find
    /// them. Returns the absolute path of the directory that holds them.
    fn install_files(&self, run_dir: &Path) -> io::Result<PathBuf> {
        let dir = run_dir.join(DIR);
        fs::create_dir_all(&dir)?;
        let dir = dir.canonicalize()?;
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
}

/// Returns the path of the file `name` in `dir`, and creates its parent directories.
fn prepare_path(dir: &Path, name: &str) -> io::Result<PathBuf> {
    let is_inside = Path::new(name).components().all(|part| {
        matches!(
            part,
            std::path::Component::Normal(_) | std::path::Component::CurDir
        )
    });
    if !is_inside {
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
        let launch = Launch::new(&self.description, &self.options, node, self.dir());
        NodeProgram {
            program: PathBuf::from("/proc/self/exe"),
            args: vec!["launch".to_owned(), launch.to_json()],
        }
    }

    fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
        (node, self.description.port).into()
    }

    fn connect(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
        Box::pin(async move {
            let command = || self.client_command(node);
            let client = self.pool.connect(node, command, deadline).await?;
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }

    fn probe(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Probe>, ClientError> {
        let client = &self.description.client;
        if !client.reports_leader {
            return Ok(Box::new(ConnectionProbe { node, deadline }));
        }
        let (command, log) = (self.client_command(node), self.pool.log.clone());
        let probe = ProgramProbe::new(command, client.protocol(), log, deadline);
        Ok(Box::new(probe))
    }

    fn variations(&self) -> Vec<Vec<String>> {
        self.description.random_flags.clone()
    }

    fn tells_leader(&self) -> bool {
        self.description.client.reports_leader
    }

    fn begin(&self, run_dir: &Path, addresses: &[Ipv4Addr]) -> Result<(), ClientError> {
        let dir = self.install_files(run_dir).map_err(|error| {
            let name = self.name();
            ClientError::new(format!("cannot write the files of target {name}: {error}"))
        })?;
        self.pool.log.set_path(run_dir.join("clients.log"));
        let deployment = Deployment {
            run_dir: run_dir.to_owned(),
            dir,
            addresses: addresses.to_vec(),
        };
        // `begin` is called only once.
        let _ = self.deployment.set(deployment);
        let _ = self.pool.cluster.set(addresses.into());
        if let Some(version) = self.query_version().map_err(ClientError::new)? {
            self.check_version(&version).map_err(ClientError::new)?;
            let _ = self.version.set(version);
        }
        Ok(())
    }

    fn set_up(&self, node: SocketAddr, deadline: Duration) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if !self.description.client.has_setup {
                return Ok(());
            }
            let command = || self.client_command(node);
            let client = self.pool.connect(node, command, deadline).await;
            let mut client = client.map_err(|error| error.to_string())?;
            client.set_up(deadline).await
        })
    }

    fn finish(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(self.pool.finish())
    }

    fn unavailable(&self) -> Option<String> {
        let commands = self.description.commands();
        let mut programs = commands.iter().filter_map(|(_, args)| args.first());
        let missing_file = |(name, path): (&String, &PathBuf)| {
            let message = format!(
                "{name} was not found at {}; copy the whole run directory, not only its plan.toml",
                path.display()
            );
            (!path.exists()).then_some(message)
        };
        let missing = programs.find_map(|program| self.missing_executable(program));
        missing.or_else(|| self.description.programs.iter().find_map(missing_file))
    }

    fn version(&self) -> Option<String> {
        self.version.get().cloned()
    }

    fn without(&self) -> BTreeMap<FaultClass, String> {
        self.description.unsupported_faults.clone()
    }

    fn times(&self) -> Times {
        self.description.times()
    }
}
