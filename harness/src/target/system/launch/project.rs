//! Lets a node with a literal command work in its project's directory without changing it.
//!
//! The node sees the files of the project and of the machine, and what it writes lands on its disk:
//!
//! ```text
//!   project/       the changes to the project's directory
//!   machine/DIR/   the changes to other directories, such as machine/tmp/
//!   data/          the directory that `{data}` names
//! ```
//!
//! That takes overlays in a mount namespace (`view.rs`). Where those are impossible, the node works
//! in a copy of the project (`copy.rs`), which redirects only relative paths.

mod copy;
mod mounts;
mod overlays;
mod view;

use super::super::description::{Placeholders, words_of};
use crate::output::console::print_error_line;
use mounts::Mounts;
use nix::unistd::getpid;
use ordeal_nemesis::internal::Mark;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;

/// The directory on a node's disk with its changes to the project.
const CHANGES: &str = "project";
/// The file in a node's directory that identifies its mount namespace. It is locked while a
/// launcher sets up the node's files.
const NAMESPACE_FILE: &str = "namespace";
/// The file systems that can hold the upper directory of an overlay.
const UPPER_FILE_SYSTEMS: [&str; 8] = [
    "ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "tmpfs", "zfs",
];

/// The project of one node.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Project {
    directory: PathBuf,
    /// The node's directory.
    home: PathBuf,
    run_dir: PathBuf,
    other_disks: Vec<PathBuf>,
    /// The words of the commands and variables, as paths. Most do not exist.
    named: BTreeSet<PathBuf>,
}

/// The way in which a node's writes reach its disk.
enum Method {
    /// Overlays. `is_simulated` is true if the disk is, and false for a directory of the machine.
    Overlays { is_simulated: bool },
    /// A copy of the project, with the reason why overlays are impossible.
    Copy(String),
}

impl Project {
    /// Returns the project of a node, if the target has literal commands.
    pub(super) fn of(values: &Placeholders<'_>) -> Option<Self> {
        let description = values.description;
        let directory = description.project.clone()?;
        let site = values.site;

        let lines = description.commands.iter().flatten();
        let words = lines
            .chain(description.env.values())
            .flat_map(|text| words_of(text));
        let others = site.nodes().filter(|node| *node != values.node);
        Some(Project {
            named: words.map(|word| directory.join(word)).collect(),
            directory,
            home: values.home(),
            run_dir: site.run_dir.clone(),
            other_disks: others.map(|node| site.home(node).join("data")).collect(),
        })
    }

    /// Warns the user, once, if some of the node's writes will not reach its disk.
    ///
    /// # Errors
    /// If the node cannot use its disk at all.
    pub(super) fn check(&self) -> io::Result<()> {
        static WARNING: Once = Once::new();
        if let Method::Copy(reason) = self.method()? {
            WARNING.call_once(|| {
                print_error_line(format!(
                    "ordeal: warning: {reason}, each node runs in a copy of the project, with \
                     links to its bulky parts; what a node writes to an absolute path or through \
                     such a link lands on this machine, where it stays and no disk fault reaches it"
                ));
            });
        }
        Ok(())
    }

    /// Sets up the node's files for this process, and returns its working directory. A task shares
    /// the files of the running node, if there is one.
    pub(super) fn enter(&self, is_task: bool) -> io::Result<PathBuf> {
        let mut options = File::options();
        options.create(true).read(true).write(true).truncate(false);
        let namespace = options.open(self.home.join(NAMESPACE_FILE))?;
        namespace.lock()?;

        let Method::Overlays { is_simulated } = self.method()? else {
            return copy::create(self);
        };
        if !is_task {
            view::create(self, is_simulated, "node")?;
            view::publish(&namespace)?;
        } else if !view::join(&namespace)? {
            view::create(self, is_simulated, "task")?;
        }
        Ok(self.directory.clone())
    }

    fn disk(&self) -> PathBuf {
        self.home.join("data")
    }

    /// Selects the method without accessing the disk, which the harness itself may serve.
    fn method(&self) -> io::Result<Method> {
        if Mark::of_process(getpid().as_raw()).is_some() {
            return Ok(Method::Copy("without namespaces".to_owned()));
        }

        let disk = self.home.canonicalize()?.join("data");
        let mounts = Mounts::read()?;
        let mount = mounts.containing(&disk).ok_or(io::ErrorKind::NotFound)?;
        match mount.file_system.as_str() {
            "fuse.ordeal" => Ok(Method::Overlays { is_simulated: true }),
            // An overlay syncs its file system when the node exits, so before any power loss.
            name if mount.path == disk => Err(io::Error::other(format!(
                "`commands` cannot run on {name} on a loop device; use the simulated disk, or \
                 `command` with {{data}}"
            ))),
            name if UPPER_FILE_SYSTEMS.contains(&name) => Ok(Method::Overlays {
                is_simulated: false,
            }),
            name => Ok(Method::Copy(format!("because the results are on {name}"))),
        }
    }
}

/// Returns a function that adds the failed `action` and its `path` to an error.
fn failed<E: Into<io::Error>>(action: &str, path: &Path) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error: io::Error = error.into();
        io::Error::new(
            error.kind(),
            format!("cannot {action} {}: {error}", path.display()),
        )
    }
}
