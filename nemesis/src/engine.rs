//! The engine, which executes steps on a cluster, whatever produced them.
//!
//! ```text
//!  StepSource ──step──▶ Engine ──inject, heal, hold──▶ Cluster
//!      ▲                 │  ▲                             │
//!      └─────outcome─────┘  └────time, observations───────┘
//! ```
//!
//! The engine only decides, and does no I/O. The same steps, seed and observations give the same
//! actions.
//!
//! A run has one [`Tempo`]. The *verified* steps of a scenario wait for evidence of their effect.
//! The *adaptive* steps of an episode wait about as long as the system usually needs.
//!
//! A cluster *owes service* if the active faults leave it enough connected nodes to answer writes.
//! It must then answer one within *the bound*, [`Limits::bound`].
//!
//! | module | contents |
//! |---|---|
//! | `nodes`, `injection`, `healing`, `conditions` | one family of steps each |
//! | `gating`, `steering`, `aiming` | the exact controls: messages, elections and operations |
//! | `waiting` | the passing of time |
//! | `demand`, `service` | when a cluster owes service, and the wait for it |
//! | `rounds` | the ends of an episode's rounds, and the recovery after the last |

mod aiming;
mod cluster;
mod conditions;
mod demand;
mod gating;
mod healing;
mod injection;
mod lookup;
mod nodes;
mod outcome;
mod policy;
mod rounds;
mod service;
mod source;
mod steering;
mod waiting;

use std::{borrow::Cow, collections::BTreeMap, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng};

pub(crate) use self::injection::ACTION_TIMEOUT;
pub use self::{
    cluster::{AimedProgress, Answers, Cluster, FaultRequest, FaultStatus},
    demand::Demand,
    outcome::{Break, ElectionResult, Halt, Outage, Outcome, RoundRecord, StepEvent, StepStatus},
    policy::{Limits, Policy, Successes, Tempo},
    source::{ListedSteps, NumberedStep, StepSource},
};
use self::{outcome::Flow, steering::Experience};
use crate::{
    fault::{ClusterModel, FaultSpec},
    node::Node,
    step::{Control, Step, WaitLimit, Workload},
    topology::Topology,
};

/// Everything that stays the same while an engine runs.
#[derive(Debug, Clone)]
pub struct EngineSettings {
    /// The cluster's roles and declared faults.
    pub model: ClusterModel,
    /// The meaning of counts and timeouts.
    pub policy: Policy,
    /// The target's promises.
    pub limits: Limits,
    /// The seed of the random choices of nodes.
    pub seed: u64,
}

/// A fault that steps can still refer to.
struct OpenFault {
    id: u32,
    fault: FaultSpec,
    name: Option<String>,
    round: usize,
    /// Whether it ends by itself.
    is_timed: bool,
    /// Whether it is a proposal that is being undone, which the cluster must do while it serves.
    is_being_undone: bool,
}

/// The interpreter of the step language.
pub struct Engine<'a> {
    cluster: &'a mut dyn Cluster,
    model: &'a ClusterModel,
    limits: &'a Limits,
    tempo: Tempo,
    rng: ChaCha8Rng,
    /// The nodes that `let` steps have bound, by name.
    bound: BTreeMap<String, Vec<Node>>,
    open: Vec<OpenFault>,
    last_fault_id: u32,
    /// The current round, from 1. Steps outside of rounds belong to round 0.
    round: usize,
    round_record: RoundRecord,
    is_workload_held: bool,
    /// Whether the previous step changed the cluster or its clients.
    has_acted: bool,
    /// Whether a wait has ended without service since the faults last changed.
    has_given_up: bool,
    /// The number of writes that had been answered when the faults last changed.
    answered_at_mark: u64,
    /// Whether the cluster has recovered only after a restart for a clock's backward step.
    needed_clock_restart: bool,
    /// The shards that missed the bound of the last recovery.
    unserved_shards: Vec<String>,
    /// The time at which the current round is cut short, if it is generated and optional.
    round_end: Option<Duration>,
    /// The substitute leader of each group that reports no leader.
    substitute_leaders: BTreeMap<&'a str, Node>,
    /// The times for which elections have paused the service, in ascending order.
    elections: Vec<Duration>,
    /// The fault of the last `gate` step.
    gate: Option<u32>,
    steering: Experience,
}

impl<'a> Engine<'a> {
    /// Creates an engine for `cluster`.
    pub fn new(settings: &'a EngineSettings, cluster: &'a mut dyn Cluster) -> Self {
        Self {
            cluster,
            model: &settings.model,
            limits: &settings.limits,
            tempo: settings.policy.tempo,
            rng: ChaCha8Rng::seed_from_u64(settings.seed),
            bound: BTreeMap::new(),
            open: Vec::new(),
            last_fault_id: 0,
            round: 0,
            round_record: RoundRecord::default(),
            is_workload_held: false,
            has_acted: false,
            has_given_up: false,
            answered_at_mark: 0,
            needed_clock_restart: false,
            unserved_shards: Vec::new(),
            round_end: None,
            substitute_leaders: BTreeMap::new(),
            elections: Vec::new(),
            gate: None,
            steering: Experience::default(),
        }
    }

    /// Executes the steps of `source` until it has no more, or until the run halts. Returns the
    /// outcome of the last step. Faults that no step has healed stay active.
    pub fn run(&mut self, source: &mut dyn StepSource) -> Option<Outcome> {
        let mut last = None;
        while let Some(numbered) = source.next_step(last.as_ref()) {
            let outcome = self
                .begin(&numbered)
                .and_then(|()| self.execute(&numbered.step));
            self.finish(&numbered, &outcome);
            if matches!(outcome, Err(Break::Halt(_))) {
                return Some(outcome);
            }
            last = Some(outcome);
        }
        last
    }

    /// Returns the topology, with the current state of the shard on which the steps act.
    fn topology(&self) -> Cow<'a, Topology> {
        match self.cluster.shard() {
            None => Cow::Borrowed(&self.model.topology),
            shard => Cow::Owned(self.model.topology.focused_on(shard)),
        }
    }

    fn begin(&mut self, numbered: &NumberedStep) -> Flow {
        // The effect of an action is visible only in the next observation.
        if std::mem::take(&mut self.has_acted) && self.tempo == Tempo::Verified {
            self.tick()?;
        }
        self.report(numbered, StepStatus::Begun, "");

        let now = Duration::from_nanos(self.now_ns());
        let reason = match self.round_end {
            Some(end) if end <= now => "the theme has used its share of the run",
            Some(_) if self.is_steering_futile() => "the elections cannot be steered",
            _ => return Ok(()),
        };
        self.round_end = None;
        Err(Break::Missed(reason.to_owned()))
    }

    fn execute(&mut self, step: &Step) -> Outcome {
        match step {
            Step::Let { name, nodes } => self.bind(name, nodes),
            Step::Inject { fault, name, lasts } => self.inject(fault, name.clone(), *lasts),
            Step::Admin(command) => self.send_command(command),
            Step::Await(name) => self.await_fault(name),
            Step::Heal(heal) => self.heal(heal),
            Step::Sleep(time) => self.sleep(*time),
            Step::Wait { until, limit } => self.wait(until, *limit),
            Step::Expect {
                that,
                within,
                lasts,
            } => self.expect(that, *within, *lasts),
            Step::Control(control) => self.control(control),
            Step::Workload(Workload::Hold) => self.hold_workload(),
            Step::Workload(Workload::Resume) => {
                self.set_workload(Workload::Resume);
                Ok(String::new())
            }
        }
    }

    fn control(&mut self, control: &Control) -> Outcome {
        match control {
            Control::Gate(links) => self.set_gate(links.as_ref()),
            Control::Release { count, links } => self.release(*count, links),
            Control::Drop(links) => self.discard(links),
            Control::Election {
                goal,
                candidate,
                voters,
            } => self.steer(*goal, candidate, voters.as_ref()),
            Control::Aim { operations, nodes } => self.aim(*operations, nodes),
        }
    }

    fn finish(&mut self, numbered: &NumberedStep, outcome: &Outcome) {
        let (status, message) = match outcome {
            Ok(message) => (StepStatus::Met, message.as_str()),
            Err(Break::Failed(message)) => (StepStatus::Failed, message.as_str()),
            Err(Break::Missed(message)) => (StepStatus::Missed, message.as_str()),
            Err(Break::Outage(_)) => (StepStatus::Missed, "the cluster did not serve"),
            Err(Break::Halt(_)) => (
                StepStatus::Missed,
                "the run ended before the step completed",
            ),
        };
        let is_essential = matches!(
            numbered.step,
            Step::Expect { .. }
                | Step::Wait {
                    limit: WaitLimit::Within(_),
                    ..
                }
        );
        if is_essential && status == StepStatus::Missed {
            self.round_record.is_incomplete = true;
        }
        self.expire_statuses();
        self.report(numbered, status, message);
    }

    fn report(&mut self, numbered: &NumberedStep, status: StepStatus, message: &str) {
        let time_ns = self.now_ns();
        let event = || StepEvent {
            time_ns,
            step: numbered.number,
            what: status,
            text: numbered.step.to_string(),
            message: message.to_owned(),
        };
        let is_ended_control =
            matches!(numbered.step, Step::Control(_)) && status != StepStatus::Begun;
        // Only a step that verifies something affects the verdict. Some others explain their round.
        if self.tempo == Tempo::Verified || matches!(numbered.step, Step::Expect { .. }) {
            self.cluster.report(event());
        } else if is_ended_control || status == StepStatus::Missed {
            self.round_record.steps.push(event());
        }
    }
}
