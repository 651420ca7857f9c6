//! Extends the warm-up until each workload of a mix has enough operations to be checked. The
//! episodes that follow do not guarantee that.

use super::Runner;
use crate::custom::OperationKinds;
use crate::finding::details;
use crate::store::HistoryFile;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::check::{Axis, DEFAULT_BUDGET};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Kind, Mix, WorkloadName};
use std::collections::{BTreeMap, BTreeSet};

/// The answered writes per workload in one round, after which the history is checked.
const WRITES_PER_WORKLOAD: usize = 15;
/// The limit on rounds, because more requests do not help a check that needs the final reads.
const ROUNDS_MAX: usize = 5;

impl Runner<'_> {
    /// Runs the workloads of a mix until each has a write and a conclusive consistency check.
    pub(super) async fn use_each_workload(&self) {
        let plan = &self.plan;
        let traffic = &self.control.traffic;
        // Each episode focuses the clients on a few workloads, whatever the rate.
        if !plan.faults.policy().sets_pace {
            return;
        }
        let parts = Vec::from_iter(plan.clients.mix.iter().flat_map(Mix::parts));
        let mut pending_workloads = parts.len();
        let mut answers_wanted = 0;
        let run_until_conclusive = async {
            for _ in 0..ROUNDS_MAX {
                if pending_workloads == 0 {
                    break;
                }
                answers_wanted += (pending_workloads * WRITES_PER_WORKLOAD) as u64;
                traffic.await_answers(answers_wanted).await;
                let history = self.history_so_far();
                let inconclusive = inconclusive(&*self.setting.workload, &history);
                let written = written(&*self.setting.workload, &history);
                // A mix with phases assigns no operation to a component.
                let is_unwritten = |name: &str| !written.is_empty() && !written.contains(name);
                let mut lacking = parts.clone();
                lacking.retain(|part| inconclusive.contains(part) || is_unwritten(part.as_str()));
                pending_workloads = lacking.len();
                traffic.focus(lacking, false);
            }
        };
        let allowed = self.time_for_warm_up_step(plan.phases.recovery_bound.0);
        let _ = tokio::time::timeout(allowed, run_until_conclusive).await;
        traffic.focus(Vec::new(), false);
        traffic.set_awaited(false);
    }

    /// Returns the events that have reached the file. Its last line may be incomplete.
    fn history_so_far(&self) -> Vec<Event> {
        let events = HistoryFile::of(&self.setting.directory, u64::MAX).events();
        events.into_iter().flatten().map_while(Result::ok).collect()
    }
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
