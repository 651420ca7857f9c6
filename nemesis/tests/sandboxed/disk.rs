//! Tests the simulated disks through the kernel, with the system calls that databases use.
#![allow(
    unsafe_code,
    reason = "mapping a file has no safe wrapper that writes to it"
)]

mod damage;
mod differential;
mod durable;
mod filesystem;
mod like_ext4;
mod real;
mod sequence;
mod special;

use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::{
        fd::AsRawFd,
        unix::fs::{FileExt, OpenOptionsExt, symlink},
    },
    path::PathBuf,
    process::Command,
};

use damage::*;
use differential::model_keeps_what_ext4_keeps;
use durable::{node_sync_calls_make_data_durable, only_fsync_variants_make_data_durable};
use filesystem::simulated_disk_behaves_like_tmpfs;
use like_ext4::*;
use nix::fcntl::{FallocateFlags, Flock, FlockArg, OFlag, fallocate};
use ordeal_nemesis::{
    DiskFaultKind, Keep,
    disk::{Directories, DiskError, Disks, FuseDisks},
    proof::Lost,
    sandbox::Sandbox,
};
use real::*;
use special::*;
use tempfile::TempDir;

use crate::{
    cases,
    runner::Case,
    sandbox::{line, start},
    support::{self, N1},
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        OnDisks simulated_disk_behaves_like_tmpfs,
        OnDisks supports_mmap_flock_fallocate_and_direct_io,
        OnDisks only_fsync_variants_make_data_durable,
        OnDisks rename_survives_only_after_a_sync,
        OnDisks strict_mode_loses_unsynced_directory_entries,
        OnDisks open_file_returns_eio_after_a_power_loss,
        OnDisks faults_reach_open_and_cached_files,
        OnDisks failed_fsync_is_reported_to_every_descriptor,
        OnDisks node_sync_calls_make_data_durable,
        OnDisks supports_sockets_fifos_attributes_and_unnamed_files,
        OnDisks capacity_is_configurable,
        OnDisks simulated_disk_fills_like_ext4,
        Inside seccomp_disk_fills_like_ext4,
        OnDisks ext4_gives_the_expected_results: 2,
        Program fills_its_disk,
        OnDisks real_file_systems_lose_power_and_fail_fsyncs: 5,
        OnDisks model_keeps_what_ext4_keeps: 10,
        Outside killed_sandbox_releases_its_loop_device,
        Program mounts_ext4_and_waits,
        OnDisks interrupted_slow_fsync_persists_nothing,
        OnDisks bit_flips_can_be_repaired,
        OnDisks truncation_can_be_repaired,
        OnDisks restore_rolls_back_to_the_checkpoint,
        OnDisks repaired_disk_keeps_writes_whose_fsync_failed,
        OnDisks mount_fails_without_a_fuse_device,
        OnDisks unload_copies_files_to_the_real_directory,
        Outside mount_is_invisible_to_the_host,
        Program mounts_and_waits,
    ]
}

struct Fixture {
    disks: FuseDisks,
    path: PathBuf,
    _directory: TempDir,
}

fn fixture(sandbox: &Sandbox) -> Fixture {
    fixture_with(sandbox, Directories::Journalled)
}

fn fixture_with(sandbox: &Sandbox, directories: Directories) -> Fixture {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data");
    fs::create_dir(&path).unwrap();
    let paths = BTreeMap::from([(N1, path.clone())]);
    Fixture {
        disks: FuseDisks::mount(sandbox, paths, directories).unwrap(),
        path,
        _directory: directory,
    }
}

impl Fixture {
    fn at(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    fn synced(&self, name: &str, bytes: &[u8]) -> File {
        let mut file = File::create(self.at(name)).unwrap();
        file.write_all(bytes).unwrap();
        file.sync_all().unwrap();
        file
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.at(name)).unwrap()
    }

    /// Cuts the power, and keeps nothing that is not durable.
    fn lose_power(&self) -> Lost {
        self.disks.lose_power(N1, Keep::Nothing, 0).unwrap()
    }

    fn names(&self) -> Vec<String> {
        let mut names: Vec<String> = fs::read_dir(&self.path)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }
}

fn errno(result: io::Result<impl Sized>) -> Option<i32> {
    result.err().and_then(|error| error.raw_os_error())
}

// ---------------------------------------------------------------- a file system

fn supports_mmap_flock_fallocate_and_direct_io(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(fixture.at("db"))
        .unwrap();
    fallocate(&file, FallocateFlags::empty(), 0, 64 << 20).unwrap();
    assert_eq!(file.metadata().unwrap().len(), 64 << 20);
    // SAFETY: this is a new 8 KiB mapping of a longer file, and it is not used after the munmap
    // below.
    let map = unsafe {
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let fd = file.as_raw_fd();
        let null = std::ptr::null_mut();
        let map = libc::mmap(null, 8192, protection, libc::MAP_SHARED, fd, 0);
        assert_ne!(map, libc::MAP_FAILED, "{}", io::Error::last_os_error());
        std::slice::from_raw_parts_mut(map.cast::<u8>(), 8192)
    };
    file.write_all_at(b"written", 100).unwrap();
    assert_eq!(&map[100..107], b"written");
    map[5000] = 42;
    file.sync_all().unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, 5000).unwrap();
    assert_eq!(byte, [42]);
    // SAFETY: this is exactly the mapping created above, and it is not used afterward.
    assert_eq!(unsafe { libc::munmap(map.as_mut_ptr().cast(), 8192) }, 0);

    let lock = Flock::lock(file, FlockArg::LockExclusiveNonblock).unwrap();
    let other = File::open(fixture.at("db")).unwrap();
    let refused = Flock::lock(other, FlockArg::LockExclusiveNonblock);
    assert_eq!(refused.unwrap_err().1, nix::errno::Errno::EWOULDBLOCK);

    let direct = OpenOptions::new()
        .read(true)
        .custom_flags(OFlag::O_DIRECT.bits())
        .open(fixture.at("db"))
        .unwrap();
    let mut buffer = vec![0; 3 * 4096];
    let from = buffer.as_ptr().align_offset(4096);
    let read = direct.read_at(&mut buffer[from..from + 8192], 0).unwrap();
    assert_eq!((read, buffer[from + 5000]), (8192, 42));
    drop(lock);
    drop(direct);
    // Data written through a mapping is durable after an fsync.
    fixture.lose_power();
    assert_eq!(fixture.read("db")[5000], 42);
}

// ---------------------------------------------------------------- power

fn rename_survives_only_after_a_sync(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    fixture.synced("old", b"old");
    fixture.synced("new", b"new");
    fs::rename(fixture.at("new"), fixture.at("old")).unwrap();
    fixture.lose_power();
    assert_eq!(fixture.names(), ["new", "old"]);
    assert_eq!(fixture.read("old"), b"old");
    fs::rename(fixture.at("new"), fixture.at("old")).unwrap();
    File::open(&fixture.path).unwrap().sync_all().unwrap();
    fixture.lose_power();
    assert_eq!(fixture.names(), ["old"]);
    assert_eq!(fixture.read("old"), b"new");
}

fn strict_mode_loses_unsynced_directory_entries(sandbox: &Sandbox) {
    let fixture = fixture_with(sandbox, Directories::Strict);
    fixture.synced("lost", b"bytes");
    fixture.lose_power();
    assert_eq!(fixture.names(), [""; 0]);
    fixture.synced("kept", b"bytes");
    File::open(&fixture.path).unwrap().sync_all().unwrap();
    fixture.lose_power();
    assert_eq!(fixture.names(), ["kept"]);
}

fn open_file_returns_eio_after_a_power_loss(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let mut file = fixture.synced("log", b"synced");
    assert_eq!(fixture.lose_power(), Lost::default());
    assert_eq!(errno(file.write_all(b"late")), Some(libc::EIO));
    assert_eq!(errno(file.sync_all()), Some(libc::EIO));
    assert_eq!(fixture.read("log"), b"synced");
}

// ---------------------------------------------------------------- disk faults

/// Runs `during` while `kind` is active. Returns the number of requests that hit the fault.
fn with_fault(fixture: &Fixture, kind: DiskFaultKind, during: impl FnOnce()) -> u64 {
    let id = fixture.disks.install(N1, kind).unwrap();
    assert_eq!(fixture.disks.met(id).unwrap(), 0);
    during();
    let hits = fixture.disks.met(id).unwrap();
    assert_eq!(fixture.disks.heal(id).unwrap(), hits);
    assert_eq!(fixture.disks.ailments(), []);
    let twice = fixture.disks.heal(id).unwrap_err();
    assert!(matches!(twice, DiskError::NoSuchAilment(_)));
    hits
}

/// The conformance tests measure these faults on files that are opened during the fault.
fn faults_reach_open_and_cached_files(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let mut file = fixture.synced("log", b"bytes");
    // This read fills the page cache.
    assert_eq!(fixture.read("log"), b"bytes");
    with_fault(&fixture, DiskFaultKind::ReadError, || {
        assert_eq!(errno(fs::read(fixture.at("log"))), Some(libc::EIO));
    });
    with_fault(&fixture, DiskFaultKind::WriteError, || {
        assert_eq!(errno(file.write_all(b"more")), Some(libc::EIO));
    });
    let hits = with_fault(&fixture, DiskFaultKind::Full, || {
        assert_eq!(errno(file.write_all(b"more")), Some(libc::ENOSPC));
        let grown = fallocate(&file, FallocateFlags::empty(), 0, 9999);
        assert_eq!(grown.unwrap_err(), nix::errno::Errno::ENOSPC);
        file.write_all_at(b"BYTES", 0).unwrap();
    });
    assert_eq!(hits, 2);
    file.write_all(b" more").unwrap();
    assert_eq!(fixture.read("log"), b"BYTES more");
}

fn interrupted_slow_fsync_persists_nothing(sandbox: &Sandbox) {
    for (is_killed, left) in [(true, "synced"), (false, "synced and more")] {
        let fixture = fixture(sandbox);
        fixture
            .synced("log", b"synced")
            .write_all(b" and more")
            .unwrap();
        let slowest = DiskFaultKind::SlowFsync(10 * support::TIMEOUT);
        let id = fixture.disks.install(N1, slowest).unwrap();
        let mut sync = Command::new("sync").arg(fixture.at("log")).spawn().unwrap();
        support::eventually("the fault is hit", || fixture.disks.met(id).unwrap() == 1);
        if is_killed {
            sync.kill().unwrap();
        }
        fixture.disks.heal(id).unwrap();
        sync.wait().unwrap();
        fixture.lose_power();
        assert_eq!(fs::read_to_string(fixture.at("log")).unwrap(), left);
    }
}

// ---------------------------------------------------------------- mounts

fn mount_fails_without_a_fuse_device(sandbox: &Sandbox) {
    use nix::mount::{MsFlags, mount};
    let none = None::<&str>;
    mount(Some("/dev/null"), "/dev/fuse", none, MsFlags::MS_BIND, none).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let paths = BTreeMap::from([(N1, directory.path().to_owned())]);
    // The device can be opened but is not FUSE, so the mount call fails.
    let result = FuseDisks::mount(sandbox, paths.clone(), Directories::Journalled);
    assert!(matches!(result, Err(DiskError::Call { call: "mount", .. })));
    support::mount_tmpfs("/dev");
    let result = FuseDisks::mount(sandbox, paths, Directories::Journalled);
    let source = support::matched!(result.err(), Some(DiskError::Fuse { source, .. }) => source);
    assert_eq!(source.kind(), io::ErrorKind::NotFound);
}

fn unload_copies_files_to_the_real_directory(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    fs::create_dir(fixture.at("d")).unwrap();
    drop(fixture.synced("d/a", b"synced"));
    fs::write(fixture.at("b"), "not synced").unwrap();
    symlink("b", fixture.at("s")).unwrap();
    fixture.disks.unload().unwrap();
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains("ordeal"), "{mounts}");
    assert_eq!(fixture.names(), ["b", "d", "s"]);
    assert_eq!(fixture.read("d/a"), b"synced");
    assert_eq!(fixture.read("s"), b"not synced");
}

/// Mounts a disk, prints `mounted`, and keeps writing to it until killed.
fn mounts_and_waits(args: &[String]) {
    let sandbox = &ordeal_nemesis::sandbox::enter().unwrap();
    support::require_disks(sandbox);
    let directory = PathBuf::from(&args[0]);
    let paths = BTreeMap::from([(N1, directory.clone())]);
    let _disks = FuseDisks::mount(sandbox, paths, Directories::Journalled).unwrap();
    fs::write(directory.join("inside"), "seen by the sandbox only").unwrap();
    println!("mounted");
    // Write from a child process. A thread of the serving process that is killed during a request
    // would wait forever for the reply.
    let busy = "while :; do echo busy >busy && sync busy; done";
    let mut writer = Command::new("sh");
    writer.args(["-c", busy]).current_dir(&directory);
    let _ = writer.status().unwrap();
}

fn mount_is_invisible_to_the_host() {
    let directory = tempfile::tempdir().unwrap();
    let before = fs::read_to_string("/proc/self/mounts").unwrap();
    let (mut child, mut output) = start(support::case("mounts_and_waits").arg(directory.path()));
    let line = line(&mut output);
    if let Some(why) = line.strip_prefix("lacking: ") {
        child.wait().unwrap();
        return support::lacks("fuse", why);
    }
    assert_eq!(line, "mounted");
    assert_eq!(
        fs::read_dir(directory.path()).unwrap().count(),
        0,
        "the host does not see the mount's contents"
    );
    assert_eq!(fs::read_to_string("/proc/self/mounts").unwrap(), before);
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(fs::read_to_string("/proc/self/mounts").unwrap(), before);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}
