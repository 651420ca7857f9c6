//! What was written to one register, and what is known of how its last value came to be there.

use crate::durability::{Acknowledgement, Acknowledger, Acknowledgers};
use crate::operation::{Op, Ret};
use crate::pairing::Operation;
use ordeal_checker::history::{Process, Time};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What was written to one register, and what its final reads returned: of a long run, there are
/// millions.
#[derive(Default)]
pub(super) struct RegisterWrites {
    /// Writes and compare-and-sets that may have taken effect, by their values.
    writes: BTreeMap<i64, RegisterWrite>,
    /// How many of them took effect for certain.
    pub(super) acknowledged: usize,
    /// When somebody first knew of a value that its own client did not know of by then.
    seen: BTreeMap<i64, Time>,
    /// True where one was written twice, so that a read does not tell which write it saw.
    pub(super) is_ambiguous: bool,
    pub(super) final_reads: Vec<FinalRead>,
}

/// A write that may have taken effect.
struct RegisterWrite {
    process: Process,
    invoked: Time,
    /// The index of its invocation.
    index: u64,
    /// When its client knew that it has, and from whom, if ever.
    returned: Option<(Time, Arc<Acknowledger>)>,
    /// Of a compare-and-set, what the register held right before it.
    follows: Option<Option<i64>>,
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

/// A read that ends a run, and what it has seen.
pub(super) struct FinalRead {
    pub(super) node: Option<Arc<str>>,
    pub(super) invoked: Time,
    returned: Time,
    /// The index of its invocation.
    pub(super) index: u64,
    pub(super) seen: Option<i64>,
}

/// What a register holds at the end.
struct HeldValue {
    /// By when it certainly held that, or what was followed by nothing but these.
    since: TimeBound,
    /// The values that followed each other directly, the one that is there among them.
    last: BTreeSet<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimeBound {
    Start,
    Time(Time),
    Unknown,
}

impl HeldValue {
    /// Whether that write must have come later.
    fn is_older_than(&self, value: i64, write: &RegisterWrite) -> bool {
        self.since < TimeBound::Time(write.invoked) && !self.last.contains(&value)
    }
}

/// An acknowledged write that is lost.
pub(super) struct LostWrite<'a> {
    pub(super) value: i64,
    invoked: Time,
    pub(super) acknowledgement: Acknowledgement,
    /// The final read that shows it.
    pub(super) read: &'a FinalRead,
}

impl RegisterWrites {
    pub(super) fn record(
        &mut self,
        op: &Op,
        ret: Option<&Ret>,
        operation: &Operation,
        known: &mut Acknowledgers,
    ) {
        let (invocation, completion) = (&operation.invocation, operation.success());
        let value = match (op, completion.zip(ret)) {
            (Op::Read { .. }, Some((completion, &Ret::Value(seen)))) => {
                self.saw(seen, completion.time);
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
            (_, Some((_, Ret::Swapped(false)))) => return,
            _ if operation.has_failed() => return,
            (Op::Write { value, .. } | Op::Cas { new: value, .. }, _) => *value,
            _ => return,
        };
        let returned = completion.map(|completion| {
            let by = known.intern(invocation.node.as_deref(), completion.term);
            (completion.time, by)
        });
        let follows = match *op {
            Op::Cas { expect, .. } => Some(expect),
            _ => None,
        };
        if let (Some(expect), Some((at, _))) = (follows, &returned) {
            self.saw(expect, *at);
        }
        self.acknowledged += usize::from(returned.is_some());
        let write = RegisterWrite {
            process: invocation.process,
            invoked: invocation.time,
            index: invocation.index,
            returned,
            follows,
        };
        self.is_ambiguous |= self.writes.insert(value, write).is_some();
    }

    /// Somebody knew at that time that it had held this.
    fn saw(&mut self, value: Option<i64>, at: Time) {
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

    /// The acknowledged writes that final reads show to be lost, the last to begin first.
    pub(super) fn lost_writes(&self, overtaken: &OvertakenWrites) -> Vec<LostWrite<'_>> {
        if self.is_ambiguous {
            return Vec::new();
        }
        let reads = self.final_reads.iter();
        let reads: Vec<(&FinalRead, HeldValue)> = reads
            .map(|read| (read, self.held_at(read, overtaken)))
            .collect();
        let lost = self.writes.iter().filter_map(|(&value, write)| {
            let returned = write.returned()?;
            let shows = |(read, held): &&(&FinalRead, HeldValue)| {
                returned < read.invoked && held.is_older_than(value, write)
            };
            let (read, _) = reads.iter().find(shows)?;
            Some(LostWrite {
                value,
                invoked: write.invoked,
                acknowledgement: write.acknowledgement()?,
                read,
            })
        });
        let mut lost: Vec<LostWrite<'_>> = lost.collect();
        lost.sort_by_key(|lost| Reverse((lost.invoked, lost.acknowledgement.index)));
        lost
    }

    /// The same of what a final read has seen.
    fn held_at(&self, read: &FinalRead, overtaken: &OvertakenWrites) -> HeldValue {
        let mut held = self.held(read.seen);
        let write = read.seen.and_then(|value| self.writes.get(&value));
        if let Some(write) = write.filter(|write| write.returned.is_none()) {
            held.since = held.since.min(overtaken.since(write.index, read));
        }
        held
    }

    /// What is known of how that came to be there.
    fn held(&self, mut value: Option<i64>) -> HeldValue {
        let mut held = HeldValue {
            since: TimeBound::Unknown,
            last: BTreeSet::new(),
        };
        loop {
            let Some(its) = value else {
                held.since = TimeBound::Start;
                return held;
            };
            let Some(write) = self.writes.get(&its).filter(|_| held.last.insert(its)) else {
                return held;
            };
            let known = [write.returned(), self.seen.get(&its).copied()];
            let known = known.into_iter().flatten().map(TimeBound::Time);
            held.since = known.fold(held.since, TimeBound::min);
            let Some(before) = write.follows else {
                return held;
            };
            value = before;
        }
    }

    /// The nodes that have that value at the end: `; n1 and n3 have it`.
    pub(super) fn elsewhere(&self, value: i64) -> String {
        let reads = self.final_reads.iter();
        let holding = reads.filter(|read| read.seen == Some(value));
        let nodes: BTreeSet<&str> = holding.filter_map(|read| read.node.as_deref()).collect();
        let verb = if nodes.len() == 1 { "has" } else { "have" };
        if nodes.is_empty() {
            String::new()
        } else {
            let nodes: Vec<&str> = nodes.into_iter().collect();
            format!("; {} {verb} it", nodes.join(" and "))
        }
    }

    /// A final read of a value that nobody can have written.
    pub(super) fn invented_read(&self) -> Option<(&FinalRead, i64)> {
        self.final_reads.iter().find_map(|read| {
            let value = read.seen?;
            (!self.writes.contains_key(&value)).then_some((read, value))
        })
    }
}

/// Writes of unknown outcome that final reads show, and that others have followed: on another
/// register of the same transaction, or by the time of a later read.
///
/// ```text
///   txn w k1 = 7, w k2 = 8 ├─── (unknown)    w k2 = 9 ├──┤ ok    w k1 = 6 ├──┤ ok
///   final read: k1 = 7, k2 = 9                      7 was there before 9, and so 6 is lost
/// ```
#[derive(Default)]
pub(super) struct OvertakenWrites(BTreeMap<u64, Vec<SuccessorRead>>);

/// A final read of what has followed a write.
struct SuccessorRead {
    read: u64,
    invoked: Time,
    /// By when that was there.
    since: TimeBound,
}

impl OvertakenWrites {
    pub(super) fn of<'a>(registers: impl Iterator<Item = &'a RegisterWrites> + Clone) -> Self {
        let shown = registers.clone().flat_map(|register| {
            let seen = register.final_reads.iter().filter_map(|read| read.seen);
            let writes = seen.filter_map(|value| register.writes.get(&value));
            writes.filter(|write| write.returned.is_none())
        });
        let mut all: BTreeMap<u64, Vec<SuccessorRead>> =
            shown.map(|write| (write.index, Vec::new())).collect();
        if all.is_empty() {
            return Self::default();
        }
        for register in registers {
            for (value, write) in &register.writes {
                let Some(followed) = all.get_mut(&write.index) else {
                    continue;
                };
                let others = register.final_reads.iter();
                let others = others.filter(|read| read.seen.is_some_and(|seen| seen != *value));
                followed.extend(others.map(|read| SuccessorRead {
                    read: read.index,
                    invoked: read.invoked,
                    since: register.held(read.seen).since,
                }));
            }
        }
        OvertakenWrites(all)
    }

    /// By when a write had happened that this read shows.
    fn since(&self, write: u64, read: &FinalRead) -> TimeBound {
        let followed = self.0.get(&write).into_iter().flatten();
        let then =
            followed.filter(|other| other.read == read.index || other.invoked > read.returned);
        then.map(|other| other.since)
            .min()
            .unwrap_or(TimeBound::Unknown)
    }
}
