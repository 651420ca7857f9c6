//! States an anomaly of a run in one sentence: its name, the operation, the node and the time.
//!
//! The sentence is built from the anomaly's kind and operations, and claims only what they show.

use super::figure::at;
use super::operation::{brief, completion_text, end, invocation_text, result_text};
use super::term::{phenomenon, term};
use crate::diagnosis::{Proof, prove, written};
use crate::verdict::Verdict;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::render::counted;
use ordeal_workloads::internal::PROBE_KEY;
use ordeal_workloads::pairing::Operation;

/// A one-sentence statement of an anomaly, and the operations that it mentions.
pub(super) struct Claim<'a> {
    pub(super) sentence: String,
    /// The operation whose result shows the anomaly.
    pub(super) observer: &'a Operation,
    /// The operation that `observer` contradicts, if there is a single one.
    pub(super) contradicted: Option<&'a Operation>,
}

impl<'a> Claim<'a> {
    fn new(name: &str, text: &str, observer: &'a Operation, other: Option<&'a Operation>) -> Self {
        Claim {
            sentence: format!("{name}: {text}."),
            observer,
            contradicted: other,
        }
    }
}

/// What the `node` of an operation is known to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Voice {
    /// The node that answered.
    Responder,
    /// Only the node that the request was sent to. A driver may have routed it to another one.
    Addressee,
}

impl Voice {
    pub(super) fn of(verdict: &Verdict) -> Self {
        if verdict.knows_responders() {
            Voice::Responder
        } else {
            Voice::Addressee
        }
    }
}

/// States `anomaly`, or returns `None` if its operations do not support a sentence.
///
/// `witnesses` are the anomaly's operations, starting with the one that the checker blames.
/// `history` must contain every operation on their keys, in order of invocation.
pub(super) fn claim<'a>(
    anomaly: &Anomaly,
    witnesses: &[&'a Operation],
    history: &'a [Operation],
    voice: Voice,
) -> Option<Claim<'a>> {
    let (kind, observer) = (anomaly.kind.as_str(), *witnesses.first()?);
    let name = term("", kind);
    let (statement, count) = (response(observer, voice), witnesses.len());
    let clause = match (kind, phenomenon(kind)) {
        ("nonlinearizable", _) => {
            return Some(match prove(anomaly, witnesses, history) {
                Some((observer, proof)) => diagnosed(observer, proof, voice),
                None => unexplained(observer, voice),
            });
        }
        ("lost_write" | "lost_lock" | "lost_release" | "forgotten_id" | "stale_read", _) => {
            return missing_write(&name, witnesses, kind != "stale_read", voice);
        }
        ("resurrected", _) => return missing_write(&name, witnesses, true, voice),
        ("undecided", _) => return None,
        // Older verdicts list the operations of the other kinds in no particular order.
        _ if anomaly.details.fields().is_null() => return None,
        (_, Some(("G1a", _))) => ", although it read from an aborted transaction".to_owned(),
        (_, Some(("G1b", _))) => ", although it read an intermediate value".to_owned(),
        (_, Some(_)) => format!(
            ", in a dependency cycle of {}",
            counted(count, "transaction")
        ),
        ("lost-element", _) if observer.invocation.f == "enqueue" => {
            ", but the element was never dequeued".to_owned()
        }
        ("denied_lock", _) => ", although that client held the lock".to_owned(),
        // The checker names the key and the values, which the whole transaction would hide.
        (_, None) if observer.invocation.f == "txn" => return None,
        (_, None) => String::new(),
    };
    let text = format!("{statement}{clause}");
    Some(Claim::new(&name, &text, observer, None))
}

/// Returns the statement of an anomaly that the model of a custom workload found. The anomalies of
/// its checker keep their own messages.
pub(super) fn custom_claim<'a>(
    anomaly: &Anomaly,
    witnesses: &[&'a Operation],
    voice: Voice,
) -> Option<Claim<'a>> {
    let is_searched = anomaly.kind == "nonlinearizable" && anomaly.details["blocked"].is_array();
    let observer = witnesses.first().filter(|_| is_searched)?;
    Some(unexplained(observer, voice))
}

fn unexplained(observer: &Operation, voice: Voice) -> Claim<'_> {
    let (statement, object) = (response(observer, voice), key(observer));
    let text = format!("{statement}, which no order of the operations on {object} explains");
    Claim::new(&term("", "nonlinearizable"), &text, observer, None)
}

fn diagnosed<'a>(observer: &'a Operation, diagnosis: Proof<'a>, voice: Voice) -> Claim<'a> {
    let claim = |name: &str, clause: &str, contradicted| {
        let text = format!("{}, {clause}", response(observer, voice));
        Claim::new(name, &text, observer, contradicted)
    };
    match diagnosis {
        Proof::Stale(newer) => {
            let name = match observer.invocation.f.as_str() {
                "read" => "Stale read",
                _ => "Stale compare-and-set",
            };
            let write = match newer.invocation.f.as_str() {
                "cas" => "a compare-and-set to",
                _ => "write",
            };
            let earlier = match written(newer).filter(|it| !it.is_null()).map(brief) {
                Some(value) => format!("{write} {value} was acknowledged at {}", time(newer)),
                None => response(newer, voice),
            };
            claim(name, &format!("after {earlier}"), Some(newer))
        }
        Proof::Unwritten => claim("Read of an unwritten value", "which no client wrote", None),
        Proof::FailedWrite(write) => {
            let clause = format!("but the write of that value failed at {}", time(write));
            claim("Read of a failed write", &clause, Some(write))
        }
        Proof::FutureWrite(write) => {
            let invoked = at(write.invoked());
            let clause = format!("before the write of that value began at {invoked}");
            claim("Future read", &clause, Some(write))
        }
        Proof::AppliedTwice(write) => {
            let clause = format!("which includes {} twice", invocation_text(write));
            claim("Duplicated write", &clause, Some(write))
        }
        Proof::HeldTwice(first) => {
            let (holder, since) = (brief(&first.invocation.value), time(first));
            let clause = format!("while {holder} had held it since {since}");
            claim("Lock held twice", &clause, Some(first))
        }
    }
}

/// States that a later operation does not reflect a write, which is the earliest of `witnesses`.
fn missing_write<'a>(
    name: &str,
    witnesses: &[&'a Operation],
    is_loss: bool,
    voice: Voice,
) -> Option<Claim<'a>> {
    let all = || witnesses.iter().copied();
    let write = all().min_by_key(|one| one.invocation.index)?;
    let observer = all().find(|one| one.invocation.index != write.invocation.index)?;
    let result = &observer.success()?.value;
    let is_acknowledged = write.success().is_some() && write.completed() < Some(observer.invoked());
    let (operation, node) = (invocation_text(write), node(observer));
    // A collection or a sum reflects many writes, so its value would not show what is missing.
    let is_aggregate = result.is_array() || result.is_object() || write.invocation.f == "add";
    let read = format!("the read sent to {node} at {}", at(observer.invoked()));
    let omission = format!("{read} does not include it");
    let (written, time) = (response(write, voice), time(write));
    let text = match (is_aggregate, is_acknowledged) {
        _ if write.invocation.f == "remove" => {
            format!("{written}, but {read} still includes the element")
        }
        (true, false) if result.is_array() => format!("{operation} had been read, but {omission}"),
        (true, true) if !is_loss => {
            format!("{read} does not include {operation}, which was acknowledged at {time}")
        }
        (true, _) => format!("{written}, but {omission}"),
        (false, _) => format!("{written}, but {}", response(observer, voice)),
    };
    Some(Claim::new(name, &text, observer, Some(write)))
}

/// Describes the response to `operation`: `n3 returned 3032 for key 2 at 6.020 s`, or
/// `read k2 (sent to n3) returned 3032 at 6.020 s`.
fn response(operation: &Operation, voice: Voice) -> String {
    let (node, time) = (node(operation), time(operation));
    let (invocation, request) = (&operation.invocation, invocation_text(operation));
    let Some(success) = operation.success() else {
        let outcome = completion_text(operation);
        return format!("{request} (sent to {node}) ended at {time} ({outcome})");
    };
    let is_rejected = success.value == false;
    if voice == Voice::Addressee {
        let sent = format!("(sent to {node})");
        return match (invocation.f.as_str(), result_text(operation)) {
            ("txn", _) => format!("the transaction [{request}] {sent} committed at {time}"),
            ("cas" | "release", _) if is_rejected => {
                format!("{request} {sent} was rejected at {time}")
            }
            ("acquire", _) => format!("{request} {sent} was granted at {time}"),
            (_, Some(value)) => format!("{request} {sent} returned {value} at {time}"),
            (_, None) => format!("{request} {sent} was acknowledged at {time}"),
        };
    }
    match (invocation.f.as_str(), result_text(operation)) {
        ("txn", _) => format!("{node} committed the transaction [{request}] at {time}"),
        ("cas" | "release", Some(_)) if is_rejected => {
            format!("{node} rejected {request} at {time}")
        }
        ("acquire", _) => {
            let (lock, holder) = (key(operation), brief(&invocation.value));
            format!("{node} granted the lock on {lock} to {holder} at {time}")
        }
        ("read", Some(value)) if invocation.key.is_some() => {
            format!("{node} returned {value} for {} at {time}", key(operation))
        }
        (_, Some(value)) => format!("{node} returned {value} for {request} at {time}"),
        (_, None) => format!("{node} acknowledged {request} at {time}"),
    }
}

fn node(operation: &Operation) -> &str {
    operation.node().unwrap_or("a node")
}

fn key(operation: &Operation) -> String {
    match &operation.invocation.key {
        None => "the object".to_owned(),
        Some(key) if key.as_u64() == Some(PROBE_KEY.0) => "the recovery probe's key".to_owned(),
        Some(key) => format!("key {}", brief(key)),
    }
}

fn time(operation: &Operation) -> String {
    at(end(operation))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::operations;

    #[test]
    fn each_kind_of_anomaly_has_a_sentence() {
        let txns = r#"txn [["append",1,5]] ok; txn [["r",1,null]] [["r",1,[5]]]"#;
        let cases = [
            ("nonlinearizable", "write 1 ok; write 2 ok; read null 1"),
            (
                "nonlinearizable",
                "write 1 ok; write 2 info; read null 2; read null 1",
            ),
            ("nonlinearizable", "write 1 ok; write 2 ok; cas [1,3] true"),
            ("nonlinearizable", "write 1 ok; cas [1,2] true; read null 1"),
            ("nonlinearizable", r#"write 1 ok; read null "ERR""#),
            ("nonlinearizable", "write 7 fail; read null 7"),
            ("nonlinearizable", "read null 7; write 7 ok"),
            ("nonlinearizable", "write 1 ok; cas [1,2] false"),
            ("nonlinearizable", "acquire 10 1; acquire 20 2"),
            ("lost_write", "write 2 ok; read null 1"),
            ("lost_write", "add 2 ok; read-set null [1]"),
            ("nonlinearizable", "write 1 ok; delete null ok; read null 1"),
            ("resurrected", "delete null ok; read null 1"),
            ("resurrected", "remove 2 ok; read-set null [2]"),
            ("lost_lock", "acquire 10 1; release 10 false"),
            ("denied_lock", "acquire 10 1; release 10 false"),
            ("stale_read", "add 2 ok; read-set null [1]"),
            ("stale_read", "add 2 info; read-set null [1]"),
            ("forgotten_id", "generate null 4; generate null 4"),
            ("lost-element", "enqueue 5 ok"),
            ("duplicate-id", "generate null 4; generate null 4"),
            ("G1a", txns),
            ("G1b", txns),
            ("G1c", txns),
            ("G-single-realtime", txns),
        ];
        let lines = cases.map(|(kind, script)| {
            let history = operations(script);
            let witnesses: Vec<&Operation> = history.iter().rev().collect();
            let [known, unknown] = [Voice::Responder, Voice::Addressee].map(|voice| {
                let claim = claim(&Anomaly::new(kind, &""), &witnesses, &history, voice);
                claim.unwrap().sentence
            });
            format!("{kind}: {script}\n  => {known}\n  => {unknown}")
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn lost_write_is_found_in_either_order() {
        let history = operations("write 2 ok; read null 1");
        let (write, read) = (&history[0], &history[1]);
        for witnesses in [[write, read], [read, write]] {
            let anomaly = Anomaly::new("lost_write", &"");
            let claim = claim(&anomaly, &witnesses, &history, Voice::Responder).unwrap();
            assert_eq!((claim.observer, claim.contradicted), (read, Some(write)));
        }
    }
}
