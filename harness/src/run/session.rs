//! An interactive session, in which the user types the steps of a scenario one at a time.
//!
//! The engine executes each step, and the session records it in a scenario that can be replayed. A
//! step runs only if the scenario stays valid with it. A step is *missed* if it cannot be
//! completed, and is then recorded only if it changed the cluster. The run directory of a session
//! is therefore that of a scenario in which every step ran.

use super::access::Access;
use super::fault_states::FaultStates;
use super::injection_context::InjectionContext;
use super::recorder::Recorder;
use crate::evidence::FaultLine;
use crate::plan::{
    BackendChoices, Journal, Plan, ResolvedPlan, SessionPlanner, read_backend_choices,
};
use crate::prompt::{Mistake, Query, Reply, Request};
use crate::store::StoreError;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::Stop;
use ordeal_nemesis::internal::{
    Break, Control, Engine, FaultStatus, Goal, Heal, ListedSteps, Outcome, Step, StepSource as _,
    TermSettings, TermSource,
};
use ordeal_nemesis::scenario::{StepEvent, StepStatus, Template, Workload};
use std::ops::Range;
use std::time::Duration;

/// The name of the scenario in the run directory.
pub(crate) const SESSION_FILE: &str = "session.toml";

const HEAL_ALL: Step = Step::Heal(Heal::All);
/// The last step, which gives the checks some operations from after the faults.
const CLOSING_WAIT: &str = "wait ok 50 or 10s";
const GREETING: &str = "The cluster is ready. Try `status`, `inject kill $leader` or `help`.";

/// Executes the lines of the prompt, if the plan takes its steps from one.
pub(super) fn run_session(
    engine: &mut Engine<'_>,
    context: &InjectionContext,
    faults: &FaultStates,
    stop: &Stop,
) {
    let Some(mut access) = context.session.clone() else {
        return;
    };
    access.stop = stop.clone();
    let mut session = Session {
        engine,
        access: &access,
        faults,
        lines: &context.lines,
        backends: read_backend_choices(&access.directory.file("plan.toml")).unwrap_or_default(),
        journal: Journal::default(),
        idle_since: access.clock.now(),
        rounds_played: 0,
    };

    access.serve(GREETING, &mut |request| session.execute(request));
    session.clean_up();
    if access.plan.capabilities().has_history {
        session.run_step(CLOSING_WAIT.parse().expect("the step is valid"));
    }
}

/// A session in progress.
struct Session<'a, 'engine> {
    engine: &'a mut Engine<'engine>,
    access: &'a Access,
    faults: &'a FaultStates,
    lines: &'a Recorder<FaultLine>,
    /// The fault backends that the stored plan names, which each new version of it must keep.
    backends: BackendChoices,
    /// The steps that have been recorded so far.
    journal: Journal,
    /// The time at which the last recorded step ended.
    idle_since: Time,
    rounds_played: u64,
}

impl Session<'_, '_> {
    fn execute(&mut self, request: Request) -> Reply {
        match request {
            Request::Steps(steps) => self.run_own_steps(steps),
            Request::Play(theme) => self.play(&theme),
            Request::Query(query) => self.answer(query),
            Request::Quit => Reply::default(),
        }
    }

    /// Runs the steps of a line that the user has typed.
    fn run_own_steps(&mut self, mut steps: Vec<Step>) -> Reply {
        if let Err(message) = self.journal.check_room(steps.len()) {
            return Reply::error(Mistake::Invalid, message);
        }
        for step in &steps {
            if let Step::Let { name, .. } = step {
                self.journal.own_names.insert(format!("${name}"));
            }
        }
        if steps.len() == 1 {
            self.run_step(steps.remove(0))
        } else {
            self.run_steps(steps)
        }
    }

    /// Executes a command that is not a step. A placeholder without a node makes it missed.
    fn answer(&mut self, query: Query) -> Reply {
        let mut matches_no_node = false;
        let mut reply = self.access.answer(query, &mut |placeholder| {
            let template = placeholder
                .parse::<Template>()
                .map_err(|error| error.to_string())?;
            let nodes = look_up(self.engine, &template);
            matches_no_node = nodes.is_err();
            nodes
        });
        if matches_no_node {
            reply.mistake = Some(Mistake::Missed);
        }
        reply
    }

    /// Runs the `steps` of a theme, after renaming the placeholders that the user has also defined.
    fn run_theme_steps(&mut self, steps: impl IntoIterator<Item = Step>) -> Reply {
        let renamed = steps
            .into_iter()
            .map(|step| self.journal.without_own_names(step));
        self.run_steps(renamed.collect())
    }

    fn planner(&self) -> SessionPlanner<'_> {
        SessionPlanner::new(&self.access.plan, &*self.access.parts.target)
    }

    /// Runs one round of `theme`, a predefined fault script, and then heals all faults.
    fn play(&mut self, theme: &str) -> Reply {
        let round = match self.planner().round_of(theme, self.rounds_played) {
            Ok(round) => round,
            Err(message) => return Reply::error(Mistake::Invalid, message),
        };

        self.rounds_played += 1;
        let mut played = self.run_theme_steps(round.steps);
        if let (None, Some(terms)) = (played.mistake, &round.terms) {
            played = self.run_generated(terms);
        }

        // The faults must be healed even if the user has cancelled the round with Ctrl-C.
        self.access.interaction.prompt.resume_line();
        let healed = self.clean_up();
        if played.mistake.is_some() {
            played
        } else {
            healed
        }
    }

    /// Runs a round of steered elections, whose steps are generated from the outcomes of the
    /// earlier ones. It continues after a missed step, such as a lost election.
    fn run_generated(&mut self, terms: &TermSettings) -> Reply {
        let plan = &self.access.plan;
        let mut source = TermSource::new(terms, plan.cluster.nodes, 1);
        let mut last = None;
        while let Some(next) = source.next_step(last.as_ref()) {
            let step = self.planner().adapt(next.step);
            let reply = self.run_theme_steps(step);
            let is_cancelled =
                self.access.interaction.prompt.is_line_cancelled() || self.access.is_stopped();
            last = Some(match reply.mistake {
                None => Ok(reply.message),
                Some(Mistake::Missed) if !is_cancelled => {
                    self.access.interaction.prompt.show_progress(&reply.message);
                    Err(Break::Failed(reply.message))
                }
                Some(_) => return reply,
            });
        }
        Reply::default()
    }

    /// Resumes the workload if it is held, and heals all faults.
    fn clean_up(&mut self) -> Reply {
        let mut steps = self.journal.steps.iter();
        let last_change = steps.rfind(|step| matches!(step, Step::Workload(_)));
        if last_change == Some(&Step::Workload(Workload::Hold)) {
            self.run_step(Step::Workload(Workload::Resume));
        }
        if self.journal.steps.last() == Some(&HEAL_ALL) {
            return Reply::default();
        }
        self.run_step(HEAL_ALL)
    }

    /// Shows and runs each of `steps`, until one goes wrong.
    fn run_steps(&mut self, steps: Vec<Step>) -> Reply {
        for step in steps {
            if let Err(message) = self.journal.check_room(1) {
                return Reply::error(Mistake::Invalid, message);
            }
            let text = step.to_string();
            self.access.interaction.prompt.show_progress(&text);
            let reply = self.run_step(step);
            if let Some(mistake) = reply.mistake {
                return Reply::error(mistake, format!("`{text}`: {}", reply.message));
            }
        }
        Reply::default()
    }

    /// Validates and runs one step, and adds it to the scenario if it did something.
    fn run_step(&mut self, written: Step) -> Reply {
        let access = self.access;

        // The time spent at the prompt can become a wait before the step, for a faithful replay.
        let pause = length(&(self.idle_since..access.clock.now()));
        let steps = self.journal.followed_by(pause, written);
        let plan = match self.planner().with_steps(steps) {
            Ok(plan) => plan,
            Err(message) => return Reply::error(Mistake::Invalid, message),
        };
        // Validation has given the step its default timeout and its fixed nodes.
        let number = plan.faults.steps().len();
        let step = plan.faults.steps()[number - 1].clone();

        let earlier_fault = self.faults.latest_id();
        let term_before = self.highest_term();
        let start = access.clock.now();
        let mut source = ListedSteps::new(std::slice::from_ref(&step), number);
        let outcome = self.engine.run(&mut source).expect("there is a step");
        let during = start..access.clock.now();

        // The reply describes the fault that the step has injected, if any. A control step, such as
        // a steered election, injects faults only to achieve its goal, so those are ignored.
        let latest_id = self.faults.latest_id();
        let has_own_fault = latest_id != earlier_fault && !matches!(step, Step::Control(_));
        let new_id = latest_id.filter(|_| has_own_fault);
        let fault = new_id.map(|id| self.faults.status(id));

        let reply = reply_to(&step, outcome, fault.as_ref(), length(&during));

        // A missed step is recorded only if it has changed the cluster. A lost election has done so
        // if it raised the term.
        if reply.mistake != Some(Mistake::Missed) || has_acted(&step, fault.as_ref()) {
            self.offer_name(&step);
            self.record(plan, &during, &reply);
        } else if self.highest_term() > term_before
            && let Some(campaign) = as_campaign(step)
        {
            let steps = self.journal.followed_by(pause, campaign);
            if let Ok(plan) = self.planner().with_steps(steps) {
                self.record(plan, &during, &reply);
            }
        }
        reply
    }

    fn highest_term(&self) -> Option<u64> {
        let nodes = self.access.used_nodes().into_iter();
        nodes
            .filter_map(|node| Some(self.access.cluster.view(node)?.term))
            .max()
    }

    /// Makes `plan` the scenario of the session. Its last step has just run.
    fn record(&mut self, plan: Plan, during: &Range<Time>, reply: &Reply) {
        let earlier_count = self.journal.steps.len();
        self.journal.steps = plan.faults.steps().to_vec();
        let number = self.journal.steps.len();
        let has_pause = number > earlier_count + 1;
        if has_pause {
            let pause = self.idle_since..during.start;
            self.record_events(number - 1, &pause, &Reply::ok("at the prompt"));
        }
        self.record_events(number, during, reply);

        if let Err(error) = self.save(&plan) {
            self.access.directory.alarm().raise(error);
        }
        *self.access.interaction.recorded_plan.lock() = Some(plan);
        self.idle_since = self.access.clock.now();
    }

    /// Writes the start and the end of the step `number` to `faults.jsonl`.
    fn record_events(&self, number: usize, during: &Range<Time>, reply: &Reply) {
        let result = match reply.mistake {
            Some(Mistake::Failed) => StepStatus::Failed,
            _ => StepStatus::Met,
        };
        for (time, what, message) in [
            (during.start, StepStatus::Begun, String::new()),
            (during.end, result, reply.message.clone()),
        ] {
            self.lines.record(FaultLine::Step(StepEvent {
                time_ns: time.0,
                step: number,
                what,
                text: self.journal.steps[number - 1].to_string(),
                message,
            }));
        }
    }

    /// Stores `plan`, so that even a session that is killed can be repeated.
    fn save(&self, plan: &Plan) -> Result<(), StoreError> {
        let directory = &self.access.directory;
        let resolved = ResolvedPlan {
            plan: plan.clone(),
            backends: self.backends.clone(),
        };
        directory.write("plan.toml", resolved.to_toml().as_bytes())?;
        directory.write(SESSION_FILE, plan.to_toml().as_bytes())
    }

    /// Lets the prompt complete the name that `step` defines, if it has one.
    fn offer_name(&self, step: &Step) {
        let mut names = self.access.interaction.prompt.names.lock();
        match step {
            Step::Let { name, .. } => names.nodes.extend([format!("${name}")]),
            Step::Inject { name, .. } => names.injected.extend(name.clone()),
            _ => {}
        }
    }
}

fn length(period: &Range<Time>) -> Duration {
    Duration::from_nanos(period.end.0.saturating_sub(period.start.0))
}

/// Returns true if `step`, which started `fault`, changes the cluster even if it is not completed.
fn has_acted(step: &Step, fault: Option<&FaultStatus>) -> bool {
    let may_take_effect = |fault: &FaultStatus| fault.is_confirmed || fault.healed.is_none();
    matches!(step, Step::Heal(_) | Step::Workload(_)) || fault.is_some_and(may_take_effect)
}

/// If `step` is an election, returns one that only asks the node to campaign. That repeats the
/// effect of a lost election, without being missed in a replay.
fn as_campaign(mut step: Step) -> Option<Step> {
    let Step::Control(Control::Election { goal, .. }) = &mut step else {
        return None;
    };
    *goal = Goal::Requested;
    Some(step)
}

fn reply_to(step: &Step, outcome: Outcome, fault: Option<&FaultStatus>, took: Duration) -> Reply {
    let seconds = took.as_secs_f64();
    let is_confirmed = fault.map(|fault| fault.is_confirmed);
    let reply = match outcome {
        Ok(_) if is_confirmed == Some(true) => Reply::ok(format!("confirmed after {seconds:.1} s")),
        Ok(_) if matches!(step, Step::Heal(_)) => Reply::ok(format!("healed after {seconds:.1} s")),
        Ok(message) => Reply::ok(message),
        Err(Break::Failed(message)) => Reply::error(Mistake::Failed, message),
        Err(Break::Missed(message)) => Reply::error(Mistake::Missed, message),
        Err(_) => Reply::error(Mistake::Missed, format!("interrupted after {seconds:.1} s")),
    };
    match is_confirmed {
        Some(is_confirmed) => reply.with("confirmed", is_confirmed),
        None => reply,
    }
}

fn look_up(engine: &mut Engine<'_>, placeholder: &Template) -> Result<Vec<Node>, String> {
    match engine.look_up(placeholder) {
        Ok(nodes) => Ok(nodes),
        Err(Break::Missed(message)) => Err(message),
        Err(_) => Err(format!("interrupted while waiting for {placeholder}")),
    }
}
