//! Explains one example of each group of anomalies: its statement, its cause and its sequence.

use super::RunView;
use super::lead::{Claim, Narrator};
use super::linearizable_prefix::LinearizablePrefix;
use super::response::Voice;
use super::story::{Entry, Source, cause_sentence, sequence};
use super::summary::AnomalyText;
use super::term::title;
use crate::checks::diagnosis::Subject;
use crate::evidence::fault_view::FaultView;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::{Group, Link};
use crate::verdict::Verdict;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::Time;
use ordeal_checker::internal::Cycle;
use ordeal_checker::render::{counted, grouped};
use ordeal_checker::verdict::Validity;
use ordeal_workloads::pairing::Operation;

/// The number of groups that are explained. `verdict.json` has all of them.
pub(super) const EXPLAINED_MAX: usize = 20;
/// The number of operations in a sequence.
const STEPS_MAX: usize = 3;

/// The example of a group, with its description and its operations.
pub(super) struct ExplainedAnomaly<'a> {
    pub(super) validity: Validity,
    pub(super) anomaly: &'a Anomaly,
    pub(super) text: AnomalyText,
    /// The operations involved, in order of invocation.
    pub(super) witnesses: Vec<&'a Operation>,
    /// The operations that the sequence tells, in the same order.
    pub(super) steps: Vec<&'a Operation>,
    /// The operation whose result shows the anomaly, if that is known.
    pub(super) observer: Option<&'a Operation>,
    /// The write that was lost or duplicated, if one was.
    pub(super) write: Option<&'a Operation>,
    pub(super) subject: Subject,
    /// The longest linearizable prefix of the key's operations, if `observer` cannot follow it.
    pub(super) prefix: Option<LinearizablePrefix<'a>>,
    pub(super) cycle: Option<Cycle>,
    /// The likely cause. A fault that affected only other nodes is not shown as one.
    pub(super) cause: Option<FaultView>,
}

/// Returns the examples of the groups that are explained.
pub(super) fn examples(verdict: &Verdict) -> impl Iterator<Item = &Anomaly> {
    let groups = verdict.groups.iter().take(EXPLAINED_MAX);
    groups.filter_map(|group| Some(verdict.example(group)?.2))
}

/// Explains the first [`EXPLAINED_MAX`] groups of `run`.
pub(super) fn explain<'a>(run: &RunView<'a>) -> Vec<ExplainedAnomaly<'a>> {
    let groups = run.verdict.groups.iter().take(EXPLAINED_MAX);
    Vec::from_iter(groups.filter_map(|group| ExplainedAnomaly::of(run, group)))
}

impl<'a> ExplainedAnomaly<'a> {
    fn of(run: &RunView<'a>, group: &Group) -> Option<Self> {
        let (axis, finding, anomaly) = run.verdict.example(group)?;
        let history: &'a [Operation] = &run.clients.operations;
        // The names of a custom workload's operations and anomalies imply nothing.
        let prefix = run
            .has_built_in_operations
            .then(|| LinearizablePrefix::of(anomaly, history))
            .flatten();
        let blocked = prefix.as_ref().and_then(LinearizablePrefix::impossible);
        let find = |index: &u64| history.iter().find(|one| one.invocation.index == *index);
        let mut witnesses: Vec<&Operation> = anomaly.events.iter().filter_map(find).collect();
        let has_repair = !anomaly.details["repair"].is_null();
        let repair = witnesses.first().copied().filter(|_| has_repair);
        // The operation that explains the anomaly comes first.
        let key_operation = repair.or(blocked);
        witnesses.sort_by_key(|witness| Some(*witness) != key_operation);
        let write = group
            .write
            .as_ref()
            .filter(|_| !group.is_consequence)
            .and_then(find);
        let mut subject = Subject::of(anomaly);
        if let Some(write) = write {
            subject.add_keys_of(&write.invocation);
        }
        let narrator = Narrator {
            anomaly,
            witnesses: &witnesses,
            subject: &subject,
            voice: Voice::of(run.verdict),
        };
        let claim = if run.has_built_in_operations {
            narrator.claim(&own_kind(group), write, history)
        } else {
            narrator.custom_claim()
        };
        let observer = claim.as_ref().map(|claim| claim.observer);
        let contradicted = claim.as_ref().and_then(|claim| claim.contradicted);
        witnesses.extend(contradicted);
        witnesses.sort_by_key(|one| (one.invoked(), one.invocation.index));
        witnesses.dedup();
        let steps = told_steps(&witnesses, observer.zip(contradicted));
        if write.is_some() && contradicted.is_some() {
            // The other final reads only repeat what the first one shows.
            witnesses.retain(|witness| !witness.is_final() || steps.contains(witness));
        }
        // Older verdicts list the operations in no particular order.
        let is_ordered = !anomaly.details.fields().is_null();
        let first = anomaly.events.first().filter(|_| is_ordered).and_then(find);
        let mut explained = ExplainedAnomaly {
            validity: finding.validity,
            anomaly,
            text: checker_text(run, axis, anomaly, first),
            witnesses,
            steps,
            observer: observer.or(first),
            write,
            subject,
            prefix: prefix.filter(|_| observer == blocked),
            cycle: Cycle::of(anomaly),
            cause: None,
        };
        explained.describe(run, group, claim);
        Some(explained)
    }

    /// Replaces the checker's sentence by the report's own `claim`, if there is one, and adds the
    /// size of `group`, its cause and its sequence.
    fn describe(&mut self, run: &RunView<'a>, group: &Group, claim: Option<Claim<'a>>) {
        if let Some(claim) = claim {
            // The checker may cite other operations than `claim`, so its text is attributed.
            let message = format!("Checker: {}", self.anomaly.details);
            self.text.details = message.lines().map(str::to_owned).collect();
            (self.text.sentence, self.text.is_complete) = (claim.sentence, true);
        }
        let mut faults = FaultView::joined(run.faults).into_iter();
        let fault = faults.find(|fault| group.cause.is_some_and(|cause| cause.fault == fault.id));
        let is_likely = group
            .cause
            .is_some_and(|cause| cause.link > Link::Elsewhere);
        self.cause = fault.clone().filter(|_| is_likely);
        let kind = group.anomaly_kind();
        let name = title(self.text.axis, &kind);
        self.text.sequence = sequence(run, self.moments(&name, &kind), fault.as_ref(), self.write);
        // Nothing is known about the circumstances of an anomaly without a time.
        let has_cause = group.time.is_some() && self.validity == Validity::Invalid;
        let cause = has_cause.then(|| cause_sentence(run, group.cause.zip(fault.as_ref())));
        let cause = cause.map_or(String::new(), |cause| format!(" {cause}"));
        let heading = match group.count {
            count if group.is_consequence => {
                format!("{} of a {kind}", counted(count, "consequence"))
            }
            1 => name.clone(),
            count if kind.is_loss() => format!("{} lost", counted(count, "write")),
            count => format!("{name}, {} times", grouped(count)),
        };
        // A run can have the same kind of anomaly in several workloads.
        let workload = group
            .workload
            .as_ref()
            .filter(|workload| **workload != run.verdict.workload);
        let place = workload.map_or(String::new(), |workload| format!(" in {workload}"));
        let text = &mut self.text;
        let example = text.sentence.trim_end_matches('.');
        text.count = group.count;
        text.brief = format!("{heading}{place}.{cause}");
        text.sentence = if group.count == 1 && !group.is_consequence {
            format!("{example}.{cause}")
        } else {
            let unnamed = example.strip_prefix(&format!("{name}: "));
            format!("{} The first: {}.", text.brief, unnamed.unwrap_or(example))
        };
    }

    /// Returns the moments of the anomaly itself, which has the title `name` and is of `kind`.
    fn moments(&self, name: &str, kind: &AnomalyKind) -> Vec<Entry> {
        let completions = self.steps.iter().map(|step| Entry::of(step, &self.subject));
        let mut moments = Vec::from_iter(completions);
        // A write is duplicated while it is pending, so its invocation starts the story.
        let duplicated = self.write.filter(|_| *kind == AnomalyKind::DuplicatedWrite);
        moments.extend(duplicated.map(|write| Entry::of_invocation(write, &self.subject)));
        let details = &self.anomaly.details;
        let time = details["time"]
            .as_u64()
            .or(details["last_failure"]["time"].as_u64());
        if let Some(time) = time.filter(|_| moments.is_empty()) {
            let nodes = self.anomaly.nodes.join(" ");
            let place = if nodes.is_empty() { "" } else { " on " };
            let text = format!("{name}{place}{nodes}");
            moments.push(Entry::new(Time(time), Source::Anomaly, text));
        }
        moments
    }
}

/// Returns the `witnesses` that a sequence tells: the `conflicting` pair, or else the last ones.
fn told_steps<'a>(
    witnesses: &[&'a Operation],
    conflicting: Option<(&Operation, &Operation)>,
) -> Vec<&'a Operation> {
    let mut steps = witnesses.to_vec();
    if let Some((observer, contradicted)) = conflicting {
        steps.retain(|step| *step == observer || *step == contradicted);
    }
    steps.drain(..steps.len().saturating_sub(STEPS_MAX));
    steps
}

/// Returns what the example of `group` shows by itself.
fn own_kind(group: &Group) -> AnomalyKind {
    if group.is_consequence {
        AnomalyKind::named(&group.kind)
    } else {
        group.anomaly_kind()
    }
}

/// Returns the check's own description of `anomaly`, whose first operation is `observer`.
fn checker_text(
    run: &RunView<'_>,
    axis: &'static str,
    anomaly: &Anomaly,
    observer: Option<&Operation>,
) -> AnomalyText {
    // The messages about transactions start with a title of their own.
    let is_transaction = observer.is_some_and(|observer| observer.invocation.f == "txn");
    if run.has_built_in_operations && is_transaction {
        AnomalyText::verbatim(axis, anomaly)
    } else {
        AnomalyText::titled(axis, anomaly)
    }
}
