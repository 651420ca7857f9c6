//! Identifies the build that a run tests, from the files that its processes use, so that results of
//! different builds are not mixed up.
//!
//! A file of this machine belongs to the build if it is older than the run, and is either executed,
//! or read and never written. Processes are examined only while no fault is active, so that the
//! examination cannot disturb a fault.

mod process;

use super::setting::RunSetting;
use crate::plan::Plan;
use crate::target::build::{Checksum, Checksums};
use crate::target::system::installed_file;
use process::Access;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::task::{JoinError, spawn_blocking};

/// The directories whose files belong to the kernel.
const KERNEL_DIRECTORIES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The device and the number of an inode. A process may know one file under several names.
type Inode = (u64, u64);

/// The files that a run's processes have been seen to use.
#[derive(Clone)]
pub(super) struct LoadedFiles {
    start: SystemTime,
    /// The run directory, whose files are ignored. They are the nodes' data, or copies of target
    /// files that the build's digest already covers.
    directory: PathBuf,
    /// The files that the target's commands and scripts name. They are added explicitly, because
    /// `/proc` no longer shows them once a process has overwritten its command line, or has
    /// executed another program.
    named: Vec<PathBuf>,
    /// The files that were older than the run when they were first seen.
    seen: BTreeMap<String, Inode>,
    checksums: BTreeMap<Inode, Checksum>,
    executed: BTreeSet<Inode>,
    written: BTreeSet<Inode>,
}

impl LoadedFiles {
    pub(super) fn new(plan: &Plan, setting: &RunSetting) -> Self {
        let mut named = Vec::new();
        if let Some(system) = &plan.cluster.system {
            let mut installed = system.installed_files(&plan.cluster.options);
            installed.retain(|name, _| !setting.build.files.contains(name));
            named.extend(installed.into_values());
            named.extend(system.programs_in_scripts());
        }

        let start = SystemTime::now() - setting.clock.elapsed();
        LoadedFiles::since(start, setting.directory.path(), named)
    }

    fn since(start: SystemTime, directory: &Path, named: Vec<PathBuf>) -> Self {
        LoadedFiles {
            start,
            directory: (directory.canonicalize()).unwrap_or_else(|_| directory.to_owned()),
            named,
            seen: BTreeMap::new(),
            checksums: BTreeMap::new(),
            executed: BTreeSet::new(),
            written: BTreeSet::new(),
        }
    }

    /// Adds the files that `processes` use now.
    ///
    /// # Errors
    /// If the task that reads them panicked.
    pub(super) async fn observe(&mut self, processes: Vec<i32>) -> Result<(), JoinError> {
        if processes.is_empty() && self.named.is_empty() {
            return Ok(());
        }

        let mut files = self.clone();
        *self = spawn_blocking(move || {
            files.add_files_of(processes);
            files
        })
        .await?;
        Ok(())
    }

    fn add_files_of(&mut self, processes: Vec<i32>) {
        let named = self.named.clone().into_iter();
        let named = named.map(|path| (path, Access::Read));
        let used = processes.into_iter().flat_map(process::files_of);
        for (name, access) in used.chain(named) {
            self.add(&name, access);
        }
    }

    fn add(&mut self, name: &Path, access: Access) {
        let is_of_kernel = KERNEL_DIRECTORIES.iter().any(|top| name.starts_with(top));
        if is_of_kernel || name.starts_with(&self.directory) {
            return;
        }
        let name = name.to_string_lossy();
        let Some((path, inode)) = self.find_unchanged(&name) else {
            return;
        };

        if access == Access::Write {
            self.written.insert(inode);
            return;
        }
        if access == Access::Execute {
            self.executed.insert(inode);
        }
        self.seen.entry(name.into_owned()).or_insert(inode);
        let checksum = self.checksums.entry(inode);
        checksum.or_insert_with(|| Checksum::of_file(&path));
    }

    /// Returns the regular file that `name` stands for, unless it has changed during the run.
    fn find_unchanged(&self, name: &str) -> Option<(PathBuf, Inode)> {
        let path = installed_file(name)?;
        let metadata = path.metadata().ok()?;
        let is_unchanged = change_time(&metadata)? < self.start;
        is_unchanged.then(|| (path, (metadata.dev(), metadata.ino())))
    }

    /// Returns the files that belong to the build, as they were when they were first seen.
    pub(super) fn finish(self) -> Checksums {
        let is_code = |(name, inode): &(&String, &Inode)| {
            self.executed.contains(*inode)
                || (!self.written.contains(*inode) && self.find_unchanged(name).is_some())
        };
        let code = self.seen.iter().filter(is_code);
        Checksums::from_iter(code.map(|(name, inode)| (name, self.checksums[inode])))
    }
}

/// Returns the ctime of a file. Unlike the modification time, it cannot be set by a program.
fn change_time(metadata: &Metadata) -> Option<SystemTime> {
    let seconds = metadata.ctime().try_into().ok()?;
    let nanoseconds = metadata.ctime_nsec().try_into().ok()?;
    UNIX_EPOCH.checked_add(Duration::new(seconds, nanoseconds))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    #[test]
    fn files_that_a_process_only_reads_are_its_code() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        fs::create_dir(root.join("run")).unwrap();
        for name in "open.jar script.py open.log named.log run/data unused".split(' ') {
            fs::write(root.join(name), name).unwrap();
        }
        let mut files = LoadedFiles::since(SystemTime::now(), &root.join("run"), Vec::new());

        let script = "a=open; exec 3<$a.jar 4>>$a.log 5<run/data; echo ready; read line";
        let mut shell = Command::new("sh");
        shell.args(["-c", script, "script.py", "open.log", "--log=named.log"]);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = shell.current_dir(&root).spawn().unwrap();
        let mut output = BufReader::new(shell.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        files.add_files_of(vec![shell.id().cast_signed()]);
        shell.wait().unwrap();

        // The times of files come from a clock that advances only every few milliseconds.
        let log = root.join("named.log");
        while change_time(&log.metadata().unwrap()).unwrap() < files.start {
            fs::write(&log, "started").unwrap();
        }

        let code = files.finish();
        let paths = code.names().map(Path::new);
        let own = Vec::from_iter(paths.filter_map(|path| path.strip_prefix(&root).ok()));
        assert_eq!(own, ["open.jar", "script.py"].map(Path::new));
        let program = installed_file("sh").unwrap().canonicalize().unwrap();
        assert!(code.contains("sh") && code.contains(program.to_str().unwrap()));
    }
}
