//! Keeps track of the active faults: logs each before it is injected, renews it until it is
//! healed, and heals those that remain at the end of the run.
//!
//! A fault in an external cluster is a lease: it expires unless it is renewed, so that it ends even
//! if ordeal is killed. The undo log lists the faults that `ordeal heal` must then heal.

use super::commands::{Commands, concurrently};
use super::undo::{NodeFault, Undo, UndoLog};
use crate::target::parts::{ExternalAction, TaskError};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::CustomStep;
use parking_lot::{Condvar, Mutex};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The number of renewals within one expiry time, so that one of them may fail.
const RENEWALS: u32 = 3;
/// The number of attempts to heal a fault.
const HEAL_ATTEMPTS: u32 = 3;
/// The shortest pause between two heals or renewals of a fault.
const PAUSE: Duration = Duration::from_millis(500);

/// A function that adds a warning to the run, for example that a fault may have expired early.
pub(crate) type Warn = Box<dyn Fn(String) + Send + Sync>;

/// One fault on one node.
pub(super) struct Lease {
    /// The fault's entry in the undo log: its name, its node and its kind.
    pub(super) undo: Undo,
    /// Locked while a command changes the fault, so that no renewal can follow the heal.
    phase: Mutex<Phase>,
    /// Wakes the renewing thread when the fault is about to be healed.
    ended: Condvar,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    /// The last successful injection or renewal started at this time.
    Renewed(Instant),
    /// The fault may be active, and is not renewed.
    Unrenewed,
    Healed,
}

/// A failed injection.
pub(super) struct NotInjected {
    pub(super) error: TaskError,
    /// The fault, if it may be active anyway.
    pub(super) remains: Option<Arc<Lease>>,
}

/// The faults of one run.
pub(crate) struct Leases {
    commands: Commands,
    log: UndoLog,
    /// The start of each fault's name.
    prefix: String,
    expiry: Duration,
    pub(super) warn: Warn,
    /// Every fault so far, or `None` once the run has ended.
    all: Mutex<Option<Vec<Arc<Lease>>>>,
}

impl Leases {
    pub(crate) fn new(
        commands: Commands,
        log: UndoLog,
        prefix: String,
        expiry: Duration,
        warn: Warn,
    ) -> Self {
        Leases {
            commands,
            log,
            prefix,
            expiry,
            warn,
            all: Mutex::new(Some(Vec::new())),
        }
    }

    /// Logs `fault` and then calls `inject`. Returns the lease and the result of `inject`.
    fn open<T>(
        &self,
        node: Node,
        fault: NodeFault,
        inject: impl FnOnce(&Undo, &mut Phase) -> T,
    ) -> Result<(Arc<Lease>, T), String> {
        let mut guard = self.all.lock();
        let all = guard.as_mut().ok_or("the run has ended")?;
        let name = format!("{}{}", self.prefix, all.len() + 1);
        let lease = Arc::new(Lease {
            undo: Undo { name, node, fault },
            phase: Mutex::new(Phase::Unrenewed),
            ended: Condvar::new(),
        });
        let logged = self.log.add(&lease.undo);
        logged.map_err(|error| format!("cannot write the undo log: {error}"))?;
        // Lock the phase before others can see the lease, so that no heal precedes the injection.
        let mut phase = lease.phase.lock();
        all.push(lease.clone());
        drop(guard);
        let result = inject(&lease.undo, &mut phase);
        drop(phase);
        Ok((lease, result))
    }

    /// Injects `fault` into `node`, and keeps renewing it. A failed command is followed by a heal,
    /// unless it reports that it changed nothing.
    pub(super) fn inject(
        self: &Arc<Self>,
        node: Node,
        fault: NodeFault,
    ) -> Result<Arc<Lease>, NotInjected> {
        let opened = self.open(node, fault, |undo, phase| {
            let started = Instant::now();
            let result = self.commands.run(undo, ExternalAction::Inject);
            match result {
                Ok(_) if self.commands.has(undo, ExternalAction::Renew) => {
                    *phase = Phase::Renewed(started);
                }
                Err(TaskError::Refused(_)) => self.mark_healed(undo, phase),
                _ => {}
            }
            result
        });
        let (lease, result) = opened.map_err(|reason| NotInjected {
            error: TaskError::Broken(reason),
            remains: None,
        })?;
        if let Err(error) = result {
            return Err(self.roll_back(lease, error));
        }
        let leases = self.clone();
        let renewed_lease = lease.clone();
        std::thread::spawn(move || leases.keep_renewing(&renewed_lease));
        Ok(lease)
    }

    /// Heals a fault whose injection failed with `error`.
    pub(super) fn roll_back(&self, lease: Arc<Lease>, error: TaskError) -> NotInjected {
        let remains = self.heal(&lease).is_err().then_some(lease);
        NotInjected { error, remains }
    }

    /// Runs the `confirm` command once.
    pub(super) fn confirm(&self, lease: &Lease) -> Result<String, TaskError> {
        self.commands.run(&lease.undo, ExternalAction::Confirm)
    }

    /// Renews `lease` until it is healed or has expired. The phase is unlocked during each wait.
    fn keep_renewing(&self, lease: &Lease) {
        let mut phase = lease.phase.lock();
        while let Phase::Renewed(at) = *phase {
            let pause = (self.expiry / RENEWALS).saturating_sub(at.elapsed());
            lease.ended.wait_for(&mut phase, pause.max(PAUSE));
            self.renew(&lease.undo, &mut phase);
        }
    }

    /// Runs the `renew` command once, unless the renewals have stopped.
    fn renew(&self, undo: &Undo, phase: &mut Phase) {
        if matches!(phase, Phase::Renewed(_)) {
            let started = Instant::now();
            let result = self.commands.run(undo, ExternalAction::Renew);
            self.check_expiry(undo, phase);
            // After a success, the renewals continue even if this one was reported as late, because
            // it may have reached the node in time.
            if result.is_ok() {
                *phase = Phase::Renewed(started);
            }
        }
    }

    /// Warns, and stops the renewals, if the last one is older than the expiry time.
    fn check_expiry(&self, undo: &Undo, phase: &mut Phase) {
        if matches!(phase, Phase::Renewed(at) if at.elapsed() >= self.expiry) {
            *phase = Phase::Unrenewed;
            (self.warn)(format!(
                "{undo} was not renewed in time and may have expired; see commands.log"
            ));
        }
    }

    /// Renews the partitions of `node` now, because its restart may have removed them.
    pub(super) fn renew_partitions(&self, node: Node) {
        for lease in self.matching(node, &|fault| matches!(fault, NodeFault::Partition(_))) {
            self.renew(&lease.undo, &mut lease.phase.lock());
        }
    }

    /// Returns the leases of `node` whose fault `is_wanted`, including those that were healed.
    fn matching(&self, node: Node, is_wanted: &dyn Fn(&NodeFault) -> bool) -> Vec<Arc<Lease>> {
        let all = self.all.lock();
        let leases = all.iter().flatten();
        let leases = leases.filter(|lease| lease.undo.node == node && is_wanted(&lease.undo.fault));
        leases.cloned().collect()
    }

    /// Heals a fault, and returns the last line of the command's output. If that fails, the fault
    /// is left to expire.
    pub(super) fn heal(&self, lease: &Lease) -> Result<String, TaskError> {
        let mut phase = lease.phase.lock();
        if *phase == Phase::Healed {
            return Ok(String::new());
        }
        self.check_expiry(&lease.undo, &mut phase);
        *phase = Phase::Unrenewed;
        lease.ended.notify_all();
        let mut result = self.commands.heal(&lease.undo);
        for _ in 1..HEAL_ATTEMPTS {
            if result.is_err() {
                std::thread::sleep(PAUSE);
                result = self.commands.heal(&lease.undo);
            }
        }
        result.inspect(|_| self.mark_healed(&lease.undo, &mut phase))
    }

    fn mark_healed(&self, undo: &Undo, phase: &mut Phase) {
        *phase = Phase::Healed;
        // If this write fails, `ordeal heal` merely heals the fault again.
        drop(self.log.remove(undo));
    }

    /// Calls `run`, which performs one step of a custom fault that has a `heal` step, and keeps the
    /// undo log up to date. `custom_step` holds the fault's name, the step and the node.
    pub(crate) fn log_custom(
        &self,
        custom_step: (&str, CustomStep, Node),
        run: &dyn Fn() -> Option<Result<String, String>>,
    ) -> Option<Result<String, String>> {
        let (name, step, node) = custom_step;
        let fault = NodeFault::Custom(name.to_owned());
        if step == CustomStep::Inject {
            let opened = self.open(node, fault, |_, _| run());
            return opened.map_or_else(|reason| Some(Err(reason)), |(_, result)| result);
        }
        let result = run();
        if step == CustomStep::Heal && matches!(result, Some(Ok(_))) {
            for lease in self.matching(node, &|other| *other == fault) {
                let mut phase = lease.phase.lock();
                if *phase != Phase::Healed {
                    self.mark_healed(&lease.undo, &mut phase);
                }
            }
        }
        result
    }

    /// Refuses further faults, and heals those that remain. Returns a message for each failure.
    pub(crate) fn close(&self) -> Vec<String> {
        let mut all = self.all.lock().take().unwrap_or_default();
        all.retain(|lease| *lease.phase.lock() != Phase::Healed);
        let failure = |lease: &Arc<Lease>| {
            let error = self.heal(lease).err()?;
            Some(format!("cannot heal {}: {error}", lease.undo))
        };
        concurrently(&all, failure).into_iter().flatten().collect()
    }
}
