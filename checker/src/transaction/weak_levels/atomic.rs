//! Finds fractured reads, which read atomic forbids (Bailis et al. 2014, "Scalable Atomic
//! Visibility with RAMP Transactions").
//!
//! ```text
//!   T1  write x 1, write y 1        T3 observed T1 through y, and T1 also wrote x. The version of
//!   T2  write x 2                   x that T3 read must therefore be T1's or a later one, so T1
//!   T3  read x 2, read y 1          precedes T2.
//! ```
//!
//! A read observes the writer of its version, which for a list is the writer of the last element.
//! The order of a list is known, so each read can be checked by itself. For registers, read atomic
//! holds exactly if these edges and the `wr` edges form no cycle (Biswas and Enea 2019, "On the
//! Complexity of Checking Transactional Consistency").

use rustc_hash::FxHashSet;

use super::super::Kind;
use super::super::adjacency::Adjacency;
use super::super::effort::{BudgetExhausted, Effort};
use super::super::facts::{Evidence, KeyAnomaly};
use super::super::log::ObservedValue;
use super::super::object::{ExternalRead, NONE, ObjectHistories, ObjectHistory};
use super::{LevelViolation, WeakLevelCheck};

const KIND: &str = "fractured-read";

/// A transaction's first read of an object.
#[derive(Clone, Copy)]
struct Observation<'a, 'h> {
    /// The index of the object in [`ObjectHistories::all`].
    at: u32,
    object: &'a ObjectHistory<'h>,
    read: &'a ExternalRead,
    /// The writer of the version that was read, or [`NONE`] for the initial version.
    writer: u32,
}

/// Two reads of one transaction. The writer that `source` observed also wrote the object of
/// `other`, which returned a different writer's version.
#[derive(Clone, Copy)]
struct Overlap<'a, 'h> {
    source: Observation<'a, 'h>,
    other: Observation<'a, 'h>,
}

/// Returns a fractured read if there is one. `check` must have found that read committed holds, and
/// repeated reads must agree.
pub(super) fn find_violation(
    objects: &ObjectHistories<'_>,
    mut check: WeakLevelCheck<'_>,
    effort: &Effort,
) -> Result<Option<LevelViolation>, BudgetExhausted> {
    let is_list = objects.log.kind() == Kind::ListAppend;
    let lists = objects.all.iter().filter(|_| is_list);
    let positions: Vec<Vec<u32>> = lists.map(ObjectHistory::positions).collect();
    let mut fractured = None;
    for_each_overlap(
        objects,
        effort,
        &mut |overlap @ Overlap { source, other }| {
            let is_fractured = if is_list {
                positions[other.at as usize][overlap.missed() as usize] >= other.read.length
            } else {
                other.writer == NONE
            };
            if is_fractured {
                fractured.get_or_insert(overlap);
            } else if !is_list {
                check.connect(source.writer, other.writer);
            }
        },
    )?;
    if let Some(overlap) = fractured {
        return Ok(Some(overlap.violation(&check, &[])));
    }
    let Some(cycle) = check.find_cycle(effort)? else {
        return Ok(None);
    };
    let next = cycle.iter().copied().cycle().skip(1);
    let mut edges: FxHashSet<(u32, u32)> = cycle.iter().copied().zip(next).collect();
    let mut inferred = Vec::new();
    for_each_overlap(objects, effort, &mut |overlap| {
        if edges.remove(&(overlap.source.writer, overlap.other.writer)) {
            inferred.push(overlap);
        }
    })?;
    // If all other edges are `wr` edges, they prove that the missed write is the later one.
    if let [overlap] = inferred[..] {
        return Ok(Some(overlap.violation(&check, &cycle)));
    }
    let readers = inferred.iter().map(|overlap| overlap.source.read.reader);
    let mut indices: Vec<u32> = readers.chain(cycle).collect();
    indices.sort_unstable();
    indices.dedup();
    Ok(Some((KIND, indices, Box::new(Evidence::NoOrder))))
}

/// Calls `visit` for each overlap. Fails if the budget runs out.
fn for_each_overlap<'a, 'h>(
    objects: &'a ObjectHistories<'h>,
    effort: &Effort,
    visit: &mut dyn FnMut(Overlap<'a, 'h>),
) -> Result<(), BudgetExhausted> {
    // The objects that each transaction reads or writes, in ascending order.
    let accessed = |accessors: &dyn Fn(&ObjectHistory<'_>) -> Vec<u32>| {
        let rows = Adjacency::gather(objects.log.len(), effort, |rows| {
            for (at, object) in (0..).zip(&objects.all).filter(|(_, one)| !one.is_ambiguous) {
                accessors(object)
                    .iter()
                    .for_each(|index| rows.add(*index, at));
            }
        });
        let mut rows: Adjacency = rows.ok_or(BudgetExhausted)?;
        rows.sort_rows();
        Ok(rows)
    };
    let read = accessed(&|object| object.reads.iter().map(|read| read.reader).collect())?;
    let written = accessed(&|object| object.writes.iter().map(|write| write.writer).collect())?;
    for reader in objects.log.indices() {
        let read = read.row(reader);
        let observe = |at: &u32| Observation::of(objects, *at, reader);
        let observations: Vec<Observation<'_, '_>> = read.iter().map(observe).collect();
        let mut sources = observations.clone();
        sources.retain(|source| source.writer != NONE);
        sources.sort_by_key(|source| source.writer);
        sources.dedup_by_key(|source| source.writer);
        for source in sources {
            if !effort.tick() {
                return Err(BudgetExhausted);
            }
            // Iterating over the shorter row keeps a few large transactions cheap.
            let written = written.row(source.writer);
            let shorter = if read.len() < written.len() {
                read
            } else {
                written
            };
            for at in shorter
                .iter()
                .filter(|at| written.binary_search(at).is_ok())
            {
                let other = read.binary_search(at).ok().map(|at| observations[at]);
                if let Some(other) = other.filter(|other| other.writer != source.writer) {
                    visit(Overlap { source, other });
                }
            }
        }
    }
    effort.release(read.size() + written.size());
    Ok(())
}

impl<'a, 'h> Observation<'a, 'h> {
    fn of(objects: &'a ObjectHistories<'h>, at: u32, reader: u32) -> Self {
        let object = &objects.all[at as usize];
        let read = object.read_of(reader).expect("the reader has a read");
        let write = match objects.log.kind() {
            Kind::ListAppend => {
                let last = (read.length as usize).checked_sub(1);
                last.and_then(|last| object.order.get(last).copied())
            }
            Kind::RwRegister => read.value().and_then(|value| object.write_of(value)),
        };
        let write = write.filter(|write| *write != NONE);
        let writer = write.map_or(NONE, |write| object.writer(write));
        Observation {
            at,
            object,
            read,
            writer,
        }
    }
}

impl Overlap<'_, '_> {
    /// Returns the last write of the observed writer to the other object.
    fn missed(self) -> u32 {
        let writes = self.other.object.writes_of(self.source.writer);
        writes.last().expect("the writer wrote both objects")
    }

    /// Returns the violation for a fractured read. `cycle` has the transactions that order the
    /// two writes, if that takes any.
    fn violation(self, check: &WeakLevelCheck<'_>, cycle: &[u32]) -> LevelViolation {
        let Observation { object, read, .. } = self.other;
        let seen = match check.log.kind() {
            Kind::ListAppend => ObservedValue::List(read.version()),
            Kind::RwRegister => ObservedValue::Value(read.value()),
        };
        let anomaly = KeyAnomaly::FracturedRead {
            read: check.describer.observed(object.number, seen),
            missed: check.describer.value(object.value(self.missed())),
            observed_key: self.source.object.key(),
        };
        let pair = [read.reader, self.source.writer];
        let others = cycle.iter().filter(|index| !pair.contains(index));
        let indices = pair.iter().chain(others).copied().collect();
        (KIND, indices, Box::new(object.evidence(anomaly)))
    }
}
