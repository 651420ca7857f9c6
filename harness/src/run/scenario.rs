//! Executes a scenario: injects the faults that its script names, and observes the cluster for its
//! conditions.
//!
//! [`Interpreter`] makes all decisions. This module supplies the threads, the clock and the
//! workers' gate.

use super::injection_context::InjectionContext;
use crate::clock::millis;
use crate::evidence::FaultLine;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::Observer as _;
use ordeal_nemesis::injector::Stop;
use ordeal_nemesis::internal::{
    FaultDriver, FaultEffect, FaultPlan, FaultReport, FaultRequest, ScheduledFault, Trigger,
};
use ordeal_nemesis::process::State;
use ordeal_nemesis::scenario::{
    Action, FaultState, Interpreter, NodeObservation, Observation, Script, StepStatus,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::thread::{Scope, ScopedJoinHandle};
use std::time::{Duration, Instant};

/// The interval at which the script is advanced.
const STEP_INTERVAL: Duration = Duration::from_millis(10);

/// The longest wait for a fault to start watching for its event. It may have fired already.
const ARMING_MAX: Duration = Duration::from_millis(200);

/// The notation and the current state of each fault, by id.
pub(super) struct FaultStates(Mutex<BTreeMap<u32, (String, FaultState)>>);

impl FaultStates {
    /// Registers the faults of `schedule`. A scenario's faults are added as they are injected.
    pub(super) fn of(schedule: &FaultPlan) -> Self {
        let states = FaultStates(Mutex::default());
        schedule
            .faults
            .iter()
            .for_each(|planned| states.add(planned));
        states
    }

    fn add(&self, planned: &ScheduledFault) {
        let entry = (planned.fault.to_string(), FaultState::Begun);
        self.0.lock().insert(planned.id, entry);
    }

    pub(super) fn set(&self, id: u32, state: FaultState) {
        if let Some(entry) = self.0.lock().get_mut(&id) {
            entry.1 = state;
        }
    }

    /// Returns the notation of fault `id`, or an empty string if it is unknown.
    pub(super) fn notation(&self, id: u32) -> String {
        let notation = self.0.lock().get(&id).map(|(notation, _)| notation.clone());
        notation.unwrap_or_default()
    }

    fn finish(&self, record: &FaultReport) {
        let proven = record.effect.is_installed();
        let words = match &record.effect {
            FaultEffect::Installed(proof) => proof.to_string(),
            other => other.to_string(),
        };
        let state = FaultState::Over {
            proven,
            healed: record.healed,
            words,
        };
        self.set(record.planned.id, state);
    }
}

/// The environment in which a scenario runs.
pub(super) struct ScenarioRunner<'a> {
    pub(super) context: &'a InjectionContext,
    pub(super) fault_states: &'a FaultStates,
    pub(super) injector: &'a FaultDriver<'a>,
    /// The time at which the scenario started.
    pub(super) start: Instant,
}

/// A fault that runs on its own thread until `heal` is requested.
struct RunningFault<'scope> {
    planned: ScheduledFault,
    heal: Stop,
    thread: ScopedJoinHandle<'scope, FaultReport>,
}

impl ScenarioRunner<'_> {
    /// Runs `script` until it finishes or a stop is requested, then heals all faults and resumes
    /// the workers. Calls `ended` once there are no more steps.
    pub(super) fn play(&self, script: &Script, ended: impl FnOnce()) -> Vec<FaultReport> {
        let injector = self.injector;
        let mut play = Interpreter::with_model(script, injector.model.clone(), injector.seed);
        let mut records: Vec<FaultReport> = std::thread::scope(|scope| {
            let mut running = Vec::new();
            // A step must not use statuses that were polled before the previous step ended.
            let mut changed = None;
            loop {
                let is_fresh =
                    changed.is_none_or(|moment| self.context.cluster.is_from_after(moment));
                if !is_fresh && !injector.stop.is_requested() {
                    injector.stop.wait_for(STEP_INTERVAL);
                    continue;
                }
                let now_ns = (injector.clock)();
                let (turn, request) = if injector.stop.is_requested() {
                    (
                        play.give_up(now_ns, "the run ended before the step completed"),
                        None,
                    )
                } else {
                    play.observe_any(&self.observe(), now_ns)
                };
                let has_advanced = turn
                    .told
                    .iter()
                    .any(|event| event.what != StepStatus::Begun);
                if has_advanced || !turn.acts.is_empty() || request.is_some() {
                    changed = Some(Instant::now());
                    self.context.cluster.wake.notify_waiters();
                }
                for event in turn.told {
                    self.context.live.announce_step(&event);
                    self.context.lines.record(FaultLine::Step(event));
                }
                for act in turn.acts {
                    self.execute(act, &running);
                }
                running.extend(request.map(|request| self.inject(request, scope)));
                if turn.end.is_some() {
                    break;
                }
                injector.stop.wait_for(STEP_INTERVAL);
            }
            running.iter().for_each(|fault| fault.heal.request());
            self.context.gate.open();
            ended();
            running.into_iter().map(end).collect()
        });
        injector.retry_failed_heals(&mut records);
        records
    }

    fn execute(&self, act: Action, running: &[RunningFault<'_>]) {
        match act {
            Action::Hold => self.context.gate.close(),
            Action::Resume => self.context.gate.open(),
            Action::Heal(ids) => running
                .iter()
                .filter(|fault| ids.contains(&fault.planned.id))
                .for_each(|fault| fault.heal.request()),
            Action::Inject { .. } => unreachable!("`observe_any` returns faults separately"),
        }
    }

    fn inject<'scope, 'env>(
        &'env self,
        request: FaultRequest,
        scope: &'scope Scope<'scope, 'env>,
    ) -> RunningFault<'scope> {
        let at_ms = millis(self.start.elapsed());
        // A fault without a duration lasts at most until the end of the main phase.
        let left_ms = self.context.plan.time.as_millis().saturating_sub(at_ms);
        let planned = ScheduledFault {
            id: request.id,
            at_ms,
            for_ms: request.lasts.map_or(left_ms.max(1), millis),
            fault: request.fault,
        };
        self.fault_states.add(&planned);
        let heal = Stop::new();
        let (thread_fault, until) = (planned.clone(), heal.clone());
        let thread = scope.spawn(move || {
            let record = self.injector.inject(&thread_fault, &until);
            self.fault_states.finish(&record);
            record
        });
        // The next step may be what fires the trigger.
        let is_event = matches!(planned.fault.trigger, Some(Trigger::Event(..)));
        let (traps, since) = (&self.context.cluster.traps, Instant::now());
        while is_event && !traps.is_armed(planned.id) && since.elapsed() < ARMING_MAX {
            std::thread::sleep(Duration::from_millis(1));
        }
        RunningFault {
            planned,
            heal,
            thread,
        }
    }

    fn observe(&self) -> Observation {
        let processes = self.injector.backends.processes.as_deref();
        let node = |node: Node| {
            let view = self.context.cluster.view(node);
            let state = processes.map(|processes| processes.state(node));
            NodeObservation {
                runs: matches!(state, Some(State::Running { .. } | State::Paused { .. })),
                answers: view.is_some(),
                term: view.as_ref().map_or(0, |view| view.term),
                applied: view.as_ref().and_then(|view| view.applied),
                installed: view.as_ref().and_then(|view| view.installed),
                ok: self.context.counters.ok_at(node),
            }
        };
        let fault_states = self.fault_states.0.lock();
        Observation {
            now_ms: millis(self.start.elapsed()),
            leaders: self.context.cluster.leaders(),
            nodes: Node::first(self.context.plan.nodes).map(node).collect(),
            under_way: self.context.counters.in_flight(),
            faults: fault_states
                .iter()
                .map(|(id, (_, state))| (*id, state.clone()))
                .collect(),
        }
    }
}

/// Waits for the fault's thread and returns its record, with the planned duration replaced by the
/// actual one.
fn end(fault: RunningFault<'_>) -> FaultReport {
    // The injector catches panics of the fault backends, so this fallback is a last resort.
    let mut record = fault.thread.join().unwrap_or_else(|_| FaultReport {
        planned: fault.planned,
        nodes: Vec::new(),
        window_ns: None,
        effect: FaultEffect::Indeterminate("the fault's thread panicked".to_owned()),
        healed: false,
        met_by: Vec::new(),
    });
    if let Some((from, to)) = record.window_ns {
        record.planned.for_ms = (to.saturating_sub(from) / 1_000_000).max(1);
    }
    record
}
