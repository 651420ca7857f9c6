//! Traversal, size accounting and garbage collection of a volume's inodes.

use std::path::PathBuf;

use super::volume::{InodeKind, ROOT, Volume};

impl Volume {
    /// Increments the FUSE lookup count of inode `number`.
    pub(super) fn look_up(&mut self, number: u64) {
        if let Some(inode) = self.inodes.get_mut(&number) {
            inode.lookups += 1;
        }
    }

    /// Decrements the FUSE lookup count of inode `number` by `times`.
    pub(super) fn forget(&mut self, number: u64, times: u64) {
        if let Some(inode) = self.inodes.get_mut(&number) {
            inode.lookups = inode.lookups.saturating_sub(times);
        }
        self.collect();
    }

    /// Frees the unlinked inodes that the kernel no longer references and that no power loss could
    /// bring back.
    pub(super) fn collect(&mut self) {
        let unused = |number: &u64| self.inodes[number].lookups == 0;
        if !self.unlinked.iter().any(unused) {
            return;
        }
        // A power loss can bring back an inode that a pending edit or a durable entry refers to.
        let mut needed = self.journal.mentioned();
        for inode in self.inodes.values() {
            if let InodeKind::Directory(directory) = &inode.kind {
                needed.extend(directory.durable.values());
            }
        }
        let is_garbage = |number: &u64| unused(number) && !needed.contains(number);
        for number in Vec::from_iter(self.unlinked.extract_if(.., is_garbage)) {
            self.inodes.remove(&number);
        }
    }

    /// Returns the number of bytes allocated for the files that have a name or are open.
    ///
    /// This tests the open handles, and not the FUSE lookup count. The kernel lowers that count
    /// asynchronously, so a deleted file could still take space when the next write arrives.
    pub(super) fn allocated(&self) -> u64 {
        let sizes = self.inodes.values().map(|inode| match &inode.kind {
            InodeKind::File(file) if inode.links > 0 || inode.handles > 0 => {
                file.allocation.bytes()
            }
            _ => 0,
        });
        sizes.sum()
    }

    /// Returns the path and inode number of every entry, with directories before their contents.
    pub(super) fn walk(&self) -> Vec<(PathBuf, u64)> {
        let mut found = Vec::new();
        let mut pending = vec![(PathBuf::new(), ROOT)];
        while let Some((path, number)) = pending.pop() {
            if let Ok(directory) = self.directory(number) {
                let children = directory.current.iter().rev();
                pending.extend(children.map(|(name, number)| (path.join(name), *number)));
            }
            if number != ROOT {
                found.push((path, number));
            }
        }
        found
    }
}
