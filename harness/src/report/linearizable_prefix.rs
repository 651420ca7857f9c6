//! The order that time forces upon an object's operations, what the object held after each, and the
//! answer that has no place in it.
//!
//! ```text
//!   1   write k3 = 1   p1   n1, term 1   k3 holds 1
//!   2   write k3 = 2   p1   n2, term 2   k3 holds 2
//!   ✗   read k3 → 1    p2   n1, term 1   impossible: there it would return 2
//! ```
//!
//! A verdict names the operations that contradict each other, not how far an order of them gets.
//! That is found again by the same search, among what was done to the same object.

use super::figure::count;
use super::operation::{attributed, key_text, timing, with_result};
use super::table::{TableRow, figure, table};
use maud::{Markup, html};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::{History, HistoryBuilder, Outcome, Reason};
use ordeal_checker::linearizability::{Contradiction, Decision, Step, Stuck, Telling, check};
use ordeal_checker::model::{CasRegister, RegisterOp, RegisterRet};
use ordeal_workloads::pairing::{Ending, Operation};
use ordeal_workloads::{Op, Ret};

/// An object with more operations is not searched again for the sake of a page.
const OPERATIONS_MAX: usize = 20_000;
/// What that search may cost: a key of a run takes a few thousand states.
const STATES_MAX: u64 = 1_000_000;
/// How many steps are told, the last ones.
const STEPS_MAX: usize = 14;

/// How far an order of the operations on one object gets, and what stops it.
pub(super) struct LinearizablePrefix<'a> {
    /// What was done to the object, in order of invocation.
    operations: Vec<&'a Operation>,
    found: Contradiction,
    /// The object in words: `k3`.
    object: String,
}

impl<'a> LinearizablePrefix<'a> {
    /// Of a register that is not linearizable; `told` are operations in order of invocation.
    pub(super) fn of(anomaly: &Anomaly, told: &'a [Operation]) -> Option<Self> {
        if anomaly.kind != "nonlinearizable" {
            return None;
        }
        let is_witness = |one: &&Operation| anomaly.events.contains(&one.invocation.index);
        let witness = told.iter().find(is_witness)?;
        let key = &witness.invocation.key;
        let operations: Vec<&Operation> = told
            .iter()
            .filter(|one| one.invocation.key == *key)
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

    /// The operation whose answer has no place in the order.
    pub(super) fn impossible(&self) -> Option<&'a Operation> {
        let mut stuck = self.found.prefix.stuck.iter();
        let one = stuck.find(|one| !one.can_follow)?;
        Some(self.operation(&one.telling))
    }

    /// The last operation that changed what the object held before that.
    pub(super) fn writer(&self) -> Option<&'a Operation> {
        let writer = self.found.prefix.writer.as_ref()?;
        Some(self.operation(writer))
    }

    /// The history that was searched is made of these operations, in this order.
    fn operation(&self, telling: &Telling) -> &'a Operation {
        self.operations[telling.operation.0]
    }

    /// Step by step, the impossible operation last.
    pub(super) fn drawn(&self) -> Markup {
        let steps = &self.found.steps;
        let hidden = steps.len().saturating_sub(STEPS_MAX);
        let told = steps.iter().enumerate().skip(hidden);
        let rows = told.map(|(rank, step)| self.step(rank + 1, step));
        let stuck = self.found.prefix.stuck.iter().take(STEPS_MAX);
        let rows = rows.chain(stuck.map(|stuck| self.stuck(stuck)));
        let holds = format!("then {} holds", self.object);
        let heads = [
            "step",
            "operation",
            "client",
            "answered by",
            "when",
            holds.as_str(),
        ];
        html! {
            p.forced {
                "An answer must fit into one order of all operations on " (self.object)
                ", in which what was over comes before what began later. This is how far any such \
                 order gets:"
            }
            @if hidden > 0 {
                p.note { "After " (count(hidden as u64, "earlier step")) "." }
            }
            div.order { (table(&heads, rows)) }
            @if let Some(late) = &self.found.late {
                p.note {
                    (attributed(self.operation(late)))
                    " would have explained it, but was asked for only later."
                }
            }
        }
    }

    fn step(&self, rank: usize, step: &Step) -> TableRow {
        let state = match (&step.state, step.is_needed) {
            (Some(state), _) => html! { strong { (state) } },
            (None, _) => html! { span.note { "the same" } },
        };
        let rank = html! {
            (rank)
            @if !step.is_needed { span.note title=(ANY_TIME) { " *" } }
        };
        self.row("", rank, &step.telling, state)
    }

    fn stuck(&self, stuck: &Stuck) -> TableRow {
        let why = match (&stuck.instead, stuck.can_follow) {
            (_, true) => html! { "possible, but then the others are not" },
            (Some(instead), _) => html! { strong { "impossible" } ": there it would " (instead) },
            (None, _) => html! {
                strong { "impossible" } ": " (self.object) " holds " (self.found.prefix.state)
            },
        };
        let class = if stuck.can_follow { "" } else { "impossible" };
        self.row(class, html! { "✗" }, &stuck.telling, why)
    }

    fn row(&self, class: &'static str, rank: Markup, telling: &Telling, last: Markup) -> TableRow {
        let one = self.operation(telling);
        let cells = vec![
            rank,
            html! { strong { (with_result(one)) } },
            html! { (one.process()) },
            html! { (place(one)) },
            figure(timing(one)),
            last,
        ];
        TableRow { class, cells }
    }
}

/// What an operation is that no client's answer puts in its place.
const ANY_TIME: &str =
    "Nobody knows when it took effect, or whether: it is put where it helps most.";

/// `n1, term 3`.
fn place(operation: &Operation) -> String {
    let node = operation.node().unwrap_or("–");
    match operation.term() {
        Some(term) => format!("{node}, term {term}"),
        None => node.to_owned(),
    }
}

/// As the checker takes them: each has its place here as its number there.
fn history(operations: &[&Operation]) -> Option<History<RegisterOp, RegisterRet>> {
    let mut history = HistoryBuilder::new();
    for one in operations {
        let op = Op::from_event(&one.invocation).ok()?;
        history
            .invoke(one.process(), one.invoked(), op.on_register()?)
            .ok()?;
        if let (Some(event), Some(time)) = (&one.completion, one.completed()) {
            let reason = || Reason(String::new());
            let outcome = match one.ending() {
                Ending::Ok => Outcome::Ok(Ret::from_event(&op, event).ok()?.of_register()?),
                Ending::Fail => Outcome::Fail(reason()),
                Ending::Info => Outcome::Info(reason()),
            };
            history.complete(one.process(), time, outcome).ok()?;
        }
    }
    Some(history.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::operation::{completion_text, invocation_text};
    use crate::report::sample::{Sample, assert_well_formed};

    #[test]
    fn a_stale_read_has_no_place_after_the_write_that_it_missed() {
        let sample = Sample::violated();
        let clients = sample.clients();
        let anomaly = &sample.verdict.consistency.findings[0].anomalies[0];
        let order = LinearizablePrefix::of(anomaly, &clients.operations)
            .expect("the register is searched again");
        assert_eq!(completion_text(order.impossible().unwrap()), "1");
        assert_eq!(invocation_text(order.writer().unwrap()), "write k3 = 2");
        let page = order.drawn().into_string();
        assert_well_formed(&page);
        let last = page.rfind("<tr").unwrap();
        assert!(
            page[last..].starts_with("<tr class=\"impossible\">"),
            "{page}"
        );
        assert!(page[last..].contains("there it would return 2"), "{page}");
        assert!(page[..last].contains("<strong>2</strong>"), "{page}");
    }

    #[test]
    fn what_is_no_register_has_no_such_order() {
        let mut sample = Sample::violated();
        for event in &mut sample.history {
            event.f = "enqueue".into();
        }
        let anomaly = &sample.verdict.consistency.findings[0].anomalies[0];
        assert!(LinearizablePrefix::of(anomaly, &sample.clients().operations).is_none());
    }
}
