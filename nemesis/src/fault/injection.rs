//! One planned fault from its time to its record: what all kinds of faults have in common.

mod cause;
mod outcome;
mod record;
mod reservation;
mod serving;
mod trigger;

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use rand::{Rng, SeedableRng, rngs::ChaCha8Rng};

use self::trigger::TriggerSchedule;
pub use self::{
    cause::trusted_caches,
    record::{FaultEvent, FaultPhase, FaultRecord},
};
pub(crate) use self::{
    outcome::{
        Abort, Failures, FaultResult, at_least_one, at_least_one_ended, each, each_in_parallel,
    },
    reservation::{NodeReservations, ReservationGuard, ReservedNode},
    serving::{LATE_EXIT, STARTS_MAX},
};
use crate::{
    disk::Disks,
    fault::PlannedFault,
    lever::{Admin, Levers, Observer},
    network::Network,
    node::{Edge, Node},
    process::Lifecycle,
    proof::{Effect, Proof},
    sync::Stop,
    text::spaced,
};

/// Between two looks at something that the injector can only ask for.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long the injector waits for what it does not control.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeouts {
    /// For a leader to be known when a fault wants one.
    pub leader: Duration,
    /// For a restarted process to serve, and for a node that another fault has reserved.
    pub serving: Duration,
    /// For a node that serves on a damaged disk to find out, from the others, that it must not.
    pub refusal: Duration,
    /// For the first members to be back after a heal: other faults may still be in the way.
    pub members: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            leader: Duration::from_secs(1),
            serving: Duration::from_secs(10),
            refusal: Duration::from_millis(300),
            members: Duration::from_secs(30),
        }
    }
}

/// Everything a run of a schedule needs; how it runs stands in `injector.rs`.
pub struct Injector<'a> {
    /// How many nodes the cluster has at first.
    pub nodes: u16,
    /// How many spares run besides.
    pub spares: u16,
    /// What can be pulled.
    pub levers: &'a Levers,
    /// Who is asked about leaders and restarted nodes.
    pub observer: &'a dyn Observer,
    /// The harness's clock, in nanoseconds.
    pub clock: &'a (dyn Fn() -> u64 + Sync),
    /// Gets every event as it happens.
    pub sink: &'a (dyn Fn(FaultEvent) + Sync),
    /// Ends the run early.
    pub stop: &'a Stop,
    /// The plan's seed: what decides by chance about packets.
    pub seed: u64,
    /// How long to wait.
    pub patience: Timeouts,
}

/// One planned fault under way. Each family of faults adds its methods in its own folder.
pub(crate) struct Injection<'a> {
    pub(crate) injector: &'a Injector<'a>,
    pub(crate) planned: &'a PlannedFault,
    /// Which nodes other faults of the same schedule have.
    pub(crate) reservations: Option<&'a NodeReservations>,
    /// When it was to be injected.
    pub(crate) due: Instant,
    /// When to heal.
    heal_at: Instant,
    /// Who `leader` and the like meant, where what is done names only edges.
    pub(crate) role_holders: Vec<Node>,
    /// Who said that they lead when its time came, where that had to be asked.
    pub(crate) leaders: Vec<Node>,
    trigger_schedule: TriggerSchedule,
    /// The triggers so far, each with its time.
    triggers: Vec<String>,
    nodes: Vec<Node>,
    edges: Vec<Edge>,
    window_ns: Option<(u64, u64)>,
    /// Whether a proof was announced.
    pub(crate) is_installed: bool,
    /// The processes that met it, of a fault that may end one.
    pub(crate) met_by: Vec<(Node, u32)>,
}

impl<'a> Injection<'a> {
    pub(crate) fn new(
        injector: &'a Injector<'a>,
        planned: &'a PlannedFault,
        start: Instant,
    ) -> Self {
        Self {
            injector,
            planned,
            reservations: None,
            due: start + Duration::from_millis(planned.at_ms),
            heal_at: start + Duration::from_millis(planned.heal_ms()),
            role_holders: Vec::new(),
            leaders: Vec::new(),
            trigger_schedule: TriggerSchedule::of(Duration::from_millis(planned.for_ms)),
            triggers: Vec::new(),
            nodes: Vec::new(),
            edges: Vec::new(),
            window_ns: None,
            is_installed: false,
            met_by: Vec::new(),
        }
    }

    /// The lever of processes; `which` says what they were wanted for, where there is none.
    pub(crate) fn processes(&self, which: &str) -> Result<&'a dyn Lifecycle, Abort> {
        let processes = self.injector.levers.processes.as_deref();
        processes.ok_or_else(|| Abort::skipped(format!("there are no processes {which} here")))
    }

    pub(crate) fn network(&self, which: &str) -> Result<&'a dyn Network, Abort> {
        let network = self.injector.levers.network.as_deref();
        network.ok_or_else(|| Abort::skipped(format!("there is no network {which} here")))
    }

    pub(crate) fn disks(&self) -> Result<&'a dyn Disks, Abort> {
        let disks = self.injector.levers.disks.as_deref();
        disks.ok_or_else(|| Abort::skipped("there is no disk of ours under the nodes' data"))
    }

    pub(crate) fn admin(&self) -> Result<&'a dyn Admin, Abort> {
        let admin = self.injector.levers.admin.as_deref();
        admin.ok_or_else(|| Abort::skipped("the target takes no orders of an administrator"))
    }

    /// How many nodes run: those of the cluster, and the spares.
    pub(crate) fn node_count(&self) -> u16 {
        self.injector.nodes + self.injector.spares
    }

    /// Where what this fault does to a node by chance comes from: the plan's seed, its id and the
    /// node.
    pub(crate) fn seed_of(&self, node: Node) -> u64 {
        let mut rng = ChaCha8Rng::seed_from_u64(self.injector.seed);
        rng.set_stream(u64::from(self.planned.id) << 16 | u64::from(node.0));
        rng.next_u64()
    }

    /// Who leads; waits for somebody to, but not into the second half of the fault's time.
    pub(crate) fn find_leaders(&self) -> Vec<Node> {
        let half = Duration::from_millis(self.planned.for_ms / 2);
        self.find_leaders_within(half)
    }

    /// The same, within this time.
    pub(crate) fn find_leaders_within(&self, most: Duration) -> Vec<Node> {
        let until = Instant::now() + self.injector.patience.leader.min(most);
        let mut leaders = self.injector.observer.leaders();
        while leaders.is_empty() && Instant::now() < until && !self.wait_to_poll() {
            leaders = self.injector.observer.leaders();
        }
        leaders
    }

    /// Waits a little; returns whether a stop was requested meanwhile.
    pub(crate) fn wait_to_poll(&self) -> bool {
        self.wait_to_poll_after(POLL_INTERVAL)
    }

    /// Waits so long; returns whether a stop was requested meanwhile.
    pub(crate) fn wait_to_poll_after(&self, interval: Duration) -> bool {
        self.injector.stop.wait_for(interval)
    }

    /// Waits a little whether or not a stop was requested.
    pub(crate) fn sleep_to_poll(&self) {
        std::thread::sleep(POLL_INTERVAL);
    }

    /// Whether it is time to heal.
    pub(crate) fn is_over(&self) -> bool {
        Instant::now() >= self.heal_at || self.injector.stop.is_requested()
    }

    /// Whether it is time to heal a fault that nobody has met yet. While other faults keep all the
    /// nodes down that it concerns, nobody could: its time then counts from when one is back.
    pub(crate) fn is_over_unmet(&mut self, concerned: &BTreeSet<Node>) -> bool {
        let patience = Duration::from_millis(self.planned.for_ms) + self.injector.patience.serving;
        let is_away = || {
            let reservations = self.reservations;
            reservations
                .is_some_and(|reservations| reservations.all_reserved(concerned, self.planned.id))
        };
        let now = Instant::now();
        if now < self.due + patience && is_away() {
            self.lasts_from(now);
        }
        self.is_over()
    }

    /// Whether it is time to give up on what only a leader can do: later than the heal, by as long
    /// as it takes to elect one.
    pub(crate) fn is_overdue(&self) -> bool {
        let by_then = self.heal_at + self.injector.patience.leader;
        Instant::now() >= by_then || self.injector.stop.is_requested()
    }

    /// It lasts as long as planned, from this moment on.
    pub(crate) fn lasts_from(&mut self, moment: Instant) {
        self.heal_at = moment + Duration::from_millis(self.planned.for_ms);
    }

    /// Keeps the fault until it is time to heal, and announces that.
    pub(crate) fn await_healing(&mut self) {
        self.injector.stop.wait_until(self.heal_at);
        self.healing();
    }

    /// Announces that the lever is about to be pulled.
    pub(crate) fn injecting(&mut self, nodes: Vec<Node>, edges: Vec<Edge>, what: &str) {
        (self.nodes, self.edges) = (nodes, edges);
        self.emit(FaultPhase::Injecting, None, self.with_triggers(what));
    }

    /// The same of a fault that hits no edges.
    pub(crate) fn injecting_at(&mut self, nodes: &BTreeSet<Node>, what: &str) {
        self.injecting(nodes.iter().copied().collect(), Vec::new(), what);
    }

    /// Takes down a trigger: told with what came of it.
    pub(crate) fn record_trigger(&mut self, what: &str) {
        let since = self.window_ns.map_or(0, |(from, _)| from);
        let after_ms = (self.injector.clock)().saturating_sub(since) / 1_000_000;
        if !self
            .triggers
            .iter()
            .any(|trigger| trigger.starts_with(what))
        {
            self.triggers.push(format!("{what} after {after_ms} ms"));
        }
    }

    /// The message with the role holders before it, and the triggers so far behind it.
    fn with_triggers(&self, message: &str) -> String {
        let mut all = String::new();
        if !self.role_holders.is_empty() {
            all = format!("{}: ", spaced(&self.role_holders));
        }
        all.push_str(message);
        if !self.triggers.is_empty() {
            all.push_str(&format!(" ({})", self.triggers.join(", ")));
        }
        all
    }

    /// The lever is pulled: from here to [`Injection::healing`] the fault is in force.
    pub(crate) fn mark_in_force(&mut self) {
        self.mark_in_force_since((self.injector.clock)());
    }

    /// The same where it was at that time, on the harness's clock.
    pub(crate) fn mark_in_force_since(&mut self, time_ns: u64) {
        self.window_ns = Some((time_ns, time_ns));
    }

    /// Announces the proof, unless one was announced before.
    pub(crate) fn installed(&mut self, proof: &Proof) {
        if std::mem::replace(&mut self.is_installed, true) {
            return;
        }
        let message = self.with_triggers(&proof.to_string());
        self.emit(FaultPhase::Installed, Some(proof.clone()), message);
    }

    /// The lever is about to be put back.
    pub(crate) fn healing(&mut self) {
        let why = if self.injector.stop.is_requested() {
            "the run is stopped"
        } else {
            "its time is over"
        };
        self.emit(FaultPhase::Healing, None, why.to_owned());
        if let Some((_, end)) = &mut self.window_ns {
            *end = (self.injector.clock)();
        }
    }

    /// The end of a fault that was given up.
    pub(crate) fn abort(self, abort: Abort) -> FaultRecord {
        let effect = if abort.is_skipped {
            Effect::Skipped(abort.why)
        } else {
            Effect::Indeterminate(abort.why)
        };
        self.finish(effect, abort.healed)
    }

    /// The end of a fault that was tried: emits its last event.
    pub(crate) fn finish(self, mut effect: Effect, healed: bool) -> FaultRecord {
        let left = if healed { "" } else { "; it may not be undone" };
        if let Effect::NoEffect(why) | Effect::Indeterminate(why) = &mut effect {
            *why = self.with_triggers(why);
        }
        let (step, proof, message) = match &effect {
            Effect::Installed(proof) => {
                let step = if healed {
                    FaultPhase::Healed
                } else {
                    FaultPhase::Indeterminate
                };
                let message = self.with_triggers(&proof.to_string());
                (step, Some(proof.clone()), message)
            }
            Effect::Skipped(why) => (FaultPhase::Skipped, None, why.clone()),
            Effect::NoEffect(why) => (FaultPhase::NoEffect, None, why.clone()),
            Effect::Indeterminate(why) => (FaultPhase::Indeterminate, None, why.clone()),
        };
        self.emit(step, proof, message + left);
        FaultRecord {
            planned: self.planned.clone(),
            nodes: self.nodes,
            window_ns: self.window_ns,
            effect,
            healed,
            met_by: self.met_by,
        }
    }

    fn emit(&self, what: FaultPhase, proof: Option<Proof>, message: String) {
        (self.injector.sink)(FaultEvent {
            time_ns: (self.injector.clock)(),
            fault: self.planned.id,
            class: self.planned.fault.class(),
            what,
            nodes: self.nodes.clone(),
            edges: self.edges.clone(),
            proof,
            message,
        });
    }
}
