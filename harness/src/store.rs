//! The folder of a run: made before anything starts, and whole before anything is judged.

mod alarm;
mod files;
mod history;
mod log;
mod packing;
mod processes;
mod temporary;

pub(crate) use alarm::Alarm;
pub(crate) use files::{files, size};
pub(crate) use history::{HistoryError, HistoryFile};
pub(crate) use log::last_lines;
pub(crate) use processes::{PROCESSES_FILE, ProcessIdentity, RunProcesses, hold};
pub(crate) use temporary::{TemporaryFolder, abandoned};

use crate::printable;
use nix::sys::statvfs::statvfs;
use ordeal_nemesis::Node;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// With less room than this on its disk a run ends: what it has seen can still be written.
const ROOM_MIN: u64 = 1 << 20;

/// A run's folder.
#[derive(Clone, Debug)]
pub(crate) struct RunFolder {
    path: PathBuf,
    alarm: Alarm,
    /// Held as long as the run goes on, see [`hold`].
    _held: Option<Arc<File>>,
}

/// The results folder does not do what it must.
#[derive(Debug, thiserror::Error)]
#[error("cannot {what} {path}: {source}; {advice}", path = printable::path(path))]
pub(crate) struct StoreError {
    what: &'static str,
    path: PathBuf,
    source: io::Error,
    advice: String,
}

fn fails(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    let path = path.to_owned();
    move |source| StoreError {
        what,
        path,
        source,
        advice: "choose another folder with --results".to_owned(),
    }
}

impl StoreError {
    /// Whether there is no room, which is nobody's bad usage.
    pub(crate) fn is_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self.source.kind(), StorageFull | QuotaExceeded)
    }
}

impl RunFolder {
    /// Makes `<results>/runs/<utc time>-<name>/` and points `latest` at it.
    ///
    /// # Errors
    /// If a folder cannot be made or written to: found out here, before anything starts.
    pub(crate) fn create(results: &Path, name: &str) -> Result<Self, StoreError> {
        let runs = results.join("runs");
        fs::create_dir_all(&runs).map_err(fails("make the folder", &runs))?;
        let stamp = utc_stamp(SystemTime::now());
        let path = fresh(&runs, &format!("{stamp}-{name}"))?;
        let path = path
            .canonicalize()
            .map_err(fails("find the folder", &path))?;
        let held = hold(&path).map_err(fails("open the folder", &path))?;
        point_latest(&runs, &path)?;
        Ok(RunFolder {
            path,
            alarm: Alarm::default(),
            _held: held.map(Arc::new),
        })
    }

    /// The folder of a run that is over. Nobody holds it.
    pub(crate) fn existing(path: PathBuf) -> Self {
        RunFolder {
            path,
            alarm: Alarm::default(),
            _held: None,
        }
    }

    /// Where it is.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Where it is told that something cannot be written.
    pub(crate) fn alarm(&self) -> &Alarm {
        &self.alarm
    }

    /// The folder's own name, which names the run.
    pub(crate) fn name(&self) -> String {
        self.path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    }

    /// The file of that name in it.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Where that node's output is, all its starts one after another.
    pub(crate) fn node_log(&self, node: Node) -> PathBuf {
        self.path.join(format!("nodes/{node}/log.txt"))
    }

    /// The folder of one node, made if needed.
    ///
    /// # Errors
    /// If it cannot be made.
    pub(crate) fn node(&self, node: Node) -> Result<PathBuf, StoreError> {
        let path = self.path.join(format!("nodes/{node}"));
        fs::create_dir_all(&path).map_err(self.fails("make the folder", &path))?;
        Ok(path)
    }

    /// Where a node keeps its data; made if need be.
    ///
    /// # Errors
    /// If it cannot be made.
    pub(crate) fn node_data(&self, node: Node) -> Result<PathBuf, StoreError> {
        let path = self.node(node)?.join("data");
        fs::create_dir_all(&path).map_err(self.fails("make the folder", &path))?;
        Ok(path)
    }

    /// Writes a whole file and has it on disk when it returns. It gets its name last, so that no
    /// part of one is ever taken for a whole one.
    ///
    /// # Errors
    /// If it cannot be written.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Result<(), StoreError> {
        let (path, part) = (self.file(name), self.file(&format!(".{name}.part")));
        let write = || {
            let mut file = File::create(&part)?;
            file.write_all(content)?;
            file.sync_all()?;
            fs::rename(&part, &path)
        };
        write().map_err(|error| {
            drop(fs::remove_file(&part));
            self.fails("write", &path)(error)
        })
    }

    /// An error about something in this folder; where its disk is full it says what fills it.
    pub(crate) fn fails(
        &self,
        what: &'static str,
        path: &Path,
    ) -> impl FnOnce(io::Error) -> StoreError {
        let error = fails(what, path);
        move |source| {
            let mut error = error(source);
            if error.is_full() {
                error.advice = "its disk is full; make room there, or choose another folder with \
                                --results"
                    .to_owned();
                error.advice += &self.largest_file().unwrap_or_default();
            }
            error
        }
    }

    /// What of this run takes most room, in brackets.
    fn largest_file(&self) -> Option<String> {
        let largest = files(&self.path)
            .into_iter()
            .max_by_key(|file| file.bytes)?;
        let name = largest.path.strip_prefix(&self.path);
        let name = printable::path(name.unwrap_or(&largest.path));
        let size = size(largest.bytes);
        Some(format!(" (the largest file of this run is {name}, {size})"))
    }

    /// How much room is left on its disk, where that is known; what is kept for root is among it,
    /// so that root may go on.
    pub(crate) fn room(&self) -> Option<u64> {
        let disk = statvfs(&self.path).ok()?;
        let is_known = disk.blocks() > 0;
        is_known.then(|| disk.blocks_free() * disk.fragment_size())
    }

    /// Raises the alarm before there is no room at all: logs that the nodes write themselves would
    /// end without a word.
    pub(crate) fn watch_room(&self) {
        let Some(room) = self.room().filter(|room| *room < ROOM_MIN) else {
            return;
        };
        let words = format!("No space left on device ({})", size(room));
        let full = io::Error::new(io::ErrorKind::StorageFull, words);
        let path = self.file("history.jsonl");
        self.alarm
            .raise(self.fails("go on writing to", &path)(full));
    }

    /// Makes the nodes' data small without changing it. Every node must have ended.
    pub(crate) fn pack_node_data(&self) {
        node_data(&self.path)
            .iter()
            .for_each(|data| packing::pack(data));
    }

    /// Removes the data directories of the nodes, which only matter when something is wrong.
    ///
    /// # Errors
    /// If one cannot be removed.
    pub(crate) fn drop_node_data(&self) -> Result<(), StoreError> {
        for data in node_data(&self.path) {
            fs::remove_dir_all(&data).map_err(self.fails("remove", &data))?;
        }
        Ok(())
    }
}

/// What nodes keep for themselves, in their folders.
const OWN: [&str; 2] = ["data", "trace"];

/// The nodes' data directories in a run's folder, and those of their traces; what a link leads to
/// is not what a run has made.
pub(crate) fn node_data(run: &Path) -> Vec<PathBuf> {
    let is_folder = |path: &PathBuf| path.symlink_metadata().is_ok_and(|it| it.is_dir());
    let nodes = Some(run.join("nodes")).filter(is_folder);
    let nodes = nodes.into_iter().flat_map(fs::read_dir).flatten().flatten();
    let nodes = nodes.map(|node| node.path()).filter(is_folder);
    nodes
        .flat_map(|node| OWN.map(|own| node.join(own)))
        .filter(is_folder)
        .collect()
}

/// Two runs may begin in the same second: the second one gets a number.
fn fresh(runs: &Path, name: &str) -> Result<PathBuf, StoreError> {
    let mut path = runs.join(name);
    for copy in 2.. {
        match fs::create_dir(&path) {
            Ok(()) => break,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                path = runs.join(format!("{name}-{copy}"));
            }
            Err(error) => return Err(fails("make the folder", &path)(error)),
        }
    }
    Ok(path)
}

/// `latest` is replaced by a rename, so that it is never missing; two runs may race for it.
pub(crate) fn point_latest(runs: &Path, run: &Path) -> Result<(), StoreError> {
    let name = run.file_name().unwrap_or_default();
    let latest = runs.join("latest");
    let swap = runs.join(format!(".latest-{}", name.to_string_lossy()));
    symlink(name, &swap).map_err(fails("link", &swap))?;
    fs::rename(&swap, &latest).map_err(fails("link", &latest))
}

fn utc_stamp(now: SystemTime) -> String {
    let rfc3339 = humantime::format_rfc3339_seconds(now).to_string();
    rfc3339
        .chars()
        .filter(|c| !matches!(c, '-' | ':'))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_stamp_sorts_by_time_and_needs_no_quoting() {
        let at = |s| utc_stamp(SystemTime::UNIX_EPOCH + Duration::from_secs(s));
        assert_eq!(at(1_795_225_501), "20261121T014501Z".to_owned());
        assert!(at(0) < at(1));
    }

    #[test]
    fn two_runs_of_one_second_have_folders_of_their_own_and_latest_is_the_last() {
        let results = tempfile::tempdir().unwrap();
        let first = RunFolder::create(results.path(), "raft-set-1").unwrap();
        let second = RunFolder::create(results.path(), "raft-set-1").unwrap();
        assert_ne!(first.path(), second.path());
        let latest = results.path().join("runs/latest").canonicalize().unwrap();
        assert_eq!(latest, second.path());
    }

    #[test]
    fn a_file_that_cannot_be_written_whole_leaves_the_one_before_it() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        folder.write("verdict.json", b"whole").unwrap();
        fs::create_dir(folder.file(".verdict.json.part")).unwrap();
        let error = folder.write("verdict.json", b"half").unwrap_err();
        assert!(error.to_string().contains("/verdict.json: "), "{error}");
        let kept = fs::read(folder.file("verdict.json")).unwrap();
        assert_eq!(kept, b"whole");
    }

    #[test]
    fn only_data_that_the_run_has_made_is_its_own() {
        let (run, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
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
    fn a_run_holds_its_folder_as_long_as_it_goes_on() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "x").unwrap();
        let path = folder.path().to_owned();
        assert!(hold(&path).unwrap().is_none());
        drop(folder);
        assert!(hold(&path).unwrap().is_some());
    }

    #[test]
    fn an_impossible_folder_is_an_error_that_names_it() {
        let error = RunFolder::create(Path::new("/dev/null/results"), "x").unwrap_err();
        let text = error.to_string();
        assert!(text.contains("/dev/null/results"), "{text}");
        assert!(text.contains("--results"), "{text}");
    }
}
