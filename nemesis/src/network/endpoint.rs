//! What every endpoint's namespace needs before its `eth0` comes, whoever carries its packets.

use std::{fs, io, time::Duration};

use super::{NetworkError, TcpBackoff};
use crate::{node::Endpoint, sys};

/// Packets that wait in a queue of an interface before the kernel drops any: enough for every TCP
/// window of a cluster, so that nothing but a fault loses packets.
pub(super) const QUEUE_PACKETS: u32 = 10_000;

/// Where TCP sends again every second at the latest, its usual numbers of attempts are over within
/// seconds, and a connection that a cut meets with them. These last as long as the usual ones do at
/// the kernel's own pace: a peer that hears nothing is given up after so many attempts, one that
/// was never reached, one that asked and fell silent, and one that the process has closed.
const ATTEMPTS: [(&str, &str); 4] = [
    // As many as the kernel counts: 254 s. Its own pace makes 924 s of the usual 15. Whoever plans
    // a longer silence bounds the back-off less: see `backoff_through`.
    ("tcp_retries2", "255"),
    ("tcp_syn_retries", "127"),
    ("tcp_synack_retries", "63"),
    ("tcp_orphan_retries", "103"),
];

/// As long as this, and a little longer, the attempts last that the kernel counts, for each second
/// that TCP waits at the most.
const LASTS_PER_SECOND: Duration = Duration::from_secs(250);

/// With this a connection outlives the 924 s after which the kernel gives it up at its own pace.
const BACKOFF_MAX_S: u64 = 4;

/// How far TCP's back-off is to be bounded so that connections live through a silence of that
/// length, as far as they would at the kernel's own pace: to a second, unless it is a long one.
pub fn backoff_through(silence: Duration) -> Duration {
    let seconds = 1 + silence.as_secs() / LASTS_PER_SECOND.as_secs();
    Duration::from_secs(seconds.min(BACKOFF_MAX_S))
}

/// Bounds it in the calling thread's namespace, for sockets that are opened from now on.
///
/// # Errors
///
/// When the kernel has no such setting (before Linux 6.15), or refuses.
pub fn bound_backoff(to: Duration) -> io::Result<()> {
    let ms = to.as_millis().to_string();
    fs::write("/proc/sys/net/ipv4/tcp_rto_max_ms", ms)
}

/// Has the calling thread's namespace take in what comes over a cable on one processor, in its
/// order; for interfaces that are made from here on. Cables are spread over the processors by their
/// `endpoint_index`.
///
/// A veth puts a packet in the queue of the processor that sent it. What one thread sends from two
/// processors, because it was moved in between, would be taken in by two, and on a busy machine the
/// later packet before the earlier one: packets would overtake each other without any fault. Where
/// the kernel has no such setting (before Linux 6.3), they may.
pub(super) fn steer_to_one_cpu(endpoint_index: u16) {
    let Ok(processors) = std::thread::available_parallelism() else {
        return;
    };
    // The mask is read as groups of 32 bits; the first 32 processors are enough to choose from.
    let chosen = usize::from(endpoint_index) % processors.get().min(32);
    let mask = format!("{:x}", 1_u32 << chosen);
    let _ = fs::write("/proc/sys/net/core/rps_default_mask", mask);
}

/// Prepares the calling thread's namespace; returns whether it bounds TCP's retransmission
/// back-off.
pub(super) fn prepare(of: Endpoint, backoff: TcpBackoff) -> Result<bool, NetworkError> {
    sys::raise_loopback().map_err(|error| failed(of, error))?;
    // Without IPv6 there are no router solicitations to carry. A kernel without IPv6 has no
    // such setting, and needs none.
    let _ = fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
    if backoff == TcpBackoff::Kernel {
        return Ok(false);
    }
    let set = |(name, value): (&str, &str)| fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
    // The attempts first: a bound without them would end connections early. Sockets opened later
    // take it from here; older kernels have none, and keep their usual numbers.
    if !fs::exists("/proc/sys/net/ipv4/tcp_rto_max_ms").unwrap_or(false) {
        return Ok(false);
    }
    let call = |source| failed(of, ("bound TCP's back-off", source));
    ATTEMPTS.into_iter().try_for_each(set).map_err(call)?;
    bound_backoff(backoff_through(Duration::ZERO)).map_err(call)?;
    Ok(true)
}

/// A call that failed at an endpoint. What is busy or exists there already is an earlier network.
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

    /// When the kernel gives up a connection after 255 attempts (`tcp_model_timeout`): it doubles
    /// 200 ms as long as the bound allows, and then waits that long each time.
    fn given_up_after(bound: Duration) -> Duration {
        let first = Duration::from_millis(200);
        let doubled = (bound.as_millis() / first.as_millis()).ilog2();
        first * ((2 << doubled) - 1) + bound * (255 - doubled)
    }

    #[test]
    fn a_connection_outlives_the_silence_that_is_planned_or_lives_as_long_as_usual() {
        assert_eq!(backoff_through(Duration::from_secs(240)).as_secs(), 1);
        for silence in (0..2_000).map(Duration::from_secs) {
            let lives = given_up_after(backoff_through(silence));
            let usual = Duration::from_millis(924_600);
            assert!(lives > silence.min(usual), "{silence:?}: {lives:?}");
        }
    }
}
