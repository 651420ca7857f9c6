//! The rates at which a finding has recurred on each build, from which a fix is confirmed.
//!
//! A *build* identifies the code under test. A *hit* is a run in which the finding recurred, and a
//! *rate* is the number of hits among some runs.

use crate::campaign::{Journal, Rate};
use crate::failure::Failure;
use crate::finding::signature::Signature;
use crate::plan::DiskSetting;
use crate::target::build::Build;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The name of the file in the directory of a run's replays.
const FILE: &str = "rates.jsonl";

/// One series of runs on one build. The series must not have stopped because of a hit, which would
/// overstate the rate.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Measurement {
    finding: Signature,
    /// The value of `--disk`, which changes the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    disk: Option<DiskSetting>,
    build: Build,
    #[serde(flatten)]
    rate: Rate,
}

/// The measurements of one finding with one plan.
pub(super) struct Rates {
    journal: Journal<Measurement>,
    finding: Signature,
    disk: Option<DiskSetting>,
}

impl Rates {
    /// Opens the measurements in `directory`.
    ///
    /// # Errors
    /// If their file cannot be opened.
    pub(super) fn open(
        directory: &Path,
        finding: Signature,
        disk: Option<DiskSetting>,
    ) -> Result<Self, Failure> {
        let path = directory.join(FILE);
        let journal = Journal::open(path.clone()).map_err(Failure::writing(&path))?;
        Ok(Rates {
            journal,
            finding,
            disk,
        })
    }

    /// Records that the finding recurred at `rate` on `build`.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn record(&self, build: &Build, rate: Rate) -> Result<(), Failure> {
        let measurement = Measurement {
            finding: self.finding.clone(),
            disk: self.disk,
            build: build.clone(),
            rate,
        };
        let written = self.journal.record(measurement);
        written.map_err(Failure::writing(self.journal.path()))
    }

    /// Returns the measurements of this finding with this disk setting.
    fn own(&self) -> Vec<Measurement> {
        let mut all = self.journal.done();
        all.retain(|entry| entry.finding == self.finding && entry.disk == self.disk);
        // The file may come from someone else, so ignore impossible rates.
        all.retain(|entry| entry.rate.hits <= entry.rate.runs);
        all
    }

    /// Returns the builds on which the finding has been sought.
    pub(super) fn builds(&self) -> Vec<Build> {
        self.own().into_iter().map(|entry| entry.build).collect()
    }

    /// Returns the sum of all measurements on `build`.
    pub(super) fn on(&self, build: &Build) -> Rate {
        let own = self.own().into_iter();
        let alike = own.filter(|entry| entry.build.is_same_as(build));
        alike.fold(Rate::default(), |sum, entry| sum + entry.rate)
    }

    /// Returns the rate of the bug before its fix: on the `original` build if it has recurred
    /// there, or else on the build on which it recurred last.
    pub(super) fn before_fix(&self, original: &Build) -> Option<Rate> {
        let own = self.own();
        let latest = own.iter().rfind(|entry| entry.rate.hits > 0);
        let builds = [Some(original), latest.map(|entry| &entry.build)];
        let mut rates = builds.into_iter().flatten().map(|build| self.on(build));
        rates.find(|rate| rate.hits > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::anomaly_kind::AnomalyKind;

    #[test]
    fn rates_of_different_builds_and_findings_are_not_mixed() {
        let directory = tempfile::tempdir().unwrap();
        let open = |kind| Rates::open(directory.path(), Signature::of_kind(kind), None).unwrap();
        let build = |digest: &str| Build {
            digest: digest.into(),
            ..Build::default()
        };
        let rates = open(AnomalyKind::StaleRead);
        for (digest, hits, runs) in [
            ("old", 1, 4),
            ("old", 2, 4),
            ("other", 1, 2),
            ("fixed", 0, 9),
        ] {
            rates.record(&build(digest), Rate { hits, runs }).unwrap();
        }
        let before_fix = |kind, digest| open(kind).before_fix(&build(digest));
        assert_eq!(
            before_fix(AnomalyKind::StaleRead, "old"),
            Some(Rate { hits: 3, runs: 8 })
        );
        assert_eq!(
            before_fix(AnomalyKind::StaleRead, "gone"),
            Some(Rate { hits: 1, runs: 2 })
        );
        assert_eq!(before_fix(AnomalyKind::LostWrite, "old"), None);
    }
}
