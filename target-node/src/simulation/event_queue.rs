//! The queue of future events, ordered by virtual time.

/// Virtual time, in tenths of a tick.
pub(super) type Time = u64;

/// The length of one tick on an accurate clock.
pub(super) const TICK: Time = 10;

/// The number of buckets in the timing wheel. Every delay must be less than this.
const HORIZON: usize = 1024;

/// The slot index that terminates a linked list.
const NONE: usize = usize::MAX;

/// A timing wheel with one linked list of events per unit of time. Simultaneous events are returned
/// in the order in which they were scheduled.
#[derive(Debug)]
pub(super) struct EventQueue<T> {
    now: Time,
    /// The first and last slot of each bucket's list, indexed by time modulo [`HORIZON`].
    buckets: Vec<(usize, usize)>,
    /// The list nodes: an event and the index of the next slot.
    slots: Vec<(Option<T>, usize)>,
    /// The head of the list of free slots.
    free: usize,
}

impl<T> EventQueue<T> {
    pub(super) fn new() -> Self {
        Self {
            now: 0,
            buckets: vec![(NONE, NONE); HORIZON],
            slots: Vec::new(),
            free: NONE,
        }
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    fn bucket(&self, time: Time) -> usize {
        usize::try_from(time).expect("virtual time fits in usize") % self.buckets.len()
    }

    /// Schedules `event` to occur after `delay`. With a delay of 0, it follows the events already
    /// scheduled for the current time.
    ///
    /// # Panics
    /// Panics if `delay` is not less than [`HORIZON`].
    pub(super) fn schedule(&mut self, delay: Time, event: T) {
        assert!(delay < HORIZON as Time, "delay exceeds the horizon");
        let slot = match self.free {
            NONE => {
                self.slots.push((Some(event), NONE));
                self.slots.len() - 1
            }
            slot => {
                self.free = self.slots[slot].1;
                self.slots[slot] = (Some(event), NONE);
                slot
            }
        };
        let bucket = self.bucket(self.now + delay);
        let (first, last) = &mut self.buckets[bucket];
        match *last {
            NONE => *first = slot,
            last => self.slots[last].1 = slot,
        }
        *last = slot;
    }

    /// Removes the next event that occurs no later than `end` and advances the clock to it. If
    /// there is none, advances the clock to `end` and returns `None`.
    pub(super) fn next(&mut self, end: Time) -> Option<T> {
        loop {
            let bucket = self.bucket(self.now);
            let (slot, last) = self.buckets[bucket];
            if slot != NONE {
                let (event, next) = &mut self.slots[slot];
                let event = event.take();
                self.buckets[bucket] = match *next {
                    NONE => (NONE, NONE),
                    next => (next, last),
                };
                *next = self.free;
                self.free = slot;
                return event;
            }
            if self.now >= end {
                return None;
            }
            self.now += 1;
        }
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

    #[test]
    fn slots_are_reused_as_the_wheel_wraps() {
        let mut event_queue = EventQueue::new();
        let mut seen = 0;
        event_queue.schedule(1, 0);
        while let Some(number) = event_queue.next(10_000) {
            assert_eq!((number, event_queue.now()), (seen, 1 + 999 * seen));
            seen += 1;
            event_queue.schedule(999, seen);
        }
        assert_eq!((seen, event_queue.slots.len()), (11, 1));
    }
}
