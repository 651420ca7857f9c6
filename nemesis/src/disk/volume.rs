//! An in-memory file system model that tracks both its visible and its durable state. It performs
//! no I/O.
//!
//! Each file tracks its own unsynced changes (`file.rs`), and all directories share one journal
//! (`journal.rs`). `durability.rs` decides when they reach the disk. Owners, modes, timestamps,
//! extended attributes and symbolic link targets are durable immediately.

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
    change::Moment,
    file::File,
    journal::{DirectoryEdit, Journal},
    page_store::PageStore,
};

/// The inode number of the root directory.
pub(super) const ROOT: u64 = 1;

/// The entries of a directory, from names to inode numbers.
pub(super) type Entries = BTreeMap<OsString, u64>;

/// The files and directories of one simulated disk. A `number` is always an inode number.
#[derive(Debug, Clone)]
pub(super) struct Volume {
    pub(super) inodes: BTreeMap<u64, Inode>,
    /// The rule for when changes to directories become durable.
    pub(super) directories: Directories,
    pub(super) journal: Journal,
    /// The files that may have pending changes that go through the journal.
    pub(super) journalled_files: BTreeSet<u64>,
    /// The files with data in the device's write cache, and the moment at which it was last sent.
    pub(super) unflushed: BTreeMap<u64, Moment>,
    /// The current time.
    pub(super) clock: Moment,
    store: Arc<PageStore>,
    next_inode: u64,
    /// The unlinked inodes, kept while they are open or the journal refers to them.
    pub(super) unlinked: BTreeSet<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct Inode {
    pub(super) kind: InodeKind,
    pub(super) attributes: Attributes,
    pub(super) extended_attributes: BTreeMap<OsString, Vec<u8>>,
    /// The number of hard links.
    pub(super) links: u32,
    /// The FUSE lookup count: the number of references that the kernel holds.
    pub(super) lookups: u64,
    /// The number of open handles of a file.
    pub(super) handles: u64,
}

#[derive(Debug, Clone)]
pub(super) enum InodeKind {
    File(File),
    Directory(Directory),
    Symlink(PathBuf),
    Special(Special),
}

/// An inode that the disk only names. The kernel carries its data.
#[derive(Debug, Clone, Copy)]
pub(super) enum Special {
    Fifo,
    Socket,
    /// The marker with which overlayfs hides a deleted file.
    Whiteout,
}

/// The kind of inode for [`Volume::make`] to create.
#[derive(Debug, Clone, Copy)]
pub(super) enum NewInode<'a> {
    File,
    Directory,
    Symlink(&'a Path),
    Special(Special),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Directory {
    /// The entries that programs see.
    pub(super) current: Entries,
    /// The entries that are certain to survive a power loss.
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
    pub(super) fn new(
        directories: Directories,
        attributes: Attributes,
        store: Arc<PageStore>,
    ) -> Self {
        let mut volume = Self {
            inodes: BTreeMap::new(),
            directories,
            journal: Journal::default(),
            journalled_files: BTreeSet::new(),
            unflushed: BTreeMap::new(),
            clock: 0,
            store,
            next_inode: ROOT,
            unlinked: BTreeSet::new(),
        };
        let root = Directory {
            parent: ROOT,
            ..Directory::default()
        };
        volume.add(InodeKind::Directory(root), attributes);
        // No entry refers to the root, but it must never be freed.
        volume.unlinked.clear();
        volume
    }

    /// Advances the clock to `elapsed`, the age of the disk.
    pub(super) fn advance(&mut self, elapsed: Duration) {
        let now = u64::try_from(elapsed.as_nanos()).expect("a disk is younger than 500 years");
        self.clock = self.clock.max(now);
    }

    /// Returns the moment of a new operation.
    pub(super) fn tick(&mut self) -> Moment {
        self.clock += 1;
        self.clock
    }

    /// Creates a file without a name, for `O_TMPFILE`. Returns its number.
    pub(super) fn make_unnamed(&mut self, attributes: Attributes) -> u64 {
        self.add(InodeKind::File(File::new(&self.store)), attributes)
    }

    pub(super) fn add(&mut self, kind: InodeKind, attributes: Attributes) -> u64 {
        let number = self.next_inode;
        self.next_inode += 1;

        let inode = Inode {
            kind,
            attributes,
            extended_attributes: BTreeMap::new(),
            links: 0,
            lookups: 0,
            handles: 0,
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
            InodeKind::Symlink(_) | InodeKind::Special(_) => Err(Errno::EINVAL),
        }
    }

    pub(super) fn file_mut(&mut self, number: u64) -> Result<&mut File, Errno> {
        match &mut self.inode_mut(number)?.kind {
            InodeKind::File(file) => Ok(file),
            InodeKind::Directory(_) => Err(Errno::EISDIR),
            InodeKind::Symlink(_) | InodeKind::Special(_) => Err(Errno::EINVAL),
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
        attributes: Attributes,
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
            NewInode::Special(special) => InodeKind::Special(special),
        };
        let number = self.add(kind, attributes);
        self.edit(
            vec![DirectoryEdit::put(parent, name, number)],
            attributes.changed,
        );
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

    /// Applies `edits` to the visible state, and appends them to the journal as one step.
    pub(super) fn edit(&mut self, edits: Vec<DirectoryEdit>, now: Duration) {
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
            parent_inode.attributes.modified = now;
            parent_inode.attributes.changed = now;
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
        let moment = self.tick();
        self.journal.append(moment, edits);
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

/// Fails if `name` is longer than Linux allows for a directory entry (`NAME_MAX`).
pub(super) fn check_length(name: &OsStr) -> Result<(), Errno> {
    (name.len() <= 255).then_some(()).ok_or(Errno::ENAMETOOLONG)
}
