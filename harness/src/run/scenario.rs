//! Runs a scenario: pulls the levers that its script names, and looks whether its conditions hold.
//!
//! Everything that is decided is decided in [`Play`]; here are the threads, the clock and the
//! workers' gate.

use super::injection::InjectionContext;
use crate::clock::millis;
use crate::evidence::FaultLine;
use ordeal_nemesis::injector::{FaultRecord, Injector, Stop};
use ordeal_nemesis::lever::Observer as _;
use ordeal_nemesis::process::State;
use ordeal_nemesis::scenario::{
    Act, FaultState, NodeObservation, Observation, Play, Script, StepStatus,
};
use ordeal_nemesis::{Effect, Node, PlannedFault, Schedule};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::thread::{Scope, ScopedJoinHandle};
use std::time::{Duration, Instant};

/// How often the script is asked what to do next.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// What became of each fault so far, and what each is in words.
pub(super) struct FaultStates(Mutex<BTreeMap<u32, (String, FaultState)>>);

impl FaultStates {
    /// Knows the words of these faults; those of a scenario come as they are injected.
    pub(super) fn of(schedule: &Schedule) -> Self {
        let states = FaultStates(Mutex::default());
        schedule
            .faults
            .iter()
            .for_each(|planned| states.add(planned));
        states
    }

    fn add(&self, planned: &PlannedFault) {
        let entry = (planned.fault.to_string(), FaultState::Begun);
        self.0.lock().insert(planned.id, entry);
    }

    pub(super) fn set(&self, id: u32, state: FaultState) {
        if let Some(entry) = self.0.lock().get_mut(&id) {
            entry.1 = state;
        }
    }

    /// What it is.
    pub(super) fn words(&self, id: u32) -> String {
        let words = self.0.lock().get(&id).map(|(words, _)| words.clone());
        words.unwrap_or_default()
    }

    fn over(&self, record: &FaultRecord) {
        let proven = record.effect.is_installed();
        let words = match &record.effect {
            Effect::Installed(proof) => proof.to_string(),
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

/// What a scenario is played with.
pub(super) struct ScenarioRunner<'a> {
    pub(super) context: &'a InjectionContext,
    pub(super) fault_states: &'a FaultStates,
    pub(super) injector: &'a Injector<'a>,
    /// When it began.
    pub(super) start: Instant,
}

/// A fault on its thread, and how it is told to heal.
struct RunningFault<'scope> {
    planned: PlannedFault,
    heal: Stop,
    thread: ScopedJoinHandle<'scope, FaultRecord>,
}

impl ScenarioRunner<'_> {
    /// Plays the script to its end, or until a stop is requested; then heals everything and lets
    /// the workers go on. `ended` is called when there are no more steps.
    pub(super) fn play(&self, script: &Script, ended: impl FnOnce()) -> Vec<FaultRecord> {
        let injector = self.injector;
        let mut play = Play::new(script, injector.nodes, injector.seed);
        let mut records: Vec<FaultRecord> = std::thread::scope(|scope| {
            let mut running = Vec::new();
            // What was seen before the last step ended says nothing of the next.
            let mut changed = None;
            loop {
                let is_fresh =
                    changed.is_none_or(|moment| self.context.cluster.is_from_after(moment));
                if !is_fresh && !injector.stop.is_requested() {
                    injector.stop.wait_for(LOOK_EVERY);
                    continue;
                }
                let now_ns = (injector.clock)();
                let turn = if injector.stop.is_requested() {
                    play.give_up(now_ns, "the run ended before it was done")
                } else {
                    play.look(&self.see(), now_ns)
                };
                let moves = turn
                    .told
                    .iter()
                    .any(|event| event.what != StepStatus::Begun);
                if moves || !turn.acts.is_empty() {
                    changed = Some(Instant::now());
                }
                for event in turn.told {
                    self.context.live.announce_step(&event);
                    self.context.lines.record(FaultLine::Step(event));
                }
                for act in turn.acts {
                    self.carry_out(act, scope, &mut running);
                }
                if turn.end.is_some() {
                    break;
                }
                injector.stop.wait_for(LOOK_EVERY);
            }
            running.iter().for_each(|fault| fault.heal.request());
            self.context.gate.open();
            ended();
            running.into_iter().map(end).collect()
        });
        injector.heal_left(&mut records);
        records
    }

    fn carry_out<'scope, 'env>(
        &'env self,
        act: Act,
        scope: &'scope Scope<'scope, 'env>,
        running: &mut Vec<RunningFault<'scope>>,
    ) {
        match act {
            Act::Hold => self.context.gate.close(),
            Act::Resume => self.context.gate.open(),
            Act::Heal(ids) => running
                .iter()
                .filter(|fault| ids.contains(&fault.planned.id))
                .for_each(|fault| fault.heal.request()),
            Act::Inject { id, fault, lasts } => {
                let at_ms = millis(self.start.elapsed());
                // What nothing heals lasts until the time is up.
                let left_ms = self.context.plan.time.as_millis().saturating_sub(at_ms);
                let for_ms = lasts.map_or(left_ms.max(1), millis);
                let planned = PlannedFault {
                    id,
                    at_ms,
                    for_ms,
                    fault,
                };
                self.fault_states.add(&planned);
                let heal = Stop::new();
                let (mine, until) = (planned.clone(), heal.clone());
                let thread = scope.spawn(move || {
                    let record = self.injector.inject(&mine, &until);
                    self.fault_states.over(&record);
                    record
                });
                running.push(RunningFault {
                    planned,
                    heal,
                    thread,
                });
            }
        }
    }

    fn see(&self) -> Observation {
        let processes = self.injector.levers.processes.as_deref();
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
            nodes: Node::first(self.injector.nodes).map(node).collect(),
            under_way: self.context.counters.under_way(),
            faults: fault_states
                .iter()
                .map(|(id, (_, state))| (*id, state.clone()))
                .collect(),
        }
    }
}

/// What became of it, with the time that it really lasted as its plan.
fn end(fault: RunningFault<'_>) -> FaultRecord {
    // A lever that panics is caught where it is pulled.
    let mut record = fault.thread.join().unwrap_or_else(|_| FaultRecord {
        planned: fault.planned,
        nodes: Vec::new(),
        window_ns: None,
        effect: Effect::Indeterminate("its thread panicked".to_owned()),
        healed: false,
        met_by: Vec::new(),
    });
    if let Some((from, to)) = record.window_ns {
        record.planned.for_ms = (to.saturating_sub(from) / 1_000_000).max(1);
    }
    record
}
