//! System calls that the standard library does not expose.
#![allow(unsafe_code, reason = "no safe wrapper makes these calls")]

use std::{fs::File, io, os::fd::AsRawFd, ptr::null_mut};

use nix::errno::{Errno, ErrnoSentinel};

fn check<T: ErrnoSentinel + PartialEq>(result: T) -> io::Result<()> {
    Ok(Errno::result(result).map(drop)?)
}

/// Copies four bytes with `sendfile`.
pub(crate) fn send(from: &File, to: &File) -> io::Result<()> {
    // SAFETY: both descriptors are open, and the offset pointer is null.
    check(unsafe { libc::sendfile(to.as_raw_fd(), from.as_raw_fd(), null_mut(), 4) })
}

/// Copies four bytes to the offset `at` with `copy_file_range`.
pub(crate) fn copy(from: &File, to: &File, mut at: i64) -> io::Result<()> {
    let (from, to) = (from.as_raw_fd(), to.as_raw_fd());
    // SAFETY: both descriptors are open, and the only non-null pointer refers to a live local.
    check(unsafe { libc::copy_file_range(from, null_mut(), to, &raw mut at, 4, 0) })
}

/// Overwrites the start of `file` with `RWF_DSYNC`.
pub(crate) fn write_and_sync(file: &File, bytes: &[u8]) -> io::Result<()> {
    let piece = libc::iovec {
        iov_base: bytes.as_ptr().cast_mut().cast(),
        iov_len: bytes.len(),
    };
    // SAFETY: the single buffer outlives the call and is only read.
    check(unsafe { libc::pwritev2(file.as_raw_fd(), &raw const piece, 1, 0, libc::RWF_DSYNC) })
}

pub(crate) fn sync_file_system(file: &File) -> io::Result<()> {
    Ok(rustix::fs::syncfs(file)?)
}

/// Overwrites the start of `file` through a memory mapping, and syncs the mapping. The file must be
/// at least as long as `bytes`.
pub(crate) fn map_and_sync(file: &File, bytes: &[u8]) -> io::Result<()> {
    let (protection, length) = (libc::PROT_READ | libc::PROT_WRITE, bytes.len());
    // SAFETY: the mapping is new and the file contains the bytes that are written. Nothing else
    // uses the mapping, and it is unmapped before returning.
    unsafe {
        let fd = file.as_raw_fd();
        let map = libc::mmap(null_mut(), length, protection, libc::MAP_SHARED, fd, 0);
        assert_ne!(map, libc::MAP_FAILED, "{}", io::Error::last_os_error());
        std::slice::from_raw_parts_mut(map.cast::<u8>(), length).copy_from_slice(bytes);
        let synced = check(libc::msync(map, length, libc::MS_SYNC));
        assert_eq!(libc::munmap(map, length), 0);
        synced
    }
}
