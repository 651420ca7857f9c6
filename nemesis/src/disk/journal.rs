//! The journal of directory changes that are not yet durable.
//!
//! | directories | fsync of a file | fsync of a directory | survives a power loss |
//! |---|---|---|---|
//! | journalled | commits the journal | commits the journal | a prefix of the journal |
//! | strict | commits no entries | commits its entries | a prefix for each directory |
//!
//! Journalled mode models ext4 and XFS: directory changes become durable in the order in which they
//! were made. Strict mode provides only the POSIX guarantees: an fsync of a file does not persist
//! its directory entry, and a rename between two directories is not atomic. A rename within one
//! directory is atomic in both modes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
};

use rand::{RngExt, rngs::ChaCha8Rng};

use super::{
    Directories, Keep,
    volume::{InodeKind, ROOT, Volume},
};
use crate::proof::Lost;

/// A change that points a directory entry to an inode, or removes it if `to` is `None`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DirectoryEdit {
    pub(super) parent: u64,
    pub(super) name: OsString,
    pub(super) to: Option<u64>,
}

impl DirectoryEdit {
    pub(super) fn put(parent: u64, name: &OsStr, number: u64) -> Self {
        let (name, to) = (name.to_owned(), Some(number));
        Self { parent, name, to }
    }

    pub(super) fn remove(parent: u64, name: &OsStr) -> Self {
        let (name, to) = (name.to_owned(), None);
        Self { parent, name, to }
    }
}

/// The edits that are not yet durable, oldest first. The edits of one step are atomic.
#[derive(Debug, Clone)]
pub(super) struct Journal {
    directories: Directories,
    steps: Vec<Vec<DirectoryEdit>>,
}

impl Journal {
    pub(super) fn new(directories: Directories) -> Self {
        let steps = Vec::new();
        Self { directories, steps }
    }

    pub(super) fn append(&mut self, edits: Vec<DirectoryEdit>) {
        self.steps.push(edits);
    }

    /// Returns the inodes that pending edits refer to, as their target or their parent directory.
    pub(super) fn mentioned(&self) -> BTreeSet<u64> {
        let edits = self.steps.iter().flatten();
        edits
            .flat_map(|edit| edit.to.into_iter().chain([edit.parent]))
            .collect()
    }

    fn names(&self, number: u64) -> bool {
        let mut edits = self.steps.iter().flatten();
        edits.any(|edit| edit.to == Some(number))
    }

    /// Removes and returns the edits that an fsync commits. `number` is the synced directory, or
    /// `None` for a file.
    fn take(&mut self, number: Option<u64>) -> Vec<DirectoryEdit> {
        match (self.directories, number) {
            (Directories::Journalled, _) => std::mem::take(&mut self.steps).concat(),
            (Directories::Strict, None) => Vec::new(),
            (Directories::Strict, Some(number)) => {
                let mut taken = Vec::new();
                for step in &mut self.steps {
                    taken.extend(step.extract_if(.., |edit| edit.parent == number));
                }
                self.steps.retain(|step| !step.is_empty());
                taken
            }
        }
    }

    /// Returns the edits that survive a power loss, and counts the others in `lost`.
    fn survivors(
        &mut self,
        keep: Keep,
        rng: &mut ChaCha8Rng,
        lost: &mut Lost,
    ) -> Vec<DirectoryEdit> {
        // Journalled mode has one sequence of steps; strict mode has one per directory.
        let directories = self.directories;
        let sequence_of = |edit: &DirectoryEdit| match directories {
            Directories::Journalled => ROOT,
            Directories::Strict => edit.parent,
        };
        let mut sequences: BTreeMap<u64, Vec<Vec<DirectoryEdit>>> = BTreeMap::new();
        for step in std::mem::take(&mut self.steps) {
            // A step has at most two edits, so edits of the same sequence are adjacent.
            for part in step.chunk_by(|one, other| sequence_of(one) == sequence_of(other)) {
                let sequence = sequences.entry(sequence_of(&part[0])).or_default();
                sequence.push(part.to_vec());
            }
        }
        let mut kept = Vec::new();
        for mut sequence in sequences.into_values() {
            let survive = match keep {
                Keep::Nothing => 0,
                Keep::Some | Keep::Torn => rng.random_range(0..=sequence.len()),
            };
            lost.names += sequence[survive..].iter().flatten().count() as u64;
            sequence.truncate(survive);
            kept.extend(sequence.concat());
        }
        kept
    }
}

impl Volume {
    /// Makes file `number` durable. If `data` is true, behaves like fdatasync, which skips the
    /// journal if the file's length and directory entry are already durable.
    pub(super) fn sync(&mut self, number: u64, data: bool) -> Result<(), nix::errno::Errno> {
        let file = self.file_mut(number)?;
        let commits_journal = !data || file.needs_journal();
        file.sync();
        if commits_journal || self.journal.names(number) {
            let edits = self.journal.take(None);
            self.commit(edits);
        }
        Ok(())
    }

    /// Makes the entries of directory `number` durable.
    pub(super) fn sync_directory(&mut self, number: u64) -> Result<(), nix::errno::Errno> {
        self.directory(number)?;
        let edits = self.journal.take(Some(number));
        self.commit(edits);
        Ok(())
    }

    /// Makes everything durable, as background writeback eventually does.
    pub(super) fn sync_all(&mut self) {
        for inode in self.inodes.values_mut() {
            match &mut inode.kind {
                InodeKind::File(file) => file.sync(),
                InodeKind::Directory(directory) => directory.durable = directory.current.clone(),
                InodeKind::Symlink(_) => {}
            }
        }
        self.journal.steps.clear();
    }

    fn commit(&mut self, edits: Vec<DirectoryEdit>) {
        if edits.is_empty() {
            return;
        }
        for DirectoryEdit { parent, name, to } in edits {
            // Skip edits to a directory that has since been removed.
            let Ok(directory) = self.directory_mut(parent) else {
                continue;
            };
            match to {
                Some(number) => drop(directory.durable.insert(name, number)),
                None => drop(directory.durable.remove(&name)),
            }
        }
        self.collect();
    }

    /// Simulates a power loss: discards all data that is not durable, except as allowed by `keep`,
    /// and drops all open handles.
    pub(super) fn lose_power(&mut self, keep: Keep, rng: &mut ChaCha8Rng) -> Lost {
        let mut lost = Lost::default();
        let kept = self.journal.survivors(keep, rng, &mut lost);
        for inode in self.inodes.values_mut() {
            (inode.lookups, inode.links) = (0, 0);
        }
        self.commit(kept);
        for inode in self.inodes.values_mut() {
            match &mut inode.kind {
                InodeKind::File(file) => file.lose_power(keep, rng, &mut lost),
                InodeKind::Directory(directory) => directory.current = directory.durable.clone(),
                InodeKind::Symlink(_) => {}
            }
        }
        self.recover();
        lost
    }

    /// Repairs the tree as fsck would: leaves each directory with one name, and removes unreachable
    /// inodes.
    fn recover(&mut self) {
        let mut reached = BTreeSet::from([ROOT]);
        let mut pending = vec![ROOT];
        while let Some(number) = pending.pop() {
            let entries = match self.directory(number) {
                Ok(directory) => directory.current.clone(),
                Err(_) => continue,
            };
            for (name, child) in entries {
                let is_revisited = !reached.insert(child);
                let inode = self.inodes.get_mut(&child);
                match inode {
                    Some(inode)
                        if !(is_revisited && matches!(inode.kind, InodeKind::Directory(_))) =>
                    {
                        inode.links += 1;
                        if let InodeKind::Directory(directory) = &mut inode.kind {
                            directory.parent = number;
                            pending.push(child);
                        }
                    }
                    // The entry is a second name for a directory, or its inode does not exist.
                    _ => {
                        let directory = self
                            .directory_mut(number)
                            .expect("the directory was just read");
                        directory.current.remove(&name);
                        directory.durable.remove(&name);
                    }
                }
            }
        }
        self.inodes.retain(|number, _| reached.contains(number));
        self.unlinked.clear();
    }
}
