//! Steps that are shared by the faults that install rules in the network backend.
//!
//! A partition is given as a `Grudge`, the set of directed edges that it blocks. An installation
//! can fail halfway, and another program can remove the rules. The functions here decide whether a
//! fault is still active after such an error.

use std::{collections::BTreeSet, time::Instant};

use super::injection::{Abort, Announced, Injection};
use crate::{
    grudge::Grudge,
    network::{Network, NetworkError, PartitionId, last_attempt},
    node::{Edge, Endpoint, Node},
    proof::Dropped,
    sync::millis,
};

/// The result of removing a partition.
pub(super) struct RemovedPartition {
    pub(super) dropped: Dropped,
    /// Whether the partition is verified to be gone.
    pub(super) healed: bool,
}

/// Blocks the edges of `grudge`, and returns `announced` with the id of the partition. It takes
/// `announced` by value because a failure ends the fault, as [`failed_install`] describes.
pub(super) fn install_partition<'a>(
    announced: Injection<'a, Announced>,
    network: &dyn Network,
    grudge: &Grudge,
) -> Result<(Injection<'a, Announced>, PartitionId), Abort> {
    match network.cut(grudge) {
        Ok(partition) => Ok((announced, partition)),
        Err(error) => {
            let remove = |id| network.heal(PartitionId(id)).map(drop);
            Err(failed_install(announced, "partition", &error, remove))
        }
    }
}

/// Ends a fault whose installation failed with `error`. `kind` names the fault in the message.
///
/// If a part of the fault is active anyway, keeps that part for the planned duration, and then
/// passes its id to `remove`.
pub(super) fn failed_install(
    announced: Injection<'_, Announced>,
    kind: &str,
    error: &NetworkError,
    remove: impl FnOnce(u64) -> Result<(), NetworkError>,
) -> Abort {
    let reason = format!("failed to install the {kind}: {error}");
    let NetworkError::Half { id, .. } = error else {
        return Abort::failed(reason);
    };

    announced.activate().await_healing();
    let removal = match remove(*id) {
        Ok(()) => Abort::failed("the installed part was healed later".to_owned()),
        Err(error) => failed_heal(&error),
    };
    Abort {
        reason: format!("{reason}; {}", removal.reason),
        ..removal
    }
}

/// Removes `partition`, which blocks the edges of `grudge`.
///
/// If the backend does not bound TCP's retransmission backoff, the result also includes how long
/// the waiting connections will stay silent, so that the target is not blamed for that delay. This
/// function reads the backoff from the kernel and does not wait for it.
///
/// The delay stays unknown if the partition dropped nothing, for closed connections, and if a
/// retransmission fails again after the heal.
pub(super) fn remove_partition(
    network: &dyn Network,
    partition: PartitionId,
    grudge: &Grudge,
) -> Result<RemovedPartition, Abort> {
    let started = Instant::now();
    let removal = network.heal(partition);
    let mut dropped = removal.map_err(|error| failed_heal(&error))?;
    let healed = !network.cuts().contains(&partition);

    if dropped.total() > 0 && !network.bounds_tcp_backoff() {
        let last_retry = last_attempt(network, grudge.edges()).map_err(|error| {
            let reason = format!("failed to read the TCP retransmission timers: {error}");
            Abort {
                healed,
                ..Abort::failed(reason)
            }
        })?;
        let silence = last_retry.map(|time| time.saturating_duration_since(started));
        dropped.resumed_after_ms = silence.map(millis);
    }
    Ok(RemovedPartition { dropped, healed })
}

/// Converts a healing error into an abort. If another program removed the rules, the counts are
/// lost but the fault is no longer active.
pub(super) fn failed_heal(error: &NetworkError) -> Abort {
    match error {
        NetworkError::Disturbed { .. } | NetworkError::Bypassed(_) => {
            Abort::failed(error.to_string())
        }
        _ => Abort::unhealed(format!("failed to heal: {error}")),
    }
}

/// Returns the nodes that send on `edges`. Returns an empty set if the clients are among the
/// senders, because traffic then does not depend on any node running.
pub(super) fn senders(edges: &BTreeSet<Edge>) -> BTreeSet<Node> {
    let senders = edges.iter().map(|edge| edge.from.node());
    let senders: Option<BTreeSet<Node>> = senders.collect();
    senders.unwrap_or_default()
}

/// Returns the nodes at either end of `edges`, sorted and without duplicates.
pub(super) fn nodes_on(edges: impl IntoIterator<Item = Edge>) -> Vec<Node> {
    let endpoints = edges.into_iter().flat_map(|edge| [edge.from, edge.to]);
    let nodes: BTreeSet<Node> = endpoints.filter_map(Endpoint::node).collect();
    nodes.into_iter().collect()
}
