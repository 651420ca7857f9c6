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

/// Syncs `file` through Linux AIO, and waits for the completion.
pub(crate) fn submit_fsync(file: &File) -> io::Result<()> {
    const IOCB_CMD_FSYNC: u64 = 2;
    // A `struct iocb`, whose third word has the opcode and the descriptor.
    let mut request = [0_u64; 8];
    request[2] = IOCB_CMD_FSYNC | u64::from(file.as_raw_fd().cast_unsigned()) << 32;
    let (list, mut context, mut event) = ([request.as_mut_ptr()], 0_u64, [0_i64; 4]);
    // SAFETY: every pointer refers to a live local of the structure's size, and the request has no
    // buffer. The context lasts until the process exits.
    unsafe {
        check(libc::syscall(libc::SYS_io_setup, 1_u64, &raw mut context))?;
        check(libc::syscall(
            libc::SYS_io_submit,
            context,
            1_u64,
            list.as_ptr(),
        ))?;
        check(libc::syscall(
            libc::SYS_io_getevents,
            context,
            1_u64,
            1_u64,
            event.as_mut_ptr(),
            0_u64,
        ))
    }
}

/// Sends `signal` to one `thread` of the process `pid`, if that thread still exists.
pub(crate) fn signal_thread(pid: u32, thread: u32, signal: i32) {
    // SAFETY: the call takes no pointers.
    unsafe { libc::syscall(libc::SYS_tgkill, pid, thread, signal) };
}
