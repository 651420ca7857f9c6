//! An in-memory file system model that tracks both its visible and its durable state. It performs
//! no I/O.
//!
//! Each file tracks its own unsynced changes (`file.rs`), and all directories share one journal
//! (`journal.rs`). Owners, modes, timestamps and symbolic link targets are durable immediately.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use nix::errno::Errno;

use super::{
    Directories,
    file::File,
    journal::{DirectoryEdit, Journal},
    page_store::PageStore,
};

/// The inode number of the root directory.
pub(super) const ROOT: u64 = 1;

/// The entries of a directory, from names to inode numbers.
pub(super) type Entries = BTreeMap<OsString, u64>;

#[derive(Debug, Clone)]
pub(super) struct Volume {
    pub(super) inodes: BTreeMap<u64, Inode>,
    pub(super) journal: Journal,
    store: Arc<PageStore>,
    next: u64,
    /// The unlinked inodes, kept while they are open or the journal refers to them.
    pub(super) unlinked: BTreeSet<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct Inode {
    pub(super) kind: InodeKind,
    pub(super) attributes: Attributes,
    /// The number of hard links.
    pub(super) links: u32,
    /// The FUSE lookup count: the number of references that the kernel holds.
    pub(super) lookups: u64,
}

#[derive(Debug, Clone)]
pub(super) enum InodeKind {
    File(File),
    Directory(Directory),
    Symlink(PathBuf),
}

/// The kind of inode for [`Volume::make`] to create.
#[derive(Debug, Clone, Copy)]
pub(super) enum NewInode<'a> {
    File,
    Directory,
    Symlink(&'a Path),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Directory {
    pub(super) current: Entries,
    pub(super) durable: Entries,
    pub(super) parent: u64,
}

/// The `stat` attributes other than type and size. Times are relative to the Unix epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Attributes {
    pub(super) mode: u16,
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) accessed: Duration,
    pub(super) modified: Duration,
    pub(super) changed: Duration,
}

impl Volume {
    /// Creates a volume that contains only the root directory.
    pub(super) fn new(directories: Directories, with: Attributes, store: Arc<PageStore>) -> Self {
        let mut volume = Self {
            inodes: BTreeMap::new(),
            journal: Journal::new(directories),
            store,
            next: ROOT,
            unlinked: BTreeSet::new(),
        };
        let top = Directory {
            parent: ROOT,
            ..Directory::default()
        };
        volume.add(InodeKind::Directory(top), with);
        volume.unlinked.clear();
        volume
    }

    fn add(&mut self, kind: InodeKind, attributes: Attributes) -> u64 {
        let number = self.next;
        self.next += 1;

        let inode = Inode {
            kind,
            attributes,
            links: 0,
            lookups: 0,
        };
        self.inodes.insert(number, inode);
        self.unlinked.insert(number);
        number
    }

    pub(super) fn inode(&self, number: u64) -> Result<&Inode, Errno> {
        self.inodes.get(&number).ok_or(Errno::ENOENT)
    }

    pub(super) fn inode_mut(&mut self, number: u64) -> Result<&mut Inode, Errno> {
        self.inodes.get_mut(&number).ok_or(Errno::ENOENT)
    }

    pub(super) fn file(&self, number: u64) -> Result<&File, Errno> {
        match &self.inode(number)?.kind {
            InodeKind::File(file) => Ok(file),
            InodeKind::Directory(_) => Err(Errno::EISDIR),
            InodeKind::Symlink(_) => Err(Errno::EINVAL),
        }
    }

    pub(super) fn file_mut(&mut self, number: u64) -> Result<&mut File, Errno> {
        match &mut self.inode_mut(number)?.kind {
            InodeKind::File(file) => Ok(file),
            InodeKind::Directory(_) => Err(Errno::EISDIR),
            InodeKind::Symlink(_) => Err(Errno::EINVAL),
        }
    }

    pub(super) fn directory(&self, number: u64) -> Result<&Directory, Errno> {
        match &self.inode(number)?.kind {
            InodeKind::Directory(directory) => Ok(directory),
            _ => Err(Errno::ENOTDIR),
        }
    }

    pub(super) fn directory_mut(&mut self, number: u64) -> Result<&mut Directory, Errno> {
        match &mut self.inode_mut(number)?.kind {
            InodeKind::Directory(directory) => Ok(directory),
            _ => Err(Errno::ENOTDIR),
        }
    }

    pub(super) fn find(&self, parent: u64, name: &OsStr) -> Result<u64, Errno> {
        let found = self.directory(parent)?.current.get(name);
        found.copied().ok_or(Errno::ENOENT)
    }

    /// Creates an inode and links it as `name` in `parent`. Returns its number.
    pub(super) fn make(
        &mut self,
        parent: u64,
        name: &OsStr,
        new: NewInode<'_>,
        with: Attributes,
    ) -> Result<u64, Errno> {
        check_length(name)?;
        if self.directory(parent)?.current.contains_key(name) {
            return Err(Errno::EEXIST);
        }
        let kind = match new {
            NewInode::File => InodeKind::File(File::new(&self.store)),
            // `edit` sets the parent when it links the directory.
            NewInode::Directory => InodeKind::Directory(Directory::default()),
            NewInode::Symlink(target) => InodeKind::Symlink(target.to_owned()),
        };
        let number = self.add(kind, with);
        self.edit(vec![DirectoryEdit::put(parent, name, number)], with.changed);
        Ok(number)
    }

    pub(super) fn link(
        &mut self,
        number: u64,
        parent: u64,
        name: &OsStr,
        now: Duration,
    ) -> Result<(), Errno> {
        check_length(name)?;
        if matches!(self.inode(number)?.kind, InodeKind::Directory(_)) {
            return Err(Errno::EPERM);
        }
        if self.directory(parent)?.current.contains_key(name) {
            return Err(Errno::EEXIST);
        }
        self.edit(vec![DirectoryEdit::put(parent, name, number)], now);
        Ok(())
    }

    pub(super) fn unlink(&mut self, parent: u64, name: &OsStr, now: Duration) -> Result<(), Errno> {
        let number = self.find(parent, name)?;
        if matches!(self.inode(number)?.kind, InodeKind::Directory(_)) {
            return Err(Errno::EISDIR);
        }
        self.edit(vec![DirectoryEdit::remove(parent, name)], now);
        Ok(())
    }

    pub(super) fn rmdir(&mut self, parent: u64, name: &OsStr, now: Duration) -> Result<(), Errno> {
        let number = self.find(parent, name)?;
        if !self.directory(number)?.current.is_empty() {
            return Err(Errno::ENOTEMPTY);
        }
        self.edit(vec![DirectoryEdit::remove(parent, name)], now);
        Ok(())
    }

    /// Moves `from` to `to` in one journal step, replacing any existing entry.
    pub(super) fn rename(
        &mut self,
        from: (u64, &OsStr),
        to: (u64, &OsStr),
        now: Duration,
    ) -> Result<(), Errno> {
        check_length(to.1)?;
        let number = self.find(from.0, from.1)?;
        self.directory(to.0)?;
        if let Ok(replaced) = self.find(to.0, to.1) {
            if replaced == number {
                return Ok(());
            }
            self.may_replace(number, replaced)?;
        }
        if self.is_within(to.0, number) {
            return Err(Errno::EINVAL);
        }
        let edits = vec![
            DirectoryEdit::remove(from.0, from.1),
            DirectoryEdit::put(to.0, to.1, number),
        ];
        self.edit(edits, now);
        Ok(())
    }

    fn may_replace(&self, number: u64, replaced: u64) -> Result<(), Errno> {
        let moved = matches!(self.inode(number)?.kind, InodeKind::Directory(_));
        match (&self.inode(replaced)?.kind, moved) {
            (InodeKind::Directory(there), true) if there.current.is_empty() => Ok(()),
            (InodeKind::Directory(_), true) => Err(Errno::ENOTEMPTY),
            (InodeKind::Directory(_), false) => Err(Errno::EISDIR),
            (_, true) => Err(Errno::ENOTDIR),
            (_, false) => Ok(()),
        }
    }

    /// Returns true if the directory `which` is `top` or one of its descendants.
    fn is_within(&self, which: u64, top: u64) -> bool {
        let mut here = which;
        while here != top && here != ROOT {
            let Ok(directory) = self.directory(here) else {
                return false;
            };
            here = directory.parent;
        }
        here == top
    }

    /// Swaps two directory entries in one journal step.
    pub(super) fn exchange(
        &mut self,
        one: (u64, &OsStr),
        other: (u64, &OsStr),
        now: Duration,
    ) -> Result<(), Errno> {
        let (first, second) = (self.find(one.0, one.1)?, self.find(other.0, other.1)?);
        if self.is_within(other.0, first) || self.is_within(one.0, second) {
            return Err(Errno::EINVAL);
        }
        let edits = vec![
            DirectoryEdit::put(one.0, one.1, second),
            DirectoryEdit::put(other.0, other.1, first),
        ];
        self.edit(edits, now);
        Ok(())
    }

    /// Applies `edits` to the visible state, and appends them to the journal as one step.
    fn edit(&mut self, edits: Vec<DirectoryEdit>, now: Duration) {
        for DirectoryEdit { parent, name, to } in &edits {
            let directory = self
                .directory_mut(*parent)
                .expect("the caller checked the parent");
            let before = match to {
                Some(number) => directory.current.insert(name.clone(), *number),
                None => directory.current.remove(name),
            };
            let parent_inode = self
                .inode_mut(*parent)
                .expect("the caller checked the parent");
            (
                parent_inode.attributes.modified,
                parent_inode.attributes.changed,
            ) = (now, now);
            if let Some(number) = before {
                self.adjust_links(number, false, now);
            }
            if let Some(number) = to {
                self.adjust_links(*number, true, now);
                if let Ok(directory) = self.directory_mut(*number) {
                    directory.parent = *parent;
                }
            }
        }
        self.journal.append(edits);
    }

    fn adjust_links(&mut self, number: u64, is_added: bool, now: Duration) {
        let inode = self
            .inodes
            .get_mut(&number)
            .expect("every entry refers to an inode");
        inode.links = if is_added {
            inode.links + 1
        } else {
            inode.links - 1
        };
        inode.attributes.changed = now;
        if inode.links == 0 {
            self.unlinked.insert(number);
        } else {
            self.unlinked.remove(&number);
        }
    }
}

fn check_length(name: &OsStr) -> Result<(), Errno> {
    const MAX: usize = 255;
    if name.len() <= MAX {
        Ok(())
    } else {
        Err(Errno::ENAMETOOLONG)
    }
}
