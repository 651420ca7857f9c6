//! The versions that each transaction reads and writes, for objects whose order is not fully known.
//!
//! Every version of a register is included, because its overwriter must follow all of its readers.
//! The order of a list is known, except among the elements that no read contains.

use super::super::Kind;
use super::super::list::unread_writers;
use super::super::object::ObjectHistories;
use super::super::register::{read_versions, writers};

/// A read or a write of one version of an object by the transaction at `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VersionAccess {
    index: u32,
    pub(super) object: u32,
    pub(super) version: u32,
    pub(super) is_write: bool,
}

/// The accesses of all transactions. Versions are numbered across all objects.
#[derive(Default)]
pub(super) struct VersionAccesses {
    /// The accesses, sorted by transaction.
    all: Vec<VersionAccess>,
    /// The offset in `all` of each transaction's accesses, followed by the length of `all`.
    starts: Vec<u32>,
    /// The writer of each version.
    writers: Vec<u32>,
    /// Pairs of a version and one of its readers, sorted by version.
    readers: Vec<(u32, u32)>,
}

impl VersionAccesses {
    pub(super) fn of(objects: &ObjectHistories<'_>, is_split: bool) -> Self {
        let mut accesses = VersionAccesses::default();
        let numbered = (0..).zip(&objects.all);
        for (number, object) in numbered.filter(|(_, object)| !object.is_ambiguous) {
            let first = accesses.count();
            let writers = match objects.log.kind() {
                Kind::RwRegister => writers(object, &objects.committed),
                Kind::ListAppend if is_split => unread_writers(object, &objects.committed),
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

    /// Returns the number of versions.
    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.writers.len()).expect("there are fewer than 2^32 writes")
    }

    /// Returns the accesses of `node`. A gate has none.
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
        let rest = self.readers[start..].iter();
        rest.take_while(move |(of, _)| *of == version)
            .map(|(_, reader)| *reader)
    }

    /// Returns the number of readers of each version.
    pub(super) fn reader_counts(&self) -> Vec<u32> {
        let mut reader_counts = vec![0; self.writers.len()];
        for (version, _) in &self.readers {
            reader_counts[*version as usize] += 1;
        }
        reader_counts
    }

    /// Returns the estimated size in bytes.
    pub(super) fn size(&self) -> usize {
        size_of::<VersionAccess>() * self.all.len()
            + 16 * self.writers.len()
            + 8 * self.readers.len()
    }
}
