//! Executes a scenario: injects the faults that its script names, and observes the cluster for its
//! conditions.
//!
//! [`Interpreter`] makes all decisions. This module supplies the threads, the clock and the
//! workers' gate.

use super::fault_states::FaultStates;
use super::injection_context::InjectionContext;
use crate::evidence::FaultLine;
use crate::target::NodeReport;
use crate::time::clock::millis;
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::Observer as _;
use ordeal_nemesis::injector::Stop;
use ordeal_nemesis::internal::{
    FaultDriver, FaultEffect, FaultReport, FaultRequest, ScheduledFault, Trigger,
};
use ordeal_nemesis::process::State;
use ordeal_nemesis::scenario::{
    Action, Interpreter, NodeObservation, Observation, Script, StepStatus,
};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::{Duration, Instant};

/// The interval at which the script is advanced.
const STEP_INTERVAL: Duration = Duration::from_millis(10);

/// The longest wait for a fault to start watching for its event. It may have fired already.
const ARMING_MAX: Duration = Duration::from_millis(200);

/// The environment in which a scenario runs.
pub(super) struct ScenarioRunner<'a> {
    pub(super) context: &'a InjectionContext,
    pub(super) fault_states: &'a FaultStates,
    pub(super) injector: &'a FaultDriver<'a>,
    /// The time at which the scenario started.
    pub(super) start: Instant,
}

/// A fault that runs on its own thread until `heal` is requested.
pub(super) struct RunningFault<'scope> {
    planned: ScheduledFault,
    heal: Stop,
    thread: ScopedJoinHandle<'scope, FaultReport>,
}

impl RunningFault<'_> {
    pub(super) fn id(&self) -> u32 {
        self.planned.id
    }

    pub(super) fn heal(&self) {
        self.heal.request();
    }

    pub(super) fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }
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
            running.iter().for_each(RunningFault::heal);
            self.context.control.gate.open();
            ended();
            running.into_iter().map(end).collect()
        });
        injector.retry_failed_heals(&mut records);
        records
    }

    pub(super) fn execute(&self, act: Action, running: &[RunningFault<'_>]) {
        match act {
            Action::Hold => self.context.control.gate.close(),
            Action::Resume => self.context.control.gate.open(),
            Action::Heal(ids) => running
                .iter()
                .filter(|fault| ids.contains(&fault.planned.id))
                .for_each(RunningFault::heal),
            Action::Inject { .. } => unreachable!("`observe_any` returns faults separately"),
        }
    }

    pub(super) fn inject<'scope, 'env>(
        &'env self,
        request: FaultRequest,
        scope: &'scope Scope<'scope, 'env>,
    ) -> RunningFault<'scope> {
        let at_ms = millis(self.start.elapsed());
        // A fault without a duration lasts at most until the end of the main phase.
        let left_ms = self
            .context
            .plan
            .phases
            .time
            .as_millis()
            .saturating_sub(at_ms);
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

    /// Returns the state of `node`, which reported `view` and has answered `ok` operations.
    pub(super) fn node_observation(
        &self,
        node: Node,
        view: Option<&NodeReport>,
        ok: u64,
    ) -> NodeObservation {
        let processes = self.injector.backends.processes.as_deref();
        let state = processes.map(|processes| processes.state(node));
        NodeObservation {
            runs: state.is_none_or(|it| matches!(it, State::Running { .. } | State::Paused { .. })),
            answers: view.is_some(),
            term: view.map_or(0, |view| view.term),
            applied: view.and_then(|view| view.applied),
            installed: view.and_then(|view| view.installed),
            ok,
        }
    }

    fn observe(&self) -> Observation {
        let context = self.context;
        let node = |node: Node| {
            let view = context.cluster.view(node);
            self.node_observation(node, view.as_ref(), context.counters.ok_at(node))
        };
        Observation {
            now_ms: millis(self.start.elapsed()),
            leaders: context.cluster.leaders(),
            nodes: Node::first(context.plan.cluster.nodes).map(node).collect(),
            under_way: context.counters.in_flight(),
            faults: self.fault_states.all(),
        }
    }
}

/// Waits for the fault's thread and returns its record, with the planned duration replaced by the
/// actual one.
pub(super) fn end(fault: RunningFault<'_>) -> FaultReport {
    // The injector catches panics of the fault backends, so this fallback is a last resort.
    let mut record = fault.thread.join().unwrap_or_else(|_| FaultReport {
        planned: fault.planned,
        nodes: Vec::new(),
        window_ns: None,
        effect: FaultEffect::Indeterminate("the fault's thread panicked".to_owned()),
        healed: false,
        met_by: Vec::new(),
        began_ns: None,
        clock_usage: Default::default(),
    });
    if let Some((from, to)) = record.window_ns {
        record.planned.for_ms = (to.saturating_sub(from) / 1_000_000).max(1);
    }
    record
}
