//! The journal of directory changes that are not yet durable.
//!
//! | directories | fsync of a file | fsync of a directory | survives a power loss |
//! |---|---|---|---|
//! | journalled | commits the journal | commits the journal | a prefix of the journal |
//! | strict | commits no entries | commits its entries | a prefix for each directory |
//!
//! Journalled mode models ext4: directory changes, truncations and allocations become durable in
//! the order in which they were made. Strict mode provides only the POSIX guarantees: an fsync of a
//! file does not persist its directory entry, and a rename between two directories is not atomic. A
//! rename within one directory is atomic in both modes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
};

use rand::{RngExt, rngs::ChaCha8Rng};

use super::change::Moment;

/// A change that points a directory entry to an inode, or removes it if `to` is `None`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DirectoryEdit {
    pub(super) parent: u64,
    pub(super) name: OsString,
    pub(super) to: Option<u64>,
}

impl DirectoryEdit {
    pub(super) fn put(parent: u64, name: &OsStr, number: u64) -> Self {
        let name = name.to_owned();
        let to = Some(number);
        Self { parent, name, to }
    }

    pub(super) fn remove(parent: u64, name: &OsStr) -> Self {
        let name = name.to_owned();
        let to = None;
        Self { parent, name, to }
    }
}

/// The edits that are not yet durable, oldest first. The edits of one step are atomic.
#[derive(Debug, Clone, Default)]
pub(super) struct Journal {
    steps: Vec<(Moment, Vec<DirectoryEdit>)>,
}

impl Journal {
    pub(super) fn append(&mut self, moment: Moment, edits: Vec<DirectoryEdit>) {
        self.steps.push((moment, edits));
    }

    /// Returns the moment of each step.
    pub(super) fn moments(&self) -> impl Iterator<Item = Moment> {
        self.steps.iter().map(|(moment, _)| *moment)
    }

    fn edits(&self) -> impl Iterator<Item = &DirectoryEdit> {
        self.steps.iter().flat_map(|(_, edits)| edits)
    }

    /// Returns the inodes that pending edits refer to, as their target or their parent directory.
    pub(super) fn mentioned(&self) -> BTreeSet<u64> {
        let inodes = |edit: &DirectoryEdit| edit.to.into_iter().chain([edit.parent]);
        self.edits().flat_map(inodes).collect()
    }

    /// Returns true if a pending edit gives inode `number` a name.
    pub(super) fn names(&self, number: u64) -> bool {
        self.edits().any(|edit| edit.to == Some(number))
    }

    /// Removes and returns the edits before `end`.
    pub(super) fn take_before(&mut self, end: Moment) -> Vec<DirectoryEdit> {
        let count = self.steps.partition_point(|(moment, _)| *moment < end);
        let steps = self.steps.drain(..count);
        steps.flat_map(|(_, edits)| edits).collect()
    }

    /// Removes and returns the edits of the directory `parent`.
    pub(super) fn take_directory(&mut self, parent: u64) -> Vec<DirectoryEdit> {
        let mut taken = Vec::new();
        for (_, edits) in &mut self.steps {
            taken.extend(edits.extract_if(.., |edit| edit.parent == parent));
        }
        self.steps.retain(|(_, edits)| !edits.is_empty());
        taken
    }

    /// Removes and returns a random prefix of the steps of each directory.
    pub(super) fn take_prefixes(&mut self, rng: &mut ChaCha8Rng) -> Vec<DirectoryEdit> {
        let mut moments: BTreeMap<u64, BTreeSet<Moment>> = BTreeMap::new();
        for (moment, edits) in &self.steps {
            for edit in edits {
                moments.entry(edit.parent).or_default().insert(*moment);
            }
        }
        let ends = moments.into_iter();
        let ends: BTreeMap<u64, Moment> = ends
            .map(|(parent, moments)| (parent, random_end(moments, rng)))
            .collect();
        let mut taken = Vec::new();
        for (moment, edits) in &mut self.steps {
            taken.extend(edits.extract_if(.., |edit| *moment < ends[&edit.parent]));
        }
        taken
    }
}

/// Returns the end of a uniformly chosen prefix of `moments`, which may be empty or whole.
pub(super) fn random_end(moments: BTreeSet<Moment>, rng: &mut ChaCha8Rng) -> Moment {
    let count = rng.random_range(0..=moments.len());
    moments.into_iter().nth(count).unwrap_or(Moment::MAX)
}
