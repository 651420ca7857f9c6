//! Extends the warm-up until each workload of a mix has enough operations to be checked.
//!
//! A *mix* runs several workloads, its components or parts, in one history. Each episode of the
//! main phase focuses the clients on a few of them, so some might otherwise never be used.

use crate::custom::OperationKinds;
use crate::finding::details;
use crate::plan::Pacing;
use crate::run::runner::context::RunContext;
use crate::store::{HistoryFile, RunDirectory};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::check::{Axis, DEFAULT_BUDGET};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Kind, Mix, WorkloadName};
use std::collections::{BTreeMap, BTreeSet};

/// The number of completed writes per workload after which the history is checked again.
const WRITES_PER_WORKLOAD: usize = 15;
/// The limit on rounds, because more requests do not help a check that needs the final reads.
const ROUNDS_MAX: usize = 5;

/// Runs the workloads of a mix until each has a write and a conclusive consistency check.
pub(super) async fn use_each_workload(run: &RunContext<'_>) {
    // `Pacing::Rounds` means that the plan has episodes. Only those can leave a workload out.
    if run.plan.faults.pacing() != Pacing::Rounds {
        return;
    }

    let time_max = run
        .setting
        .time_for_warm_up_step(run.plan.phases.recovery_bound.0);
    // The warm-up continues whether or not the rounds finish in time.
    let _ = tokio::time::timeout(time_max, run_rounds(run)).await;

    let traffic = &run.control.traffic;

    // Return the clients to all workloads and to their normal rate.
    traffic.focus(Vec::new(), false);
    traffic.set_awaited(false);
}

/// Waits for some writes, checks the history, and focuses the clients on the workloads that still
/// lack operations. Repeats that until none does.
async fn run_rounds(run: &RunContext<'_>) {
    let traffic = &run.control.traffic;
    let mix = &*run.setting.workload;
    let parts = Vec::from_iter(run.plan.clients.mix.iter().flat_map(Mix::parts));

    let mut lacking_count = parts.len();
    let mut writes_wanted = 0;
    for _ in 0..ROUNDS_MAX {
        if lacking_count == 0 {
            break;
        }
        writes_wanted += (lacking_count * WRITES_PER_WORKLOAD) as u64;
        traffic.await_answers(writes_wanted).await;

        let history = history_so_far(&run.setting.directory);
        let inconclusive = inconclusive(mix, &history);
        let written = written(mix, &history);
        // A mix with phases does not attribute operations to its components, so `written` stays
        // empty. The missing writes then show nothing.
        let is_unwritten = |name: &str| !written.is_empty() && !written.contains(name);

        let mut lacking = parts.clone();
        lacking.retain(|part| inconclusive.contains(part) || is_unwritten(part.as_str()));
        lacking_count = lacking.len();
        traffic.focus(lacking, false);
    }
}

/// Returns the events that have reached the file. Its last line may be incomplete.
fn history_so_far(directory: &RunDirectory) -> Vec<Event> {
    let events = HistoryFile::of(directory, u64::MAX).events();
    events.into_iter().flatten().map_while(Result::ok).collect()
}

/// Returns the components of `mix` whose consistency `history` neither confirms nor refutes.
fn inconclusive(mix: &dyn Workload, history: &[Event]) -> Vec<WorkloadName> {
    let checks = mix.checks().into_iter();
    let results = checks
        .filter(|check| check.axis() == Axis::Consistency)
        .filter_map(|check| check.run(history, &DEFAULT_BUDGET).ok());
    let lacking = results.map(|result| result.finding).filter(|finding| {
        finding.validity == Validity::Unknown || details::has_too_few_requests(finding)
    });
    Vec::from_iter(lacking.filter_map(|finding| finding.workload?.parse().ok()))
}

/// Returns the components of `mix` that have an acknowledged write. Reads alone can be consistent,
/// but do not test durability.
fn written(mix: &dyn Workload, history: &[Event]) -> BTreeSet<&'static str> {
    let kinds = OperationKinds::default();
    // The component of each process's write in flight.
    let mut pending = BTreeMap::new();
    let mut written = BTreeSet::new();

    for event in history {
        let part = pending.remove(&event.process.0).flatten();
        match event.kind {
            EventKind::Invoke if kinds.kind(&event.f, &event.value) != Kind::Read => {
                pending.insert(event.process.0, mix.part_of(event));
            }
            EventKind::Ok => written.extend(part),
            _ => {}
        }
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;
    use serde_json::json;

    #[test]
    fn only_an_acknowledged_write_counts() {
        let plan = plan("workload = 'mixed'; mix.shares = { register = 1, set = 1 }").unwrap();
        for (f, result, expected) in [
            ("read", "ok", None),
            ("write", "info", None),
            ("write", "ok", Some("register")),
        ] {
            let history = ["invoke", result].map(|kind| {
                let event = json!({
                    "index": 0, "process": 0, "type": kind, "f": f, "key": 1, "value": 1,
                    "time": 0, "phase": "warm-up",
                });
                serde_json::from_value(event).unwrap()
            });
            let written = written(&*plan.load(), &history);
            assert_eq!(written, BTreeSet::from_iter(expected), "{f} {result}");
        }
    }
}
