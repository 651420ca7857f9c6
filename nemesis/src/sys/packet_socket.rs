//! Packet sockets (`AF_PACKET`), which send and receive raw Ethernet frames on one interface.

use std::{
    io,
    os::fd::{AsFd, AsRawFd, OwnedFd},
};

use nix::sys::socket::{AddressFamily, SockFlag, SockType, setsockopt, socket, sockopt};

/// Opens a non-blocking socket for all IPv4 frames on the interface with index `index`.
///
/// The send and receive buffers are `bytes` bytes each, or the system's limit for unprivileged
/// users if that is lower.
pub(crate) fn open_packet_socket(
    index: u32,
    bytes: usize,
) -> Result<OwnedFd, (&'static str, io::Error)> {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let socket = socket(AddressFamily::Packet, SockType::Raw, flags, None)
        .map_err(|errno| ("socket AF_PACKET", errno.into()))?;
    // A sent frame counts against the send buffer until a CPU processes it. On a busy machine, the
    // default buffer would fill up and reject frames. If the privileged `Force` option fails, the
    // capped value set before it applies.
    let _ = setsockopt(&socket, sockopt::RcvBuf, &bytes);
    let _ = setsockopt(&socket, sockopt::RcvBufForce, &bytes);
    let _ = setsockopt(&socket, sockopt::SndBuf, &bytes);
    let _ = setsockopt(&socket, sockopt::SndBufForce, &bytes);
    // SAFETY: sockaddr_ll is a C struct of integers, so all zeros is a valid value.
    let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
    let short = |value| u16::try_from(value).expect("a small constant");
    address.sll_family = short(libc::AF_PACKET);
    address.sll_protocol = short(libc::ETH_P_IP).to_be();
    address.sll_ifindex = i32::try_from(index).expect("interfaces are few");
    let size = libc::socklen_t::try_from(size_of_val(&address)).expect("an address is small");
    // SAFETY: the pointer refers to a live local of the given length.
    let bound = unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), size) };
    if bound < 0 {
        return Err(("bind AF_PACKET", io::Error::last_os_error()));
    }
    Ok(socket)
}

/// Returns the number of frames dropped since the last call because the receive buffer was full.
pub(crate) fn overrun(socket: &impl AsFd) -> io::Result<u64> {
    // SAFETY: tpacket_stats is a C struct of integers, so all zeros is a valid value.
    let mut counts: libc::tpacket_stats = unsafe { std::mem::zeroed() };
    let mut size = libc::socklen_t::try_from(size_of_val(&counts)).expect("two integers are small");
    let socket = socket.as_fd().as_raw_fd();
    let level = libc::SOL_PACKET;
    let option = libc::PACKET_STATISTICS;
    // SAFETY: both pointers refer to live locals, and `size` is the length of `counts`.
    let got = unsafe {
        let value = (&raw mut counts).cast();
        libc::getsockopt(socket, level, option, value, &raw mut size)
    };
    match got {
        0 => Ok(counts.tp_drops.into()),
        _ => Err(io::Error::last_os_error()),
    }
}
