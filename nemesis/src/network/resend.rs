//! Reads the kernel's TCP timers to find out when connections will next retransmit. After a
//! partition is healed, a connection that has backed off stays silent until then.
//!
//! This sends no packets, which a fault would count, and does not block.
//!
//! ```text
//!   sl  local_address rem_address   st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout …
//!    0: 01004D0A:1F40 02004D0A:A1B2 01 00000001:00000000 01:0000002A 00000003   0       0 …
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::Ipv4Addr,
    time::{Duration, Instant},
};

use super::{
    Network, NetworkError,
    endpoint::failed,
    sockets::{ESTABLISHED, ipv4, table},
};
use crate::node::{Edge, Endpoint, Node};

/// The unit and resolution of `tm->when`.
const TICK: Duration = Duration::from_millis(10);

/// Returns the time of the latest upcoming retransmission among the connections on `edges` that are
/// backing off, or `None` if there are none.
///
/// # Errors
///
/// Fails if the connections of an endpoint cannot be read.
pub(crate) fn last_attempt(
    network: &dyn Network,
    edges: impl Iterator<Item = Edge>,
) -> Result<Option<Instant>, NetworkError> {
    // For each endpoint whose socket table must be read, the remote addresses to look for.
    let mut peers: BTreeMap<Endpoint, BTreeSet<Ipv4Addr>> = BTreeMap::new();
    for Edge { from, to } in edges {
        // Both ends can be backing off: one loses its data, and the other its acknowledgments.
        for (end, peer) in [(from, to), (to, from)] {
            let addresses = network.addresses_of(peer, end);
            // A node with a mark has no namespace of its own, and shares the clients' socket table.
            // That table can be long, so it is read only once.
            let has_table = |node: &Node| network.namespace(*node).mark().is_none();
            let owner = end
                .node()
                .filter(has_table)
                .map_or(Endpoint::Clients, Endpoint::Node);
            peers.entry(owner).or_default().extend(addresses);
        }
    }

    let mut last = None;
    for (end, peers) in peers {
        let attempt = match end.node() {
            None => last_attempt_to(&peers),
            Some(node) => network
                .namespace(node)
                .run(move || last_attempt_to(&peers))
                .flatten(),
        };
        last = last.max(attempt.map_err(|source| failed(end, ("list TCP connections", source)))?);
    }
    Ok(last)
}

/// Returns the latest upcoming retransmission to `peers` in the calling thread's namespace.
fn last_attempt_to(peers: &BTreeSet<Ipv4Addr>) -> io::Result<Option<Instant>> {
    let sockets = table("tcp")?;
    let now = Instant::now();
    let waits = sockets
        .lines()
        .filter_map(|line| time_until_resend(line, peers));
    Ok(waits.max().map(|wait| now + wait))
}

/// Returns the time until the connection in `line` retransmits, if it leads to one of `peers`, is
/// not orphaned, and has already retransmitted.
fn time_until_resend(line: &str, peers: &BTreeSet<Ipv4Addr>) -> Option<Duration> {
    const RETRANSMISSION_TIMER: &str = "01";
    const ZERO_WINDOW_PROBE_TIMER: &str = "04";
    const SYN_SENT: &str = "02";
    const CLOSE_WAIT: &str = "08";
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, _, remote, state, _, timer, resent, _, probes, ..] = fields[..] else {
        return None;
    };
    let is_peer = ipv4(remote).is_some_and(|remote| peers.contains(&remote));
    if !is_peer || ![ESTABLISHED, SYN_SENT, CLOSE_WAIT].contains(&state) {
        return None;
    }
    let (timer, when) = timer.split_once(':')?;
    let retries = match timer {
        RETRANSMISSION_TIMER => u32::from_str_radix(resent, 16).ok()?,
        // Probes of a zero window back off too, and the peer's window update may have been lost.
        ZERO_WINDOW_PROBE_TIMER => probes.parse().ok()?,
        _ => 0,
    };
    let ticks = u32::from_str_radix(when, 16).ok()?;
    // The kernel rounds the remaining time down to whole ticks, so add one.
    (retries > 0).then(|| TICK * ticks.saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn word(address: [u8; 4]) -> String {
        format!("{:08X}", u32::from_ne_bytes(address))
    }

    fn waits(remote: &str, state: &str, timer: &str, resent: &str, probes: &str) -> Option<u128> {
        let local = word([10, 77, 0, 1]);
        let line = format!(
            "   0: {local}:1F40 {remote}:A1B2 {state} 00000001:00000000 {timer} {resent}     0 \
             {probes} 1570 2 00000000f0306878 100 0 0 10 0"
        );
        let peers = [Ipv4Addr::new(10, 77, 0, 2), Ipv4Addr::new(10, 77, 0, 3)];
        time_until_resend(&line, &peers.into()).map(|wait| wait.as_millis())
    }

    #[test]
    fn reads_the_timer_of_retransmitting_connections() {
        let peer = word([10, 77, 0, 2]);
        let [none, one, three] = ["00000000", "00000001", "00000003"];
        for state in ["01", "02", "08"] {
            let resend = waits(&peer, state, "01:0000002A", three, "0");
            assert_eq!(resend, Some(430), "{state}");
        }
        for (case, state, timer, resent, probes, wait) in [
            ("first transmission", "01", "01:00000014", none, "0", None),
            ("no timer", "01", "00:00000000", one, "0", None),
            ("idle", "01", "02:00000014", one, "0", None),
            ("probing", "01", "04:00000014", none, "2", Some(210)),
            ("no probe yet", "01", "04:00000014", none, "0", None),
            ("orphaned", "04", "01:00000014", one, "0", None),
        ] {
            assert_eq!(waits(&peer, state, timer, resent, probes), wait, "{case}");
        }
    }

    #[test]
    fn ignores_connections_to_other_peers() {
        let resend = |remote: &str| waits(remote, "01", "01:00000000", "00000001", "0");
        assert_eq!(resend(&word([10, 77, 0, 3])), Some(10));
        assert_eq!(resend(&word([10, 77, 0, 4])), None);
        let mapped = word([0; 4]).repeat(2) + &word([0, 0, 255, 255]);
        assert_eq!(
            resend(&format!("{mapped}{}", word([10, 77, 0, 3]))),
            Some(10)
        );
        let other = word([0xFE, 0x80, 0, 0]).repeat(3);
        assert_eq!(resend(&format!("{other}{}", word([10, 77, 0, 3]))), None);
    }

    #[test]
    fn ignores_headers_and_malformed_lines() {
        let peers = BTreeSet::new();
        let head = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt";
        for line in [head, "", "0: 1 2 3", "0: a:1 b:2 01 c d e f g h"] {
            assert_eq!(time_until_resend(line, &peers), None, "{line}");
        }
    }
}
