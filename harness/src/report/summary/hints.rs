//! The notes on what a result depends on, and on the setting that declares a weaker promise.

use super::{Note, Topic};
use crate::finding::check::Check;
use crate::finding::facts::{Hint, Suggestion, UnusedDisks};
use crate::verdict::{Exit, Verdict};

/// Returns the notes for the hints of `verdict`, and then at most one setting.
pub(super) fn notes(verdict: &Verdict) -> Vec<Note> {
    let mut notes = Vec::new();
    let mut setting = setting_for_unused_disks(verdict);
    for hint in &verdict.hints {
        match hint {
            Hint::NeededNoFault { suggestion } => {
                notes.push(("no fault", hint.to_string()));
                setting = *suggestion;
            }
            Hint::NothingStored { suggestion } => {
                notes.push(("no data", hint.to_string()));
                setting = *suggestion;
            }
            Hint::DependsOnRule(dependence) => {
                notes.push(("rule", hint.to_string()));
                notes.push(("example", dependence.describe_example()));
            }
        }
    }
    notes.extend(setting.map(|setting| ("declare", setting.to_string())));

    let as_advice = |note| Note::from(note).about(Topic::Advice);
    notes.into_iter().map(as_advice).collect()
}

/// Returns the setting for a run that unused disks leave undecided. After a violation, only a hint
/// can tell whether the setting is relevant.
fn setting_for_unused_disks(verdict: &Verdict) -> Option<Suggestion> {
    if verdict.status() != Exit::Undecided {
        return None;
    }
    let finding = verdict.coverage.finding(Check::DiskUse)?;
    finding.details.get::<UnusedDisks>()?.suggestion
}
