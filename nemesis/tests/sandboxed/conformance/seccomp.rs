//! Faults of the seccomp backend, as observed by a process that reads, writes and syncs.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{FileExt, OpenOptionsExt, symlink},
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Damage, DiskFaultKind, Keep, Skew,
    clock::{Clocks, VdsoClocks},
    disk::{DiskError, DiskFaultId, Disks, SeccompDisks},
    process::{Lifecycle, SpawnOptions, State},
    sandbox::Sandbox,
};
use tempfile::TempDir;

use crate::support::{
    N1, TIMEOUT, case,
    connection::{dial_again, serve_all},
    eventually, matched, node_command,
    single::Single,
    sys,
};

// ---------------------------------------------------------------- the program

/// Runs a server for requests of the form `OPERATION FILE`. The request `time` returns the time.
pub(crate) fn syscall_server(_: &[String]) {
    serve_all(N1, &|request| match request.rsplit_once(' ') {
        Some((operation, path)) => perform(operation, Path::new(path)).map(|()| String::new()),
        None => Ok(now_ms().to_string()),
    });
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
        options.read(true).write(true).custom_flags(flags);
        options.open(path)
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
        "append" => opened(libc::O_APPEND)?.write_all(b"more"),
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
        "msync" => sys::map_and_sync(&file, b"o"),
        "io_submit" => sys::submit_fsync(&file),
        "syncfs" => sys::sync_file_system(&file),
        "sync" => {
            nix::unistd::sync();
            Ok(())
        }
        other => panic!("{other}"),
    }
}

struct Fixture {
    node: Single,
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
        // On a disk, `syncfs` would wait for the writes of every other program.
        let directory = tempfile::tempdir_in("/dev/shm").unwrap();
        for name in ["data", "beside"] {
            fs::create_dir(directory.path().join(name)).unwrap();
        }
        for file in ["data/file", "beside/file", "source"] {
            fs::write(directory.path().join(file), "file").unwrap();
        }
        let paths = [(N1, directory.path().join("data"))].into();
        let faults = faults.iter().copied().collect();
        let disks = Arc::new(SeccompDisks::new(paths, &faults).unwrap());
        let filter = Arc::clone(&disks);
        let options = SpawnOptions {
            prepare: Some(Arc::new(move |node, command| filter.filter(node, command))),
            clocks,
        };
        let command = node_command(&case("syscall_server"), directory.path(), "log");
        let node = Single::with(sandbox, &options, |_| command);
        node.processes.start(N1).unwrap();
        Self {
            node,
            disks,
            directory,
        }
    }

    fn install(&self, kind: DiskFaultKind) -> DiskFaultId {
        self.disks.install(N1, kind).unwrap()
    }

    fn restart(&self) {
        self.node.processes.kill(N1).unwrap();
        self.node.processes.start(N1).unwrap();
    }

    /// Asserts that while `kind` is active, the operations in `fail` fail with errno `number`
    /// and are counted, and those in `others` succeed. After the heal, all must succeed.
    fn fails(&self, kind: DiskFaultKind, number: i32, fail: &[&str], others: &[&str]) {
        let id = self.install(kind);
        assert_outcomes(number, fail, others);
        assert_eq!(self.disks.met(id).unwrap(), fail.len() as u64);
        assert_eq!(self.disks.heal(id).unwrap(), fail.len() as u64);
        assert_eq!(self.disks.ailments(), []);
        for operation in fail.iter().chain(others) {
            assert_eq!(errno(operation), 0, "{operation} after the heal");
        }
    }
}

/// Performs `operation` on `file`. Returns the errno, or 0.
fn errno_on(operation: &str, file: &str) -> i32 {
    let response = dial_again(N1).request(&format!("{operation} {file}"));
    response.unwrap().err().unwrap_or(0)
}

/// Performs `operation` in the data directory. Returns the errno, or 0.
fn errno(operation: &str) -> i32 {
    errno_on(operation, "data/file")
}

/// Asserts that the operations in `fail` fail with errno `number`, but only in the data
/// directory, and that those in `others` succeed.
fn assert_outcomes(number: i32, fail: &[&str], others: &[&str]) {
    for operation in fail {
        assert_eq!(errno(operation), number, "{operation}");
        let beside = errno_on(operation, "beside/file");
        assert_eq!(beside, 0, "{operation} outside the data directory");
    }
    for operation in others {
        assert_eq!(errno(operation), 0, "{operation}");
    }
}

const IO: [&str; 4] = ["read", "pread", "write", "pwrite"];
const IN_PLACE: [&str; 4] = ["copy in place", "send in place", "write", "pwrite"];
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
    let others = ["write", "fsync"];
    fixture.fails(DiskFaultKind::ReadError, libc::EIO, &IO[..2], &others);
}

pub(crate) fn write_error(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::WriteError]);
    let (fail, others) = ([&IN_PLACE[..], &["append"]].concat(), ["read", "fsync"]);
    fixture.fails(DiskFaultKind::WriteError, libc::EIO, &fail, &others);
    let data = fs::read_to_string(fixture.directory.path().join("data/file")).unwrap();
    assert!(data.starts_with("over"), "{data}");
}

pub(crate) fn fsync_error(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::FsyncError]);
    fixture.fails(DiskFaultKind::FsyncError, libc::EIO, &SYNC, &IO);
}

pub(crate) fn asynchronous_fsync_error(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::FsyncError]);
    if errno("io_submit") == libc::ENOSYS {
        return crate::support::lacks("aio", "the kernel has no io_submit");
    }
    fixture.fails(DiskFaultKind::FsyncError, libc::EIO, &["io_submit"], &[]);
}

pub(crate) fn full(sandbox: &Sandbox) {
    let fixture = Fixture::start(sandbox, &[DiskFaultKind::Full]);
    let id = fixture.install(DiskFaultKind::Full);
    const GROW: [&str; 8] = [
        "append", "grow", "copy", "send", "mkdir", "file", "link", "name",
    ];
    let others = [
        &IN_PLACE[..],
        &["longer", "longer by name", "shorter", "fsync"],
    ]
    .concat();
    assert_outcomes(libc::ENOSPC, &GROW, &others);
    let path = fixture.directory.path().join("data/file");
    let length = fs::metadata(path).unwrap().len();
    assert_eq!(length, 4, "the file did not grow");
    assert_eq!(fixture.disks.heal(id).unwrap(), 8);
    for operation in GROW {
        assert_eq!(errno(operation), 0, "{operation} after the heal");
    }
}

pub(crate) fn full_after(sandbox: &Sandbox) {
    let kilobyte = DiskFaultKind::FullAfter(1);
    let fixture = Fixture::start(sandbox, &[kilobyte]);
    let id = fixture.install(kilobyte);
    let append = || errno("append");
    for already in (0..1024).step_by(4) {
        assert_eq!(append(), 0, "after growing by {already} bytes");
    }
    assert_eq!(append(), libc::ENOSPC);
    assert_eq!((errno("write"), errno_on("append", "beside/file")), (0, 0));
    let path = fixture.directory.path().join("data/file");
    assert_eq!(fs::metadata(&path).unwrap().len(), 4 + 1024);
    // Truncating a file frees space.
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    file.set_len(1024).unwrap();
    assert_eq!((append(), append()), (0, libc::ENOSPC));
    assert_eq!(fixture.disks.heal(id).unwrap(), 2);
    assert_eq!(append(), 0);
}

pub(crate) fn slow_fsync(sandbox: &Sandbox) {
    let slow = DiskFaultKind::SlowFsync(Duration::from_millis(80));
    let fixture = Fixture::start(sandbox, &[slow]);
    let id = fixture.install(slow);
    assert_eq!(errno("write"), 0);
    for operation in SYNC {
        let began = Instant::now();
        assert_eq!(errno(operation), 0, "{operation}");
        assert!(began.elapsed().as_millis() >= 80, "{operation}");
    }
    assert_eq!(fixture.disks.heal(id).unwrap(), SYNC.len() as u64);
    // The heal releases a call that would otherwise outlast the test.
    let slowest = DiskFaultKind::SlowFsync(10 * TIMEOUT);
    let (id, disks) = (fixture.install(slowest), &fixture.disks);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            eventually("the call is delayed", || disks.met(id).unwrap() == 1);
            disks.heal(id).unwrap();
        });
        assert_eq!(errno("fsync"), 0);
    });
    // A process with a delayed call can be killed.
    let id = fixture.install(slowest);
    let call = std::thread::spawn(|| dial_again(N1).request("fsync data/file"));
    eventually("the call is delayed", || disks.met(id).unwrap() == 1);
    let _ = fixture.node.processes.kill(N1).unwrap();
    let state = fixture.node.processes.state(N1);
    assert!(matches!(state, State::Ended { .. }));
    call.join().unwrap().unwrap_err();
    fixture.disks.heal(id).unwrap();
}

pub(crate) fn lying_fsync(sandbox: &Sandbox) {
    let both = [DiskFaultKind::LyingFsync, DiskFaultKind::FsyncError];
    let fixture = Fixture::start(sandbox, &both);
    let id = fixture.install(DiskFaultKind::LyingFsync);
    for operation in SYNC {
        assert_eq!(errno(operation), 0);
    }
    assert_eq!(errno("sync"), 0);
    // The three synchronous writes are not affected, because their sync cannot be skipped
    // separately.
    assert_eq!(fixture.disks.heal(id).unwrap(), 5);
    // Faults that need FUSE, or that the filter was not configured for, are rejected.
    let rejected = |error| matched!(error, DiskError::Unsupported { why, .. } => why);
    let power = rejected(fixture.disks.lose_power(N1, Keep::Nothing, 0).unwrap_err());
    let damage = rejected(fixture.disks.damage(N1, Damage::Wipe, 0).unwrap_err());
    let unfiltered = fixture.disks.install(N1, DiskFaultKind::ReadError);
    let unfiltered = rejected(unfiltered.unwrap_err());
    assert!(power == damage && power != unfiltered);
    // A restarted process gets the filter too.
    fixture.restart();
    fixture.fails(DiskFaultKind::FsyncError, libc::EIO, &SYNC, &IO);
}

/// Checks a process with both a seccomp filter and a clock patch, each installed before its first
/// instruction.
#[cfg(target_arch = "x86_64")]
pub(crate) fn combines_with_clock_skew(sandbox: &Sandbox) {
    const HOUR_MS: u64 = 3_600_000;
    let clocks = Arc::new(VdsoClocks::new([N1]));
    let faults = [DiskFaultKind::FsyncError];
    let fixture = Fixture::with_clocks(sandbox, &faults, Some(Arc::clone(&clocks)));
    let is_ahead = |ms| {
        let before = now_ms();
        let reported: u64 = dial_again(N1).must("time").parse().unwrap();
        (before..=now_ms()).contains(&(reported - ms))
    };
    let fsync = || errno("fsync");
    assert!(is_ahead(0) && fsync() == 0);
    let id = fixture.install(DiskFaultKind::FsyncError);
    let hour = Skew::Offset {
        ns: 3_600_000_000_000,
    };
    clocks.set(N1, Some(hour)).unwrap();
    for _ in 0..2 {
        assert!(is_ahead(HOUR_MS));
        assert_eq!(fsync(), libc::EIO);
        // A restarted process has both too.
        fixture.restart();
    }
    clocks.set(N1, None).unwrap();
    assert_eq!((is_ahead(0), fsync()), (true, libc::EIO));
    fixture.disks.heal(id).unwrap();
    assert_eq!((is_ahead(0), fsync()), (true, 0));
}
