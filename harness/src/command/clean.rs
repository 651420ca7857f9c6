//! `ordeal clean`: removes leftovers of killed runs and, on request, old runs.
//!
//! It touches only what a run's `sandbox.json` names: the outer process, the pid namespace and its
//! init process, or else the mark of the run's processes. Each is identified by its start time too,
//! because pids are reused. Processes are never matched by name.
//!
//! A run without namespaces has a *mark* instead: a number that all its processes inherit.

mod retention;

use crate::args::CleanArgs;
use crate::evidence::is_finished;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::store::{
    PROCESSES_FILE, ProcessIdentity, RunProcesses, abandoned, clusters, confined, lock_directory,
    node_data,
};
use crate::target::image::Cache;
use crate::verdict::Exit;
use ordeal_nemesis::internal::Mark;
use ordeal_nemesis::sandbox::kill_init;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Removes the leftovers of the runs in the results directory, and prints each one.
pub(crate) fn clean(args: &CleanArgs) -> Exit {
    let (runs, temporary_directories) = match confined::inside(&args.results, "runs") {
        Ok(runs) => (runs, abandoned()),
        Err(error) => return Failure::from(error).report(),
    };
    let shown = printable::path(&runs);
    let mut directories: Vec<PathBuf> = match fs::read_dir(&runs) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            print_error_line(format_args!("no runs in {shown}"));
            if temporary_directories.is_empty() && !args.images {
                return Exit::Valid;
            }
            Vec::new()
        }
        Err(error) => {
            print_error_line(format_args!("ordeal: cannot read {shown}: {error}"));
            return Exit::Usage;
        }
    };
    directories.sort();

    let mut remover = Remover {
        is_dry: args.dry_run,
        ..Remover::default()
    };
    let of_clusters = directories.iter().filter(|it| !it.is_symlink());
    let of_clusters = Vec::from_iter(of_clusters.flat_map(|it| clusters::unmoved_runs(it)));
    for directory in directories.iter().chain(&of_clusters) {
        match orphaned_resources(directory) {
            Ok(orphans) => {
                for orphan in &orphans {
                    remover.remove_orphan(orphan);
                }
            }
            Err(why) => remover.report_failure(&why),
        }
    }
    for directory in temporary_directories {
        remover.remove_orphan(&OrphanedResource::Directory(directory));
    }

    let removed = remover.removed;
    let failed = remover.failed;
    if remover.is_dry {
        print_error_line(format_args!("{removed} leftovers would be removed"));
    } else {
        print_error_line(format_args!("{removed} leftovers removed, {failed} failed"));
    }

    if args.runs && runs.exists() {
        retention::prune(&runs, &directories, args, &mut remover);
    }
    if args.images
        && let Some(cache) = Cache::locate()
    {
        for entry in cache.entries() {
            remover.remove(&printable::path(&entry), || cache.remove(&entry));
        }
    }
    match remover.failed {
        0 => Exit::Valid,
        _ => Exit::Harness,
    }
}

/// Removes, prints and counts items. In a dry run it only prints them.
#[derive(Default)]
struct Remover {
    is_dry: bool,
    removed: usize,
    failed: usize,
}

impl Remover {
    /// Calls `action` to remove the item `label`, unless this is a dry run. Returns true if the
    /// item was or would be removed. `action` returns false if another process is using the item.
    fn remove(&mut self, label: &str, action: impl FnOnce() -> io::Result<bool>) -> bool {
        let removed = if self.is_dry { Ok(true) } else { action() };
        match &removed {
            Ok(false) => {}
            Ok(true) if self.is_dry => print_error_line(format_args!("would remove {label}")),
            Ok(true) => print_error_line(format_args!("removed {label}")),
            Err(error) => self.report_failure(&format!("cannot remove {label}: {error}")),
        }
        let is_removed = removed.unwrap_or(false);
        if is_removed {
            self.removed += 1;
        }
        is_removed
    }

    fn remove_orphan(&mut self, orphan: &OrphanedResource) {
        self.remove(&orphan.describe(), || orphan.destroy().map(|()| true));
    }

    fn report_failure(&mut self, why: &str) {
        self.failed += 1;
        print_error_line(format_args!("ordeal: {why}"));
    }
}

/// A resource that a killed run or an interrupted `ordeal clean` left behind.
enum OrphanedResource {
    /// The init process of a pid namespace. Killing it also removes the namespace's other
    /// processes, mounts, interfaces and firewall rules.
    Init(u32),
    /// The processes of a run without namespaces.
    Marked(Mark),
    Link(PathBuf),
    Directory(PathBuf),
}

impl OrphanedResource {
    fn describe(&self) -> String {
        match self {
            Self::Init(pid) => format!("process {pid} and its pid namespace"),
            Self::Marked(mark) => format!("the processes with the mark {}", mark.number()),
            Self::Link(path) | Self::Directory(path) => printable::path(path),
        }
    }

    fn destroy(&self) -> io::Result<()> {
        match self {
            Self::Init(pid) => kill_init(*pid).map_err(io::Error::other),
            Self::Marked(mark) => mark.destroy(None),
            Self::Link(path) => fs::remove_file(path),
            Self::Directory(path) => fs::remove_dir_all(path),
        }
    }
}

/// Returns the leftovers of one entry in the runs directory. Fails if its record is unreadable.
fn orphaned_resources(directory: &Path) -> Result<Vec<OrphanedResource>, String> {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    if directory.is_symlink() {
        // The run was killed before it could rename this link to `latest`.
        let is_stale = name.starts_with(".latest-");
        let link = is_stale.then(|| OrphanedResource::Link(directory.to_owned()));
        return Ok(link.into_iter().collect());
    }
    if name.starts_with(retention::REMOVED) {
        // An earlier `ordeal clean` renamed this run to delete it. If the lock is free, that
        // command was interrupted.
        let is_free = lock_directory(directory).is_ok_and(|held| held.is_some());
        let half_removed = is_free.then(|| OrphanedResource::Directory(directory.to_owned()));
        return Ok(half_removed.into_iter().collect());
    }

    let unread = |error| {
        format!(
            "{}: {error}",
            printable::path(&directory.join(PROCESSES_FILE))
        )
    };
    let Some(processes) = RunProcesses::of(directory).map_err(unread)? else {
        // Without a record, this is an older version's run or not a run at all. Leave it alone.
        return Ok(Vec::new());
    };
    if is_running(&processes) {
        return Ok(Vec::new());
    }
    let mut orphans = Vec::from_iter(init_of(&processes).map(OrphanedResource::Init));
    if let Some(mark) = processes.mark.and_then(Mark::from_number)
        && mark.is_in_use()
    {
        orphans.push(OrphanedResource::Marked(mark));
    }

    // If no process of the run is visible but its directory is locked, the run is still in progress
    // where this process cannot see it, such as in another container.
    let is_running_elsewhere =
        orphans.is_empty() && lock_directory(directory).is_ok_and(|held| held.is_none());

    // A finished run cleans up its node data itself. For a killed run, remove the data but keep the
    // evidence.
    if !is_running_elsewhere && !is_finished(directory) {
        orphans.extend(
            node_data(directory)
                .into_iter()
                .map(OrphanedResource::Directory),
        );
    }
    Ok(orphans)
}

/// Returns true if the run's outer process, which the user started, is alive. If the run is in a
/// container, that process has a different pid here, and is found as the parent of the init
/// process.
fn is_running(processes: &RunProcesses) -> bool {
    let is_outer = |pid: u32| {
        // `NSpid` lists the process's pid in each nested namespace, the innermost last.
        let pid_in_namespace = status(pid, "NSpid:").and_then(|pids| pids.last().copied());
        pid_in_namespace == Some(processes.outer.pid)
            && ProcessIdentity::of(pid).is_some_and(|process| process.at == processes.outer.at)
    };
    let parent = || status(init_of(processes)?, "PPid:")?.first().copied();
    ProcessIdentity::of(processes.outer.pid) == Some(processes.outer)
        || parent().is_some_and(is_outer)
}

/// Returns the pid of the init process of the run's pid namespace, if it is alive.
fn init_of(processes: &RunProcesses) -> Option<u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid| {
        let link = fs::read_link(format!("/proc/{pid}/ns/pid"));
        let is_inside = link.is_ok_and(|link| link.as_os_str() == processes.pid_namespace.as_str());
        is_inside
            && status(*pid, "NSpid:").is_some_and(|pids| pids.last() == Some(&1))
            && ProcessIdentity::of(*pid).is_some_and(|process| process.at == processes.init_at)
    })
}

/// Returns the numbers in the field `name` of `/proc/PID/status`.
fn status(pid: u32, name: &str) -> Option<Vec<u32>> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let numbers = status.lines().find_map(|line| line.strip_prefix(name))?;
    let numbers = numbers.split_whitespace().map(str::parse);
    numbers.collect::<Result<_, _>>().ok()
}
