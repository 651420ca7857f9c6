//! Namespace setup that both network backends perform before they create an endpoint's `eth0`.

use std::{fs, io, time::Duration};

use super::{NetworkError, TcpBackoff};
use crate::{node::Endpoint, sys};

/// The transmit queue length of an interface. It holds the TCP windows of a whole cluster, so that
/// only injected faults lose packets.
pub(super) const QUEUE_PACKETS: u32 = 10_000;

/// TCP retry counts to use while the backoff is capped at one second. With the default counts, a
/// connection would fail within seconds of a partition. These values approximate the default
/// timeouts for established, connecting, half-open and orphaned connections, in that order.
const RETRY_COUNTS: [(&str, &str); 4] = [
    // The kernel's maximum, which gives 254 s. The default of 15 gives 924 s without a cap. For
    // longer outages, `backoff_through` raises the cap.
    ("tcp_retries2", "255"),
    ("tcp_syn_retries", "127"),
    ("tcp_synack_retries", "63"),
    ("tcp_orphan_retries", "103"),
];

/// The time for which a connection survives without a response if the TCP backoff is capped at one
/// second, rounded down. It scales with the cap, and is used to choose a cap that outlasts an
/// outage.
const LIFETIME_PER_CAP_SECOND: Duration = Duration::from_secs(250);

/// The largest TCP backoff cap that is ever needed, in seconds. With it, a connection already
/// survives longer than the kernel's default of 924 s.
const BACKOFF_MAX_S: u64 = 4;

/// Returns the backoff cap with which connections survive an outage of length `silence`, provided
/// that they would survive it with default settings. The cap is one second unless the outage is
/// long.
pub fn backoff_through(silence: Duration) -> Duration {
    let seconds = 1 + silence.as_secs() / LIFETIME_PER_CAP_SECOND.as_secs();
    Duration::from_secs(seconds.min(BACKOFF_MAX_S))
}

/// Caps the TCP backoff at `to` for sockets subsequently opened in the calling thread's namespace.
///
/// # Errors
///
/// Fails if the kernel lacks the setting (before Linux 6.15) or rejects the value.
pub fn bound_backoff(to: Duration) -> io::Result<()> {
    let ms = to.as_millis().to_string();
    fs::write("/proc/sys/net/ipv4/tcp_rto_max_ms", ms)
}

/// Steers all packets received in the calling thread's namespace to one CPU, to preserve their
/// order. Applies to interfaces created afterward. `endpoint_index` spreads the endpoints over the
/// CPUs.
///
/// A veth queues each packet on the CPU that sent it. If the sending thread migrates, two CPUs
/// process its packets, and a busy machine can reorder them without any injected fault. This
/// remains possible before Linux 6.3, which introduced the setting.
pub(super) fn steer_to_one_cpu(endpoint_index: u16) {
    let Ok(cpus) = std::thread::available_parallelism() else {
        return;
    };
    // The mask is parsed in groups of 32 bits, so choose among the first 32 CPUs.
    let chosen = usize::from(endpoint_index) % cpus.get().min(32);
    let mask = format!("{:x}", 1_u32 << chosen);
    let _ = fs::write("/proc/sys/net/core/rps_default_mask", mask);
}

/// Configures the calling thread's namespace. Returns true if the TCP backoff is capped.
pub(super) fn prepare(of: Endpoint, backoff: TcpBackoff) -> Result<bool, NetworkError> {
    sys::raise_loopback().map_err(|error| failed(of, error))?;
    // Disabling IPv6 suppresses router solicitations. The write fails harmlessly on a kernel
    // without IPv6.
    let _ = fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
    if backoff == TcpBackoff::Kernel {
        return Ok(false);
    }
    let set = |(name, value): (&str, &str)| fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
    // Raise the retry counts before setting the cap, which would otherwise shorten connection
    // timeouts. Kernels without the cap keep their default counts.
    if !fs::exists("/proc/sys/net/ipv4/tcp_rto_max_ms").unwrap_or(false) {
        return Ok(false);
    }
    let call = |source| failed(of, ("cap the TCP backoff", source));
    RETRY_COUNTS.into_iter().try_for_each(set).map_err(call)?;
    bound_backoff(backoff_through(Duration::ZERO)).map_err(call)?;
    Ok(true)
}

/// Converts a failed call at endpoint `of`. EBUSY and EEXIST mean that an earlier network still
/// exists.
pub(super) fn failed(of: Endpoint, (call, source): (&'static str, io::Error)) -> NetworkError {
    match source.kind() {
        io::ErrorKind::ResourceBusy | io::ErrorKind::AlreadyExists => NetworkError::Twice,
        _ => NetworkError::Call {
            of: of.to_string(),
            call,
            source,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the time after which the kernel drops a connection with 255 retries
    /// (`tcp_model_timeout`). The interval starts at 200 ms and doubles until it reaches `bound`.
    fn connection_timeout(bound: Duration) -> Duration {
        let first = Duration::from_millis(200);
        let doubled = (bound.as_millis() / first.as_millis()).ilog2();
        first * ((2 << doubled) - 1) + bound * (255 - doubled)
    }

    #[test]
    fn backoff_cap_lets_connections_survive_the_outage() {
        assert_eq!(backoff_through(Duration::from_secs(240)).as_secs(), 1);
        for silence in (0..2_000).map(Duration::from_secs) {
            let lifetime = connection_timeout(backoff_through(silence));
            let default = Duration::from_millis(924_600);
            assert!(lifetime > silence.min(default), "{silence:?}: {lifetime:?}");
        }
    }
}
