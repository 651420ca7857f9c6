//! `ordeal replay`: how often does a violation come back? `ordeal shrink`: what is the smallest
//! plan that brings it back?

mod shrink;

pub(crate) use shrink::shrink;

use crate::args::{ReplayArgs, RerunArgs};
use crate::campaign::{self, Parallelism, Rate, Replays, RunPool, Signature};
use crate::console::{end, print, say};
use crate::evidence::StoredRun;
use crate::failure::Failure;
use crate::run::open_judged;
use crate::verdict::{Exit, Verdict};
use std::fmt::Display;
use std::fs::File;
use std::path::Path;

/// The run, its verdict, and what is wrong with it.
fn sought(run: &Path) -> Result<(StoredRun, Verdict, Signature), Failure> {
    let (mut opened, verdict) = open_judged(run)?;
    if let Some(system) = &mut opened.evidence.plan.system {
        system.find_beside(opened.folder.path());
    }
    match Signature::of(&verdict, &opened.evidence)? {
        None => Err(Failure::usage(format!(
            "nothing is wrong with {}: there is nothing to come back",
            opened.folder.name()
        ))),
        Some(signature) => Ok((opened, verdict, signature)),
    }
}

/// Who does the runs of that one, and where; nobody else does any there while the file is open.
fn replays<'a>(
    args: &RerunArgs,
    kind: &str,
    run: &StoredRun,
    signature: Signature,
    pool: &'a RunPool,
) -> Result<(Replays<'a>, File), Failure> {
    let folder = args.results.join(kind).join(run.folder.name());
    let held = campaign::claim(&folder)?;
    let replays = Replays {
        pool,
        folder,
        signature,
        parallelism: Parallelism::new(args.jobs),
    };
    Ok((replays, held))
}

/// Runs a plan many times, and tells how often the violation came back.
pub(crate) fn replay(args: &ReplayArgs) -> Result<Exit, Failure> {
    let (opened, _, signature) = sought(&args.rerun.run)?;
    let pool = RunPool::new(None);
    let what = format!("{}: {}", signature.axis, signature.kind.replace('_', " "));
    let (replays, _held) = replays(&args.rerun, "replays", &opened, signature, &pool)?;
    let plan = opened.evidence.plan.to_toml();
    let tell = |rate: Rate| {
        say(format_args!(
            "{what} came back in {} of {}",
            rate.hits, rate.runs
        ));
    };
    let measure = || replays.measure(&plan, args.times, |_| false, tell);
    let (rate, worked) = pool.listening(measure).map_err(no_signals)?;
    let mut text = format!("{what} came back in {rate}\n");
    if rate.hits > 0 {
        text += &format!("they are kept in {}\n", replays.folder.display());
    }
    let exit = end(print(&text), ended(rate, pool.signal()));
    let failed = worked.err().map(Failure::report);
    Ok(failed.map_or(exit, |failed| exit.worse(failed)))
}

/// What came back did, whatever became of the other runs.
fn ended(rate: Rate, signal: Option<u8>) -> Exit {
    let exit = match rate {
        Rate { hits: 1.., .. } => Exit::Violated,
        // Whoever asks whether it is mended has learnt nothing.
        Rate { runs: 0, .. } => Exit::Undecided,
        _ => Exit::Valid,
    };
    exit.or_interrupted(signal)
}

fn no_signals(error: impl Display) -> Failure {
    Failure::harness(format!("cannot listen to signals: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_that_are_all_undecided_are_no_pass() {
        assert_eq!(ended(Rate::default(), None), Exit::Undecided);
        assert_eq!(ended(Rate { hits: 0, runs: 1 }, None), Exit::Valid);
    }
}
