//! Estimates the disk space that a system call needs.
//!
//! Arguments are identified by their index, from 0:
//!
//! ```text
//! pwrite64(fd, buffer, count, offset)
//! pwritev(fd, vectors, vector_count, offset)
//! fallocate(fd, mode, offset, length)
//! sendfile(out_fd, in_fd, &in_offset, count)
//! copy_file_range(in_fd, &in_offset, out_fd, &out_offset, count), and likewise splice
//! ```

use std::{fs, os::unix::fs::MetadataExt};

use super::{
    operation::{SyscallTarget, word},
    space::Reservations,
    syscall_target::{self, descriptor, position},
};
use crate::sys::Syscall;

/// The most buffers that the kernel accepts in a vectored write.
const VECTORS_MAX: u64 = 1024;

/// Returns the disk space in bytes that `call` needs. Creating a directory entry counts as one
/// byte, so that it fails on a full disk. A splice also counts as one byte, because its length
/// depends on its pipe.
pub(super) fn growth(call: &Syscall, target: SyscallTarget, reservations: &Reservations) -> u64 {
    let SyscallTarget::Descriptor(fd_arg) = target else {
        // A call with a path creates an entry, except for `truncate`, which at most leaves a hole.
        return u64::from(call.number != libc::SYS_truncate);
    };
    let (at, count) = match call.number {
        // Extending a file leaves a hole.
        libc::SYS_ftruncate => return 0,
        libc::SYS_fallocate if call.int(1) & libc::FALLOC_FL_PUNCH_HOLE != 0 => return 0,
        libc::SYS_fallocate => (Some(call.args[2]), call.args[3]),
        // An append starts at the end of the file.
        _ => (
            start_offset(call, fd_arg).or_else(|| file_length(call, fd_arg)),
            bytes_written(call),
        ),
    };
    let at = at.unwrap_or_default();
    reservations.missing(&descriptor(call, fd_arg), &(at..at.saturating_add(count)))
}

fn file_length(call: &Syscall, fd_arg: usize) -> Option<u64> {
    let file = fs::metadata(descriptor(call, fd_arg));
    file.ok().map(|file| file.size())
}

/// Returns the file offset at which a write starts, or `None` for an append.
fn start_offset(call: &Syscall, fd_arg: usize) -> Option<u64> {
    if syscall_target::write_flags(call) & word(libc::RWF_APPEND) != 0 {
        return None;
    }
    match call.number {
        libc::SYS_pwrite64 | libc::SYS_pwritev => Some(call.args[3]),
        // An offset of -1 means the descriptor's current position.
        libc::SYS_pwritev2 => Some(call.args[3])
            .filter(|at| *at != u64::MAX)
            .or_else(|| position(call, fd_arg)),
        libc::SYS_copy_file_range | libc::SYS_splice => offset_argument(call, 3, fd_arg),
        _ => position(call, fd_arg),
    }
}

/// Returns the number of bytes that `call` writes.
fn bytes_written(call: &Syscall) -> u64 {
    match call.number {
        libc::SYS_write | libc::SYS_pwrite64 => call.args[2],
        libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => vectored_length(call),
        // A copy is limited by the remaining size of its source.
        libc::SYS_sendfile => call.args[3].min(remaining(call, 1, 2)),
        libc::SYS_copy_file_range => call.args[4].min(remaining(call, 0, 1)),
        _ => 1,
    }
}

/// Returns the total length of the buffers of a vectored write.
fn vectored_length(call: &Syscall) -> u64 {
    let [_, vectors, count, ..] = call.args;
    // A `struct iovec` is an address followed by a length.
    (0..count.min(VECTORS_MAX))
        .map_while(|index| syscall_target::read_u64(call, vectors.wrapping_add(16 * index + 8)))
        .fold(0, u64::saturating_add)
}

/// Returns the number of bytes after the copy offset in the source file.
fn remaining(call: &Syscall, fd_arg: usize, offset_arg: usize) -> u64 {
    let from = offset_argument(call, offset_arg, fd_arg).unwrap_or(0);
    file_length(call, fd_arg).unwrap_or(0).saturating_sub(from)
}

/// Returns the file offset that argument `offset_arg` points to or, if it is null, the position of
/// the descriptor in argument `fd_arg`.
fn offset_argument(call: &Syscall, offset_arg: usize, fd_arg: usize) -> Option<u64> {
    match call.args[offset_arg] {
        0 => position(call, fd_arg),
        address => syscall_target::read_u64(call, address),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::seccomp::aio::requests;

    fn address(words: &[u64]) -> u64 {
        std::hint::black_box(words).as_ptr().expose_provenance() as u64
    }

    #[test]
    fn vectored_and_asynchronous_writes_count_in_full() {
        let vectors = [0, 1000, 0, 24];
        let sync = word(libc::RWF_DSYNC);
        let control_block = [0, sync << 32, 1, 0, 1024, 0];
        let list = [address(&control_block)];
        for (number, args, flags) in [
            (libc::SYS_pwritev, [0, address(&vectors), 2, 0, 0, 0], 0),
            (libc::SYS_io_submit, [0, 1, address(&list), 0, 0, 0], sync),
            (libc::SYS_pwrite64, [0, 0, 1024, 0, 0, u64::MAX], 0),
        ] {
            let call = Syscall {
                id: 0,
                thread: std::process::id(),
                number,
                args,
                instruction_pointer: 0,
            };
            let request = requests(&call)[0];
            assert_eq!(bytes_written(&request), 1024, "call {number}");
            assert_eq!(syscall_target::write_flags(&request), flags);
        }
    }
}
