//! States what Linux does on a full disk and in some rare calls. Real ext4 must give the same
//! results as the backends.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    path::Path,
    sync::Arc,
};

use ordeal_nemesis::{
    DiskFaultKind,
    disk::{DiskError, Disks, FileSystem, LoopDisks, SeccompDisks},
    process::SpawnOptions,
    sandbox::Sandbox,
};
use rustix::fs::{Dir, FallocateFlags, SeekFrom, fallocate, seek, statvfs};

use super::{N1, errno, fixture};
use crate::support::{self, case, eventually, single::Single};

const MIB: u64 = 1 << 20;

/// Creates files with and without reservations, calls `fill` to fill the disk, and uses them.
fn assert_full_disk(root: &Path, fill: impl FnOnce()) {
    let create = |name| File::create(root.join(name)).unwrap();
    let [kept, grown, sparse, truncated] = ["kept", "grown", "sparse", "truncated"].map(create);
    let (plain, keep_size) = (FallocateFlags::empty(), FallocateFlags::KEEP_SIZE);
    fallocate(&kept, keep_size, 0, MIB).unwrap();
    fallocate(&grown, plain, 0, MIB).unwrap();
    fallocate(&truncated, plain, 0, MIB).unwrap();
    truncated.set_len(0).unwrap();
    fallocate(create("reopened"), plain, 0, MIB).unwrap();
    let reopened = create("reopened");
    sparse.set_len(MIB).unwrap();
    fill();

    // The bytes must be in memory. If a page fault cuts a write short, ext4 drops the blocks that
    // are reserved beyond the end of the file.
    let mebibyte = vec![1; 1 << 20];
    let write = |file: &File| {
        file.write_all_at(&mebibyte, 0)
            .and_then(|()| file.sync_all())
    };
    let reserve = |file: &File| fallocate(file, plain, 0, MIB).map_err(io::Error::from);
    let (succeeds, no_space) = (None, Some(libc::ENOSPC));
    for (action, result, expected) in [
        ("append within a reservation", write(&kept), succeeds),
        ("reserve a reserved range", reserve(&grown), succeeds),
        ("write within a reservation", write(&grown), succeeds),
        (
            "extend a file with a hole",
            sparse.set_len(2 * MIB),
            succeeds,
        ),
        ("write into a hole", write(&sparse), no_space),
        ("write after O_TRUNC", write(&reopened), no_space),
        ("reserve a hole", reserve(&sparse), no_space),
        (
            "write into a truncated reservation",
            write(&truncated),
            no_space,
        ),
    ] {
        assert_eq!(errno(result), expected, "{action}");
    }
    let space = statvfs(root).unwrap();
    assert_eq!(space.f_bavail, 0);
    assert!(space.f_blocks > 0 && space.f_ffree <= space.f_files);
}

fn assert_rare_calls(root: &Path) {
    let mut listing = Dir::read_from(File::open(root).unwrap()).unwrap();
    assert_eq!(listing.by_ref().count(), 2);
    let mut file = File::create(root.join("new")).unwrap();
    listing.rewind();
    assert_eq!(listing.count(), 3, "rewinddir shows the current entries");

    let mut direct = File::options();
    let direct = direct.write(true).custom_flags(libc::O_DIRECT);
    let unaligned = direct
        .open(root.join("new"))
        .unwrap()
        .write_at(&[1; 100], 3);
    assert_eq!(errno(unaligned), Some(libc::EINVAL));

    let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    for mode in [FallocateFlags::empty(), punch] {
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
        fallocate(&file, mode, 0, 4096).unwrap();
        assert_ne!(file.metadata().unwrap().mtime(), 0, "{mode:?}");
    }

    fs::remove_file(root.join("new")).unwrap();
    file.write_all(b"still open").unwrap();
    assert_eq!(file.metadata().unwrap().nlink(), 0);
}

fn assert_holes(root: &Path) {
    const PAGE: u64 = 4096;
    let file = File::create(root.join("holes")).unwrap();
    file.write_all_at(&[1; 3 * 4096], PAGE).unwrap();
    let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    fallocate(&file, punch, 2 * PAGE, PAGE).unwrap();
    fallocate(&file, FallocateFlags::empty(), 16 * PAGE, PAGE).unwrap();
    file.write_all_at(b"end", MIB).unwrap();
    let none = Err(rustix::io::Errno::NXIO);
    for (at, data, hole) in [
        (0, Ok(PAGE), Ok(0)),
        (PAGE + 1, Ok(PAGE + 1), Ok(2 * PAGE)),
        (2 * PAGE, Ok(3 * PAGE), Ok(2 * PAGE)),
        (4 * PAGE, Ok(MIB), Ok(4 * PAGE)),
        (MIB, Ok(MIB), Ok(MIB + 3)),
        (MIB + 3, none, none),
    ] {
        assert_eq!(seek(&file, SeekFrom::Data(at)), data, "data from {at}");
        assert_eq!(seek(&file, SeekFrom::Hole(at)), hole, "hole from {at}");
    }
    file.set_len(2 * MIB).unwrap();
    assert_eq!(seek(&file, SeekFrom::Data(MIB + PAGE)), none);
}

pub(crate) fn ext4_gives_the_expected_results(sandbox: &Sandbox) {
    let directory = tempfile::tempdir().unwrap();
    let (root, paths) = (directory.path(), [(N1, directory.path().to_owned())]);
    let _disks = match LoopDisks::mount(sandbox, paths.into(), FileSystem::Ext4, 32 * MIB) {
        Err(error @ DiskError::Unavailable { .. }) => return support::lacks("ext4", error),
        mounted => mounted.unwrap(),
    };
    assert_rare_calls(root);
    assert_holes(root);
    assert_full_disk(root, || {
        let filler = File::create(root.join("filler")).unwrap();
        // The blocks of the truncated file become free only with the next commit.
        filler.sync_all().unwrap();
        let mut end = 0;
        for step in [MIB, 4096] {
            while fallocate(&filler, FallocateFlags::empty(), end, step).is_ok() {
                end += step;
            }
        }
    });
}

pub(crate) fn simulated_disk_fills_like_ext4(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    assert_rare_calls(&fixture.path);
    assert_holes(&fixture.path);
    assert_full_disk(&fixture.path, || {
        fixture.disks.install(N1, DiskFaultKind::Full).unwrap();
    });
}

/// Prints `ready` when its disk should be filled, and continues once the file `filled` exists.
pub(crate) fn fills_its_disk(args: &[String]) {
    assert_full_disk(Path::new(&args[0]), || {
        println!("ready");
        eventually("the disk is full", || Path::new("filled").exists());
    });
}

pub(crate) fn seccomp_disk_fills_like_ext4(sandbox: &Sandbox) {
    let data = tempfile::tempdir_in("/dev/shm").unwrap();
    let paths = [(N1, data.path().to_owned())].into();
    let disks = Arc::new(SeccompDisks::new(paths, &[DiskFaultKind::Full].into()).unwrap());
    let filter = Arc::clone(&disks);
    let options = SpawnOptions {
        prepare: Some(Arc::new(move |node, command| filter.filter(node, command))),
        clocks: None,
    };
    let node = Single::with_options(sandbox, case("fills_its_disk").arg(data.path()), &options);
    node.start();
    disks.install(N1, DiskFaultKind::Full).unwrap();
    fs::write(node.directory.path().join("filled"), "").unwrap();
    assert_eq!(node.await_exit().status, "exit status: 0", "{}", node.log());
}
