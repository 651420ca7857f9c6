//! Shows the longest linearizable prefix of a register's operations, the value after each step, and
//! the operation that cannot follow.
//!
//! ```text
//!   1   write k3 = 1   p1   n1, term 1   1
//!   2   write k3 = 2   p1   n2, term 2   2
//!   ✗   read k3 → 1    p2   n1, term 1   impossible: it would return 2
//! ```
//!
//! The prefix is the longest legal order in which the operations could have taken effect. An
//! operation is *stuck* if it is a candidate for the next step, but leads to no complete order.
//!
//! A verdict stores the conflicting operations but not the prefix, so this module repeats the
//! search on the operations of the affected key.

use super::operation::{attributed, key_text, timing, with_result, with_term};
use super::table::{TableRow, cells, figure, table};
use crate::checks::diagnosis::Subject;
use crate::finding::anomaly_kind::AnomalyKind;
use maud::{Markup, html};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::{History, HistoryBuilder, Outcome, Reason};
use ordeal_checker::linearizability::{
    BlockedOperation, Contradiction, Decision, OperationSummary, OrderStep, check,
};
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
use ordeal_checker::render::counted;
use ordeal_workloads::Request;
use ordeal_workloads::pairing::{Operation, OperationStatus};

/// The maximum number of operations on a key for which the search is repeated.
const OPERATIONS_MAX: usize = 20_000;
/// The state budget of the search. A key of a run typically needs a few thousand states.
const STATES_MAX: u64 = 1_000_000;
/// The number of trailing steps that are shown.
const STEPS_MAX: usize = 14;

/// The longest linearizable prefix of the operations on one key, and the operations that block it.
pub(super) struct LinearizablePrefix<'a> {
    /// The operations on the key, in order of invocation.
    operations: Vec<&'a Operation>,
    /// The checker's result: the steps of the prefix, and the operations that are stuck after it.
    found: Contradiction,
    /// The display name of the key, such as `k3`.
    object: String,
}

impl<'a> LinearizablePrefix<'a> {
    /// Searches the key of `anomaly` again. Returns `None` unless it is a non-linearizable register
    /// whose search fits the limits. `all` must be in order of invocation.
    pub(super) fn of(anomaly: &Anomaly, all: &'a [Operation]) -> Option<Self> {
        if AnomalyKind::named(&anomaly.kind) != AnomalyKind::NotLinearizable {
            return None;
        }
        let is_witness =
            |operation: &&Operation| anomaly.events.contains(&operation.invocation.index);
        let witness = all.iter().find(is_witness)?;
        let key = &witness.invocation.key;
        let operations: Vec<&Operation> = all
            .iter()
            .filter(|operation| operation.invocation.key == *key)
            .collect();
        if operations.len() > OPERATIONS_MAX {
            return None;
        }
        let history = history(&operations)?;
        let verdict = check(&CasRegister, &history, &Budget::states(STATES_MAX));
        match verdict.keys.into_iter().next()?.decision {
            Decision::Invalid(found) if !found.prefix.stuck.is_empty() => {
                Some(LinearizablePrefix {
                    object: key_text(witness).unwrap_or_else(|| "the object".to_owned()),
                    operations,
                    found,
                })
            }
            _ => None,
        }
    }

    /// Returns the first operation whose result cannot follow the prefix.
    pub(super) fn impossible(&self) -> Option<&'a Operation> {
        let mut stuck = self.found.prefix.stuck.iter();
        let impossible = stuck.find(|candidate| !candidate.can_follow)?;
        Some(self.operation(&impossible.telling))
    }

    /// Returns the operation that `summary` refers to. Its id is an index into `operations`.
    fn operation(&self, summary: &OperationSummary) -> &'a Operation {
        self.operations[summary.operation.0]
    }

    /// Renders the prefix as a table that ends with the blocked operations.
    pub(super) fn render(&self) -> Markup {
        let steps = &self.found.steps;
        let hidden = steps.len().saturating_sub(STEPS_MAX);
        let shown = steps.iter().enumerate().skip(hidden);
        let rows = shown.map(|(rank, step)| self.step(rank + 1, step));
        let stuck = self.found.prefix.stuck.iter().take(STEPS_MAX);
        let rows = rows.chain(stuck.map(|stuck| self.stuck(stuck)));
        let holds = format!("value of {} afterward", self.object);
        let heads = [
            "step",
            "operation",
            "client",
            "node",
            "time",
            holds.as_str(),
        ];
        html! {
            p.forced {
                "A linearization orders all operations on " (self.object)
                " consistently with real time. The longest valid prefix is:"
            }
            @if hidden > 0 {
                p.note { (counted(hidden, "earlier step")) " omitted." }
            }
            div.order { (table(&heads, rows)) }
            @if let Some(late) = &self.found.late {
                p.note {
                    (attributed(self.operation(late)))
                    " would explain the result, but was invoked too late."
                }
            }
        }
    }

    /// Renders the row of the step at position `rank`, from 1. An asterisk marks a step whose
    /// position the history does not determine.
    fn step(&self, rank: usize, step: &OrderStep) -> TableRow {
        let state = match &step.state {
            Some(state) => html! { strong { (state) } },
            None => html! { span.note { "unchanged" } },
        };
        let rank = html! {
            (rank)
            @if !step.is_needed { span.note title=(ANY_TIME) { " *" } }
        };
        self.row(&rank, &step.telling, &state)
    }

    /// Renders the row of an operation that is stuck after the prefix, with the reason.
    fn stuck(&self, stuck: &BlockedOperation) -> TableRow {
        let why = match (&stuck.instead, stuck.can_follow) {
            (_, true) => html! { "possible, but the remaining operations cannot follow it" },
            (Some(instead), _) => html! { strong { "impossible" } ": it would " (instead) },
            (None, _) => html! {
                strong { "impossible" } ": " (self.object) " holds " (self.found.prefix.state)
            },
        };
        let class = if stuck.can_follow { "" } else { "impossible" };
        let row = self.row(&html! { "✗" }, &stuck.telling, &why);
        TableRow { class, ..row }
    }

    fn row(&self, rank: &Markup, summary: &OperationSummary, remark: &Markup) -> TableRow {
        let operation = self.operation(summary);
        let text = html! { strong { (with_result(operation, &Subject::default())) } };
        let node = with_term(operation.node().unwrap_or("–"), operation.term());
        cells![
            rank,
            text,
            operation.process(),
            node,
            figure(timing(operation)),
            remark
        ]
    }
}

/// The tooltip for a step whose position the history does not determine.
const ANY_TIME: &str = "The history does not determine whether or when this operation took \
    effect. It is shown at the position that explains the most results.";

/// Converts `operations` to a register history in which each operation's id is its index.
fn history(operations: &[&Operation]) -> Option<History<RegisterOp, RegisterRet>> {
    let mut history = HistoryBuilder::new();
    for operation in operations {
        let request = Request::from_invocation(&operation.invocation)?;
        history
            .invoke(
                operation.process(),
                operation.invoked(),
                request.register_op()?,
            )
            .ok()?;
        if let (Some(event), Some(time)) = (&operation.completion, operation.completed()) {
            let reason = || Reason(String::new());
            let outcome = match operation.status() {
                OperationStatus::Ok => Outcome::Ok(request.register_result(&event.value)?),
                OperationStatus::Fail => Outcome::Fail(reason()),
                OperationStatus::Info => Outcome::Info(reason()),
            };
            history.complete(operation.process(), time, outcome).ok()?;
        }
    }
    Some(history.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::operation::completion_text;
    use crate::report::sample::{Sample, assert_well_formed, operations};
    use ordeal_workloads::WorkloadName;
    use ordeal_workloads::check::DEFAULT_BUDGET;

    #[test]
    fn stale_read_cannot_follow_the_prefix() {
        let sample = Sample::violated();
        let clients = sample.clients();
        let anomaly = &sample.verdict.consistency.findings[0].anomalies[0];
        let order =
            LinearizablePrefix::of(anomaly, &clients.operations).expect("the key is a register");
        let read = order.impossible().unwrap();
        assert_eq!(completion_text(read, &Subject::default()), "1");
        let page = order.render().into_string();
        assert_well_formed(&page);
        let last = page.rfind("<tr").unwrap();
        assert!(
            page[last..].starts_with("<tr class=\"impossible\">"),
            "{page}"
        );
        assert!(page[..last].contains("<strong>2</strong>"), "{page}");
    }

    #[test]
    fn report_blames_the_repair_and_not_the_blocked_read() {
        let script = "write 2 ok; write 1 info; read null 1; read null 2; read null 2";
        let mut sample = Sample::violated();
        sample.history.clear();
        for operation in operations(script) {
            let mut completion = operation.completion.unwrap();
            completion.f.clone_from(&operation.invocation.f);
            completion.key.clone_from(&operation.invocation.key);
            sample.history.extend([operation.invocation, completion]);
        }
        let check = WorkloadName::REGISTER.build(2).checks().remove(0);
        let finding = check.run(&sample.history, &DEFAULT_BUDGET).unwrap().finding;
        assert_eq!(finding.anomalies[0].events[0], 4);
        sample.verdict.consistency.findings = vec![finding];
        let sentence = sample.render(|report| report.anomalies[0].text.sentence.clone());
        insta::assert_snapshot!(sentence);
    }

    #[test]
    fn only_registers_have_a_prefix() {
        let mut sample = Sample::violated();
        for event in &mut sample.history {
            event.f = "enqueue".into();
        }
        let anomaly = &sample.verdict.consistency.findings[0].anomalies[0];
        assert!(LinearizablePrefix::of(anomaly, &sample.clients().operations).is_none());
    }
}
