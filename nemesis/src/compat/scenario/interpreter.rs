//! The scenario interpreter of the stable API. Its caller passes in observations of the cluster,
//! and gets back the actions to perform. The current engine executes the steps on its own thread.

use std::sync::{
    Mutex, PoisonError,
    mpsc::{Receiver, Sender, channel},
};

use super::{
    polled_cluster::serve,
    script::{Script, uniform},
    turn::{End, Turn},
};
use crate::{
    engine::{EngineSettings, Limits, Policy, StepEvent, StepStatus},
    step::Observation,
};

/// The execution state of a script. From its first observation until the script ends or the
/// interpreter is dropped, it has a thread, which runs only during [`Interpreter::observe`].
#[derive(Debug)]
pub struct Interpreter<'a> {
    script: &'a Script,
    settings: EngineSettings,
    engine: Option<EngineThread>,
    /// The number of steps that are done.
    completed: usize,
}

/// The channels to and from the thread of an engine.
#[derive(Debug)]
struct EngineThread {
    observations: Sender<Observation>,
    /// The mutex only keeps the interpreter `Sync`.
    turns: Mutex<Receiver<Turn>>,
}

impl EngineThread {
    fn start(script: &Script, settings: EngineSettings) -> Self {
        let steps = script.current().steps;
        let (observations, received_observations) = channel();
        let (sent_turns, turns) = channel();
        let work = move || serve(&steps, &settings, received_observations, sent_turns);
        // If the thread cannot start, its channels close, and `exchange` reports that.
        let _ = std::thread::Builder::new().spawn(work);
        Self {
            observations,
            turns: Mutex::new(turns),
        }
    }

    /// Returns the engine's response to `observed`, or `None` if it is not running.
    fn exchange(&mut self, observed: &Observation) -> Option<Turn> {
        self.observations.send(observed.clone()).ok()?;
        let turns = self.turns.get_mut().unwrap_or_else(PoisonError::into_inner);
        turns.recv().ok()
    }
}

impl<'a> Interpreter<'a> {
    /// Creates an interpreter for `script`, which must have been validated for a cluster of `nodes`
    /// nodes. `seed` determines the random choices of nodes.
    pub fn new(script: &'a Script, nodes: u16, seed: u64) -> Self {
        let settings = EngineSettings {
            model: uniform(nodes),
            policy: Policy::SCENARIO,
            // No released step depends on the target's timeouts.
            limits: Limits::default(),
            seed,
        };
        Self {
            script,
            settings,
            engine: None,
            completed: 0,
        }
    }

    /// Advances the script using `observed`, which was taken at `time_ns` on the harness's clock.
    /// Returns the actions to perform and the events to record. Once the script has ended, each
    /// call returns that end again.
    pub fn observe(&mut self, observed: &Observation, time_ns: u64) -> Turn {
        let start = || EngineThread::start(self.script, self.settings.clone());
        let Some(mut turn) = self.engine.get_or_insert_with(start).exchange(observed) else {
            return self.give_up(time_ns, "the script's thread has ended, or could not start");
        };
        for event in &mut turn.told {
            event.time_ns = time_ns;
            if matches!(event.what, StepStatus::Met | StepStatus::Failed) {
                self.completed = event.step;
            }
        }
        turn
    }

    /// Ends the script early. The current step, if there is one, is reported as missed with the
    /// message `why`.
    pub fn give_up(&self, time_ns: u64, why: &str) -> Turn {
        let mut turn = Turn {
            end: Some(End::Done),
            ..Turn::default()
        };
        if let Some(step) = self.script.steps.get(self.completed) {
            let number = self.completed + 1;
            turn.end = Some(End::Missed(number));
            turn.told.push(StepEvent {
                time_ns,
                step: number,
                what: StepStatus::Missed,
                text: step.to_string(),
                message: why.to_owned(),
            });
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        node::Node,
        step::{FaultState, NodeObservation},
    };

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
            for event in turn
                .told
                .iter()
                .filter(|event| event.what != StepStatus::Begun)
            {
                let step = event.step;
                let what = &event.what;
                let text = &event.text;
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
        let steps = Script::of("inject kill n2 for 1ms; expect no leader; wait 1s");
        let [healed, unhealed] = [true, false].map(|is_healed| {
            let later = |now_ms| with(observed(now_ms), 1, over(true, is_healed));
            transcript(&steps, vec![observed(0), later(10), later(20)])
        });
        assert!(healed.last().unwrap().starts_with("20 2 Failed "));
        assert_eq!(unhealed.last().unwrap(), "20 Missed(2)");
        insta::assert_snapshot!([healed, unhealed].concat().join("\n"));
    }

    #[test]
    fn step_without_a_leader_is_missed() {
        let steps = Script::of("inject kill $leader");
        let observations = vec![led_by(None, 0), led_by(None, 5000)];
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
