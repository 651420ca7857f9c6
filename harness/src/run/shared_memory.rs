//! Gives a run its own `/dev/shm`, so that the files of its nodes and clients end with it.

use crate::plan::Plan;
use crate::target::system::{bind_opened, mentioned_in, open_path};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use ordeal_nemesis::Node;
use ordeal_nemesis::process::NodeCommand;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::{env, fs, io};

const DIRECTORY: &str = "/dev/shm";

/// A tmpfs that hides the machine's `/dev/shm` in the sandbox. Dropping it unmounts the tmpfs,
/// because the user may have asked for a report to be written to the real `/dev/shm`.
pub(super) struct SharedMemory(());

impl SharedMemory {
    /// Mounts the tmpfs, in which the machine's entries `visible` keep their paths. Call it before
    /// mounting a disk. Returns `None` if `/dev/shm` is missing or a symbolic link.
    ///
    /// # Errors
    /// If a mount fails. The machine's directory then stays in use.
    pub(super) fn mount(visible: &[PathBuf]) -> io::Result<Option<Self>> {
        if !fs::symlink_metadata(DIRECTORY).is_ok_and(|metadata| metadata.is_dir()) {
            return Ok(None);
        }
        // Open every source first, because the tmpfs hides it.
        let sources = Vec::from_iter(visible.iter().map(|entry| (open_path(entry), entry)));
        let tmpfs = Some("tmpfs");
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(tmpfs, DIRECTORY, tmpfs, flags, None::<&str>)?;
        let mounted = Self(());
        for (source, entry) in sources {
            bind_opened(&source?, entry)?;
        }
        Ok(Some(mounted))
    }
}

impl Drop for SharedMemory {
    fn drop(&mut self) {
        // If this fails, the mount ends with the sandbox.
        let _ = umount2(DIRECTORY, MntFlags::MNT_DETACH);
    }
}

/// Returns the entries of the machine's `/dev/shm` that the run needs, such as its own directory.
///
/// This is a heuristic. An entry counts as needed if its path occurs in the environment, in the
/// harness's own paths, in the nodes' `commands` or in the plan.
pub(super) fn needed_entries(plan: &Plan, commands: &BTreeMap<Node, NodeCommand>) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(env::vars_os().map(|(_, value)| PathBuf::from(value)));
    paths.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    paths.extend(env::current_exe().ok());
    paths.extend(env::current_dir().ok());
    for command in commands.values() {
        paths.extend(command.args.iter().map(PathBuf::from));
        paths.extend([command.program.clone(), command.cwd.clone()]);
    }
    let mut texts = vec![plan.to_toml()];
    texts.extend(
        plan.cluster
            .target_file()
            .map(|file| file.display().to_string()),
    );
    for path in paths {
        texts.push(path.display().to_string());
        // A symbolic link elsewhere may lead into the directory.
        if let Ok(resolved) = path.canonicalize() {
            texts.push(resolved.display().to_string());
        }
    }
    let mentioned = texts.iter().flat_map(|text| mentioned_in(text));
    let entries = mentioned.filter(|entry| entry.starts_with(DIRECTORY));
    Vec::from_iter(BTreeSet::from_iter(entries))
}
