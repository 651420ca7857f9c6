//! Supervises one node: its command, its current process and the thread that watches for its exit.
//!
//! ```text
//!  Absent ──start──▶ Live ──kill, stop──▶ Ended ──start──▶ Live …
//!                     └──unexpected exit──▶ Died ──start──▶ Live …
//! ```
//!
//! A node is a process tree (`process_tree.rs`), whose *root* is the process that was started. Each
//! start begins a new *incarnation*. The node is live while its root runs, or while a daemon runs
//! that the root left behind when it exited successfully (`watch.rs`). Only the watcher thread
//! reaps the root, after all other processes have exited, and under the state lock. Therefore,
//! while another thread holds the lock and sees `Live`, the pid and the process group cannot be
//! reused.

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
    NodeCommand, Prepare, ProcessError, SpawnOptions, State, UnexpectedExit,
    irregular::IrregularExit,
    log,
    memory::{MemoryLimits, ProgramLimits},
    throttle::Throttle,
};
use crate::{
    clock::NodeClock,
    network::Namespace,
    node::Node,
    process_tree::{ProcessTree, raw},
    proof::Killed,
    sync::{lock, micros},
};

/// The timeout for a signal to take effect. Delivery takes microseconds unless the process is
/// blocked in the kernel.
pub(super) const SIGNAL_DEADLINE: Duration = Duration::from_secs(5);

/// The timeout for a node's processes to stop before they are killed regardless.
const FREEZE_TIMEOUT: Duration = Duration::from_millis(250);

/// Controls the processes of one node. Sibling modules add pausing, throttling and memory limits.
pub(super) struct Supervisor {
    pub(super) node: Node,
    pub(super) command: NodeCommand,
    pub(super) namespace: Namespace,
    pub(super) on_exit: Arc<dyn Fn(UnexpectedExit) + Send + Sync>,
    pub(super) clock: Option<Arc<NodeClock>>,
    pub(super) prepare: Option<Prepare>,
    state: Mutex<ProcessState>,
    /// Notified when `state` changes.
    pub(super) changed: Condvar,
    /// The active CPU throttle. Lock it before `state`.
    pub(super) throttle: Mutex<Option<Throttle>>,
    /// The memory limit of each executable, kept across restarts until the limit is lifted. Lock it
    /// after `state`.
    pub(super) program_limits: Mutex<ProgramLimits>,
    /// The requested exits that were irregular. Lock it after `state`.
    irregular_exits: Mutex<Vec<IrregularExit>>,
}

/// The internal form of [`State`].
pub(super) enum ProcessState {
    Absent,
    Live(LiveProcess),
    /// The node exited on request, with this root pid and status.
    Ended(u32, ExitStatus),
    Died(UnexpectedExit),
}

impl ProcessState {
    pub(super) fn is_paused(&self) -> bool {
        matches!(self, Self::Live(process) if process.paused)
    }

    /// Returns true if the process incarnation identified by `tree` is still live.
    pub(super) fn is_live(&self, tree: &ProcessTree) -> bool {
        matches!(self, Self::Live(process) if process.tree.root() == tree.root())
    }
}

pub(super) struct LiveProcess {
    pub(super) tree: ProcessTree,
    pub(super) paused: bool,
    /// Whether a [`Throttle`] is periodically stopping the process.
    pub(super) slowed: bool,
    /// The active memory limits, if any.
    pub(super) limits: Option<MemoryLimits>,
    /// The last allocation failure logged under limits that have since been lifted. The process
    /// may still be printing its crash report at that time.
    pub(super) earlier_refusal: Option<String>,
    /// The exit that was requested, if any. A matching exit is not reported as unexpected.
    pub(super) exit_request: Option<ExitRequest>,
    /// The time at which it was paused or asked to exit, unless it was resumed since.
    pub(super) interrupted_at: Option<Instant>,
    /// The byte offset in the log at which the output of this incarnation starts.
    pub(super) log_from: u64,
    /// The byte offset in the log at which it was asked to stop, if it was.
    pub(super) log_at_stop: Option<u64>,
    /// Whether processes other than the root were seen after the root's exit, or during a kill. If
    /// the root exited successfully, they show that the node ran as a daemon. The watcher thread
    /// needs this flag, because they may be gone before it can see them itself.
    pub(super) had_others: bool,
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
        on_exit: Arc<dyn Fn(UnexpectedExit) + Send + Sync>,
        options: &SpawnOptions,
    ) -> Self {
        Self {
            node,
            command,
            namespace,
            on_exit,
            clock: options.clocks.as_ref().and_then(|clocks| clocks.of(node)),
            prepare: options.prepare.clone(),
            state: Mutex::new(ProcessState::Absent),
            changed: Condvar::new(),
            throttle: Mutex::default(),
            program_limits: Mutex::default(),
            irregular_exits: Mutex::default(),
        }
    }

    pub(super) fn irregular_exits(&self) -> MutexGuard<'_, Vec<IrregularExit>> {
        let exits = self.irregular_exits.lock();
        exits.unwrap_or_else(PoisonError::into_inner)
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
            ProcessState::Died(exit) => State::Died(exit.clone()),
        }
    }

    pub(super) fn pids(&self) -> Result<Vec<u32>, ProcessError> {
        let tree = self.live_process("list", &mut self.lock())?.tree.clone();
        let scan = self.scan(&tree)?;
        Ok(scan
            .processes()
            .map(|(pid, _)| pid.unsigned_abs())
            .collect())
    }

    pub(super) fn start(self: &Arc<Self>) -> Result<u32, ProcessError> {
        let mut state = self.lock();
        if let ProcessState::Live(process) = &*state {
            let is = format!("is already running (pid {})", process.tree.number());
            return Err(self.wrong_state("start", is));
        }

        let (tree, log_from) = self.spawn()?;
        let supervisor = Arc::clone(self);
        let watched = tree.clone();
        thread::Builder::new()
            .name(format!("watch {}", self.node))
            .spawn(move || supervisor.watch(&watched))
            .map_err(|source| {
                // Without a watcher thread, the process would never be reaped.
                reap(tree.root());
                self.call("thread creation", source)
            })?;

        let pid = tree.number();
        *state = ProcessState::Live(LiveProcess {
            tree,
            paused: false,
            slowed: false,
            limits: None,
            earlier_refusal: None,
            exit_request: None,
            interrupted_at: None,
            log_at_stop: None,
            log_from,
            had_others: false,
        });
        Ok(pid)
    }

    /// Starts the command. Returns its processes, and the log offset at which its output starts.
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

        let log_error = |source| failed(format!("log {}", path.display()), source);
        let (log, log_from) = log::open(path).map_err(log_error)?;
        let stdout = log.try_clone().map_err(log_error)?;

        let mut command = Command::new(program);
        command
            .args(args)
            .envs(env.iter().map(|(key, value)| (key, value)))
            .current_dir(cwd);
        command.stdin(Stdio::null()).stdout(stdout).stderr(log);
        // With its own process group, the node can be signaled atomically, including children that
        // are being forked.
        command.process_group(0);
        self.namespace.contain(&mut command);
        self.namespace.share_boot(&mut command);

        if let Some(prepare) = &self.prepare {
            prepare(self.node, &mut command)
                .map_err(|source| failed("command setup".to_owned(), source))?;
        }
        if let Some(clock) = &self.clock {
            clock
                .trace(&mut command)
                .map_err(|source| failed("clock setup".to_owned(), source))?;
        }

        // The executable or the working directory can cause the error, so name both.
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
            process.interrupted_at.get_or_insert_with(Instant::now);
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
            None => Err(self.wrong_state("kill", "exited unexpectedly at the same time")),
        }
    }

    /// Sends SIGKILL to all processes in `tree`. Multiple processes are stopped first, so that none
    /// can react to the exit of another by reporting it or restarting it.
    pub(super) fn kill_all(&self, tree: &ProcessTree) -> Result<(), ProcessError> {
        let mut scan = tree.scan().unwrap_or_default();
        if scan.process_count() > 1 {
            // Processes that do not stop in time are killed anyway.
            let frozen = self.freeze(tree, FREEZE_TIMEOUT);
            scan = frozen.or_else(|_| tree.scan()).unwrap_or_default();
        }
        if let ProcessState::Live(process) = &mut *self.lock() {
            process.had_others |= scan.processes().any(|(pid, _)| pid != raw(tree.root()));
        }
        let killed = tree.signal(&scan, Signal::KILL);
        killed.map_err(|source| self.call("pidfd_send_signal", source))
    }

    /// Waits until all processes in `tree` have exited. Returns the exit status, or `None` if the
    /// node did not exit in the requested way.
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
            _ if timeout.timed_out() => Err(self.timeout_error("exit", tree, deadline)),
            ProcessState::Ended(_, status) => Ok(Some(*status)),
            _ => Ok(None),
        }
    }

    /// Returns the live process, or an error that says why the operation `verb` is impossible. The
    /// lock held in `state` prevents the pid from being reused.
    pub(super) fn live_process<'a>(
        &self,
        verb: &'static str,
        state: &'a mut MutexGuard<'_, ProcessState>,
    ) -> Result<&'a mut LiveProcess, ProcessError> {
        let is = match &mut **state {
            ProcessState::Live(process) => {
                let tree = &process.tree;
                // If the root has exited, record whether it left a daemon behind, before the
                // caller's operation can end that daemon.
                if !process.had_others && tree.await_root_exit(Some(Duration::ZERO)) {
                    process.had_others = tree.scan().is_ok_and(|scan| !scan.is_empty());
                }
                return Ok(process);
            }
            ProcessState::Absent => "was never started".to_owned(),
            ProcessState::Ended(pid, _) => format!("is not running (pid {pid} was stopped)"),
            ProcessState::Died(exit) => format!("exited unexpectedly ({})", exit.status),
        };
        Err(self.wrong_state(verb, is))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, ProcessState> {
        // Every state change is a single assignment, so a panic cannot leave the state
        // inconsistent.
        lock(&self.state)
    }

    /// Returns the error "cannot `verb` the node: it `is`", where `is` describes the node's state.
    pub(super) fn wrong_state(&self, verb: &'static str, is: impl Into<String>) -> ProcessError {
        ProcessError::State {
            verb,
            node: self.node,
            is: is.into(),
        }
    }

    pub(super) fn timeout_error(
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

    /// Returns the error for a failure of the system call `call`.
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

/// Kills and reaps a child process that has no watcher thread.
fn reap(pid: Pid) {
    let _ = kill_process_group(pid, Signal::KILL);
    let _ = waitid(WaitId::Pid(pid), WaitIdOptions::EXITED);
}
