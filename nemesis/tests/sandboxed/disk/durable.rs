//! Tests which system calls make data durable on a simulated disk.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    process::Command,
};

use ordeal_nemesis::{disk::Disks, sandbox::Sandbox};

use super::{N1, fixture};
use crate::support::sys;

type Write = fn(&File) -> io::Result<()>;

fn write(file: &File) -> io::Result<()> {
    file.write_all_at(b"new", 0)
}

/// The kernel forwards only fsync(2) and its variants to a FUSE file system. It forwards sync(2)
/// and syncfs(2) only for virtiofs and block-backed mounts, so those work only in nodes.
pub(crate) fn only_fsync_variants_make_data_durable(sandbox: &Sandbox) {
    let calls: [(&str, i32, bool, Write); 8] = [
        ("fsync", 0, true, |file| {
            write(file).and_then(|()| file.sync_all())
        }),
        ("fdatasync", 0, true, |file| {
            write(file).and_then(|()| file.sync_data())
        }),
        ("O_DSYNC", libc::O_DSYNC, true, write),
        ("O_SYNC", libc::O_SYNC, true, write),
        ("RWF_DSYNC", 0, true, |file| {
            sys::write_and_sync(file, b"new")
        }),
        ("msync", 0, true, |file| sys::map_and_sync(file, b"new")),
        ("nothing", 0, false, write),
        ("syncfs", 0, false, |file| {
            write(file).and_then(|()| sys::sync_file_system(file))
        }),
    ];
    let fixture = fixture(sandbox);
    let mut open = Vec::new();
    for (call, flags, _, write) in calls {
        drop(fixture.synced(call, b"old"));
        let mut options = OpenOptions::new();
        let options = options.read(true).write(true).custom_flags(flags);
        let file = options.open(fixture.at(call)).unwrap();
        write(&file).unwrap_or_else(|error| panic!("{call}: {error}"));
        // Keep the file open until the power loss, although closing it would not make it durable.
        open.push(file);
    }
    fixture.lose_power();
    for (call, _, is_durable, _) in calls {
        let left = fs::read_to_string(fixture.at(call)).unwrap();
        let bytes = if is_durable { "new" } else { "old" };
        assert_eq!(left, bytes, "{call}");
    }
}

pub(crate) fn node_sync_calls_make_data_durable(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    assert!(fixture.disks.honors_sync(), "a spare has made no calls");
    for (script, is_durable) in [
        ("sync", true),
        ("sync -f .", true),
        ("sync -f /proc", false),
    ] {
        let mut node = Command::new("sh");
        node.args(["-c", &format!("echo data > new && {script}")]);
        node.current_dir(&fixture.path);
        fixture.disks.intercept_syncs(N1, &mut node, None).unwrap();
        assert!(node.status().unwrap().success(), "{script}");
        fixture.lose_power();
        let is_listed = !fixture.disks.lost_files(N1).is_empty();
        let is_kept = fs::remove_file(fixture.at("new")).is_ok();
        assert_eq!((is_kept, is_listed), (is_durable, !is_durable), "{script}");
        fixture.disks.flush().unwrap();
    }
    assert!(fixture.disks.honors_sync());
}
