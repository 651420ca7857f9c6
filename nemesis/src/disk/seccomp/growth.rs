//! Estimates the number of bytes by which a system call would extend its file.

use std::{fs, os::unix::fs::MetadataExt};

use super::{
    operation::SyscallTarget,
    syscall_target::{self, descriptor, position},
};
use crate::sys::Syscall;

/// Returns the growth in bytes. Creating a directory entry counts as one byte, so that it fails on
/// a full disk. A vectored write also counts as one byte, because its length is in the caller's
/// memory.
pub(super) fn growth(call: &Syscall, target: SyscallTarget) -> u64 {
    let arg = match target {
        SyscallTarget::Descriptor(arg) => arg,
        SyscallTarget::Name(at, name) => {
            let length = syscall_target::resolve_path(call, at, name)
                .and_then(|path| fs::metadata(path).ok());
            // If the file does not exist, let the kernel fail the call.
            return length.map_or(0, |file| call.args[1].saturating_sub(file.size()));
        }
        _ => return 1,
    };
    let Some(length) = length(call, arg) else {
        return u64::MAX;
    };
    if call.number == libc::SYS_fallocate {
        let end = call.args[2].saturating_add(call.args[3]);
        return end.saturating_sub(length).max(1);
    }
    if call.number == libc::SYS_ftruncate {
        return call.args[1].saturating_sub(length);
    }
    // An append starts at the end of the file.
    let at = start_offset(call, arg).unwrap_or(length);
    at.saturating_add(count(call)).saturating_sub(length)
}

fn length(call: &Syscall, arg: usize) -> Option<u64> {
    let file = fs::metadata(descriptor(call, arg));
    file.ok().map(|file| file.size())
}

/// Returns the file offset at which a write starts, or `None` for an append.
fn start_offset(call: &Syscall, arg: usize) -> Option<u64> {
    match call.number {
        libc::SYS_pwrite64 | libc::SYS_pwritev => Some(call.args[3]),
        // An offset of -1 means the descriptor's current position.
        libc::SYS_pwritev2 => Some(call.args[3])
            .filter(|at| *at != u64::MAX)
            .or_else(|| position(call, arg)),
        libc::SYS_copy_file_range | libc::SYS_splice => offset_argument(call, 3, arg),
        _ => position(call, arg),
    }
}

/// Returns the number of bytes that `call` writes.
fn count(call: &Syscall) -> u64 {
    match call.number {
        libc::SYS_write | libc::SYS_pwrite64 => call.args[2],
        // A copy is limited by the remaining size of its source.
        libc::SYS_sendfile => call.args[3].min(remaining(call, 1, 2)),
        libc::SYS_copy_file_range => call.args[4].min(remaining(call, 0, 1)),
        _ => 1,
    }
}

/// Returns the number of bytes after the copy offset in the source file.
fn remaining(call: &Syscall, arg: usize, at: usize) -> u64 {
    let from = offset_argument(call, at, arg).unwrap_or(0);
    length(call, arg).unwrap_or(0).saturating_sub(from)
}

/// Returns the file offset that argument `at` points to or, if it is null, the position of the
/// descriptor in argument `arg`.
fn offset_argument(call: &Syscall, at: usize, arg: usize) -> Option<u64> {
    match call.args[at] {
        0 => position(call, arg),
        address => syscall_target::number(call, address),
    }
}
