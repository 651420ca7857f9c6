//! Explains one example of each group of anomalies: its statement, its cause and its sequence.

use super::RunView;
use super::lead::{Claim, Voice, claim, custom_claim};
use super::linearizable_prefix::LinearizablePrefix;
use super::story::{Entry, Source, cause_sentence, sequence};
use super::summary::AnomalyText;
use super::term::term;
use crate::facts::Group;
use crate::fault_view::FaultView;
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
    /// The longest linearizable prefix of the key's operations, if `observer` cannot follow it.
    pub(super) prefix: Option<LinearizablePrefix<'a>>,
    pub(super) cycle: Option<Cycle>,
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
        witnesses.sort_by_key(|one| Some(*one) != repair.or(blocked));
        let voice = Voice::of(run.verdict);
        let claim = |anomaly, witnesses: &[_], history, voice| {
            if !run.has_built_in_operations {
                return custom_claim(anomaly, witnesses, voice);
            }
            claim(anomaly, witnesses, history, voice)
        };
        // The claim must be about the blamed operation, or about a result that contradicts it.
        let claim = claim(anomaly, &witnesses, history, voice)
            .filter(|claim| {
                let write = claim.contradicted.filter(|one| one.invocation.f != "read");
                repair.is_none_or(|repair| claim.observer == repair || write == Some(repair))
            })
            .or_else(|| claim(anomaly, &[repair?], history, voice));
        let observer = claim.as_ref().map(|claim| claim.observer);
        let contradicted = claim.as_ref().and_then(|claim| claim.contradicted);
        witnesses.extend(contradicted);
        witnesses.sort_by_key(|one| (one.invoked(), one.invocation.index));
        witnesses.dedup();
        let mut steps = witnesses.clone();
        steps.retain(|it| contradicted.is_none() || [contradicted, observer].contains(&Some(*it)));
        steps.drain(..steps.len().saturating_sub(STEPS_MAX));
        // Older verdicts list the operations in no particular order.
        let is_ordered = !anomaly.details.fields().is_null();
        let mut faults = FaultView::joined(run.faults).into_iter();
        let cause = faults.find(|fault| group.cause.is_some_and(|it| it.fault == fault.id));
        let mut explained = ExplainedAnomaly {
            validity: finding.validity,
            anomaly,
            text: AnomalyText::titled(axis, anomaly),
            witnesses,
            steps,
            observer: observer
                .or_else(|| anomaly.events.first().filter(|_| is_ordered).and_then(find)),
            prefix: prefix.filter(|_| observer == blocked),
            cycle: Cycle::of(anomaly),
            cause,
        };
        explained.describe(run, group, claim);
        Some(explained)
    }

    /// Replaces the checker's sentence by the report's own `claim`, if there is one, and adds the
    /// size of `group`, its cause and its sequence.
    fn describe(&mut self, run: &RunView<'a>, group: &Group, claim: Option<Claim<'a>>) {
        let (text, details) = (&mut self.text, &self.anomaly.details);
        if let Some(claim) = claim {
            // The checker may cite other operations than `claim`, so its text is attributed.
            let message = format!("Checker: {details}");
            text.details = message.lines().map(str::to_owned).collect();
            (text.sentence, text.is_complete) = (claim.sentence, true);
        }
        let name = term(text.axis, &group.kind);
        let mut moments = Vec::from_iter(self.steps.iter().map(|it| Entry::of(it)));
        let time = details["time"]
            .as_u64()
            .or(details["last_failure"]["time"].as_u64());
        let time = time.map(Time);
        if let Some(time) = time.filter(|_| moments.is_empty()) {
            let nodes = self.anomaly.nodes.join(" ");
            let place = if nodes.is_empty() { "" } else { " on " };
            moments.push(Entry::new(
                time,
                Source::Anomaly,
                format!("{name}{place}{nodes}"),
            ));
        }
        text.sequence = sequence(run, moments, self.cause.as_ref());
        // Nothing is known about the circumstances of an anomaly without a time.
        let has_cause = group.time.is_some() && self.validity == Validity::Invalid;
        let cause = has_cause.then(|| cause_sentence(run, group.cause.zip(self.cause.as_ref())));
        let cause = cause.map_or(String::new(), |cause| format!(" {cause}"));
        let example = text.sentence.trim_end_matches('.');
        text.count = group.count;
        text.brief = match group.count {
            1 => format!("{name}.{cause}"),
            count if group.anomaly_kind().is_loss() && !group.is_consequence => {
                format!("{} lost.{cause}", counted(count, "write"))
            }
            count => format!("{name}, {} times.{cause}", grouped(count)),
        };
        text.sentence = match group.count {
            1 => format!("{example}.{cause}"),
            _ => {
                let unnamed = example.strip_prefix(&format!("{name}: "));
                format!("{} The first: {}.", text.brief, unnamed.unwrap_or(example))
            }
        };
    }
}
