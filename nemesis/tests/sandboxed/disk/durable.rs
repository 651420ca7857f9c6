//! Tests which system calls make data durable on a simulated disk.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::{
        fd::AsRawFd,
        unix::fs::{FileExt, OpenOptionsExt},
    },
    process::Command,
};

use ordeal_nemesis::{Keep, disk::Disks, sandbox::Sandbox};

use super::{N1, fixture};

type Write = fn(&File) -> io::Result<()>;

fn write(file: &File) -> io::Result<()> {
    file.write_all_at(b"new", 0)
}

fn check(result: i64) -> io::Result<()> {
    match result {
        ..0 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

fn write_with_a_flag(file: &File) -> io::Result<()> {
    let piece = libc::iovec {
        iov_base: b"new".as_ptr().cast_mut().cast(),
        iov_len: 3,
    };
    let fd = file.as_raw_fd();
    // SAFETY: the single buffer is static and is only read.
    check(unsafe { libc::pwritev2(fd, &raw const piece, 1, 0, libc::RWF_DSYNC) } as i64)
}

fn write_in_memory(file: &File) -> io::Result<()> {
    let (protection, length) = (libc::PROT_READ | libc::PROT_WRITE, 4096);
    // SAFETY: the mapping is new and the file has the three bytes that are written. Nothing else
    // uses the mapping, and it is unmapped before returning.
    unsafe {
        let (null, fd) = (std::ptr::null_mut(), file.as_raw_fd());
        let map = libc::mmap(null, length, protection, libc::MAP_SHARED, fd, 0);
        assert_ne!(map, libc::MAP_FAILED, "{}", io::Error::last_os_error());
        std::slice::from_raw_parts_mut(map.cast::<u8>(), 3).copy_from_slice(b"new");
        let synced = check(libc::msync(map, length, libc::MS_SYNC).into());
        assert_eq!(libc::munmap(map, length), 0);
        synced
    }
}

fn sync_the_file_system(file: &File) -> io::Result<()> {
    // SAFETY: the descriptor is open.
    check(unsafe { libc::syncfs(file.as_raw_fd()) }.into())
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
        ("RWF_DSYNC", 0, true, write_with_a_flag),
        ("msync", 0, true, write_in_memory),
        ("nothing", 0, false, write),
        ("syncfs", 0, false, |file| {
            write(file).and_then(|()| sync_the_file_system(file))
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
    let _ = fixture.disks.lose_power(N1, Keep::Nothing, 0).unwrap();
    for (call, _, is_durable, _) in calls {
        let left = fs::read_to_string(fixture.at(call)).unwrap();
        let bytes = if is_durable { "new" } else { "old" };
        assert_eq!(left, bytes, "{call}");
    }
}

pub(crate) fn node_sync_calls_make_data_durable(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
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
        let _ = fixture.disks.lose_power(N1, Keep::Nothing, 0).unwrap();
        assert_eq!(
            fixture.disks.lost_files(N1).is_empty(),
            is_durable,
            "{script}"
        );
        assert_eq!(
            fs::remove_file(fixture.at("new")).is_ok(),
            is_durable,
            "{script}"
        );
        fixture.disks.flush().unwrap();
    }
    assert!(fixture.disks.honors_sync());
}
