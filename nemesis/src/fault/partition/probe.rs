//! The partition probe: checks that a datagram is dropped during a partition and delivered before
//! and after it.

use crate::{
    network::Network,
    probe::{Probe, ProbeBudget, ProbeResult, ProbeSockets},
};

/// The description of the mechanism by which the switch drops or alters packets.
pub(crate) const SWITCH: &str = "userspace switch, over TUN or packet sockets";

pub(crate) const PARTITION: Probe = Probe {
    mechanism: SWITCH,
    description: "block clients -> n1, check that a datagram is dropped, heal",
    attempt: |context| cut(context.switch, context.budget),
};

/// Runs the partition probe on any network backend.
pub(crate) fn cut(switch: &dyn Network, budget: &ProbeBudget) -> ProbeResult {
    let sockets = ProbeSockets::open(switch, budget)?;
    sockets.expect(b"before", 1)?;
    let grudge = [sockets.edge()].into_iter().collect();
    let cut = switch.cut(&grudge)?;
    sockets.send(b"during")?;
    let has_dropped = || switch.dropped(cut).is_ok_and(|dropped| dropped.total() > 0);
    let stopped = budget.until("the partition did not drop a datagram", has_dropped);
    let _ = switch.heal(cut)?;
    stopped?;
    sockets.expect(b"after", 1)?;
    Ok("a datagram was dropped during the partition, and one arrived after healing".to_owned())
}
