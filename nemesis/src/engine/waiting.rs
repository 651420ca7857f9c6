//! The passing of time: polling, deadlines, and the measured length of an election.

use std::time::Duration;

use super::{
    Engine,
    outcome::{Break, Flow, Halt, Outcome},
    policy::Tempo,
};
use crate::{
    deadline::{Deadline, DeadlineClock, WaitEnd, Waiter},
    step::{Observation, StepTime, Workload},
};

/// The number of usual election times after which an adaptive wait gives up.
const PATIENCE: u32 = 3;
/// A wait that is shorter than this was no election.
const ELECTION_MIN: Duration = Duration::from_millis(100);
/// How long a verified `hold` step waits for operations in flight. Their timeout is much shorter.
const HOLD_TIMEOUT: Duration = Duration::from_secs(70);

impl Waiter for Engine<'_> {
    fn clock(&self) -> &dyn DeadlineClock {
        &*self.cluster
    }

    fn pause(&mut self) -> bool {
        self.tick().is_ok()
    }
}

impl Engine<'_> {
    /// Returns the time on the harness's clock.
    pub(crate) fn now_ns(&self) -> u64 {
        self.cluster.now_ns()
    }

    /// Waits for the next observation. A verified step also waits for fresh statuses.
    pub(super) fn tick(&mut self) -> Flow {
        while self.cluster.tick() {
            if self.tempo == Tempo::Adaptive || self.cluster.is_status_fresh() {
                return Ok(());
            }
        }
        Err(Break::Halt(Halt::Stopped))
    }

    /// Returns the state of the nodes, including their own status reports.
    pub(super) fn observe_with_status(&self) -> Observation {
        self.cluster.observe(true)
    }

    /// Returns the state of the nodes, for callers that need none of their status reports.
    pub(super) fn observe_without_status(&self) -> Observation {
        self.cluster.observe(false)
    }

    /// Keeps verified steps from using the statuses that were polled until now.
    pub(super) fn expire_statuses(&mut self) {
        if self.tempo == Tempo::Verified {
            self.cluster.poll_statuses();
        }
    }

    /// Returns the outcome of a step that fell short of its aim. It ends a scenario, whereas a
    /// round makes the best of it.
    pub(super) fn setback(&self, message: String) -> Break {
        match self.tempo {
            Tempo::Verified => Break::Missed(message),
            Tempo::Adaptive => Break::Failed(message),
        }
    }

    /// Notes that the current step has changed the cluster or its clients.
    pub(super) fn note_action(&mut self) {
        self.has_acted = true;
        self.expire_statuses();
    }

    /// Returns true if the cluster has been able to work for `limit` since `start_ns`.
    pub(super) fn is_overdue(&self, start_ns: u64, limit: Duration) -> bool {
        Deadline::new(start_ns, limit).has_passed(&*self.cluster)
    }

    /// Waits until `is_done`. Returns false if `limit` passes first. Unlike in
    /// [`Self::for_at_most`], only time in which the cluster was able to work counts.
    pub(super) fn until_deadline(
        &mut self,
        limit: Duration,
        is_done: impl FnMut(&mut Self) -> bool,
    ) -> Flow<bool> {
        match Deadline::new(self.now_ns(), limit).wait(self, is_done) {
            WaitEnd::Reached => Ok(true),
            WaitEnd::Overdue => Ok(false),
            WaitEnd::Stopped => Err(Break::Halt(Halt::Stopped)),
        }
    }

    /// Waits until `is_done`, for at most `length` of real time.
    pub(super) fn for_at_most(
        &mut self,
        length: Duration,
        mut is_done: impl FnMut(&mut Self) -> bool,
    ) -> Flow {
        let start_ns = self.now_ns();
        while !is_done(self) && self.cluster.elapsed_since(start_ns) < length {
            self.tick()?;
        }
        Ok(())
    }

    /// Returns the median of the elections so far, or else a third of the timeout.
    /// Without a leader, a fault delays only the requests that it meets, so this is their timeout.
    pub(super) fn election_time(&self) -> Duration {
        if !self.model.topology.has_leader {
            return self.limits.request;
        }

        let median = self.elections.get(self.elections.len() / 2).copied();
        median.unwrap_or(self.limits.election / 3)
    }

    pub(super) fn note_election(&mut self, time: Duration) {
        if time >= ELECTION_MIN {
            let place = self.elections.partition_point(|earlier| *earlier < time);
            self.elections.insert(place, time);
        }
    }

    /// Returns the length of `time` on this system.
    pub(super) fn length(&self, time: StepTime) -> Duration {
        time.length(self.election_time())
    }

    /// Returns the time after which an adaptive wait gives up if the cluster owes no service.
    pub(super) fn patience(&self) -> Duration {
        PATIENCE * self.election_time()
    }

    /// Executes `wait TIME`.
    pub(super) fn sleep(&mut self, time: StepTime) -> Outcome {
        let start_ns = self.now_ns();
        self.for_at_most(self.length(time), |_| false)?;
        let slept = self.cluster.elapsed_since(start_ns);
        Ok(format!("after {} ms", slept.as_millis()))
    }

    pub(super) fn set_workload(&mut self, change: Workload) {
        self.is_workload_held = change == Workload::Hold;
        self.cluster.set_workload(change);
        self.note_action();
    }

    /// Executes `hold the workload`, which waits until no operation is in flight.
    pub(super) fn hold_workload(&mut self) -> Outcome {
        self.set_workload(Workload::Hold);
        let in_flight = |engine: &Self| engine.observe_without_status().under_way;
        let is_quiet = |engine: &mut Self| in_flight(engine) == 0;
        if self.tempo == Tempo::Adaptive {
            self.for_at_most(self.election_time(), is_quiet)?;
            return Ok(String::new());
        }
        self.tick()?;
        if self.until_deadline(HOLD_TIMEOUT, is_quiet)? {
            return Ok("no operations in flight".to_owned());
        }
        let count = in_flight(self);
        Err(Break::Missed(format!(
            "{count} operations are still in flight"
        )))
    }
}
