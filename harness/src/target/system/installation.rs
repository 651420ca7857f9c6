//! Checks that a system is installed on this machine, and determines its version.

use super::description::Role;
use super::{System, host};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{AccessFlags, Pid, access};
use ordeal_nemesis::process::most_relevant_line;
use std::env;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// Directories that contain servers but are often missing from an unprivileged user's `PATH`.
const SERVER_DIRECTORIES: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];
/// The timeout of the `version` command, long enough for a JVM on a busy machine.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);

impl System {
    /// Returns an error message if `program`, which the command `key` runs, is not installed.
    pub(super) fn missing_executable(&self, key: &str, program: &str) -> Option<String> {
        let is_own_file = ["{dir}/", "{home}/", "{data}/", "{shared}/"]
            .iter()
            .any(|prefix| program.starts_with(prefix));
        let program = self.expand_shared(program);
        let is_installed = is_own_file || find_executable(&program).is_some();
        (!is_installed).then(|| format!("{key}: {program} is not installed{}", self.install_hint()))
    }

    /// Returns an error message if the user of `role` does not exist.
    pub(super) fn missing_user(&self, role: &Role) -> Option<String> {
        let user = role
            .user
            .as_ref()
            .filter(|user| role.image.is_none() && host::find_user(user).is_none())?;
        let prefix = &role.prefix;
        let hint = self.install_hint();
        Some(format!(
            "{prefix}user: this machine has no user {user}{hint}; a number also works"
        ))
    }

    fn install_hint(&self) -> String {
        let install = self.description.install.as_ref();
        install.map_or_else(String::new, |hint| format!(" (to install: {hint})"))
    }

    /// Checks that the installed version `found` supports the value of every option.
    ///
    /// # Errors
    /// If it does not. The message has the required and the installed version.
    pub(super) fn check_version(&self, found: &str) -> Result<(), String> {
        for (name, value) in &self.options {
            let option = &self.description.options[name];
            if let Some(needed) = option.unmet_requirement(value, found) {
                return Err(format!(
                    "option {name}={value} requires {needed} or later, but the installed version \
                     is {found:?}; put a newer version first in PATH, or choose another value"
                ));
            }
        }
        Ok(())
    }

    /// Runs the `version` command, if there is one, and returns its first non-empty line of output.
    /// The target's own files are in `dir`. A `limit` can shorten the command's timeout.
    ///
    /// # Errors
    /// If the command fails. This usually means that the system is not installed, even though the
    /// executables that start it, such as a shell or a JVM, are.
    pub(super) fn query_version(
        &self,
        dir: &Path,
        limit: Option<Duration>,
    ) -> Result<Option<String>, String> {
        let command = self.description.version.iter();
        let command: Vec<String> = command.map(|arg| self.expand_in(dir, arg)).collect();
        let Some((program, args)) = command.split_first() else {
            return Ok(None);
        };
        let failed = |cause: &str| {
            let name = &self.description.name;
            let install = self.install_hint();
            let command = command.join(" ");
            format!("{name} does not seem to be installed{install}: `{command}` failed: {cause}")
        };
        let timeout = limit.map_or(VERSION_TIMEOUT, |limit| limit.min(VERSION_TIMEOUT));
        let output =
            run_with_timeout(program, args, timeout).map_err(|error| failed(&error.to_string()))?;
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        let mut lines = printed
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty());
        if output.status.success() {
            return Ok(lines.next().map(str::to_owned));
        }
        // The first line may only introduce a traceback.
        let cause = most_relevant_line(lines).map(str::to_owned);
        Err(failed(&cause.unwrap_or_else(|| output.status.to_string())))
    }
}

/// Runs a command and returns its output. Kills the command after `timeout`.
fn run_with_timeout(program: &str, args: &[String], timeout: Duration) -> io::Result<Output> {
    let mut command = Command::new(program);
    command.args(args).env("PATH", search_path());
    command.stdin(Stdio::null());
    let child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let pid = i32::try_from(child.id()).expect("a process ID fits in an i32");
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || drop(sender.send(child.wait_with_output())));
    receiver.recv_timeout(timeout).unwrap_or_else(|_| {
        // The child has not been reaped, so its process ID cannot have been reused.
        let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        let cause = format!("timed out after {timeout:?}");
        Err(io::Error::new(io::ErrorKind::TimedOut, cause))
    })
}

/// Returns the executable that `program` names, as a path or as a file in [`search_path`].
pub(super) fn find_executable(program: &str) -> Option<PathBuf> {
    let can_run = |path: &PathBuf| path.is_file() && access(path, AccessFlags::X_OK).is_ok();
    if program.contains('/') {
        return Some(PathBuf::from(program)).filter(can_run);
    }
    env::split_paths(&search_path())
        .map(|directory| directory.join(program))
        .find(can_run)
}

/// Returns the `PATH` for all of a target's processes: the user's, followed by the
/// [`SERVER_DIRECTORIES`] that it lacks.
pub(crate) fn search_path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    let more = SERVER_DIRECTORIES.map(PathBuf::from);
    let directories: Vec<PathBuf> = env::split_paths(&path).collect();
    let more = more
        .into_iter()
        .filter(|directory| !directories.contains(directory));
    env::join_paths(directories.iter().cloned().chain(more)).expect("no directory contains a colon")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn child_processes_search_the_server_directories() {
        let path = search_path();
        let directories: Vec<PathBuf> = env::split_paths(&path).collect();
        for directory in SERVER_DIRECTORIES {
            let count = directories
                .iter()
                .filter(|entry| *entry == Path::new(directory));
            assert!(count.count() >= 1, "{directory} is not in {path:?}");
        }
        let args = ["-c", "echo $PATH"].map(str::to_owned);
        let printed = run_with_timeout("sh", &args, VERSION_TIMEOUT)
            .unwrap()
            .stdout;
        assert_eq!(printed.trim_ascii_end(), path.as_encoded_bytes());
    }
}
