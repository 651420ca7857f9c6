//! Decides whether the values of an unknown field behave like a clock, and whether they contradict
//! the order of the events.

use std::cmp::Ordering;

use rustc_hash::FxHashMap;

use super::timestamp::Timestamp;
use crate::history::Process;

/// The fewest rises per further fall in a wall clock, which may be set back at any time.
const RISES_PER_FALL: u64 = 4;

/// The place of an event in its history.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) process: Process,
    /// The position in the order of the events.
    pub(super) position: u64,
    pub(super) is_invocation: bool,
}

/// The value of the field in one event.
#[derive(Clone, Debug)]
struct Sample {
    place: Place,
    time: Timestamp,
}

impl Sample {
    /// Compares the time of the later one of two events with that of the earlier one.
    fn trend(&self, other: &Sample) -> Ordering {
        match self.place.position.cmp(&other.place.position) {
            Ordering::Greater => self.time.cmp(&other.time),
            Ordering::Less => other.time.cmp(&self.time),
            Ordering::Equal => Ordering::Equal,
        }
    }
}

/// The changes of the field between consecutive events of a process.
#[derive(Debug, Default)]
struct Changes {
    total: u64,
    rises: u64,
    falls: u64,
}

/// The behavior of one field, or of a pair such as `start_ns` and `end_ns`.
#[derive(Debug, Default)]
pub(super) struct PossibleClock {
    /// True if the name or the notation suggests a time, so that only its values can refute that.
    pub(super) is_likely: bool,
    /// The last sample of each process, and the number of its samples.
    processes: FxHashMap<Process, (Sample, u64)>,
    within_operations: Changes,
    between_operations: Changes,
    /// False for a duration or a result, which is 0 or missing until its operation completes.
    is_set_on_invocation: bool,
    /// False if the field only numbers the events of each process.
    differs_from_count: bool,
    /// The samples with the greatest times.
    latest_invocation: Option<Sample>,
    latest_completion: Option<Sample>,
}

fn keep_latest(latest: &mut Option<Sample>, sample: Sample) {
    if latest.as_ref().is_none_or(|old| old.time < sample.time) {
        *latest = Some(sample);
    }
}

impl PossibleClock {
    /// Records the `time` of an event. Returns true if it reverses the order of an invocation and a
    /// completion. No result depends on the order of two events of the same kind.
    pub(super) fn record(&mut self, place: Place, time: Timestamp) -> bool {
        self.is_set_on_invocation |= place.is_invocation && !time.is_number(0);
        let sample = Sample { place, time };
        self.follow_process(&sample);
        let (same, opposite) = if place.is_invocation {
            (&mut self.latest_invocation, self.latest_completion.as_ref())
        } else {
            (&mut self.latest_completion, self.latest_invocation.as_ref())
        };
        // A field that stands still during operations may be one time for both of their events.
        // Such a time can only contradict that one operation completed before another began.
        let times_each_event = self.within_operations.rises > 0;
        let is_inverted = opposite.is_some_and(|other| {
            let is_completion_first =
                place.is_invocation == (other.place.position < place.position);
            sample.trend(other).is_lt() && (times_each_event || is_completion_first)
        });
        keep_latest(same, sample);
        is_inverted
    }

    /// Notes that the completion at `place` is no earlier than its invocation, if it has no time.
    pub(super) fn complete(&mut self, place: Place) {
        if let Some((last, _)) = self.processes.get(&place.process)
            && last.place.position < place.position
        {
            let time = last.time.clone();
            keep_latest(&mut self.latest_completion, Sample { place, time });
        }
    }

    fn follow_process(&mut self, sample: &Sample) {
        let Sample { place, time } = sample;
        let mut count = 0;
        if let Some((last, earlier)) = self.processes.get(&place.process) {
            count = *earlier;
            let changes = if last.place.is_invocation && !place.is_invocation {
                &mut self.within_operations
            } else {
                &mut self.between_operations
            };
            changes.total += 1;
            changes.rises += u64::from(sample.trend(last).is_gt());
            changes.falls += u64::from(sample.trend(last).is_lt());
        }
        self.differs_from_count |= !time.is_number(count) && !time.is_number(count + 1);
        self.processes
            .insert(place.process, (sample.clone(), count + 1));
    }

    /// Returns true if a likely time rarely falls, or if any other field has risen during
    /// operations and along each process.
    pub(super) fn is_clock(&self) -> bool {
        let (within, between) = (&self.within_operations, &self.between_operations);
        let falls = within.falls + between.falls;
        if !self.is_set_on_invocation {
            return false;
        }
        if self.is_likely {
            // A coarse clock need not rise at all.
            return falls <= 1 + (within.rises + between.rises) / RISES_PER_FALL;
        }
        // The last revision or log index that a client has seen stands still while it is idle.
        let runs_while_idle = between.total == 0 || between.rises > 0;
        let usually_rises = 2 * within.rises > within.total;
        falls == 0 && usually_rises && runs_while_idle && self.differs_from_count
    }
}
