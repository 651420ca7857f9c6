//! Runs one plan repeatedly to measure how often a violation recurs.

use super::child::{ChildRun, no_verdict, run};
use super::outcome::Signature;
use super::parallelism::Parallelism;
use super::pool::{JobResult, RunPool};
use super::rate::Rate;
use crate::console::print_error_line;
use crate::failure::Failure;
use crate::verdict::{Exit, Verdict};
use ordeal_checker::verdict::Validity;
use parking_lot::Mutex;
use std::fs;
use std::path::{Path, PathBuf};

/// A violation to reproduce, and the resources for running its plan.
pub(crate) struct Replays<'a> {
    /// The pool that executes the runs.
    pub(crate) pool: &'a RunPool,
    /// The parent directory of the runs.
    pub(crate) directory: PathBuf,
    /// The violation to look for.
    pub(crate) signature: Signature,
    /// The number of concurrent runs.
    pub(crate) parallelism: Parallelism,
}

impl Replays<'_> {
    /// Runs `plan` up to `times` times, or until `enough` returns true, and calls `report` after
    /// each run. If a run has no verdict, returns the error together with the rate so far.
    pub(crate) fn measure(
        &self,
        plan: &str,
        times: u32,
        enough: impl Fn(Rate) -> bool + Sync,
        report: impl Fn(Rate) + Sync,
    ) -> (Rate, Result<(), Failure>) {
        let once = |number: u32| self.once(plan, &self.directory.join(number.to_string()));
        self.count(times, once, enough, report)
    }

    /// Implements [`Replays::measure`] for any function `once` that executes one run.
    fn count(
        &self,
        times: u32,
        once: impl Fn(u32) -> Result<Option<(bool, f64)>, Failure> + Sync,
        enough: impl Fn(Rate) -> bool + Sync,
        report: impl Fn(Rate) + Sync,
    ) -> (Rate, Result<(), Failure>) {
        let seen = Mutex::new(Rate::default());
        let work = |number: u32| -> Result<JobResult<u32>, Failure> {
            let Some(is_hit) = once(number)? else {
                return Ok(JobResult::default());
            };
            let mut seen = seen.lock();
            if enough(*seen) {
                // This run was canceled, so its result is meaningless.
                return Ok(JobResult::default());
            }
            seen.add(is_hit.0);
            report(*seen);
            Ok(JobResult {
                load_ratio: Some(is_hit.1),
                again: None,
                is_last: enough(*seen),
            })
        };
        let worked = self
            .pool
            .work((1..=times).collect(), self.parallelism, work);
        let seen = seen.into_inner();
        (seen, worked)
    }

    /// Runs `plan` once. Returns whether the violation recurred and the CPU contention during the
    /// run, or `None` if the run was interrupted or undecided.
    fn once(&self, plan: &str, directory: &Path) -> Result<Option<(bool, f64)>, Failure> {
        // Never regenerate the schedule: that would be a different plan.
        let checked = match run(self.pool, plan, false, directory)? {
            ChildRun::Interrupted => return Ok(None),
            ChildRun::Failed(summary, _) => return Err(no_verdict(&summary, directory)),
            ChildRun::Checked(checked) => checked,
        };
        let (opened, verdict) = &*checked;
        let is_hit = self.signature.is_in(verdict);
        if matches!(verdict.exit_status(), Exit::Interrupted(_)) && !is_hit {
            return Ok(None);
        }
        if verdict.exit() == Exit::Undecided && !is_hit {
            print_error_line("one run was undecided and is not counted");
            return Ok(None);
        }
        let load_ratio = opened.evidence.record.load_ratio();
        if !is_hit {
            // Keep only the runs that reproduce the violation.
            drop(fs::remove_dir_all(directory));
        }
        Ok(Some((is_hit, load_ratio)))
    }
}

/// The kinds of anomaly in which an acknowledged write is missing, permanently or temporarily.
const MISSING: [&str; 4] = ["lost_write", "resurrected", "stale_read", "wrong_sum"];

impl Signature {
    /// Returns true if `verdict` has the same kind of anomaly in the same check category. The cause
    /// may differ. The [`MISSING`] kinds all match each other, since the final reads decide which
    /// of them is reported.
    pub(crate) fn is_in(&self, verdict: &Verdict) -> bool {
        let is_missing = |kind: &str| MISSING.contains(&kind);
        let is_about_missing = is_missing(&self.kind);
        let is_it = |kind: &str| kind == self.kind || is_about_missing && is_missing(kind);
        let on_its_axis = |axis: &str| axis == self.axis || is_about_missing;
        let mut axes = verdict.all_axes().filter(|(axis, _)| on_its_axis(axis));
        axes.any(|(_, result)| {
            let findings = result.findings.iter();
            let mut findings = findings.filter(|finding| finding.validity > Validity::Valid);
            findings.any(|finding| {
                let mut anomalies = finding.anomalies.iter();
                finding.check == self.kind || anomalies.any(|one| is_it(&one.kind))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_survives_a_later_failed_run() {
        let pool = RunPool::new(None);
        let replays = Replays {
            pool: &pool,
            directory: PathBuf::new(),
            signature: crate::tests::parse(serde_json::json!({ "axis": "", "kind": "" })),
            parallelism: Parallelism::new(Some(1)),
        };
        let once = |number| match number {
            4 => Err(Failure::harness("no room")),
            _ => Ok(Some((number != 2, 0.0))),
        };
        let (seen, worked) = replays.count(9, once, |_| false, |_| {});
        assert_eq!(seen, Rate { hits: 2, runs: 3 });
        assert_eq!(worked.unwrap_err().to_string(), "no room");
    }
}
