//! Executes `write`, `flood` and `read`. These steps *aim* operations: they make clients send
//! specific operations to chosen nodes, outside the regular workload.

use std::time::Duration;

use super::{
    cluster::AimedProgress,
    outcome::{Break, Outcome, StepResult},
    testbed::Testbed,
};
use crate::{
    node::{Edge, Node},
    step::Operations,
    text::counted,
};

/// Makes the clients of `nodes` send `operations`, and waits for free clients for at most
/// `time_to_send`. Operations without a prompt response stay pending.
pub(super) fn aim(
    testbed: &mut Testbed<'_>,
    operations: Operations,
    nodes: &[Node],
    time_to_send: Duration,
) -> Outcome {
    let limits = testbed.limits();
    if let Some(node) = nodes.iter().find(|node| !limits.has_clients(**node)) {
        return Err(Break::Failed(format!(
            "{node} has no client; raise `concurrency`"
        )));
    }

    testbed.cluster_mut().aim(operations, nodes);
    testbed
        .poller
        .until_deadline(time_to_send, |cluster| cluster.aimed().unsent == 0)?;

    // Wait for the responses. A node whose messages are all held back cannot consult the others, so
    // it responds immediately or not at all, and a short wait is enough.
    let time_to_respond = if nodes.iter().all(|node| is_gated_off(testbed, *node)) {
        testbed.timing.reply_time() / 2
    } else {
        testbed.timing.election_time()
    };
    testbed
        .poller
        .for_at_most(time_to_respond, |cluster| cluster.aimed().pending == 0)?;
    let progress = testbed.cluster().aimed();

    // Aiming at no nodes cancels the unsent operations, which would otherwise be sent during a
    // later step.
    testbed.cluster_mut().aim(operations, &[]);
    testbed.poller.note_action();

    // Unsent operations fail the step, except in a flood, which sends only as many as it can.
    if progress.unsent > 0 && !matches!(operations, Operations::Flood(_)) {
        let unsent = counted(progress.unsent, "operation");
        return Err(Break::Failed(format!(
            "no client was free for {unsent}; raise `concurrency`"
        )));
    }
    if progress == AimedProgress::default() && !nodes.is_empty() {
        return Ok("nothing sent: the workload has no such operation at this point".to_owned());
    }
    outcome_of(progress)
}

/// Reads everything that the episode has written, through every node that has clients. Damage is
/// then seen before a later episode overwrites it, and is not blamed on that episode's faults.
pub(super) fn read_back(testbed: &mut Testbed<'_>) -> StepResult {
    let nodes = &testbed.limits().nodes_with_clients;
    testbed.cluster_mut().aim_read_back(nodes);
    await_responses(testbed)?;
    Ok(())
}

/// Waits for the responses to all aimed operations, for as long as one of them succeeds within each
/// timeout of a request. Cancels the rest.
pub(super) fn await_responses(testbed: &mut Testbed<'_>) -> StepResult<AimedProgress> {
    let timeout = testbed.limits().request_timeout;
    let is_done = |progress: AimedProgress| progress.unsent + progress.pending == 0;

    let mut progress = testbed.cluster().aimed();
    while !is_done(progress) {
        let ok_before = progress.ok;
        testbed
            .poller
            .until_deadline(timeout, |cluster| is_done(cluster.aimed()))?;
        progress = testbed.cluster().aimed();
        if progress.ok == ok_before {
            break;
        }
    }

    testbed.cluster_mut().aim(Operations::Read, &[]);
    Ok(progress)
}

/// Returns the outcome of a step whose operations have made this `progress`.
fn outcome_of(progress: AimedProgress) -> Outcome {
    let AimedProgress {
        ok,
        unchanged,
        failed,
        pending,
        ..
    } = progress;
    let counts = format!("{ok} ok, {failed} failed or timed out, {pending} pending");
    if unchanged == 0 {
        return Ok(counts);
    }

    // A step may be meant to meet a node that refuses it or does not answer. But if the nodes work
    // and nothing is written, the following steps would pass without testing anything.
    if ok + failed + pending == 0 {
        return Err(Break::Failed(
            "no write changed anything, because the state of the objects forbade it; use a \
             workload with unconditional writes, such as `register`"
                .to_owned(),
        ));
    }
    Ok(format!("{counts}, {unchanged} changed nothing"))
}

/// Returns true if `gate` faults hold back everything that `node` sends to other nodes.
fn is_gated_off(testbed: &Testbed<'_>, node: Node) -> bool {
    let all = Node::first(testbed.model().topology.count());
    let mut others = all.filter(|other| *other != node);
    others.all(|other| testbed.cluster().is_closed(Edge::new(node, other)))
}
