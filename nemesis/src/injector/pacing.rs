//! Delays a schedule to follow the system under test.
//!
//! ```text
//!   planned   ├ kill leader ┤  ├ isolate n2 ┤
//!   actual    ├ kill leader ──── elected ───┤ recovered ├ isolate n2 ┤
//! ```
//!
//! A delay shifts all later faults by the same amount, so they keep their distances. Faults that
//! are already active heal on time.

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use super::POLL_INTERVAL;
use crate::{
    deadline::{DeadlineClock, Waiter},
    fault::{
        DiskFaultKind, FaultKind, ScheduledFault,
        injection::{
            FaultDriver, FaultReport,
            election::{Election, planned_election_end_ms, takes_out_leader},
        },
    },
    planner::atlas::{CATCH_UP_MS, is_damage_safe},
    topology::Topology,
};

/// The time that a fault needs to take effect, unless its planned duration is shorter.
const EFFECT_MS: u64 = 1000;

/// The outcome of a schedule.
#[derive(Debug, Default)]
pub struct PacedRun {
    /// The record of each fault, in schedule order.
    pub records: Vec<FaultReport>,
    /// The ids of the faults for which a schedule that waits for the system had no time left.
    pub unstarted: Vec<u32>,
}

/// The conditions that a schedule waits for.
#[derive(Clone, Copy)]
pub struct Pacing<'a> {
    /// Whether a fault that takes out the leader lasts until there is a new one.
    pub awaits_elections: bool,
    /// Whether a fault after a fault-free interval waits until the cluster has recovered.
    pub awaits_recovery: bool,
    /// Whether a recovered cluster has a leader.
    pub has_leader: bool,
    /// The time after which the caller stops the schedule.
    pub time: Duration,
    /// A function that returns the number of writes acknowledged so far.
    pub writes: &'a (dyn Fn() -> u64 + Sync),
}

/// A function that returns true if the nodes have rejoined since the given time, or need not.
pub(super) type RejoinTest<'a> = &'a (dyn Fn(Instant) -> bool + Sync);

impl Pacing<'_> {
    /// The pacing of a schedule that runs as written.
    pub(crate) const NONE: Pacing<'static> = Pacing {
        awaits_elections: false,
        awaits_recovery: false,
        has_leader: false,
        time: Duration::MAX,
        writes: &|| 0,
    };

    pub(super) fn is_on(&self) -> bool {
        self.awaits_elections || self.awaits_recovery
    }
}

/// The progress of one fault, which its thread reports to the [`Pacer`].
pub(super) struct Progress<'a> {
    pub(super) planned: &'a ScheduledFault,
    pub(super) election: Option<Election<'a>>,
    end: OnceLock<FaultEnd>,
}

#[derive(Clone, Copy)]
struct FaultEnd {
    time: Instant,
    /// The number of writes acknowledged by then.
    writes: u64,
}

impl<'a> Progress<'a> {
    pub(super) fn new(
        topology: &Topology,
        planned: &'a ScheduledFault,
        pacing: &Pacing<'a>,
    ) -> Self {
        let elects = topology.can_fail_over(topology.group(planned.fault.scope.as_deref()));
        let has_election = pacing.awaits_elections && elects && takes_out_leader(&planned.fault);
        Self {
            planned,
            election: has_election.then(|| Election::new(pacing.writes)),
            end: OnceLock::new(),
        }
    }

    /// Records that the fault has finished.
    pub(super) fn finish(&self, pacing: &Pacing<'_>) {
        self.end.get_or_init(|| FaultEnd {
            time: Instant::now(),
            writes: (pacing.writes)(),
        });
    }

    /// Returns true if this fault keeps `next` from starting now. That is so if `next` is planned
    /// after the election that this fault causes, or if one of the two is disk damage, before and
    /// after which all nodes must catch up.
    fn holds_up(&self, next: &ScheduledFault) -> bool {
        let end = self.end.get();
        self.election_holds_up(next, end) || self.catch_up_holds_up(next, end)
    }

    /// Returns true until the planned gap between this fault's election and `next` has passed.
    fn election_holds_up(&self, next: &ScheduledFault, end: Option<&FaultEnd>) -> bool {
        let gap_ms = next
            .at_ms
            .checked_sub(planned_election_end_ms(self.planned));
        let (Some(election), Some(gap_ms)) = (&self.election, gap_ms) else {
            // This fault causes no election, or `next` is meant to start during it.
            return false;
        };
        match election.end() {
            Some(election) => election.time.elapsed() < Duration::from_millis(gap_ms),
            // A fault that has finished without an election, such as a skipped one, delays nothing.
            None => end.is_none(),
        }
    }

    /// Returns true if one of the two faults is disk damage that must be kept apart from the other,
    /// and the nodes have not had their time to catch up since this fault's `end`.
    fn catch_up_holds_up(&self, next: &ScheduledFault, end: Option<&FaultEnd>) -> bool {
        let endangers = |damage: &ScheduledFault, other: &ScheduledFault| {
            damage.fault.class() == FaultKind::Damage && !is_damage_safe(&other.fault)
        };
        let needs_gap = endangers(self.planned, next) || endangers(next, self.planned);
        let Some(gap_ms) = next.at_ms.checked_sub(self.planned.heal_ms()) else {
            return false;
        };
        let gap = Duration::from_millis(gap_ms.min(CATCH_UP_MS));
        needs_gap && end.is_none_or(|end| end.time.elapsed() < gap)
    }

    fn has_elected(&self) -> bool {
        let end = self.election.as_ref().and_then(Election::end);
        end.is_some_and(|end| end.has_new_leader)
    }
}

/// Decides when each fault of a schedule may start. Faults must be passed in schedule order.
pub(super) struct Pacer<'a> {
    driver: &'a FaultDriver<'a>,
    pacing: &'a Pacing<'a>,
    have_rejoined: RejoinTest<'a>,
    started: Instant,
    /// The started faults that may still delay another one.
    recent: Vec<&'a Progress<'a>>,
    /// The latest planned healing time of the started faults.
    busy_until_ms: u64,
    /// Whether any fault has led to a new leader.
    has_elected: bool,
}

impl Waiter for Pacer<'_> {
    fn clock(&self) -> &dyn DeadlineClock {
        self.driver.deadline_clock
    }

    fn pause(&mut self) -> bool {
        !self.driver.stop.wait_for(POLL_INTERVAL)
    }
}

impl<'a> Pacer<'a> {
    pub(super) fn new(
        driver: &'a FaultDriver<'a>,
        pacing: &'a Pacing<'a>,
        have_rejoined: RejoinTest<'a>,
    ) -> Self {
        Self {
            driver,
            pacing,
            have_rejoined,
            started: Instant::now(),
            recent: Vec::new(),
            busy_until_ms: 0,
            has_elected: false,
        }
    }

    /// Returns true if `next` follows a fault-free interval, and so waits for a recovered cluster.
    pub(super) fn awaits_recovery(&self, next: &ScheduledFault) -> bool {
        self.pacing.awaits_recovery && self.busy_until_ms <= next.at_ms
    }

    /// Waits until `next`, which is due, may start, or until a stop is requested. Returns true if
    /// it had to wait.
    pub(super) fn wait(&mut self, next: &ScheduledFault) -> bool {
        let mut has_waited = self.is_held_up(next);
        while self.is_held_up(next) {
            let may_continue = self.pause();
            if !may_continue {
                break;
            }
        }

        if self.awaits_recovery(next) {
            has_waited |= self.await_recovery();
        }

        self.has_elected |= self.recent.iter().any(|earlier| earlier.has_elected());
        has_waited
    }

    /// Returns true if an earlier fault keeps `next` from starting.
    fn is_held_up(&self, next: &ScheduledFault) -> bool {
        self.recent.iter().any(|earlier| {
            let is_running = earlier.end.get().is_none();
            earlier.holds_up(next) || (is_running && self.awaits_recovery(next))
        })
    }

    /// Waits until the cluster has a leader and all its members, and has acknowledged a write since
    /// the last fault ended, or until that is overdue. Returns true if it had to wait.
    fn await_recovery(&mut self) -> bool {
        let ends = self.recent.iter().filter_map(|fault| fault.end.get());
        let Some(&last) = ends.max_by_key(|end| end.time) else {
            return false;
        };

        let has_recovered = |pacer: &mut Self| {
            let lacks_leader = pacer.pacing.has_leader && pacer.lacks_leader();
            let has_written = (pacer.pacing.writes)() > last.writes;
            !lacks_leader && has_written && (pacer.have_rejoined)(last.time)
        };
        let timeouts = self.driver.timeouts;
        let deadline = self
            .driver
            .deadline(last.time, timeouts.leader.max(timeouts.serving));

        let has_to_wait = !has_recovered(self) && !deadline.has_passed(self.clock());
        deadline.wait(self, has_recovered);
        has_to_wait
    }

    /// Returns true if some group has no leader.
    fn lacks_leader(&self) -> bool {
        let topology = &self.driver.model.topology;
        let leaders = self.driver.observer.leaders();
        let has_leader = |group| leaders.iter().any(|node| topology.contains(group, *node));
        !topology.groups().into_iter().all(has_leader)
    }

    /// Returns true if a fault that starts at `due` can take effect before the run ends.
    ///
    /// A fault that awaits an election also needs time for that, up to half of the run. This
    /// applies only until some fault has led to a new leader.
    pub(super) fn has_time_for(&self, next: &Progress<'_>, due: Instant) -> bool {
        if !self.pacing.is_on() {
            return true;
        }
        let mut needed = Duration::from_millis(next.planned.for_ms.min(EFFECT_MS));
        if next.election.is_some() && !self.has_elected {
            needed = needed.max(self.driver.timeouts.leader.min(self.pacing.time / 2));
        }
        due.saturating_duration_since(self.started) + needed <= self.pacing.time
    }

    /// Records the start of `fault`, if later faults may have to wait for it.
    ///
    /// They never wait for a fault that is meant to last for the whole run. Without pacing, the
    /// planned times already keep disk damage apart from other faults, so only a fault that may end
    /// much later than planned is recorded.
    pub(super) fn start(&mut self, fault: &'a Progress<'a>) {
        let planned = fault.planned;
        let disk_fault = planned.fault.disk_fault_kind();
        let may_delay_others = self.pacing.is_on() || planned.fault.may_overrun();
        let lasts_whole_run = planned.fault.is_background_latency()
            || disk_fault.is_some_and(DiskFaultKind::is_silent_loss);
        if lasts_whole_run || !may_delay_others {
            return;
        }

        let is_recent = |end: &FaultEnd| end.time.elapsed() < Duration::from_millis(CATCH_UP_MS);
        self.recent
            .retain(|earlier| earlier.end.get().is_none_or(is_recent));
        self.recent.push(fault);
        self.busy_until_ms = self.busy_until_ms.max(planned.heal_ms());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_around_damage_counts_from_the_actual_heal() {
        for (first, second, needs_gap) in [
            ("kill n1", "damage n2: wipe", true),
            ("damage n2: wipe", "kill n1", true),
            ("damage n2: wipe", "clients n1", false),
            ("kill n1", "kill n2", false),
        ] {
            let first = ScheduledFault::of(1, 0, 1000, first);
            let second = ScheduledFault::of(2, 5000, 1000, second);
            let progress = Progress::new(&Topology::uniform(3), &first, &Pacing::NONE);
            assert_eq!(progress.holds_up(&second), needs_gap, "{second:?}");
            progress.finish(&Pacing::NONE);
            assert_eq!(progress.holds_up(&second), needs_gap, "{second:?}");
        }
    }
}
