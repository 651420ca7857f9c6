//! Whether a system is on this machine, and in which version.

use super::System;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{AccessFlags, Pid, access};
use std::env;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

const MORE_FOLDERS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];
/// A version is told within this, also by a JVM on a busy machine.
const WITHIN: Duration = Duration::from_secs(20);

impl System {
    /// What is told of a program that is not there.
    pub(super) fn missing(&self, program: &str) -> Option<String> {
        let is_own = program.starts_with("{dir}/");
        let program = self.filled_for_all(program);
        let is_there = is_own || is_found(&program);
        (!is_there).then(|| format!("{program} is not on this machine{}", self.how_to_install()))
    }

    fn how_to_install(&self) -> String {
        let install = self.description.install.as_ref();
        install.map_or_else(String::new, |how| format!(": {how}"))
    }

    /// Whether this version has all that was chosen.
    ///
    /// # Errors
    /// If not: what is needed, and what there is.
    pub(super) fn check_version(&self, found: &str) -> Result<(), String> {
        for (name, value) in &self.options {
            if let Some(needed) = self.description.options[name].lacks(value, found) {
                return Err(format!(
                    "{name}={value} needs {needed} or later, and this machine has {found:?}: \
                     install a newer one and have it first in PATH, or choose another {name}"
                ));
            }
        }
        Ok(())
    }

    /// The first line that its version command prints, if it has one.
    ///
    /// # Errors
    /// If that fails: its programs may be a shell and a JVM, which are there without the system.
    pub(super) fn ask_version(&self) -> Result<Option<String>, String> {
        let command = self.description.version.iter();
        let command: Vec<String> = command.map(|word| self.filled_for_all(word)).collect();
        let Some((program, args)) = command.split_first() else {
            return Ok(None);
        };
        let failed = |why: &str| {
            let (name, install) = (&self.description.name, self.how_to_install());
            let command = command.join(" ");
            format!("{name} is not on this machine{install}; `{command}` failed: {why}")
        };
        let output = output_of(program, args).map_err(|error| failed(&error.to_string()))?;
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said);
        let mut lines = said.lines().map(str::trim).filter(|line| !line.is_empty());
        let first = lines.next().map(str::to_owned);
        if output.status.success() {
            Ok(first)
        } else {
            Err(failed(&first.unwrap_or_else(|| output.status.to_string())))
        }
    }
}

/// What a command says that soon ends; one that does not is ended.
fn output_of(program: &str, args: &[String]) -> io::Result<Output> {
    let mut command = Command::new(program);
    command.args(args).env("PATH", search_path());
    command.stdin(Stdio::null());
    let child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let pid = i32::try_from(child.id()).expect("a pid");
    let (tell, told) = mpsc::channel();
    thread::spawn(move || drop(tell.send(child.wait_with_output())));
    told.recv_timeout(WITHIN).unwrap_or_else(|_| {
        // It has not been waited for, so that the number is still its own.
        let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        let why = format!("it did not end within {WITHIN:?}");
        Err(io::Error::new(io::ErrorKind::TimedOut, why))
    })
}

/// Whether a command of that name can be executed.
fn is_found(program: &str) -> bool {
    let can_run = |path: &Path| path.is_file() && access(path, AccessFlags::X_OK).is_ok();
    if program.contains('/') {
        return can_run(Path::new(program));
    }
    env::split_paths(&search_path()).any(|folder| can_run(&folder.join(program)))
}

/// Where the programs of a system are looked for, and started from: a plain user's PATH often lacks
/// the folders that servers are in.
pub(super) fn search_path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    let more = MORE_FOLDERS.map(PathBuf::from);
    let folders: Vec<PathBuf> = env::split_paths(&path).collect();
    let more = more.into_iter().filter(|folder| !folders.contains(folder));
    env::join_paths(folders.iter().cloned().chain(more)).expect("none of them has a colon")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folders_of_servers_are_searched_for_whatever_is_started() {
        let path = search_path();
        let folders: Vec<PathBuf> = env::split_paths(&path).collect();
        for folder in MORE_FOLDERS {
            let count = folders.iter().filter(|one| *one == Path::new(folder));
            assert!(count.count() >= 1, "{folder} is not in {path:?}");
        }
        let words = ["-c", "echo $PATH"].map(str::to_owned);
        let said = output_of("sh", &words).unwrap().stdout;
        assert_eq!(said.trim_ascii_end(), path.as_encoded_bytes());
    }
}
