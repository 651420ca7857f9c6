//! `ordeal launch`: starts one node of an external system, inside the node's namespaces.
//!
//! ```text
//!   run `prepare` if there is no data ─▶ write missing config files ─┬▶ exec the node, or
//!                                                                    └▶ supervise its processes
//! ```
//!
//! This process, the launcher, stays as a supervisor if the node has sidecars (further processes)
//! or an `after_start` command, needs custom stop handling or runs in a container. It then forwards
//! a stop signal to the main process, and stops all other processes once one has exited.
//!
//! The launcher also runs tasks: single commands in a node's environment, such as admin commands.

mod after_start;
mod children;
mod project;
mod supervisor;

use super::container::{self, FINISHED};
use super::description::{LineOrWords, Placeholders, StopSignal, main_command, prepare_commands};
use super::executable::search_path;
use super::host::{self, Host};
use super::reporting::{ASSERTIONS_DIR, Reporting};
use crate::store::SECRETS_VARIABLE;
use crate::target::EVENTS_VARIABLE;
use crate::target::image::{Container, Entered, Process, VOIDSTAR, link_voidstar};
use crate::target::parts::Start;
use after_start::{AfterStart, Attempts};
use children::supervised_signals;
use nix::sys::signal::Signal;
use ordeal_nemesis::internal::spawn_unblocked;
use project::Project;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The marker file that is not empty once the `prepare` commands have completed. It is outside the
/// data directory, so disk faults do not affect it.
const PREPARED: &str = "prepared";

/// The instructions for starting one node, with all placeholders expanded.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Launch {
    /// The data directory, which is on the node's disk.
    data: PathBuf,
    /// The node's directory, which contains `data`.
    home: PathBuf,
    /// The working directory, if it is not `home`.
    workdir: Option<PathBuf>,
    /// The project of a node with a literal command.
    project: Option<Project>,
    env: BTreeMap<String, String>,
    /// The node's own host name and temporary directories, if it has them.
    host: Option<Host>,
    user: Option<String>,
    container: Option<Container>,
    kind: Kind,
    /// The commands that initialize an empty data directory.
    prepare: Vec<Vec<String>>,
    /// Whether the node has run before as part of an existing cluster.
    #[serde(default)]
    is_returning: bool,
    /// The contents of the configuration files, by path.
    config: BTreeMap<PathBuf, String>,
    /// The name and command line of each process. The main process is first.
    programs: Vec<(String, Vec<String>)>,
    after_start: Option<AfterStart>,
    stop_signal: StopSignal,
    stop_codes: Vec<i32>,
    has_test_commands: bool,
    /// The launcher's pid outside any container, which makes the names of its report files unique.
    /// Inside a container, every start would have the same pid.
    #[serde(skip)]
    pid: u32,
    /// The settings of the image, once the launcher is in its container.
    #[serde(skip)]
    inside: Option<Process>,
}

/// The expected lifetime of the main process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
enum Kind {
    Server,
    /// The process runs until it has succeeded once, and the node is idle from then on.
    OneShot,
    /// The process is not part of the node.
    #[default]
    Task,
}

impl Launch {
    /// Returns the instructions for starting a node.
    pub(super) fn of_node(values: &Placeholders<'_>, start: &Start) -> Self {
        let role = values.site.role(values.node);
        let mut launch = Launch::of_task(values, main_command(values, start), false);
        if let Some(container) = &mut launch.container {
            container.entrypoint = role.entrypoint.as_ref().map(|args| values.fill_all(args));
            let is_replaced = role.upgrade.is_some() && start.is_upgraded
                || role.join.is_some() && start.joined.is_some();
            container.inherits_command = role.command.is_empty() && !is_replaced;
        }
        for (name, sidecar) in &role.sidecars {
            let command = values.fill_all(&sidecar.command);
            launch.programs.push((name.clone(), command));
        }

        let file = |(path, text): (&String, &String)| (values.fill(path).into(), values.fill(text));
        Launch {
            prepare: prepare_commands(values, start),
            is_returning: start.is_returning,
            config: role.config.iter().map(file).collect(),
            after_start: after_start_of(values),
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
    /// container, `joins_container` selects its running one instead of a new one.
    pub(super) fn of_task(
        values: &Placeholders<'_>,
        args: Vec<String>,
        joins_container: bool,
    ) -> Self {
        let role = values.site.role(values.node);
        let is_on_host = role.image.is_none();
        let workdir = role.workdir.as_ref().filter(|_| is_on_host);
        Launch {
            data: values.data(),
            home: values.home(),
            workdir: workdir.map(|path| values.home().join(values.fill(path))),
            project: Project::of(values),
            env: variables_of(values),
            host: (is_on_host && values.description.has_own_hosts()).then(|| host_of(values)),
            user: if is_on_host { role.user.clone() } else { None },
            container: container::of(values, joins_container),
            programs: vec![(values.description.name.clone(), args)],
            has_test_commands: values.description.test_commands,
            ..Launch::default()
        }
    }

    /// Does the harness's part before these instructions start a node.
    ///
    /// # Errors
    /// If the node cannot use its disk, or its directory cannot be written.
    pub(super) fn announce(&self) -> io::Result<()> {
        self.project.iter().try_for_each(Project::check)?;
        let mut after_start = self.after_start.iter();
        after_start.try_for_each(|command| command.announce(&self.home))
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("launch instructions serialize to JSON")
    }

    /// Returns the command that runs `args` with the node's variables and working directory.
    fn command(&self, args: &[String]) -> Command {
        let mut command = Command::new(&args[0]);
        match &self.inside {
            Some(image) => command
                .env_clear()
                .envs(&image.env)
                .current_dir(&image.workdir),
            None => command
                .env("PATH", search_path())
                .current_dir(self.workdir.as_ref().unwrap_or(&self.home)),
        };
        if let Some(workdir) = &self.workdir {
            command.env("PWD", workdir);
        }
        if self.host.is_some() {
            // With an inherited `TMPDIR`, the nodes would share it instead of using their own
            // `/tmp`.
            command.env_remove("TMPDIR");
        }
        command.args(&args[1..]).envs(&self.env);

        // The launcher inherits the file for protocol events, which only the node may write.
        match std::env::var_os(EVENTS_VARIABLE).filter(|_| self.kind != Kind::Task) {
            Some(file) => command.env(EVENTS_VARIABLE, file),
            None => command.env_remove(EVENTS_VARIABLE),
        };

        if self.inside.is_some() {
            link_voidstar(&mut command);
        }
        self.reporting()
            .connect(&mut command, self.inside.is_none());
        command
    }

    fn reporting(&self) -> Reporting {
        Reporting {
            directory: self.home.join(ASSERTIONS_DIR),
            starter: self.pid,
        }
    }

    /// Returns the marker file if the `prepare` commands must run, which they do unless the node
    /// already has data. If an earlier attempt was interrupted, clears the data directory.
    fn begin_preparation(&self) -> io::Result<Option<File>> {
        fs::create_dir_all(&self.data)?;
        let marker = self.home.join(PREPARED);
        // A missing marker means that `prepare` never ran here. A returning node may still have
        // valid data: a first node whose `first_prepare` is empty creates its data itself.
        let is_complete = || {
            marker
                .metadata()
                .map_or(self.is_returning, |file| file.len() > 0)
        };
        if self.prepare.is_empty() {
            return Ok(None);
        }

        let has_data = fs::read_dir(&self.data)?.next().is_some();
        if has_data && is_complete() {
            return Ok(None);
        }
        let marker = File::create(marker)?;
        clear(&self.data)?;
        Ok(Some(marker))
    }

    /// Runs the `prepare` commands, and records that in `marker`.
    fn prepare(&self, mut marker: File) -> io::Result<()> {
        for (index, args) in self.prepare.iter().enumerate() {
            self.run(&format!("prepare command {}", index + 1), args)?;
        }
        marker.write_all(b"yes\n")?;
        marker.sync_all()
    }

    /// Runs `args` to its end. `kind` names the command in the error if it fails.
    fn run(&self, kind: &str, args: &[String]) -> io::Result<()> {
        let child = spawn_unblocked(self.command(args));
        let status = child.map_err(|error| spawn_error(args, &error))?.wait()?;
        if status.success() {
            return Ok(());
        }

        // ordeal quotes the log line that looks most like an error as the cause of an exit. That
        // should be the command's own error, so this message omits the arguments and words such as
        // "failed".
        let message = format!("{kind} (`{}`) ended with {status}", args[0]);
        Err(io::Error::other(message))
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
            let mut temporary = path.clone().into_os_string();
            temporary.push(".new");
            let mut file = File::create(&temporary)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    /// Enters the node's environment, prepares its files, and runs its processes.
    fn start(mut self) -> io::Result<ExitCode> {
        self.pid = std::process::id();
        fs::create_dir_all(self.home.join(ASSERTIONS_DIR))?;

        let failed = |key| move |error| io::Error::other(format!("cannot apply `{key}`: {error}"));
        if let Some(host) = &self.host {
            host.enter(&self.home).map_err(failed("own_host"))?;
        }
        if let Some(project) = &self.project {
            let entered = project.enter(self.kind == Kind::Task);
            self.workdir = Some(entered.map_err(failed("commands"))?);
        }
        if let Some(user) = &self.user {
            host::become_user(user).map_err(failed("user"))?;
        }

        let marker = self.begin_preparation()?;
        self.create_workdir().map_err(failed("workdir"))?;
        let attempts = self
            .after_start
            .as_ref()
            .map(|_| Attempts::open(&self.home));
        let attempts = attempts.transpose()?;

        if let Some(container) = &self.container {
            let entered = container.enter(supervised_signals());
            match entered.map_err(failed("image"))? {
                Entered::Outside(code) => return Ok(code.into()),
                Entered::Inside(image) => self.adopt_image(image)?,
            }
        }
        if self.programs[0].1.is_empty() {
            return Err(io::Error::other(
                "the image has no ENTRYPOINT or CMD; set `command`",
            ));
        }

        // Report any command that would redirect its SDK assertions away from the run.
        let programs = self.programs.iter().map(|(_, args)| args);
        for command in programs.chain(&self.prepare).map(|args| self.command(args)) {
            self.reporting().inspect(&command, self.has_test_commands)?;
        }

        if let Some(marker) = marker {
            self.prepare(marker)?;
        }
        self.configure()?;

        let has_default_stop = self.stop_signal == StopSignal::Term && self.stop_codes.is_empty();
        // The first process of a container would ignore every signal that it does not handle.
        let needs_supervisor = !has_default_stop || self.inside.is_some() || attempts.is_some();
        match (self.programs.as_slice(), self.kind) {
            ([(_, args), ..], Kind::OneShot) => self.run_once(args),
            ([(_, args)], kind) if kind == Kind::Task || !needs_supervisor => {
                supervised_signals().thread_unblock()?;
                // `exec` replaces this process, and returns only if that fails.
                Err(spawn_error(args, &self.command(args).exec()))
            }
            _ => supervisor::supervise(&self, attempts),
        }
    }

    /// Creates the working directory if it is missing and inside the node's directory.
    fn create_workdir(&mut self) -> io::Result<()> {
        let Some(workdir) = self.workdir.as_ref().filter(|path| !path.is_dir()) else {
            return Ok(());
        };
        if !workdir.starts_with(&self.home) {
            let message = format!("{} is not a directory; create it first", workdir.display());
            return Err(io::Error::other(message));
        }
        if self.kind == Kind::Task {
            // A new entry on a wiped disk would pass for data, and `prepare` would not run.
            self.workdir = None;
            return Ok(());
        }

        fs::create_dir_all(workdir)?;
        // A node expects its working directory to survive a power loss.
        let parents = workdir.ancestors().skip(1);
        let mut parents = parents.take_while(|parent| parent.starts_with(&self.data));
        parents.try_for_each(|parent| File::open(parent)?.sync_all())
    }

    /// Applies the settings of `image`, whose container this process has entered.
    fn adopt_image(&mut self, image: Process) -> io::Result<()> {
        // Put the image's `ENTRYPOINT`, and possibly its `CMD`, before the main process's
        // arguments.
        self.programs[0].1.splice(..0, image.prefix.clone());
        self.inside = Some(image);

        // The image's own copy of this Antithesis library was moved away, so this one is mounted.
        if Path::new(VOIDSTAR).is_file() {
            let message = format!(
                "a mount provides {VOIDSTAR}, which would receive all assertions; mount the file \
                 alone"
            );
            self.reporting().report(&message)?;
        }
        Ok(())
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
}

/// Returns the environment variables that a node's processes get.
fn variables_of(values: &Placeholders<'_>) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    if let Some(secrets) = values.site.secrets() {
        variables.insert(SECRETS_VARIABLE.to_owned(), secrets.display().to_string());
    }
    if values.description.has_literal_commands() {
        // Python would cache its bytecode on the disk, where faults would damage it as data.
        variables.insert("PYTHONDONTWRITEBYTECODE".to_owned(), "1".to_owned());
    }

    let declared = values.site.role(values.node).env.iter();
    variables.extend(declared.map(|(name, text)| (name.clone(), values.fill(text))));
    variables
}

fn after_start_of(values: &Placeholders<'_>) -> Option<AfterStart> {
    let (args, text) = match values.site.role(values.node).after_start.as_ref()? {
        LineOrWords::Line(line) => (values.shell_command(line), line.clone()),
        LineOrWords::Words(words) => (values.fill_all(words), words.join(" ")),
    };
    let timeout = values.description.command_timeout();
    Some(AfterStart {
        args,
        text,
        timeout,
    })
}

/// Returns the host name and the private directories of a node.
///
/// The node's own `/tmp` hides the machine's, except for the entries that the run mentions. All
/// templates of the description are searched for those, so that every command sees the same ones.
fn host_of(values: &Placeholders<'_>) -> Host {
    let site = values.site;
    let description = values.description;
    let templates = description.templates().into_iter();
    let mut texts: Vec<String> = templates
        .map(|template| values.fill(&template.text))
        .collect();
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
        keeps_tmp: description.has_literal_commands(),
        other_disks: others.map(|node| site.home(node).join("data")).collect(),
    }
}

/// Durably removes the contents of the data directory `data`, so that the next start prepares it.
pub(super) fn erase(data: &Path) -> io::Result<()> {
    if data.is_symlink() {
        let message = "it is a symbolic link, which may lead out of the run; keep it a directory";
        return Err(io::Error::other(message));
    }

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
mod tests;
