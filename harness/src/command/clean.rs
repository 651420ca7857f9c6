//! `ordeal clean`: what a killed run has left, for the case that the kernel's own tidying did not
//! do; and old runs, where that is asked for.
//!
//! Ours is what a run's own record names: the process that the user started, the pid namespace and
//! its first process, each with the time of its start, which tells it from a later one with the
//! same number. Whatever runs elsewhere is never touched, whatever its name.

mod retention;

use crate::args::CleanArgs;
use crate::console::say;
use crate::evidence::is_finished;
use crate::printable;
use crate::store::{PROCESSES_FILE, ProcessIdentity, RunProcesses, abandoned, hold, node_data};
use crate::verdict::Exit;
use ordeal_nemesis::sandbox::kill_init;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Removes what is left of the runs in the results folder, and says what.
pub(crate) fn clean(args: &CleanArgs) -> Exit {
    let (runs, checks) = (args.results.join("runs"), abandoned());
    let shown = printable::path(&runs);
    let mut folders: Vec<PathBuf> = match fs::read_dir(&runs) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            say(format_args!("there are no runs in {shown}"));
            if checks.is_empty() {
                return Exit::Valid;
            }
            Vec::new()
        }
        Err(error) => {
            say(format_args!("ordeal: cannot read {shown}: {error}"));
            return Exit::Usage;
        }
    };
    folders.sort();
    let mut remover = Remover {
        is_dry: args.dry_run,
        ..Remover::default()
    };
    for folder in &folders {
        match orphaned_resources(folder) {
            Ok(left) => left.iter().for_each(|one| remover.remove_orphan(one)),
            Err(why) => remover.fails(&why),
        }
    }
    for check in checks {
        remover.remove_orphan(&OrphanedResource::Folder(check));
    }
    let (removed, failed) = (remover.removed, remover.failed);
    if remover.is_dry {
        say(format_args!("{removed} would be removed"));
    } else {
        say(format_args!("{removed} removed, {failed} could not be"));
    }
    if args.runs && runs.exists() {
        retention::prune(&runs, &folders, args, &mut remover);
    }
    match remover.failed {
        0 => Exit::Valid,
        _ => Exit::Harness,
    }
}

/// Removes things, or only says that it would, and counts them.
#[derive(Default)]
struct Remover {
    is_dry: bool,
    removed: usize,
    failed: usize,
}

impl Remover {
    /// Removes something, unless this is a dry run, and says so; whether it is gone, or would be.
    /// `action` answers `false` where it leaves that to somebody else.
    fn remove(&mut self, what: &str, action: impl FnOnce() -> io::Result<bool>) -> bool {
        let removed = if self.is_dry { Ok(true) } else { action() };
        match &removed {
            Ok(false) => {}
            Ok(true) if self.is_dry => say(format_args!("would remove {what}")),
            Ok(true) => say(format_args!("removed {what}")),
            Err(error) => self.fails(&format!("cannot remove {what}: {error}")),
        }
        let is_removed = removed.unwrap_or(false);
        self.removed += usize::from(is_removed);
        is_removed
    }

    fn remove_orphan(&mut self, orphan: &OrphanedResource) {
        self.remove(&orphan.in_words(), || orphan.destroy().map(|()| true));
    }

    fn fails(&mut self, why: &str) {
        self.failed += 1;
        say(format_args!("ordeal: {why}"));
    }
}

/// Something that should have gone with its run, or with whoever was to remove it.
enum OrphanedResource {
    /// The first process of a pid namespace: all others in it go with it, and with them their
    /// mounts, interfaces and rules.
    Init(u32),
    Link(PathBuf),
    Folder(PathBuf),
}

impl OrphanedResource {
    fn in_words(&self) -> String {
        match self {
            Self::Init(pid) => format!("process {pid} and all of its pid namespace"),
            Self::Link(path) | Self::Folder(path) => printable::path(path),
        }
    }

    fn destroy(&self) -> io::Result<()> {
        match self {
            Self::Init(pid) => kill_init(*pid).map_err(io::Error::other),
            Self::Link(path) => fs::remove_file(path),
            Self::Folder(path) => fs::remove_dir_all(path),
        }
    }
}

/// What one entry of the folder of runs has left; the error says why nobody knows.
fn orphaned_resources(folder: &Path) -> Result<Vec<OrphanedResource>, String> {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    if folder.is_symlink() {
        // One that was to become `latest` when its run was killed.
        let is_stale = name.starts_with(".latest-");
        let link = is_stale.then(|| OrphanedResource::Link(folder.to_owned()));
        return Ok(link.into_iter().collect());
    }
    if name.starts_with(retention::REMOVED) {
        let is_free = hold(folder).is_ok_and(|held| held.is_some());
        let rest = is_free.then(|| OrphanedResource::Folder(folder.to_owned()));
        return Ok(rest.into_iter().collect());
    }
    let unread = |error| format!("{}: {error}", printable::path(&folder.join(PROCESSES_FILE)));
    let Some(processes) = RunProcesses::of(folder).map_err(unread)? else {
        // No record: an earlier version's run, or nothing of ours. It is left alone.
        return Ok(Vec::new());
    };
    if is_going_on(&processes) {
        return Ok(Vec::new());
    }
    let mut left = Vec::from_iter(init_of(&processes).map(OrphanedResource::Init));
    let is_elsewhere = left.is_empty() && hold(folder).is_ok_and(|held| held.is_none());
    // The nodes' data of a run that was not judged, which a run that ends removes. Its evidence
    // stays.
    if !is_elsewhere && !is_finished(folder) {
        left.extend(node_data(folder).into_iter().map(OrphanedResource::Folder));
    }
    Ok(left)
}

/// Whether the process is still there that the user started. From outside of a container it has
/// another number, and is known by its child.
fn is_going_on(processes: &RunProcesses) -> bool {
    let is_outer = |pid: u32| {
        let own = status(pid, "NSpid:").and_then(|pids| pids.last().copied());
        own == Some(processes.outer.pid)
            && ProcessIdentity::of(pid).is_some_and(|it| it.at == processes.outer.at)
    };
    let parent = || status(init_of(processes)?, "PPid:")?.first().copied();
    ProcessIdentity::of(processes.outer.pid) == Some(processes.outer)
        || parent().is_some_and(is_outer)
}

/// The first process of the run's pid namespace, where it is still there.
fn init_of(processes: &RunProcesses) -> Option<u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid| {
        let link = fs::read_link(format!("/proc/{pid}/ns/pid"));
        let is_inside = link.is_ok_and(|link| link.as_os_str() == processes.pid_namespace.as_str());
        is_inside
            && status(*pid, "NSpid:").is_some_and(|pids| pids.last() == Some(&1))
            && ProcessIdentity::of(*pid).is_some_and(|it| it.at == processes.init_at)
    })
}

/// The numbers that the kernel tells of a process under this name.
fn status(pid: u32, name: &str) -> Option<Vec<u32>> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let numbers = status.lines().find_map(|line| line.strip_prefix(name))?;
    let numbers = numbers.split_whitespace().map(str::parse);
    numbers.collect::<Result<_, _>>().ok()
}
