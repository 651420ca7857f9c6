//! `ordeal shrink`: prepares the search for a smaller plan, and prints its result.
//!
//! A *finding* is a distinct violation in a run, and an *incident* is one occurrence of it. A
//! *suspect* is an incident together with the faults that may have caused it. The search starts
//! from small plans around the suspects, and then removes whatever the finding does not need.

mod conclusion;
mod search;

use super::super::approval;
use super::subject::{Subject, deadline, no_signals};
use crate::args::ShrinkArgs;
use crate::campaign::{RunPool, Shrink, Start, Suspect, promising_plans};
use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::finding::axis::Axis;
use crate::finding::facts::Group;
use crate::output::console::{exit_after_printing, print, print_error_line};
use crate::output::printable;
use crate::output::shell::quoted_path;
use crate::plan::Plan;
use crate::target::Targets;
use crate::verdict::{Exit, Verdict};
use conclusion::Conclusion;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::internal::FaultReport;
use search::{Outcome, Search, describe, rounded};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Searches for the smallest plan that reproduces a finding, and prints it.
pub(crate) fn shrink(args: &ShrinkArgs, targets: &Targets) -> Result<Exit, Failure> {
    let pool = RunPool::strict(deadline(args.rerun.budget));
    let subject = Subject::open(&args.rerun)?;
    let evidence = &subject.run.evidence;
    let original = subject.plan();
    let (replays, _held) = subject.replays(&args.rerun, "shrinks", original, &pool)?;

    let suspects = suspects(&subject);
    let can_stop = can_stop(&subject.verdict, sought_axis(&subject));
    let mut starts = promising_plans(original, &evidence.record.episodes, &suspects, targets);
    // Ending each run at its violation saves time. The original plan stays unchanged, because the
    // search recognizes it by equality.
    for Start { plan, .. } in &mut starts {
        if can_stop && plan != original {
            plan.phases.stop_on_violation = true;
        }
    }

    let begin = |plan| begin_reduction(plan, evidence, suspects.first(), can_stop);
    print_error_line(format_args!("ordeal: shrinking for {}", subject.sought));
    let mut search = Search {
        args,
        targets,
        path: replays.directory.join("plan.toml"),
        measure: &|plan, is_enough| {
            let (tally, measured) = replays.measure(plan, "", args.times, is_enough);
            measured.map(|()| tally)
        },
        pool: &pool,
        jobs: &|| replays.parallelism.lock().jobs,
        original_took: Duration::from_nanos(evidence.record.phases.recovered.0),
        needs_coverage: subject.verdict.coverage.validity == Validity::Valid,
        shrink: begin(original.clone()),
        outcome: Outcome::NotReproduced,
    };
    let searched = pool.listening(|| search.run(starts, &begin));
    let searched = searched.map_err(no_signals)?;

    // The smaller plan has the original's commands, so the user need not approve them again.
    if approval::is_approved(original) {
        approval::approve_stored(&replays.directory);
    }
    let example = search.shrink.tally().kept.first().cloned();
    remove_other_runs(&replays.directory, example.as_deref());
    let example = example.map(|directory| directory.join("runs/latest"));

    let conclusion =
        (search.outcome != Outcome::NotReproduced).then(|| Conclusion::of(&search.shrink));
    if let Some(conclusion) = &conclusion {
        if let Some(run) = &example {
            conclusion.add_to_report(run, &subject.sought);
        }
        conclusion.add_to_report(subject.run.directory.path(), &subject.sought);
    }

    let text = describe_result(&subject, &search, conclusion.as_ref(), example.as_deref());
    let printed = print(&text);
    let exit = match (searched, search.outcome) {
        (Err(failure), _) => failure.report(),
        (Ok(()), Outcome::NotReproduced) => Exit::Undecided,
        (Ok(()), _) => Exit::Valid,
    };
    Ok(exit_after_printing(
        printed,
        exit.or_interrupted(pool.signal()),
    ))
}

/// Starts to reduce `plan`. The first attempt keeps only the faults of `suspect`.
fn begin_reduction(
    plan: Plan,
    evidence: &Evidence,
    suspect: Option<&Suspect>,
    can_stop: bool,
) -> Shrink {
    let last_heal = evidence.record.phases.last_heal.0;
    // Without a suspect, any fault of the run may be the cause.
    let at_ns = suspect.map_or(last_heal, |suspect| suspect.time_ns);

    let mut shrink = Shrink::of(plan, &faults_started_by(evidence, at_ns));
    if let Some(suspect) = suspect {
        shrink.suspect(suspect.faults.clone());
    }
    if !can_stop {
        shrink.without_stop();
    }
    shrink
}

/// Returns the incidents of the sought finding, those with the fewest faults to choose from first.
fn suspects(subject: &Subject) -> Vec<Suspect> {
    let incidents = subject.verdict.groups.iter().flat_map(Group::incidents);
    let own = incidents.filter(|incident| incident.anomaly_kind() == subject.sought.kind);

    let mut suspects = Vec::from_iter(own.filter_map(|incident| {
        let time_ns = incident.time?.0;
        let faults = match incident.proven_faults() {
            proven if !proven.is_empty() => proven,
            // The window is the interval in which the system went wrong, and the candidates are the
            // faults in it. A violated invariant has none, so take the latest fault.
            _ if incident.window.is_none() => {
                Vec::from_iter(faults_started_by(&subject.run.evidence, time_ns).pop())
            }
            _ => incident.candidates.clone(),
        };
        let workload = incident.workload.clone();
        Some(Suspect {
            faults,
            time_ns,
            workload,
        })
    }));
    suspects.sort_by_key(|suspect| suspect.faults.len());
    suspects
}

/// Returns the category of the verdict that has the sought finding. If there is no such finding,
/// the run was undecided, which is treated as a problem of coverage.
fn sought_axis(subject: &Subject) -> Axis {
    let mut findings = subject.verdict.findings.iter();
    let sought = findings.find(|finding| finding.signature.symptom() == subject.sought);
    sought.map_or(Axis::Coverage, |finding| finding.axis)
}

/// Returns the ids of the faults that started by `at_ns`, in order.
fn faults_started_by(evidence: &Evidence, at_ns: u64) -> Vec<u32> {
    let from = |record: &FaultReport| Some((record.window_ns?.0, record.planned.id));
    let mut started: Vec<_> = evidence.record.faults.iter().filter_map(from).collect();
    started.retain(|(from, _)| *from <= at_ns);
    started.sort_unstable();
    started.into_iter().map(|(_, id)| id).collect()
}

/// Returns true if `--stop-on-violation` would stop at the violation in the category `axis`.
///
/// Progress is checked only at the end of a run. A violation in the nodes' trace precedes anything
/// that clients see, so it would stop the run before a violation of another category occurs.
fn can_stop(verdict: &Verdict, axis: Axis) -> bool {
    let trace = verdict.trace.as_ref();
    let has_trace_violation = trace.is_some_and(|trace| trace.validity == Validity::Invalid);
    match axis {
        Axis::Trace => true,
        Axis::Progress => false,
        _ => !has_trace_violation,
    }
}

/// Removes the numbered runs in `directory`, except for `example` and for those without a verdict,
/// to whose logs an error refers.
fn remove_other_runs(directory: &Path, example: Option<&Path>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = entry.file_name();
        let is_run = name
            .to_str()
            .is_some_and(|name| name.parse::<u32>().is_ok());
        if is_run && Some(&*path) != example && path.join("runs/latest/verdict.json").is_file() {
            let _ = fs::remove_dir_all(path);
        }
    }
}

/// Describes the best plan of `search`, of which `example` is a run with the finding.
fn describe_result(
    subject: &Subject,
    search: &Search<'_>,
    conclusion: Option<&Conclusion>,
    example: Option<&Path>,
) -> String {
    let original = subject.plan();
    let tally = search.shrink.tally();
    let sought = &subject.sought;
    let rate = tally.rate;
    let mut text = format!(
        "from  {}\nto    {}",
        describe(original),
        describe(search.shrink.best())
    );
    if tally.runs() > 0 {
        text += &format!("; a run takes {}", rounded(tally.mean_duration()));
    }

    let caveat = match search.outcome {
        Outcome::Verified => "",
        Outcome::Unverified => "\nno time was left to verify that rate, so it may be too high",
        Outcome::NotReproduced => {
            "\nno plan was found that reaches --rate; lower it, or raise --budget or --times"
        }
    };
    text += &if rate.runs == 0 {
        format!(
            "\nno plan has shown {sought} yet, and no run of this one counted; raise --budget\n\n"
        )
    } else {
        format!("\n{sought} recurred in {rate}{caveat}\n\n")
    };

    text += &conclusion.map(ToString::to_string).unwrap_or_default();
    if let Some(run) = example {
        text += &format!("report  {}/report.html\n", printable::path(run));
        text += &format!("replay  ordeal replay {}\n", quoted_path(run));
    }
    let flag = if original.has_external_faults() {
        " --allow-faults"
    } else {
        ""
    };
    let path = quoted_path(&search.path);
    text + &format!("run     ordeal run {path}{flag}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_stop_never_hides_the_sought_violation() {
        let text = include_str!("../../../tests/runs/earlier/verdict.json");
        let stops = |text: &str| {
            let verdict = serde_json::from_str(text).unwrap();
            [Axis::Consistency, Axis::Progress, Axis::Trace].map(|axis| can_stop(&verdict, axis))
        };
        assert_eq!(stops(text), [true, false, true]);
        let traced = text.replace("\"valid\"", "\"invalid\"");
        assert_eq!(stops(&traced), [false, false, true]);
    }
}
