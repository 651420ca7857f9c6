//! `ordeal launch`: how a described node starts, inside its own namespaces and on its own disk.
//!
//! ```text
//!   no data? ─▶ prepare … ─▶ missing files ─▶ the program takes our place
//!                                          └▶ or several: we stay, pass signals on, and all end
//!                                             together
//! ```

use super::description::{Description, StopSignal};
use super::presence::search_path;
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

/// Says that the node's data was prepared to the end; beside the data, where no fault takes it.
const PREPARED: &str = "prepared";

/// How one node starts: everything filled in.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Launch {
    data: PathBuf,
    home: PathBuf,
    env: BTreeMap<String, String>,
    prepare: Vec<Vec<String>>,
    config: BTreeMap<PathBuf, String>,
    /// With their names; the node itself first.
    programs: Vec<(String, Vec<String>)>,
    stop_signal: StopSignal,
    stop_codes: Vec<i32>,
}

impl Launch {
    /// That of a node of this system; its files are in `dir`.
    pub(super) fn of(
        description: &Description,
        options: &BTreeMap<String, String>,
        node: &NodeSpec<'_>,
        dir: &Path,
    ) -> Self {
        let home = node.data_dir.parent().unwrap_or(node.data_dir);
        let value = |name: &str| description.value_of(options, node, dir, name);
        let fill = |text: &str| template::fill(text, value);
        let all = |words: &Vec<String>| words.iter().map(|word| fill(word)).collect::<Vec<_>>();
        let words = description.command.iter();
        let words = words.flat_map(|word| match word.as_str() {
            "{flags}" => node.flags.to_vec(),
            word => vec![fill(word)],
        });
        let mut first: Vec<String> = words.collect();
        // Flags are for the node itself; where its command does not say where, they come last.
        if !description.command.iter().any(|word| word == "{flags}") {
            first.extend_from_slice(node.flags);
        }
        let besides = description.beside.iter();
        let besides = besides.map(|(name, beside)| (name.clone(), all(&beside.command)));
        let own = [(description.name.clone(), first)];
        Launch {
            data: node.data_dir.to_owned(),
            home: home.to_owned(),
            env: description
                .env
                .iter()
                .map(|(name, text)| (name.clone(), fill(text)))
                .collect(),
            prepare: description.prepare.iter().map(all).collect(),
            config: description
                .config
                .iter()
                .map(|(path, text)| (PathBuf::from(fill(path)), fill(text)))
                .collect(),
            programs: own.into_iter().chain(besides).collect(),
            stop_signal: description.stop_signal,
            stop_codes: description.stop_codes.clone(),
        }
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("it is made of texts and numbers")
    }

    fn command(&self, words: &[String]) -> Command {
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .env("PATH", search_path())
            .envs(&self.env)
            .current_dir(&self.home);
        command
    }

    /// Runs the commands that make a node's data, unless it has some. What was only begun when the
    /// node was killed is begun anew.
    fn prepare(&self) -> io::Result<()> {
        fs::create_dir_all(&self.data)?;
        if self.prepare.is_empty() {
            return Ok(());
        }
        let mark = self.home.join(PREPARED);
        let has_data = fs::read_dir(&self.data)?.next().is_some();
        if has_data && mark.exists() {
            return Ok(());
        }
        match fs::remove_file(&mark) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => clear(&self.data)?,
        }
        for words in &self.prepare {
            let status = self
                .command(words)
                .status()
                .map_err(|error| named(words, &error))?;
            if !status.success() {
                return Err(io::Error::other(format!(
                    "{} ended with {status}",
                    words.join(" ")
                )));
            }
        }
        File::create(mark)?.sync_all()
    }

    /// Writes the files that are missing: whole or not at all, and to stay.
    fn configure(&self) -> io::Result<()> {
        for (path, text) in &self.config {
            let path = self.home.join(path);
            if path.exists() {
                continue;
            }
            let folder = path.parent().unwrap_or(&self.home);
            fs::create_dir_all(folder)?;
            let mut name = path.clone().into_os_string();
            name.push(".new");
            let mut file = File::create(&name)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&name, &path)?;
            File::open(folder)?.sync_all()?;
        }
        Ok(())
    }

    fn start(&self) -> io::Result<ExitCode> {
        self.prepare()?;
        self.configure()?;
        let is_plain = self.stop_signal == StopSignal::Term && self.stop_codes.is_empty();
        if let ([(_, words)], true) = (self.programs.as_slice(), is_plain) {
            return Err(named(words, &self.command(words).exec()));
        }
        self.supervise()
    }

    /// Runs all programs until one ends, or until told to stop: then all do.
    fn supervise(&self) -> io::Result<ExitCode> {
        // Blocked before anybody is started, so that none is missed.
        let mut signals = SigSet::empty();
        for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGCHLD] {
            signals.add(signal);
        }
        signals.thread_block()?;
        let mut running: Vec<(Pid, &str)> = Vec::new();
        for (name, words) in &self.programs {
            let child = spawn_free(self.command(words), signals);
            let child = child.map_err(|error| named(words, &error))?;
            let pid = i32::try_from(child.id()).expect("a pid");
            running.push((Pid::from_raw(pid), name));
        }
        let first = running[0].0;
        let (mut code, mut is_told) = (None, false);
        loop {
            let signal = signals.wait()?;
            if signal != Signal::SIGCHLD && !is_told {
                is_told = true;
                signal_all(&running, self.stop_signal.into());
            }
            while let Some((pid, status)) = next_ended()? {
                let Some(place) = running.iter().position(|(running, _)| *running == pid) else {
                    continue;
                };
                let (_, name) = running.remove(place);
                if !is_told {
                    println!("ordeal launch: {name} ended by itself: {status:?}");
                    is_told = true;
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

    /// What a program's end is for whoever started us.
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

/// Starts a program that hears these signals, which we have blocked. It inherits what the thread
/// that starts it has blocked, so that is one of its own.
fn spawn_free(mut command: Command, signals: SigSet) -> io::Result<Child> {
    let start = move || {
        signals.thread_unblock()?;
        command.spawn()
    };
    let started = std::thread::spawn(start).join();
    started.expect("starting a program does not panic")
}

/// One that has ended, if there is one that nobody has asked about.
fn next_ended() -> io::Result<Option<(Pid, WaitStatus)>> {
    match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
        Ok(status) => Ok(status.pid().map(|pid| (pid, status))),
        Err(nix::Error::ECHILD) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn signal_all(running: &[(Pid, &str)], signal: Signal) {
    for (pid, _) in running {
        // One that has ended meanwhile is asked about next.
        let _ = kill(*pid, signal);
    }
}

/// Empties a folder that may be where a disk is mounted.
fn clear(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn named(words: &[String], error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot run {}: {error}", words[0]))
}

/// Starts the node that this describes, in our place.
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
    fn every_place_is_filled_for_the_node() {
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
        let options = description.chosen(&BTreeMap::new()).unwrap();
        let launch = Launch::of(&description, &options, &node, Path::new("/run/target"));
        let peers = "--peers=n1=10.77.0.1 n2=10.77.0.2";
        let words = ["kv", "--me=10.77.0.2:80", "-v", peers, "--mode=safe"];
        assert_eq!(
            launch.programs,
            [("kv".to_owned(), words.map(str::to_owned).to_vec())]
        );
        assert_eq!(launch.env["HOME"], "/run/n2");
        assert_eq!(launch.config[Path::new("/run/n2/data/kv.conf")], "{2}");
        assert_eq!(
            serde_json::from_str::<Launch>(&launch.to_json()).unwrap(),
            launch
        );
    }

    #[test]
    fn data_is_prepared_once_and_anew_where_that_was_cut_short_or_is_gone() {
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
        assert_eq!(prepared(), 2, "a disk was wiped");
        fs::remove_file(home.path().join(PREPARED)).unwrap();
        assert_eq!(prepared(), 3, "it was killed before it was done");
    }
    #[test]
    fn a_program_hears_the_signals_that_its_launcher_waits_for() {
        let mut signals = SigSet::empty();
        signals.add(Signal::SIGTERM);
        signals.thread_block().unwrap();
        let mut command = Command::new("sleep");
        command.arg("60");
        let mut sleeper = spawn_free(command, signals).unwrap();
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
            description.named_files();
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
            let options = description.chosen(&BTreeMap::new()).unwrap();
            let launch = Launch::of(&description, &options, &node, Path::new("/run/target"));
            let json = launch.to_json();
            assert_eq!(serde_json::from_str::<Launch>(&json).unwrap(), launch);
            true
        });
    }
}
