//! Injection of a command at an isolated leader, as in `shrink n2: isolated`. The fault is
//! confirmed if the leader accepted the command and the partition dropped packets.

use super::{group::Group, reconfigurer::Reconfigurer};
use crate::{
    backend::AdminCommand,
    fault::{
        injection::{Abort, FaultResult, Injection, Outcome, Pending},
        network::{RemovedPartition, nodes_on, remove_partition},
    },
    grudge::Grudge,
    network::NetworkError,
    node::Node,
    proof::{Confirmation, FaultEffect},
};

/// Partitions the leader from all other nodes, and sends it the command that `command_for` returns
/// for it. Healing removes the partition and, after a membership change, restores the members.
pub(super) fn send_to_isolated_leader(
    pending: Injection<'_, Pending>,
    group: Group<'_>,
    command_for: impl FnOnce(Node) -> Option<AdminCommand>,
) -> FaultResult {
    let Group { context, admin } = group;
    let network = context.network()?;
    let leader = group.await_observed_leader()?;
    let Some(command) = command_for(leader) else {
        let reason = format!("the command would change nothing while {leader} is the leader");
        return Err(Abort::skipped(reason));
    };

    let grudge = Grudge::isolate(leader, context.node_count());
    let action = format!("isolate {leader} and send it `{command}`");
    let nodes = nodes_on(grudge.edges());
    let announced = pending.announce_with_edges(nodes, grudge.edges().collect(), &action);
    // After `NetworkError::Half`, a part of the partition is still installed.
    let partition = network.cut(&grudge).map_err(|error| Abort {
        healed: !matches!(error, NetworkError::Half { .. }),
        ..Abort::failed(format!("failed to install the partition: {error}"))
    })?;

    let active = announced.activate();
    let reply = admin.order(leader, &command);
    let changes_members = matches!(command, AdminCommand::Change(_));
    if changes_members && reply.is_ok() {
        // Act like an operator who sees a change hang, and try to revert it. A correct leader
        // rejects a second change while the first is pending. The response is ignored: it is no
        // evidence about the fault, and healing requests the original members anyway.
        let _ = admin.order(leader, &AdminCommand::Change(context.original_members()));
    }

    // The members are restored even if removing the partition failed.
    active.await_healing();
    let removed = remove_partition(network, partition, &grudge);
    let mut restored = Ok(None);
    if changes_members {
        let reconfigurer = Reconfigurer::new(context, admin);
        // Only the isolated leader can have the change in its log without reporting it yet.
        restored = reconfigurer.restore(&|node| node == leader).map(Some);
    }
    let RemovedPartition { dropped, healed } = removed.map_err(|abort| Abort {
        healed: abort.healed && restored.is_ok(),
        ..abort
    })?;
    let members_after = restored.map_err(Abort::unhealed)?;

    let effect = match reply {
        Ok(()) if dropped.total() > 0 => FaultEffect::Installed(Confirmation::AskedAlone {
            node: leader,
            order: command.to_string(),
            dropped,
            after: members_after,
        }),
        Ok(()) => FaultEffect::NoEffect("the partition dropped no packets".to_owned()),
        Err(error) if error.is_refusal() => FaultEffect::NoEffect(error.to_string()),
        Err(error) => FaultEffect::Indeterminate(error.to_string()),
    };
    Ok(Outcome { effect, healed })
}
