//! The writes to one register, and bounds on the time at which its final value was written.

use crate::durability::{Acknowledgement, Acknowledger, Acknowledgers};
use crate::pairing::Operation;
use ordeal_checker::history::{Process, Time};
use ordeal_checker::model::{RegisterOp, RegisterRet};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The writes to one register and its final reads. A long run has millions of writes.
#[derive(Default)]
pub(super) struct RegisterWrites {
    /// The writes and compare-and-sets that may have taken effect, by written value.
    writes: BTreeMap<i64, RegisterWrite>,
    /// The deletes that may have taken effect.
    deletes: Vec<RegisterWrite>,
    /// The number of acknowledged writes and deletes.
    pub(super) acknowledged: usize,
    /// The earliest time at which a client observed each value, if that was before the write
    /// returned.
    seen: BTreeMap<i64, Time>,
    /// Whether some value was written twice, so that a read does not identify its write.
    pub(super) is_ambiguous: bool,
    pub(super) final_reads: Vec<FinalRead>,
}

/// A write that may have taken effect.
struct RegisterWrite {
    process: Process,
    invoked: Time,
    /// The `Event::index` of the invocation.
    index: u64,
    /// The time and source of the acknowledgement, or `None` if the write is indeterminate.
    returned: Option<(Time, Arc<Acknowledger>)>,
    /// The expected value if this is a compare-and-set. The register held it directly before the
    /// write.
    expected: Option<Option<i64>>,
}

impl RegisterWrite {
    fn returned(&self) -> Option<Time> {
        self.returned.as_ref().map(|(at, _)| *at)
    }

    fn acknowledgement(&self) -> Option<Acknowledgement> {
        let (at, by) = self.returned.clone()?;
        Some(Acknowledgement {
            process: self.process,
            index: self.index,
            at,
            by,
        })
    }
}

/// A successful read in the final phase.
pub(super) struct FinalRead {
    pub(super) node: Option<Arc<str>>,
    pub(super) invoked: Time,
    returned: Time,
    /// The `Event::index` of the invocation.
    pub(super) index: u64,
    pub(super) seen: Option<i64>,
}

/// The chain of writes that led to a register's final value, and a bound on when it began.
struct Provenance {
    /// An upper bound on the time at which the first write of `chain` took effect.
    since: TimeBound,
    /// The final value and the values that directly precede it through compare-and-sets.
    chain: BTreeSet<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimeBound {
    Start,
    Time(Time),
    Unknown,
}

impl Provenance {
    /// Returns true if `write`, which wrote `value` or deleted, must be ordered after the final
    /// value.
    fn is_older_than(&self, value: Option<i64>, write: &RegisterWrite) -> bool {
        let is_in_chain = value.is_some_and(|value| self.chain.contains(&value));
        self.since < TimeBound::Time(write.invoked) && !is_in_chain
    }
}

/// An acknowledged write that a final read shows to be lost.
pub(super) struct LostWrite<'a> {
    /// The written value, or `None` for a delete.
    pub(super) value: Option<i64>,
    invoked: Time,
    pub(super) acknowledgement: Acknowledgement,
    /// The first final read that shows the loss.
    pub(super) read: &'a FinalRead,
    /// Whether another final read after the write does not show it.
    pub(super) is_kept: bool,
}

impl RegisterWrites {
    /// Returns true if the register has both an acknowledged write and a final read.
    pub(super) fn is_tested(&self) -> bool {
        self.acknowledged > 0 && !self.final_reads.is_empty()
    }

    pub(super) fn record(
        &mut self,
        op: &RegisterOp,
        ret: Option<&RegisterRet>,
        operation: &Operation,
        known: &mut Acknowledgers,
    ) {
        let (invocation, completion) = (&operation.invocation, operation.success());
        let value = match (op, completion.zip(ret)) {
            (RegisterOp::Read, Some((completion, &RegisterRet::Value(seen)))) => {
                self.record_observation(seen, completion.time);
                if operation.is_final() {
                    self.final_reads.push(FinalRead {
                        node: known.intern(invocation.node.as_deref(), None).node.clone(),
                        invoked: invocation.time,
                        returned: completion.time,
                        index: invocation.index,
                        seen,
                    });
                }
                return;
            }
            (_, Some((_, RegisterRet::Swapped(false)))) => return,
            _ if operation.has_failed() => return,
            (RegisterOp::Write(value) | RegisterOp::Cas { new: value, .. }, _) => Some(*value),
            (RegisterOp::WriteNil, _) => None,
            _ => return,
        };
        let returned = completion.map(|completion| {
            let by = known.intern(invocation.node.as_deref(), completion.term);
            (completion.time, by)
        });
        let expected = match *op {
            RegisterOp::Cas { expect, .. } => Some(expect),
            _ => None,
        };
        if let (Some(expect), Some((at, _))) = (expected, &returned) {
            self.record_observation(expect, *at);
        }
        self.acknowledged += usize::from(returned.is_some());
        let write = RegisterWrite {
            process: invocation.process,
            invoked: invocation.time,
            index: invocation.index,
            returned,
            expected,
        };
        match value {
            Some(value) => self.is_ambiguous |= self.writes.insert(value, write).is_some(),
            None => self.deletes.push(write),
        }
    }

    /// Records that the register is known to have held `value` by the time `at`.
    fn record_observation(&mut self, value: Option<i64>, at: Time) {
        let Some(value) = value else { return };
        let write = self.writes.get(&value);
        if write
            .and_then(RegisterWrite::returned)
            .is_none_or(|own| at < own)
        {
            let first = self.seen.entry(value).or_insert(at);
            *first = at.min(*first);
        }
    }

    /// Returns the lost writes, most recently invoked first.
    pub(super) fn lost_writes(&self, overtaken: &OvertakenWrites) -> Vec<LostWrite<'_>> {
        if self.is_ambiguous {
            return Vec::new();
        }
        let reads = self.final_reads.iter();
        let reads: Vec<(&FinalRead, Provenance)> = reads
            .map(|read| (read, self.provenance_of_read(read, overtaken)))
            .collect();
        let writes = self.writes.iter().map(|(&value, it)| (Some(value), it));
        let deletes = self.deletes.iter().map(|delete| (None, delete));
        let lost = writes.chain(deletes).filter_map(|(value, write)| {
            let returned = write.returned()?;
            let later = reads.iter().filter(|(read, _)| returned < read.invoked);
            let shows = |(_, provenance): &&(_, Provenance)| provenance.is_older_than(value, write);
            let (read, _) = later.clone().find(shows)?;
            Some(LostWrite {
                value,
                invoked: write.invoked,
                acknowledgement: write.acknowledgement()?,
                read,
                is_kept: later.clone().any(|other| !shows(&other)),
            })
        });
        let mut lost: Vec<LostWrite<'_>> = lost.collect();
        lost.sort_by_key(|lost| Reverse((lost.invoked, lost.acknowledgement.index)));
        lost
    }

    /// Returns the provenance of the value that `read` observed, using `overtaken` to tighten the
    /// bound.
    fn provenance_of_read(&self, read: &FinalRead, overtaken: &OvertakenWrites) -> Provenance {
        let mut provenance = self.provenance(read.seen);
        let write = read.seen.and_then(|value| self.writes.get(&value));
        if let Some(write) = write.filter(|write| write.returned.is_none()) {
            provenance.since = provenance.since.min(overtaken.since(write.index, read));
        }
        provenance
    }

    /// Returns the provenance of `value`, by following compare-and-sets back to a plain write or to
    /// nil.
    fn provenance(&self, mut value: Option<i64>) -> Provenance {
        let mut provenance = Provenance {
            since: TimeBound::Unknown,
            chain: BTreeSet::new(),
        };
        loop {
            let Some(current) = value else {
                provenance.since = provenance.since.min(self.emptied(provenance.since));
                return provenance;
            };
            let Some(write) = self
                .writes
                .get(&current)
                .filter(|_| provenance.chain.insert(current))
            else {
                return provenance;
            };
            let known = [write.returned(), self.seen.get(&current).copied()];
            let known = known.into_iter().flatten().map(TimeBound::Time);
            provenance.since = known.fold(provenance.since, TimeBound::min);
            let Some(before) = write.expected else {
                return provenance;
            };
            value = before;
        }
    }

    /// Returns an upper bound on the time at which the register last became nil, given that this
    /// was no later than `before`.
    fn emptied(&self, before: TimeBound) -> TimeBound {
        let deletes = self.deletes.iter();
        let possible = deletes.filter(|delete| TimeBound::Time(delete.invoked) <= before);
        let bounds = possible.map(|it| it.returned().map_or(TimeBound::Unknown, TimeBound::Time));
        bounds.max().unwrap_or(TimeBound::Start)
    }

    /// Returns the nodes whose final reads returned `value`.
    pub(super) fn nodes_with(&self, value: i64) -> Vec<String> {
        let reads = self.final_reads.iter();
        let holding = reads.filter(|read| read.seen == Some(value));
        let nodes: BTreeSet<&str> = holding.filter_map(|read| read.node.as_deref()).collect();
        nodes.into_iter().map(Into::into).collect()
    }

    /// Returns the first final read, and its value, that returned a value that no acknowledged or
    /// indeterminate write stored.
    pub(super) fn invented_read(&self) -> Option<(&FinalRead, i64)> {
        self.final_reads.iter().find_map(|read| {
            let value = read.seen?;
            (!self.writes.contains_key(&value)).then_some((read, value))
        })
    }
}

/// Time bounds for indeterminate writes that final reads observed.
///
/// If such a write, or another write of its transaction, was overwritten, then it took effect
/// before the overwriting one. The evidence is a different register in the same final read, or a
/// later final read. The map is keyed by the invocation index of the indeterminate write.
///
/// ```text
///   txn w k1 = 7, w k2 = 8 ├─── (unknown)    w k2 = 9 ├──┤ ok    w k1 = 6 ├──┤ ok
///   final read: k1 = 7, k2 = 9                      7 was written before 9, so 6 is lost
/// ```
#[derive(Default)]
pub(super) struct OvertakenWrites(BTreeMap<u64, Vec<SuccessorRead>>);

/// A final read of a value that may have overwritten an indeterminate write.
struct SuccessorRead {
    read: u64,
    invoked: Time,
    /// An upper bound on the time at which that value was written.
    since: TimeBound,
}

impl OvertakenWrites {
    pub(super) fn of<'a>(registers: impl Iterator<Item = &'a RegisterWrites> + Clone) -> Self {
        let observed = registers.clone().flat_map(|register| {
            let seen = register.final_reads.iter().filter_map(|read| read.seen);
            let writes = seen.filter_map(|value| register.writes.get(&value));
            writes.filter(|write| write.returned.is_none())
        });
        let mut all: BTreeMap<u64, Vec<SuccessorRead>> =
            observed.map(|write| (write.index, Vec::new())).collect();
        if all.is_empty() {
            return Self::default();
        }
        for register in registers {
            for (value, write) in &register.writes {
                let Some(successors) = all.get_mut(&write.index) else {
                    continue;
                };
                let others = register.final_reads.iter();
                let others = others.filter(|read| read.seen.is_some_and(|seen| seen != *value));
                successors.extend(others.map(|read| SuccessorRead {
                    read: read.index,
                    invoked: read.invoked,
                    since: register.provenance(read.seen).since,
                }));
            }
        }
        OvertakenWrites(all)
    }

    /// Returns an upper bound on the time at which `write`, which `read` observed, took effect.
    fn since(&self, write: u64, read: &FinalRead) -> TimeBound {
        let successors = self.0.get(&write).into_iter().flatten();
        let relevant =
            successors.filter(|other| other.read == read.index || other.invoked > read.returned);
        relevant
            .map(|other| other.since)
            .min()
            .unwrap_or(TimeBound::Unknown)
    }
}
