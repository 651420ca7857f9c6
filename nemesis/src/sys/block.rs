//! System calls for disks that use a real file system: attaching loop devices, shutting a file
//! system down as in a power loss, and isolating a thread's descriptors and mounts. See loop(4) and
//! ioctl_xfs_goingdown(2).

use std::{
    fs::{File, OpenOptions},
    io,
    os::fd::{AsRawFd, FromRawFd, OwnedFd},
    path::PathBuf,
    sync::mpsc,
    thread,
};

use nix::{
    errno::Errno,
    sched::{CloneFlags, unshare},
};

/// `struct loop_config`, with the fields that stay zero merged into padding.
#[repr(C, align(8))]
struct LoopConfig {
    descriptor: i32,
    block_size: u32,
    before_flags: [u32; 13],
    flags: u32,
    after_flags: [u32; 60],
}

const _: () = assert!(size_of::<LoopConfig>() == 304);

/// Detaches the backing file when the last user closes the device.
const LO_FLAGS_AUTOCLEAR: u32 = 4;
const GOING_FLAGS_NOLOGFLUSH: u32 = 2;

mod ioctl {
    nix::ioctl_none_bad!(free_loop_device, 0x4c82);
    nix::ioctl_write_ptr_bad!(configure_loop_device, 0x4c0a, super::LoopConfig);
    nix::ioctl_read!(going_down, b'X', 125, u32);
}

/// Attaches `backing` to a free loop device, and returns the device and its path. The kernel
/// detaches it once it is neither open nor mounted.
pub(crate) fn attach_loop_device(backing: &File) -> io::Result<(File, PathBuf)> {
    let control = File::open("/dev/loop-control")?;
    let config = LoopConfig {
        descriptor: backing.as_raw_fd(),
        block_size: 0,
        before_flags: [0; 13],
        flags: LO_FLAGS_AUTOCLEAR,
        after_flags: [0; 60],
    };
    // Finding a free device does not reserve it, so this may take several attempts.
    for _ in 0..100 {
        // SAFETY: the ioctl takes no argument.
        let number = unsafe { ioctl::free_loop_device(control.as_raw_fd()) }?;
        let path = PathBuf::from(format!("/dev/loop{number}"));
        let device = OpenOptions::new().read(true).write(true).open(&path)?;
        // SAFETY: the ioctl reads a loop_config, and `config` is a live local with its layout.
        match unsafe { ioctl::configure_loop_device(device.as_raw_fd(), &raw const config) } {
            // Another process took the device first.
            Err(Errno::EBUSY) => {}
            configured => return Ok(configured.map(|_| (device, path))?),
        }
    }
    Err(Errno::EBUSY.into())
}

/// Stops the ext4 or XFS file system that contains `file`, without writing its journal or its dirty
/// data.
pub(crate) fn shut_down_file_system(file: &File) -> io::Result<()> {
    let mut flags = GOING_FLAGS_NOLOGFLUSH;
    // SAFETY: the ioctl takes a pointer to a u32, and `flags` is a live local.
    unsafe { ioctl::going_down(file.as_raw_fd(), &raw mut flags) }?;
    Ok(())
}

/// Moves `descriptors` to a new thread with its own descriptor table and mount namespace, and runs
/// `work` there. `work` must use no other descriptor of this process except the standard streams.
pub(crate) fn spawn_isolated(
    name: String,
    descriptors: [OwnedFd; 2],
    work: impl FnOnce([OwnedFd; 2]) + Send + 'static,
) -> io::Result<()> {
    let numbers = descriptors.each_ref().map(AsRawFd::as_raw_fd);
    let (sender, isolated) = mpsc::channel();
    thread::Builder::new().name(name).spawn(move || {
        let result = isolate(numbers);
        let is_isolated = result.is_ok();
        if sender.send(result).is_ok() && is_isolated {
            // SAFETY: these are this thread's own copies, which have no other owner. The caller
            // keeps the originals open until it has received the result.
            work(numbers.map(|number| unsafe { OwnedFd::from_raw_fd(number) }));
        }
    })?;
    let result = isolated.recv().map_err(io::Error::other)?;
    drop(descriptors);
    result
}

/// Gives this thread its own mount namespace, and its own descriptor table with only `keep` and the
/// standard streams.
fn isolate(keep: [i32; 2]) -> io::Result<()> {
    unshare(CloneFlags::CLONE_FILES | CloneFlags::CLONE_NEWNS)?;
    let low = keep[0].min(keep[1]);
    let high = keep[0].max(keep[1]);
    // Close the descriptors below, between and above the two to keep. 0 to 2 are the standard
    // streams.
    for (first, last) in [(3, low - 1), (low + 1, high - 1), (high + 1, i32::MAX)] {
        if first <= last {
            // SAFETY: the table was just unshared, so this closes only copies that nothing owns.
            Errno::result(unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) })?;
        }
    }
    Ok(())
}
