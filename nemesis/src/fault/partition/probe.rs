//! The partition probe: checks that a datagram is dropped during a partition and delivered before
//! and after it.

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
    let _ = network.heal(cut)?;
    drop_result?;
    sockets.expect(b"after", 1)?;
    Ok("a datagram was dropped during the partition, and one arrived after healing".to_owned())
}

/// Checks that a partition drops an attempt to connect. The relay treats TCP apart from UDP.
pub(crate) fn cut_stream(network: &dyn Network, budget: &ProbeBudget) -> ProbeResult {
    let (_listener, address) = listen(network)?;
    let cut = network.cut(&[Edge::new(Endpoint::Clients, N1)].into_iter().collect())?;
    // The loopback interface responds immediately, if it responds at all.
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
