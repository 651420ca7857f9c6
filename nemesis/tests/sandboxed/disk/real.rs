//! Tests real file systems on loop devices.

use std::{
    fs::{self, File},
    io::Write,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    time::Duration,
};

use ordeal_nemesis::{
    DiskFaultKind, Keep,
    disk::{DiskError, Disks, FileSystem, LoopDisks},
    sandbox::{self, Sandbox},
};

use super::{N1, errno};
use crate::{
    sandbox::{line, start},
    support,
};

/// Mounts `file_system` on `path`, or marks the test as ignored if this machine cannot.
pub(crate) fn mount(sandbox: &Sandbox, path: &Path, file_system: FileSystem) -> Option<LoopDisks> {
    let paths = [(N1, path.to_owned())].into();
    match LoopDisks::mount(sandbox, paths, file_system, 512 << 20) {
        Ok(disks) => Some(disks),
        Err(error @ (DiskError::Unavailable { .. } | DiskError::Fuse { .. })) => {
            support::lacks(file_system.name(), error);
            None
        }
        Err(error) => panic!("{error}"),
    }
}

pub(crate) fn real_file_systems_lose_power_and_fail_fsyncs(sandbox: &Sandbox) {
    for file_system in FileSystem::ALL {
        let directory = tempfile::tempdir().unwrap();
        let (root, path) = (directory.path(), directory.path().join("log"));
        let Some(disks) = mount(sandbox, root, file_system) else {
            continue;
        };
        assert_eq!(fs::read_dir(root).unwrap().count(), 0);
        let file = File::create(&path).unwrap();
        file.write_all_at(b"aaaa", 0).unwrap();
        let slow = disks.install(N1, DiskFaultKind::SlowFsync(Duration::from_millis(1)));
        file.sync_all().unwrap();
        assert_ne!(disks.heal(slow.unwrap()).unwrap(), 0);

        let fault = disks.install(N1, DiskFaultKind::FsyncError).unwrap();
        file.write_all_at(b"bb", 0).unwrap();
        assert_eq!(errno(file.sync_all()), Some(libc::EIO), "{file_system}");
        // Metadata is still written, so the file system stays writable.
        fs::create_dir(root.join("directory")).unwrap();
        // This call reports the earlier failure again.
        let _ = disks.flush();
        assert_ne!(disks.heal(fault).unwrap(), 0);
        fs::remove_dir(root.join("directory")).unwrap();
        file.write_all_at(b"unsynced", 4).unwrap();
        drop(file);
        assert_eq!(disks.lose_power(N1, Keep::Nothing, 0).unwrap().files, 1);
        assert_eq!(fs::read(&path).unwrap(), b"aaaa", "{file_system}");
        assert_eq!(disks.lost_files(N1), [PathBuf::from("log")]);

        let lying = disks.install(N1, DiskFaultKind::LyingFsync);
        assert!(matches!(lying, Err(DiskError::Unsupported { .. })));
        disks.unload().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"aaaa");
    }
}

/// Mounts ext4 on the given directory, prints its device, and keeps it dirty until it is killed.
pub(crate) fn mounts_ext4_and_waits(args: &[String]) {
    let (sandbox, root) = (sandbox::enter().unwrap(), Path::new(&args[0]));
    let Some(_disks) = mount(&sandbox, root, FileSystem::Ext4) else {
        return;
    };
    let mut file = File::create(root.join("log")).unwrap();
    let device = file.metadata().unwrap().dev();
    let (major, minor) = (libc::major(device), libc::minor(device));
    // The sequence number changes when the device is released.
    println!("/sys/dev/block/{major}:{minor}/diskseq");
    for _ in 0..6000 {
        file.write_all(&[1; 9000]).unwrap();
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub(crate) fn killed_sandbox_releases_its_loop_device() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = support::case("mounts_ext4_and_waits");
    let (mut child, mut output) = start(command.arg(directory.path()));
    let line = line(&mut output);
    let attached = fs::read_to_string(&line);
    child.kill().unwrap();
    child.wait().unwrap();
    if let Some(reason) = line.strip_prefix("lacking:") {
        return support::lacks("ext4", reason.trim());
    }
    let attached = attached.unwrap();
    support::eventually("the device is released", || {
        !fs::read_to_string(&line).is_ok_and(|now| now == attached)
    });
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}
