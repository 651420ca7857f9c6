//! The wording of the findings about transactions.
//!
//! An anomaly is rendered as a sentence that stands alone, then its transactions, which are
//! numbered T1, T2 and so on, then the edges of its cycle, and finally the levels that it violates.

pub(super) mod edge;
mod summary;

use std::fmt::{self, Display, Formatter};

use serde_json::Value;

use super::{counted, grouped};
use crate::history::EventKind;
use crate::transaction::facts::{
    Contents, Dependency, Difference, Edge, Evidence, KeyAnomaly, StepFacts, Transaction, Violation,
};
use crate::transaction::{Level, Precedence};

/// Formats a key without the quotes that JSON puts around a string.
fn key_name(key: &Value) -> String {
    key.as_str().map_or_else(|| key.to_string(), str::to_owned)
}

fn or_nil(value: &Value) -> String {
    if value.is_null() {
        "nil".to_owned()
    } else {
        value.to_string()
    }
}

/// Returns the common name of the anomaly `kind`, followed by Adya's name if it has one.
fn title(kind: &str) -> String {
    let base = kind
        .trim_end_matches("-process")
        .trim_end_matches("-realtime");
    let name = match base {
        "G0" => "Write cycle",
        "G1a" => "Aborted read",
        "G1b" => "Intermediate read",
        "G1c" => "Circular information flow",
        "G-single" if base != kind => "Stale read",
        "G-single" => "Read skew",
        "G-nonadjacent" => "Long fork",
        "G2-item" => "Write skew",
        "dirty-update" => "Dirty update",
        "lost-update" => "Lost update",
        "fractured-read" => "Fractured read",
        "missed-own-write" => "Missed own write",
        "causal-violation" => "Causality violation",
        "future-read" => "Future read",
        "internal" => "Internal inconsistency",
        "incompatible-order" => "Incompatible order",
        "duplicate-elements" => "Duplicate element",
        "garbage-read" => "Garbage read",
        other => other,
    };
    if kind.starts_with('G') {
        format!("{name} ({kind})")
    } else {
        name.to_owned()
    }
}

impl Display for Violation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: {}.", title(&self.kind), headline(self))?;
        for (number, transaction) in (1..).zip(&self.transactions) {
            writeln!(f, "T{number} {transaction}")?;
        }
        let omitted = self.indices.len() - self.transactions.len();
        if omitted > 0 {
            writeln!(f, "({} not shown)", counted(omitted, "more transaction"))?;
        }
        if let Evidence::Cycle { edges } = &self.evidence {
            for edge in edges {
                let [from, to] = [edge.from, edge.to].map(|index| format!("T{}", index + 1));
                let reason = edge::explain(edge, &from, &to);
                writeln!(f, "{from} precedes {to} ({}): {reason}.", edge.dependency)?;
            }
        }
        match self.rules_out {
            Level::StrictSerializable => {
                f.write_str("This violates strict serializability, but no weaker level.")
            }
            level => write!(f, "This violates {level} and all stronger levels."),
        }
    }
}

/// Describes `violation` in one sentence that refers to its transactions by their processes.
fn headline(violation: &Violation) -> String {
    let names = violation
        .transactions
        .iter()
        .map(|one| one.process.to_string());
    let names: Vec<String> = names.collect();
    let transactions = counted(violation.indices.len(), "transaction");
    let t1 = names.first().map_or("", String::as_str);
    let t2 = names.get(1).map_or(t1, String::as_str);
    match &violation.evidence {
        Evidence::Cycle { edges } => {
            let cycle = format!("{transactions} form a dependency cycle");
            let listed = edges
                .iter()
                .filter(|edge| edge.from.max(edge.to) < names.len());
            match listed.min_by_key(|edge| salience(edge)) {
                Some(edge) => {
                    let reason = edge::explain(edge, &names[edge.from], &names[edge.to]);
                    format!("{cycle}, in which {reason}")
                }
                None => cycle,
            }
        }
        Evidence::WriteCycle { includes_reads } => {
            let verb = if *includes_reads {
                "read or overwrote"
            } else {
                "overwrote"
            };
            let order = match violation.rules_out.precedence() {
                Precedence::None => "",
                Precedence::Process => " or followed it in the same process",
                Precedence::RealTime => " or began after it completed",
            };
            format!(
                "{transactions} form a cycle in which each {verb} a write of the previous \
                 one{order}, starting with a transaction of {t1}"
            )
        }
        Evidence::NoOrder => format!(
            "no order of the writes explains the reads of {transactions}, starting with a \
             transaction of {t1}"
        ),
        Evidence::Key { key, anomaly } => {
            let headline = key_headline(&key_name(key), anomaly, t1, t2);
            match difference(anomaly) {
                Some(difference) => format!("{headline}; {difference}"),
                None => headline,
            }
        }
    }
}

fn difference(anomaly: &KeyAnomaly) -> Option<&Difference> {
    match anomaly {
        KeyAnomaly::InternalRead { difference, .. }
        | KeyAnomaly::IncompatibleReads { difference, .. }
        | KeyAnomaly::WrongInitialValue { difference, .. }
        | KeyAnomaly::ConflictingInitialValues { difference, .. } => difference.as_ref(),
        _ => None,
    }
}

impl Display for Difference {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let [read, other] = [&self.read, &self.other]
            .map(|element| element.as_ref().map_or("no element".to_owned(), or_nil));
        let position = grouped(self.position);
        write!(
            f,
            "the lists first differ at position {position} ({read} versus {other})"
        )
    }
}

/// Returns the priority of `edge` for being named in the headline; the lowest wins. A missed write
/// is usually the clearest symptom.
fn salience(edge: &Edge) -> u8 {
    match edge.dependency {
        Dependency::Rw => 0,
        Dependency::Wr => 1,
        Dependency::Ww => 2,
        Dependency::Process | Dependency::Realtime => 3,
    }
}

/// Describes an anomaly on a single `key`. `t1` and `t2` name its first two transactions.
fn key_headline(key: &str, anomaly: &KeyAnomaly, t1: &str, t2: &str) -> String {
    match anomaly {
        KeyAnomaly::AbortedRead { value } => {
            format!("{t1} read {value} from key {key}, but {t2} wrote it in a failed transaction")
        }
        KeyAnomaly::IntermediateRead { value, next } => format!(
            "{t1} read {value} from key {key} but not {next}, which {t2} wrote later in the same \
             transaction"
        ),
        KeyAnomaly::DirtyUpdate { aborted, written } => format!(
            "{t1} wrote {written} to key {key} on top of {aborted}, which {t2} wrote in a failed \
             transaction"
        ),
        KeyAnomaly::FutureRead { value } => {
            format!("{t1} read {value} from key {key} before writing it in the same transaction")
        }
        KeyAnomaly::InternalRead {
            earlier_read,
            written,
            read,
            ..
        } => {
            let earlier = earlier_steps(earlier_read.as_ref(), written.as_ref());
            format!("{t1} read {read} from key {key} after {earlier} in the same transaction")
        }
        KeyAnomaly::OwnWritesContradicted { read } => {
            format!("a read of key {key} returned {read}, contrary to the order of {t1}'s steps")
        }
        KeyAnomaly::IncompatibleReads { read, other, .. } => format!(
            "{t1} read {read} from key {key} and {t2} read {other}, but neither is a prefix of \
             the other"
        ),
        KeyAnomaly::ReorderedAppends { first, second } => format!(
            "{t1} read {second} before {first} in key {key}, but {t2} appended them in the \
             opposite order"
        ),
        KeyAnomaly::DuplicateElement {
            value, positions, ..
        } => duplicate_headline(key, value, *positions, t1),
        KeyAnomaly::GarbageRead { value, read } => {
            format!("{t1} read {read} from key {key}, but no transaction appended {value}")
        }
        KeyAnomaly::WrongInitialValue { read, initial, .. } => {
            format!("{t1} read {read} from key {key}, but its initial value is {initial}")
        }
        KeyAnomaly::ConflictingInitialValues { read, other, .. } => format!(
            "{t1} read {read} from key {key} and {t2} read {other}, but no transaction wrote \
             either, and only one can be the initial value"
        ),
        KeyAnomaly::ImpossibleRead { read } => {
            format!("{t1} read {read} from key {key}, which no order of the writes explains")
        }
        KeyAnomaly::FracturedRead {
            read,
            missed,
            observed_key,
        } => format!(
            "{t1} read {read} from key {key} and missed {t2}'s write of {missed}, but observed \
             that transaction's write to key {}",
            key_name(observed_key)
        ),
        KeyAnomaly::MissedPredecessor { read, missed } => {
            format!("{t1} read {read} from key {key} and missed {t2}'s preceding write of {missed}")
        }
        KeyAnomaly::LostUpdate { read } => format!(
            "{t1} and {t2} both read {read} from key {key} and then wrote to it, so neither saw \
             the other's write"
        ),
    }
}

fn duplicate_headline(key: &str, value: &Value, positions: [usize; 2], reader: &str) -> String {
    let [first, second] = positions.map(grouped);
    format!("{reader} read {value} twice from key {key}, at positions {first} and {second}")
}

/// Describes the earlier accesses of a transaction to one key: `reading [1] and appending [2]`.
fn earlier_steps(read: Option<&Contents>, written: Option<&Contents>) -> String {
    let read = read.map(|read| format!("reading {read}"));
    let written = written.map(|written| match written {
        Contents::List { .. } => format!("appending {written}"),
        Contents::Register { .. } => format!("writing {written}"),
    });
    Vec::from_iter(read.into_iter().chain(written)).join(" and ")
}

impl Display for Transaction {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "({}", self.process)?;
        if let Some(position) = self.position {
            write!(f, ", {position}")?;
        }
        match self.outcome {
            EventKind::Fail => f.write_str(", failed")?,
            EventKind::Info => f.write_str(", indeterminate")?,
            EventKind::Ok | EventKind::Invoke => {}
        }
        let steps: Vec<String> = self.steps.iter().map(StepFacts::to_string).collect();
        write!(f, "): {}", steps.join(", "))?;
        if self.omitted_steps > 0 {
            write!(f, ", and {}", counted(self.omitted_steps, "more step"))?;
        }
        Ok(())
    }
}

impl Display for StepFacts {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            StepFacts::Append { key, value } => write!(f, "append {} {value}", key_name(key)),
            StepFacts::Write { key, value } => write!(f, "write {} {value}", key_name(key)),
            StepFacts::Read {
                key,
                read: Some(read),
            } => write!(f, "read {} → {read}", key_name(key)),
            StepFacts::Read { key, read: None } => write!(f, "read {}", key_name(key)),
        }
    }
}

impl Display for Contents {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Contents::Register { value } => f.write_str(&or_nil(value)),
            Contents::List { omitted, elements } => {
                let omitted = (*omitted > 0).then(|| format!("({} more)", grouped(omitted)));
                let items = omitted.into_iter().chain(elements.iter().map(or_nil));
                write!(f, "[{}]", Vec::from_iter(items).join(", "))
            }
        }
    }
}
