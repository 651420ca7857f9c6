//! Generates random file operations, and records the state that a program sees after each.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    os::{
        fd::AsRawFd,
        unix::fs::{FileExt, OpenOptionsExt, PermissionsExt},
    },
    path::Path,
};

use nix::{
    errno::Errno,
    fcntl::{FallocateFlags, fallocate},
};
use ordeal_nemesis::{DiskFaultKind, disk::Disks};
use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng, seq::IndexedRandom};

use super::N1;

const PAGE: usize = 4096;
pub(crate) const NAMES: [&str; 5] = ["a", "b", "c", "d/a", "d/b"];

type Name = &'static str;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Op {
    /// Creates a file. Its mode is its number, which identifies it after a crash.
    Create(Name, usize),
    /// Writes a number of copies of a byte at an offset.
    Write(Name, usize, usize, u8),
    DirectWrite(Name, usize, u8),
    /// Opens with `O_TRUNC`, and writes a number of copies of a byte.
    Replace(Name, usize, u8),
    Truncate(Name, usize),
    Allocate(Name, usize),
    Rename(Name, Name),
    Link(Name, Name),
    Unlink(Name),
    Fsync(Name),
    Fdatasync(Name),
    FailedFsync(Name),
    FsyncDirectory(Name),
}

/// The visible state: the number of the file with each name, and the contents of each file.
#[derive(Clone, Default)]
pub(crate) struct State {
    pub(crate) names: BTreeMap<Name, usize>,
    pub(crate) files: Vec<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct Sequence {
    pub(crate) ops: Vec<Op>,
    /// The state before the first operation and after each.
    pub(crate) states: Vec<State>,
    /// The files whose data the kernel has sent to the device since the last sync. The test's
    /// device happens to keep that data, but a device with a write cache need not.
    unflushed: BTreeSet<usize>,
    /// The file and number of each page that a direct write has allocated, or whose tail a change
    /// of length has zeroed. If it is dirty, ext4 writes it with the next journal commit.
    ordered: BTreeSet<(usize, usize)>,
    /// The files with unsynced writes to such a page, which reach the disk as a side effect.
    rewritten: BTreeSet<usize>,
}

impl Sequence {
    pub(crate) fn generate(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut sequence = Self {
            states: vec![State::default()],
            ..Self::default()
        };
        let may_fail = rng.random_ratio(1, 3);
        for byte in 1..=rng.random_range(5..40) {
            let op = random_op(sequence.states.last().unwrap(), byte, may_fail, &mut rng);
            sequence.push(op);
        }
        sequence
    }

    /// Returns true if ext4 may keep data of `file` that it does not guarantee.
    pub(crate) fn has_side_effects(&self, file: usize) -> bool {
        self.unflushed.contains(&file) || self.rewritten.contains(&file)
    }

    fn push(&mut self, op: Op) {
        let mut state = self.states.last().unwrap().clone();
        let number = |name| state.names[name];
        match op {
            Op::Create(name, number) => {
                state.names.insert(name, number);
                state.files.push(Vec::new());
            }
            Op::Write(name, at, len, byte) => {
                let file = number(name);
                let mut pages = at / PAGE..(at + len).div_ceil(PAGE);
                if pages.any(|page| self.ordered.contains(&(file, page))) {
                    self.rewritten.insert(file);
                }
                fill(&mut state.files[file], at, len, byte);
            }
            Op::DirectWrite(name, at, byte) => {
                self.unflushed.insert(number(name));
                self.ordered.insert((number(name), at / PAGE));
                fill(&mut state.files[number(name)], at, PAGE, byte);
            }
            Op::Replace(name, len, byte) => {
                self.unflushed.insert(number(name));
                state.files[number(name)] = vec![byte; len];
            }
            Op::Truncate(name, len) | Op::Allocate(name, len) => {
                let file = number(name);
                self.unflushed.insert(file);
                self.ordered
                    .insert((file, len.min(state.files[file].len()) / PAGE));
                state.files[file].resize(len, 0);
            }
            Op::Rename(from, to) if state.names.get(from) != state.names.get(to) => {
                self.unflushed.insert(number(from));
                let moved = state.names.remove(from).unwrap();
                state.names.insert(to, moved);
            }
            Op::Link(from, to) => drop(state.names.insert(to, number(from))),
            Op::Unlink(name) => drop(state.names.remove(name)),
            Op::Fsync(name) => {
                self.unflushed.clear();
                self.ordered.retain(|(file, _)| *file != number(name));
                self.rewritten.remove(&number(name));
            }
            Op::FsyncDirectory(_) => self.unflushed.clear(),
            Op::Rename(..) | Op::Fdatasync(_) | Op::FailedFsync(_) => {}
        }
        self.ops.push(op);
        self.states.push(state);
    }

    /// Performs the operations in `root`, which is on the only disk of `disks`.
    pub(crate) fn perform(&self, root: &Path, disks: &dyn Disks, is_real: bool) {
        for op in &self.ops {
            perform(*op, root, disks).unwrap_or_else(|error| panic!("{op:?}: {error}"));
            if is_real {
                // Otherwise a write in flight may pick up the data of the next operation.
                await_writeback(root).unwrap();
            }
        }
    }
}

fn fill(file: &mut Vec<u8>, at: usize, len: usize, byte: u8) {
    file.resize(file.len().max(at + len), 0);
    file[at..at + len].fill(byte);
}

fn random_op(state: &State, byte: u8, may_fail: bool, rng: &mut ChaCha8Rng) -> Op {
    let [name, other] = [(); 2].map(|()| *NAMES.choose(rng).unwrap());
    // Prefer the first file, so that it gets long series of changes.
    let first = state.names.keys().next().filter(|_| rng.random_bool(0.5));
    let name = first.copied().unwrap_or(name);
    let Some(end) = state.names.get(name).map(|file| state.files[*file].len()) else {
        return Op::Create(name, state.files.len());
    };
    let most = *[100, 2 * PAGE].choose(rng).unwrap();
    let (len, at) = (rng.random_range(1..=most), rng.random_range(0..=end));
    match rng.random_range(0..28) {
        0..7 => Op::Write(name, end, len, byte),
        7..12 => Op::Write(name, at, len, byte),
        12 => Op::DirectWrite(name, at / PAGE * PAGE, byte),
        13 => Op::Replace(name, len, byte),
        14 => Op::Truncate(name, rng.random_range(0..=end + 600)),
        15 => Op::Allocate(name, end + len),
        16..19 => Op::Rename(name, other),
        19 if !state.names.contains_key(other) => Op::Link(name, other),
        19 | 20 => Op::Unlink(name),
        21 | 22 => Op::Fsync(name),
        23 => Op::FsyncDirectory(if name.contains('/') { "d" } else { "." }),
        24..27 if may_fail => Op::FailedFsync(name),
        _ => Op::Fdatasync(name),
    }
}

fn perform(op: Op, root: &Path, disks: &dyn Disks) -> io::Result<()> {
    let open = |name, flags| {
        let mut options = File::options();
        options
            .write(true)
            .custom_flags(flags)
            .open(root.join(name))
    };
    match op {
        Op::Create(name, number) => {
            let mut options = File::options();
            let options = options.write(true).create_new(true);
            options
                .mode(number.try_into().unwrap())
                .open(root.join(name))
                .map(drop)
        }
        Op::Write(name, at, len, byte) => open(name, 0)?.write_all_at(&vec![byte; len], at as u64),
        Op::DirectWrite(name, at, byte) => {
            let buffer = vec![byte; 2 * PAGE];
            let aligned = &buffer[buffer.as_ptr().align_offset(PAGE)..][..PAGE];
            open(name, libc::O_DIRECT)?.write_all_at(aligned, at as u64)
        }
        Op::Replace(name, len, byte) => {
            open(name, libc::O_TRUNC)?.write_all_at(&vec![byte; len], 0)
        }
        Op::Truncate(name, len) => open(name, 0)?.set_len(len as u64),
        Op::Allocate(name, len) => {
            let (flags, len) = (FallocateFlags::empty(), len.try_into().unwrap());
            Ok(fallocate(open(name, 0)?, flags, 0, len)?)
        }
        Op::Rename(from, to) => fs::rename(root.join(from), root.join(to)),
        Op::Link(from, to) => fs::hard_link(root.join(from), root.join(to)),
        Op::Unlink(name) => fs::remove_file(root.join(name)),
        Op::Fsync(name) => open(name, 0)?.sync_all(),
        Op::Fdatasync(name) => open(name, 0)?.sync_data(),
        Op::FsyncDirectory(name) => File::open(root.join(name))?.sync_all(),
        Op::FailedFsync(name) => {
            let file = open(name, 0)?;
            // An fsync without dirty data succeeds on ext4, so rewrite a byte.
            let mut first = [0];
            if File::open(root.join(name))?.read_at(&mut first, 0)? == 0 {
                return Ok(());
            }
            file.write_all_at(&first, 0)?;
            let fault = disks.install(N1, DiskFaultKind::FsyncError).unwrap();
            let result = file.sync_all();
            assert_ne!(disks.heal(fault).unwrap(), 0);
            assert_eq!(result.unwrap_err().raw_os_error(), Some(libc::EIO));
            Ok(())
        }
    }
}

/// Waits for the writes that the kernel has already started, without starting any.
fn await_writeback(root: &Path) -> io::Result<()> {
    for file in NAMES
        .iter()
        .filter_map(|name| File::open(root.join(name)).ok())
    {
        let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE;
        // SAFETY: the descriptor is open, and the call takes no pointers.
        Errno::result(unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, flags) })?;
    }
    Ok(())
}

/// Returns the number and the contents of the file with each name under `root`.
pub(crate) fn observe(root: &Path) -> BTreeMap<Name, (usize, Vec<u8>)> {
    let file = |name: &Name| {
        let mode = fs::metadata(root.join(name)).ok()?.permissions().mode();
        let number = usize::try_from(mode & 0o777).unwrap();
        Some((*name, (number, fs::read(root.join(name)).unwrap())))
    };
    NAMES.iter().filter_map(file).collect()
}
