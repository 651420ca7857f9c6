//! A verdict in the form that every check gives, and in words.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::explain::{ExplanationText, by_time, wrapped};
use super::{Contradiction, Decision, KeyVerdict, Linearizability, OperationSummary, Prefix};
use crate::history::Time;
use crate::indirect::SortIndirectly;
use crate::verdict::{Anomaly, Finding, Validity, counted};

/// Where or when an operation was, in words: `lines 3 to 9`.
pub(crate) type DescribeInterval<'p> = dyn Fn(&OperationSummary) -> String + 'p;

/// Where or when something returned, in words: `line 9`.
pub(crate) type DescribeTime<'m> = dyn Fn(Time) -> String + 'm;

/// The verdict on one key in words, without the evidence that it was made from.
pub(crate) struct KeyReport {
    validity: Validity,
    operations: usize,
    states: u64,
    anomaly: Option<Anomaly>,
    explanation: Option<String>,
    /// What is known of it, where it is undecided.
    undecided: Option<String>,
}

impl KeyReport {
    /// The anomaly, to be placed elsewhere.
    pub(crate) fn anomaly_mut(&mut self) -> Option<&mut Anomaly> {
        self.anomaly.as_mut()
    }

    /// So many operations were not the history's own.
    pub(crate) fn leave_out(&mut self, count: usize) {
        self.operations = self.operations.saturating_sub(count);
    }

    /// Says that too, at the end.
    pub(crate) fn add(&mut self, sentence: &str) {
        if let Some(anomaly) = &mut self.anomaly {
            anomaly.message.push_str(&format!(" {sentence}"));
        }
        if let Some(explanation) = &mut self.explanation {
            explanation.push_str(&wrapped(sentence));
        }
    }
}

impl Linearizability {
    /// Converts the result to a finding, with one anomaly for each invalid or undecided key.
    pub fn to_finding(&self) -> crate::finding::Finding {
        self.finding().into()
    }

    /// The verdict in the form that every check gives.
    pub fn finding(&self) -> Finding {
        self.finding_by(&by_time)
    }

    /// Every violation with its drawing and reasons, for a terminal; `None` if there is none.
    pub fn explain(&self) -> Option<String> {
        self.explain_by(&by_time)
    }

    /// [`Linearizability::explain`], where `interval` says when or where an operation was: `lines 3
    /// to 9`.
    pub fn explain_by(&self, interval: &dyn Fn(&OperationSummary) -> String) -> Option<String> {
        explanation(&self.report(interval))
    }

    /// [`Linearizability::finding`], where `interval` says when or where an operation was: `lines 3
    /// to 9`.
    pub fn finding_by(&self, interval: &dyn Fn(&OperationSummary) -> String) -> Finding {
        finding(self.report(interval))
    }

    fn report(&self, interval: &DescribeInterval<'_>) -> Vec<KeyReport> {
        // Of several keys a monitor hands out the one that is wrong.
        let told = self
            .keys
            .iter()
            .map(|key| key.report(false, interval, &|at| at.to_string()));
        told.collect()
    }
}

/// Every violation with its drawing and reasons; `None` if there is none.
pub(crate) fn explanation(keys: &[KeyReport]) -> Option<String> {
    let told = keys.iter().filter_map(|key| key.explanation.as_deref());
    let told: Vec<&str> = told.collect();
    (!told.is_empty()).then(|| told.join("\n"))
}

/// One verdict on all keys.
pub(crate) fn finding(keys: Vec<KeyReport>) -> Finding {
    let count = |validity| keys.iter().filter(|key| key.validity == validity).count();
    let operations: usize = keys.iter().map(|key| key.operations).sum();
    let states: u64 = keys.iter().map(|key| key.states).sum();
    let (validity, summary) = summary(&keys, operations, count);
    let statistics = BTreeMap::from([
        ("operations".into(), json!(operations)),
        ("states".into(), json!(states)),
        ("keys".into(), json!(keys.len())),
        ("keys_valid".into(), json!(count(Validity::Valid))),
        ("keys_unknown".into(), json!(count(Validity::Unknown))),
        ("keys_invalid".into(), json!(count(Validity::Invalid))),
    ]);
    let anomalies = keys.into_iter();
    let anomalies = anomalies.filter_map(|key| Some((key.validity, key.anomaly?)));
    let mut anomalies: Vec<(Validity, Anomaly)> = anomalies.collect();
    anomalies.sort_indirectly(|(validity, _)| std::cmp::Reverse(*validity));
    Finding {
        check: "linearizability".into(),
        validity,
        summary,
        anomalies: anomalies.into_iter().map(|(_, anomaly)| anomaly).collect(),
        statistics,
    }
}

/// The worst of all keys, and a sentence.
fn summary(
    told: &[KeyReport],
    operations: usize,
    count: impl Fn(Validity) -> usize,
) -> (Validity, String) {
    let keys = told.len();
    let (valid, invalid) = (count(Validity::Valid), count(Validity::Invalid));
    let all_keys = counted(keys, "key");
    let of_keys = |these: usize| match (these, keys) {
        (1, 1) => "the history".to_owned(),
        _ => format!("{these} of {all_keys}"),
    };
    let are = if operations == 1 { "is" } else { "are" };
    let operations = counted(operations, "operation");
    let validity = Validity::worst(told.iter().map(|key| key.validity));
    let sentence = match validity {
        Validity::Valid if keys == 1 => format!("{operations} {are} linearizable"),
        Validity::Valid => format!("{operations} on {all_keys} {are} linearizable"),
        Validity::Unknown if keys == 1 => undecided(told),
        Validity::Unknown => format!("{} valid; {}", of_keys(valid), undecided(told)),
        Validity::Invalid => {
            let verb = if invalid == 1 { "is" } else { "are" };
            let these = of_keys(invalid);
            format!("{these} {verb} not linearizable ({operations})")
        }
    };
    (validity, sentence)
}

/// What is known of the first key that the budget did not suffice for.
fn undecided(keys: &[KeyReport]) -> String {
    let mut undecided = keys.iter().filter_map(|key| key.undecided.as_deref());
    let Some(first) = undecided.next() else {
        return String::new();
    };
    match undecided.count() {
        0 => first.to_owned(),
        1 => format!("{first}; so is 1 more key"),
        more => format!("{first}; so are {more} more keys"),
    }
}

impl KeyVerdict {
    /// What it is about: where it is the only key, the whole history.
    fn object(&self, is_only: bool) -> String {
        match self.key.as_deref() {
            None | Some("") => "the history".to_owned(),
            Some(_) if is_only => "the history".to_owned(),
            Some(key) => format!("key {key}"),
        }
    }

    /// Tells operations and states in other words, before those are laid out.
    pub(crate) fn reword(&mut self, reworded: &dyn Fn(String) -> String) {
        let mut texts: Vec<&mut String> = Vec::new();
        let prefix = match &mut self.decision {
            Decision::Valid { .. } => return,
            Decision::Unknown(prefix) => prefix,
            Decision::Invalid(Contradiction {
                minimal,
                early,
                steps,
                late,
                prefix,
                ..
            }) => {
                for group in early {
                    texts.push(&mut group.before.what);
                    texts.extend(group.operations.iter_mut().map(|one| &mut one.what));
                }
                for step in steps {
                    texts.push(&mut step.telling.what);
                    texts.extend(&mut step.state);
                }
                texts.extend(minimal.iter_mut().chain(late).map(|one| &mut one.what));
                prefix
            }
        };
        texts.push(&mut prefix.state);
        texts.extend(prefix.writer.iter_mut().map(|writer| &mut writer.what));
        for stuck in &mut prefix.stuck {
            texts.push(&mut stuck.telling.what);
            texts.extend(&mut stuck.instead);
        }
        for text in texts {
            *text = reworded(std::mem::take(text));
        }
    }

    /// The verdict in words.
    pub(crate) fn report(
        &self,
        is_only: bool,
        interval: &DescribeInterval<'_>,
        moment: &DescribeTime<'_>,
    ) -> KeyReport {
        let object = self.object(is_only);
        let holder = match object.strip_prefix("key ") {
            Some(_) => object.as_str(),
            None => "the object",
        };
        let words = ExplanationText { interval, holder };
        let mut report = KeyReport {
            validity: self.validity(),
            operations: self.operations,
            states: self.states,
            anomaly: None,
            explanation: None,
            undecided: None,
        };
        let (kind, mut message, prefix, contradiction) = match &self.decision {
            Decision::Valid { .. } => return report,
            Decision::Unknown(prefix) => {
                report.undecided = Some(undecided_at(&object, prefix, moment));
                let opening = format!(
                    "{object} is undecided: the longest consistent order found explains {} of {} \
                     operations.",
                    prefix.order.len(),
                    self.operations
                );
                ("undecided", opening, prefix, None)
            }
            Decision::Invalid(contradiction) => {
                report.explanation = Some(words.tell(&object, self.operations, contradiction));
                let opening = format!("{object} is not linearizable.");
                let prefix = &contradiction.prefix;
                ("nonlinearizable", opening, prefix, Some(contradiction))
            }
        };
        for reason in words.reasons(prefix, contradiction, self.operations) {
            message.push_str(&format!(" {reason}"));
        }
        report.anomaly = Some(Anomaly {
            kind: kind.into(),
            key: self.key.clone(),
            message,
            events: witnesses(prefix, contradiction.map_or(&[], |told| &told.minimal)),
            lines: Vec::new(),
        });
        report
    }
}

/// That the object is undecided, and how far an order got.
fn undecided_at(object: &str, prefix: &Prefix, moment: &DescribeTime<'_>) -> String {
    let open = counted(prefix.open, "operation");
    let until = match prefix.until {
        Some(until) => format!("longest consistent prefix up to {}", moment(until)),
        None => "nothing that returned is left over".to_owned(),
    };
    let is = if object == "the history" { " is" } else { "" };
    format!("{object}{is} undecided, {open} open, {until}")
}

/// What is stuck, the end of the order, and what contradicts each other; each operation once.
fn witnesses(prefix: &Prefix, minimal: &[OperationSummary]) -> Vec<u64> {
    let stuck = prefix.stuck.iter().map(|stuck| stuck.telling.operation);
    let minimal = minimal.iter().map(|telling| telling.operation);
    let all = stuck.chain(prefix.order.last().copied()).chain(minimal);
    let mut seen = BTreeSet::new();
    let once = all.filter(|id| seen.insert(*id));
    once.map(|id| id.0 as u64).collect()
}
