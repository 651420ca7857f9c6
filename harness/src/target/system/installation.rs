//! Checks that a system is installed on this machine, and determines its version.

use super::description::Role;
use super::executable::{find_executable, search_path};
use super::{System, host};
use crate::store::TemporaryDirectory;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use ordeal_nemesis::process::most_relevant_line;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// The timeout of the `version` command, long enough for a JVM on a busy machine.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the reason why `system` cannot run on this machine, if there is one.
pub(super) fn first_missing(system: &System) -> Option<String> {
    let description = &system.description;
    let roles = description.roles();

    if let Some(message) = missing_in_project(system) {
        return Some(message);
    }
    for command in description.host_commands(&roles) {
        if let Some(program) = command.args.first()
            && let Some(message) = missing_executable(system, &command.key, program)
        {
            return Some(message);
        }
    }

    if let Some(message) = roles.iter().find_map(|role| missing_user(system, role)) {
        return Some(message);
    }

    let (name, path) = description
        .programs
        .iter()
        .find(|(_, path)| !path.exists())?;
    Some(format!(
        "{name} was not found at {}; copy the whole run directory, not only its plan.toml",
        path.display()
    ))
}

/// Returns an error message if the project's directory, or a program of `commands`, is missing.
fn missing_in_project(system: &System) -> Option<String> {
    let description = &system.description;
    if !description.has_literal_commands() {
        return None;
    }
    let Some(project) = &description.project else {
        return Some("project: set it to the directory in which `commands` run".to_owned());
    };
    if !project.is_absolute() || !project.is_dir() {
        return Some(format!(
            "the project's directory {} was not found; restore it, or set `project` in the plan to \
             its absolute path",
            project.display()
        ));
    }

    let hint = install_hint(system);
    let mut programs = description.server_programs().into_iter();
    programs.find_map(|(directory, program)| {
        if !program.contains('/') {
            let is_found =
                description.env.contains_key("PATH") || find_executable(&program).is_some();
            let fix = if directory.join(&program).is_file() {
                format!("; for the project's file, write ./{program}")
            } else {
                hint.clone()
            };
            return (!is_found).then(|| format!("commands: {program} is not installed{fix}"));
        }

        let path = PathBuf::from_iter(directory.join(&program).components());
        let path_text = path.display().to_string();
        match find_executable(&path_text) {
            Some(_) => None,
            None if path.exists() => {
                Some(format!("commands: {path_text} is not an executable file"))
            }
            None => Some(format!(
                "commands: {path_text} does not exist; build it first{hint}"
            )),
        }
    })
}

/// Returns an error message if `program`, which the command `key` runs, is not installed.
fn missing_executable(system: &System, key: &str, program: &str) -> Option<String> {
    // These paths are in the run directory, which does not exist yet.
    let is_own_file = ["{dir}/", "{home}/", "{data}/", "{shared}/", "{secrets}/"]
        .iter()
        .any(|prefix| program.starts_with(prefix));
    let mut program = system.expand_shared(program);
    if let Some(project) = &system.description.project
        && program.contains('/')
        && !key.starts_with("client.")
    {
        program = project.join(program).display().to_string();
    }
    let is_installed = is_own_file || find_executable(&program).is_some();
    (!is_installed).then(|| format!("{key}: {program} is not installed{}", install_hint(system)))
}

/// Returns an error message if the user of `role` does not exist.
fn missing_user(system: &System, role: &Role) -> Option<String> {
    let user = role
        .user
        .as_ref()
        .filter(|user| role.image.is_none() && host::find_user(user).is_none())?;
    let prefix = &role.prefix;
    let hint = install_hint(system);
    Some(format!(
        "{prefix}user: this machine has no user {user}{hint}; a number also works"
    ))
}

fn install_hint(system: &System) -> String {
    let install = system.description.install.as_ref();
    install.map_or_else(String::new, |hint| format!(" (to install: {hint})"))
}

/// Checks that the installed version `found` supports the value of every option.
///
/// # Errors
/// If it does not. The message has the required and the installed version.
pub(super) fn check_version(system: &System, found: &str) -> Result<(), String> {
    for (name, value) in &system.options {
        let option = &system.description.options[name];
        if let Some(needed) = option.unmet_requirement(value, found) {
            return Err(format!(
                "option {name}={value} requires {needed} or later, but the installed version \
                 is {found:?}; put a newer version first in PATH, or choose another value"
            ));
        }
    }
    Ok(())
}

/// Returns the version before the run has a directory. Returns `None` if the `version` command
/// fails, which the start of the run then reports.
pub(super) fn probe_version(system: &System, limit: Option<Duration>) -> Option<String> {
    if system.description.version.is_empty() {
        return system.description.describe_images();
    }
    let scratch = TemporaryDirectory::create().ok()?;
    let files = system.install_files(scratch.path()).ok()?;
    let version = query_version(system, &files, limit).ok()??;
    Some(system.version.get_or_init(|| version).clone())
}

/// Runs the `version` command, if there is one, and returns its first non-empty line of output.
/// The target's own files are in `dir`. A `limit` can shorten the command's timeout.
///
/// # Errors
/// If the command fails. This usually means that the system is not installed, even though the
/// executables that start it, such as a shell or a JVM, are.
pub(super) fn query_version(
    system: &System,
    dir: &Path,
    limit: Option<Duration>,
) -> Result<Option<String>, String> {
    let command = system.description.version.iter();
    let command: Vec<String> = command.map(|arg| system.expand_in(dir, arg)).collect();
    let Some((program, args)) = command.split_first() else {
        return Ok(None);
    };
    let failed = |cause: &str| {
        let name = &system.description.name;
        let install = install_hint(system);
        let command = command.join(" ");
        format!("{name} does not seem to be installed{install}: `{command}` failed: {cause}")
    };

    let timeout = limit.map_or(VERSION_TIMEOUT, |limit| limit.min(VERSION_TIMEOUT));
    let output = run_with_timeout(
        program,
        args,
        system.description.project.as_deref(),
        timeout,
    )
    .map_err(|error| failed(&error.to_string()))?;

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

/// Runs a command, optionally in `directory`, and returns its output. Kills it after `timeout`.
fn run_with_timeout(
    program: &str,
    args: &[String],
    directory: Option<&Path>,
    timeout: Duration,
) -> io::Result<Output> {
    let mut command = Command::new(program);
    if let Some(directory) = directory {
        command.current_dir(directory);
    }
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

#[cfg(test)]
mod tests {
    use super::super::executable::SERVER_DIRECTORIES;
    use super::*;
    use std::env;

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
        let printed = run_with_timeout("sh", &args, None, VERSION_TIMEOUT)
            .unwrap()
            .stdout;
        assert_eq!(printed.trim_ascii_end(), path.as_encoded_bytes());
    }
}
