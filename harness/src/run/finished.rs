//! Loads a finished run together with its verdict.

use super::judge::judge;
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
pub(crate) fn open_judged(path: &Path) -> Result<(StoredRun, Verdict), Failure> {
    let opened = Evidence::open(path)?;
    let verdict = match &opened.verdict {
        Some(verdict) => verdict.clone(),
        None => {
            let (name, evidence) = (opened.folder.name(), &opened.evidence);
            judge(&name, evidence, &*evidence.plan.load(), &DEFAULT_BUDGET)?.verdict
        }
    };
    Ok((opened, verdict))
}

#[cfg(test)]
mod tests {
    use crate::evidence::tests::unjudged;
    use crate::verdict::Exit;

    #[test]
    fn missing_verdict_is_recomputed_from_the_evidence() {
        let run = tempfile::tempdir().unwrap();
        unjudged(run.path());
        let (opened, verdict) = super::open_judged(run.path()).unwrap();
        assert!(opened.verdict.is_none() && opened.is_whole);
        assert_eq!(verdict.exit(), Exit::Violated);
    }
}
