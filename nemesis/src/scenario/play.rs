//! A script being played: what to do next, given what is seen.

mod progress;

use std::{collections::BTreeMap, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};

use self::progress::{StepProgress, StepRun, done, healed, in_force, unknown};
use super::{
    condition::Condition,
    duration::millis,
    observation::{FaultState, Observation},
    script::Script,
    step::{Heal, Step, Workload},
    template::{Bindings, Unbound},
};
use crate::{fault::Fault, node::Node, text::spaced};

/// How long an operation that is under way may take, with the harness's own deadline far below.
const HOLD_WITHIN_MS: u64 = 70_000;

/// How long an order may take to show, unless the step says otherwise.
const ORDER_LASTS: Duration = Duration::from_secs(5);

/// Something to be done with the levers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Act {
    /// Inject this, and say under this id what becomes of it.
    Inject {
        /// Its id.
        id: u32,
        /// What.
        fault: Fault,
        /// When it heals by itself.
        lasts: Option<Duration>,
    },
    /// Heal these.
    Heal(Vec<u32>),
    /// Let clients begin no more operations.
    Hold,
    /// Let them go on.
    Resume,
}

/// How a script ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// Every step was done.
    Done,
    /// This step, counted from 1, was missed: the rest was not tried.
    Missed(usize),
}

/// A line about a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepEvent {
    /// When, in nanoseconds on the harness's clock.
    pub time_ns: u64,
    /// Which, counted from 1.
    pub step: usize,
    /// What happened to it.
    pub what: StepStatus,
    /// The step in words.
    pub text: String,
    /// What was seen.
    pub message: String,
}

/// What happened to a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepStatus {
    /// It is its turn.
    Begun,
    /// It is done, or came to hold.
    Met,
    /// It did not come about in time, or could not be done: the scenario ends.
    Missed,
    /// What was expected did not hold: the scenario goes on.
    Failed,
}

/// What comes of one look.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Turn {
    /// What to do, in this order.
    pub acts: Vec<Act>,
    /// What to take down.
    pub told: Vec<StepEvent>,
    /// That it is over, and how.
    pub end: Option<End>,
}

/// A script, as far as it was played.
#[derive(Debug)]
pub struct Play<'a> {
    script: &'a Script,
    nodes: u16,
    rng: ChaCha8Rng,
    bound: BTreeMap<String, Vec<Node>>,
    /// The ids of the faults that have a name.
    faults: BTreeMap<String, u32>,
    injected: u32,
    /// The step whose turn it is, counted from 0.
    step_index: usize,
    /// What was seen when its turn came, and what it has got to.
    run: Option<StepRun>,
}

impl<'a> Play<'a> {
    /// A script that was checked for a cluster of `nodes`; what it draws comes from `seed`.
    pub fn new(script: &'a Script, nodes: u16, seed: u64) -> Self {
        Self {
            script,
            nodes,
            rng: ChaCha8Rng::seed_from_u64(seed),
            bound: BTreeMap::new(),
            faults: BTreeMap::new(),
            injected: 0,
            step_index: 0,
            run: None,
        }
    }

    /// What to do, now that this is seen at `time_ns` on the harness's clock.
    pub fn look(&mut self, observed: &Observation, time_ns: u64) -> Turn {
        let mut turn = Turn::default();
        let script = self.script;
        while let Some(step) = script.steps.get(self.step_index) {
            let mut run = self.run.take().unwrap_or_else(|| {
                self.tell(&mut turn, time_ns, StepStatus::Begun, String::new());
                StepRun {
                    baseline: observed.clone(),
                    ..StepRun::default()
                }
            });
            let progress = self.go_on(step, &mut run, observed, &mut turn.acts);
            let (status, message) =
                match progress.unwrap_or_else(|why| unknown(why, &run, observed)) {
                    StepProgress::Pending => {
                        self.run = Some(run);
                        return turn;
                    }
                    StepProgress::Met(message) => (StepStatus::Met, message),
                    StepProgress::Failed(message) => (StepStatus::Failed, message),
                    StepProgress::Missed(message) => (StepStatus::Missed, message),
                };
            self.tell(&mut turn, time_ns, status, message);
            if turn.end.is_some() {
                return turn;
            }
            self.step_index += 1;
            // What an act has changed is seen at the next look only.
            let has_acted = run.acted || !turn.acts.is_empty();
            if has_acted && self.step_index < script.steps.len() {
                return turn;
            }
        }
        turn.end = Some(End::Done);
        turn
    }

    /// Ends a script whose time is up.
    pub fn give_up(&self, time_ns: u64, why: &str) -> Turn {
        let mut turn = Turn::default();
        if self.step_index < self.script.steps.len() {
            self.tell(&mut turn, time_ns, StepStatus::Missed, why.to_owned());
        } else {
            turn.end = Some(End::Done);
        }
        turn
    }

    /// Tells what happened to the step whose turn it is; one that was missed ends the script.
    fn tell(&self, turn: &mut Turn, time_ns: u64, what: StepStatus, message: String) {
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

    /// Takes the step as far as it goes now; the error is a name in it that means nobody.
    fn go_on(
        &mut self,
        step: &Step,
        run: &mut StepRun,
        observed: &Observation,
        acts: &mut Vec<Act>,
    ) -> Result<StepProgress, Unbound> {
        Ok(match step {
            Step::Let { name, nodes } => {
                let nodes = nodes.nodes(&mut self.bindings(observed))?;
                let words = format!("${name} is {}", spaced(&nodes));
                self.bound.insert(name.clone(), nodes);
                StepProgress::Met(words)
            }
            Step::Inject { .. } if run.acted => in_force(run, observed),
            Step::Inject { fault, name, lasts } => {
                let text = fault.fill(&mut self.bindings(observed))?;
                self.inject(&text, name.as_deref(), *lasts, run, acts)
            }
            Step::Admin(_) if run.acted => done(run, observed),
            Step::Admin(order) => {
                let text = order.fill(&mut self.bindings(observed))?;
                self.inject(&text, None, None, run, acts)
            }
            Step::Heal(_) if run.acted => healed(run, observed),
            Step::Heal(what) => {
                run.acted = true;
                run.faults = self.meant(what, observed);
                acts.push(Act::Heal(run.faults.clone()));
                StepProgress::Pending
            }
            Step::Workload(Workload::Resume) => {
                acts.push(Act::Resume);
                StepProgress::Met(String::new())
            }
            Step::Workload(Workload::Hold) => hold(run, observed, acts),
            Step::Wait { until, within } => {
                self.find_nodes(until, run, observed)?;
                run.wait(until, millis(*within), observed)
            }
            Step::Expect {
                that,
                within,
                lasts,
            } => {
                self.find_nodes(that, run, observed)?;
                let (within, lasts) = (within.map_or(0, millis), lasts.map_or(0, millis));
                run.expect(that, within, lasts, observed).blaming(observed)
            }
        })
    }

    fn inject(
        &mut self,
        text: &str,
        name: Option<&str>,
        lasts: Option<Duration>,
        run: &mut StepRun,
        acts: &mut Vec<Act>,
    ) -> StepProgress {
        let fault: Fault = match text.parse() {
            Ok(fault) => fault,
            Err(error) => return StepProgress::Missed(format!("{error}")),
        };
        // There is nothing of an order to keep in force until the end.
        let lasts = lasts.or(matches!(fault, Fault::Admin(_)).then_some(ORDER_LASTS));
        self.injected += 1;
        let id = self.injected;
        if let Some(name) = name {
            self.faults.insert(name.to_owned(), id);
        }
        run.acted = true;
        run.faults = vec![id];
        acts.push(Act::Inject { id, fault, lasts });
        StepProgress::Pending
    }

    /// The faults that a heal is about: those that are over need none.
    fn meant(&self, what: &Heal, observed: &Observation) -> Vec<u32> {
        match what {
            Heal::Named(name) => self.faults.get(name).copied().into_iter().collect(),
            Heal::All => {
                let is_over =
                    |id: &u32| matches!(observed.faults.get(id), Some(FaultState::Over { .. }));
                (1..=self.injected).filter(|id| !is_over(id)).collect()
            }
        }
    }

    fn bindings(&mut self, observed: &Observation) -> Bindings<'_> {
        Bindings {
            count: self.nodes,
            leader: observed.leader(),
            bound: &self.bound,
            rng: &mut self.rng,
        }
    }

    /// Finds out, once, whom the step's condition is about.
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

/// Holds the workload, and waits until no operation is under way.
fn hold(run: &mut StepRun, observed: &Observation, acts: &mut Vec<Act>) -> StepProgress {
    if !run.acted {
        run.acted = true;
        acts.push(Act::Hold);
        return StepProgress::Pending;
    }
    match observed.under_way {
        0 => StepProgress::Met("no operation is under way".to_owned()),
        open if run.waited(observed) > HOLD_WITHIN_MS => {
            StepProgress::Missed(format!("{open} operations are still under way"))
        }
        _ => StepProgress::Pending,
    }
}

#[cfg(test)]
mod tests {
    use super::super::observation::NodeObservation;
    use super::progress::LEADER_WITHIN_MS;
    use super::*;

    /// A cluster of three that n1 leads, at that time.
    fn observed(now_ms: u64) -> Observation {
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
            leaders: vec![Node(1)],
            nodes: (0..3).map(node).collect(),
            ..Observation::default()
        }
    }

    fn script(steps: &[&str]) -> Script {
        let steps = steps.iter().map(|step| toml::from_str(step).unwrap());
        Script {
            steps: steps.collect(),
        }
    }

    /// Plays against these observations; what was told and done, one line each.
    fn conversation(script: &Script, seen: Vec<Observation>) -> Vec<String> {
        let mut play = Play::new(script, 3, 1);
        let mut lines = Vec::new();
        for observed in seen {
            let turn = play.look(&observed, 0);
            for event in turn
                .told
                .iter()
                .filter(|event| event.what != StepStatus::Begun)
            {
                let StepEvent {
                    step,
                    what,
                    text,
                    message,
                    ..
                } = event;
                lines.push(format!(
                    "{} {step} {what:?} {text}: {message}",
                    observed.now_ms
                ));
            }
            lines.extend(
                turn.acts
                    .iter()
                    .map(|act| format!("{} {act:?}", observed.now_ms)),
            );
            if let Some(end) = turn.end {
                lines.push(format!("{} {end:?}", observed.now_ms));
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
            words: "it is over".to_owned(),
        }
    }

    #[test]
    fn a_fault_is_injected_where_the_leader_is_at_that_moment_and_healed_by_name() {
        let script = script(&[
            "let = 'old'\nis = '$leader'",
            "inject = 'kill $old'\nas = 'crash'",
            "wait = 'leader is not $old'\nwithin = '2s'",
            "heal = 'crash'",
        ]);
        let moved = |now_ms| Observation {
            leaders: vec![Node(2)],
            ..observed(now_ms)
        };
        let lines = conversation(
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
        assert_eq!(
            lines,
            [
                "0 1 Met let $old be $leader: $old is n1",
                "0 Inject { id: 1, fault: Kill(Nodes({Node(1)})), lasts: None }",
                "20 2 Met inject kill $old as crash: fault 1 is in force",
                "30 3 Met wait until leader is not $old within 2s: after 0 ms: n2 leads",
                "30 Heal([1])",
                "50 4 Met heal crash: fault 1",
                "50 Done",
            ]
        );
    }

    #[test]
    fn a_deadline_that_passes_ends_the_scenario_and_a_failed_expectation_does_not() {
        let steps = script(&[
            "expect = 'no leader'",
            "wait = 'no leader'\nwithin = '1s'",
            "wait = '1s'",
        ]);
        let lines = conversation(&steps, vec![observed(0), observed(500), observed(1000)]);
        assert_eq!(
            lines,
            [
                "0 1 Failed expect no leader: n1 leads",
                "1000 2 Missed wait until no leader within 1s: not within 1000 ms: n1 leads",
                "1000 Missed(2)",
            ]
        );
        let held = script(&["expect = 'leader is n1'\nfor = '1s'"]);
        let moved = Observation {
            leaders: vec![Node(2)],
            ..observed(700)
        };
        let lines = conversation(&held, vec![observed(0), moved]);
        assert_eq!(
            lines[0],
            "700 1 Failed expect leader is n1 for 1s: held for 700 ms only: n2 leads"
        );
    }

    #[test]
    fn a_fault_that_could_not_be_done_or_undone_ends_the_scenario() {
        let script = script(&["inject = 'kill n1'", "heal = 'all'"]);
        for (states, end) in [
            ([over(false, true), over(false, true)], "10 Missed(1)"),
            ([FaultState::Installed, over(true, false)], "30 Missed(2)"),
            ([FaultState::Installed, over(true, true)], "30 Done"),
        ] {
            let [first, second] = states;
            let seen = vec![
                observed(0),
                with(observed(10), 1, first.clone()),
                with(observed(20), 1, first),
                with(observed(30), 1, second),
            ];
            assert_eq!(conversation(&script, seen).last().unwrap(), end);
        }
    }

    #[test]
    fn what_fails_while_a_fault_is_left_that_could_not_be_healed_is_not_the_targets_fault() {
        let steps = script(&["expect = 'no leader'", "wait = '1s'"]);
        let healed = with(observed(0), 1, over(true, true));
        let left = with(observed(0), 1, over(false, false));
        assert_eq!(
            conversation(&steps, vec![healed]),
            ["0 1 Failed expect no leader: n1 leads"]
        );
        assert_eq!(
            conversation(&steps, vec![left]),
            [
                "0 1 Missed expect no leader: n1 leads; but fault 1 could not be healed",
                "0 Missed(1)",
            ]
        );
    }

    #[test]
    fn nobody_to_do_it_to_is_missed_and_never_done() {
        let leaderless = |now_ms| Observation {
            leaders: Vec::new(),
            ..observed(now_ms)
        };
        let steps = script(&["inject = 'kill $leader'"]);
        let seen = vec![leaderless(0), leaderless(LEADER_WITHIN_MS)];
        let lines = conversation(&steps, seen);
        assert_eq!(
            lines,
            [
                "5000 1 Missed inject kill $leader: nobody led for 5000 ms",
                "5000 Missed(1)",
            ]
        );
    }

    #[test]
    fn the_same_seed_draws_the_same_nodes() {
        let steps = script(&["inject = 'kill $follower'", "inject = 'pause $minority'"]);
        let seen = || vec![observed(0), with(observed(9), 1, FaultState::Installed)];
        assert_eq!(conversation(&steps, seen()), conversation(&steps, seen()));
    }

    #[test]
    fn an_order_is_done_when_it_is_proven_and_missed_when_it_was_for_nothing() {
        let script = script(&["admin = 'transfer $follower'"]);
        for (state, end) in [
            (FaultState::Installed, "20 Done"),
            (over(true, true), "20 Done"),
            (over(false, true), "20 Missed(1)"),
        ] {
            let begun = with(observed(10), 1, FaultState::Begun);
            let lines = conversation(
                &script,
                vec![observed(0), begun, with(observed(20), 1, state)],
            );
            assert!(lines[0].starts_with("0 Inject { id: 1, fault: Admin(Transfer"));
            assert!(lines[0].ends_with("lasts: Some(5s) }"), "{lines:?}");
            assert_eq!(lines.last().unwrap(), end);
        }
    }

    #[test]
    fn a_held_workload_is_waited_for() {
        let steps = script(&["workload = 'hold'", "workload = 'resume'"]);
        let busy = |now_ms| Observation {
            under_way: 3,
            ..observed(now_ms)
        };
        let lines = conversation(&steps, vec![busy(0), busy(10), observed(20), observed(30)]);
        assert_eq!(
            lines,
            [
                "0 Hold",
                "20 1 Met hold the workload: no operation is under way",
                "30 2 Met resume the workload: ",
                "30 Resume",
                "30 Done",
            ]
        );
    }
}
