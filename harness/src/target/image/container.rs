//! Moves the launcher, which is the `ordeal launch` process that starts a node, into a container.
//!
//! ```text
//!   launcher         stays in the sandbox: passes on signals, output and the exit code
//!     └─ launcher    pid 1 of new pid, mount, UTS, IPC and user namespaces
//!          └─ the image's program
//! ```
//!
//! The network namespace and the disk remain the node's, so the fault backends act on a container
//! as on any other process tree. The user namespace leaves the container's root without privileges
//! over the machine, the mounts and the network.

mod files;

pub(super) use files::{PROVIDED, upper_layer};
pub(crate) use files::{release, volume_name};

use super::cache::Image;
use super::config::{Account, Config, has_many_ids};
use super::{context, root};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{self, ForkResult, Gid, Pid, Uid};
use ordeal_nemesis::internal::fork;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The exit code of a command whose container is not running (`EX_TEMPFAIL`).
pub(crate) const NOT_RUNNING: u8 = 75;
/// The file in a node's directory that is locked while its container runs, and has its pid.
const PID_FILE: &str = "container.pid";
/// The time that a command waits for a container that is starting.
const START_TIMEOUT: Duration = Duration::from_secs(1);
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The container of one node.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Container {
    /// The image's directory in the cache.
    pub(crate) image: PathBuf,
    /// The node's directory.
    pub(crate) home: PathBuf,
    /// Whether to join the running container, instead of starting it.
    pub(crate) joins: bool,
    pub(crate) hostname: String,
    /// The lines of `/etc/hosts` that name the nodes.
    pub(crate) hosts: String,
    /// Replacements for the image's `USER`, `WORKDIR` and `ENTRYPOINT`.
    pub(crate) user: Option<String>,
    pub(crate) workdir: Option<String>,
    pub(crate) entrypoint: Option<Vec<String>>,
    /// Whether the image's `CMD` applies.
    pub(crate) inherits_command: bool,
    /// The paths that are on the node's disk, in addition to the image's volumes.
    pub(crate) volumes: Vec<String>,
    /// The initial contents of volumes, each as a directory and an untrusted path inside it.
    pub(crate) volumes_from: BTreeMap<PathBuf, (PathBuf, PathBuf)>,
    /// Files that are copied and directories that are read-only, by their path in the container.
    pub(crate) mounts: BTreeMap<PathBuf, PathBuf>,
    /// Directories that the container can write, by their path in the container.
    pub(crate) writable: BTreeMap<PathBuf, PathBuf>,
    /// Directories that are in memory, and empty at every start.
    pub(crate) tmpfs: BTreeSet<PathBuf>,
}

/// The result of [`Container::enter`] in each of its two processes.
pub(crate) enum Entered {
    /// The process inside has exited with this code.
    Outside(u8),
    Inside(Process),
}

/// The settings that an image has for its processes.
#[derive(Debug, PartialEq)]
pub(crate) struct Process {
    /// The arguments that precede the node's command.
    pub(crate) prefix: Vec<String>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) workdir: PathBuf,
    pub(crate) stop_signal: Result<Signal, String>,
}

/// A running container, identified by the pid of its first process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Running(u32);

impl Running {
    /// Returns the container of the node whose directory is `home`, if it is running.
    pub(crate) fn of(home: &Path) -> Option<Self> {
        let file = File::open(home.join(PID_FILE)).ok()?;
        // The container runs only if its launcher still holds the lock.
        file.try_lock_shared().err()?;
        io::read_to_string(file).ok()?.parse().ok().map(Running)
    }

    /// Returns the location at which this process can read the container's `path`.
    pub(crate) fn path(self, path: &Path) -> io::Result<PathBuf> {
        root::resolve(Path::new(&format!("/proc/{}/root", self.0)), path)
    }
}

impl Container {
    /// Forks, and returns in both processes. The caller must have one thread. `signals`, which
    /// include SIGCHLD, are blocked in both, and the outer one passes them on.
    pub(crate) fn enter(&self, signals: SigSet) -> io::Result<Entered> {
        signals.thread_block()?;
        let config = Image::config(&self.image)?;
        if self.joins {
            self.join(&config, signals)
        } else {
            self.start(&config, signals)
        }
    }

    /// Creates the container, with the child as its first process.
    fn start(&self, config: &Config, signals: SigSet) -> io::Result<Entered> {
        let mut pid_file = File::create(self.home.join(PID_FILE))?;
        pid_file.lock()?;
        let root = files::create_root(self)?;
        let account = self.account(config)?;
        let has_many_ids = has_many_ids();
        let owner = has_many_ids.then_some((account.uid, account.gid));

        // The container cannot get the capability to bind low ports. Docker sets this too.
        let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");

        // Programs reopen and truncate `/dev/stdout`, so it must be a pipe and not the log.
        let (mut output, writer) = io::pipe()?;
        // Only the outer process can write the id maps of the inner one's user namespace. The two
        // synchronize that step by sending one byte each way.
        let (mut outer, mut inner) = UnixStream::pair()?;

        let own_pid_namespace = File::open("/proc/self/ns/pid")?;
        unshare(CloneFlags::CLONE_NEWPID)?;
        let ForkResult::Parent { child } = fork()? else {
            drop((pid_file, own_pid_namespace, output, outer));
            std::os::unix::fs::fchown(&writer, owner.map(|(uid, _)| uid), None)?;
            unistd::dup2_stdout(&writer)?;
            unistd::dup2_stderr(&writer)?;

            unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS | CloneFlags::CLONE_NEWIPC)?;
            unistd::sethostname(&self.hostname).map_err(context("cannot set the host name"))?;
            files::enter_root(self, &root, config, owner)?;

            // Create the working directory now, because the user may lack the permission.
            let process = self.process(config, &account);
            fs::create_dir_all(&process.workdir).map_err(context("cannot create `workdir`"))?;

            unshare(CloneFlags::CLONE_NEWUSER)
                .map_err(context("cannot create a user namespace"))?;
            // Signal the parent to write the id maps, and wait until it has.
            inner.write_all(&[0])?;
            inner.read_exact(&mut [0])?;
            become_user(&account, has_many_ids)?;
            return Ok(Entered::Inside(process));
        };

        // Only the outer process gets here.
        drop((writer, inner));
        // A process cannot start threads while its children would be in another pid namespace.
        setns(own_pid_namespace, CloneFlags::CLONE_NEWPID)?;
        // This process's stdout is the node's log. A thread copies the container's output to it.
        let mut log = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let relay = std::thread::spawn(move || {
            // If the log cannot be written, the program must not block or get SIGPIPE.
            io::copy(&mut output, &mut log).or_else(|_| io::copy(&mut output, &mut io::sink()))
        });

        // The read fails if the child has exited early. It has then printed the reason itself, and
        // its exit code is returned below.
        let has_user_namespace = outer.read_exact(&mut [0]).is_ok();
        if has_user_namespace {
            map_user_and_group(child, &account, has_many_ids)?;
            pid_file.write_all(child.to_string().as_bytes())?;
            outer.write_all(&[0])?;
        }

        let code = wait(child, signals)?;
        // The lock is held until all output has been copied to the log.
        let _ = relay.join();
        drop(pid_file);
        Ok(Entered::Outside(code))
    }

    /// Moves the child into the namespaces of the running container.
    fn join(&self, config: &Config, signals: SigSet) -> io::Result<Entered> {
        let deadline = Instant::now() + START_TIMEOUT;
        let open = |Running(pid)| {
            let names = ["pid", "net", "uts", "ipc", "mnt", "user"].into_iter();
            let files = names.map(|name| File::open(format!("/proc/{pid}/ns/{name}")).ok());
            files.collect::<Option<Vec<File>>>()
        };
        let namespaces = loop {
            match Running::of(&self.home).and_then(open) {
                Some(namespaces) => break namespaces,
                None if Instant::now() < deadline => std::thread::sleep(Duration::from_millis(5)),
                None => {
                    println!("ordeal launch: the container is not running");
                    return Ok(Entered::Outside(NOT_RUNNING));
                }
            }
        };
        let account = self.account(config)?;
        let has_many_ids = has_many_ids();

        // Joining a pid namespace affects only children, so it precedes the fork.
        setns(&namespaces[0], CloneFlags::empty())?;
        match fork() {
            // `fork` fails with ENOMEM if the container's first process has exited meanwhile.
            Err(error) if error.kind() == io::ErrorKind::OutOfMemory => {
                Ok(Entered::Outside(NOT_RUNNING))
            }
            Err(error) => Err(error),
            Ok(ForkResult::Parent { child }) => wait(child, signals).map(Entered::Outside),
            Ok(ForkResult::Child) => {
                for namespace in &namespaces[1..] {
                    setns(namespace, CloneFlags::empty())?;
                }
                become_user(&account, has_many_ids)?;
                Ok(Entered::Inside(self.process(config, &account)))
            }
        }
    }

    /// Looks up the container's user in its own `/etc/passwd`.
    fn account(&self, config: &Config) -> io::Result<Account> {
        let user = self.user.as_deref().or(config.user.as_deref());
        Account::find(&files::root(&self.home), user.unwrap_or_default())
    }

    /// Combines the image's settings with this container's replacements for them.
    fn process(&self, config: &Config, account: &Account) -> Process {
        let entrypoint = self.entrypoint.as_ref().or(config.entrypoint.as_ref());
        // As in Docker, another entrypoint discards the image's command.
        let inherits = self.inherits_command && self.entrypoint.is_none();
        let command = if inherits { config.cmd.as_ref() } else { None };

        let defaults = [
            ("PATH", DEFAULT_PATH),
            ("HOME", &account.home),
            ("HOSTNAME", &self.hostname),
        ];
        let declared = config.env.iter().flatten();
        let env = defaults
            .into_iter()
            .chain(declared.filter_map(|entry| entry.split_once('=')));

        let workdir = self.workdir.as_deref().or(config.working_dir.as_deref());
        Process {
            prefix: entrypoint
                .into_iter()
                .chain(command)
                .flatten()
                .cloned()
                .collect(),
            env: env
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            workdir: Path::new("/").join(workdir.unwrap_or_default()),
            stop_signal: config.stop_signal(),
        }
    }
}

/// Writes the id maps of the user namespace of `child`. Without root, only this process's own ids
/// are available, so they appear as those of `account`.
fn map_user_and_group(child: Pid, account: &Account, has_many_ids: bool) -> io::Result<()> {
    let single = |id: u32, own: u32| (!has_many_ids).then(|| format!("{id} {own} 1"));
    map_ids(
        child,
        "uid_map",
        single(account.uid, unistd::geteuid().into()),
    )?;
    map_ids(
        child,
        "gid_map",
        single(account.gid, unistd::getegid().into()),
    )
}

/// Writes the id map `file` of `child`. It consists of the line `single` if that is given, and
/// otherwise maps each of this process's ids to itself.
fn map_ids(child: Pid, file: &str, single: Option<String>) -> io::Result<()> {
    let own = fs::read_to_string(format!("/proc/self/{file}"))?;
    let identity = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        [first, _, count] => format!("{first} {first} {count}\n"),
        _ => String::new(),
    };
    let map = single.unwrap_or_else(|| own.lines().map(identity).collect());
    fs::write(format!("/proc/{child}/{file}"), map).map_err(context(format!("cannot write {file}")))
}

/// Becomes the user `account`. With a single id, the map has already done so.
fn become_user(account: &Account, has_many_ids: bool) -> io::Result<()> {
    if has_many_ids {
        let groups = Vec::from_iter(account.groups.iter().copied().map(Gid::from_raw));
        unistd::setgroups(&groups)
            .and_then(|()| unistd::setgid(Gid::from_raw(account.gid)))
            .and_then(|()| unistd::setuid(Uid::from_raw(account.uid)))
            .map_err(context(format!("cannot become user {}", account.uid)))?;
    }
    Ok(())
}

/// Passes `signals` on to `child` until it exits. Returns its exit code, as a shell would.
fn wait(child: Pid, signals: SigSet) -> io::Result<u8> {
    loop {
        let code = match waitpid(child, Some(WaitPidFlag::WNOHANG))? {
            WaitStatus::Exited(_, code) => code,
            WaitStatus::Signaled(_, signal, _) => 128 + signal as i32,
            _ => {
                let signal = signals.wait()?;
                // SIGCHLD only wakes this loop. `kill` with `None` sends nothing.
                let forwarded = (signal != Signal::SIGCHLD).then_some(signal);
                kill(child, forwarded)?;
                continue;
            }
        };
        return Ok(u8::try_from(code).unwrap_or(1));
    }
}
