//! Which versions each transaction reads, and which it makes, where that leaves a choice.
//!
//! Of a register every version counts: whoever overwrites it comes after all who read it. Of a list
//! the order is known but for what no read shows.

use super::super::Kind;
use super::super::list::unseen;
use super::super::object::ObjectHistories;
use super::super::register::{read_versions, writers};

/// That a transaction reads or makes a version of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VersionAccess {
    index: u32,
    pub(super) object: u32,
    pub(super) version: u32,
    pub(super) is_write: bool,
}

/// All of them, and the versions by their numbers.
#[derive(Default)]
pub(super) struct VersionAccesses {
    /// By transaction.
    all: Vec<VersionAccess>,
    /// Where those of each transaction begin, and those of the last end.
    starts: Vec<u32>,
    /// Who made each version.
    writers: Vec<u32>,
    /// Who read which version, in the order of versions.
    readers: Vec<(u32, u32)>,
}

impl VersionAccesses {
    pub(super) fn of(objects: &ObjectHistories<'_>, are_two: bool) -> Self {
        let mut accesses = VersionAccesses::default();
        let judged = (0..).zip(&objects.all);
        for (number, object) in judged.filter(|(_, object)| !object.is_ambiguous) {
            let first = accesses.count();
            let writers = match objects.log.kind() {
                Kind::RwRegister => writers(object, &objects.happened),
                Kind::ListAppend if are_two => unseen(object, &objects.happened),
                Kind::ListAppend => Vec::new(),
            };
            for (version, index) in (first..).zip(&writers) {
                accesses.all.push(VersionAccess {
                    index: *index,
                    object: number,
                    version,
                    is_write: true,
                });
            }
            if objects.log.kind() == Kind::RwRegister {
                for (index, writer) in read_versions(object) {
                    let Ok(at) = writers.binary_search(&writer) else {
                        continue;
                    };
                    let version = first + u32::try_from(at).expect("fewer than 2^32 writers");
                    accesses.readers.push((version, index));
                    accesses.all.push(VersionAccess {
                        index,
                        object: number,
                        version,
                        is_write: false,
                    });
                }
            }
            accesses.writers.extend(writers);
        }
        accesses.all.sort_unstable();
        accesses.readers.sort_unstable();
        accesses.starts = vec![0; objects.log.len() + 1];
        for access in &accesses.all {
            accesses.starts[access.index as usize + 1] += 1;
        }
        for at in 1..accesses.starts.len() {
            accesses.starts[at] += accesses.starts[at - 1];
        }
        accesses
    }

    /// How many versions there are.
    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.writers.len()).expect("there are fewer than 2^32 writes")
    }

    /// What that transaction reads and writes; nothing, of a gate.
    pub(super) fn by(&self, node: u32) -> &[VersionAccess] {
        match self.starts.get(node as usize..node as usize + 2) {
            Some(&[start, end]) => &self.all[start as usize..end as usize],
            _ => &[],
        }
    }

    pub(super) fn writer(&self, version: u32) -> u32 {
        self.writers[version as usize]
    }

    pub(super) fn readers(&self, version: u32) -> impl Iterator<Item = u32> + '_ {
        let start = self.readers.partition_point(|(of, _)| *of < version);
        let those = self.readers[start..].iter();
        those
            .take_while(move |(of, _)| *of == version)
            .map(|(_, reader)| *reader)
    }

    /// How many read each version.
    pub(super) fn readings(&self) -> Vec<u32> {
        let mut readings = vec![0; self.writers.len()];
        for (version, _) in &self.readers {
            readings[*version as usize] += 1;
        }
        readings
    }

    /// In bytes.
    pub(super) fn size(&self) -> usize {
        size_of::<VersionAccess>() * self.all.len()
            + 16 * self.writers.len()
            + 8 * self.readers.len()
    }
}
