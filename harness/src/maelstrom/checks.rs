//! The checks of Maelstrom's workloads. Each reuses the checks of a built-in workload, but hides
//! the events or drops the checks for which Maelstrom nodes promise less.

use super::facts::{Echoes, NoDurability, WrongEcho};
use super::settings::MaelstromWorkload as Kind;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Event;
use ordeal_workloads::Axis;
use ordeal_workloads::check::{CheckResult, Checker, HistoryCheck, HistoryError};
use ordeal_workloads::pairing::Pairing;
use ordeal_workloads::workload::Workload;

/// Returns the checks of `kind`. `base` is the built-in workload whose checks it reuses. Only
/// `echo` has none, and gets its own checker.
pub(super) fn of(kind: Kind, base: Option<&dyn Workload>) -> Vec<HistoryCheck> {
    let echo = || HistoryCheck::new("echo", Axis::Consistency, || Box::<EchoChecker>::default());
    let mut checks = base.map_or_else(|| vec![echo()], Workload::checks);
    let is_checked: fn(&Event) -> bool = match kind {
        // These sets are eventually consistent, so only the final reads are checked.
        Kind::Broadcast | Kind::GSet => {
            |event| event.f != "read-set" || event.phase.as_deref() == Some("final")
        }
        // Nodes need not agree on the committed offsets.
        Kind::Kafka => |event| !matches!(&*event.f, "commit" | "committed"),
        // Durability is not checked here. `echo` stores nothing, and at the weak isolation levels,
        // nodes need not even replicate their writes.
        Kind::Echo | Kind::TxnListAppend | Kind::TxnRwRegister => {
            checks.retain(|check| check.axis() == Axis::Consistency);
            checks.push(HistoryCheck::new("", Axis::Durability, || {
                Box::new(NoDurability)
            }));
            return checks;
        }
        _ => return checks,
    };
    let filter = |check: HistoryCheck| {
        HistoryCheck::new(check.workload(), check.axis(), move || {
            Box::new(Filtered {
                checker: check.start(),
                is_checked,
            })
        })
    };
    checks.into_iter().map(filter).collect()
}

/// A checker that receives only the events that `is_checked` accepts.
struct Filtered {
    checker: Box<dyn Checker>,
    is_checked: fn(&Event) -> bool,
}

impl Checker for Filtered {
    fn observe(&mut self, line: usize, event: &Event) -> Result<(), HistoryError> {
        if (self.is_checked)(event) {
            self.checker.observe(line, event)?;
        }
        Ok(())
    }

    fn finish(self: Box<Self>, budget: &Budget) -> CheckResult {
        self.checker.finish(budget)
    }
}

// This checker ignores the history, and only reports that durability was not checked.
impl Checker for NoDurability {
    fn observe(&mut self, _: usize, _: &Event) -> Result<(), HistoryError> {
        Ok(())
    }

    fn finish(self: Box<Self>, _: &Budget) -> CheckResult {
        Finding::new("nothing", Validity::Valid, &*self).into()
    }
}

/// Checks that each reply equals its request.
#[derive(Default)]
struct EchoChecker {
    pairing: Pairing,
    replies: u64,
    anomalies: Vec<Anomaly>,
}

impl Checker for EchoChecker {
    fn observe(&mut self, _: usize, event: &Event) -> Result<(), HistoryError> {
        if let Some(operation) = self.pairing.observe(event.clone())
            && let Some(reply) = operation.success()
        {
            let sent = &operation.invocation.value;
            let returned = &reply.value;
            self.replies += 1;
            if sent != returned {
                let anomaly = Anomaly::new("wrong_echo", &WrongEcho { sent, returned });
                let events = [operation.invocation.index];
                self.anomalies.push(anomaly.with_events(events));
            }
        }
        Ok(())
    }

    fn finish(self: Box<Self>, _: &Budget) -> CheckResult {
        let replies = self.replies;
        let wrong = self.anomalies.len();
        let validity = match (replies, wrong) {
            (0, _) => Validity::Unknown,
            (_, 0) => Validity::Valid,
            _ => Validity::Invalid,
        };
        let mut finding = Finding::new("echo", validity, &Echoes { replies, wrong });
        finding.property = Some("equality of request and reply".to_owned());
        finding.counts.operations = Some(replies);
        finding.anomalies = self.anomalies;
        finding.into()
    }
}
