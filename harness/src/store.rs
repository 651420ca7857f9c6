//! The run directory. It is created before any process starts, and is complete before checking
//! begins.

mod alarm;
mod approvals;
pub(crate) mod clusters;
pub(crate) mod confined;
mod files;
mod history;
mod hosts;
mod log;
mod node_logs;
mod packing;
mod processes;
mod secrets;
mod temporary;

pub(crate) use alarm::Alarm;
pub(crate) use approvals::{Approvals, is_of_another_user};
pub(crate) use files::{files, size};
pub(crate) use history::{HistoryError, HistoryFile};
pub(crate) use hosts::{add_host_names, add_machine_name};
pub(crate) use log::tail;
pub(crate) use node_logs::{
    JOURNAL_FILE, LOG_TIMES_FILE, LogLine, LogMark, MessageRecord, NodeLogs,
};
pub(crate) use processes::{PROCESSES_FILE, ProcessIdentity, RunProcesses, lock_directory};
pub(crate) use secrets::{SECRETS_VARIABLE, Secrets, remove_abandoned_secrets};
pub(crate) use temporary::{TemporaryDirectory, abandoned};

use crate::output::printable;
use nix::libc::O_NOFOLLOW;
use nix::sys::statvfs::statvfs;
use ordeal_checker::protocol::Kind;
use ordeal_nemesis::Node;
use std::fs::{self, File};
use std::io;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// The free space, in bytes, below which a run is aborted. The remainder suffices to flush its
/// evidence.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// The subdirectory of a node's directory for the node's reports about itself.
pub(crate) const TRACE_DIR: &str = "trace";

/// The file in a node's directory with the output of its `after_start` command.
pub(crate) const AFTER_START_LOG: &str = "after_start.log";
/// The file in a node's directory that says why that command has not succeeded since the node's
/// last start. It is empty once it has.
pub(crate) const AFTER_START_STATUS: &str = "after_start.status";

/// The directory of one run.
#[derive(Clone, Debug)]
pub(crate) struct RunDirectory {
    path: PathBuf,
    alarm: Alarm,
    /// The lock that is held while the run is in progress; see [`lock_directory`].
    _held: Option<Arc<File>>,
}

/// A failed operation on the results directory.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {path}: {source}; {advice}", path = printable::path(path))]
pub(crate) struct StoreError {
    action: &'static str,
    path: PathBuf,
    source: io::Error,
    advice: String,
}

fn error_context(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    let path = path.to_owned();
    move |source| StoreError {
        action,
        path,
        source,
        advice: "use --results to choose another directory".to_owned(),
    }
}

impl StoreError {
    /// Returns true if the disk or the quota is full, which is not a usage error.
    pub(crate) fn is_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self.source.kind(), StorageFull | QuotaExceeded)
    }
}

impl RunDirectory {
    /// Describes the `after_start` command of `node`, if it has one that has yet to succeed.
    pub(crate) fn pending_after_start(&self, node: Node) -> Option<String> {
        let status = fs::read(self.file(&format!("nodes/{node}/{AFTER_START_STATUS}"))).ok()?;
        let status = String::from_utf8_lossy(&status);
        (!status.is_empty()).then(|| {
            format!("after_start of {node}: {status}; its output is in {node}/{AFTER_START_LOG}")
        })
    }

    /// Creates `<results>/runs/<UTC time>-<name>/`, locks it, and points `latest` at it.
    ///
    /// # Errors
    /// If a directory cannot be created or written. This detects the problem before any node
    /// starts.
    pub(crate) fn create(results: &Path, name: &str) -> Result<Self, StoreError> {
        let runs = results.join("runs");
        fs::create_dir_all(&runs).map_err(error_context("create the directory", &runs))?;
        let stamp = utc_stamp(SystemTime::now());
        let path = create_unique(&runs, &format!("{stamp}-{name}"))?;
        let path = path
            .canonicalize()
            .map_err(error_context("resolve the directory", &path))?;

        let held = lock_directory(&path).map_err(error_context("open the directory", &path))?;
        link_latest(&runs, &path)?;
        Ok(RunDirectory {
            _held: held.map(Arc::new),
            ..RunDirectory::existing(path)
        })
    }

    /// Removes the directory of a run that could not start, and points `latest` at the run before.
    ///
    /// # Errors
    /// If the directory or the link cannot be removed.
    pub(crate) fn discard(&self) -> io::Result<()> {
        fs::remove_dir_all(&self.path)?;

        let runs = self.path.parent().unwrap_or(&self.path);
        let latest = runs.join("latest");
        // `latest` pointed at the removed directory, so it resolves only if another run has started
        // since.
        if latest.exists() {
            return Ok(());
        }

        let entries = fs::read_dir(runs)?.flatten().map(|entry| entry.path());
        match entries.filter(|run| run.join("plan.toml").is_file()).max() {
            Some(last) => link_latest(runs, &last).map_err(io::Error::other),
            None => fs::remove_file(&latest),
        }
    }

    /// Refers to an existing directory, such as that of a finished run, without locking it.
    pub(crate) fn existing(path: PathBuf) -> Self {
        RunDirectory {
            path,
            alarm: Alarm::default(),
            _held: None,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the alarm that is raised when a write to the directory fails.
    pub(crate) fn alarm(&self) -> &Alarm {
        &self.alarm
    }

    /// Returns the directory's name, which is also the name of the run.
    pub(crate) fn name(&self) -> String {
        self.path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    }

    /// Returns the path of the file `name` in the directory.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Returns the path of the log that holds the output of all incarnations of `node`.
    pub(crate) fn node_log(&self, node: Node) -> PathBuf {
        self.path.join(node_log(node))
    }

    /// Returns the last `lines_max` lines of the log of `node`, or nothing if it cannot be read or
    /// is a link to a file elsewhere.
    pub(crate) fn node_log_tail(&self, node: Node, lines_max: usize) -> String {
        let log = confined::inside(&self.path, node_log(node));
        log.map_or(String::new(), |log| log::last_lines(&log, lines_max))
    }

    /// Returns the directory of `node`, creating it if necessary.
    ///
    /// # Errors
    /// If it cannot be created.
    pub(crate) fn node(&self, node: Node) -> Result<PathBuf, StoreError> {
        let path = self.path.join(format!("nodes/{node}"));
        fs::create_dir_all(&path).map_err(self.error_context("create the directory", &path))?;
        Ok(path)
    }

    /// Returns the data directory of `node`, creating it if necessary.
    ///
    /// # Errors
    /// If it cannot be created.
    pub(crate) fn node_data(&self, node: Node) -> Result<PathBuf, StoreError> {
        let path = self.node(node)?.join("data");
        fs::create_dir_all(&path).map_err(self.error_context("create the directory", &path))?;
        Ok(path)
    }

    /// Returns the path of the file with the protocol events of all incarnations of `node`.
    pub(crate) fn protocol_events(&self, node: Node) -> PathBuf {
        self.path
            .join(format!("nodes/{node}/{TRACE_DIR}/events.jsonl"))
    }

    /// Appends an event of `kind` to the protocol events of `node`, to tell their checker that a
    /// fault has destroyed the node's data. `kind` is `wiped` or `damaged`.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(crate) fn report_destruction(&self, node: Node, kind: Kind) -> Result<(), StoreError> {
        let path = self.protocol_events(node);
        let line = format!("{{\"event\":\"{}\"}}\n", kind.name());
        let mut options = File::options();
        let file = options.append(true).custom_flags(O_NOFOLLOW).open(&path);
        file.and_then(|mut file| file.write_all(line.as_bytes()))
            .map_err(self.error_context("write", &path))
    }

    /// Creates the empty file for the protocol events of `node`, and returns its path.
    ///
    /// # Errors
    /// If it cannot be created.
    pub(crate) fn create_protocol_events(&self, node: Node) -> Result<PathBuf, StoreError> {
        let directory = self.node(node)?.join(TRACE_DIR);
        fs::create_dir_all(&directory)
            .map_err(self.error_context("create the directory", &directory))?;

        let path = self.protocol_events(node);
        File::create(&path).map_err(self.error_context("create", &path))?;
        Ok(path)
    }

    /// Writes and syncs the file `name` atomically, by renaming a temporary file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Result<(), StoreError> {
        let path = self.file(name);
        confined::replace(&path, content).map_err(self.error_context("write", &path))
    }

    /// Returns a function for `map_err` that describes a failure to do `action` to `path`. If the
    /// disk is full, the error also names the run's largest file.
    pub(crate) fn error_context(
        &self,
        action: &'static str,
        path: &Path,
    ) -> impl FnOnce(io::Error) -> StoreError {
        let error = error_context(action, path);
        move |source| {
            let mut error = error(source);
            if error.is_full() {
                let largest = self.largest_file().unwrap_or_default();
                error.advice = format!("free up disk space{largest}, or {}", error.advice);
            }
            error
        }
    }

    /// Describes the run's largest file, as a parenthetical.
    fn largest_file(&self) -> Option<String> {
        let largest = files(&self.path)
            .into_iter()
            .max_by_key(|file| file.bytes)?;
        let name = largest.path.strip_prefix(&self.path);
        let name = printable::path(name.unwrap_or(&largest.path));
        let size = size(largest.bytes);
        Some(format!(" (this run's largest file is {name}, {size})"))
    }

    /// Returns the free space on the directory's file system in bytes, if known. It includes the
    /// blocks reserved for root, so that root can continue to run.
    pub(crate) fn free_space(&self) -> Option<u64> {
        let disk = statvfs(&self.path).ok()?;
        let is_known = disk.blocks() > 0;
        is_known.then(|| disk.blocks_free() * disk.fragment_size())
    }

    /// Raises the alarm shortly before the disk is full. The nodes write their own logs, which
    /// would otherwise be truncated silently.
    pub(crate) fn check_free_space(&self) {
        let Some(free_space) = self.free_space().filter(|bytes| *bytes < FREE_BYTES_MIN) else {
            return;
        };

        let message = format!("No space left on device ({} free)", size(free_space));
        let full = io::Error::new(io::ErrorKind::StorageFull, message);
        let path = self.file("history.jsonl");
        self.alarm
            .raise(self.error_context("continue writing", &path)(full));
    }

    /// Makes the nodes' data files sparse, without changing their contents. All nodes must have
    /// exited.
    pub(crate) fn sparsify_node_data(&self) {
        for data in node_data(&self.path) {
            packing::pack(&data);
        }
    }

    /// Removes the nodes' data and trace directories, which are useful only for debugging a
    /// failure.
    ///
    /// # Errors
    /// If a directory cannot be removed.
    pub(crate) fn remove_node_data(&self) -> Result<(), StoreError> {
        for data in node_data(&self.path) {
            fs::remove_dir_all(&data).map_err(self.error_context("remove", &data))?;
        }
        Ok(())
    }
}

fn node_log(node: Node) -> String {
    format!("nodes/{node}/log.txt")
}

/// The subdirectories of a node's directory that the node itself writes.
const NODE_OWNED: [&str; 3] = ["data", TRACE_DIR, "tmp"];

/// Returns the directories that the nodes write in `run`. Symbolic links are skipped,
/// because the run did not create their targets.
pub(crate) fn node_data(run: &Path) -> Vec<PathBuf> {
    let is_directory = |path: &PathBuf| {
        path.symlink_metadata()
            .is_ok_and(|metadata| metadata.is_dir())
    };
    let nodes = run.join("nodes");
    if !is_directory(&nodes) {
        return Vec::new();
    }

    let entries = fs::read_dir(nodes).into_iter().flatten().flatten();
    let node_directories = entries.map(|entry| entry.path()).filter(is_directory);
    let owned = node_directories.flat_map(|node| NODE_OWNED.map(|name| node.join(name)));
    owned.filter(is_directory).collect()
}

/// Creates the directory `name` in `runs`. If it exists, for example because two runs started in
/// the same second, appends a number.
fn create_unique(runs: &Path, name: &str) -> Result<PathBuf, StoreError> {
    let mut path = runs.join(name);
    for copy in 2.. {
        match fs::create_dir(&path) {
            Ok(()) => break,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                path = runs.join(format!("{name}-{copy}"));
            }
            Err(error) => return Err(error_context("create the directory", &path)(error)),
        }
    }
    Ok(path)
}

/// Points the link `runs/latest` at `run`. The link is replaced by a rename, so it always exists
/// even if two runs race.
pub(crate) fn link_latest(runs: &Path, run: &Path) -> Result<(), StoreError> {
    let name = run.file_name().unwrap_or_default();
    let latest = runs.join("latest");
    let swap = runs.join(format!(".latest-{}", name.to_string_lossy()));
    symlink(name, &swap).map_err(error_context("create the link", &swap))?;
    fs::rename(&swap, &latest).map_err(error_context("create the link", &latest))
}

fn utc_stamp(now: SystemTime) -> String {
    let rfc3339 = humantime::format_rfc3339_seconds(now).to_string();
    rfc3339.replace(['-', ':'], "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn timestamps_sort_by_time_and_need_no_quoting() {
        let at = |s| utc_stamp(SystemTime::UNIX_EPOCH + Duration::from_secs(s));
        assert_eq!(at(1_795_225_501), "20261121T014501Z".to_owned());
        assert!(at(0) < at(1));
    }

    #[test]
    fn simultaneous_runs_get_distinct_locked_directories() {
        let results = tempfile::tempdir().unwrap();
        let first = RunDirectory::create(results.path(), "raft-set-1").unwrap();
        let second = RunDirectory::create(results.path(), "raft-set-1").unwrap();
        assert_ne!(first.path(), second.path());
        let latest = results.path().join("runs/latest").canonicalize().unwrap();
        assert_eq!(latest, second.path());
        assert!(lock_directory(&latest).unwrap().is_none());
        drop(second);
        assert!(lock_directory(&latest).unwrap().is_some());
    }

    #[test]
    fn failed_write_keeps_the_previous_file() {
        let results = tempfile::tempdir().unwrap();
        let directory = RunDirectory::create(results.path(), "x").unwrap();
        directory.write("verdict.json", b"whole").unwrap();
        fs::create_dir(directory.file(".verdict.json.part")).unwrap();
        let error = directory.write("verdict.json", b"half").unwrap_err();
        assert_eq!(error.path, directory.file("verdict.json"));
        let kept = fs::read(directory.file("verdict.json")).unwrap();
        assert_eq!(kept, b"whole");
    }

    #[test]
    fn node_data_skips_symbolic_links() {
        let run = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        fs::create_dir_all(outside.path().join("n1/data")).unwrap();
        let nodes = run.path().join("nodes");
        symlink(outside.path(), &nodes).unwrap();
        assert!(node_data(run.path()).is_empty());
        fs::remove_file(&nodes).unwrap();
        fs::create_dir_all(nodes.join("n1/data")).unwrap();
        symlink(outside.path().join("n1"), nodes.join("n2")).unwrap();
        assert_eq!(node_data(run.path()), [nodes.join("n1/data")]);
    }

    #[test]
    fn unusable_results_directory_is_an_error() {
        let error = RunDirectory::create(Path::new("/dev/null/results"), "x").unwrap_err();
        assert!(error.path.starts_with("/dev/null/results") && !error.is_full());
        insta::assert_snapshot!(error);
    }
}
