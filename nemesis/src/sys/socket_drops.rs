//! Makes the kernel drop the packets that arrive for one socket. This needs no privilege.

use std::{
    io,
    os::fd::{AsFd, AsRawFd},
};

/// Makes the TCP `socket` drop its packets if `is_dropping`, and otherwise accept them again. TCP
/// does that before it acknowledges a segment, and also to a listener's SYNs.
///
/// It demands the highest time to live, where senders use 64. A socket filter would be more
/// obvious, but recent kernels allow one on a TCP socket only with `CAP_NET_ADMIN`.
pub(crate) fn drop_packets(socket: impl AsFd, is_dropping: bool) -> io::Result<()> {
    let least: libc::c_int = if is_dropping { 255 } else { 0 };
    let fd = socket.as_fd().as_raw_fd();
    let value = (&raw const least).cast();
    // SAFETY: `value` points to a live integer of the given length, which the kernel only reads.
    let result =
        unsafe { libc::setsockopt(fd, libc::IPPROTO_IP, libc::IP_MINTTL, value, length(&least)) };
    Ok(nix::errno::Errno::result(result).map(drop)?)
}

/// Returns the number of packets that the kernel has dropped on arrival at `socket`.
pub(crate) fn dropped_packets(socket: impl AsFd) -> u32 {
    /// `SO_MEMINFO` and `SK_MEMINFO_DROPS` in `linux/sock_diag.h`.
    const MEMORY_INFO: (i32, usize) = (55, 8);
    let mut values = [0_u32; MEMORY_INFO.1 + 1];
    let fd = socket.as_fd().as_raw_fd();
    let mut size = length(&values);
    let buffer = values.as_mut_ptr().cast();
    // SAFETY: the kernel writes at most `size` bytes to `values`. On failure, they stay zero.
    unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, MEMORY_INFO.0, buffer, &raw mut size) };
    values[MEMORY_INFO.1]
}

fn length<T>(value: &T) -> libc::socklen_t {
    size_of_val(value).try_into().expect("options are small")
}
