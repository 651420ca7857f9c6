//! Waits until every node and every shard has served, so that faults hit a complete cluster.

use super::checks::check_no_exit;
use crate::run::error::RunError;
use crate::run::runner::context::RunContext;
use crate::run::runner::probers::Probers;
use crate::run::runner::shard_probe::ShardProbe;
use crate::run::worker::RunPhase;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The delay between two writes to a node that has not joined yet.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Waits for the nodes and then for the shards. One that does not serve in time gets a warning, and
/// is left to the recovery check.
///
/// # Errors
/// If a node exits, or a client cannot be created.
pub(in crate::run::runner) async fn await_members(
    run: &RunContext<'_>,
    probers: &mut Probers,
) -> Result<(), RunError> {
    // Such a plan tests crashes of a new installation, so its faults must not wait any longer.
    if run.plan.phases.crash_first_start {
        return Ok(());
    }

    let joined = write_to_every_node(run, probers).await?;
    check_no_exit(run)?;
    for (number, has_joined) in (1..).zip(joined) {
        if !has_joined && !run.setting.interrupt.is_requested() {
            let warning = format!("n{number} has not joined the cluster; starting without it");
            run.live.log("warning", warning);
        }
    }

    await_shards(run, probers).await
}

/// Returns, for each node, whether it responded to a status poll and acknowledged a write in time.
async fn write_to_every_node(
    run: &RunContext<'_>,
    probers: &mut Probers,
) -> Result<Vec<bool>, RunError> {
    let start = Instant::now();
    let timeout = run.setting.parts.target.times().serve;
    let node_count = run.plan.cluster.nodes;
    let numbers = probers.numbers();

    let joined = probers.on_every_node(run, |mut session, _| {
        let nodes = run.deployed.nodes.clone();
        let interrupt = run.setting.interrupt.clone();
        let clock = run.deadline_clock.clone();
        let should_give_up = move || {
            Node::first(node_count).any(|node| nodes.has_died(node))
                || interrupt.is_requested()
                || clock.is_overdue(start, timeout)
        };

        let workload = run.setting.workload.clone();
        let cluster = run.cluster.clone();
        let numbers = numbers.clone();
        async move {
            let mut has_joined = Ok(false);
            while matches!(has_joined, Ok(false)) && !should_give_up() {
                if cluster.view(session.node()).is_some() {
                    let [write, _] = workload.probes(numbers.next());
                    let outcome = session.invoke(&write, RunPhase::WarmUp).await;
                    has_joined = outcome.map(|outcome| outcome.ok().is_some());
                }
                sleep(RETRY_DELAY).await;
            }
            (session, has_joined)
        }
    });
    joined.await
}

/// Waits until every shard has served, and lets the seed choose the one on which faults act.
async fn await_shards(run: &RunContext<'_>, probers: &mut Probers) -> Result<(), RunError> {
    // The probe tests whether shards serve after a given time. Here, any time in the run counts.
    let run_start = Time::default();
    let Some(probe) = ShardProbe::new(run, probers.numbers(), RunPhase::WarmUp, run_start) else {
        return Ok(());
    };

    let start = Instant::now();
    let timeout = run.setting.parts.target.times().serve;
    let should_give_up =
        || run.deadline_clock.is_overdue(start, timeout) || run.setting.interrupt.is_requested();
    probe.run(probers.session(0), should_give_up).await?;

    if !run.cluster.shards.are_named_in_responses() {
        let warning = "no response has a `group`, so `wait ok` counts the writes of all groups";
        run.live.log("warning", warning);
    }
    for shard in probe.unserved() {
        let warning = format!("group {shard} has not served; starting without it");
        run.live.log("warning", warning);
    }

    run.cluster.focus_on_shard(run.plan.seed);
    Ok(())
}
