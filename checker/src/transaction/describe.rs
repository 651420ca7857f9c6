//! Transactions, and what they saw, in words.

use super::log::{ObservedValue, OutcomeKind, TransactionLog};
use super::reason::Reasons;
use super::{Elements, Kind, Step};
use crate::history::Time;

/// So many elements of a list are written out; of a longer one its end.
const ELEMENTS_MAX: usize = 8;
/// So many transactions are introduced.
pub(crate) const TRANSACTIONS_MAX: usize = 12;
/// So many steps of a transaction are written out.
const STEPS_MAX: usize = 12;

/// An edge of a cycle that is to be explained.
#[derive(Clone, Copy)]
pub(super) struct NamedEdge<'n> {
    /// The two transactions, by their indices in the log.
    pub(super) indices: (u32, u32),
    /// What the message calls them: `T1`, `T2`.
    pub(super) names: (&'n str, &'n str),
    pub(super) why: Reasons,
}

/// What a kind of violation is, for somebody who does not know its name.
pub(super) fn title(kind: &str) -> String {
    let orders = [
        ("-process", ", with the order within a process"),
        ("-realtime", ", with the order in time"),
    ];
    let mut with_order = orders.iter();
    let with_order = with_order.find_map(|(end, order)| Some((kind.strip_suffix(end)?, *order)));
    let (name, order) = with_order.unwrap_or((kind, ""));
    let title = match name {
        "G-single" if !order.is_empty() => {
            "Stale read: one of them missed a write that it must come after"
        }
        "G0" => "Dirty write: what they wrote is in no one order",
        "G1c" => "Circular flow: each of them comes after the other, by what it saw or overwrote",
        "G-single" => "Read skew: one of them missed a write that it must come after",
        "G-nonadjacent" => "Long fork: they saw the writes of others in different orders",
        "G2-item" => "Write skew: they missed each other's writes",
        "G1a" => "Aborted read: what a failed transaction wrote was seen",
        "dirty-update" => "Dirty update: what a failed transaction wrote was built upon",
        "G1b" => "Intermediate read: only a part of what was written together was seen",
        "internal" => "A transaction that contradicts itself",
        "incompatible-order" => "One list, seen in two orders",
        "duplicate-elements" => "One element, seen twice in a list",
        "garbage-read" => "A read of what nobody wrote",
        "lost-update" => "Lost update: two of them went on from the same version",
        other => other,
    };
    format!("{title}{order}")
}

/// `[1, 2]`; of a long list how much there is, and its end.
pub(super) fn in_brackets(elements: &Elements) -> String {
    let length = elements.len();
    let left_out = if length > ELEMENTS_MAX {
        length - ELEMENTS_MAX / 2
    } else {
        0
    };
    let mut words: Vec<String> = Vec::new();
    if left_out > 0 {
        words.push(format!("({left_out} more)"));
    }
    words.extend(elements.iter().skip(left_out).map(|one| one.to_string()));
    format!("[{}]", words.join(", "))
}

/// A register's value, or that it has none.
pub(super) fn or_nil(value: Option<i64>) -> String {
    value.map_or_else(|| "nil".to_owned(), |value| value.to_string())
}

/// ` (0.012000 s)`; nothing where the times of the log are those of no clock.
pub(super) fn when(log: &TransactionLog, time: Time) -> String {
    if log.has_clock {
        format!(" ({time})")
    } else {
        String::new()
    }
}

/// What a read saw of the object of that number.
pub(super) fn seen(log: &TransactionLog, object: u32, seen: ObservedValue) -> String {
    match seen {
        ObservedValue::List(version) => in_brackets(&log.versions(object).elements(version)),
        ObservedValue::Value(value) => or_nil(value),
    }
}

fn step(log: &TransactionLog, step: &Step) -> String {
    match step {
        Step::Append(name, value) => format!("append {name} {value}"),
        Step::Write(name, value) => format!("write {name} {value}"),
        Step::Read(name, Some(seen)) => {
            let seen = match log.kind() {
                Kind::ListAppend => in_brackets(seen),
                Kind::RwRegister => or_nil(seen.iter().next()),
            };
            format!("read {name} → {seen}")
        }
        Step::Read(name, None) => format!("read {name}"),
    }
}

/// `T1 is p3's (append x 1)`, `T2 is p4's (read x → [1]), whose result is unknown`, each on a
/// line.
pub(super) fn introduce(log: &TransactionLog, indices: &[u32]) -> String {
    let first = (1..).zip(indices).take(TRANSACTIONS_MAX);
    let each = first.map(|(number, index)| {
        let all = log.steps(*index);
        let first = all.iter().take(STEPS_MAX);
        let mut words: Vec<String> = first.map(|one| step(log, one)).collect();
        if all.len() > STEPS_MAX {
            words.push(format!("{} more steps", all.len() - STEPS_MAX));
        }
        let ended = match log.outcome(*index) {
            OutcomeKind::Ok => "",
            OutcomeKind::Fail => ", which certainly failed",
            OutcomeKind::Info => ", whose result is unknown",
        };
        let who = log.process(*index);
        format!("T{number} is {who}'s ({}){ended}", words.join(", "))
    });
    let mut each: Vec<String> = each.collect();
    if indices.len() > TRANSACTIONS_MAX {
        let more = indices.len() - TRANSACTIONS_MAX;
        each.push(format!("There are {more} more"));
    }
    each.join(".\n")
}
