//! States which faults a shrink has proved necessary, and adds them to the reports as the cause.
//!
//! An *incident* is one occurrence of a finding. Its *window* is the interval in which the system
//! went wrong, and its *candidates* are the faults that may have caused it. A plan's *episodes*
//! each have setup steps, followed by *rounds* of steps that inject faults.

use crate::campaign::shrink::{PlannedFault, action_in, action_of};
use crate::command::run_report::{store, with_report};
use crate::evaluate::open_with_findings;
use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::finding::facts::{Group, Incident};
use crate::finding::signature::Signature;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::plan::{ClosingSteps, Plan};
use ordeal_nemesis::internal::Step;
use std::fmt;
use std::path::Path;

/// The result of the experiment.
pub(super) struct Conclusion {
    plan: Plan,
    /// The faults without which the finding never occurred.
    necessary: Vec<PlannedFault>,
    /// The other faults of the plan. They make it more frequent, or were not tested.
    others: Vec<PlannedFault>,
}

impl Conclusion {
    /// Takes the `faults` of `plan`, each with whether it has proved necessary.
    pub(super) fn of(plan: Plan, faults: Vec<(PlannedFault, bool)>) -> Self {
        let mut necessary = Vec::new();
        let mut others = Vec::new();
        for (fault, is_necessary) in faults {
            if is_necessary {
                necessary.push(fault);
            } else {
                others.push(fault);
            }
        }
        Conclusion {
            plan,
            necessary,
            others,
        }
    }

    /// Returns true if the finding has recurred without any fault. The closing steps, which change
    /// the leader or restart nodes before the final reads, count as faults here.
    pub(super) fn needs_no_fault(&self) -> bool {
        self.plan.classes().is_empty()
            && self.others.is_empty()
            && self.necessary.is_empty()
            && self.plan.phases.closing == ClosingSteps::default()
    }

    /// Makes the report of `run` show the necessary faults as the cause of `sought`. A failure is
    /// only a warning, because the run may be read-only.
    pub(super) fn add_to_report(&self, run: &Path, sought: &Signature) {
        if self.necessary.is_empty() && !self.needs_no_fault() {
            return;
        }
        if let Err(failure) = self.rewrite(run, sought) {
            let run = printable::path(run);
            print_error_line(format_args!(
                "ordeal: warning: cannot add the cause to the report of {run}: {failure}"
            ));
        }
    }

    /// Marks the necessary faults in the verdict of `run`, and writes its verdict and reports
    /// again.
    fn rewrite(&self, run: &Path, sought: &Signature) -> Result<(), Failure> {
        let (opened, mut verdict) = open_with_findings(run)?;
        let evidence = &opened.evidence;

        // Crashes with different messages share a group, so only their times identify them.
        let mut findings = verdict.findings.iter();
        let time = findings
            .find(|it| it.signature.repeats(sought))
            .and_then(|it| it.time);
        let is_sought = |incident: &Incident| {
            incident.anomaly_kind() == sought.kind
                && (sought.message.is_none() || incident.time == time)
        };

        for group in &mut verdict.groups {
            let mut incidents = Vec::from_iter(group.incidents().cloned());
            // Find the first sought incident that had all the necessary faults.
            let numbered = incidents.iter().enumerate();
            let explained = numbered
                .filter(|(_, incident)| is_sought(incident))
                .find_map(|(at, incident)| Some((at, self.ids_for(incident, evidence)?)));

            // Leave a group alone if an older version stored it, with a guess as its cause.
            if let Some((position, ids)) = explained
                && !group.is_from_guesses()
            {
                incidents[position].necessary = Some(ids);
                // The explained incident becomes the first, which the report shows.
                incidents[..=position].rotate_right(1);
                *group = Group::of(incidents).expect("the group has the explained incident");
            }
        }

        let directory = &opened.directory;
        with_report(directory, evidence, &verdict, |report| {
            store(directory, &verdict, report)
        })??;
        Ok(())
    }

    /// Returns the ids under which the run injected the necessary faults before `incident`, or
    /// `None` if one is missing. A step gets a new id in each round, whereas a scheduled fault has
    /// a fixed one.
    fn ids_for(&self, incident: &Incident, evidence: &Evidence) -> Option<Vec<u32>> {
        let played = played_faults(incident, evidence);
        let id = |fault: &PlannedFault| match fault {
            PlannedFault::Scheduled(id) => Some(*id),
            PlannedFault::Step(_) => {
                let own = played.iter().find(|it| PlannedFault::of(it.step) == *fault);
                Some(own?.id)
            }
        };
        self.necessary.iter().map(id).collect()
    }

    fn describe(&self, faults: &[PlannedFault]) -> String {
        Vec::from_iter(faults.iter().map(|fault| fault.describe(&self.plan))).join(", ")
    }
}

/// A step that injected a fault, and the id that the fault got.
struct PlayedFault<'a> {
    step: &'a Step,
    id: u32,
}

/// Returns the faults that led up to `incident`: those of the rounds that overlap its window or
/// have one of its candidates, and those of their setup. For a scenario, returns all, latest first.
fn played_faults<'a>(incident: &Incident, evidence: &'a Evidence) -> Vec<PlayedFault<'a>> {
    let Some(time) = incident.time else {
        return Vec::new();
    };
    let (from, to) = incident.window.map_or((time, time), |it| (it.from, it.to));
    let reports = &evidence.record.faults;

    let all_ids = Vec::from_iter(reports.iter().map(|report| report.planned.id));
    let mut played = paired(evidence.plan.faults.steps(), &all_ids, evidence);
    played.reverse();

    let records = evidence.record.episodes.iter();
    for (record, episode) in records.zip(evidence.plan.faults.episodes()) {
        // The faults of the setup are those that started before the episode's first round.
        let first_round_ns = record.rounds.first().map_or(0, |round| round.start_ns);
        let setup_ids = Vec::from_iter(reports.iter().filter_map(|report| {
            let (start_ns, _) = report.window_ns?;
            (record.start_ns..first_round_ns)
                .contains(&start_ns)
                .then_some(report.planned.id)
        }));

        for (round_record, round) in record.rounds.iter().zip(&episode.rounds) {
            let has_candidate = round_record
                .faults
                .iter()
                .any(|id| incident.candidates.contains(id));
            let overlaps = round_record.start_ns <= to.0 && from.0 <= round_record.end_ns;
            if has_candidate || overlaps {
                played.extend(paired(&episode.setup, &setup_ids, evidence));
                played.extend(paired(&round.steps, &round_record.faults, evidence));
            }
        }
    }

    // A fault that began after the first illegal result cannot have caused it.
    played.retain(|PlayedFault { id, .. }| {
        let report = reports.iter().find(|report| report.planned.id == *id);
        report
            .and_then(|it| it.window_ns)
            .is_some_and(|(start_ns, _)| start_ns <= to.0)
    });
    played
}

/// Pairs the faults among `steps` with the `ids` that they got. Both are in order, but a step may
/// have been skipped, and an election injects faults of its own. Each step therefore takes the next
/// id whose fault has the same action, which is the first word of its notation, such as `kill`.
fn paired<'a>(steps: &'a [Step], ids: &[u32], evidence: &Evidence) -> Vec<PlayedFault<'a>> {
    let action_of_id = |id: u32| {
        let report = evidence
            .record
            .faults
            .iter()
            .find(|report| report.planned.id == id)?;
        Some(action_in(&report.planned.fault.to_string()))
    };

    let mut pairs = Vec::new();
    let mut remaining = ids;
    for step in steps.iter().filter(|step| step.disturbs()) {
        let action = action_of(step);
        if let Some(at) = remaining
            .iter()
            .position(|id| action_of_id(*id).as_ref() == Some(&action))
        {
            pairs.push(PlayedFault {
                step,
                id: remaining[at],
            });
            remaining = &remaining[at + 1..];
        }
    }
    pairs
}

/// Displays labeled lines.
impl fmt::Display for Conclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.needs_no_fault() {
            return writeln!(f, "needs   no fault");
        }
        if !self.necessary.is_empty() {
            let faults = self.describe(&self.necessary);
            writeln!(
                f,
                "needs   {faults}; without any one of these, it never occurred"
            )?;
        }
        if !self.others.is_empty() {
            let faults = self.describe(&self.others);
            writeln!(f, "keeps   {faults}; not proved necessary")?;
        }
        Ok(())
    }
}
