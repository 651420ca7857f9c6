//! Tests whether this machine supports partitions: a datagram must be dropped during a partition,
//! and delivered before and after it.

use std::{net::TcpStream, time::Duration};

use crate::{
    network::Network,
    node::{Edge, Endpoint},
    probe::{N1, Probe, ProbeBudget, ProbeResult, ProbeSockets, listen},
};

/// The description of the mechanism by which the switch drops or alters packets.
pub(crate) const SWITCH: &str = "userspace switch, over TUN or packet sockets";

pub(crate) const PARTITION: Probe = Probe {
    mechanism: SWITCH,
    description: "block clients -> n1, check that a datagram is dropped, heal",
    attempt: |context| cut(context.network, context.budget),
};

/// Runs the partition probe on any network backend.
pub(crate) fn cut(network: &dyn Network, budget: &ProbeBudget) -> ProbeResult {
    let sockets = ProbeSockets::open(network, budget)?;
    sockets.expect(b"before", 1)?;
    let grudge = [sockets.edge()].into_iter().collect();
    let cut = network.cut(&grudge)?;
    sockets.send(b"during")?;
    let has_dropped = || {
        network
            .dropped(cut)
            .is_ok_and(|dropped| dropped.total() > 0)
    };
    let drop_result = budget.until("the partition did not drop a datagram", has_dropped);

    // The partition is removed even if the test has failed.
    let _ = network.heal(cut)?;
    drop_result?;
    sockets.expect(b"after", 1)?;
    Ok("a datagram was dropped during the partition, and one arrived after healing".to_owned())
}

/// Checks that a partition drops an attempt to connect. The relay, which is the network backend for
/// runs without namespaces, handles TCP separately from UDP and so needs this second test.
pub(crate) fn cut_stream(network: &dyn Network, budget: &ProbeBudget) -> ProbeResult {
    let (_listener, address) = listen(network)?;
    let cut = network.cut(&[Edge::new(Endpoint::Clients, N1)].into_iter().collect())?;
    // Only the first packet matters, which the partition should drop, so 1 ms is long enough.
    let attempt = TcpStream::connect_timeout(&address, Duration::from_millis(1));
    let has_dropped = || {
        network
            .dropped(cut)
            .is_ok_and(|dropped| dropped.total() > 0)
    };
    let drop_result = budget.until(
        "the partition did not drop a connection attempt",
        has_dropped,
    );
    let _ = network.heal(cut)?;
    drop(attempt);
    drop_result.map(|()| String::new())
}
