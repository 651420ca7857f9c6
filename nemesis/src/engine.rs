//! The engine, which executes steps on a cluster, whatever produced them.
//!
//! ```text
//!  StepSource ──step──▶ Engine ──inject, heal, hold──▶ Cluster
//!      ▲                 │  ▲                             │
//!      └─────outcome─────┘  └────time, observations───────┘
//! ```
//!
//! The engine only decides, and does no I/O. The same steps, seed and observations give the same
//! actions. It passes each step to the type that owns the state for it:
//!
//! | type | responsibility |
//! |---|---|
//! | [`Resolver`] | `let`, and the placeholders of all steps |
//! | [`WaitStrategy`] | `inject`, `admin`, `await` and `heal`, for scenarios or for episodes |
//! | [`Watch`] | `wait` and `expect` |
//! | [`CurrentGate`], [`ClosedLinks`] | `gate`; `release` and `drop` |
//! | [`Steering`] | `campaign` and `elect` |
//! | [`Lagging`] | `lag` |
//! | [`Recovery`] | the wait until every node serves again |
//! | [`StepLog`] | the reports of outcomes |
//!
//! They all act on a [`Testbed`], which is the cluster plus the engine's records about it.
//!
//! A *scenario* runs its steps once. An *episode* repeats them, and each repetition is a *round*. A
//! step that cannot be completed is *missed*. A fault is *open* from its injection until the engine
//! has seen it finish.

mod aiming;
mod cluster;
mod demand;
mod gates;
mod lagging;
mod open_faults;
mod outcome;
mod poller;
mod recovery;
mod rejoining;
mod resolver;
mod service;
mod settings;
mod source;
mod steering;
mod step_log;
mod strategy;
mod testbed;
mod timing;
mod watch;

use std::{collections::BTreeSet, time::Duration};

pub(crate) use self::settings::ACTION_TIMEOUT;
pub use self::{
    cluster::{AimedProgress, Answers, Cluster, FaultRequest, FaultStatus},
    outcome::{
        Break, ElectionResult, Halt, Lag, Outage, Outcome, RoundRecord, StepEvent, StepStatus,
    },
    settings::{Demand, EngineSettings, Limits, Policy, Successes},
    source::{ListedSteps, NumberedStep, StepSource},
};
use self::{
    gates::{ClosedLinks, CurrentGate},
    lagging::Lagging,
    open_faults::{NewFault, OpenFault, SETUP_ROUND},
    outcome::StepResult,
    recovery::Recovery,
    rejoining::takes_nodes_out,
    resolver::Resolver,
    settings::Waits,
    steering::{Ballot, Steering},
    step_log::StepLog,
    strategy::{Adaptive, Verified, WaitStrategy},
    testbed::Testbed,
    watch::Watch,
};
use crate::{
    node::Node,
    step::{Condition, Control, Heal, Step, StepTime, Template, WaitLimit, Workload, gate_of},
    text::joined,
};

const UNSTEERABLE: &str = "the elections cannot be steered";

/// The interpreter of the step language.
pub struct Engine<'a> {
    testbed: Testbed<'a>,
    strategy: &'a dyn WaitStrategy,
    resolver: Resolver<'a>,
    gate: CurrentGate,
    steering: Steering<'a>,
    lagging: Lagging,
    recovery: Recovery,
    log: StepLog,
}

impl<'a> Engine<'a> {
    /// Creates an engine for `cluster`.
    pub fn new(settings: &'a EngineSettings, cluster: &'a mut dyn Cluster) -> Self {
        let strategy: &dyn WaitStrategy = match settings.policy.waits {
            Waits::Verified => &Verified,
            Waits::Adaptive => &Adaptive,
        };
        Self {
            testbed: Testbed::new(settings, cluster),
            strategy,
            resolver: Resolver::new(settings, strategy),
            gate: CurrentGate::default(),
            steering: Steering::new(strategy),
            lagging: Lagging::default(),
            recovery: Recovery::default(),
            log: StepLog::new(settings.policy.checked_steps),
        }
    }

    /// Executes the steps of `source` until it has no more, or until the run halts. Returns the
    /// outcome of the last step. Faults that no step has healed stay active.
    pub fn run(&mut self, source: &mut dyn StepSource) -> Option<Outcome> {
        self.run_until(source, None)
    }

    /// Returns the nodes that `nodes` matches now. The random choices of later steps stay the same.
    ///
    /// # Errors
    ///
    /// Fails if `nodes` matches no node, or if the run ends during the wait for a leader.
    pub fn look_up(&mut self, nodes: &Template) -> Result<Vec<Node>, Break> {
        self.resolver.preview_nodes(&mut self.testbed, nodes)
    }

    /// Implements [`Self::run`]. Steps that begin after the time `cutoff` are missed.
    fn run_until(
        &mut self,
        source: &mut dyn StepSource,
        cutoff: Option<Duration>,
    ) -> Option<Outcome> {
        let mut last = None;
        while let Some(numbered) = source.next_step(last.as_ref()) {
            let outcome = self.run_step(&numbered, cutoff);
            let outcome = self.log.classify(&numbered.step, outcome);

            self.testbed.poller.expire_statuses();
            self.log
                .report_end(self.testbed.cluster_mut(), &numbered, &outcome);

            if matches!(outcome, Err(Break::Halt(_))) {
                return Some(outcome);
            }
            last = Some(outcome);
        }
        last
    }

    /// Begins a step, and executes it unless its round is cut short; see [`Self::play_round`].
    fn run_step(&mut self, numbered: &NumberedStep, cutoff: Option<Duration>) -> Outcome {
        self.testbed.poller.begin_step()?;
        self.testbed.cluster_mut().note_activity(&numbered.step);
        self.log.report_start(self.testbed.cluster_mut(), numbered);

        let reason = match cutoff {
            Some(time) if time <= Duration::from_nanos(self.now_ns()) => {
                "the theme has used its share of the run"
            }
            Some(_) if self.is_steering_futile() => UNSTEERABLE,
            _ => return self.execute(&numbered.step),
        };
        Err(Break::Missed(reason.to_owned()))
    }

    fn execute(&mut self, step: &Step) -> Outcome {
        let testbed = &mut self.testbed;
        match step {
            Step::Let { name, nodes } => self.resolver.bind(testbed, name, nodes),
            Step::Inject { fault, name, lasts } => {
                let new = NewFault {
                    fault: self.resolver.fault(testbed, fault)?,
                    name: name.clone(),
                    lasts: lasts.map(|time| testbed.timing.length(time)),
                };
                self.strategy.inject(testbed, &mut self.recovery, new)
            }
            Step::Admin(command) => {
                let command = self.resolver.fault(testbed, command)?;
                self.strategy.send_command(testbed, command)
            }
            Step::Await(name) => match testbed.faults.named(name) {
                Some(&OpenFault { id, .. }) => self.strategy.await_fault(testbed, id, name),
                None => Ok(format!("{name} has finished")),
            },
            Step::Heal(heal) => self.heal(heal),
            Step::Sleep(time) => self.sleep(*time),
            Step::Wait { until, limit } => self.wait(until, *limit),
            Step::Expect {
                that,
                within,
                lasts,
            } => {
                self.strategy.prepare_expectation(testbed)?;
                let watch =
                    Watch::start_strictly(that, testbed, &mut self.resolver, self.strategy)?;
                watch.expect(testbed, *within, *lasts)
            }
            Step::Control(control) => self.control(control),
            Step::Workload(Workload::Hold) => {
                testbed.set_workload(Workload::Hold);
                self.strategy.await_idle_clients(testbed)
            }
            Step::Workload(Workload::Resume) => {
                testbed.set_workload(Workload::Resume);
                Ok(String::new())
            }
        }
    }

    fn heal(&mut self, heal: &Heal) -> Outcome {
        let ids = self.strategy.heal(&mut self.testbed, heal)?;
        if ids.is_empty() {
            return Ok("no active faults".to_owned());
        }
        Ok(joined(ids.iter().map(|id| format!("fault {id}")), ", "))
    }

    fn sleep(&mut self, time: StepTime) -> Outcome {
        let start_ns = self.now_ns();
        let length = self.testbed.timing.length(time);
        self.testbed.poller.sleep(length)?;

        let slept = self.testbed.cluster().elapsed_since(start_ns);
        Ok(format!("after {} ms", slept.as_millis()))
    }

    fn wait(&mut self, condition: &Condition, limit: WaitLimit) -> Outcome {
        let testbed = &mut self.testbed;
        // A timeout with `within` ends the scenario or round, so it must not be due to old
        // statuses.
        let watch = if matches!(limit, WaitLimit::Within(_)) {
            Watch::start_strictly(condition, testbed, &mut self.resolver, self.strategy)?
        } else {
            Watch::start(condition, testbed, &mut self.resolver, self.strategy)?
        };

        // If no fault or held workload keeps a node from serving, then `wait serves` without a time
        // limit waits for a full recovery, and halts the run if there is none.
        let awaits_service = matches!(condition, Condition::Serves(_));
        if awaits_service && limit == WaitLimit::System && testbed.is_undisturbed() {
            self.recovery.wait(testbed)?;
            return Ok("every node serves".to_owned());
        }
        watch.wait(testbed, limit)
    }

    fn control(&mut self, control: &Control) -> Outcome {
        let testbed = &mut self.testbed;
        let resolver = &mut self.resolver;
        match control {
            Control::Gate(None) => self.gate.replace(testbed, None),
            Control::Gate(Some(links)) => {
                let gate = resolver.fault(testbed, &gate_of(links))?;
                self.gate.replace(testbed, Some(gate))
            }
            Control::Release { count, links } => {
                let links = ClosedLinks::resolve(links, testbed, resolver)?;
                links.release(testbed, *count)
            }
            Control::Drop(links) => {
                let links = ClosedLinks::resolve(links, testbed, resolver)?;
                links.discard(testbed.cluster())
            }
            Control::Election {
                goal,
                candidate,
                voters,
            } => {
                // A theme goes on without the election, which would only run out of time again.
                if self.steering.is_futile() && testbed.settings.policy.waits == Waits::Adaptive {
                    return Err(Break::Failed(UNSTEERABLE.to_owned()));
                }
                let ballot = Ballot::resolve(*goal, candidate, voters.as_ref(), testbed, resolver)?;
                self.steering.steer(testbed, &ballot)
            }
            Control::Aim { operations, nodes } => {
                let nodes = resolver.nodes(testbed, nodes)?;
                let time_to_send = self.strategy.time_to_send(testbed);
                aiming::aim(testbed, *operations, &nodes, time_to_send)
            }
            Control::Lag(nodes) => {
                let nodes = resolver.nodes(testbed, nodes)?;
                self.lagging.lag(testbed, &nodes)
            }
        }
    }
}

/// The operations with which the player of episodes groups steps into rounds.
impl Engine<'_> {
    /// Executes the steps of `source` as the round `number`. A missed step ends only the round,
    /// unless it is in the setup, round 0, on which all others depend.
    ///
    /// A round with a `cutoff` is optional. It misses the first step that begins after that time,
    /// or after the system's elections have proved impossible to steer.
    pub(crate) fn play_round(
        &mut self,
        number: usize,
        source: &mut dyn StepSource,
        cutoff: Option<Duration>,
    ) -> StepResult {
        self.testbed.faults.begin_round(number);
        self.resolver.begin_round();
        self.steering.begin_round();
        self.log.begin_round();
        self.testbed.cluster_mut().begin_round();
        self.let_nodes_rejoin()?;

        match self.run_until(source, cutoff) {
            None | Some(Ok(_) | Err(Break::Failed(_))) => {
                // All steps ran. The round lasts until its faults with a `for` time have ended.
                let timed = self.testbed.faults.ids(|open| open.is_timed);
                self.testbed.await_finished(&timed)
            }
            Some(Err(Break::Missed(_))) if number != SETUP_ROUND => {
                // The steps that would have cleaned up did not run.
                self.testbed.set_workload(Workload::Resume);
                self.await_service_under_open_faults()?;
                let of_rounds = self.testbed.faults.ids(OpenFault::is_from_round);
                self.testbed.heal_faults(&of_rounds)
            }
            Some(Err(end)) => Err(end),
        }
    }

    /// Brings back the nodes that earlier rounds have left out, if the target's nodes must rejoin.
    /// Many themes heal those only after their next fault, which would leave no quorum to join.
    fn let_nodes_rejoin(&mut self) -> StepResult {
        if !self.testbed.limits().do_nodes_rejoin {
            return Ok(());
        }

        self.await_service_under_open_faults()?;
        let testbed = &mut self.testbed;
        let keeps_nodes_out =
            |open: &OpenFault| open.is_from_round() && takes_nodes_out(&open.fault);
        testbed.heal_faults(&testbed.faults.ids(keeps_nodes_out))?;
        self.recovery.await_rejoining(testbed, &BTreeSet::new())
    }

    /// Waits for a successful write, if rounds have left faults open that the cluster should
    /// tolerate. Healing them first would hide an outage.
    pub(crate) fn await_service_under_open_faults(&mut self) -> StepResult {
        if !self.testbed.faults.iter().any(OpenFault::is_from_round) {
            return Ok(());
        }
        self.testbed.await_required_service()
    }

    /// Returns the record of the current round, which ends now.
    pub(crate) fn round_record(&mut self) -> RoundRecord {
        RoundRecord {
            start_ns: self.testbed.faults.round_start_ns(),
            end_ns: self.now_ns(),
            faults: self.testbed.faults.round_ids().to_vec(),
            is_incomplete: self.log.is_round_incomplete(),
            elections: self.steering.round_results().to_vec(),
            lag: self.lagging.end_round(self.testbed.cluster()),
            steps: self.log.round_events().to_vec(),
            generated: Vec::new(),
        }
    }

    /// Clears the names of `let`, heals all faults and waits until every node serves, so that a
    /// later election cannot hide a node that fails to rejoin. Then reads back what the episode has
    /// written. `outage` is the period without service that ended the episode, if any. If it also
    /// ends the run, no recovery is awaited.
    pub(crate) fn finish_episode(&mut self, outage: Option<&Outage>) -> StepResult {
        let testbed = &mut self.testbed;
        self.resolver.clear_names();
        testbed
            .cluster_mut()
            .note_activity(&"the end of an episode");
        testbed.set_workload(Workload::Resume);

        let is_abandoned = match outage {
            Some(outage) => testbed.cluster_mut().abandon_at(outage),
            None => false,
        };
        let healed = testbed.heal_faults(&testbed.faults.ids(|_| true));
        if is_abandoned {
            return Err(Break::Halt(Halt::Abandoned));
        }
        healed?;

        self.recovery.wait(testbed)?;
        aiming::read_back(testbed)
    }

    /// Returns the findings of the waits for a recovery since the last call.
    pub(crate) fn take_recovery(&mut self) -> Recovery {
        std::mem::take(&mut self.recovery)
    }

    /// Returns true if the system's elections have proved impossible to steer.
    pub(crate) fn is_steering_futile(&self) -> bool {
        self.steering.is_futile()
    }

    /// Returns the number of nodes, without spares.
    pub(crate) fn node_count(&self) -> u16 {
        self.testbed.model().topology.count()
    }

    /// Returns the time on the harness's clock.
    pub(crate) fn now_ns(&self) -> u64 {
        self.testbed.cluster().now_ns()
    }
}
