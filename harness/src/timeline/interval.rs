//! Periods on a run's clock, and sets of them.

use crate::finding::facts::Window;
use crate::time::clock::nanos;
use ordeal_checker::history::Time;
use std::time::Duration;

/// Returns the time that is `by` after `time`.
pub(crate) fn later(time: Time, by: Duration) -> Time {
    Time(time.0.saturating_add(nanos(by)))
}

/// Returns the time that is `by` before `time`, or the start of the run.
fn earlier(time: Time, by: Duration) -> Time {
    Time(time.0.saturating_sub(nanos(by)))
}

/// A period that includes its start and its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) start: Time,
    /// It is `None` for a period that never ends, such as that of a fault whose heal failed.
    pub(crate) end: Option<Time>,
}

impl Interval {
    /// Returns the period from `start` to `end`, or only `start` if `end` precedes it.
    pub(crate) fn new(start: Time, end: Time) -> Self {
        let end = Some(end.max(start));
        Interval { start, end }
    }

    /// Returns the period that consists of one instant.
    pub(crate) fn at(time: Time) -> Self {
        Interval::new(time, time)
    }

    /// Returns the period from `start` on.
    pub(crate) fn since(start: Time) -> Self {
        Interval { start, end: None }
    }

    /// Returns the period between two stored numbers of nanoseconds.
    pub(super) fn from_nanos(start_ns: u64, end_ns: u64) -> Self {
        Interval::new(Time(start_ns), Time(end_ns))
    }

    /// Returns the end, or a time after every event if there is none.
    pub(crate) fn last(self) -> Time {
        self.end.unwrap_or(Time(u64::MAX))
    }

    pub(crate) fn length(self) -> Duration {
        Duration::from_nanos(self.last().0.saturating_sub(self.start.0))
    }

    pub(crate) fn contains(self, time: Time) -> bool {
        self.start <= time && time <= self.last()
    }

    /// Returns the length of the gap between the periods, which is zero if they overlap.
    pub(crate) fn distance_to(self, other: Interval) -> Duration {
        let gap_from = self.last().min(other.last());
        Interval::new(gap_from, self.start.max(other.start)).length()
    }

    /// Returns true if all of `other` lies within this period.
    pub(crate) fn covers(self, other: Interval) -> bool {
        self.start <= other.start && other.last() <= self.last()
    }

    /// Returns true if the periods have at least an instant in common.
    pub(crate) fn overlaps(self, other: Interval) -> bool {
        self.start <= other.last() && other.start <= self.last()
    }

    /// Returns the part that the periods have in common, unless that is at most an instant.
    pub(crate) fn intersection(self, other: Interval) -> Option<Interval> {
        let common = Interval {
            start: self.start.max(other.start),
            end: self.end.into_iter().chain(other.end).min(),
        };
        (common.start < common.last()).then_some(common)
    }

    /// Returns the shortest period that covers both.
    pub(crate) fn joined(self, other: Interval) -> Interval {
        Interval {
            start: self.start.min(other.start),
            end: self.end.zip(other.end).map(|(own, other)| own.max(other)),
        }
    }

    /// Returns the period with an end that is later `by` this much.
    pub(crate) fn extended(self, by: Duration) -> Interval {
        let end = self.end.map(|end| later(end, by));
        Interval { end, ..self }
    }

    /// Returns the period with this `margin` on both sides.
    pub(crate) fn widened(self, margin: Duration) -> Interval {
        let start = earlier(self.start, margin);
        Interval { start, ..self }.extended(margin)
    }

    /// Returns the period, which ends at `time` if it has no end of its own.
    pub(crate) fn or_until(self, time: Time) -> Interval {
        Interval::new(self.start, self.end.unwrap_or(time))
    }
}

impl From<Window> for Interval {
    fn from(window: Window) -> Self {
        Interval::new(window.from, window.to)
    }
}

/// A union of periods. Those that overlap or touch become one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IntervalSet(Vec<Interval>);

impl FromIterator<Interval> for IntervalSet {
    fn from_iter<I: IntoIterator<Item = Interval>>(intervals: I) -> Self {
        let mut sorted = Vec::from_iter(intervals);
        sorted.sort_by_key(|interval| interval.start);

        let mut merged: Vec<Interval> = Vec::new();
        for interval in sorted {
            match merged.last_mut() {
                Some(last) if last.overlaps(interval) => *last = last.joined(interval),
                _ => merged.push(interval),
            }
        }
        IntervalSet(merged)
    }
}

impl IntervalSet {
    /// Returns the separate periods, in order of time.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Interval> {
        self.0.iter().copied()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, time: Time) -> bool {
        self.overlaps(Interval::at(time))
    }

    pub(crate) fn overlaps(&self, interval: Interval) -> bool {
        // The periods are sorted, so only the first one that has not ended before it matters.
        let ended = self.0.partition_point(|own| own.last() < interval.start);
        self.0.get(ended).is_some_and(|own| own.overlaps(interval))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_end_outlasts_everything() {
        let (open, closed) = (Interval::since(Time(5)), Interval::from_nanos(3, 8));
        assert!(open.contains(Time(u64::MAX)) && !open.contains(Time(4)));
        assert!(!closed.covers(open) && Interval::since(Time(3)).covers(closed));
        assert_eq!(open.joined(closed), Interval::since(Time(3)));
        assert_eq!(open.intersection(closed), Some(Interval::from_nanos(5, 8)));
        assert_eq!(open.extended(Duration::from_secs(1)), open);
        assert_eq!(open.or_until(Time(2)), Interval::at(Time(5)));
    }

    #[test]
    fn periods_that_touch_overlap_but_have_no_intersection() {
        let (first, second) = (Interval::from_nanos(1, 3), Interval::from_nanos(3, 4));
        assert!(first.overlaps(second));
        assert_eq!(first.intersection(second), None);
    }

    #[test]
    fn set_merges_its_periods_in_any_order() {
        let periods = [(7, 9), (1, 3), (3, 4), (2, 2)].map(|(a, b)| Interval::from_nanos(a, b));
        let set = IntervalSet::from_iter(periods.into_iter().chain([Interval::since(Time(8))]));

        let expected = [Interval::from_nanos(1, 4), Interval::since(Time(7))];
        assert_eq!(Vec::from_iter(set.iter()), expected);
        assert!(set.contains(Time(4)) && !set.contains(Time(5)));
        assert!(set.overlaps(Interval::from_nanos(5, 7)));
        assert!(!set.overlaps(Interval::from_nanos(5, 6)));
    }
}
