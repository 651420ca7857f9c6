//! Indexes the first reads and the writes of objects by transaction.

use super::super::Kind;
use super::super::adjacency::Adjacency;
use super::super::effort::{BudgetExhausted, Effort};
use super::super::object::{ExternalRead, NONE, ObjectHistories, ObjectHistory};

/// A transaction's first read of an object.
#[derive(Clone, Copy)]
pub(super) struct Observation<'a, 'h> {
    /// The index of the object in [`ObjectHistories::all`].
    pub(super) at: u32,
    pub(super) object: &'a ObjectHistory<'h>,
    pub(super) read: &'a ExternalRead,
    /// The writer of the version that was read, or [`NONE`] for the initial version.
    pub(super) writer: u32,
}

/// The objects that each transaction reads and writes, in ascending order.
pub(super) struct Accesses<'a, 'h> {
    pub(super) objects: &'a ObjectHistories<'h>,
    pub(super) read: Adjacency,
    pub(super) written: Adjacency,
}

impl<'a, 'h> Accesses<'a, 'h> {
    pub(super) fn of(
        objects: &'a ObjectHistories<'h>,
        effort: &Effort,
    ) -> Result<Self, BudgetExhausted> {
        let accessed = |accessors: &dyn Fn(&ObjectHistory<'_>) -> Vec<u32>| {
            let rows = Adjacency::gather(objects.log.len(), effort, |rows| {
                for (at, object) in (0..).zip(&objects.all).filter(|(_, one)| !one.is_ambiguous) {
                    let mut indices = accessors(object);
                    indices.dedup();
                    indices.iter().for_each(|index| rows.add(*index, at));
                }
            });
            let mut rows: Adjacency = rows.ok_or(BudgetExhausted)?;
            rows.sort_rows();
            Ok(rows)
        };
        Ok(Accesses {
            objects,
            read: accessed(&|object| object.reads.iter().map(|read| read.reader).collect())?,
            written: accessed(&|object| object.writes.iter().map(|write| write.writer).collect())?,
        })
    }

    /// Returns the observations of `reader`, in the order of its row in `read`.
    pub(super) fn observations(&self, reader: u32) -> impl Iterator<Item = Observation<'a, 'h>> {
        self.read.row(reader).iter().map(move |&at| {
            let object = &self.objects.all[at as usize];
            let read = object.read_of(reader).expect("the reader has a read");
            let write = match self.objects.log.kind() {
                Kind::ListAppend => {
                    let last = (read.length as usize).checked_sub(1);
                    last.and_then(|last| object.order.get(last).copied())
                }
                Kind::RwRegister => read.value().and_then(|value| object.write_of(value)),
            };
            let write = write.filter(|write| *write != NONE);
            Observation {
                at,
                object,
                read,
                writer: write.map_or(NONE, |write| object.writer(write)),
            }
        })
    }
}
