//! Makes the kernel drop the packets that arrive for one socket. This needs no privilege.

use std::{
    io,
    os::fd::{AsFd, AsRawFd},
};

/// Makes the TCP `socket` drop its packets if `is_dropping`, and otherwise accept them again. TCP
/// does that before it acknowledges a segment, and also to a listener's SYNs.
///
/// A dropping socket demands a time to live of 255, whereas senders use 64. A socket filter would
/// be more obvious, but recent kernels allow one on a TCP socket only with `CAP_NET_ADMIN`.
pub(crate) fn drop_packets(socket: impl AsFd, is_dropping: bool) -> io::Result<()> {
    let min_ttl: libc::c_int = if is_dropping { 255 } else { 0 };
    let fd = socket.as_fd().as_raw_fd();
    let value = (&raw const min_ttl).cast();
    // SAFETY: `value` points to a live integer of the given length, which the kernel only reads.
    let result = unsafe {
        libc::setsockopt(
            fd,
            libc::IPPROTO_IP,
            libc::IP_MINTTL,
            value,
            length(&min_ttl),
        )
    };
    Ok(nix::errno::Errno::result(result).map(drop)?)
}

/// Returns the number of packets that the kernel has dropped on arrival at `socket`.
pub(crate) fn dropped_packets(socket: impl AsFd) -> u32 {
    const SO_MEMINFO: i32 = 55;
    /// The index of the drop counter, from `linux/sock_diag.h`.
    const SK_MEMINFO_DROPS: usize = 8;
    let mut values = [0_u32; SK_MEMINFO_DROPS + 1];
    let fd = socket.as_fd().as_raw_fd();
    let mut size = length(&values);
    let buffer = values.as_mut_ptr().cast();
    // SAFETY: the kernel writes at most `size` bytes to `values`. On failure, they stay zero.
    unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, SO_MEMINFO, buffer, &raw mut size) };
    values[SK_MEMINFO_DROPS]
}

fn length<T>(value: &T) -> libc::socklen_t {
    size_of_val(value).try_into().expect("options are small")
}
