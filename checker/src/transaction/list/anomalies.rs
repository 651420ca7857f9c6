//! What is wrong with the reads of one list, without a cycle of dependencies.
//!
//! ```text
//!   longest    1  2  9  3        9: nobody appended it (garbage-read), or who did failed (G1a)
//!   T3         1  3              no beginning of the longest (incompatible-order)
//!   T4         1                 T1 appended 1 and 2 together (G1b)
//! ```

use super::super::Elements;
use super::super::describe::in_brackets;
use super::super::object::{ExternalRead, NONE, ObjectHistory};
use super::super::violations::Violations;

/// Looks for anomalies in the reads of a list, whose longest read is `longest`.
pub(super) struct ListAnomalies<'a, 'h> {
    pub(super) object: &'a ObjectHistory<'h>,
    pub(super) longest: &'a Elements,
}

impl<'h> ListAnomalies<'_, 'h> {
    /// Reports all of it; marks the transactions that reads outside the order show to have
    /// happened.
    pub(super) fn report(&self, odd: &[usize], happened: &mut [bool], violations: &mut Violations) {
        self.incompatible_orders(odd, happened, violations);
        self.unexplained_elements(violations);
        match self.object.declared {
            Some(declared) => self.missing_declared(declared, violations),
            None => self.missing_initial(violations),
        }
        self.dirty_updates(violations);
        self.reordered_appends(violations);
        self.future_reads(violations);
        self.intermediate_reads(violations);
        self.lost_updates(violations);
    }

    /// Reads that are no beginning of the longest.
    fn incompatible_orders(
        &self,
        odd: &[usize],
        happened: &mut [bool],
        violations: &mut Violations,
    ) {
        let object = self.object;
        let name = object.name;
        for read in odd.iter().map(|at| &object.reads[*at]) {
            violations.push("incompatible-order", || {
                let reader = self.reader(self.longest.len().saturating_sub(1));
                let (longest, seen) = (in_brackets(self.longest), self.seen(read));
                let message = format!(
                    "T1 read {name} as {longest} and T2 as {seen}: neither is the \
                     beginning of the other"
                );
                (vec![reader, read.reader], message)
            });
            let seen = object.seen(read);
            for value in seen.iter() {
                self.aborted_or_garbage_read(value, || read, violations);
                if let Some(write) = object.write_of(value) {
                    happened[object.writer(write) as usize] = true;
                }
            }
            self.duplicate(&seen, read.reader, violations);
        }
    }

    /// The first reader who saw the element at that position of the order.
    fn read_at(&self, at: usize) -> &ExternalRead {
        let first = self.object.read_at(at);
        first.expect("the order is that of a read")
    }

    /// What that read saw, in words.
    fn seen(&self, read: &ExternalRead) -> String {
        in_brackets(&self.object.seen(read))
    }

    fn reader(&self, at: usize) -> u32 {
        self.read_at(at).reader
    }

    /// How many elements of the longest read were there at first.
    pub(super) fn initial_len(&self) -> usize {
        match self.object.declared {
            None if self.object.is_preloaded() => self.object.order.len(),
            None => 0,
            Some(declared) => {
                let pairs = declared.iter().zip(self.longest.iter());
                pairs
                    .take_while(|(declared, seen)| declared == seen)
                    .count()
            }
        }
    }

    /// Reads that miss some of what somebody said was there.
    fn missing_declared(&self, declared: &Elements, violations: &mut Violations) {
        let (object, name, first) = (self.object, self.object.name, self.initial_len());
        let misses = |read: &&ExternalRead| first.min(read.length as usize) < declared.len();
        for read in object.ordered_reads().filter(misses) {
            violations.push("garbage-read", || {
                let (seen, declared) = (self.seen(read), in_brackets(declared));
                let message = format!("T1 read {name} as {seen}: it held {declared} at first");
                (vec![read.reader], message)
            });
        }
    }

    /// Reads that miss some of what a preloaded list held.
    fn missing_initial(&self, violations: &mut Violations) {
        let (object, name, first) = (self.object, self.object.name, self.initial_len());
        let is_short = |read: &&ExternalRead| (read.length as usize) < first;
        for read in object.ordered_reads().filter(is_short) {
            violations.push("garbage-read", || {
                let [seen, all] = [read, self.read_at(first - 1)].map(|read| self.seen(read));
                let missed = self.longest.iter().nth(read.length as usize);
                let missed = missed.expect("it is shorter than the longest");
                let message = format!(
                    "T1 read {name} as {seen} and T2 as {all}: nobody appended {missed}, \
                     so that it was there at first or never"
                );
                (vec![read.reader, self.reader(first - 1)], message)
            });
        }
    }

    /// What is wrong with the elements of the longest read.
    fn unexplained_elements(&self, violations: &mut Violations) {
        let object = self.object;
        let order = object.order.iter().zip(self.longest.iter());
        for (at, (write, value)) in order.enumerate().skip(self.initial_len()) {
            if *write == NONE || object.has_failed(*write) {
                self.aborted_or_garbage_read(value, || self.read_at(at), violations);
            }
        }
        if object.is_doubled {
            let last = self.longest.len() - 1;
            self.duplicate(self.longest, self.reader(last), violations);
        }
    }

    /// G1a, or what nobody wrote at all.
    fn aborted_or_garbage_read<'r>(
        &self,
        value: i64,
        read: impl FnOnce() -> &'r ExternalRead,
        violations: &mut Violations,
    ) where
        'h: 'r,
    {
        let name = self.object.name;
        let Some(write) = self.object.write_of(value) else {
            violations.push("garbage-read", || {
                let read = read();
                let seen = self.seen(read);
                let message = format!("T1 read {name} as {seen}, and nobody appended {value}");
                (vec![read.reader], message)
            });
            return;
        };
        let writer = self.object.writer(write);
        if self.object.has_failed(write) {
            violations.push("G1a", || {
                let read = read();
                let seen = self.seen(read);
                let message =
                    format!("T2 read {name} as {seen}, with the {value} of T1, which failed");
                (vec![writer, read.reader], message)
            });
        }
    }

    /// Appends to what a failed transaction had left.
    fn dirty_updates(&self, violations: &mut Violations) {
        let (object, name) = (self.object, self.object.name);
        let known = object.order.iter().filter(|write| **write != NONE);
        let known: Vec<u32> = known.copied().collect();
        for &[failed, next] in known.array_windows() {
            if !object.has_failed(failed) || object.has_failed(next) {
                continue;
            }
            violations.push("dirty-update", || {
                let (one, two) = (object.value(failed), object.value(next));
                let message =
                    format!("T2 appended {two} to {name} after the {one} of T1, which failed");
                (vec![object.writer(failed), object.writer(next)], message)
            });
        }
    }

    fn duplicate(&self, seen: &Elements, reader: u32, violations: &mut Violations) {
        let Some(value) = doubled(seen) else {
            return;
        };
        let name = self.object.name;
        violations.push("duplicate-elements", || {
            let seen = in_brackets(seen);
            let message =
                format!("T1 read {name} as {seen}: {value} is in it twice, and was appended once");
            (vec![reader], message)
        });
    }

    /// Appends of one transaction in another order than it made them.
    fn reordered_appends(&self, violations: &mut Violations) {
        let (object, name) = (self.object, self.object.name);
        let position = object.positions();
        for (at, pair) in object.writes.windows(2).enumerate() {
            let (first, second) = (position[at], position[at + 1]);
            let is_turned = first != NONE && second != NONE && first > second;
            if !is_turned || pair[0].writer != pair[1].writer {
                continue;
            }
            violations.push("incompatible-order", || {
                let (one, two) = (pair[0].value, pair[1].value);
                let message =
                    format!("T1 appended {one} to {name} before {two}, T2 read {two} before {one}");
                (vec![pair[0].writer, self.reader(first as usize)], message)
            });
        }
    }

    /// Reads of what the reader appended only later.
    fn future_reads(&self, violations: &mut Violations) {
        let (object, name) = (self.object, self.object.name);
        for (write, at) in object.writes.iter().zip(object.positions()) {
            let read = object.read_of(write.writer);
            // What is in no order is at [`NONE`], behind whatever was read.
            let is_ahead = |read: &&ExternalRead| read.length != NONE && at < read.length;
            if read.filter(is_ahead).is_some() {
                violations.push("internal", || {
                    let value = write.value;
                    let message =
                        format!("T1 read {value} in {name} before it appended that itself");
                    (vec![write.writer], message)
                });
            }
        }
    }

    /// Reads that end between two appends of one transaction.
    fn intermediate_reads(&self, violations: &mut Violations) {
        let (object, name) = (self.object, self.object.name);
        for read in object.ordered_reads() {
            let last = (read.length as usize).checked_sub(1);
            let last = last.map_or(NONE, |last| object.order[last]);
            if last == NONE || object.is_last(last) {
                continue;
            }
            let writer = object.writer(last);
            if writer == read.reader || object.has_failed(last) {
                continue;
            }
            violations.push("G1b", || {
                let (one, next) = (object.value(last), object.value(last + 1));
                let message =
                    format!("T2 saw T1's {one} in {name}, without T1's {next} that follows");
                (vec![writer, read.reader], message)
            });
        }
    }

    /// Two that read the same and then both appended: one did not see the other's.
    fn lost_updates(&self, violations: &mut Violations) {
        let (object, name) = (self.object, self.object.name);
        let reads = object.ordered_reads();
        let updates = reads.filter(|read| object.is_written_by(read.reader));
        let mut updates: Vec<_> = updates.map(|read| (read.length, read.reader)).collect();
        updates.sort_unstable();
        for pair in updates.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
            violations.push("lost-update", || {
                let indices = vec![pair[0].1, pair[1].1];
                let read = object.read_of(indices[0]).expect("it is among the reads");
                let seen = object.seen(read);
                let seen = seen.iter().take(pair[0].0 as usize).collect();
                let seen = in_brackets(&seen);
                let message = format!(
                    "Both appended to {name} when it was {seen}: neither saw what the other did"
                );
                (indices, message)
            });
        }
    }
}

/// An element that is in it twice.
pub(in super::super) fn doubled(elements: &Elements) -> Option<i64> {
    let mut values: Vec<i64> = elements.iter().collect();
    values.sort_unstable();
    let twice = values.windows(2).find(|pair| pair[0] == pair[1]);
    twice.map(|pair| pair[0])
}
