//! Recognizes known findings while a run is still in progress.
//!
//! A known finding is a bug that the user has accepted in `known.toml`. A run does not stop at one,
//! so that it can look for other bugs.

use crate::finding::known::KnownEntry;
use crate::finding::signature::Signature;
use crate::store::NodeLogs;
use ordeal_checker::history::Time;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The known findings of a run. A finding's cause is not known before the verdict, so only its
/// symptom and the logs so far decide.
#[derive(Debug, Default)]
pub(super) struct LiveKnown {
    entries: Vec<KnownEntry>,
    /// The run directory, which has the nodes' logs.
    run: PathBuf,
    /// The entries' `log` patterns that have been found in those logs, and need no further search.
    matched: Mutex<BTreeSet<String>>,
}

impl LiveKnown {
    pub(super) fn new(entries: &[KnownEntry], run: &Path) -> Self {
        LiveKnown {
            entries: entries.to_vec(),
            run: run.to_owned(),
            matched: Mutex::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns true if an entry may cover the error with `signature`, which a node has reported.
    /// The entry must name that symptom, must have no condition on client operations, and all its
    /// `log` patterns must have occurred.
    pub(super) fn covers(&self, signature: &Signature) -> bool {
        self.entries.iter().any(|entry| {
            entry.has_symptom(signature)
                && !entry.needs_operations()
                && entry.log.iter().all(|pattern| self.was_logged(pattern))
        })
    }

    fn was_logged(&self, pattern: &str) -> bool {
        let mut matched = self.matched.lock();
        if !matched.contains(pattern)
            && NodeLogs::open(&self.run).has_line(pattern, &(Time(0)..Time(u64::MAX)))
        {
            matched.insert(pattern.to_owned());
        }
        matched.contains(pattern)
    }
}
