//! A system that a file describes, asked by a program in any language.
//!
//! ```text
//!   target.toml ──▶ Description ──▶ System ──▶ ordeal launch … ──▶ node
//!                   (in the plan)      └─────▶ client program ◀──JSON lines──▶ worker
//! ```
//!
//! `docs/reference/client-protocol.md` is the manual of both: the file, and what the program hears and says.

mod answer;
mod description;
mod launch;
mod library;
mod pool;
mod presence;
mod probe;
mod program;
mod request;
mod template;

pub(super) use answer::integer;
pub(crate) use description::{Description, UnsupportedOperation, build_command};
pub(crate) use launch::{Launch, launch};
pub(crate) use library::{files as ready_made_files, get as ready_made, names as ready_made_names};

use super::{Boxed, Client, ClientError, NodeProgram, NodeSpec, Probe, Target, Times};
use crate::names::UnknownName;
use ordeal_nemesis::FaultClass;
use ordeal_workloads::{Name, WorkloadName};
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

/// The folder of its own files in that of a run.
const DIR: &str = "target";

/// Why a described system cannot be put on trial, with the file or the key that it is about.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SystemError(String);

impl From<UnknownName> for SystemError {
    fn from(unknown: UnknownName) -> Self {
        SystemError(unknown.to_string())
    }
}

impl SystemError {
    /// What stands under that key, or in that file, cannot be.
    fn wrong(key: impl Display, why: impl Display) -> Self {
        SystemError(format!("{key}: {why}"))
    }

    fn unreadable(path: &Path, why: &io::Error) -> Self {
        SystemError(format!("cannot read {}: {why}", path.display()))
    }
}

/// A system that a file describes, with what was chosen for a run.
pub struct System {
    description: Description,
    options: BTreeMap<String, String>,
    /// Where it runs, once a run has begun.
    deployment: OnceLock<Deployment>,
    /// What its own version command says, from then on.
    version: OnceLock<String>,
    pool: Pool,
}

/// Where a system runs.
struct Deployment {
    /// The run's folder, and that of the system's own files in it.
    folder: PathBuf,
    dir: PathBuf,
    /// Of all nodes.
    addresses: Vec<Ipv4Addr>,
}

impl System {
    /// The system that this `target.toml`, or the one in this folder, describes.
    ///
    /// # Errors
    /// If it cannot be read, or describes nothing that can be tried with these options.
    pub fn read(path: &Path, options: &BTreeMap<String, String>) -> Result<Self, SystemError> {
        System::new(Description::read(path)?, options)
    }

    pub(crate) fn new(
        description: Description,
        options: &BTreeMap<String, String>,
    ) -> Result<Self, SystemError> {
        // A plan has it in it, and may have been changed by hand.
        description.check()?;
        Ok(System {
            options: description.chosen(options)?,
            pool: Pool::new(&description.client, description.times().start),
            deployment: OnceLock::new(),
            version: OnceLock::new(),
            description,
        })
    }

    /// Where its own files are.
    fn dir(&self) -> &Path {
        self.deployment
            .get()
            .map_or(Path::new("."), |deployment| &deployment.dir)
    }

    /// A text that is the same for all nodes.
    fn filled_for_all(&self, text: &str) -> String {
        template::fill(text, |name| match name {
            "dir" => self.dir().display().to_string(),
            "port" => self.description.port.to_string(),
            name => self.options.get(name).cloned().unwrap_or_default(),
        })
    }

    /// The arguments of the program that asks this node.
    fn client_command(&self, node: SocketAddr) -> Vec<String> {
        let deployment = self.deployment.get().expect("a run has begun");
        // Whoever stands in front of a node counts as the first one.
        let place = deployment.addresses.iter().position(|ip| *ip == node.ip());
        let id = u16::try_from(place.unwrap_or(0) + 1).expect("at most 50 nodes");
        let spec = NodeSpec {
            id,
            addresses: &deployment.addresses,
            members: u16::try_from(deployment.addresses.len()).expect("at most 50 nodes"),
            cluster: &deployment
                .folder
                .file_name()
                .unwrap_or_default()
                .to_string_lossy(),
            data_dir: &deployment.folder.join(format!("nodes/n{id}/data")),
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
            name => description.value_of(&self.options, &spec, dir, name),
        };
        let words = description.client.command.iter();
        words.map(|word| template::fill(word, value)).collect()
    }

    /// Lays its files into the run's folder, where every process of the run finds them.
    fn lay_out(&self, folder: &Path) -> io::Result<PathBuf> {
        let dir = folder.join(DIR);
        fs::create_dir_all(&dir)?;
        let dir = dir.canonicalize()?;
        for (name, text) in &self.description.texts {
            let path = in_folder(&dir, name)?;
            fs::write(&path, text)?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        }
        for (name, program) in &self.description.programs {
            let path = in_folder(&dir, name)?;
            // Most are there already, copied with the plan.
            if !path.exists() {
                symlink(program, path)?;
            }
        }
        Ok(dir)
    }
}

/// A file of that name in the folder; its own folder is made.
fn in_folder(dir: &Path, name: &str) -> io::Result<PathBuf> {
    let is_inside = Path::new(name).components().all(|part| {
        matches!(
            part,
            std::path::Component::Normal(_) | std::path::Component::CurDir
        )
    });
    if !is_inside {
        let why = format!("{name} is not below the folder of the description");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    let path = dir.join(name);
    fs::create_dir_all(path.parent().expect("it is in a folder"))?;
    Ok(path)
}

impl Target for System {
    fn name(&self) -> &str {
        &self.description.name
    }

    fn summary(&self) -> &str {
        &self.description.summary
    }

    fn workloads(&self) -> &[Name] {
        let has = |name: Name| self.description.workloads.contains(&name.into());
        match (has(Name::Register), has(Name::Set)) {
            (true, true) => &Name::ALL,
            (true, false) => &[Name::Register],
            (false, true) => &[Name::Set],
            (false, false) => &[],
        }
    }

    fn serves(&self) -> Vec<WorkloadName> {
        self.description.workloads.clone()
    }

    fn defects(&self) -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram {
        let launch = Launch::of(&self.description, &self.options, node, self.dir());
        NodeProgram {
            program: PathBuf::from("/proc/self/exe"),
            args: vec!["launch".to_owned(), launch.to_json()],
        }
    }

    fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
        (node, self.description.port).into()
    }

    fn client(&self, _: SocketAddr, _: Duration) -> Result<Box<dyn Client>, ClientError> {
        let why = "a client program takes time to start: use Target::connect";
        Err(ClientError::new(why))
    }

    fn connect(
        &self,
        node: SocketAddr,
        deadline: Duration,
    ) -> Boxed<'_, Result<Box<dyn Client>, ClientError>> {
        Box::pin(async move {
            let command = || self.client_command(node);
            let client = self.pool.connect(node, command, deadline).await?;
            Ok(Box::new(client) as Box<dyn Client>)
        })
    }

    fn probe(&self, node: SocketAddr, deadline: Duration) -> Result<Box<dyn Probe>, ClientError> {
        if !self.description.client.tells_leader {
            return Ok(Box::new(ConnectionProbe { node, deadline }));
        }
        let (command, log) = (self.client_command(node), self.pool.log.clone());
        Ok(Box::new(ProgramProbe::new(command, log, deadline)))
    }

    fn variations(&self) -> Vec<Vec<String>> {
        self.description.vary.clone()
    }

    fn tells_leader(&self) -> bool {
        self.description.client.tells_leader
    }

    fn begin(&self, folder: &Path, addresses: &[Ipv4Addr]) -> Result<(), ClientError> {
        let dir = self.lay_out(folder).map_err(|error| {
            let what = format!("cannot lay out the files of {}: {error}", self.name());
            ClientError::new(what)
        })?;
        self.pool.log.keep(folder.join("clients.log"));
        let deployment = Deployment {
            folder: folder.to_owned(),
            dir,
            addresses: addresses.to_vec(),
        };
        // A run begins once.
        let _ = self.deployment.set(deployment);
        if let Some(version) = self.ask_version().map_err(ClientError::new)? {
            self.check_version(&version).map_err(ClientError::new)?;
            let _ = self.version.set(version);
        }
        Ok(())
    }

    fn set_up(&self, node: SocketAddr, deadline: Duration) -> Boxed<'_, Result<(), String>> {
        Box::pin(async move {
            if !self.description.client.sets_up {
                return Ok(());
            }
            let command = || self.client_command(node);
            let client = self.pool.connect(node, command, deadline).await;
            let mut client = client.map_err(|error| error.to_string())?;
            client.set_up(deadline).await
        })
    }

    fn finish(&self) -> Boxed<'_, Result<(), ClientError>> {
        Box::pin(self.pool.finish())
    }

    fn unavailable(&self) -> Option<String> {
        let commands = self.description.commands();
        let mut programs = commands.iter().filter_map(|(_, words)| words.first());
        let gone = |(name, path): (&String, &PathBuf)| {
            let words = format!(
                "{name} is not at {}: a plan needs the whole folder that it was in",
                path.display()
            );
            (!path.exists()).then_some(words)
        };
        let missing = programs.find_map(|program| self.missing(program));
        missing.or_else(|| self.description.programs.iter().find_map(gone))
    }

    fn version(&self) -> Option<String> {
        self.version.get().cloned()
    }

    fn without(&self) -> BTreeMap<FaultClass, String> {
        self.description.without.clone()
    }

    fn times(&self) -> Times {
        self.description.times()
    }
}
