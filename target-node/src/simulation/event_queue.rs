//! The queue of future events, ordered by virtual time.

use std::collections::BTreeMap;

/// Virtual time, in tenths of a tick.
pub(super) type Time = u64;

/// The length of one tick on an accurate clock.
pub(super) const TICK: Time = 10;

/// A queue that returns simultaneous events in the order in which they were scheduled.
#[derive(Debug)]
pub(super) struct EventQueue<T> {
    now: Time,
    /// The number of events scheduled so far.
    scheduled: u64,
    events: BTreeMap<(Time, u64), T>,
}

impl<T> EventQueue<T> {
    pub(super) fn new() -> Self {
        Self {
            now: 0,
            scheduled: 0,
            events: BTreeMap::new(),
        }
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// Schedules `event` to occur after `delay`. With a delay of 0, it follows the events already
    /// scheduled for the current time.
    pub(super) fn schedule(&mut self, delay: Time, event: T) {
        self.scheduled += 1;
        self.events
            .insert((self.now + delay, self.scheduled), event);
    }

    /// Removes the next event that occurs no later than `end` and advances the clock to it. If
    /// there is none, advances the clock to `end` and returns `None`.
    pub(super) fn next(&mut self, end: Time) -> Option<T> {
        let first = self
            .events
            .first_entry()
            .filter(|first| first.key().0 <= end);
        self.now = first.as_ref().map_or(end, |first| first.key().0);
        Some(first?.remove())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simultaneous_events_keep_their_scheduling_order() {
        let mut event_queue = EventQueue::new();
        for (delay, event) in [(7, "d"), (3, "b"), (7, "e"), (0, "a"), (3, "c")] {
            event_queue.schedule(delay, event);
        }
        let mut seen = Vec::new();
        while let Some(event) = event_queue.next(6) {
            seen.push((event_queue.now(), event));
            if event == "b" {
                event_queue.schedule(0, "then");
            }
        }
        assert_eq!(seen, [(0, "a"), (3, "b"), (3, "c"), (3, "then")]);
        assert_eq!(event_queue.now(), 6);
        assert_eq!(
            (event_queue.next(7), event_queue.next(7)),
            (Some("d"), Some("e"))
        );
        assert_eq!((event_queue.next(7), event_queue.now()), (None, 7));
    }
}
