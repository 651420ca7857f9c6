//! `ordeal launch`: starts one node of an external system, inside the node's namespaces.
//!
//! ```text
//!   run `prepare` if there is no data ─▶ write missing config files ─┬▶ exec the node, or
//!                                                                    └▶ supervise its processes
//! ```
//!
//! The launcher stays as a supervisor if the node has sidecars, needs custom stop handling or runs
//! in a container. It then forwards stop signals, and stops all processes if one exits.

use super::ASSERTIONS_DIR;
use super::container::{self, FINISHED};
use super::description::{Placeholders, StopSignal};
use super::host::{self, Host};
use super::installation::search_path;
use crate::image::{Container, Entered, Process};
use crate::target::parts::Start;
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
use std::sync::atomic::{AtomicU32, Ordering};

/// The marker file that is not empty once the `prepare` commands have completed. It is outside the
/// data directory, so disk faults do not affect it.
const PREPARED: &str = "prepared";

/// The instructions for starting one node, with all placeholders expanded.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Launch {
    data: PathBuf,
    home: PathBuf,
    env: BTreeMap<String, String>,
    host: Option<Host>,
    user: Option<String>,
    container: Option<Container>,
    kind: Kind,
    prepare: Vec<Vec<String>>,
    config: BTreeMap<PathBuf, String>,
    /// The name and command line of each process. The main process is first.
    programs: Vec<(String, Vec<String>)>,
    stop_signal: StopSignal,
    stop_codes: Vec<i32>,
    /// The launcher's pid in the sandbox. In a container, every start would have the same one.
    #[serde(skip)]
    pid: u32,
    /// The settings of the image, once the launcher is in its container.
    #[serde(skip)]
    inside: Option<Process>,
}

/// The expected lifetime of the main process.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Server,
    /// The process runs until it has succeeded once, and the node is idle from then on.
    OneShot,
    /// The process is not part of the node.
    Task,
}

impl Launch {
    /// Returns the instructions for starting a node.
    pub(super) fn of_node(values: &Placeholders<'_>, start: &Start) -> Self {
        let role = values.site.role(values.node);
        let newer = role.upgrade.as_ref().filter(|_| start.is_upgraded);
        let join = role.join.as_ref().filter(|_| start.joined.is_some());
        let command = newer.or(join).unwrap_or(&role.command);
        let flags = values.start_flags(start);
        let args = command.iter().flat_map(|arg| match arg.as_str() {
            "{flags}" => flags.clone(),
            arg => vec![values.fill(arg)],
        });
        let mut first: Vec<String> = args.collect();
        // Node flags go to the main process only, and come last if its command has no `{flags}`.
        if !command.iter().any(|arg| arg == "{flags}") {
            first.extend(flags);
        }
        let mut launch = Launch::of_task(values, first, false);
        if let Some(container) = &mut launch.container {
            container.entrypoint = role.entrypoint.as_ref().map(|it| values.fill_all(it));
            container.inherits_command = command.is_empty();
        }
        let sidecars = role.sidecars.iter();
        launch
            .programs
            .extend(sidecars.map(|(name, it)| (name.clone(), values.fill_all(&it.command))));
        let config = role.config.iter();
        Launch {
            prepare: role
                .prepare
                .iter()
                .map(|args| values.fill_all(args))
                .collect(),
            config: config
                .map(|(path, text)| (values.fill(path).into(), values.fill(text)))
                .collect(),
            stop_signal: role.stop_signal,
            stop_codes: role.stop_codes.clone(),
            kind: if role.one_shot {
                Kind::OneShot
            } else {
                Kind::Server
            },
            ..launch
        }
    }

    /// Returns the instructions for running `args` in the environment of a node. If the node has a
    /// container, `joins` selects its running one instead of a new one.
    pub(super) fn of_task(values: &Placeholders<'_>, args: Vec<String>, joins: bool) -> Self {
        let role = values.site.role(values.node);
        let is_on_host = role.image.is_none();
        let env = role
            .env
            .iter()
            .map(|(name, text)| (name.clone(), values.fill(text)));
        Launch {
            data: values.data(),
            home: values.home(),
            env: env.collect(),
            host: (is_on_host && values.description.has_own_hosts()).then(|| host_of(values)),
            user: role.user.clone().filter(|_| is_on_host),
            container: container::of(values, joins),
            kind: Kind::Task,
            prepare: Vec::new(),
            config: BTreeMap::new(),
            programs: vec![(values.description.name.clone(), args)],
            stop_signal: StopSignal::default(),
            stop_codes: Vec::new(),
            pid: 0,
            inside: None,
        }
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("launch instructions serialize to JSON")
    }

    fn command(&self, args: &[String]) -> Command {
        // An SDK truncates its file, so each process needs a new one.
        static COMMANDS: AtomicU32 = AtomicU32::new(0);
        let file = format!(
            "{}-{}.jsonl",
            self.pid,
            COMMANDS.fetch_add(1, Ordering::Relaxed)
        );
        let assertions = self.home.join(ASSERTIONS_DIR);
        let mut command = Command::new(&args[0]);
        match &self.inside {
            Some(image) => command
                .env_clear()
                .envs(&image.env)
                .current_dir(&image.workdir),
            None => command.env("PATH", search_path()).current_dir(&self.home),
        };
        if self.host.is_some() {
            // The nodes would share this directory instead of using their own `/tmp`.
            command.env_remove("TMPDIR");
        }
        command
            .args(&args[1..])
            .env("ANTITHESIS_SDK_LOCAL_OUTPUT", assertions.join(file))
            .env("ANTITHESIS_OUTPUT_DIR", assertions)
            .envs(&self.env);
        command
    }

    /// Returns the marker file if the `prepare` commands must run, which they do unless the node
    /// already has data. If an earlier attempt was interrupted, clears the data directory.
    fn begin_preparation(&self) -> io::Result<Option<File>> {
        fs::create_dir_all(&self.data)?;
        let marker = self.home.join(PREPARED);
        let is_complete = || marker.metadata().is_ok_and(|it| it.len() > 0);
        if self.prepare.is_empty() || fs::read_dir(&self.data)?.next().is_some() && is_complete() {
            return Ok(None);
        }
        let marker = File::create(marker)?;
        clear(&self.data).map(|()| Some(marker))
    }

    /// Runs the `prepare` commands, and records that in `marker`.
    fn prepare(&self, mut marker: File) -> io::Result<()> {
        for args in &self.prepare {
            self.run("prepare command", args)?;
        }
        marker.write_all(b"yes\n")?;
        marker.sync_all()
    }

    /// Runs `args` to its end. `kind` names the command in the error if it fails.
    fn run(&self, kind: &str, args: &[String]) -> io::Result<()> {
        let child = spawn_unblocked(self.command(args), supervised_signals());
        let status = child.map_err(|error| spawn_error(args, &error))?.wait()?;
        let failed = || io::Error::other(format!("{kind} `{}` failed ({status})", args.join(" ")));
        status.success().then_some(()).ok_or_else(failed)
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

    fn start(mut self) -> io::Result<ExitCode> {
        self.pid = std::process::id();
        fs::create_dir_all(self.home.join(ASSERTIONS_DIR))?;
        let failed = |key| move |error| io::Error::other(format!("cannot apply `{key}`: {error}"));
        let entered = self.host.iter().try_for_each(|host| host.enter(&self.home));
        entered.map_err(failed("own_host"))?;
        let entered = self
            .user
            .iter()
            .try_for_each(|user| host::become_user(user));
        entered.map_err(failed("user"))?;
        let marker = self.begin_preparation()?;
        if let Some(container) = &self.container {
            match container
                .enter(supervised_signals())
                .map_err(failed("image"))?
            {
                Entered::Outside(code) => return Ok(code.into()),
                Entered::Inside(image) => {
                    self.programs[0].1.splice(..0, image.prefix.clone());
                    self.inside = Some(image);
                }
            }
        }
        if self.programs[0].1.is_empty() {
            return Err(io::Error::other(
                "the image has no ENTRYPOINT or CMD; set `command`",
            ));
        }
        marker.into_iter().try_for_each(|it| self.prepare(it))?;
        self.configure()?;
        // The first process of a container would ignore every signal that it does not handle.
        let is_plain = self.stop_signal == StopSignal::Term && self.stop_codes.is_empty();
        match (self.programs.as_slice(), self.kind) {
            ([(_, args), ..], Kind::OneShot) => self.run_once(args),
            ([(_, args)], kind) if kind == Kind::Task || is_plain && self.inside.is_none() => {
                supervised_signals().thread_unblock()?;
                Err(spawn_error(args, &self.command(args).exec()))
            }
            _ => self.supervise(),
        }
    }

    /// Runs `args` unless it has already succeeded, and then waits for a stop signal.
    fn run_once(&self, args: &[String]) -> io::Result<ExitCode> {
        let marker = self.home.join(FINISHED);
        if !marker.exists() {
            self.run("command", args)?;
            File::create(marker)?;
        }
        while supervised_signals().wait()? == Signal::SIGCHLD {}
        Ok(ExitCode::SUCCESS)
    }

    /// Returns the signal that makes the main process shut down.
    fn stop_signal(&self) -> io::Result<Signal> {
        match (&self.inside, self.stop_signal) {
            (Some(image), StopSignal::Term) => image.stop_signal.clone().map_err(io::Error::other),
            (_, signal) => Ok(signal.into()),
        }
    }

    /// Runs all processes until one exits or a stop signal arrives, and then stops the rest.
    fn supervise(&self) -> io::Result<ExitCode> {
        // Block the signals before starting any process, so that none is missed.
        let (signals, stop_signal) = (supervised_signals(), self.stop_signal()?);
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
                signal_all(&running, stop_signal);
            }
            while let Some((pid, status)) = reap_child()? {
                let Some(index) = running.iter().position(|(running, _)| *running == pid) else {
                    continue;
                };
                let (_, name) = running.remove(index);
                if !is_stopping {
                    let is_job = self.inside.is_some() && status == WaitStatus::Exited(pid, 0);
                    let hint = if is_job {
                        "; if it is a job, set `one_shot = true`"
                    } else {
                        ""
                    };
                    println!("ordeal launch: {name} exited unexpectedly: {status:?}{hint}");
                    is_stopping = true;
                    code = Some(self.code(status, stop_signal).max(1));
                    signal_all(&running, Signal::SIGTERM);
                } else if pid == first && code.is_none() {
                    code = Some(self.code(status, stop_signal));
                }
            }
            if running.is_empty() {
                return Ok(ExitCode::from(code.unwrap_or(0)));
            }
        }
    }

    /// Maps the wait status of a process to the launcher's exit code. A graceful stop is 0.
    fn code(&self, status: WaitStatus, stop_signal: Signal) -> u8 {
        match status {
            WaitStatus::Exited(_, code) if self.stop_codes.contains(&code) => 0,
            WaitStatus::Exited(_, code) => u8::try_from(code).unwrap_or(1),
            WaitStatus::Signaled(_, signal, _) if signal == stop_signal => 0,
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

/// Returns the signals that a supervising launcher waits for.
fn supervised_signals() -> SigSet {
    SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT, Signal::SIGCHLD])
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

/// Returns the host of a node. All commands of a run see the same entries of the machine's `/tmp`.
fn host_of(values: &Placeholders<'_>) -> Host {
    let (site, description) = (values.site, values.description);
    let templates = description.templates().into_iter();
    let mut texts: Vec<String> = templates.map(|(_, text)| values.fill(&text)).collect();
    texts.extend_from_slice(values.flags);
    texts.extend(std::env::vars_os().map(|(_, value)| value.display().to_string()));
    let paths = [site.run_dir.clone()]
        .into_iter()
        .chain(std::env::current_exe());
    for path in paths.chain(description.programs.values().cloned()) {
        let forms = path.canonicalize().into_iter().chain([path]);
        texts.extend(forms.map(|path| path.display().to_string()));
    }
    let others = site.nodes().filter(|node| *node != values.node);
    Host {
        name: values.node.to_string(),
        visible: texts
            .iter()
            .flat_map(|text| host::mentioned_in(text))
            .collect(),
        other_disks: others.map(|node| site.home(node).join("data")).collect(),
    }
}

/// Durably removes the contents of the data directory `data`, so that the next start prepares it.
pub(super) fn erase(data: &Path) -> io::Result<()> {
    fs::create_dir_all(data)?;
    clear(data)?;
    File::open(data)?.sync_all()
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

/// Follows `instructions`, which are a serialized [`Launch`] or the path of a file with one.
/// Returns only after an error or after supervising the node.
pub(crate) fn launch(instructions: &str) -> ExitCode {
    let json = match instructions.chars().next() {
        Some('{') => Ok(instructions.to_owned()),
        _ => fs::read_to_string(instructions),
    };
    let started = json
        .and_then(|json| Ok(serde_json::from_str::<Launch>(&json)?))
        .and_then(Launch::start);
    started.unwrap_or_else(|error| {
        println!("ordeal launch: {error}");
        ExitCode::FAILURE
    })
}

#[cfg(test)]
mod tests {
    use super::super::description::{Description, Site};
    use super::super::library;
    use super::*;
    use crate::fuzz::fuzz;
    use ordeal_nemesis::Node;
    use std::net::Ipv4Addr;
    use std::os::unix::process::ExitStatusExt;

    /// Returns the instructions for the last node of the smallest cluster with at least two.
    fn last_node(description: &Description, flags: &[String]) -> Launch {
        let options = description.resolve_options(&BTreeMap::new()).unwrap();
        let count = u8::try_from(description.min_nodes(&options).max(2)).unwrap();
        let addresses = Vec::from_iter((1..=count).map(|id| Ipv4Addr::new(10, 77, 0, id)));
        let directories = ["/run", "/run/target"].map(Path::new);
        let site = Site::new(description, directories, &addresses, count.into());
        let values = Placeholders::new(description, &options, &site, Node(count.into()));
        Launch::of_node(&Placeholders { flags, ..values }, &Start::default())
    }

    #[test]
    fn node_with_its_own_host_does_not_inherit_tmpdir() {
        let base = "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['kv']";
        for (keys, expected) in [
            ("", None),
            ("own_host = true", Some(None)),
            ("own_host = true\nenv = { TMPDIR = '/a' }", Some(Some("/a"))),
        ] {
            let text = format!("{base}\nclient.command = ['c']\n{keys}");
            let launch = last_node(&Description::parse(&text).unwrap(), &[]);
            let command = launch.command(&["kv".to_owned()]);
            let change = command.get_envs().find(|(name, _)| *name == "TMPDIR");
            assert_eq!(change.map(|it| it.1?.to_str()), expected, "{keys}");
        }
    }

    #[test]
    fn placeholders_expand_for_the_node() {
        let text = "name = 'kv'\nworkloads = ['set']\nport = 80\ncommand = ['kv', \
                    '--me={node}', '{flags}', '--peers={peers}', '--mode={mode}']\n\
                    env = { HOME = '{home}' }\n[config]\n'{data}/kv.conf' = '{{{count}}}'\n\
                    [lists]\npeers = { each = 'n{id}={ip}', join = ' ' }\n\
                    [options.mode]\nvalues = ['safe', 'fast']\n[client]\ncommand = ['c']\n";
        let description = Description::parse(text).unwrap();
        let launch = last_node(&description, &["-v".to_owned()]);
        let peers = "--peers=n1=10.77.0.1 n2=10.77.0.2";
        let args = ["kv", "--me=10.77.0.2:80", "-v", peers, "--mode=safe"];
        assert_eq!(
            launch.programs,
            [("kv".to_owned(), args.map(str::to_owned).to_vec())]
        );
        assert_eq!(launch.env["HOME"], "/run/nodes/n2");
        assert_eq!(
            launch.config[Path::new("/run/nodes/n2/data/kv.conf")],
            "{2}"
        );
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
            host: None,
            user: None,
            container: None,
            kind: Kind::Server,
            pid: 0,
            inside: None,
            prepare: vec![["sh", "-c", &script].map(str::to_owned).to_vec()],
            config: [(data.join("conf"), "text".to_owned())].into(),
            programs: Vec::new(),
            stop_signal: StopSignal::Term,
            stop_codes: Vec::new(),
        };
        let prepared = || {
            let marker = launch.begin_preparation().unwrap();
            marker
                .into_iter()
                .for_each(|it| launch.prepare(it).unwrap());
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
            let launch = last_node(&description, &[]);
            let json = launch.to_json();
            assert_eq!(serde_json::from_str::<Launch>(&json).unwrap(), launch);
            true
        });
    }
}
