//! Finds reads that miss a write of a transaction that the reader sees.
//!
//! ```text
//!   T1  write x 1, write y 1        T3 observed T1 through y, and T1 also wrote x. The version of
//!   T2  write x 2                   x that T3 read must therefore be T1's or a later one, so T1
//!   T3  read x 2, read y 1          precedes T2.
//! ```
//!
//! At read atomic, a transaction sees those that it observed (Bailis et al. 2014, "Scalable Atomic
//! Visibility with RAMP Transactions"). Sessions and causal consistency add to its [`Visibility`].
//!
//! A read observes the writer of its version, which for a list is the writer of the last element.
//! The order of a list is known, so each read can be checked by itself. For registers, a level
//! holds exactly if these edges and those of read committed form no cycle (Biswas and Enea 2019,
//! "On the Complexity of Checking Transactional Consistency").

use rustc_hash::FxHashSet;

use super::super::Kind;
use super::super::effort::{BudgetExhausted, Effort};
use super::super::facts::{Evidence, KeyAnomaly};
use super::super::level::Level;
use super::super::log::ObservedValue;
use super::super::object::{NONE, ObjectHistories, ObjectHistory};
use super::observation::{Accesses, Observation};
use super::visibility::Visibility;
use super::{LevelViolation, WeakLevelCheck};

/// A read, and a writer of its object that the reader sees but that did not write that version.
#[derive(Clone, Copy)]
struct Overlap<'a, 'h> {
    read: Observation<'a, 'h>,
    writer: u32,
    /// The object in which the reader observed `writer`, if it did.
    through: Option<&'a ObjectHistory<'h>>,
}

/// Returns a read that misses a visible write, if there is one. `check` must have found no cycle,
/// and each transaction must be internally consistent.
pub(super) fn find_violation(
    objects: &ObjectHistories<'_>,
    mut check: WeakLevelCheck<'_>,
    effort: &Effort,
) -> Result<Option<LevelViolation>, BudgetExhausted> {
    let (accesses, level) = (&Accesses::of(objects, effort)?, check.level);
    let visibility = (level != Level::ReadAtomic).then(|| Visibility::of(accesses, level, effort));
    let visibility = visibility.transpose()?;
    let visibility = visibility.as_ref();
    let is_list = objects.log.kind() == Kind::ListAppend;
    let lists = objects.all.iter().filter(|_| is_list);
    let positions: Vec<Vec<u32>> = lists.map(ObjectHistory::positions).collect();
    let mut missed = None;
    let searched = for_each_overlap(accesses, visibility, effort, &mut |overlap| {
        let Overlap { read, writer, .. } = overlap;
        let is_missed = if is_list {
            positions[read.at as usize][overlap.missed() as usize] >= read.read.length
        } else {
            read.writer == NONE
        };
        if is_missed {
            missed.get_or_insert(overlap);
        } else if !is_list {
            effort.reserve(size_of::<(u32, u32)>());
            check.connect(writer, read.writer);
        }
    });
    if let Some(overlap) = missed {
        return Ok(Some(overlap.violation(&check, visibility, &[])));
    }
    let Some(cycle) = searched.and_then(|()| check.find_cycle(effort))? else {
        return Ok(None);
    };
    let next = cycle.iter().copied().cycle().skip(1);
    let mut edges: FxHashSet<(u32, u32)> = cycle.iter().copied().zip(next).collect();
    let mut inferred = Vec::new();
    // The violation is certain, so the limit on states starts again.
    effort.separately(u64::MAX, || {
        for_each_overlap(accesses, visibility, effort, &mut |overlap| {
            if edges.remove(&(overlap.writer, overlap.read.writer)) {
                inferred.push(overlap);
            }
        })
    })?;
    // If no other edge is inferred, the others prove that the missed write is the later one.
    if let [overlap] = inferred[..] {
        return Ok(Some(overlap.violation(&check, visibility, &cycle)));
    }
    let readers = inferred.iter().map(|overlap| overlap.read.read.reader);
    let mut indices: Vec<u32> = readers.chain(cycle).collect();
    indices.sort_unstable();
    indices.dedup();
    Ok(Some((kind(level), indices, Box::new(Evidence::NoOrder))))
}

/// Returns the kind of a violation that needs all the visibility of `level`.
fn kind(level: Level) -> &'static str {
    match level {
        Level::ReadAtomic => "fractured-read",
        Level::StrongSessionReadAtomic => "missed-own-write",
        Level::CausalCerone => "causal-violation",
        _ => "causal-violation-process",
    }
}

/// Calls `visit` for each overlap that others do not imply. Fails if the budget runs out.
fn for_each_overlap<'a, 'h>(
    accesses: &Accesses<'a, 'h>,
    visibility: Option<&Visibility>,
    effort: &Effort,
    visit: &mut dyn FnMut(Overlap<'a, 'h>),
) -> Result<(), BudgetExhausted> {
    let mut offer = |read: Observation<'a, 'h>, writer, through| {
        if read.writer != writer {
            visit(Overlap {
                read,
                writer,
                through,
            });
        }
    };
    for reader in accesses.objects.log.indices() {
        let (read, observations) = (accesses.read.row(reader), accesses.observations(reader));
        let observations = Vec::from_iter(observations);
        let mut sources = observations.clone();
        sources.retain(|source| source.writer != NONE);
        sources.sort_by_key(|source| source.writer);
        sources.dedup_by_key(|source| source.writer);
        for source in sources {
            effort.tick().then_some(()).ok_or(BudgetExhausted)?;
            // Iterating over the shorter row keeps a few large transactions cheap.
            let written = accesses.written.row(source.writer);
            let shorter = std::cmp::min_by_key(written, read, |row| row.len()).iter();
            let shared = shorter.filter(|at| written.binary_search(at).is_ok());
            for at in shared.filter_map(|at| read.binary_search(at).ok()) {
                offer(observations[at], source.writer, Some(source.object));
            }
        }
    }
    let Some(visibility) = visibility else {
        return Ok(());
    };
    visibility.for_each_writer(accesses, effort, &mut |read, by| offer(read, by, None))
}

impl Overlap<'_, '_> {
    /// Returns the last write of the visible writer to the object.
    fn missed(self) -> u32 {
        let writes = self.read.object.writes_of(self.writer);
        writes.last().expect("the writer wrote the object")
    }

    /// Returns the violation for a missed write. `cycle` has the transactions that order the two
    /// writes, if that takes any.
    fn violation(
        self,
        check: &WeakLevelCheck<'_>,
        visibility: Option<&Visibility>,
        cycle: &[u32],
    ) -> LevelViolation {
        let Observation { object, read, .. } = self.read;
        let seen = match check.log.kind() {
            Kind::ListAppend => ObservedValue::List(read.version()),
            Kind::RwRegister => ObservedValue::Value(read.value()),
        };
        let mut indices = vec![read.reader, self.writer];
        let read = check.describer.observed(object.number, seen);
        let missed = check.describer.value(object.value(self.missed()));
        let anomaly = match self.through {
            Some(observed) => KeyAnomaly::FracturedRead {
                read,
                missed,
                observed_key: observed.key(),
            },
            None => KeyAnomaly::MissedPredecessor { read, missed },
        };
        let indirect = visibility.filter(|_| self.through.is_none());
        let path = indirect.map(|visibility| visibility.path(self.writer, indices[0]));
        indices.extend(path.iter().flatten().chain(cycle));
        let mut listed = FxHashSet::default();
        indices.retain(|index| listed.insert(*index));
        let evidence = Box::new(object.evidence(anomaly));
        (kind(check.level), indices, evidence)
    }
}
