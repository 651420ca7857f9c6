//! Tests of situations that the harness's simulated cluster cannot produce.

mod generated;
mod lags;
mod outcomes;

use std::{cell::RefCell, collections::BTreeSet};

use super::*;
use crate::{
    deadline::DeadlineClock,
    engine::{
        Cluster, Demand, EngineSettings, FaultRequest, FaultStatus, Halt, Limits, NumberedStep,
        Outcome, Policy, StepEvent, StepSource, StepStatus,
    },
    episode::round::Round,
    fault::{ClusterModel, FaultSpec},
    network::gates::Gates,
    node::{Edge, Node},
    step::{NodeObservation, Observation, Workload},
    topology::Topology,
};

const TICK: Duration = Duration::from_millis(10);
const RESTART: Duration = Duration::from_secs(2);
const BOUND: Duration = Duration::from_secs(15);

/// Three nodes whose faults have no effect, except as the fields say.
#[derive(Default)]
struct Fake {
    now: Duration,
    answered: u64,
    /// The time before which no node reports that it leads.
    leader_at: Duration,
    /// The time after a request to heal at which the heal fails, if it does.
    heal_fails_after: Option<Duration>,
    /// Whether the cluster stops serving at the first request to heal.
    stalls: bool,
    /// Whether the cluster does not serve from the first fault to the first request to heal.
    is_fragile: bool,
    /// The node whose restart ends a stall.
    delayed_node: Option<Node>,
    /// The time before which no write is answered.
    serves_at: Duration,
    /// The time at which the nodes return from a fault that has a duration.
    back_at: Option<Duration>,
    heal_requested: Option<Duration>,
    /// The ids in all requests to heal.
    healing: Vec<u32>,
    /// Whether no fault is ever confirmed.
    is_immune: bool,
    /// Whether the nodes get only half of the time.
    is_busy: bool,
    /// The edge that every fault reports as closed.
    closed_edge: Option<Edge>,
    /// The nodes that every fault reports as affected.
    affected: Vec<Node>,
    /// The node that never has a process.
    down: Option<Node>,
    /// The time of the first request to restart the nodes that have exited.
    revived: Option<Duration>,
    injected: Vec<String>,
    events: Vec<StepEvent>,
}

impl DeadlineClock for Fake {
    fn worked_since(&self, start_ns: u64) -> Duration {
        let elapsed = self.elapsed_since(start_ns);
        if self.is_busy { elapsed / 2 } else { elapsed }
    }

    fn now_ns(&self) -> u64 {
        self.now.as_nanos().try_into().unwrap()
    }
}

impl Cluster for Fake {
    fn tick(&mut self) -> bool {
        self.now += TICK;
        let is_stalled = match self.heal_requested {
            Some(_) => self.stalls,
            None => self.is_fragile && !self.injected.is_empty(),
        };
        self.answered += u64::from(!is_stalled && self.now >= self.serves_at);
        true
    }

    fn observe(&self, _: bool) -> Observation {
        let observe = |node| NodeObservation {
            runs: self.down != Some(node) && self.back_at.is_none_or(|time| self.now >= time),
            ok: self.answered,
            ..NodeObservation::default()
        };
        Observation {
            leaders: Vec::from_iter((self.now >= self.leader_at).then_some(Node(1))),
            nodes: Node::first(3).map(observe).collect(),
            ..Observation::default()
        }
    }

    fn inject(&mut self, request: FaultRequest) {
        let fault = request.fault.to_string();
        self.stalls &= self
            .delayed_node
            .is_none_or(|node| fault != format!("kill {node}"));
        self.injected.push(fault);
        self.back_at = request.lasts.map(|_| self.now + RESTART);
        self.serves_at = self.back_at.unwrap_or(self.serves_at);
    }

    fn heal(&mut self, ids: &[u32]) {
        self.healing.extend(ids);
        self.heal_requested.get_or_insert(self.now);
    }

    fn fault(&self, id: u32) -> FaultStatus {
        let delay = self.heal_fails_after.unwrap_or_default();
        let requested = self.heal_requested.filter(|_| self.healing.contains(&id));
        let end = self.back_at.or(requested);
        let end = end.filter(|time| self.now >= *time + delay);
        FaultStatus {
            is_confirmed: !self.is_immune,
            nodes: self.affected.clone(),
            edges: self.closed_edge.into_iter().collect(),
            healed: end.map(|_| self.heal_fails_after.is_none()),
            ..FaultStatus::default()
        }
    }

    fn revive(&mut self) -> bool {
        self.revived.get_or_insert(self.now);
        true
    }

    fn stepped_back(&mut self, _: u64) -> Vec<Node> {
        Vec::from_iter(self.delayed_node)
    }

    fn gates(&self) -> Option<&dyn Gates> {
        self.closed_edge.map(|_| &SilentGates as &dyn Gates)
    }

    fn set_workload(&mut self, _: Workload) {}

    fn report(&mut self, event: StepEvent) {
        self.events.push(event);
    }
}

/// Gates at which no message ever arrives.
struct SilentGates;

impl Gates for SilentGates {
    fn close(&self, _: u32, _: &BTreeSet<Edge>) {}

    fn open(&self, _: u32) {}

    fn is_closed(&self, _: Edge) -> bool {
        true
    }

    fn arrived(&self, _: &BTreeSet<Edge>) -> usize {
        0
    }

    fn waiting(&self, _: &BTreeSet<Edge>) -> usize {
        0
    }

    fn release(&self, _: &BTreeSet<Edge>, _: usize) -> usize {
        0
    }

    fn discard(&self, _: &BTreeSet<Edge>) -> usize {
        0
    }
}

impl EpisodeListener for RefCell<Vec<EpisodeRecord>> {
    fn begin(&self, _: &Episode) -> Option<String> {
        None
    }

    fn end(&self, record: EpisodeRecord, _: Duration) {
        self.borrow_mut().push(record);
    }
}

fn play_round(cluster: &mut Fake, steps: &[&str]) -> EpisodeRecord {
    play_rounds(cluster, &[steps])
}

fn play_rounds(cluster: &mut Fake, rounds: &[&[&str]]) -> EpisodeRecord {
    play_episodes(cluster, &[episode(rounds)], None).remove(0)
}

fn episode(rounds: &[&[&str]]) -> Episode {
    let rounds = rounds
        .iter()
        .map(|steps| Round::of(steps.iter().map(|step| step.parse().unwrap()).collect()));
    Episode {
        rounds: rounds.collect(),
        ..Episode::default()
    }
}

fn play_episodes(
    cluster: &mut Fake,
    episodes: &[Episode],
    time: Option<Duration>,
) -> Vec<EpisodeRecord> {
    let records = RefCell::new(Vec::new());
    let passes = Passes::OnceWithin(time.unwrap_or(Duration::MAX));
    play(
        &mut Engine::new(&settings(), cluster),
        episodes,
        passes,
        None,
        Forecast::default(),
        &records,
    );
    records.into_inner()
}

fn settings() -> EngineSettings {
    let mut model = ClusterModel::new(Topology::uniform(3));
    model.admin = crate::backend::AdminCommandKind::ALL.into();
    model.topology.roles[0].reports_leader = true;
    let limits = Limits {
        request_timeout: Duration::from_secs(1),
        election_timeout: Duration::from_secs(3),
        recovery_bound: BOUND,
        demand: Demand::CleanPartitions,
        is_service_promised: true,
        do_nodes_rejoin: false,
        delay_max: Duration::ZERO,
        nodes_with_clients: Node::first(3).collect(),
    };
    EngineSettings {
        model,
        policy: Policy::EPISODES,
        limits,
        seed: 1,
    }
}

#[test]
fn slow_run_keeps_time_for_its_required_episodes() {
    let optional = episode(&[&["wait 2s"][..]; 4]);
    let required = Episode {
        required: true,
        ..optional.clone()
    };
    let episodes = [required.clone(), optional.clone(), optional, required];
    for (limit, expected) in [
        (40, &[(1, 4), (2, 4), (3, 4), (4, 4)][..]),
        (19, &[(1, 4), (2, 2), (4, 4)]),
        (9, &[(1, 2), (4, 4)]),
    ] {
        let limit = Some(Duration::from_secs(limit));
        let records = play_episodes(&mut Fake::default(), &episodes, limit);
        let played = records
            .iter()
            .map(|record| (record.number, record.rounds.len()));
        assert_eq!(Vec::from_iter(played), expected, "{limit:?}");
    }
}

#[test]
fn slow_theme_takes_at_most_a_quarter_of_the_run() {
    let mut episodes = vec![episode(&[&["wait 1 election"][..]; 4]); 8];
    episodes[3] = episode(&[&["wait 4 elections"][..]; 8]);
    let estimated = episodes.iter().map(|it| (it, Duration::from_secs(2)));
    let forecast = Forecast::new(estimated, 0, true);

    let (records, settings) = (RefCell::new(Vec::new()), settings());
    let mut cluster = Fake::default();
    let mut engine = Engine::new(&settings, &mut cluster);
    play(
        &mut engine,
        &episodes,
        Passes::OnceWithin(Duration::MAX),
        None,
        forecast,
        &records,
    );

    let rounds = Vec::from_iter(records.into_inner().iter().map(|it| it.rounds.len()));
    assert_eq!(rounds, [4, 4, 4, 2, 4, 4, 4, 4]);
}

#[test]
fn node_with_a_backward_step_is_restarted_only_if_the_cluster_stalls() {
    let steps = ["inject clock n2: +3600s", "heal all", "wait ok 1"];
    for (stalls, delayed_node, kills, halt) in [
        (true, Some(Node(2)), 1, None),
        (true, None, 0, Some(Halt::Unrecovered)),
        (false, Some(Node(2)), 0, None),
    ] {
        let mut cluster = Fake {
            stalls,
            delayed_node,
            ..Fake::default()
        };
        let record = play_round(&mut cluster, &steps);
        assert_eq!(cluster.injected[1..], ["kill n2"][..kills]);
        assert_eq!(record.halt, halt);
        assert_eq!(record.outage.is_some(), stalls);
        assert_eq!(record.needed_clock_restart, kills > 0);
    }
}

#[test]
fn silence_while_members_are_restored_is_an_outage() {
    for change in ["inject shrink n3", "inject shrink n2 n3: isolated"] {
        for (stalls, time) in [(false, 2 * BOUND), (true, 2 * BOUND), (true, BOUND / 2)] {
            let mut cluster = Fake {
                heal_fails_after: Some(time),
                stalls,
                ..Fake::default()
            };
            let record = play_round(&mut cluster, &[change, "heal all"]);
            assert_eq!(record.outage.is_some(), stalls, "{change}");
            assert_eq!(record.halt, Some(Halt::Unhealed), "{change}");
        }
    }
}

#[test]
fn exited_member_is_restarted_while_members_are_restored() {
    let mut cluster = Fake {
        heal_fails_after: Some(2 * BOUND),
        stalls: true,
        down: Some(Node(2)),
        ..Fake::default()
    };
    let record = play_round(&mut cluster, &["inject shrink n3", "heal all"]);

    assert!(record.outage.is_none());
    assert!(cluster.revived.unwrap() < cluster.heal_requested.unwrap() + BOUND);
}

#[test]
fn only_a_wait_for_a_leader_leaves_the_demand_to_the_next_round() {
    for (steps, held) in [
        (&["inject kill n2"][..], &[1][..]),
        (&["inject kill n2", "wait ok 1 or 100ms"], &[1]),
        (&["inject kill n2", "let $no = $one except $all"], &[1]),
        (&["inject kill n2", "wait leader or 100ms"], &[1]),
        (&["wait leader", "inject kill n2"], &[1]),
        (&["inject kill n2", "wait leader"], &[1, 2]),
    ] {
        let mut cluster = Fake {
            is_fragile: true,
            ..Fake::default()
        };
        let record = play_rounds(&mut cluster, &[steps, steps]);
        assert_eq!(record.outage.unwrap().faults, held, "{steps:?}");
    }
}

#[test]
fn round_includes_the_service_that_its_end_demands() {
    for wait in ["wait ok 1 or 20ms", "wait leader"] {
        let mut cluster = Fake {
            serves_at: BOUND / 2,
            ..Fake::default()
        };
        let record = play_round(&mut cluster, &["inject kill n2", wait]);
        assert!(
            Duration::from_nanos(record.rounds[0].end_ns) >= BOUND / 2,
            "{wait}"
        );
    }
}

#[test]
fn round_waits_for_the_leader_of_a_serving_cluster() {
    for (leader_at, injected) in [(BOUND / 2, &["kill n1"][..]), (2 * BOUND, &[])] {
        let mut cluster = Fake {
            leader_at,
            ..Fake::default()
        };
        play_round(&mut cluster, &["inject kill $leader"]);
        assert_eq!(cluster.injected, injected);
    }
}

#[test]
fn wait_outlasts_a_restart_that_is_slower_than_elections() {
    let mut cluster = Fake {
        serves_at: RESTART / 10,
        ..Fake::default()
    };
    let steps = ["wait ok 1", "inject kill n1 n2 for 10ms", "wait ok 1"];
    let record = play_round(&mut cluster, &steps);
    assert!(Duration::from_nanos(record.rounds[0].end_ns) >= cluster.back_at.unwrap());
}

#[test]
fn times_in_faults_follow_only_changes_of_leader() {
    // Without a measured election, a third of the timeout applies.
    let leader_at = Duration::from_secs(2);
    for (wait, serves_at, delay) in [
        ("wait leader is not n2", leader_at, "1s"),
        // The deposed leader keeps answering.
        ("wait leader is not n2", leader_at / 10, "1s"),
        ("wait ok 1", leader_at, "500ms"),
    ] {
        let mut cluster = Fake {
            leader_at,
            serves_at,
            ..Fake::default()
        };
        let fault = "inject packets all: delay 0.5 elections, loss 5%";
        play_round(&mut cluster, &[wait, fault]);
        let expected = format!("packets all: delay {delay}, loss 5%");
        assert_eq!(
            cluster.injected,
            [expected.parse::<FaultSpec>().unwrap().to_string()]
        );
    }
}
