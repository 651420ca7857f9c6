//! Decodes io_submit(2) into the ordinary system calls that its requests stand for.

use super::syscall_target::read_u64;
use crate::sys::Syscall;

/// The most requests of one submission that are examined, which is the kernel's default limit.
const REQUESTS_MAX: u64 = 1 << 16;

// The commands of `linux/aio_abi.h`.
const IOCB_CMD_PREAD: u64 = 0;
const IOCB_CMD_PWRITE: u64 = 1;
const IOCB_CMD_FSYNC: u64 = 2;
const IOCB_CMD_FDSYNC: u64 = 3;
const IOCB_CMD_PREADV: u64 = 7;
const IOCB_CMD_PWRITEV: u64 = 8;

/// Returns the calls that `call` amounts to: its requests if it is `io_submit`, or else itself.
///
/// An asynchronous write has flags, so in the result, `pwrite64` has flags in its last argument, as
/// `pwritev2` does. A real `pwrite64` leaves that argument undefined, so it is cleared.
pub(super) fn requests(call: &Syscall) -> Vec<Syscall> {
    if call.number != libc::SYS_io_submit {
        let mut plain = *call;
        if plain.number == libc::SYS_pwrite64 {
            plain.args[5] = 0;
        }
        return vec![plain];
    }
    let [_, count, list, ..] = call.args;
    let pointers = (0..count.min(REQUESTS_MAX))
        .map_while(|index| read_u64(call, list.wrapping_add(8 * index)));
    pointers
        .filter_map(|pointer| request(call, pointer))
        .collect()
}

/// Decodes the `struct iocb` at `pointer`, on a little-endian machine.
fn request(call: &Syscall, pointer: u64) -> Option<Syscall> {
    // As 64-bit words, the struct is: 0 user data; 1 key and flags; 2 opcode, priority and
    // descriptor; 3 buffer; 4 length; 5 offset.
    let word = |index: u64| read_u64(call, pointer.wrapping_add(8 * index));
    let flags = word(1)? >> 32;
    let opcode = word(2)? & 0xffff;
    let descriptor = word(2)? >> 32;
    let number = match opcode {
        IOCB_CMD_PREAD => libc::SYS_pread64,
        IOCB_CMD_PWRITE => libc::SYS_pwrite64,
        IOCB_CMD_PWRITEV => libc::SYS_pwritev2,
        IOCB_CMD_FSYNC => libc::SYS_fsync,
        IOCB_CMD_FDSYNC => libc::SYS_fdatasync,
        IOCB_CMD_PREADV => libc::SYS_preadv,
        _ => return None,
    };
    let buffer = word(3)?;
    let length = word(4)?;
    let offset = word(5)?;
    Some(Syscall {
        number,
        args: [descriptor, buffer, length, offset, 0, flags],
        ..*call
    })
}
