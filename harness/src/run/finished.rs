//! The verdict of a run that is over.

use super::judge::judge;
use crate::evidence::{Evidence, StoredRun};
use crate::failure::Failure;
use crate::verdict::Verdict;
use ordeal_workloads::check::DEFAULT_BUDGET;
use std::path::Path;

/// Reads a run's folder back, with its verdict; judges it if that found no room on the disk.
///
/// # Errors
/// If it is no finished run's, or cannot be judged.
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
    fn a_run_whose_verdict_found_no_room_is_judged_by_what_it_left() {
        let run = tempfile::tempdir().unwrap();
        unjudged(run.path());
        let (opened, verdict) = super::open_judged(run.path()).unwrap();
        assert!(opened.verdict.is_none() && opened.is_whole);
        assert_eq!(verdict.exit(), Exit::Violated);
    }
}
