//! The verdict of a run that is over.

use super::judge::{JudgeError, judge};
use crate::evidence::{Evidence, OpenError, StoredRun};
use crate::store::{HistoryError, StoreError};
use crate::verdict::{Exit, Verdict};
use ordeal_workloads::check::Effort;
use std::borrow::Cow;
use std::path::Path;

/// Why a run that is over cannot be read back, judged or reported.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EvidenceError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Judge(#[from] JudgeError),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl EvidenceError {
    /// A folder that is no run's is bad usage.
    pub(crate) fn exit(&self) -> Exit {
        match self {
            EvidenceError::Open(_) => Exit::Usage,
            _ => Exit::Harness,
        }
    }
}

/// Reads a run's folder back, with its verdict.
///
/// # Errors
/// If it is no finished run's, or cannot be judged.
pub(crate) fn open_judged(path: &Path) -> Result<(StoredRun, Verdict), EvidenceError> {
    let opened = Evidence::open(path)?;
    let verdict = opened.judged()?.into_owned();
    Ok((opened, verdict))
}

impl StoredRun {
    /// What the run was judged to be; where that found no room on the disk, what its evidence
    /// amounts to.
    ///
    /// # Errors
    /// If its history cannot be read or judged.
    pub(crate) fn judged(&self) -> Result<Cow<'_, Verdict>, JudgeError> {
        if let Some(verdict) = &self.verdict {
            return Ok(Cow::Borrowed(verdict));
        }
        let plan = &self.evidence.plan;
        let workload = plan.load();
        let name = self.folder.name();
        let judged = judge(&name, &self.evidence, &*workload, &Effort::default())?;
        Ok(Cow::Owned(judged.verdict))
    }
}

#[cfg(test)]
mod tests {
    use crate::evidence::Evidence;
    use crate::evidence::tests::unjudged;
    use crate::verdict::Exit;

    #[test]
    fn a_run_whose_verdict_found_no_room_is_judged_by_what_it_left() {
        let run = tempfile::tempdir().unwrap();
        unjudged(run.path());
        let opened = Evidence::open(run.path()).unwrap();
        assert!(opened.verdict.is_none() && opened.is_whole);
        assert_eq!(opened.judged().unwrap().exit(), Exit::Violated);
    }
}
