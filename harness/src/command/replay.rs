//! `ordeal replay` measures how often a finding recurs or confirms its fix, and `ordeal shrink`
//! minimizes its plan.
//!
//! A *finding* is a distinct violation in a stored run. A replay runs that run's plan again, and a
//! *hit* is a new run that has the same finding.

mod comparison;
mod confirm;
mod paused;
mod rates;
mod shrink;
mod subject;

pub(crate) use shrink::shrink;

use crate::args::ReplayArgs;
use crate::campaign::{Rate, RunPool, Tally};
use crate::failure::Failure;
use crate::output::console::{exit_after_printing, print, print_error_line};
use crate::plan::{DiskSetting, Variants};
use crate::target::Targets;
use crate::verdict::Exit;
use confirm::Replay;
use std::fmt::Write as _;
use subject::{Subject, deadline, no_signals};

/// The exit code that makes `git bisect run` stop: that of a usage error, 64, with the high bit
/// set. Any code below 128 would mark the commit as good, bad or skipped.
pub(super) const ABORT_BISECTION: u8 = 128 | 64;
/// The exit code that makes `git bisect run` skip a commit.
const SKIP_COMMIT: u8 = 125;

/// An error of a replay, and whether another commit of the target might not have it.
struct ReplayFailure {
    failure: Failure,
    is_about_commit: bool,
}

impl From<Failure> for ReplayFailure {
    fn from(failure: Failure) -> Self {
        ReplayFailure {
            failure,
            is_about_commit: false,
        }
    }
}

/// Executes `ordeal replay`.
pub(crate) fn replay(args: &ReplayArgs, targets: &Targets) -> Result<Exit, Failure> {
    execute(args, targets).map_err(|error| error.failure)
}

/// Executes `ordeal replay --bisect`, and returns the exit code for `git bisect run`.
pub(crate) fn bisect(args: &ReplayArgs, targets: &Targets) -> u8 {
    match execute(args, targets) {
        Ok(Exit::Usage) => ABORT_BISECTION,
        Ok(Exit::Undecided | Exit::Harness) => SKIP_COMMIT,
        Ok(exit) => exit.code(),
        Err(error) => {
            error.failure.report();
            if error.is_about_commit {
                SKIP_COMMIT
            } else {
                ABORT_BISECTION
            }
        }
    }
}

/// Prepares the stored plan for the requested target and disk, and runs it in the mode that `args`
/// select: pausing at a violation, confirming a fix, or measuring the rate.
fn execute(args: &ReplayArgs, targets: &Targets) -> Result<Exit, ReplayFailure> {
    let is_confirming = args.confirm || args.bisect;
    let budget = args
        .rerun
        .budget
        .or(is_confirming.then_some(confirm::BUDGET));
    let pool = RunPool::strict(deadline(budget));

    let subject = Subject::open(&args.rerun)?;
    let plan = subject.plan_on(args.target.as_deref(), &args.options, targets);
    // The target may be missing or invalid in this commit only.
    let plan = plan.map_err(|failure| ReplayFailure {
        failure,
        is_about_commit: true,
    })?;
    // A real file system cannot inject every fault of the simulated disk, so some may be omitted.
    let (plan, omitted) = match args.disk {
        Some(disk) => {
            let moved = Variants::of(&plan).on_disk(disk).map_err(Failure::from)?;
            (moved.plan, moved.omitted_faults)
        }
        None => (plan, None),
    };

    if args.pause_on_violation {
        super::run::check_pause(&plan)?;
    }
    let (replays, _held) = subject.replays(&args.rerun, "replays", &plan, &pool)?;
    if args.pause_on_violation {
        return Ok(paused::replay_until_paused(&replays, &plan, args.times)?);
    }

    let replay = Replay::new(args, &subject, &replays, plan, targets)?;
    let announced = print(&replay.describe_builds());
    let work = || {
        if is_confirming {
            replay.confirm(targets)
        } else {
            measure(&replay, args)
        }
    };
    let (mut text, exit) = pool.listening(work).map_err(no_signals)?;

    if let Some(faults) = omitted {
        let _ = writeln!(
            text,
            "left out, because a real file system cannot inject them: {faults}"
        );
    }
    let exit = exit.or_interrupted(pool.signal());
    Ok(exit_after_printing(announced.and(print(&text)), exit))
}

/// Runs the plan `--times` times. Returns the text that states the rate, and the exit status.
fn measure(replay: &Replay<'_>, args: &ReplayArgs) -> (String, Exit) {
    let sought = &replay.replays.sought;
    let report = |tally: &Tally| {
        let Rate { hits, runs } = tally.rate;
        print_error_line(format_args!("{sought} recurred in {hits} of {runs} runs"));
        // Never cancel the remaining runs, which would bias the rate.
        false
    };
    let (tally, result) = replay.measure_rate(args.times, report);

    let rate = tally.rate;
    let mut text = match args.disk {
        Some(DiskSetting::Real(real)) => format!("on {real}, {sought} recurred in {rate}\n"),
        _ => format!("{sought} recurred in {rate}\n"),
    };
    if rate.hits == 0 && rate.runs > 0 {
        text += &replay.describe_absence(rate.runs);
    }
    text += &replay.describe_runs(&tally);

    let failed = result.err().map(Failure::report);
    let exit = exit_for(rate);
    (text, failed.map_or(exit, |failed| exit.worse(failed)))
}

/// Returns the exit status. A single recurrence is a violation, regardless of the other runs.
fn exit_for(rate: Rate) -> Exit {
    match rate {
        Rate { hits: 1.., .. } => Exit::Violated,
        // Undecided runs do not show that the bug is fixed.
        Rate { runs: 0, .. } => Exit::Undecided,
        _ => Exit::Valid,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_undecided_runs_do_not_pass() {
        assert_eq!(exit_for(Rate::default()), Exit::Undecided);
        assert_eq!(exit_for(Rate { hits: 0, runs: 1 }), Exit::Valid);
    }
}
