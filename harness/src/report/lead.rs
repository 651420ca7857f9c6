//! States an anomaly of a run in one sentence: its name, the operation, the node and the time.
//!
//! The sentence is built from the anomaly's kind and its *witnesses*, which are the operations that
//! the check cites, and claims only what they show. The *observer* is the witness whose result is
//! illegal.

use super::figure::at;
use super::operation::write_text;
use super::response::{Voice, key, node, response, time};
use super::term::{Statement, term};
use super::transaction::steps;
use super::value::brief;
use crate::checks::diagnosis::{Proof, Subject, illegal_result, prove, written, wrong_sum};
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::details;
use ordeal_checker::finding::Anomaly;
use ordeal_workloads::pairing::Operation;
use serde::Deserialize;
use serde_json::Value;

/// A one-sentence statement of an anomaly, and the operations that it mentions.
pub(super) struct Claim<'a> {
    pub(super) statement: Statement,
    /// The operation whose result shows the anomaly.
    pub(super) observer: &'a Operation,
    /// The operation that `observer` contradicts, if there is a single one.
    pub(super) contradicted: Option<&'a Operation>,
}

impl<'a> Claim<'a> {
    fn new(
        kind: &AnomalyKind,
        text: &str,
        observer: &'a Operation,
        contradicted: Option<&'a Operation>,
    ) -> Self {
        Claim {
            statement: Statement {
                title: Some(term(kind)),
                body: format!("{text}."),
            },
            observer,
            contradicted,
        }
    }
}

/// The details of an anomaly whose transactions form a cycle.
#[derive(Deserialize)]
struct DependencyCycle {
    edges: Vec<Edge>,
}

/// The kind of an edge in a [`DependencyCycle`].
#[derive(PartialEq, Deserialize)]
enum Dependency {
    /// An anti-dependency: one transaction read a key, and missed a write of the other.
    #[serde(rename = "rw")]
    ReadWrite,
    #[serde(other)]
    Other,
}

/// An edge of a dependency cycle. `from` and `to` are positions in the anomaly's operations.
#[derive(Deserialize)]
struct Edge {
    from: usize,
    to: usize,
    dependency: Dependency,
    #[serde(default)]
    key: Value,
    /// For an anti-dependency, the value that `to` wrote and `from` missed.
    #[serde(default, alias = "written")]
    element: Value,
}

/// The inputs from which the sentence about one anomaly is built.
pub(super) struct Narrator<'n, 'a> {
    pub(super) anomaly: &'n Anomaly,
    /// The anomaly's operations, starting with the one that the checker blames.
    pub(super) witnesses: &'n [&'a Operation],
    /// The keys and elements that the anomaly is about.
    pub(super) subject: &'n Subject,
    /// Whether the sentence may say that a node answered, or only that it received the request.
    pub(super) voice: Voice,
}

impl<'a> Narrator<'_, 'a> {
    /// States the anomaly, or returns `None` if its operations do not support a sentence.
    ///
    /// `kind` is its diagnosis, and `write` the write that it shows to be lost or duplicated.
    /// `history` must contain every operation on the keys of the witnesses, in order of invocation.
    pub(super) fn claim(
        &self,
        kind: &AnomalyKind,
        write: Option<&'a Operation>,
        history: &'a [Operation],
    ) -> Option<Claim<'a>> {
        let observer = *self.witnesses.first()?;
        let is_transaction = observer.invocation.f == "txn";

        // The match is on the kind that the check reported, which may be less specific than the
        // diagnosed `kind`. Some cases have a sentence of their own, and return early. The others
        // yield a clause that follows the description of the observer's response.
        let clause = match (AnomalyKind::named(&self.anomaly.kind), write) {
            (AnomalyKind::NotLinearizable, _) => {
                return Some(match prove(self.anomaly, self.witnesses, history) {
                    Some((observer, proof)) => self.proved(kind, observer, proof),
                    None => self.unexplained(observer),
                });
            }
            (AnomalyKind::WrongSum, Some(write)) => {
                return Some(self.wrong_sum(kind, observer, write));
            }
            (AnomalyKind::DuplicatedWrite, Some(write))
                if write != observer && write.invocation.f != "send" =>
            {
                return Some(self.duplicate(write, observer));
            }
            (AnomalyKind::WrongSum, None)
                if kind.is_loss() || kind.is_final_state() || *kind == AnomalyKind::StaleRead =>
            {
                ", which is less than the sum of the acknowledged additions"
            }
            (stored, _) if kind.is_final_state() && stored != *kind => {
                return self.missing_write(kind);
            }
            (AnomalyKind::StaleRead, _) if is_transaction => return self.stale_transaction(),
            _ if kind.is_loss() && observer.invocation.f == "enqueue" => {
                ", but the element was never dequeued"
            }
            _ if kind.is_loss() || *kind == AnomalyKind::StaleRead => {
                return self.missing_write(kind);
            }
            (AnomalyKind::Undecided, _) => return None,
            // Older verdicts list the witnesses in any order, so the observer is unknown.
            _ if !details::lists_observer_first(self.anomaly) => return None,
            // The checker's own message is better here, because it names the key, the values and
            // the other transactions.
            _ if is_transaction => return None,
            (AnomalyKind::DeniedRelease, _) => ", although that client held the lock",
            _ => "",
        };

        let text = format!("{}{clause}", self.response(observer));
        Some(Claim::new(kind, &text, observer, None))
    }

    /// Returns the statement of an anomaly that the model of a custom workload found. The anomalies
    /// of its checker keep their own messages.
    pub(super) fn custom_claim(&self) -> Option<Claim<'a>> {
        let is_searched = AnomalyKind::named(&self.anomaly.kind) == AnomalyKind::NotLinearizable
            && details::is_from_search(self.anomaly);
        if !is_searched {
            return None;
        }
        let observer = self.witnesses.first()?;
        Some(self.unexplained(observer))
    }

    fn response(&self, operation: &Operation) -> String {
        response(operation, self.subject, self.voice)
    }

    /// States that no order of the operations explains the illegal result. If the checker has
    /// `blamed` an earlier operation, the sentence names that one too.
    fn unexplained(&self, blamed: &'a Operation) -> Claim<'a> {
        let witness = |index| {
            self.witnesses
                .iter()
                .find(|it| it.invocation.index == index)
        };
        let acknowledged = |index| Some(witness(index)?.success()?.time);
        let illegal = illegal_result(self.anomaly, acknowledged).and_then(witness);
        let illegal = illegal.copied().unwrap_or(blamed);

        let is_earlier = blamed != illegal
            && details::blamed_count(self.anomaly) > 0
            && blamed
                .completed()
                .is_some_and(|end| Some(end) <= illegal.completed());
        let earlier = is_earlier.then_some(blamed);

        let results = earlier.into_iter().chain([illegal]);
        let results = Vec::from_iter(results.map(|it| self.response(it))).join(", and ");
        let object = key(illegal);
        let text = format!("{results}, which no order of the operations on {object} explains");
        Claim::new(&AnomalyKind::NotLinearizable, &text, illegal, earlier)
    }

    /// States how `proof` shows that the result of `observer` is impossible.
    fn proved(&self, kind: &AnomalyKind, observer: &'a Operation, proof: Proof<'a>) -> Claim<'a> {
        let clause = match proof {
            Proof::AppliedTwice(write) => return self.duplicate(write, observer),
            Proof::Stale(newer) => self.after(newer),
            Proof::StaleSwap { swap, newer } => format!(
                "which only {} wrote, although that began at {}, {}",
                write_text(swap, self.subject),
                at(swap.invoked()),
                self.after(newer)
            ),
            Proof::Unwritten => "which no client wrote".to_owned(),
            Proof::FailedWrite(write) => {
                format!("but the write of that value failed at {}", time(write))
            }
            Proof::FutureWrite(write) => {
                let invoked = at(write.invoked());
                format!("before the write of that value began at {invoked}")
            }
            Proof::HeldTwice(first) => {
                let holder = brief(&first.invocation.value);
                let since = time(first);
                format!("while {holder} had held it since {since}")
            }
        };
        let text = format!("{}, {clause}", self.response(observer));
        // The proof does not know whether the nodes have had time to agree.
        let proved = proof.kind(observer);
        let kind = if kind.is_final_state() { kind } else { &proved };
        Claim::new(kind, &text, observer, proof.other())
    }

    /// States when `newer` showed that a value had been replaced.
    fn after(&self, newer: &Operation) -> String {
        let write = match newer.invocation.f.as_str() {
            "cas" => "a compare-and-set to",
            _ => "write",
        };
        match written(newer).filter(|value| !value.is_null()).map(brief) {
            Some(value) => format!("after {write} {value} was acknowledged at {}", time(newer)),
            None => format!("after {}", self.response(newer)),
        }
    }

    /// States that `read` shows the effect of `write` more than once.
    fn duplicate(&self, write: &'a Operation, read: &'a Operation) -> Claim<'a> {
        let request = write_text(write, self.subject);
        let invoked = at(write.invoked());
        let text = format!(
            "{request} (sent to {}) was invoked once, at {invoked}, but {} includes it more than \
             once",
            node(write),
            the_read(read)
        );
        Claim::new(&AnomalyKind::DuplicatedWrite, &text, read, Some(write))
    }

    /// States that the counter's sum in `read` is wrong because a write was lost or applied twice,
    /// as `kind` says. A sum does not identify that write, so `write` is named only as a
    /// possibility, unless it is the only candidate for a duplicate.
    fn wrong_sum(
        &self,
        kind: &AnomalyKind,
        read: &'a Operation,
        write: &'a Operation,
    ) -> Claim<'a> {
        let candidates = self
            .witnesses
            .iter()
            .filter(|witness| witness.invocation.f != "read");
        let defect = match kind {
            AnomalyKind::DuplicatedWrite if candidates.count() == 1 => {
                return self.duplicate(write, read);
            }
            AnomalyKind::DuplicatedWrite => "includes a write twice",
            _ => "lacks acknowledged writes",
        };
        let request = write_text(write, self.subject);
        let invoked = at(write.invoked());
        let others = if wrong_sum::is_ambiguous(self.anomaly) {
            " or an earlier write"
        } else {
            ""
        };
        let text = format!(
            "{} {defect}, possibly {request} from {invoked}{others}",
            the_read(read)
        );
        Claim::new(kind, &text, read, Some(write))
    }

    /// States that a transaction missed a write that was acknowledged before it began, if the
    /// cycle has such an edge.
    fn stale_transaction(&self) -> Option<Claim<'a>> {
        let DependencyCycle { edges } = self.anomaly.details.get()?;
        let edge = edges
            .into_iter()
            .find(|edge| edge.dependency == Dependency::ReadWrite)?;
        let reader = *self.witnesses.get(edge.from)?;
        let writer = *self.witnesses.get(edge.to)?;
        if writer.success()?.time >= reader.invoked() {
            return None;
        }

        let steps = steps(reader)?;
        let read = steps
            .iter()
            .find(|step| step.is_read() && step.is_on(&edge.key))?;
        let missed = Subject {
            keys: vec![edge.key],
            elements: vec![edge.element],
        };
        let text = format!(
            "{} (sent to {}) completed at {}, and missed {}, which was acknowledged at {}",
            read.text(&missed),
            node(reader),
            time(reader),
            write_text(writer, &missed),
            time(writer)
        );
        Some(Claim::new(
            &AnomalyKind::StaleRead,
            &text,
            reader,
            Some(writer),
        ))
    }

    /// States that a later operation does not reflect a write, which is the earliest witness.
    fn missing_write(&self, kind: &AnomalyKind) -> Option<Claim<'a>> {
        let all = || self.witnesses.iter().copied();
        let write = all().min_by_key(|witness| witness.invocation.index)?;
        let observer = all().find(|witness| witness.invocation.index != write.invocation.index)?;
        let result = &observer.success()?.value;
        let is_acknowledged =
            write.success().is_some() && write.completed() < Some(observer.invoked());

        let operation = write_text(write, self.subject);
        let read = the_read(observer);
        // A collection or a sum reflects many writes, so its value would not show what is missing.
        let is_aggregate = result.is_array() || result.is_object() || write.invocation.f == "add";
        let omission = format!("{read} does not include it");
        let written = self.response(write);
        let time = time(write);
        let is_removal = write.invocation.f == "remove";

        let text = match (is_aggregate, is_acknowledged) {
            (_, true) if is_removal => format!("{written}, but {read} still includes the element"),
            (_, false) if is_removal => format!(
                "a read had shown the effect of {operation}, but {read} still includes the element"
            ),
            (true, false) if result.is_array() => {
                format!("{operation} had been read, but {omission}")
            }
            (true, true) if !kind.is_loss() => {
                format!("{read} does not include {operation}, which was acknowledged at {time}")
            }
            (true, _) => format!("{written}, but {omission}"),
            (false, _) => format!("{written}, but {}", self.response(observer)),
        };
        Some(Claim::new(kind, &text, observer, Some(write)))
    }
}

fn the_read(read: &Operation) -> String {
    format!("the read sent to {} at {}", node(read), at(read.invoked()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::operations;
    use crate::tests::{events_of, verdict_of};

    fn claim<'a>(
        kind: &str,
        witnesses: &[&'a Operation],
        history: &'a [Operation],
        voice: Voice,
    ) -> Option<Claim<'a>> {
        let narrator = Narrator {
            anomaly: &Anomaly::new(kind, &""),
            witnesses,
            subject: &Subject::default(),
            voice,
        };
        narrator.claim(&AnomalyKind::named(kind), None, history)
    }

    #[test]
    fn each_kind_of_anomaly_has_a_sentence() {
        let cases = [
            ("nonlinearizable", "write 1 ok; write 2 ok; read null 1"),
            (
                "nonlinearizable",
                "write 1 ok; write 2 ok; cas [1,3] info; read null 3",
            ),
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
            ("stale_read", "remove 2 info; read-set null [2]"),
            ("forgotten_id", "generate null 4; generate null 4"),
            ("lost-element", "enqueue 5 ok"),
            ("duplicate-id", "generate null 4; generate null 4"),
            ("nonlinearizable", "add 9 ok; add 2 ok; read null 9"),
            ("nonlinearizable", "add 9 ok; add 2 ok; read null 13"),
        ];
        let lines = cases.map(|(kind, script)| {
            let history = operations(script);
            let witnesses: Vec<&Operation> = history.iter().rev().collect();
            let [known, unknown] = [Voice::Responder, Voice::Addressee].map(|voice| {
                let claim = claim(kind, &witnesses, &history, voice);
                claim.unwrap().statement.to_string()
            });
            format!("{kind}: {script}\n  => {known}\n  => {unknown}")
        });
        insta::assert_snapshot!(lines.join("\n"));
    }

    #[test]
    fn ambiguous_sum_does_not_blame_only_the_newest_write() {
        let script = "add 3 ok; add 3 ok; final read null 3";
        let verdict = verdict_of("counter", &events_of(script));
        let history = operations(script);
        let narrator = Narrator {
            anomaly: &verdict.durability.findings[0].anomalies[0],
            witnesses: &Vec::from_iter(history.iter().rev()),
            subject: &Subject::default(),
            voice: Voice::Addressee,
        };
        let claim = narrator.claim(&AnomalyKind::LostWrite, Some(&history[1]), &history);
        let sentence = claim.unwrap().statement.to_string();
        assert!(sentence.ends_with(" or an earlier write."), "{sentence}");
    }

    #[test]
    fn lost_write_is_found_in_either_order() {
        let history = operations("write 2 ok; read null 1");
        let write = &history[0];
        let read = &history[1];
        for witnesses in [[write, read], [read, write]] {
            let claim = claim("lost_write", &witnesses, &history, Voice::Responder).unwrap();
            assert_eq!((claim.observer, claim.contradicted), (read, Some(write)));
        }
    }
}
