//! Waits until the *orphans* of a killed process are gone, so that its peers are never notified. An
//! orphan is a connection that the kernel is still closing after its process has exited.
//!
//! The kernel keeps sending FIN or RST for a dead process, whereas a machine without power sends
//! nothing. If a namespace cannot be replaced by a new one, the node stays partitioned while the
//! kernel, configured to give up early, discards the orphans.

use std::{
    fs, io,
    net::Ipv4Addr,
    path::Path,
    time::{Duration, Instant},
};

use super::{
    Namespace, NetworkError, address,
    endpoint::failed,
    sockets::{LISTENING, ipv4, table},
};
use crate::node::Node;

/// The timeout for orphans to disappear. They take under a second unless the machine is busy.
const DEADLINE: Duration = Duration::from_secs(5);

/// The polling interval. Each poll makes the kernel walk all connections on the machine.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits until `namespace` holds no connection from `node` to another endpoint.
pub(super) fn await_orphans(namespace: &Namespace, node: Node) -> Result<(), NetworkError> {
    let failed_to = |call| move |source| failed(node.into(), (call, source));
    let own = address(node);
    let waited = namespace.run(move || expire_orphans(own));
    let waited = waited.map_err(failed_to("enter the namespace"))?;
    waited.map_err(failed_to("wait for orphaned connections to close"))
}

/// Makes the kernel give up early on the connections of the address `own`, and waits until it has.
fn expire_orphans(own: Ipv4Addr) -> io::Result<()> {
    const RETRIES: &str = "/proc/sys/net/ipv4/tcp_orphan_retries";
    // With one retry, the kernel gives up after about half a second.
    with_setting(Path::new(RETRIES), "1", || {
        let began = Instant::now();
        while table("tcp")?.lines().any(|line| is_open(line, own)) {
            if began.elapsed() > DEADLINE {
                return Err(io::Error::from(io::ErrorKind::TimedOut));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    })
}

/// Runs `work` with the setting at `path` changed to `value`, and restores it even after an error.
fn with_setting(path: &Path, value: &str, work: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let original = fs::read_to_string(path)?;
    fs::write(path, value)?;
    let result = work();
    fs::write(path, original.trim())?;
    result
}

/// Returns true if `line`, from `/proc/net/tcp` or `tcp6`, is a connection to another endpoint that
/// the kernel may still send to. FIN_WAIT2 does not count: the peer has seen the FIN, and an idle
/// client may leave the socket in that state for a minute.
///
/// ```text
///   sl  local_address rem_address   st …
///    0: 01004D0A:1F40 02004D0A:A1B2 04 …
/// ```
fn is_open(line: &str, own: Ipv4Addr) -> bool {
    const FIN_WAIT_2: &str = "05";
    const TIME_WAIT: &str = "06";
    let mut fields = line.split_whitespace().skip(2);
    let (Some(remote), Some(state)) = (fields.next(), fields.next()) else {
        return false;
    };
    let elsewhere = ipv4(remote).is_some_and(|remote| remote != own && !remote.is_loopback());
    elsewhere && ![FIN_WAIT_2, TIME_WAIT, LISTENING].contains(&state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_is_restored_after_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), "8").unwrap();
        let result = with_setting(file.path(), "1", || {
            assert_eq!(fs::read_to_string(file.path()).unwrap(), "1");
            Err(io::Error::from(io::ErrorKind::NotFound))
        });
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::NotFound);
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "8");
    }

    #[test]
    fn only_live_remote_connections_count_as_open() {
        let own = Ipv4Addr::new(10, 77, 0, 1);
        let word = |address: [u8; 4]| format!("{:08X}", u32::from_ne_bytes(address));
        // An IPv6 socket has IPv4-mapped addresses.
        let mapped = word([0; 4]).repeat(2) + &word([0, 0, 0xFF, 0xFF]);
        for (remote, state, expected) in [
            ([10, 77, 0, 2], "01", true),
            ([10, 77, 0, 254], "04", true),
            ([10, 77, 0, 2], "05", false),
            ([10, 77, 0, 2], "06", false),
            ([10, 77, 0, 1], "01", false),
            ([0, 0, 0, 0], "0A", false),
        ] {
            for prefix in ["", &mapped] {
                let local = word(own.octets());
                let remote = word(remote);
                let line = format!("   0: {prefix}{local}:1F40 {prefix}{remote}:A1B2 {state} 0:0");
                assert_eq!(is_open(&line, own), expected, "{line}");
            }
        }
        assert!(!is_open("  sl  local_address rem_address   st", own));
    }
}
