//! The same plan over and over: how often does the same violation come back?

use super::child::{ChildRun, no_verdict, run};
use super::outcome::Signature;
use super::parallelism::Parallelism;
use super::pool::{JobResult, RunPool};
use super::rate::Rate;
use crate::console::say;
use crate::failure::Failure;
use crate::verdict::{Exit, Verdict};
use ordeal_checker::verdict::Validity;
use parking_lot::Mutex;
use std::fs;
use std::path::{Path, PathBuf};

/// What is to come back, and who looks for it.
pub(crate) struct Replays<'a> {
    /// Who does the runs.
    pub(crate) pool: &'a RunPool,
    /// Where they are done.
    pub(crate) folder: PathBuf,
    /// What is looked for.
    pub(crate) signature: Signature,
    /// How many at once.
    pub(crate) parallelism: Parallelism,
}

impl Replays<'_> {
    /// Runs a plan up to so many times, until what was seen is `enough`; tells of every run. Where
    /// one has no verdict it ends with that, and what was seen before stands.
    pub(crate) fn measure(
        &self,
        plan: &str,
        times: u32,
        enough: impl Fn(Rate) -> bool + Sync,
        tell: impl Fn(Rate) + Sync,
    ) -> (Rate, Result<(), Failure>) {
        let once = |number: u32| self.once(plan, &self.folder.join(number.to_string()));
        self.count(times, once, enough, tell)
    }

    /// The same of whatever is done `once`.
    fn count(
        &self,
        times: u32,
        once: impl Fn(u32) -> Result<Option<(bool, f64)>, Failure> + Sync,
        enough: impl Fn(Rate) -> bool + Sync,
        tell: impl Fn(Rate) + Sync,
    ) -> (Rate, Result<(), Failure>) {
        let seen = Mutex::new(Rate::default());
        let work = |number: u32| -> Result<JobResult<u32>, Failure> {
            let Some(is_hit) = once(number)? else {
                return Ok(JobResult::default());
            };
            let mut seen = seen.lock();
            if enough(*seen) {
                // It was ended before its time, and says nothing.
                return Ok(JobResult::default());
            }
            seen.add(is_hit.0);
            tell(*seen);
            Ok(JobResult {
                strain: Some(is_hit.1),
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

    /// Whether it came back, and how much the machine held the run up; nothing where it was ended.
    fn once(&self, plan: &str, folder: &Path) -> Result<Option<(bool, f64)>, Failure> {
        // Other faults would be another plan.
        let judged = match run(self.pool, plan, false, folder)? {
            ChildRun::Interrupted => return Ok(None),
            ChildRun::Failed(says, _) => return Err(no_verdict(&says, folder)),
            ChildRun::Judged(judged) => judged,
        };
        let (opened, verdict) = &*judged;
        let is_hit = self.signature.is_in(verdict);
        if matches!(verdict.ends_with(), Exit::Interrupted(_)) && !is_hit {
            return Ok(None);
        }
        if verdict.exit() == Exit::Undecided && !is_hit {
            say("one run is undecided: it does not count");
            return Ok(None);
        }
        let strain = opened.evidence.record.strain();
        if !is_hit {
            // What did not bring it back is of no use.
            drop(fs::remove_dir_all(folder));
        }
        Ok(Some((is_hit, strain)))
    }
}

/// An acknowledged write is not there, for good or for now.
const MISSING: [&str; 3] = ["lost_write", "stale_read", "wrong_sum"];

impl Signature {
    /// Whether a verdict has it among its findings: the same kind of anomaly on the same axis. What
    /// brought it about may be another fault; and whether a write that is missing is so for good
    /// depends on who was asked last.
    pub(crate) fn is_in(&self, verdict: &Verdict) -> bool {
        let is_missing = |kind: &str| MISSING.contains(&kind);
        let is_about_missing = is_missing(&self.kind);
        let is_it = |kind: &str| kind == self.kind || is_about_missing && is_missing(kind);
        let on_its_axis = |axis: &str| axis == self.axis || is_about_missing;
        let mut answers = verdict.answers().filter(|(axis, _)| on_its_axis(axis));
        answers.any(|(_, answer)| {
            let findings = answer.findings.iter();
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
    fn what_came_back_stands_when_a_later_run_has_no_verdict() {
        let pool = RunPool::new(None);
        let replays = Replays {
            pool: &pool,
            folder: PathBuf::new(),
            signature: Signature {
                axis: String::new(),
                kind: String::new(),
                cause: String::new(),
            },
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
