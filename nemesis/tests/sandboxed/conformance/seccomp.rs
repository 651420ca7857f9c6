//! Faults of the seccomp backend, as observed by a process that reads, writes and syncs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{FileExt, OpenOptionsExt, symlink},
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Damage, DiskFaultKind, Keep, Node, Skew,
    clock::{Clocks, VdsoClocks},
    disk::{DiskError, Disks, SeccompDisks},
    network::{Switch, SwitchOptions},
    process::{Lifecycle, NodeCommand, Processes, SpawnOptions, State},
    sandbox::Sandbox,
};
use tempfile::TempDir;

use crate::support::{TIMEOUT, case, eventually};

const N1: Node = Node(1);

// ---------------------------------------------------------------- the program

/// Runs a server that reads `OPERATION FILE` requests from one named pipe. It writes 0 or an errno
/// to another, followed by the elapsed milliseconds or, for the operation `time`, the current time.
pub(crate) fn syscall_server(_: &[String]) {
    let mut request = String::new();
    loop {
        request.clear();
        // The pipe is reopened for each request.
        let mut pipe = File::open("requests").unwrap();
        pipe.read_to_string(&mut request).unwrap();
        // Close the pipe now, so that the next request is not written to a reader that is about to
        // close.
        drop(pipe);
        let (operation, path) = request.trim().rsplit_once(' ').unwrap();
        let began = Instant::now();
        let number = match perform(operation, Path::new(path)) {
            Ok(()) => 0,
            Err(error) => error.raw_os_error().unwrap(),
        };
        let ms = match operation {
            "time" => now_ms(),
            _ => u64::try_from(began.elapsed().as_millis()).unwrap(),
        };
        let response = format!("{number} {ms}");
        let mut pipe = OpenOptions::new().write(true).open("responses").unwrap();
        pipe.write_all(response.as_bytes()).unwrap();
    }
}

#[allow(
    clippy::disallowed_types,
    reason = "one operation reads the wall clock"
)]
fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    u64::try_from(now.unwrap().as_millis()).unwrap()
}

fn perform(operation: &str, path: &Path) -> io::Result<()> {
    let opened = |flags: i32| {
        let mut options = OpenOptions::new();
        options
            .read(true)
            .write(true)
            .custom_flags(flags)
            .open(path)
    };
    let mut file = opened(0)?;
    let source = || File::open("source");
    // Operations that create this entry also remove it.
    let new = path.with_file_name("new");
    match operation {
        "read" => file.read_exact(&mut [0; 4]),
        "pread" => file.read_exact_at(&mut [0; 4], 0),
        "write" => file.write_all(b"over"),
        "pwrite" => file.write_all_at(b"over", 0),
        "grow" => file.write_all_at(b"more", 1 << 16),
        "append" => OpenOptions::new()
            .append(true)
            .open(path)?
            .write_all(b"more"),
        "fsync" => file.sync_all(),
        "fdatasync" => file.sync_data(),
        "longer" => file.set_len(1 << 17),
        "longer by name" => Ok(nix::unistd::truncate(path, 1 << 18)?),
        "shorter" => file.set_len(4),
        "copy" => sys::copy(&source()?, &file, 1 << 19),
        "copy in place" => sys::copy(&source()?, &file, 0),
        "send" => {
            file.seek(SeekFrom::End(0))?;
            sys::send(&source()?, &file)
        }
        "send in place" => sys::send(&source()?, &file),
        "mkdir" => fs::create_dir(&new).and_then(|()| fs::remove_dir(&new)),
        "file" => File::create_new(&new).and_then(|_| fs::remove_file(&new)),
        "link" => symlink("file", &new).and_then(|()| fs::remove_file(&new)),
        "name" => fs::hard_link(path, &new).and_then(|()| fs::remove_file(&new)),
        "O_DSYNC" => opened(libc::O_DSYNC)?.write_all(b"over"),
        "O_SYNC" => opened(libc::O_SYNC)?.write_all_at(b"over", 0),
        "RWF_DSYNC" => sys::write_and_sync(&file, b"over"),
        "msync" => sys::map_and_sync(&file),
        "syncfs" => sys::sync_file_system(&file),
        "sync" => {
            nix::unistd::sync();
            Ok(())
        }
        "time" => Ok(()),
        other => panic!("{other}"),
    }
}

/// System calls that the standard library does not expose.
#[allow(unsafe_code, reason = "no safe wrapper makes these calls")]
mod sys {
    use std::{fs::File, io, os::fd::AsRawFd};

    fn check(result: i64) -> io::Result<()> {
        match result {
            ..0 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    }

    pub(super) fn send(from: &File, to: &File) -> io::Result<()> {
        let (from, to) = (from.as_raw_fd(), to.as_raw_fd());
        // SAFETY: both descriptors are open, and the offset pointer is null.
        check(unsafe { libc::sendfile(to, from, std::ptr::null_mut(), 4) } as i64)
    }

    pub(super) fn copy(from: &File, to: &File, mut at: i64) -> io::Result<()> {
        let (from, to, null) = (from.as_raw_fd(), to.as_raw_fd(), std::ptr::null_mut());
        // SAFETY: both descriptors are open, and the only non-null pointer refers to a live local.
        check(unsafe { libc::copy_file_range(from, null, to, &raw mut at, 4, 0) } as i64)
    }

    pub(super) fn write_and_sync(file: &File, bytes: &'static [u8]) -> io::Result<()> {
        let piece = libc::iovec {
            iov_base: bytes.as_ptr().cast_mut().cast(),
            iov_len: bytes.len(),
        };
        // SAFETY: the single buffer is static and is only read.
        check(
            unsafe { libc::pwritev2(file.as_raw_fd(), &raw const piece, 1, 0, libc::RWF_DSYNC) }
                as i64,
        )
    }

    pub(super) fn sync_file_system(file: &File) -> io::Result<()> {
        // SAFETY: the descriptor is open.
        check(unsafe { libc::syncfs(file.as_raw_fd()) }.into())
    }

    /// Modifies the first byte of `file` through a memory mapping, and syncs the mapping.
    pub(super) fn map_and_sync(file: &File) -> io::Result<()> {
        let (protection, length) = (libc::PROT_READ | libc::PROT_WRITE, 4096);
        let null = std::ptr::null_mut();
        // SAFETY: the mapping is new and the file contains the byte that is written. Nothing else
        // uses the mapping, and it is unmapped before returning.
        unsafe {
            let fd = file.as_raw_fd();
            let map = libc::mmap(null, length, protection, libc::MAP_SHARED, fd, 0);
            assert_ne!(map, libc::MAP_FAILED);
            map.cast::<u8>().write_volatile(b'o');
            let synced = check(libc::msync(map, length, libc::MS_SYNC).into());
            assert_eq!(libc::munmap(map, length), 0);
            synced
        }
    }
}

struct Fixture {
    _switch: Switch,
    processes: Processes,
    disks: Arc<SeccompDisks>,
    directory: TempDir,
}

impl Fixture {
    fn start(sandbox: &Sandbox, faults: &[DiskFaultKind]) -> Self {
        Self::with_clocks(sandbox, faults, None)
    }

    fn with_clocks(
        sandbox: &Sandbox,
        faults: &[DiskFaultKind],
        clocks: Option<Arc<VdsoClocks>>,
    ) -> Self {
        let switch = Switch::create(sandbox, 1, &SwitchOptions::default()).unwrap();
        // On a disk, `syncfs` would wait for the writes of every other program.
        let directory = tempfile::tempdir_in("/dev/shm").unwrap();
        for pipe in ["requests", "responses"] {
            let path = directory.path().join(pipe);
            nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
        }
        for name in ["data", "beside"] {
            fs::create_dir(directory.path().join(name)).unwrap();
        }
        for file in ["data/file", "beside/file", "source"] {
            fs::write(directory.path().join(file), "file").unwrap();
        }
        let program = case("syscall_server");
        let command = NodeCommand {
            program: program.get_program().into(),
            args: program.get_args().map(ToOwned::to_owned).collect(),
            env: Vec::new(),
            cwd: directory.path().to_owned(),
            log: directory.path().join("log"),
        };
        let paths = BTreeMap::from([(N1, directory.path().join("data"))]);
        let faults: BTreeSet<DiskFaultKind> = faults.iter().copied().collect();
        let disks = Arc::new(SeccompDisks::new(paths, &faults).unwrap());
        let filter = Arc::clone(&disks);
        let options = SpawnOptions {
            prepare: Some(Arc::new(move |node, command| filter.filter(node, command))),
            clocks,
        };
        let commands = BTreeMap::from([(N1, command)]);
        let processes = Processes::with_options(&switch, commands, |_| {}, &options);
        processes.start(N1).unwrap();
        Self {
            _switch: switch,
            processes,
            disks,
            directory,
        }
    }

    /// Performs `operation` on `file`. Returns the errno, or 0, and the elapsed milliseconds.
    fn operation(&self, operation: &str, file: &str) -> (i32, u64) {
        let path = |name: &str| self.directory.path().join(name);
        fs::write(path("requests"), format!("{operation} {file}")).unwrap();
        let response = fs::read_to_string(path("responses")).unwrap();
        let (number, ms) = response.split_once(' ').unwrap();
        (number.parse().unwrap(), ms.parse().unwrap())
    }

    /// Asserts that while `kind` is active, the operations in `fail` fail with errno `number`
    /// and are counted, and those in `others` succeed. After the heal, all must succeed.
    fn fails(&self, kind: DiskFaultKind, number: i32, fail: &[&str], others: &[&str]) {
        let id = self.disks.install(N1, kind).unwrap();
        for operation in fail {
            assert_eq!(
                self.operation(operation, "data/file").0,
                number,
                "{operation}"
            );
            assert_eq!(
                self.operation(operation, "beside/file").0,
                0,
                "{operation} outside the data directory"
            );
        }
        for operation in others {
            assert_eq!(self.operation(operation, "data/file").0, 0, "{operation}");
        }
        assert_eq!(self.disks.met(id).unwrap(), fail.len() as u64);
        assert_eq!(self.disks.heal(id).unwrap(), fail.len() as u64);
        assert_eq!(self.disks.ailments(), []);
        for operation in fail.iter().chain(others) {
            assert_eq!(
                self.operation(operation, "data/file").0,
                0,
                "{operation} after the heal"
            );
        }
    }
}

const IO: [&str; 4] = ["read", "pread", "write", "pwrite"];
const SYNC: [&str; 7] = [
    "fsync",
    "fdatasync",
    "syncfs",
    "msync",
    "O_DSYNC",
    "O_SYNC",
    "RWF_DSYNC",
];

pub(crate) fn read_error(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::ReadError]);
    fixture.fails(
        DiskFaultKind::ReadError,
        libc::EIO,
        &IO[..2],
        &["write", "fsync"],
    );
}

pub(crate) fn write_error(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::WriteError]);
    let fail = [
        "copy in place",
        "send in place",
        "write",
        "pwrite",
        "append",
    ];
    fixture.fails(
        DiskFaultKind::WriteError,
        libc::EIO,
        &fail,
        &["read", "fsync"],
    );
    let data = fs::read_to_string(fixture.directory.path().join("data/file")).unwrap();
    assert!(data.starts_with("over"), "{data}");
}

pub(crate) fn fsync_error(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::FsyncError]);
    fixture.fails(DiskFaultKind::FsyncError, libc::EIO, &SYNC, &IO);
}

pub(crate) fn full(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::Full]);
    let id = fixture.disks.install(N1, DiskFaultKind::Full).unwrap();
    const GROW: [&str; 10] = [
        "append",
        "grow",
        "longer",
        "longer by name",
        "copy",
        "send",
        "mkdir",
        "file",
        "link",
        "name",
    ];
    for operation in GROW {
        assert_eq!(
            fixture.operation(operation, "data/file").0,
            libc::ENOSPC,
            "{operation}"
        );
        assert_eq!(
            fixture.operation(operation, "beside/file").0,
            0,
            "{operation} outside the data directory"
        );
    }
    for operation in [
        "write",
        "pwrite",
        "copy in place",
        "send in place",
        "shorter",
        "fsync",
    ] {
        assert_eq!(
            fixture.operation(operation, "data/file").0,
            0,
            "{operation}"
        );
    }
    let length = fs::metadata(fixture.directory.path().join("data/file"))
        .unwrap()
        .len();
    assert_eq!(length, 4, "the file did not grow");
    assert_eq!(fixture.disks.heal(id).unwrap(), 10);
    for operation in GROW {
        assert_eq!(
            fixture.operation(operation, "data/file").0,
            0,
            "{operation} after the heal"
        );
    }
}

pub(crate) fn full_after(sandbox: &Sandbox) {
    let kilobyte = DiskFaultKind::FullAfter(1);
    let fixture = Fixture::start(sandbox, &[kilobyte]);
    let id = fixture.disks.install(N1, kilobyte).unwrap();
    let append = || fixture.operation("append", "data/file").0;
    assert_eq!(fixture.operation("grow", "data/file").0, libc::ENOSPC);
    for already in (0..1024).step_by(4) {
        assert_eq!(append(), 0, "after growing by {already} bytes");
    }
    assert_eq!(append(), libc::ENOSPC);
    for (operation, file) in [("write", "data/file"), ("append", "beside/file")] {
        assert_eq!(fixture.operation(operation, file).0, 0);
    }
    let path = fixture.directory.path().join("data/file");
    assert_eq!(fs::metadata(&path).unwrap().len(), 4 + 1024);
    // Truncating a file frees space.
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    file.set_len(1024).unwrap();
    assert_eq!((append(), append()), (0, libc::ENOSPC));
    assert_eq!(fixture.disks.heal(id).unwrap(), 3);
    assert_eq!(append(), 0);
}

pub(crate) fn slow_fsync(sandbox: &Sandbox) {
    let slow = DiskFaultKind::SlowFsync(Duration::from_millis(80));
    let fixture = Fixture::start(sandbox, &[slow]);
    let id = fixture.disks.install(N1, slow).unwrap();
    for operation in SYNC {
        let (number, ms) = fixture.operation(operation, "data/file");
        assert!(
            number == 0 && ms >= 80,
            "{operation}: {number} after {ms} ms"
        );
    }
    assert_eq!(fixture.operation("write", "data/file").0, 0);
    assert_eq!(fixture.disks.heal(id).unwrap(), SYNC.len() as u64);
    // The heal releases a call that would otherwise outlast the test.
    let slowest = DiskFaultKind::SlowFsync(10 * TIMEOUT);
    let id = fixture.disks.install(N1, slowest).unwrap();
    std::thread::scope(|scope| {
        let waits = scope.spawn(|| fixture.operation("fsync", "data/file"));
        eventually("the call is delayed", || {
            fixture.disks.met(id).unwrap() == 1
        });
        fixture.disks.heal(id).unwrap();
        assert_eq!(waits.join().unwrap().0, 0);
    });
    // A process with a delayed call can be killed.
    let id = fixture.disks.install(N1, slowest).unwrap();
    fs::write(fixture.directory.path().join("requests"), "fsync data/file").unwrap();
    eventually("the call is delayed", || {
        fixture.disks.met(id).unwrap() == 1
    });
    let _ = fixture.processes.kill(N1).unwrap();
    assert!(matches!(fixture.processes.state(N1), State::Ended { .. }));
    fixture.disks.heal(id).unwrap();
}

pub(crate) fn lying_fsync(sandbox: &Sandbox) {
    let both = [DiskFaultKind::LyingFsync, DiskFaultKind::FsyncError];
    let fixture = Fixture::start(sandbox, &both);
    let id = fixture
        .disks
        .install(N1, DiskFaultKind::LyingFsync)
        .unwrap();
    for operation in SYNC {
        assert_eq!(fixture.operation(operation, "data/file").0, 0);
    }
    assert_eq!(fixture.operation("sync", "data/file").0, 0);
    // The three synchronous writes are not affected, because their sync cannot be skipped
    // separately.
    assert_eq!(fixture.disks.heal(id).unwrap(), 5);
    // Faults that need FUSE, or that the filter was not configured for, are rejected.
    let rejected = |error| match error {
        DiskError::Unsupported { why, .. } => why,
        other => panic!("{other}"),
    };
    let power = rejected(fixture.disks.lose_power(N1, Keep::Nothing, 0).unwrap_err());
    let damage = rejected(fixture.disks.damage(N1, Damage::Wipe, 0).unwrap_err());
    let unfiltered = rejected(
        fixture
            .disks
            .install(N1, DiskFaultKind::ReadError)
            .unwrap_err(),
    );
    assert!(power == damage && power != unfiltered);
    // A restarted process gets the filter too.
    let _ = fixture.processes.kill(N1).unwrap();
    fixture.processes.start(N1).unwrap();
    fixture.fails(DiskFaultKind::FsyncError, libc::EIO, &SYNC, &IO);
}

/// Checks a process with both a seccomp filter and a clock patch, each installed before its first
/// instruction.
#[cfg(target_arch = "x86_64")]
pub(crate) fn combines_with_clock_skew(sandbox: &Sandbox) {
    const HOUR_MS: u64 = 3_600_000;
    let clocks = Arc::new(VdsoClocks::new([N1]));
    let fixture = Fixture::with_clocks(
        sandbox,
        &[DiskFaultKind::FsyncError],
        Some(Arc::clone(&clocks)),
    );
    let is_ahead = |ms| {
        let before = now_ms();
        let (_, reported) = fixture.operation("time", "data/file");
        (before..=now_ms()).contains(&(reported - ms))
    };
    let fsync = || fixture.operation("fsync", "data/file").0;
    assert!(is_ahead(0) && fsync() == 0);
    let id = fixture
        .disks
        .install(N1, DiskFaultKind::FsyncError)
        .unwrap();
    let hour = Skew::Offset {
        ns: 3_600_000_000_000,
    };
    clocks.set(N1, Some(hour)).unwrap();
    for _ in 0..2 {
        assert!(is_ahead(HOUR_MS));
        assert_eq!(fsync(), libc::EIO);
        // A restarted process has both too.
        fixture.processes.kill(N1).unwrap();
        fixture.processes.start(N1).unwrap();
    }
    clocks.set(N1, None).unwrap();
    assert_eq!((is_ahead(0), fsync()), (true, libc::EIO));
    fixture.disks.heal(id).unwrap();
    assert_eq!((is_ahead(0), fsync()), (true, 0));
}
