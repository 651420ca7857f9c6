//! The supervisor of one node: its command, its process now, and the thread that watches that.
//!
//! ```text
//!  Absent ──start──▶ Live ──kill, stop──▶ Ended ──start──▶ Live …
//!                     └──by itself──▶ Died ──start──▶ Live …
//! ```
//!
//! A node is all its processes (`process_tree.rs`): alive as long as the root, or as a daemon that
//! the root leaves when it ends in order (`watch.rs`), and ended when nobody of them is left. Only
//! the watching thread reaps the root, as the last of them, and under the lock. So while somebody
//! else holds the lock and sees `Live`, the pid and its group belong to that process and to nobody
//! else.

use std::{
    io,
    os::unix::process::CommandExt,
    process::{Command, ExitStatus, Stdio},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

use super::{
    Death, NodeCommand, Prepare, ProcessError, SpawnOptions, State, log,
    memory::{MemoryLimits, ProgramLimits},
    throttle::Throttle,
};
use crate::{
    clock::NodeClock,
    network::Namespace,
    node::Node,
    process_tree::ProcessTree,
    proof::Killed,
    sync::{lock, micros},
};

/// How long the kernel is given to carry a signal out. It takes microseconds; only a process stuck
/// in the kernel takes longer.
pub(super) const SIGNAL_DEADLINE: Duration = Duration::from_secs(5);

/// How long a node's processes are given to stand still before they are killed all the same.
const FREEZE_WITHIN: Duration = Duration::from_millis(250);

pub(super) struct Supervisor {
    pub(super) node: Node,
    pub(super) command: NodeCommand,
    pub(super) namespace: Namespace,
    pub(super) on_death: Arc<dyn Fn(Death) + Send + Sync>,
    pub(super) clock: Option<Arc<NodeClock>>,
    pub(super) prepare: Option<Prepare>,
    state: Mutex<ProcessState>,
    /// Notified when `state` changes.
    pub(super) changed: Condvar,
    /// Who slows it down. Taken before `state` where both are.
    pub(super) throttle: Mutex<Option<Throttle>>,
    /// For as long as its memory is limited, over several lives. Taken after `state`.
    pub(super) program_limits: Mutex<ProgramLimits>,
}

/// [`State`], with what only the supervisor has to know.
pub(super) enum ProcessState {
    Absent,
    Live(LiveProcess),
    Ended(u32, ExitStatus),
    Died(Death),
}

impl ProcessState {
    /// Whether this life of the node still lasts.
    pub(super) fn is_live(&self, tree: &ProcessTree) -> bool {
        matches!(self, Self::Live(process) if process.tree.root() == tree.root())
    }
}

pub(super) struct LiveProcess {
    pub(super) tree: ProcessTree,
    pub(super) paused: bool,
    /// Whether a [`Throttle`] stops and continues it.
    pub(super) slowed: bool,
    /// The limits to its processes' data, where they got smaller ones.
    pub(super) limits: Option<MemoryLimits>,
    /// How it was asked to end, if it was: an end of that kind is no finding.
    pub(super) exit_request: Option<ExitRequest>,
    /// Where its part of the log begins.
    pub(super) log_from: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExitRequest {
    /// SIGKILL.
    Kill,
    /// SIGTERM, and SIGKILL after a deadline.
    Terminate,
}

impl Supervisor {
    pub(super) fn new(
        node: Node,
        command: NodeCommand,
        namespace: Namespace,
        on_death: Arc<dyn Fn(Death) + Send + Sync>,
        options: &SpawnOptions,
    ) -> Self {
        Self {
            node,
            command,
            namespace,
            on_death,
            clock: options.clocks.as_ref().and_then(|clocks| clocks.of(node)),
            prepare: options.prepare.clone(),
            state: Mutex::new(ProcessState::Absent),
            changed: Condvar::new(),
            throttle: Mutex::default(),
            program_limits: Mutex::default(),
        }
    }

    pub(super) fn state(&self) -> State {
        match &*self.lock() {
            ProcessState::Absent => State::Absent,
            ProcessState::Live(process) if process.paused => State::Paused {
                pid: process.tree.number(),
            },
            ProcessState::Live(process) => State::Running {
                pid: process.tree.number(),
            },
            ProcessState::Ended(pid, _) => State::Ended { pid: *pid },
            ProcessState::Died(death) => State::Died(death.clone()),
        }
    }

    pub(super) fn start(self: &Arc<Self>) -> Result<u32, ProcessError> {
        let mut state = self.lock();
        if let ProcessState::Live(process) = &*state {
            let is = format!("runs already (pid {})", process.tree.number());
            return Err(self.wrong_state("start", is));
        }
        let (tree, log_from) = self.spawn()?;
        let (supervisor, watched) = (Arc::clone(self), tree.clone());
        thread::Builder::new()
            .name(format!("watch {}", self.node))
            .spawn(move || supervisor.watch(&watched))
            .map_err(|source| {
                // Nobody would ever reap it: it must not stay.
                reap(tree.root());
                self.call("start a thread", source)
            })?;
        let pid = tree.number();
        *state = ProcessState::Live(LiveProcess {
            tree,
            paused: false,
            slowed: false,
            limits: None,
            exit_request: None,
            log_from,
        });
        Ok(pid)
    }

    fn spawn(&self) -> Result<(ProcessTree, u64), ProcessError> {
        let NodeCommand {
            program,
            args,
            env,
            cwd,
            log: path,
        } = &self.command;
        let failed = |what: String, source| ProcessError::Start {
            node: self.node,
            what,
            source,
        };
        let open = |source| failed(format!("log {}", path.display()), source);
        let (log, log_from) = log::open(path).map_err(open)?;
        let stdout = log.try_clone().map_err(open)?;
        let mut command = Command::new(program);
        command
            .args(args)
            .envs(env.iter().map(|(key, value)| (key, value)))
            .current_dir(cwd);
        command.stdin(Stdio::null()).stdout(stdout).stderr(log);
        // A group of its own: the kernel signals all of one at once, also who is being born.
        command.process_group(0);
        self.namespace.contain(&mut command);
        if let Some(prepare) = &self.prepare {
            prepare(self.node, &mut command)
                .map_err(|source| failed("its preparation".to_owned(), source))?;
        }
        if let Some(clock) = &self.clock {
            clock
                .trace(&mut command)
                .map_err(|source| failed("its clock".to_owned(), source))?;
        }
        // What cannot be executed may be the program or the working directory; name both.
        let both = format!("{} in {}", program.display(), cwd.display());
        let child = command.spawn().map_err(|source| failed(both, source))?;
        let pid = Pid::from_child(&child);
        let tree = ProcessTree::of(pid, self.namespace.clone()).map_err(|source| {
            reap(pid);
            self.call("pidfd_open", source)
        })?;
        if let Some(clock) = &self.clock {
            let node = self.node;
            let adopted = clock.adopt(child.id(), &tree);
            adopted.map_err(|source| ProcessError::Clock { node, source })?;
        }
        Ok((tree, log_from))
    }

    pub(super) fn kill(&self) -> Result<Killed, ProcessError> {
        let sent = Instant::now();
        let tree = {
            let mut state = self.lock();
            let process = self.live_process("kill", &mut state)?;
            process.exit_request = Some(ExitRequest::Kill);
            process.tree.clone()
        };
        self.kill_all(&tree)?;
        match self.await_exit(&tree, SIGNAL_DEADLINE)? {
            Some(_) => Ok(Killed {
                node: self.node,
                pid: tree.number(),
                gone_after_us: micros(sent.elapsed()),
                successor: None,
            }),
            None => Err(self.wrong_state("kill", "died by itself at that moment")),
        }
    }

    /// SIGKILL to all of them. Where there are several they are stopped before, so that nobody acts
    /// on another's end: tells of it, or starts it again.
    pub(super) fn kill_all(&self, tree: &ProcessTree) -> Result<(), ProcessError> {
        let mut scan = tree.scan().unwrap_or_default();
        if scan.process_count() > 1 {
            // Who does not stand still in time is killed all the same.
            let stood = self.freeze(tree, FREEZE_WITHIN);
            scan = stood.or_else(|_| tree.scan()).unwrap_or_default();
        }
        let killed = tree.signal(&scan, Signal::KILL);
        killed.map_err(|source| self.call("pidfd_send_signal", source))
    }

    /// Waits until nobody is left of the node. `None`: it died in a way that nobody had asked for.
    pub(super) fn await_exit(
        &self,
        tree: &ProcessTree,
        deadline: Duration,
    ) -> Result<Option<ExitStatus>, ProcessError> {
        let (state, timeout) = self
            .changed
            .wait_timeout_while(self.lock(), deadline, |state| state.is_live(tree))
            .unwrap_or_else(PoisonError::into_inner);
        match &*state {
            _ if timeout.timed_out() => Err(self.too_late("end", tree, deadline)),
            ProcessState::Ended(_, status) => Ok(Some(*status)),
            _ => Ok(None),
        }
    }

    /// The living process, under the lock that keeps its pid from being reused.
    pub(super) fn live_process<'a>(
        &self,
        verb: &'static str,
        state: &'a mut MutexGuard<'_, ProcessState>,
    ) -> Result<&'a mut LiveProcess, ProcessError> {
        let is = match &mut **state {
            ProcessState::Live(process) => return Ok(process),
            ProcessState::Absent => "was never started".to_owned(),
            ProcessState::Ended(pid, _) => format!("does not run (pid {pid} was ended)"),
            ProcessState::Died(death) => format!("died by itself ({})", death.status),
        };
        Err(self.wrong_state(verb, is))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, ProcessState> {
        // Every change of the state is one assignment: a panic cannot leave half of one.
        lock(&self.state)
    }

    pub(super) fn wrong_state(&self, verb: &'static str, is: impl Into<String>) -> ProcessError {
        ProcessError::State {
            verb,
            node: self.node,
            is: is.into(),
        }
    }

    pub(super) fn too_late(
        &self,
        verb: &'static str,
        tree: &ProcessTree,
        deadline: Duration,
    ) -> ProcessError {
        ProcessError::Deadline {
            verb,
            node: self.node,
            pid: tree.number(),
            deadline,
        }
    }

    pub(super) fn call(&self, call: &'static str, source: impl Into<io::Error>) -> ProcessError {
        ProcessError::Call {
            node: self.node,
            call,
            source: source.into(),
        }
    }
}

impl std::fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Supervisor")
            .field("node", &self.node)
            .field("state", &self.state())
            .finish()
    }
}

/// Ends a child that nobody watches.
fn reap(pid: Pid) {
    let _ = kill_process_group(pid, Signal::KILL);
    let _ = waitid(WaitId::Pid(pid), WaitIdOptions::EXITED);
}
