//! Extends the warm-up until each workload of a mix has enough operations to be checked. The
//! episodes that follow do not guarantee that.

use super::Runner;
use crate::finding::details;
use crate::store::HistoryFile;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Event;
use ordeal_workloads::check::{Axis, DEFAULT_BUDGET};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Mix, WorkloadName};

/// The answered writes per workload in one round, after which the history is checked.
const WRITES_PER_WORKLOAD: usize = 15;
/// The limit on rounds, because more requests do not help a check that needs the final reads.
const ROUNDS_MAX: usize = 5;

impl Runner<'_> {
    /// Runs the workloads of a mix until their consistency checks are conclusive.
    pub(super) async fn use_each_workload(&self) {
        let plan = &self.plan;
        let traffic = &self.control.traffic;
        if !plan.is_paced_by_faults() {
            return;
        }
        let mut pending_workloads = plan.clients.mix.iter().flat_map(Mix::parts).count();
        let mut answers_wanted = 0;
        let run_until_conclusive = async {
            for _ in 0..ROUNDS_MAX {
                if pending_workloads == 0 {
                    break;
                }
                answers_wanted += (pending_workloads * WRITES_PER_WORKLOAD) as u64;
                traffic.await_answers(answers_wanted).await;
                let lacking = inconclusive(&*self.setting.workload, &self.history_so_far());
                pending_workloads = lacking.len();
                traffic.focus(lacking, false);
            }
        };
        let _ = tokio::time::timeout(plan.phases.recovery_bound.0, run_until_conclusive).await;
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
