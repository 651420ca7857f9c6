//! `ordeal replay` measures how often a violation recurs, and `ordeal shrink` minimizes its plan.

mod shrink;

pub(crate) use shrink::shrink;

use super::approval::{self, Origin};
use crate::args::{ReplayArgs, RerunArgs};
use crate::campaign::{self, Parallelism, Rate, Replays, RunPool, Signature};
use crate::console::{exit_after_printing, print, print_error_line};
use crate::evidence::StoredRun;
use crate::failure::Failure;
use crate::finished::open_with_verdict;
use crate::plan::DiskSetting;
use crate::store::confined;
use crate::verdict::{Exit, Verdict};
use std::fmt::Display;
use std::fs::File;
use std::path::Path;

/// Opens `run` and returns it with its verdict and the signature of its violation.
fn sought(run: &Path) -> Result<(StoredRun, Verdict, Signature), Failure> {
    let (mut opened, verdict) = open_with_verdict(run)?;
    if let Some(system) = &mut opened.evidence.plan.system {
        system.resolve_programs(opened.directory.path())?;
    }
    // Repeat the crash points and files that the run chose, instead of choosing new ones.
    let (plan, record) = (&mut opened.evidence.plan, &opened.evidence.record);
    plan.schedule.faults.retain(|planned| {
        let has_run = record.faults.iter().any(|it| it.planned == *planned);
        has_run || !planned.fault.is_in_first_start()
    });
    for planned in &mut plan.schedule.faults {
        if let Some(report) = record.faults.iter().find(|it| it.planned == *planned) {
            planned.fault = report.fault_as_injected();
        }
    }
    match Signature::of(&verdict, &opened.evidence)? {
        None => Err(Failure::usage(format!(
            "run {} is valid, so there is no violation to reproduce",
            opened.directory.name()
        ))),
        Some(signature) => Ok((opened, verdict, signature)),
    }
}

/// Prepares to repeat `run` in the subdirectory `kind`, which stays locked while the file is open.
/// The plan's commands are shown first, and may need approval.
fn replays<'a>(
    args: &RerunArgs,
    kind: &str,
    run: &StoredRun,
    signature: Signature,
    pool: &'a RunPool,
) -> Result<(Replays<'a>, File), Failure> {
    approval::permit_faults(&run.evidence.plan, args.allow_faults)?;
    approval::admit(&run.evidence.plan, Origin::Plan, args.yes)?;
    let directory = confined::inside(&args.results.join(kind), run.directory.name())?;
    let held = campaign::claim(&directory)?;
    let replays = Replays {
        pool,
        directory,
        signature,
        parallelism: Parallelism::new(args.jobs),
    };
    Ok((replays, held))
}

/// Runs a plan repeatedly, and prints how often the violation recurred.
pub(crate) fn replay(args: &ReplayArgs) -> Result<Exit, Failure> {
    let (opened, _, signature) = sought(&args.rerun.run)?;
    let pool = RunPool::new(None);
    let label = format!("{}: {}", signature.axis, signature.kind.replace('_', " "));
    let (replays, _held) = replays(&args.rerun, "replays", &opened, signature, &pool)?;
    let plan = opened.evidence.plan;
    let (plan, omitted) = match args.disk {
        Some(disk) => plan.move_to(disk)?,
        None => (plan, None),
    };
    let plan = plan.to_toml();
    let report = |rate: Rate| {
        print_error_line(format_args!(
            "{label} recurred in {} of {} runs",
            rate.hits, rate.runs
        ));
    };
    let measure = || replays.measure(&plan, args.times, |_| false, report);
    let (rate, worked) = pool.listening(measure).map_err(no_signals)?;
    let mut text = match args.disk {
        Some(DiskSetting::Real(real)) => format!("on {real}, {label} recurred in {rate}\n"),
        _ => format!("{label} recurred in {rate}\n"),
    };
    if let Some(faults) = omitted {
        text += &format!("left out, because a real file system cannot inject them: {faults}\n");
    }
    if rate.hits > 0 {
        text += &format!("those runs are in {}\n", replays.directory.display());
    }
    let exit = exit_after_printing(print(&text), ended(rate, pool.signal()));
    let failed = worked.err().map(Failure::report);
    Ok(failed.map_or(exit, |failed| exit.worse(failed)))
}

/// Returns the exit status. A single recurrence is a violation, regardless of the other runs.
fn ended(rate: Rate, signal: Option<u8>) -> Exit {
    let exit = match rate {
        Rate { hits: 1.., .. } => Exit::Violated,
        // Undecided runs do not show that the bug is fixed.
        Rate { runs: 0, .. } => Exit::Undecided,
        _ => Exit::Valid,
    };
    exit.or_interrupted(signal)
}

fn no_signals(error: impl Display) -> Failure {
    Failure::harness(format!("cannot install signal handlers: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_undecided_runs_do_not_pass() {
        assert_eq!(ended(Rate::default(), None), Exit::Undecided);
        assert_eq!(ended(Rate { hits: 0, runs: 1 }, None), Exit::Valid);
    }
}
