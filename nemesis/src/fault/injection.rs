//! The lifecycle that all faults share, from injection to the final record.

mod cause;
mod driver;
pub(crate) mod election;
mod event;
mod outcome;
mod point;
mod protocol;
mod report;
mod reservation;
mod send;
mod serving;
mod stimulus;
mod triggered;

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use rand::{Rng, SeedableRng, rngs::ChaCha8Rng};

pub use self::{
    driver::{FaultDriver, Timeouts},
    report::{FaultPhase, FaultReport, FaultUpdate},
};
use self::{election::Election, stimulus::StimulusSchedule};
pub(crate) use self::{
    outcome::{
        Abort, Failures, FaultResult, at_least_one, at_least_one_ended, each, each_in_parallel,
    },
    reservation::{NodeReservations, ReservationGuard, ReservedNode},
    serving::{LATE_EXIT, STARTS_MAX},
    stimulus::Stimulus,
};
use crate::{
    backend::Admin,
    clock::ClockUsage,
    disk::Disks,
    fault::ScheduledFault,
    network::Network,
    node::{Edge, Node},
    process::Lifecycle,
    proof::{Cause, Confirmation, FaultEffect},
    text::{joined, spaced},
};

/// The default interval between polls of process, disk and leader state.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The state of one fault while it is being injected. Each fault family adds its own methods.
pub(crate) struct Injection<'a> {
    pub(crate) driver: &'a FaultDriver<'a>,
    pub(crate) planned: &'a ScheduledFault,
    /// The nodes reserved by the faults of the same schedule, or `None` outside a schedule.
    pub(crate) reservations: Option<&'a NodeReservations>,
    /// The election that must end before the fault is healed, if there is one.
    pub(crate) election: Option<&'a Election<'a>>,
    /// The scheduled injection time.
    pub(crate) due: Instant,
    /// The time at which to heal the fault.
    heal_at: Instant,
    /// For a network fault on a role such as `leader`, the nodes that held the role.
    pub(crate) role_holders: Vec<Node>,
    /// The nodes that claimed leadership at injection time. Empty if the fault needs no leader.
    pub(crate) leaders: Vec<Node>,
    stimulus_schedule: StimulusSchedule,
    /// The stimuli (actions that force a node to exercise the fault) applied so far, each with the
    /// milliseconds from injection to its first use.
    stimuli: Vec<(Stimulus, u64)>,
    nodes: Vec<Node>,
    edges: Vec<Edge>,
    /// The time of the first `injecting` event.
    began_ns: Option<u64>,
    window_ns: Option<(u64, u64)>,
    /// Whether the fault has been reported as confirmed.
    pub(crate) is_installed: bool,
    /// The node and pid of each process that was affected by the fault. Recorded only for faults
    /// that can make a process exit, so that such an exit can be attributed to them.
    pub(crate) met_by: Vec<(Node, u32)>,
    pub(crate) clock_usage: ClockUsage,
    /// The crash point at which the fault is injected, once it has been reached.
    reached: Option<point::Reached>,
    /// The node on which the fault's trigger fired.
    pub(crate) source: Option<Node>,
    /// The time at which the event that the fault waited for was noticed, until it is active.
    noticed: Option<Instant>,
    /// The packet, event or place that the fault was aimed at, once that is known.
    pub(crate) cause: Option<Cause>,
}

impl<'a> Injection<'a> {
    pub(crate) fn new(
        driver: &'a FaultDriver<'a>,
        planned: &'a ScheduledFault,
        start: Instant,
    ) -> Self {
        Self {
            driver,
            planned,
            reservations: None,
            election: None,
            due: start + Duration::from_millis(planned.at_ms),
            heal_at: start + Duration::from_millis(planned.heal_ms()),
            role_holders: Vec::new(),
            leaders: Vec::new(),
            stimulus_schedule: StimulusSchedule::of(Duration::from_millis(planned.for_ms)),
            stimuli: Vec::new(),
            nodes: Vec::new(),
            edges: Vec::new(),
            began_ns: None,
            window_ns: None,
            is_installed: false,
            met_by: Vec::new(),
            clock_usage: ClockUsage::default(),
            reached: None,
            source: None,
            noticed: None,
            cause: None,
        }
    }

    /// Returns the process backend, or skips the fault if there is none.
    pub(crate) fn processes(&self) -> Result<&'a dyn Lifecycle, Abort> {
        let processes = self.driver.backends.processes.as_deref();
        processes.ok_or_else(|| Abort::skipped("no process backend is available"))
    }

    pub(crate) fn network(&self) -> Result<&'a dyn Network, Abort> {
        let network = self.driver.backends.network.as_deref();
        network.ok_or_else(|| Abort::skipped("no network backend is available"))
    }

    pub(crate) fn disks(&self) -> Result<&'a dyn Disks, Abort> {
        let disks = self.driver.backends.disks.as_deref();
        disks.ok_or_else(|| Abort::skipped("no disk backend is available"))
    }

    pub(crate) fn admin(&self) -> Result<&'a dyn Admin, Abort> {
        let admin = self.driver.backends.admin.as_deref();
        admin.ok_or_else(|| Abort::skipped("the target does not support admin commands"))
    }

    /// Returns the number of nodes, including spares.
    pub(crate) fn node_count(&self) -> u16 {
        self.driver.model.topology.count() + self.driver.spares
    }

    /// Returns the replication group whose leader the fault refers to.
    pub(crate) fn group(&self) -> &'a str {
        self.driver
            .model
            .topology
            .group(self.planned.fault.scope.as_deref())
    }

    /// Returns the nodes that claim to lead the fault's group, highest term first.
    pub(crate) fn current_leaders(&self) -> Vec<Node> {
        let mut leaders = self.driver.observer.leaders();
        leaders.retain(|node| self.driver.model.topology.contains(self.group(), *node));
        leaders
    }

    /// Returns the leader of the fault's group, if one is known.
    pub(crate) fn current_leader(&self) -> Option<Node> {
        self.current_leaders().first().copied()
    }

    /// Returns the seed for this fault's random choices on `node`, derived from the plan's seed,
    /// the fault's id and the node. `Node(0)`, which does not exist, stands for the fault as a
    /// whole.
    pub(crate) fn seed_of(&self, node: Node) -> u64 {
        let mut rng = ChaCha8Rng::seed_from_u64(self.driver.seed);
        rng.set_stream(u64::from(self.planned.id) << 16 | u64::from(node.0));
        rng.next_u64()
    }

    /// Returns the nodes that claim leadership, waiting for one for at most half the fault's
    /// duration.
    pub(crate) fn find_leaders(&self) -> Vec<Node> {
        let half = Duration::from_millis(self.planned.for_ms / 2);
        self.find_leaders_within(half)
    }

    /// Returns the nodes that claim leadership, waiting for one for at most `limit` or the leader
    /// timeout, whichever is shorter.
    pub(crate) fn find_leaders_within(&self, limit: Duration) -> Vec<Node> {
        let until = Instant::now() + self.driver.timeouts.leader.min(limit);
        let mut leaders = self.current_leaders();
        while leaders.is_empty() && Instant::now() < until && !self.wait_to_poll() {
            leaders = self.current_leaders();
        }
        leaders
    }

    /// Waits for one poll interval. Returns true if a stop was requested.
    pub(crate) fn wait_to_poll(&self) -> bool {
        self.wait_to_poll_after(POLL_INTERVAL)
    }

    /// Waits for `interval`. Returns true if a stop was requested.
    pub(crate) fn wait_to_poll_after(&self, interval: Duration) -> bool {
        self.driver.stop.wait_for(interval)
    }

    /// Sleeps for one poll interval, even if a stop was requested.
    pub(crate) fn sleep_to_poll(&self) {
        std::thread::sleep(POLL_INTERVAL);
    }

    /// Returns true if the fault's duration has elapsed or a stop was requested.
    pub(crate) fn is_over(&self) -> bool {
        Instant::now() >= self.heal_at || self.driver.stop.is_requested()
    }

    /// Returns true if it is time to heal a fault that has affected nothing yet. It cannot affect
    /// anything while other faults keep all `concerned` nodes down, so its duration restarts when
    /// one of them is back. The extension is bounded by the serving timeout.
    pub(crate) fn is_over_unless_postponed(&mut self, concerned: &BTreeSet<Node>) -> bool {
        let reservations = self.reservations;
        if reservations.is_some_and(|all| all.all_reserved(concerned, self.planned.id)) {
            self.postpone();
        }
        self.is_over()
    }

    /// Restarts the fault's duration, unless it has already been extended by the serving timeout.
    pub(crate) fn postpone(&mut self) {
        let extension = Duration::from_millis(self.planned.for_ms) + self.driver.timeouts.serving;
        let now = Instant::now();
        if now < self.due + extension {
            self.restart_duration(now);
        }
    }

    /// Returns true if it is time to give up on an action that needs a leader. The deadline is the
    /// healing time plus the leader timeout.
    pub(crate) fn is_overdue(&self) -> bool {
        let deadline = self.heal_at + self.driver.timeouts.leader;
        Instant::now() >= deadline || self.driver.stop.is_requested()
    }

    /// Restarts the fault's planned duration at `moment`.
    pub(crate) fn restart_duration(&mut self, moment: Instant) {
        self.heal_at = moment + Duration::from_millis(self.planned.for_ms);
    }

    /// Waits until it is time to heal, then emits the `healing` event.
    pub(crate) fn await_healing(&mut self) {
        self.await_election();
        self.driver.stop.wait_until(self.heal_at);
        self.healing();
    }

    /// Records the affected nodes and edges, and emits the `injecting` event.
    pub(crate) fn injecting(&mut self, nodes: Vec<Node>, edges: Vec<Edge>, action: &str) {
        self.nodes = nodes;
        self.edges = edges;
        self.began_ns.get_or_insert_with(|| (self.driver.clock)());
        self.emit(FaultPhase::Injecting, None, self.annotate(action));
    }

    /// Emits the `injecting` event for a fault that affects only nodes.
    pub(crate) fn injecting_at(&mut self, nodes: &BTreeSet<Node>, action: &str) {
        self.injecting(nodes.iter().copied().collect(), Vec::new(), action);
    }

    /// Records the first use of `stimulus`, for inclusion in later event messages.
    pub(crate) fn record_stimulus(&mut self, stimulus: Stimulus) {
        let since = self.window_ns.map_or(0, |(from, _)| from);
        let after_ms = (self.driver.clock)().saturating_sub(since) / 1_000_000;
        if self.stimuli.iter().all(|(used, _)| *used != stimulus) {
            self.stimuli.push((stimulus, after_ms));
        }
    }

    /// Returns `message` prefixed with the role holders and followed by the stimuli applied so far.
    fn annotate(&self, message: &str) -> String {
        let mut text = String::new();
        if !self.role_holders.is_empty() {
            text = format!("{}: ", spaced(&self.role_holders));
        }
        text.push_str(message);
        if !self.stimuli.is_empty() {
            let stimuli = self.stimuli.iter();
            let stimuli = stimuli.map(|(stimulus, ms)| format!("{stimulus} after {ms} ms"));
            text.push_str(&format!(" ({})", joined(stimuli, ", ")));
        }
        text
    }

    /// Starts the fault's active window now. [`Injection::healing`] ends it.
    pub(crate) fn mark_active(&mut self) {
        self.mark_active_since((self.driver.clock)());
    }

    /// Starts the fault's active window at `time_ns` on the harness's clock.
    pub(crate) fn mark_active_since(&mut self, time_ns: u64) {
        // The window of a fault that restarted its nodes to reach a crash point is already open.
        let start_ns = match self.window_ns {
            Some((start_ns, _)) if self.reached.is_some() => start_ns,
            _ => time_ns,
        };
        self.window_ns = Some((start_ns, time_ns));
        self.record_delay();
        self.release_trigger();
    }

    /// Emits the `installed` event with `proof`. Later calls do nothing.
    pub(crate) fn installed(&mut self, proof: &Confirmation) {
        if std::mem::replace(&mut self.is_installed, true) {
            return;
        }
        let proof = self.with_trigger(proof.clone());
        let message = self.annotate(&proof.to_string());
        self.emit(FaultPhase::Installed, Some(proof), message);
    }

    /// Emits the `healing` event and ends the fault's active window.
    pub(crate) fn healing(&mut self) {
        let reason = if self.driver.stop.is_requested() {
            "healing was requested"
        } else {
            "duration elapsed"
        };
        self.emit(FaultPhase::Healing, None, reason.to_owned());
        self.extend_window();
    }

    /// Records that the fault has been active until now.
    pub(crate) fn extend_window(&mut self) {
        if let Some((_, end)) = &mut self.window_ns {
            *end = (self.driver.clock)();
        }
    }

    /// Ends the fault as skipped or indeterminate, and returns its record.
    pub(crate) fn abort(self, abort: Abort) -> FaultReport {
        let effect = if abort.is_skipped {
            FaultEffect::Skipped(abort.reason)
        } else {
            FaultEffect::Indeterminate(abort.reason)
        };
        self.finish(effect, abort.healed)
    }

    /// Emits the fault's final event and returns its record.
    pub(crate) fn finish(self, mut effect: FaultEffect, healed: bool) -> FaultReport {
        let warning = if healed {
            ""
        } else {
            "; the fault may still be active"
        };
        effect = match effect {
            FaultEffect::Installed(proof) => FaultEffect::Installed(self.with_trigger(proof)),
            FaultEffect::NoEffect(reason) => FaultEffect::NoEffect(self.annotate(&reason)),
            FaultEffect::Indeterminate(why) => FaultEffect::Indeterminate(self.annotate(&why)),
            skipped @ FaultEffect::Skipped(_) => skipped,
        };
        let (phase, proof, message) = match &effect {
            FaultEffect::Installed(proof) => {
                let phase = if healed {
                    FaultPhase::Healed
                } else {
                    FaultPhase::Indeterminate
                };
                let message = self.annotate(&proof.to_string());
                (phase, Some(proof.clone()), message)
            }
            FaultEffect::Skipped(reason) => (FaultPhase::Skipped, None, reason.clone()),
            FaultEffect::NoEffect(reason) => (FaultPhase::NoEffect, None, reason.clone()),
            FaultEffect::Indeterminate(reason) => (FaultPhase::Indeterminate, None, reason.clone()),
        };
        self.emit(phase, proof, message + warning);
        FaultReport {
            planned: self.planned.clone(),
            nodes: self.nodes,
            window_ns: self.window_ns,
            effect,
            healed,
            began_ns: self.began_ns.filter(|_| !self.met_by.is_empty()),
            met_by: self.met_by,
            clock_usage: self.clock_usage,
        }
    }

    fn emit(&self, what: FaultPhase, proof: Option<Confirmation>, message: String) {
        (self.driver.sink)(FaultUpdate {
            time_ns: (self.driver.clock)(),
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
