//! The probe of cuts: a datagram that passed before is stopped, and the next one passes.

use crate::{
    network::Network,
    probe::{Probe, ProbeBudget, ProbeResult, ProbeSockets},
};

/// By which means packets are dropped or changed.
pub(crate) const SWITCH: &str = "userspace switch, over TUN or packet sockets";

pub(crate) const PARTITION: Probe = Probe {
    mechanism: SWITCH,
    description: "cut clients -> n1, see a datagram stopped, heal",
    attempt: |rig| cut(rig.switch, rig.budget),
};

/// The same on any network.
pub(crate) fn cut(switch: &dyn Network, budget: &ProbeBudget) -> ProbeResult {
    let sockets = ProbeSockets::open(switch, budget)?;
    sockets.expect(b"before", 1)?;
    let grudge = [sockets.edge()].into_iter().collect();
    let cut = switch.cut(&grudge)?;
    sockets.send(b"during")?;
    let met = || switch.dropped(cut).is_ok_and(|dropped| dropped.total() > 0);
    let stopped = budget.until("a datagram did not meet the cut", met);
    let _ = switch.heal(cut)?;
    stopped?;
    sockets.expect(b"after", 1)?;
    Ok("stopped by the cut, and by nothing after it".to_owned())
}
