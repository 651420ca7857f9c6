//! Finds the anomalies in the reads of one list that need no dependency cycle.
//!
//! ```text
//!   longest    1  2  9  3        9 was never appended (garbage-read), or its writer failed (G1a)
//!   T3         1  3              not a prefix of the longest read (incompatible-order)
//!   T4         1                 T1 appended 1 and 2 together (G1b)
//! ```

use super::super::Elements;
use super::super::describe::Describer;
use super::super::facts::{Contents, KeyAnomaly};
use super::super::object::{ExternalRead, NONE, ObjectHistory};
use super::super::violations::Violations;

/// A list, together with its longest read.
pub(super) struct ListAnomalies<'a, 'h> {
    pub(super) object: &'a ObjectHistory<'h>,
    pub(super) longest: &'a Elements,
}

impl<'h> ListAnomalies<'_, 'h> {
    /// Reports all anomalies of the list. `incompatible` holds the indices of the reads that are
    /// not a prefix of the longest. The writers of their elements are marked in `committed`.
    pub(super) fn report(
        &self,
        incompatible: &[usize],
        committed: &mut [bool],
        violations: &mut Violations,
    ) {
        self.incompatible_orders(incompatible, committed, violations);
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

    /// Reports the reads that are not a prefix of the longest read.
    fn incompatible_orders(
        &self,
        incompatible: &[usize],
        committed: &mut [bool],
        violations: &mut Violations,
    ) {
        let object = self.object;
        for read in incompatible.iter().map(|at| &object.reads[*at]) {
            violations.push("incompatible-order", |describer| {
                let other_reader = self.reader(self.longest.len().saturating_sub(1));
                let anomaly = KeyAnomaly::IncompatibleReads {
                    read: self.contents(describer, read),
                    other: describer.list(self.longest),
                    difference: describer.difference(&object.seen(read), self.longest),
                };
                (vec![read.reader, other_reader], object.evidence(anomaly))
            });
            let seen = object.seen(read);
            let declared = object.declared.iter().flat_map(|declared| declared.iter());
            let initial = declared.zip(seen.iter()).take_while(|(a, b)| a == b);
            for value in seen.iter().skip(initial.count()) {
                self.aborted_or_garbage_read(value, || read, violations);
                if let Some(write) = object.write_of(value) {
                    committed[object.writer(write) as usize] = true;
                }
            }
            self.duplicates(&seen, |_| read, violations);
        }
    }

    /// Returns the first read that contains the element at position `at` of the order.
    fn read_at(&self, at: usize) -> &ExternalRead {
        let first = self.object.read_at(at);
        first.expect("the longest read contains every position")
    }

    fn contents(&self, describer: Describer<'_>, read: &ExternalRead) -> Contents {
        describer.list(&self.object.seen(read))
    }

    fn reader(&self, at: usize) -> u32 {
        self.read_at(at).reader
    }

    /// Returns the number of leading elements of the longest read that are initial elements.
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

    /// Reports the reads that lack some of the `declared` initial elements.
    fn missing_declared(&self, declared: &Elements, violations: &mut Violations) {
        let (object, initial) = (self.object, self.initial_len());
        let misses = |read: &&ExternalRead| initial.min(read.length as usize) < declared.len();
        for read in object.ordered_reads().filter(misses) {
            violations.push("garbage-read", |describer| {
                let anomaly = KeyAnomaly::WrongInitialValue {
                    read: self.contents(describer, read),
                    initial: describer.list(declared),
                    difference: describer.difference(&object.seen(read), declared),
                };
                (vec![read.reader], object.evidence(anomaly))
            });
        }
    }

    /// Reports the reads that lack some of the initial elements that were inferred from other
    /// reads.
    fn missing_initial(&self, violations: &mut Violations) {
        let (object, initial) = (self.object, self.initial_len());
        let is_short = |read: &&ExternalRead| (read.length as usize) < initial;
        for read in object.ordered_reads().filter(is_short) {
            violations.push("garbage-read", |describer| {
                let other = self.read_at(initial - 1);
                let anomaly = KeyAnomaly::ConflictingInitialValues {
                    read: self.contents(describer, read),
                    other: self.contents(describer, other),
                    difference: describer.difference(&object.seen(read), &object.seen(other)),
                };
                (vec![read.reader, other.reader], object.evidence(anomaly))
            });
        }
    }

    /// Reports the garbage, aborted and duplicate elements of the longest read.
    fn unexplained_elements(&self, violations: &mut Violations) {
        let object = self.object;
        let order = object.order.iter().zip(self.longest.iter());
        for (at, (write, value)) in order.enumerate().skip(self.initial_len()) {
            if *write == NONE || object.has_failed(*write) {
                self.aborted_or_garbage_read(value, || self.read_at(at), violations);
            }
        }
        if object.has_duplicate {
            self.duplicates(self.longest, |at| self.read_at(at), violations);
        }
    }

    /// Reports `value` if no transaction appended it, or if its writer failed (G1a).
    fn aborted_or_garbage_read<'r>(
        &self,
        value: i64,
        read: impl FnOnce() -> &'r ExternalRead,
        violations: &mut Violations,
    ) where
        'h: 'r,
    {
        let object = self.object;
        match object.write_of(value) {
            None => violations.push("garbage-read", |describer| {
                let read = read();
                let anomaly = KeyAnomaly::GarbageRead {
                    value: describer.value(value),
                    read: self.contents(describer, read),
                };
                (vec![read.reader], object.evidence(anomaly))
            }),
            Some(write) if object.has_failed(write) => {
                violations.push("G1a", |describer| {
                    object.dirty_read(describer, write, read().reader)
                });
            }
            Some(_) => {}
        }
    }

    /// Reports the appends that directly follow an element of a failed transaction.
    fn dirty_updates(&self, violations: &mut Violations) {
        let object = self.object;
        let known = object.order.iter().filter(|write| **write != NONE);
        let known: Vec<u32> = known.copied().collect();
        for &[failed, next] in known.array_windows() {
            if !object.has_failed(failed) || object.has_failed(next) {
                continue;
            }
            violations.push("dirty-update", |describer| {
                let anomaly = KeyAnomaly::DirtyUpdate {
                    aborted: describer.value(object.value(failed)),
                    written: describer.value(object.value(next)),
                };
                (
                    vec![object.writer(next), object.writer(failed)],
                    object.evidence(anomaly),
                )
            });
        }
    }

    /// Reports each element that `seen` has more than once. `read_at` returns the first read that
    /// contains a position of `seen`.
    fn duplicates<'r>(
        &self,
        seen: &Elements,
        read_at: impl Fn(usize) -> &'r ExternalRead,
        violations: &mut Violations,
    ) {
        let object = self.object;
        for (value, positions) in repetitions(seen) {
            violations.push("duplicate-elements", |describer| {
                let read = read_at(positions[1]);
                let anomaly = KeyAnomaly::DuplicateElement {
                    value: describer.value(value),
                    read: self.contents(describer, read),
                    positions: positions.map(|at| at + 1),
                };
                let mut transactions = vec![read.reader];
                transactions.extend(object.write_of(value).map(|write| object.writer(write)));
                transactions.dedup();
                (transactions, object.evidence(anomaly))
            });
        }
    }

    /// Reports the appends of one transaction that were read in the opposite order.
    fn reordered_appends(&self, violations: &mut Violations) {
        let object = self.object;
        let position = object.positions();
        for (at, pair) in object.writes.windows(2).enumerate() {
            let (first, second) = (position[at], position[at + 1]);
            let is_reversed = first != NONE && second != NONE && first > second;
            if !is_reversed || pair[0].writer != pair[1].writer {
                continue;
            }
            violations.push("internal", |describer| {
                let anomaly = KeyAnomaly::ReorderedAppends {
                    first: describer.value(pair[0].value),
                    second: describer.value(pair[1].value),
                };
                (
                    vec![self.reader(first as usize), pair[0].writer],
                    object.evidence(anomaly),
                )
            });
        }
    }

    /// Reports the reads that contain an element that the reader itself appended later.
    fn future_reads(&self, violations: &mut Violations) {
        let object = self.object;
        for (write, at) in object.writes.iter().zip(object.positions()) {
            let read = object.read_of(write.writer);
            // An unread element has the position `NONE`, which is past the end of every read.
            let is_ahead = |read: &&ExternalRead| read.length != NONE && at < read.length;
            if read.filter(is_ahead).is_some() {
                violations.push("future-read", |describer| {
                    let value = describer.value(write.value);
                    (
                        vec![write.writer],
                        object.evidence(KeyAnomaly::FutureRead { value }),
                    )
                });
            }
        }
    }

    /// Reports the reads that end between two appends of another transaction (G1b).
    fn intermediate_reads(&self, violations: &mut Violations) {
        let object = self.object;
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
            violations.push("G1b", |describer| {
                object.dirty_read(describer, last, read.reader)
            });
        }
    }

    /// Reports pairs of transactions that read the same version and then both appended.
    fn lost_updates(&self, violations: &mut Violations) {
        let object = self.object;
        let reads = object.ordered_reads();
        let updates = reads.filter(|read| object.is_written_by(read.reader));
        let mut updates: Vec<_> = updates.map(|read| (read.length, read.reader)).collect();
        updates.sort_unstable();
        for pair in updates.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
            let indices = [pair[0].1, pair[1].1];
            violations.push_lost_update(indices, |describer| {
                let read = object.read_of(indices[0]).expect("every update has a read");
                let external = object.seen(read).iter().take(pair[0].0 as usize).collect();
                let read = describer.list(&external);
                object.evidence(KeyAnomaly::LostUpdate { read })
            });
        }
    }
}

/// Returns each element that appears more than once, with its first two positions.
fn repetitions(elements: &Elements) -> Vec<(i64, [usize; 2])> {
    let mut sorted: Vec<(i64, usize)> = elements.iter().zip(0..).collect();
    sorted.sort_unstable();
    let copies = sorted.chunk_by(|one, next| one.0 == next.0);
    let repeated = copies.filter_map(|copies| match *copies {
        [(value, first), (_, second), ..] => Some((value, [first, second])),
        _ => None,
    });
    repeated.collect()
}

/// Returns the smallest element that appears more than once, if any.
pub(in super::super) fn find_duplicate(elements: &Elements) -> Option<i64> {
    let mut values: Vec<i64> = elements.iter().collect();
    values.sort_unstable();
    let twice = values.windows(2).find(|pair| pair[0] == pair[1]);
    twice.map(|pair| pair[0])
}
