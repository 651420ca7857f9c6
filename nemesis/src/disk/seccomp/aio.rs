//! Decodes io_submit(2) into the ordinary system calls that its requests stand for.

use super::syscall_target::number;
use crate::sys::Syscall;

/// The most requests of one submission that are examined, which is the kernel's default limit.
const REQUESTS_MAX: u64 = 1 << 16;

/// Returns the calls that `call` amounts to: its requests if it is `io_submit`, or else itself.
pub(super) fn requests(call: &Syscall) -> Vec<Syscall> {
    if call.number != libc::SYS_io_submit {
        return vec![*call];
    }
    let [_, count, list, ..] = call.args;
    let pointers =
        (0..count.min(REQUESTS_MAX)).map_while(|index| number(call, list.wrapping_add(8 * index)));
    pointers
        .filter_map(|pointer| request(call, pointer))
        .collect()
}

/// Decodes the `struct iocb` at `pointer`, on a little-endian machine.
fn request(call: &Syscall, pointer: u64) -> Option<Syscall> {
    let word = |index: u64| number(call, pointer.wrapping_add(8 * index));
    let flags = word(1)? >> 32;
    let opcode = word(2)? & 0xffff;
    let descriptor = word(2)? >> 32;
    // The commands `IOCB_CMD_…` of `linux/aio_abi.h`.
    let number = match opcode {
        0 => libc::SYS_pread64,
        1 if flags == 0 => libc::SYS_pwrite64,
        1 | 8 => libc::SYS_pwritev2,
        2 => libc::SYS_fsync,
        3 => libc::SYS_fdatasync,
        7 => libc::SYS_preadv,
        _ => return None,
    };
    Some(Syscall {
        number,
        args: [descriptor, word(3)?, word(4)?, word(5)?, 0, flags],
        ..*call
    })
}
