//! `ordeal launch`: starts one node of an external system, inside the node's namespaces.
//!
//! ```text
//!   run `prepare` if there is no data ─▶ write missing config files ─┬▶ exec the node, or
//!                                                                    └▶ supervise its processes
//! ```
//!
//! The launcher stays as a supervisor if the node has sidecars or needs custom stop handling. It
//! then forwards stop signals, and stops all processes if one exits.

use super::description::{Description, StopSignal};
use super::installation::search_path;
use super::template;
use crate::target::NodeSpec;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode};

/// The marker file that shows that the `prepare` commands completed. It is outside the data
/// directory, so disk faults do not affect it.
const PREPARED: &str = "prepared";

/// The instructions for starting one node, with all placeholders expanded.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Launch {
    data: PathBuf,
    home: PathBuf,
    env: BTreeMap<String, String>,
    prepare: Vec<Vec<String>>,
    config: BTreeMap<PathBuf, String>,
    /// The name and command line of each process. The main process is first.
    programs: Vec<(String, Vec<String>)>,
    stop_signal: StopSignal,
    stop_codes: Vec<i32>,
}

impl Launch {
    /// Expands `description` for `node`. `dir` is the directory with the target's own files.
    pub(super) fn new(
        description: &Description,
        options: &BTreeMap<String, String>,
        node: &NodeSpec<'_>,
        dir: &Path,
    ) -> Self {
        let home = node.data_dir.parent().unwrap_or(node.data_dir);
        let value = |name: &str| description.placeholder_value(options, node, dir, name);
        let fill = |text: &str| template::fill(text, value);
        let fill_all = |args: &Vec<String>| args.iter().map(|arg| fill(arg)).collect::<Vec<_>>();
        let args = description.command.iter();
        let args = args.flat_map(|arg| match arg.as_str() {
            "{flags}" => node.flags.to_vec(),
            arg => vec![fill(arg)],
        });
        let mut first: Vec<String> = args.collect();
        // Node flags go to the main process only, and come last if its command has no `{flags}`.
        if !description.command.iter().any(|arg| arg == "{flags}") {
            first.extend_from_slice(node.flags);
        }
        let sidecars = description.sidecars.iter();
        let sidecars = sidecars.map(|(name, sidecar)| (name.clone(), fill_all(&sidecar.command)));
        let main = [(description.name.clone(), first)];
        Launch {
            data: node.data_dir.to_owned(),
            home: home.to_owned(),
            env: description
                .env
                .iter()
                .map(|(name, text)| (name.clone(), fill(text)))
                .collect(),
            prepare: description.prepare.iter().map(fill_all).collect(),
            config: description
                .config
                .iter()
                .map(|(path, text)| (PathBuf::from(fill(path)), fill(text)))
                .collect(),
            programs: main.into_iter().chain(sidecars).collect(),
            stop_signal: description.stop_signal,
            stop_codes: description.stop_codes.clone(),
        }
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("launch instructions serialize to JSON")
    }

    fn command(&self, args: &[String]) -> Command {
        let mut command = Command::new(&args[0]);
        command
            .args(&args[1..])
            .env("PATH", search_path())
            .envs(&self.env)
            .current_dir(&self.home);
        command
    }

    /// Runs the `prepare` commands unless the node already has data. If an earlier attempt was
    /// interrupted, clears the data directory and starts over.
    fn prepare(&self) -> io::Result<()> {
        fs::create_dir_all(&self.data)?;
        if self.prepare.is_empty() {
            return Ok(());
        }
        let marker = self.home.join(PREPARED);
        let has_data = fs::read_dir(&self.data)?.next().is_some();
        if has_data && marker.exists() {
            return Ok(());
        }
        match fs::remove_file(&marker) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => clear(&self.data)?,
        }
        for args in &self.prepare {
            let status = self
                .command(args)
                .status()
                .map_err(|error| spawn_error(args, &error))?;
            if !status.success() {
                return Err(io::Error::other(format!(
                    "prepare command `{}` failed ({status})",
                    args.join(" ")
                )));
            }
        }
        File::create(marker)?.sync_all()
    }

    /// Writes each missing configuration file atomically and durably.
    fn configure(&self) -> io::Result<()> {
        for (path, text) in &self.config {
            let path = self.home.join(path);
            if path.exists() {
                continue;
            }
            let directory = path.parent().unwrap_or(&self.home);
            fs::create_dir_all(directory)?;
            let mut name = path.clone().into_os_string();
            name.push(".new");
            let mut file = File::create(&name)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&name, &path)?;
            File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    fn start(&self) -> io::Result<ExitCode> {
        self.prepare()?;
        self.configure()?;
        let is_plain = self.stop_signal == StopSignal::Term && self.stop_codes.is_empty();
        if let ([(_, args)], true) = (self.programs.as_slice(), is_plain) {
            return Err(spawn_error(args, &self.command(args).exec()));
        }
        self.supervise()
    }

    /// Runs all processes until one exits or a stop signal arrives, and then stops the rest.
    fn supervise(&self) -> io::Result<ExitCode> {
        // Block the signals before starting any process, so that none is missed.
        let mut signals = SigSet::empty();
        for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGCHLD] {
            signals.add(signal);
        }
        signals.thread_block()?;
        let mut running: Vec<(Pid, &str)> = Vec::new();
        for (name, args) in &self.programs {
            let child = spawn_unblocked(self.command(args), signals);
            let child = child.map_err(|error| spawn_error(args, &error))?;
            let pid = i32::try_from(child.id()).expect("a process ID fits in an i32");
            running.push((Pid::from_raw(pid), name));
        }
        let first = running[0].0;
        let (mut code, mut is_stopping) = (None, false);
        loop {
            let signal = signals.wait()?;
            if signal != Signal::SIGCHLD && !is_stopping {
                is_stopping = true;
                signal_all(&running, self.stop_signal.into());
            }
            while let Some((pid, status)) = reap_child()? {
                let Some(index) = running.iter().position(|(running, _)| *running == pid) else {
                    continue;
                };
                let (_, name) = running.remove(index);
                if !is_stopping {
                    println!("ordeal launch: {name} exited unexpectedly: {status:?}");
                    is_stopping = true;
                    code = Some(self.code(status).max(1));
                    signal_all(&running, Signal::SIGTERM);
                } else if pid == first && code.is_none() {
                    code = Some(self.code(status));
                }
            }
            if running.is_empty() {
                return Ok(ExitCode::from(code.unwrap_or(0)));
            }
        }
    }

    /// Maps the wait status of a process to the launcher's exit code. A graceful stop is 0.
    fn code(&self, status: WaitStatus) -> u8 {
        match status {
            WaitStatus::Exited(_, code) if self.stop_codes.contains(&code) => 0,
            WaitStatus::Exited(_, code) => u8::try_from(code).unwrap_or(1),
            WaitStatus::Signaled(_, signal, _) if signal == self.stop_signal.into() => 0,
            WaitStatus::Signaled(_, signal, _) => 128 + u8::try_from(signal as i32).unwrap_or(0),
            _ => 1,
        }
    }
}

impl From<StopSignal> for Signal {
    fn from(signal: StopSignal) -> Self {
        match signal {
            StopSignal::Term => Signal::SIGTERM,
            StopSignal::Int => Signal::SIGINT,
            StopSignal::Quit => Signal::SIGQUIT,
            StopSignal::Usr1 => Signal::SIGUSR1,
            StopSignal::Usr2 => Signal::SIGUSR2,
        }
    }
}

/// Starts `command` with `signals` unblocked. A child inherits the signal mask of the thread that
/// starts it, and the launcher blocks these signals, so this uses a temporary thread.
fn spawn_unblocked(mut command: Command, signals: SigSet) -> io::Result<Child> {
    let start = move || {
        signals.thread_unblock()?;
        command.spawn()
    };
    let started = std::thread::spawn(start).join();
    started.expect("spawning a process does not panic")
}

/// Reaps one child that has exited, if there is any, without blocking.
fn reap_child() -> io::Result<Option<(Pid, WaitStatus)>> {
    match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        Ok(status) => Ok(status.pid().map(|pid| (pid, status))),
        Err(nix::Error::ECHILD) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn signal_all(running: &[(Pid, &str)], signal: Signal) {
    for (pid, _) in running {
        // If the process has already exited, the caller reaps it next.
        let _ = kill(*pid, signal);
    }
}

/// Removes the contents of `directory` but keeps the directory, which may be a mount point.
fn clear(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn spawn_error(args: &[String], error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot run {}: {error}", args[0]))
}

/// Starts the node that `json`, a serialized [`Launch`], describes. Returns only after an error or
/// after supervising the node.
pub(crate) fn launch(json: &str) -> ExitCode {
    let started = serde_json::from_str::<Launch>(json)
        .map_err(io::Error::from)
        .and_then(|launch| launch.start());
    started.unwrap_or_else(|error| {
        println!("ordeal launch: {error}");
        ExitCode::FAILURE
    })
}

#[cfg(test)]
mod tests {
    use super::super::library;
    use super::*;
    use crate::fuzz::fuzz;
    use std::net::Ipv4Addr;
    use std::os::unix::process::ExitStatusExt;

    #[test]
    fn placeholders_expand_for_the_node() {
        let text = "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['kv', \
                    '--me={node}', '{flags}', '--peers={peers}', '--mode={mode}']\n\
                    env = { HOME = '{home}' }\n[config]\n'{data}/kv.conf' = '{{{count}}}'\n\
                    [lists]\npeers = { each = 'n{id}={ip}', join = ' ' }\n\
                    [options.mode]\nvalues = ['safe', 'fast']\n[client]\ncommand = ['c']\n";
        let description = Description::parse(text).unwrap();
        let addresses = [Ipv4Addr::new(10, 77, 0, 1), Ipv4Addr::new(10, 77, 0, 2)];
        let node = NodeSpec {
            id: 2,
            addresses: &addresses,
            members: 2,
            cluster: "c",
            data_dir: Path::new("/run/n2/data"),
            seed: 7,
            defects: &[],
            flags: &["-v".to_owned()],
            binary: None,
        };
        let options = description.resolve_options(&BTreeMap::new()).unwrap();
        let launch = Launch::new(&description, &options, &node, Path::new("/run/target"));
        let peers = "--peers=n1=10.77.0.1 n2=10.77.0.2";
        let args = ["kv", "--me=10.77.0.2:80", "-v", peers, "--mode=safe"];
        assert_eq!(
            launch.programs,
            [("kv".to_owned(), args.map(str::to_owned).to_vec())]
        );
        assert_eq!(launch.env["HOME"], "/run/n2");
        assert_eq!(launch.config[Path::new("/run/n2/data/kv.conf")], "{2}");
        assert_eq!(
            serde_json::from_str::<Launch>(&launch.to_json()).unwrap(),
            launch
        );
    }

    #[test]
    fn prepare_repeats_only_after_a_wipe_or_interruption() {
        let home = tempfile::tempdir().unwrap();
        let (data, count) = (home.path().join("data"), home.path().join("count"));
        let script = format!(
            "echo x >> {}; touch {}/made",
            count.display(),
            data.display()
        );
        let launch = Launch {
            data: data.clone(),
            home: home.path().to_owned(),
            env: BTreeMap::new(),
            prepare: vec![["sh", "-c", &script].map(str::to_owned).to_vec()],
            config: [(data.join("conf"), "text".to_owned())].into(),
            programs: Vec::new(),
            stop_signal: StopSignal::Term,
            stop_codes: Vec::new(),
        };
        let prepared = || {
            launch.prepare().unwrap();
            launch.configure().unwrap();
            assert_eq!(fs::read_to_string(data.join("conf")).unwrap(), "text");
            fs::read_to_string(&count).unwrap().lines().count()
        };
        assert_eq!([prepared(), prepared()], [1, 1]);
        fs::remove_dir_all(&data).unwrap();
        assert_eq!(prepared(), 2, "a wiped disk is prepared again");
        fs::remove_file(home.path().join(PREPARED)).unwrap();
        assert_eq!(prepared(), 3, "an interrupted preparation is repeated");
    }

    #[test]
    fn child_receives_signals_that_the_launcher_blocks() {
        let mut signals = SigSet::empty();
        signals.add(Signal::SIGTERM);
        signals.thread_block().unwrap();
        let mut command = Command::new("sleep");
        command.arg("60");
        let mut sleeper = spawn_unblocked(command, signals).unwrap();
        let pid = Pid::from_raw(i32::try_from(sleeper.id()).unwrap());
        kill(pid, Signal::SIGTERM).unwrap();
        let status = sleeper.wait().unwrap();
        assert_eq!(status.signal(), Some(Signal::SIGTERM as i32));
    }

    #[test]
    fn descriptions_fuzzed() {
        let names = library::names();
        let samples = names.map(|name| library::files(name)[0].1.to_owned());
        let addresses = [Ipv4Addr::new(10, 77, 0, 1), Ipv4Addr::new(10, 77, 0, 2)];
        fuzz("descriptions", samples, move |text| {
            let description = match Description::parse(text) {
                Ok(description) => description,
                Err(error) => {
                    assert!(!error.to_string().is_empty());
                    return false;
                }
            };
            let stored = toml::to_string(&description).unwrap();
            assert_eq!(
                Description::parse(&stored).unwrap(),
                description,
                "{stored}"
            );
            description.referenced_files();
            let node = NodeSpec {
                id: 2,
                addresses: &addresses,
                members: 2,
                cluster: "c",
                data_dir: Path::new("/run/n2/data"),
                seed: 7,
                defects: &[],
                flags: &[],
                binary: None,
            };
            let options = description.resolve_options(&BTreeMap::new()).unwrap();
            let launch = Launch::new(&description, &options, &node, Path::new("/run/target"));
            let json = launch.to_json();
            assert_eq!(serde_json::from_str::<Launch>(&json).unwrap(), launch);
            true
        });
    }
}
