//! An in-memory file system that loses unsynced changes in a simulated crash.
//!
//! ```text
//!   live     the state that reads return            write, rename, remove …
//!   synced   the state that survives every crash    ◀── sync_data, sync_all, sync_dir
//!   pending  the changes in between                 each may or may not survive a crash
//! ```
//!
//! A crash keeps a random subset of the pending sectors and directory changes. Data that a failed
//! sync dropped is treated as clean: reads return it, later syncs skip it, and a crash loses it.
//!
//! Every change and every sync is a numbered operation. A test can make a chosen operation fail, or
//! end the process at that operation, with or without a power loss.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::{Vfs, VfsFile};

/// The unit of atomic writes, in bytes.
const SECTOR: usize = 512;

/// A failure to inject into a file system operation.
#[cfg_attr(
    not(test),
    expect(dead_code, reason = "the simulation never injects a full disk")
)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process exits: this operation and all later ones fail without effect, until
    /// [`Memory::crash`] or [`Memory::restart`] is called.
    End,
    /// The operation fails with `EIO`. A failed sync may drop the data that it should have written.
    Eio,
    /// The operation fails with `ENOSPC`. A failed write is partially applied.
    NoSpace,
}

/// An in-memory file system. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct Memory {
    state: Arc<Mutex<FileSystemState>>,
}

type Id = usize;

#[derive(Debug)]
struct FileSystemState {
    files: Vec<Bytes>,
    names: Directory,
    /// The directory changes that have not been synced, oldest first.
    pending: Vec<NameChange>,
    synced: Directory,
    dirs: Vec<PathBuf>,
    operations: u64,
    fault: Option<(u64, Fault)>,
    is_dead: bool,
    rng: ChaCha8Rng,
}

type Directory = BTreeMap<PathBuf, Id>;

#[derive(Clone, Debug)]
enum NameChange {
    Create(PathBuf, Id),
    Rename(PathBuf, PathBuf, Id),
    Remove(PathBuf),
}

/// The contents of a file.
#[derive(Debug, Default)]
struct Bytes {
    live: Vec<u8>,
    synced: Vec<u8>,
    /// The writes since the last sync, oldest first, split at sector boundaries.
    pending: Vec<(usize, Vec<u8>)>,
}

impl NameChange {
    fn is_in(&self, dir: &Path) -> bool {
        let (Self::Create(path, _) | Self::Rename(_, path, _) | Self::Remove(path)) = self;
        path.parent() == Some(dir)
    }

    fn apply(&self, names: &mut Directory) {
        match self {
            Self::Create(path, id) => {
                names.insert(path.clone(), *id);
            }
            Self::Rename(from, to, id) => {
                names.remove(from);
                names.insert(to.clone(), *id);
            }
            Self::Remove(path) => {
                names.remove(path);
            }
        }
    }
}

impl Bytes {
    fn write(&mut self, bytes: &[u8], offset: usize) {
        put(&mut self.live, bytes, offset);
        let mut position = offset;
        let mut rest = bytes;
        while !rest.is_empty() {
            let (sector, remainder) = rest.split_at(rest.len().min(SECTOR - position % SECTOR));
            self.pending.push((position, sector.to_vec()));
            position += sector.len();
            rest = remainder;
        }
    }

    /// Makes the pending writes durable. Data that an earlier failed sync dropped is not restored.
    fn sync(&mut self) {
        self.synced.resize(self.live.len(), 0);
        for (position, sector) in self.pending.drain(..) {
            put(&mut self.synced, &sector, position);
        }
    }

    /// Keeps a random subset of the pending sectors and discards the rest.
    fn crash(&mut self, rng: &mut ChaCha8Rng) {
        let keep_quarters = rng.random_range(0..=4);
        for (position, sector) in self.pending.drain(..) {
            if rng.random_range(0..4) < keep_quarters {
                put(&mut self.synced, &sector, position);
            }
        }
        self.live.clone_from(&self.synced);
    }
}

fn put(bytes: &mut Vec<u8>, new: &[u8], offset: usize) {
    let end = offset + new.len();
    if bytes.len() < end {
        bytes.resize(end, 0);
    }
    bytes[offset..end].copy_from_slice(new);
}

impl Memory {
    /// Creates an empty file system. `seed` determines which unsynced changes survive a crash.
    pub(crate) fn new(seed: u64) -> Self {
        let state = FileSystemState {
            files: Vec::new(),
            names: Directory::new(),
            pending: Vec::new(),
            synced: Directory::new(),
            dirs: vec![PathBuf::from("/")],
            operations: 0,
            fault: None,
            is_dead: false,
            rng: ChaCha8Rng::seed_from_u64(seed),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Lets the next `operations` operations succeed, and injects `fault` into the one after them.
    pub(crate) fn fail_after(&self, operations: u64, fault: Fault) {
        let mut state = self.lock();
        state.fault = Some((state.operations + operations, fault));
    }

    /// Returns the number of operations so far.
    #[cfg(test)]
    pub(crate) fn operations(&self) -> u64 {
        self.lock().operations
    }

    /// Simulates a power loss and reboot, which keeps a random subset of the unsynced changes.
    pub(crate) fn crash(&self) {
        let mut state = self.lock();
        let FileSystemState {
            files,
            names,
            pending,
            synced,
            rng,
            ..
        } = &mut *state;
        for change in pending.drain(..) {
            if rng.random() {
                change.apply(synced);
            }
        }
        names.clone_from(synced);
        files.iter_mut().for_each(|file| file.crash(rng));
        state.fault = None;
        state.is_dead = false;
    }

    /// Simulates a process restart without a reboot. All writes remain readable, durable or not.
    pub(crate) fn restart(&self) {
        let mut state = self.lock();
        state.fault = None;
        state.is_dead = false;
    }

    fn lock(&self) -> MutexGuard<'_, FileSystemState> {
        self.state.lock().expect("the lock is not poisoned")
    }
}

impl FileSystemState {
    /// Counts a change or sync operation, and returns the fault to inject into it, if any.
    fn begin_operation(&mut self) -> Result<(), Fault> {
        let number = self.operations;
        self.operations += 1;
        match self.fault {
            _ if self.is_dead => Err(Fault::End),
            Some((at, fault)) if at == number => {
                self.fault = None;
                self.is_dead = fault == Fault::End;
                Err(fault)
            }
            _ => Ok(()),
        }
    }

    fn id(&self, path: &Path) -> io::Result<Id> {
        let id = self.names.get(path).copied();
        id.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
    }

    fn change(&mut self, change: NameChange) -> io::Result<()> {
        self.begin_operation()?;
        change.apply(&mut self.names);
        self.pending.push(change);
        Ok(())
    }
}

impl From<Fault> for io::Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::End => Self::other("the process has exited"),
            Fault::Eio => Self::from_raw_os_error(nix::libc::EIO),
            Fault::NoSpace => Self::from_raw_os_error(nix::libc::ENOSPC),
        }
    }
}

impl Vfs for Memory {
    /// Creates a directory. For simplicity, it is durable immediately.
    fn make_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.begin_operation()?;
        state.dirs.push(dir.to_owned());
        Ok(())
    }

    fn is_dir(&self, dir: &Path) -> bool {
        self.lock().dirs.iter().any(|known| known == dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.lock();
        let names = state.names.keys().chain(&state.dirs);
        let names = names.filter(|path| path.parent() == Some(dir));
        let names = names.filter_map(|path| path.file_name());
        Ok(names
            .map(|name| name.to_string_lossy().into_owned())
            .collect())
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let state = self.lock();
        let id = state.id(path)?;
        Ok(state.files[id].live.clone())
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn VfsFile>> {
        let mut state = self.lock();
        let id = state.files.len();
        state.change(NameChange::Create(path.to_owned(), id))?;
        state.files.push(Bytes::default());
        drop(state);
        self.open(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn VfsFile>> {
        let id = self.lock().id(path)?;
        Ok(Box::new(Handle {
            disk: self.clone(),
            id,
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.lock();
        let id = state.id(from)?;
        state.change(NameChange::Rename(from.to_owned(), to.to_owned(), id))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.id(path)?;
        state.change(NameChange::Remove(path.to_owned()))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.lock();
        state.begin_operation()?;
        let FileSystemState {
            pending, synced, ..
        } = &mut *state;
        for change in pending.extract_if(.., |change| change.is_in(dir)) {
            change.apply(synced);
        }
        Ok(())
    }
}

/// An open file in the in-memory file system.
#[derive(Debug)]
struct Handle {
    disk: Memory,
    id: Id,
}

impl VfsFile for Handle {
    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.disk.lock();
        let outcome = state.begin_operation();
        let FileSystemState { files, rng, .. } = &mut *state;
        let file = &mut files[self.id];
        match outcome {
            Ok(()) => file.sync(),
            // Linux marks pages clean after a failed write-back. Reads still return the data, but
            // it may not be on disk, and no later sync writes it.
            Err(Fault::Eio | Fault::NoSpace) => {
                let live = file.live.clone();
                file.crash(rng);
                file.live = live;
            }
            Err(Fault::End) => {}
        }
        Ok(outcome?)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.disk.lock();
        let outcome = state.begin_operation();
        let written = match outcome {
            Ok(()) => bytes.len(),
            Err(Fault::NoSpace) => bytes.len() / 2,
            Err(Fault::Eio | Fault::End) => 0,
        };
        let offset = usize::try_from(offset).map_err(io::Error::other)?;
        state.files[self.id].write(&bytes[..written], offset);
        Ok(outcome?)
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        let mut state = self.disk.lock();
        state.begin_operation()?;
        let size = usize::try_from(size).map_err(io::Error::other)?;
        let file = &mut state.files[self.id];
        if file.live.len() < size {
            // The new size becomes durable only with the next sync.
            file.live.resize(size, 0);
        }
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(name: &str) -> PathBuf {
        Path::new("/d").join(name)
    }

    /// Creates a file whose contents and directory entry are durable.
    fn create_durable(disk: &Memory, name: &str, bytes: &[u8]) -> Box<dyn VfsFile> {
        let file = disk.create(&at(name)).unwrap();
        file.write_at(bytes, 0).unwrap();
        file.sync_data().unwrap();
        disk.sync_dir(Path::new("/d")).unwrap();
        file
    }

    #[test]
    fn crash_keeps_synced_data_and_random_unsynced_sectors() {
        let mut lengths = std::collections::BTreeSet::new();
        for seed in 0..50 {
            let disk = Memory::new(seed);
            let file = create_durable(&disk, "a", b"safe");
            file.write_at(&[7; 4 * SECTOR], 512).unwrap();
            disk.crash();
            let bytes = disk.read(&at("a")).unwrap();
            assert!(bytes.starts_with(b"safe"));
            assert!(bytes.len() == 4 || bytes[4..512].iter().all(|&byte| byte == 0));
            lengths.insert(bytes.iter().filter(|&&byte| byte == 7).count());
        }
        let sectors: Vec<usize> = (0..=4).map(|count| count * SECTOR).collect();
        assert!(
            lengths.into_iter().eq(sectors),
            "every number of surviving sectors should occur"
        );
    }

    #[test]
    fn rename_is_atomic_but_needs_a_directory_sync() {
        let survivors = (0..50).map(|seed| {
            let disk = Memory::new(seed);
            let file = disk.create(&at("draft")).unwrap();
            file.write_at(b"x", 0).unwrap();
            file.sync_all().unwrap();
            disk.rename(&at("draft"), &at("final")).unwrap();
            disk.crash();
            let names = disk.list(Path::new("/d")).unwrap();
            assert!(names.len() <= 1, "a rename leaves one name: {names:?}");
            names.concat()
        });
        let survivors: std::collections::BTreeSet<String> = survivors.collect();
        let all = ["", "draft", "final"].map(str::to_owned);
        assert!(survivors.into_iter().eq(all));
    }

    #[test]
    fn retrying_a_failed_sync_does_not_save_the_data() {
        let is_lost = |seed| {
            let disk = Memory::new(seed);
            let file = create_durable(&disk, "a", b"old");
            file.write_at(b"new", 0).unwrap();
            disk.fail_after(0, Fault::Eio);
            let error = file.sync_data().unwrap_err();
            assert_eq!(error.raw_os_error(), Some(nix::libc::EIO));
            assert_eq!(
                disk.read(&at("a")).unwrap(),
                b"new",
                "the data should still be in the page cache"
            );
            file.sync_data().unwrap();
            disk.crash();
            disk.read(&at("a")).unwrap() == b"old"
        };
        assert!((0..20).any(is_lost));
    }

    #[test]
    fn full_disk_applies_a_partial_write() {
        let disk = Memory::new(1);
        let file = create_durable(&disk, "a", b"");
        disk.fail_after(0, Fault::NoSpace);
        let error = file.write_at(b"abcd", 0).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(disk.read(&at("a")).unwrap(), b"ab");
    }
}
