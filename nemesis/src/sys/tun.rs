//! Configures TUN devices, interface addresses and offloads with ioctls, without external commands.

use std::{
    fs::{File, OpenOptions},
    io,
    net::{Ipv4Addr, UdpSocket},
    os::{fd::AsRawFd, fd::OwnedFd, unix::fs::OpenOptionsExt},
};

/// The name of a failed call, and its error.
type FailedCall = (&'static str, io::Error);

/// Opens the TUN clone device, in the calling thread's network namespace.
pub(crate) fn open_tun() -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(libc::O_NONBLOCK)
        .open("/dev/net/tun")
}

/// Turns `tun` into the interface `name` in the calling thread's namespace, configures it and
/// brings it up.
pub(crate) fn configure_interface(
    tun: File,
    name: &str,
    address: Ipv4Addr,
    mtu: u16,
) -> Result<OwnedFd, FailedCall> {
    request(&tun, name, InterfaceIoctl::Tun)?;
    assign(name, address, mtu)?;
    Ok(tun.into())
}

/// Assigns `address`/24 and `mtu` to interface `name` in the calling thread's namespace, and brings
/// it up.
pub(crate) fn assign(name: &str, address: Ipv4Addr, mtu: u16) -> Result<(), FailedCall> {
    let socket = socket()?;
    let netmask = Ipv4Addr::new(255, 255, 255, 0);
    request(&socket, name, InterfaceIoctl::Address(address))?;
    request(&socket, name, InterfaceIoctl::Netmask(netmask))?;
    request(&socket, name, InterfaceIoctl::Mtu(mtu))?;
    request(&socket, name, InterfaceIoctl::Up(libc::IFF_MULTICAST))
}

/// Brings up the loopback interface of the calling thread's namespace.
pub(crate) fn raise_loopback() -> Result<(), FailedCall> {
    request(&socket()?, "lo", InterfaceIoctl::Up(0))
}

/// Sets the MTU of an interface of the calling thread's namespace.
pub(crate) fn set_mtu(name: &str, mtu: u16) -> Result<(), FailedCall> {
    request(&socket()?, name, InterfaceIoctl::Mtu(mtu))
}

/// Disables all offloads on interface `name` in the calling thread's namespace, so that each packet
/// is at most one MTU long and has complete checksums.
pub(crate) fn switch_offloads_off(name: &str) -> Result<(), FailedCall> {
    // Commands from linux/ethtool.h. Scatter-gather is disabled after the features that depend on
    // it.
    const TX_CHECKSUMS: u32 = 0x17;
    const SCATTER_GATHER: u32 = 0x19;
    const TCP_SEGMENTATION: u32 = 0x1f;
    const SEGMENTATION: u32 = 0x24;
    const COALESCING: u32 = 0x2c;
    let socket = socket()?;
    for command in [
        TCP_SEGMENTATION,
        SEGMENTATION,
        COALESCING,
        TX_CHECKSUMS,
        SCATTER_GATHER,
    ] {
        let mut value = EthtoolValue { command, value: 0 };
        request(&socket, name, InterfaceIoctl::Ethtool(&raw mut value))?;
    }
    Ok(())
}

/// `struct ethtool_value`.
#[repr(C)]
struct EthtoolValue {
    command: u32,
    value: u32,
}

/// Opens a socket in the current namespace, which interface ioctls require.
fn socket() -> Result<UdpSocket, FailedCall> {
    UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).map_err(|error| ("socket", error))
}

#[derive(Clone, Copy)]
enum InterfaceIoctl {
    Tun,
    /// Brings the interface up, with these further flags.
    Up(i32),
    Netmask(Ipv4Addr),
    Mtu(u16),
    Address(Ipv4Addr),
    /// The pointer must remain valid for the duration of the ioctl.
    Ethtool(*mut EthtoolValue),
}

fn request(device: &impl AsRawFd, name: &str, ioctl: InterfaceIoctl) -> Result<(), FailedCall> {
    let name = name.as_bytes();
    assert!(name.len() < libc::IFNAMSIZ, "interface name too long");

    // SAFETY: ifreq is a C struct of integers and a union of plain data, so all zeros is a valid
    // value.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (slot, byte) in request.ifr_name.iter_mut().zip(name) {
        *slot = libc::c_char::from_ne_bytes([*byte]);
    }

    let short = |flags| libc::c_short::try_from(flags).expect("interface flags are 16 bits");
    let argument = &mut request.ifr_ifru;
    match ioctl {
        InterfaceIoctl::Tun => argument.ifru_flags = short(libc::IFF_TUN | libc::IFF_NO_PI),
        InterfaceIoctl::Up(flags) => {
            argument.ifru_flags = short(libc::IFF_UP | libc::IFF_RUNNING | flags);
        }
        InterfaceIoctl::Mtu(mtu) => argument.ifru_mtu = mtu.into(),
        InterfaceIoctl::Address(ip) | InterfaceIoctl::Netmask(ip) => {
            argument.ifru_addr = sockaddr(ip);
        }
        InterfaceIoctl::Ethtool(value) => argument.ifru_data = value.cast(),
    }

    let (code, call) = match ioctl {
        InterfaceIoctl::Tun => (libc::TUNSETIFF, "TUNSETIFF"),
        InterfaceIoctl::Up(_) => (libc::SIOCSIFFLAGS, "SIOCSIFFLAGS"),
        InterfaceIoctl::Mtu(_) => (libc::SIOCSIFMTU, "SIOCSIFMTU"),
        InterfaceIoctl::Address(_) => (libc::SIOCSIFADDR, "SIOCSIFADDR"),
        InterfaceIoctl::Netmask(_) => (libc::SIOCSIFNETMASK, "SIOCSIFNETMASK"),
        InterfaceIoctl::Ethtool(_) => (libc::SIOCETHTOOL, "SIOCETHTOOL"),
    };

    // SAFETY: the descriptor is open for the whole call. Each request used here takes a pointer to
    // an ifreq, which is a writable local. For SIOCETHTOOL, it points in turn to an ethtool_value
    // in the caller's frame, as that request requires.
    let result = unsafe { libc::ioctl(device.as_raw_fd(), code, &raw mut request) };
    let result = nix::errno::Errno::result(result);
    result.map(drop).map_err(|errno| (call, errno.into()))
}

/// Returns a `sockaddr_in` for `address` and port 0, as a generic `sockaddr`.
fn sockaddr(address: Ipv4Addr) -> libc::sockaddr {
    // SAFETY: sockaddr is a C struct of integers, so all zeros is a valid value.
    let mut generic: libc::sockaddr = unsafe { std::mem::zeroed() };
    generic.sa_family =
        libc::sa_family_t::try_from(libc::AF_INET).expect("AF_INET is a small number");
    for (slot, byte) in generic.sa_data[2..6].iter_mut().zip(address.octets()) {
        *slot = libc::c_char::from_ne_bytes([byte]);
    }
    generic
}
