//! The scenario interpreter, which turns observations into actions.

mod progress;

use std::{collections::BTreeMap, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};

use self::progress::{StepProgress, StepRun, heal_progress, injection_progress, unbound_progress};
use super::{
    condition::Condition,
    duration::millis,
    observation::{FaultState, Observation},
    script::Script,
    step::{Heal, Step, Workload},
    template::{Bindings, Unbound},
};
use crate::{
    fault::{ClusterModel, FaultKind, FaultSpec},
    node::Node,
    text::spaced,
    topology::Topology,
    trigger::Trigger,
};

/// How long a `hold` step waits for operations in flight. The harness's operation timeout is much
/// shorter.
const HOLD_TIMEOUT_MS: u64 = 70_000;

/// The default time allowed for an admin command to take effect.
const COMMAND_DURATION: Duration = Duration::from_secs(5);

/// An action that the caller of [`Interpreter::observe`] must perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Inject a fault, and report its state under `id` in later observations.
    Inject {
        /// The id of the fault.
        id: u32,
        /// The fault to inject.
        fault: crate::compat::Fault,
        /// The time after which the fault heals automatically, if any.
        lasts: Option<Duration>,
    },
    /// Heal the faults with these ids.
    Heal(Vec<u32>),
    /// Stop clients from starting new operations.
    Hold,
    /// Let clients start operations again.
    Resume,
}

/// A request to inject any fault. It has the fields of the released [`Action::Inject`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "documented in `Action`")]
pub struct FaultRequest {
    pub id: u32,
    pub fault: FaultSpec,
    pub lasts: Option<Duration>,
}

/// The way in which a script ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// All steps were executed.
    Done,
    /// The step with this number (from 1) could not be completed, and the rest were not run.
    Missed(usize),
}

/// A change in the status of a scenario step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepEvent {
    /// The time of the event, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// The step number, counted from 1.
    pub step: usize,
    /// The step's new status.
    pub what: StepStatus,
    /// A human-readable form of the step.
    pub text: String,
    /// A description of the observed state or outcome.
    pub message: String,
}

/// The status of a scenario step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepStatus {
    /// The step has started.
    Begun,
    /// The step completed, or its condition held.
    Met,
    /// The step timed out or could not be performed, which ends the scenario.
    Missed,
    /// The step's expectation did not hold. The scenario continues.
    Failed,
}

/// The result of processing one observation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Turn {
    /// The actions to perform, in order.
    pub acts: Vec<Action>,
    /// The events to record.
    pub told: Vec<StepEvent>,
    /// How the script ended, or `None` if it is still running.
    pub end: Option<End>,
}

/// The execution state of a script.
#[derive(Debug)]
pub struct Interpreter<'a> {
    script: &'a Script,
    model: ClusterModel,
    /// The fault that the current turn injects.
    request: Option<FaultRequest>,
    rng: ChaCha8Rng,
    bound: BTreeMap<String, Vec<Node>>,
    /// The ids of the faults that were named with `as`.
    faults: BTreeMap<String, u32>,
    injected: u32,
    /// The zero-based index of the current step.
    step_index: usize,
    /// The state of the current step, once it has started.
    run: Option<StepRun>,
}

impl<'a> Interpreter<'a> {
    /// Creates an interpreter for `script`, which must have been validated for a cluster of `nodes`
    /// nodes. `seed` determines the random choices of nodes.
    pub fn new(script: &'a Script, nodes: u16, seed: u64) -> Self {
        Self::with_model(script, ClusterModel::new(Topology::uniform(nodes)), seed)
    }

    /// Creates an interpreter for a cluster with roles or declared faults.
    #[doc(hidden)]
    pub fn with_model(script: &'a Script, model: ClusterModel, seed: u64) -> Self {
        Self {
            script,
            model,
            request: None,
            rng: ChaCha8Rng::seed_from_u64(seed),
            bound: BTreeMap::new(),
            faults: BTreeMap::new(),
            injected: 0,
            step_index: 0,
            run: None,
        }
    }

    /// Advances the script like [`Interpreter::observe`], but returns the fault to inject
    /// separately.
    #[doc(hidden)]
    pub fn observe_any(
        &mut self,
        observed: &Observation,
        time_ns: u64,
    ) -> (Turn, Option<FaultRequest>) {
        (self.take_turn(observed, time_ns), self.request.take())
    }

    fn take_turn(&mut self, observed: &Observation, time_ns: u64) -> Turn {
        let mut turn = Turn::default();
        let script = self.script;
        while let Some(step) = script.steps.get(self.step_index) {
            let mut run = self.run.take().unwrap_or_else(|| {
                self.emit(&mut turn, time_ns, StepStatus::Begun, String::new());
                StepRun {
                    baseline: observed.clone(),
                    ..StepRun::default()
                }
            });
            let progress = self.advance(step, &mut run, observed, &mut turn.acts);
            let (status, message) =
                match progress.unwrap_or_else(|why| unbound_progress(why, &run, observed)) {
                    StepProgress::Pending => {
                        self.run = Some(run);
                        return turn;
                    }
                    StepProgress::Met(message) => (StepStatus::Met, message),
                    StepProgress::Failed(message) => (StepStatus::Failed, message),
                    StepProgress::Missed(message) => (StepStatus::Missed, message),
                };
            self.emit(&mut turn, time_ns, status, message);
            if turn.end.is_some() {
                return turn;
            }
            self.step_index += 1;
            // The effect of an action is visible only in the next observation.
            let has_acted = run.acted || !turn.acts.is_empty();
            if has_acted && self.step_index < script.steps.len() {
                return turn;
            }
        }
        turn.end = Some(End::Done);
        turn
    }

    /// Ends the script early. The current step, if there is one, is reported as missed with the
    /// message `why`.
    pub fn give_up(&self, time_ns: u64, why: &str) -> Turn {
        let mut turn = Turn::default();
        if self.step_index < self.script.steps.len() {
            self.emit(&mut turn, time_ns, StepStatus::Missed, why.to_owned());
        } else {
            turn.end = Some(End::Done);
        }
        turn
    }

    /// Adds an event for the current step to `turn`. A missed step also ends the script.
    fn emit(&self, turn: &mut Turn, time_ns: u64, what: StepStatus, message: String) {
        let step = self.step_index + 1;
        turn.told.push(StepEvent {
            time_ns,
            step,
            what,
            text: self.script.steps[self.step_index].to_string(),
            message,
        });
        if what == StepStatus::Missed {
            turn.end = Some(End::Missed(step));
        }
    }

    /// Advances `step` as far as `observed` allows. Fails if a `$name` in it currently matches no
    /// node.
    fn advance(
        &mut self,
        step: &Step,
        run: &mut StepRun,
        observed: &Observation,
        acts: &mut Vec<Action>,
    ) -> Result<StepProgress, Unbound> {
        Ok(match step {
            Step::Let { name, nodes } => {
                let nodes = nodes.nodes(&mut self.bindings(observed))?;
                let message = format!("${name} is {}", spaced(&nodes));
                self.bound.insert(name.clone(), nodes);
                StepProgress::Met(message)
            }
            Step::Inject { .. } if run.acted => injection_progress(run, observed, run.is_command),
            Step::Inject { fault, name, lasts } => {
                let text = fault.fill(&mut self.bindings(observed))?;
                self.inject(&text, name.as_deref(), *lasts, run)
            }
            Step::Admin(_) if run.acted => injection_progress(run, observed, true),
            Step::Admin(command) => {
                let text = command.fill(&mut self.bindings(observed))?;
                self.inject(&text, None, None, run)
            }
            Step::Heal(_) if run.acted => heal_progress(run, observed),
            Step::Heal(heal) => {
                run.acted = true;
                run.faults = self.faults_to_heal(heal, observed);
                acts.push(Action::Heal(run.faults.clone()));
                StepProgress::Pending
            }
            Step::Workload(Workload::Resume) => {
                acts.push(Action::Resume);
                StepProgress::Met(String::new())
            }
            Step::Workload(Workload::Hold) => hold(run, observed, acts),
            Step::Wait { until, within } => {
                self.find_nodes(until, run, observed)?;
                run.wait(&self.model.topology, until, millis(*within), observed)
            }
            Step::Expect {
                that,
                within,
                lasts,
            } => {
                self.find_nodes(that, run, observed)?;
                let (within, lasts) = (within.map_or(0, millis), lasts.map_or(0, millis));
                run.expect(&self.model.topology, that, within, lasts, observed)
                    .unless_unhealed(observed)
            }
        })
    }

    fn inject(
        &mut self,
        text: &str,
        name: Option<&str>,
        lasts: Option<Duration>,
        run: &mut StepRun,
    ) -> StepProgress {
        let fault = match self.model.parse(text) {
            Ok(fault) => fault,
            Err(error) => return StepProgress::Missed(error),
        };
        // An admin command leaves nothing active, so it need not last until the scenario ends.
        let lasts = lasts.or((fault.class() == FaultKind::Admin).then_some(COMMAND_DURATION));
        self.injected += 1;
        let id = self.injected;
        if let Some(name) = name {
            self.faults.insert(name.to_owned(), id);
        }
        run.acted = true;
        run.faults = vec![id];
        run.is_command = fault.class() == FaultKind::Upgrade;
        // The following steps may be what fires a trigger, so they do not wait for it.
        let progress = match &fault.trigger {
            Some(Trigger::Event(..)) => StepProgress::Met(format!("fault {id} is armed")),
            _ => StepProgress::Pending,
        };
        self.request = Some(FaultRequest { id, fault, lasts });
        progress
    }

    /// Returns the ids of the faults that `heal` applies to. `all` excludes faults that have
    /// finished.
    fn faults_to_heal(&self, heal: &Heal, observed: &Observation) -> Vec<u32> {
        match heal {
            Heal::Named(name) => self.faults.get(name).copied().into_iter().collect(),
            Heal::All => {
                let is_over =
                    |id: &u32| matches!(observed.faults.get(id), Some(FaultState::Over { .. }));
                (1..=self.injected).filter(|id| !is_over(id)).collect()
            }
        }
    }

    fn bindings<'b>(&'b mut self, observed: &'b Observation) -> Bindings<'b> {
        Bindings {
            topology: &self.model.topology,
            leaders: &observed.leaders,
            bound: &self.bound,
            rng: &mut self.rng,
            except: Vec::new(),
        }
    }

    /// Resolves the condition's nodes, unless they were already resolved for this step.
    fn find_nodes(
        &mut self,
        condition: &Condition,
        run: &mut StepRun,
        observed: &Observation,
    ) -> Result<(), Unbound> {
        if let Some(template) = condition.nodes()
            && run.nodes.is_empty()
        {
            run.nodes = template.nodes(&mut self.bindings(observed))?;
        }
        Ok(())
    }
}

/// Pauses the workload and waits until no operation is in flight.
fn hold(run: &mut StepRun, observed: &Observation, acts: &mut Vec<Action>) -> StepProgress {
    if !run.acted {
        run.acted = true;
        acts.push(Action::Hold);
        return StepProgress::Pending;
    }
    match observed.under_way {
        0 => StepProgress::Met("no operations in flight".to_owned()),
        count if run.waited(observed) > HOLD_TIMEOUT_MS => {
            StepProgress::Missed(format!("{count} operations are still in flight"))
        }
        _ => StepProgress::Pending,
    }
}

#[cfg(test)]
mod tests {
    use super::super::observation::NodeObservation;
    use super::progress::LEADER_TIMEOUT_MS;
    use super::*;

    /// Returns an observation at `now_ms` of a healthy three-node cluster with n1 as the leader.
    fn observed(now_ms: u64) -> Observation {
        led_by(Some(1), now_ms)
    }

    fn led_by(leader: Option<u16>, now_ms: u64) -> Observation {
        let node = |_| NodeObservation {
            runs: true,
            answers: true,
            term: 1,
            applied: Some(now_ms),
            installed: Some(0),
            ok: now_ms,
        };
        Observation {
            now_ms,
            leaders: Vec::from_iter(leader.map(Node)),
            nodes: (0..3).map(node).collect(),
            ..Observation::default()
        }
    }

    /// Runs `script` against the observations and returns one line per event and action.
    fn transcript(script: &Script, observations: Vec<Observation>) -> Vec<String> {
        let mut play = Interpreter::new(script, 3, 1);
        let mut lines = Vec::new();
        for observed in observations {
            let turn = play.observe(&observed, 0);
            let now_ms = observed.now_ms;
            for event in turn.told.iter().filter(|it| it.what != StepStatus::Begun) {
                let (step, what, text) = (event.step, &event.what, &event.text);
                lines.push(format!(
                    "{now_ms} {step} {what:?} {text}: {}",
                    event.message
                ));
            }
            lines.extend(turn.acts.iter().map(|act| format!("{now_ms} {act:?}")));
            if let Some(end) = turn.end {
                lines.push(format!("{now_ms} {end:?}"));
                break;
            }
        }
        lines
    }

    fn with(mut observed: Observation, id: u32, state: FaultState) -> Observation {
        observed.faults.insert(id, state);
        observed
    }

    fn over(proven: bool, healed: bool) -> FaultState {
        FaultState::Over {
            proven,
            healed,
            words: "fault outcome".to_owned(),
        }
    }

    #[test]
    fn injects_at_current_leader_and_heals_by_name() {
        let script = Script::of(
            "let $old = $leader; inject kill $old as crash;
             wait leader is not $old within 2s; heal crash",
        );
        let moved = |now_ms| led_by(Some(2), now_ms);
        let lines = transcript(
            &script,
            vec![
                observed(0),
                with(observed(10), 1, FaultState::Begun),
                with(observed(20), 1, FaultState::Installed),
                with(moved(30), 1, FaultState::Installed),
                with(moved(40), 1, FaultState::Installed),
                with(moved(50), 1, over(true, true)),
            ],
        );
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn timeout_ends_scenario_but_failed_expectation_continues() {
        let steps = Script::of("expect no leader; wait no leader within 1s; wait 1s");
        let lines = transcript(&steps, vec![observed(0), observed(500), observed(1000)]);
        assert_eq!(lines.last().unwrap(), "1000 Missed(2)");
        let held = Script::of("expect leader is n1 for 1s");

        let interrupted = transcript(&held, vec![observed(0), led_by(Some(2), 700)]);
        assert!(interrupted[0].starts_with("700 1 Failed "));
        insta::assert_snapshot!([lines, interrupted].concat().join("\n"));
    }

    #[test]
    fn unconfirmed_or_unhealed_fault_ends_scenario() {
        let script = Script::of("inject kill n1; heal all");
        for (states, end) in [
            ([over(false, true), over(false, true)], "10 Missed(1)"),
            ([FaultState::Installed, over(true, false)], "30 Missed(2)"),
            ([FaultState::Installed, over(true, true)], "30 Done"),
        ] {
            let [first, second] = states;
            let observations = vec![
                observed(0),
                with(observed(10), 1, first.clone()),
                with(observed(20), 1, first),
                with(observed(30), 1, second),
            ];
            assert_eq!(transcript(&script, observations).last().unwrap(), end);
        }
    }

    #[test]
    fn failure_during_unhealed_fault_counts_as_missed() {
        let steps = Script::of("expect no leader; wait 1s");
        let healed = with(observed(0), 1, over(true, true));
        let left = with(observed(0), 1, over(false, false));
        let healed = transcript(&steps, vec![healed]);
        let unhealed = transcript(&steps, vec![left]);
        assert!(healed[0].starts_with("0 1 Failed "));
        assert_eq!(unhealed.last().unwrap(), "0 Missed(1)");
        insta::assert_snapshot!([healed, unhealed].concat().join("\n"));
    }

    #[test]
    fn step_without_a_leader_is_missed() {
        let steps = Script::of("inject kill $leader");
        let observations = vec![led_by(None, 0), led_by(None, LEADER_TIMEOUT_MS)];
        let lines = transcript(&steps, observations);
        assert_eq!(lines.last().unwrap(), "5000 Missed(1)");
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn same_seed_picks_the_same_nodes() {
        let steps = Script::of("inject kill $follower; inject pause $minority");
        let observations = || vec![observed(0), with(observed(9), 1, FaultState::Installed)];
        assert_eq!(
            transcript(&steps, observations()),
            transcript(&steps, observations())
        );
    }

    #[test]
    fn admin_step_is_met_only_if_confirmed() {
        let script = Script::of("admin transfer $follower");
        for (state, end) in [
            (FaultState::Installed, "20 Done"),
            (over(true, true), "20 Done"),
            (over(false, true), "20 Missed(1)"),
        ] {
            let begun = with(observed(10), 1, FaultState::Begun);
            let lines = transcript(
                &script,
                vec![observed(0), begun, with(observed(20), 1, state)],
            );
            assert!(lines[0].starts_with("0 Inject { id: 1, fault: Admin(Transfer"));
            assert!(lines[0].ends_with("lasts: Some(5s) }"), "{lines:?}");
            assert_eq!(lines.last().unwrap(), end);
        }
    }

    #[test]
    fn hold_waits_for_operations_in_flight() {
        let steps = Script::of("hold the workload; resume the workload");
        let busy = |now_ms| Observation {
            under_way: 3,
            ..observed(now_ms)
        };
        let lines = transcript(&steps, vec![busy(0), busy(10), observed(20), observed(30)]);
        assert_eq!(lines.last().unwrap(), "30 Done");
        insta::assert_snapshot!(lines.join("\n"));
    }
}
