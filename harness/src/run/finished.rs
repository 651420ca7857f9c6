//! Loads a finished run together with its verdict.

use super::check::check_run;
use crate::evidence::{Evidence, StoredRun};
use crate::failure::Failure;
use crate::verdict::Verdict;
use ordeal_workloads::check::DEFAULT_BUDGET;
use std::path::Path;

/// Reads the run at `path` and its verdict. If `verdict.json` is missing, for example because the
/// disk was full, runs the checks again.
///
/// # Errors
/// If `path` is not a finished run, or its evidence cannot be checked.
pub(crate) fn open_with_verdict(path: &Path) -> Result<(StoredRun, Verdict), Failure> {
    let opened = Evidence::open(path)?;
    let verdict = match &opened.verdict {
        Some(verdict) => verdict.clone(),
        // Its programs may be run only after approval.
        None if opened.evidence.plan.custom.is_some() => {
            return Err(Failure::harness(format!(
                "run {} has no verdict, and computing one would execute the programs of its \
                 workload; use `ordeal check`",
                opened.directory.name()
            )));
        }
        None => {
            let (name, evidence) = (opened.directory.name(), &opened.evidence);
            check_run(&name, evidence, &*evidence.plan.load(), &DEFAULT_BUDGET)?.verdict
        }
    };
    Ok((opened, verdict))
}

#[cfg(test)]
mod tests {
    use crate::evidence::tests::run_without_verdict;
    use crate::verdict::Exit;

    #[test]
    fn missing_verdict_is_recomputed_from_the_evidence() {
        let run = tempfile::tempdir().unwrap();
        run_without_verdict(run.path());
        let (opened, verdict) = super::open_with_verdict(run.path()).unwrap();
        assert!(opened.verdict.is_none() && opened.is_complete);
        assert_eq!(verdict.exit(), Exit::Violated);
    }
}
