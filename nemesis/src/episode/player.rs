//! Plays episodes on a cluster, at the pace of what its clients see.
//!
//! The player only decides. [`Cluster`] supplies the time, the observations and the faults.

mod healing;
#[cfg(test)]
mod tests;
mod waiting;

use std::{collections::BTreeMap, time::Duration};

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    demand::Demand,
    pace::Pace,
    record::{EpisodeRecord, Halt, Outage, RoundRecord},
    step::{EARLIER, Episode, RoundStep, hands_on_leader, timed},
};
use crate::{
    fault::{ClusterModel, FaultKind, FaultSpec},
    node::{Edge, Node},
    scenario::{Action, Heal, Observation, Step, Template, Workload, play::FaultRequest},
};

/// How long a fault gets to be installed if only traffic can confirm it, or if it has a trigger.
const INSTALLATION: Duration = Duration::from_millis(40);

/// The cluster under test, as the player sees it.
pub trait Cluster {
    /// Returns the current time.
    fn now(&mut self) -> Now;

    /// Waits for a moment. Returns false if the run is ending.
    fn tick(&mut self) -> bool;

    /// Returns the state of the nodes. `ok` counts the answered writes that were sent to a node
    /// after the last [`Cluster::mark`]. The nodes' own reports are included `with_status`.
    fn observe(&mut self, with_status: bool) -> Observation;

    /// Notes that a fault has just begun or ended.
    fn mark(&mut self);

    /// Tells the clients whether a step waits for their answers.
    fn want_answers(&mut self, are_wanted: bool);

    /// Returns true if all statuses are more recent than the last mark.
    fn is_status_fresh(&mut self) -> bool;

    /// Begins to inject a fault.
    fn inject(&mut self, request: FaultRequest);

    /// Performs any other action.
    fn perform(&mut self, action: Action);

    /// Returns the state of an injected fault.
    fn fault(&mut self, id: u32) -> FaultStatus;

    /// Restarts the nodes that exited because of a fault. Returns false if a node has crashed.
    fn revive(&mut self) -> bool;

    /// Returns the nodes to restart, because the backward step of a clock's heal may still have
    /// delayed their deadlines at `time_ns`, when the cluster failed to recover.
    fn stepped_back(&mut self, time_ns: u64) -> Vec<Node>;

    /// Adapts the clients to `episode`.
    fn begin(&mut self, episode: &Episode);

    /// Reports a finished episode.
    fn end(&mut self, record: &EpisodeRecord);
}

/// A moment of a run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Now {
    /// The time on the harness's clock, in nanoseconds.
    pub time_ns: u64,
    /// A clock that runs more slowly while threads wait for a CPU. Deadlines use it.
    pub worked: Duration,
}

/// The state of an injected fault.
#[derive(Debug, Clone, Default)]
pub struct FaultStatus {
    /// Whether there is evidence of its effect.
    pub is_confirmed: bool,
    /// Once it has finished: whether it was healed.
    pub healed: Option<bool>,
    /// The nodes that it affects.
    pub nodes: Vec<Node>,
    /// The edges that it affects.
    pub edges: Vec<Edge>,
}

/// The target's promises, from which the deadlines follow.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The election timeout.
    pub election: Duration,
    /// The time within which a cluster that should serve must answer a client.
    pub bound: Duration,
    /// The faults under which it should serve.
    pub demand: Demand,
    /// The longest packet delay under which it should serve.
    pub delay_max: Duration,
    /// The nodes to which clients send writes.
    pub served: Vec<Node>,
    /// Whether to start over after the last episode, until the run ends.
    pub repeats: bool,
    /// The time at which a run that does not repeat is cut off.
    pub time: Option<Duration>,
}

/// The reason why the remaining steps of a round do not run.
enum Break {
    /// A placeholder matches no node at the moment.
    Round,
    Episode(Outage),
    Run(Halt),
}

type Flow<T = ()> = Result<T, Break>;

/// A fault that has not been seen to finish.
struct Open {
    id: u32,
    fault: FaultSpec,
    name: Option<String>,
    /// The round that injected it, from 1. The setup is round 0.
    round: usize,
    is_timed: bool,
}

struct Player<'a> {
    cluster: &'a mut dyn Cluster,
    model: &'a ClusterModel,
    limits: &'a Limits,
    rng: ChaCha8Rng,
    bound: BTreeMap<String, Vec<Node>>,
    open: Vec<Open>,
    injected: u32,
    round: usize,
    record: RoundRecord,
    is_held: bool,
    /// Whether the cluster recovered in this episode only after a restart for a backward step.
    has_restarted: bool,
    pace: Pace,
    /// Whether a wait has ended without service since the faults last changed.
    has_given_up: bool,
    /// The number of writes that had been answered when the faults last changed.
    answered_at_mark: u64,
    /// The substitute leader of each group that reports no leader.
    substitute_leaders: BTreeMap<&'a str, Node>,
    /// The times for which elections have paused the service, in ascending order.
    elections: Vec<Duration>,
}

/// Plays `episodes`, and returns a record of each that began. All faults have been asked to heal
/// on return, unless the last record has a [`Halt`].
pub fn play(
    episodes: &[Episode],
    (model, limits): (&ClusterModel, &Limits),
    seed: u64,
    cluster: &mut dyn Cluster,
) -> Vec<EpisodeRecord> {
    let pace = Pace::new(limits.time, cluster.now().time_ns);
    let mut player = Player {
        cluster,
        model,
        limits,
        rng: ChaCha8Rng::seed_from_u64(seed),
        bound: BTreeMap::new(),
        open: Vec::new(),
        injected: 0,
        round: 0,
        record: RoundRecord::default(),
        is_held: false,
        has_restarted: false,
        pace,
        has_given_up: false,
        answered_at_mark: 0,
        substitute_leaders: BTreeMap::new(),
        elections: Vec::new(),
    };
    let count = if limits.repeats {
        usize::MAX
    } else {
        episodes.len()
    };
    let mut records = Vec::new();
    for (number, episode) in (1..).zip(episodes).cycle().take(count) {
        player.pace.reserve_for(&episodes[number..]);
        if !player.pace.admits(episode, 1, player.cluster.now().time_ns) {
            continue;
        }
        let record = player.episode(number, episode);
        player.cluster.end(&record);
        let has_halted = record.halt.is_some();
        records.push(record);
        if has_halted {
            break;
        }
    }
    records
}

impl Player<'_> {
    fn episode(&mut self, number: usize, episode: &Episode) -> EpisodeRecord {
        self.cluster.begin(episode);
        self.bound.clear();
        let mut record = EpisodeRecord {
            number,
            theme: episode.theme.clone(),
            start_ns: self.cluster.now().time_ns,
            ..EpisodeRecord::default()
        };
        let mut result = self.round(0, &episode.setup);
        for (number, round) in (1..).zip(&episode.rounds) {
            if result.is_err() {
                break;
            }
            let start_ns = self.cluster.now().time_ns;
            result = self.round(number, &round.steps);
            let end_ns = self.cluster.now().time_ns;
            self.pace
                .note_round(Duration::from_nanos(end_ns - start_ns));
            let is_last =
                number == episode.rounds.len() || !self.pace.admits(episode, number + 1, end_ns);
            if is_last {
                result = result.and_then(|()| self.judge_open_faults());
            }
            self.record.end_ns = self.cluster.now().time_ns;
            record.rounds.push(std::mem::take(&mut self.record));
            if is_last {
                break;
            }
        }
        match result {
            Err(Break::Run(halt)) => record.halt = Some(halt),
            Err(Break::Episode(outage)) => record.outage = Some(outage),
            Ok(()) | Err(Break::Round) => {}
        }
        if record.halt.is_none()
            && let Err(Break::Run(halt)) = self.finish_episode()
        {
            record.halt = Some(halt);
        }
        // The restart has shown that a backward step caused this outage.
        if std::mem::take(&mut self.has_restarted) {
            record.outage = None;
        }
        record.end_ns = self.cluster.now().time_ns;
        record
    }

    /// Heals all faults and waits until every node serves. A later election must not hide a node
    /// that cannot rejoin.
    fn finish_episode(&mut self) -> Flow {
        self.set_held(false)?;
        self.heal(|_| true)?;
        self.await_recovery()
    }

    fn round(&mut self, number: usize, steps: &[RoundStep]) -> Flow {
        (self.round, self.record) = (number, RoundRecord::default());
        self.substitute_leaders.clear();
        let result = steps.iter().try_for_each(|step| self.step(step));
        if matches!(result, Err(Break::Round)) {
            self.set_held(false)?;
            self.judge_open_faults()?;
            return self.heal(|it| it.round > 0);
        }
        result?;
        self.await_ends(|it| it.is_timed)?;
        if hands_on_leader(steps) {
            return Ok(());
        }
        self.judge_open_faults()
    }

    fn step(&mut self, step: &RoundStep) -> Flow {
        let round = self.round;
        match step {
            RoundStep::Act(Step::Let { name, nodes }) => {
                let nodes = self.resolve(|bindings| nodes.nodes(bindings))?;
                self.bound.insert(name.clone(), nodes);
                Ok(())
            }
            RoundStep::Act(Step::Inject { fault, name, lasts }) => {
                self.inject(fault, name.clone(), *lasts).map(drop)
            }
            RoundStep::Act(Step::Admin(command)) => {
                let (id, class) = self.inject(command, None, None)?;
                if class != FaultKind::Admin {
                    return self.await_confirmation(id, self.limits.bound);
                }
                self.await_confirmation(id, self.patience())?;
                self.cluster.perform(Action::Heal(vec![id]));
                Ok(())
            }
            RoundStep::Act(Step::Heal(Heal::All)) => {
                let select = |it: &Open| it.round > 0 || round == 0;
                self.await_owed_service()?;
                self.restore_members(select)?;
                self.heal(select)
            }
            RoundStep::Act(Step::Heal(Heal::Named(name))) if name == EARLIER => {
                self.heal(|it| (1..round).contains(&it.round))
            }
            RoundStep::Act(Step::Heal(Heal::Named(name))) => {
                let id = self.named(name);
                self.heal(|it| Some(it.id) == id)
            }
            RoundStep::Act(Step::Workload(change)) => self.set_held(*change == Workload::Hold),
            RoundStep::Await(name) => match self.named(name) {
                Some(id) => self.await_confirmation(id, self.limits.election),
                None => Ok(()),
            },
            RoundStep::Until(condition, limit) => self.wait(condition, *limit),
            RoundStep::Pause(pause) => self.briefly(pause.length(self.election_time()), |_| false),
            RoundStep::Act(Step::Wait { .. } | Step::Expect { .. }) => Ok(()),
        }
    }

    /// Returns the id of the latest open fault with this `name`.
    fn named(&self, name: &str) -> Option<u32> {
        let found = self
            .open
            .iter()
            .rfind(|it| it.name.as_deref() == Some(name));
        found.map(|it| it.id)
    }

    fn inject(
        &mut self,
        text: &Template,
        name: Option<String>,
        lasts: Option<Duration>,
    ) -> Flow<(u32, FaultKind)> {
        use FaultKind::{Kill, Pause, PowerLoss, Stop};
        let text = timed(text, self.election_time());
        let text = self.resolve(|bindings| text.fill(bindings))?;
        let fault = self.model.parse(&text).map_err(|_| Break::Round)?;
        let class = fault.class();
        if class == FaultKind::Damage {
            self.await_catch_up()?;
        }
        let is_immediate =
            matches!(class, Kill | Pause | PowerLoss | Stop) && fault.trigger.is_none();
        self.injected += 1;
        let id = self.injected;
        if self.record.faults.is_empty() {
            self.record.start_ns = self.cluster.now().time_ns;
        }
        self.record.faults.push(id);
        self.open.push(Open {
            id,
            fault: fault.clone(),
            name,
            round: self.round,
            is_timed: lasts.is_some(),
        });
        let is_cut = class == FaultKind::Partition && fault.trigger.is_none();
        self.cluster.inject(FaultRequest { id, fault, lasts });
        if is_cut {
            // Even on a busy machine, no answer from before a cut may count as service under it.
            self.until(INSTALLATION, |it| it.is_settled(id))?;
        }
        let limit = match (is_immediate, is_cut) {
            (true, _) => self.limits.bound,
            (_, true) => Duration::ZERO,
            _ => INSTALLATION,
        };
        self.await_confirmation(id, limit)?;
        Ok((id, class))
    }

    fn set_held(&mut self, is_held: bool) -> Flow {
        self.is_held = is_held;
        self.cluster.perform(if is_held {
            Action::Hold
        } else {
            Action::Resume
        });
        let is_quiet = |it: &mut Self| !is_held || it.cluster.observe(false).under_way == 0;
        self.briefly(self.election_time(), is_quiet)
    }
}
