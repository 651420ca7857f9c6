//! The rules for when the changes to a simulated file system become durable: syncs, background
//! writeback, and the moment of a power loss.
//!
//! As on ext4, file data is *written back* file by file, whereas changes to directories and lengths
//! are *committed* in order through one journal. In *strict* mode there is no shared journal, and
//! only the guarantees of POSIX hold. A `Moment` is a time on the file system's clock, and `number`
//! is always an inode number.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use nix::errno::Errno;
use rand::rngs::ChaCha8Rng;

use super::{
    Directories, Keep,
    change::{FileChange, Moment},
    file::File,
    journal::{DirectoryEdit, random_end},
    volume::{InodeKind, ROOT, Volume},
};
use crate::proof::Lost;

/// The age at which Linux writes dirty data back by default (`vm.dirty_expire_centisecs`).
const WRITEBACK_NS: u64 = 30_000_000_000;
/// The default interval at which ext4 commits its journal.
const COMMIT_NS: u64 = 5_000_000_000;

impl Volume {
    /// Applies `change` to file `number`, without making it durable.
    pub(super) fn change(&mut self, number: u64, change: FileChange) -> Result<(), Errno> {
        let moment = self.tick();
        let is_journalled = change.is_journalled();
        let is_submit = change == FileChange::Submit;
        let file = self.file_mut(number)?;
        file.was_emptied |= change == FileChange::Resize(0);
        file.change(moment, change);
        // Like the kernel, write the oldest changes back if too much data is unsynced.
        if let Some(end) = file.excess() {
            self.write_back(number, end);
        }
        if is_journalled {
            self.journalled_files.insert(number);
        }
        if is_submit {
            self.unflushed.insert(number, moment);
        }
        Ok(())
    }

    /// Sends the data of `number` to the device because the file replaces another, by a rename or
    /// by truncation. ext4 does this so that a crash does not leave an empty file
    /// (`auto_da_alloc`).
    pub(super) fn submit_replacement(&mut self, number: u64) {
        if self.directories == Directories::Journalled {
            // Only regular files have data.
            let _ = self.change(number, FileChange::Submit);
        }
    }

    /// Handles the opening of file `number`, which keeps its space until it is closed.
    pub(super) fn open(&mut self, number: u64) {
        if let Some(inode) = self.inodes.get_mut(&number) {
            inode.handles += 1;
        }
    }

    /// Handles the closing of a descriptor of file `number`.
    pub(super) fn close(&mut self, number: u64) {
        if let Some(inode) = self.inodes.get_mut(&number) {
            inode.handles = inode.handles.saturating_sub(1);
        }
        // A file that was truncated to zero and is now closed has been replaced in place.
        let file = self.file_mut(number);
        let was_emptied = file.is_ok_and(|file| std::mem::take(&mut file.was_emptied));
        if was_emptied {
            self.submit_replacement(number);
        }
    }

    /// Makes file `number` durable. An fdatasync skips the journal if the file's length, blocks and
    /// directory entry are already durable.
    pub(super) fn sync(&mut self, number: u64, is_fdatasync: bool) -> Result<(), Errno> {
        let needs_journal = self.file_mut(number)?.sync();
        if !is_fdatasync || needs_journal || self.journal.names(number) {
            self.commit(Moment::MAX);
        }
        self.flush_device();
        Ok(())
    }

    /// Simulates a failed fsync of `number`. A directory loses nothing.
    pub(super) fn fail_sync(&mut self, number: u64) {
        self.write_back_old();
        let moment = self.tick();
        if let Ok(file) = self.file_mut(number) {
            file.fail_sync(moment);
            self.journalled_files.insert(number);
        }
    }

    /// Makes the entries of directory `number` durable.
    pub(super) fn sync_directory(&mut self, number: u64) -> Result<(), Errno> {
        self.directory(number)?;
        self.commit(Moment::MAX);
        let edits = self.journal.take_directory(number);
        self.persist(edits);
        self.flush_device();
        Ok(())
    }

    /// Makes everything durable, as sync(2) does.
    pub(super) fn sync_all(&mut self) {
        self.write_back_all(Moment::MAX);
    }

    /// Makes durable what the kernel would have written in the background by now. Only a power loss
    /// or a failed fsync shows the difference, so this runs just before them.
    fn write_back_old(&mut self) {
        self.commit(self.clock.saturating_sub(COMMIT_NS));
        self.write_back_all(self.clock.saturating_sub(WRITEBACK_NS));
    }

    /// Makes all file changes and directory edits before `end` durable.
    fn write_back_all(&mut self, end: Moment) {
        for inode in self.inodes.values_mut() {
            if let InodeKind::File(file) = &mut inode.kind {
                file.write_back(end);
            }
        }
        let edits = self.journal.take_before(end);
        self.persist(edits);
    }

    /// Makes the changes to file `number` before `end` durable. Its length goes through the
    /// journal, so this commits the journal up to there too.
    fn write_back(&mut self, number: u64, end: Moment) {
        self.commit(end);
        if let Ok(file) = self.file_mut(number) {
            file.write_back(end);
        }
    }

    /// Makes the data in the device's write cache durable, which any successful sync does.
    fn flush_device(&mut self) {
        for (number, moment) in std::mem::take(&mut self.unflushed) {
            self.write_back(number, moment + 1);
        }
    }

    /// Commits the journal up to `end`. Strict mode has no shared journal.
    fn commit(&mut self, end: Moment) {
        if self.directories == Directories::Strict {
            return;
        }
        for number in std::mem::take(&mut self.journalled_files) {
            let Ok(file) = self.file_mut(number) else {
                continue;
            };
            file.commit(end);
            if file.journalled().next().is_some() {
                self.journalled_files.insert(number);
            }
        }
        let edits = self.journal.take_before(end);
        self.persist(edits);
    }

    /// Applies `edits` to the durable entries of their directories.
    fn persist(&mut self, edits: Vec<DirectoryEdit>) {
        if edits.is_empty() {
            return;
        }
        for DirectoryEdit { parent, name, to } in edits {
            // Skip edits to a directory that has since been removed.
            let Ok(directory) = self.directory_mut(parent) else {
                continue;
            };
            match to {
                Some(number) => {
                    directory.durable.insert(name, number);
                }
                None => {
                    directory.durable.remove(&name);
                }
            }
        }
        self.collect();
    }

    /// Simulates a power loss: discards all data that is not durable, except as allowed by `keep`,
    /// and drops all open handles. Also returns the files that lost data or their name.
    pub(super) fn lose_power(&mut self, keep: Keep, rng: &mut ChaCha8Rng) -> (Lost, Vec<PathBuf>) {
        self.write_back_old();
        let mut files_before = self.walk();
        files_before.retain(|(_, number)| self.file(*number).is_ok());

        // The surviving edits leave the journal first, so the ones that remain in it are lost.
        let (shared_end, surviving_edits) = self.surviving_journal(keep, rng);
        let mut lost = Lost {
            names: self.journal.take_before(Moment::MAX).len() as u64,
            ..Lost::default()
        };

        // The kernel's references end with the mount, and `recover` counts the links again.
        for inode in self.inodes.values_mut() {
            inode.lookups = 0;
            inode.handles = 0;
            inode.links = 0;
        }
        self.persist(surviving_edits);

        // Reset each file and directory to what has survived.
        let mut changed = BTreeSet::new();
        for (number, inode) in &mut self.inodes {
            match &mut inode.kind {
                InodeKind::File(file) => {
                    let own_end = || random_end(file.journalled().collect(), rng);
                    let end = shared_end.unwrap_or_else(own_end);
                    if let Some(bytes) = file.lose_power(keep, end, rng) {
                        lost.files += 1;
                        lost.bytes += bytes;
                        changed.insert(*number);
                    }
                }
                InodeKind::Directory(directory) => directory.current = directory.durable.clone(),
                InodeKind::Symlink(_) | InodeKind::Special(_) => {}
            }
        }

        self.recover();

        // A file is lost if its content changed, or if its path no longer leads to it.
        let entries_after: BTreeMap<PathBuf, u64> = self.walk().into_iter().collect();
        files_before.retain(|(path, number)| {
            changed.contains(number) || entries_after.get(path) != Some(number)
        });
        let lost_files = files_before.into_iter().map(|(path, _)| path).collect();
        (lost, lost_files)
    }

    /// Chooses the part of the journal that survives a power loss. Returns the moment at which it
    /// ends, and its directory edits, which are removed from the journal. The moment is `None` if
    /// each file gets its own, as in strict mode.
    fn surviving_journal(
        &mut self,
        keep: Keep,
        rng: &mut ChaCha8Rng,
    ) -> (Option<Moment>, Vec<DirectoryEdit>) {
        if keep == Keep::Nothing {
            return (Some(0), Vec::new());
        }
        if self.directories == Directories::Strict {
            return (None, self.journal.take_prefixes(rng));
        }
        let files = self.journalled_files.iter();
        let files = files.filter_map(|number| self.file(*number).ok());
        let moments = files.flat_map(File::journalled);
        let end = random_end(moments.chain(self.journal.moments()).collect(), rng);
        (Some(end), self.journal.take_before(end))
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
                let is_second_directory_name = is_revisited && self.directory(child).is_ok();
                match self.inodes.get_mut(&child) {
                    Some(inode) if !is_second_directory_name => {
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
        self.journalled_files.clear();
        self.unflushed.clear();
    }
}
