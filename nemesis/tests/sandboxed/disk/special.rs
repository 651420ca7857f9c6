//! Tests the less common file system features that databases use.

use std::{
    fs::{self, File},
    io::{Read, Write},
    os::{
        fd::AsRawFd,
        unix::{
            fs::OpenOptionsExt,
            net::{UnixListener, UnixStream},
        },
    },
};

use nix::{
    fcntl::{AT_FDCWD, AtFlags},
    sys::stat::Mode,
    unistd,
};
use ordeal_nemesis::{DiskFaultKind, disk::Disks, sandbox::Sandbox};
use rustix::fs::{XattrFlags, getxattr, listxattr, removexattr, setxattr};

use super::{N1, errno, fixture, with_fault};

pub(crate) fn supports_sockets_fifos_attributes_and_unnamed_files(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let listener = UnixListener::bind(fixture.at("socket")).unwrap();
    let _client = UnixStream::connect(fixture.at("socket")).unwrap();
    listener.accept().unwrap();

    unistd::mkfifo(&fixture.at("fifo"), Mode::S_IRWXU).unwrap();
    let mut options = File::options();
    let options = options.read(true).write(true);
    let (mut fifo, mut bytes) = (options.open(fixture.at("fifo")).unwrap(), [0; 16]);
    fifo.write_all(b"ping").unwrap();
    assert_eq!(fifo.read(&mut bytes).unwrap(), 4);

    let options = options.custom_flags(libc::O_TMPFILE);
    let mut unnamed = options.open(&fixture.path).unwrap();
    unnamed.write_all(b"data").unwrap();
    assert_eq!(fixture.names(), ["fifo", "socket"]);
    let from = format!("/proc/self/fd/{}", unnamed.as_raw_fd());
    let (path, follow) = (fixture.at("named"), AtFlags::AT_SYMLINK_FOLLOW);
    unistd::linkat(AT_FDCWD, &*from, AT_FDCWD, &path, follow).unwrap();
    setxattr(&path, "user.term", b"7", XattrFlags::CREATE).unwrap();
    let again = setxattr(&path, "user.term", b"8", XattrFlags::CREATE);
    assert_eq!(again, Err(rustix::io::Errno::EXIST));
    unnamed.sync_all().unwrap();

    fixture.lose_power();
    assert_eq!(fixture.names(), ["fifo", "named", "socket"]);
    assert_eq!(fs::read(&path).unwrap(), b"data");
    assert_eq!(
        (getxattr(&path, "user.term", &mut bytes), bytes[0]),
        (Ok(1), b'7')
    );
    assert_eq!(listxattr(&path, &mut bytes), Ok("user.term\0".len()));
    removexattr(&path, "user.term").unwrap();
    assert_eq!(listxattr(&path, &mut bytes), Ok(0));
}

pub(crate) fn failed_fsync_is_reported_to_every_descriptor(sandbox: &Sandbox) {
    let fixture = fixture(sandbox);
    let mut writer = fixture.synced("log", b"synced");
    let other = File::open(fixture.at("log")).unwrap();
    let hits = with_fault(&fixture, DiskFaultKind::FsyncError, || {
        writer.write_all(b" lost").unwrap();
        assert_eq!(errno(other.sync_data()), Some(libc::EIO));
    });
    assert_eq!(hits, 1);
    assert_eq!(errno(writer.sync_data()), Some(libc::EIO));
    let later = File::open(fixture.at("log")).unwrap();
    for file in [&writer, &other, &later] {
        file.sync_all().unwrap();
    }
    assert_eq!(fixture.read("log"), b"synced lost");
    fixture.lose_power();
    assert_eq!(fixture.read("log"), b"synced\0\0\0\0\0");
    assert_eq!(
        fixture.disks.lost_files(N1),
        ["log"].map(std::path::PathBuf::from)
    );
}

pub(crate) fn capacity_is_configurable(sandbox: &Sandbox) {
    let mut fixture = fixture(sandbox);
    fixture.disks = fixture.disks.with_capacity(1 << 20);
    let stats = rustix::fs::statvfs(&fixture.path).unwrap();
    assert_eq!(stats.f_blocks * stats.f_frsize, 1 << 20);
    let mut file = fixture.synced("log", &vec![1; 1 << 20]);
    assert_eq!(errno(file.write_all(b"more")), Some(libc::ENOSPC));
}
