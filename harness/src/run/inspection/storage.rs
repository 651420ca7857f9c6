//! Tests that the nodes keep their data, and keep it on the disks that faults affect.
//!
//! | the data after a restart | the disks | meaning |
//! |---|---|---|
//! | kept | used | all is well |
//! | kept | unused | the description is wrong: the data is somewhere else |
//! | lost | either | the system persists nothing, or not at once |
//!
//! A used disk may hold only a log. If other files change too, the disks are therefore erased, and
//! the data must be gone afterward.

use super::result::{InspectionResult, listed};
use crate::finding::facts::DiskUse;

/// The names of the tests.
pub(super) const RESTART: &str = "restart";
const DISK: &str = "disk";

/// The line of `target.toml` that declares a system without persistence.
const NO_PERSISTENCE: &str = "guarantees.persistence = \"none\"";
/// The number of files that a result names.
const FILES_MAX: usize = 3;

/// The fate of an acknowledged write when all nodes were killed and restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Survival {
    Kept,
    Lost,
    /// The nodes restarted, but no read could show whether the write was still there.
    Unknown,
    /// The nodes were not restarted, for this reason.
    NotRestarted(&'static str),
}

/// What the target says about its data, and where the nodes wrote during the tests.
pub(super) struct Storage {
    pub(super) persists_nothing: bool,
    /// Whether the target declares that a crash may lose some acknowledged writes.
    pub(super) permits_loss: bool,
    pub(super) has_images: bool,
    pub(super) has_literal_commands: bool,
    /// `None` if the nodes' disks are not visible.
    pub(super) disk_use: Option<DiskUse>,
    /// The files outside `{data}` that the nodes changed, largest first.
    pub(super) outside: Vec<String>,
}

impl Storage {
    /// Returns the result of the restart test.
    pub(super) fn restart_result(&self, survival: Survival) -> InspectionResult {
        let passed = |fate| {
            InspectionResult::passed(
                RESTART,
                format!("all nodes were killed, and restarted {fate}"),
            )
        };
        match survival {
            Survival::NotRestarted(reason) => InspectionResult::not_tested(RESTART, reason),
            Survival::Kept => passed("with their data"),
            Survival::Unknown => passed("(their data was not compared)"),
            Survival::Lost if self.permits_loss => passed("without a write that they may lose"),
            Survival::Lost => {
                let detail = "all nodes were killed, and restarted without an acknowledged write";
                InspectionResult::weaker(RESTART, detail, NO_PERSISTENCE).with_advice(format!(
                    "A run reports that as a violation. If the system keeps its data only in \
                     memory, set `{NO_PERSISTENCE}`. If it saves it later, set \
                     `guarantees.loss_window`. If its command erases the data, change that."
                ))
            }
        }
    }

    /// Returns true if data that had this `survival` may be either on the disks or elsewhere.
    pub(super) fn is_in_doubt(&self, survival: Survival) -> bool {
        survival == Survival::Kept && self.uses_disks() && !self.outside.is_empty()
    }

    pub(super) fn uses_disks(&self) -> bool {
        (self.disk_use.as_ref()).is_some_and(|disks| !disks.used.is_empty())
    }

    /// Returns the result of the disk test, from the fate of a write at a restart and, if the disks
    /// were erased, after that.
    pub(super) fn disk_result(&self, survival: Survival, erased: Survival) -> InspectionResult {
        if self.persists_nothing {
            return InspectionResult::not_tested(DISK, "the target persists nothing");
        }
        let Some(DiskUse {
            used,
            unused,
            unknown,
        }) = &self.disk_use
        else {
            return InspectionResult::not_tested(DISK, "the cluster is external");
        };

        if !used.is_empty() {
            let mut detail = format!("{} wrote to the faulty disk", listed(used));
            // Routers and replicas in memory have nothing to store.
            if !unused.is_empty() {
                detail = format!("{detail}; {} did not", listed(unused));
            }
            return self.used_disk_result(detail, erased);
        }

        if !unknown.is_empty() {
            let reason = format!("the files of {} could not be listed", listed(unknown));
            return InspectionResult::not_tested(DISK, &reason);
        }

        let detail = "no node wrote to its faulty disk";
        let fix = self.fix();
        match (survival, self.files()) {
            // Files that do not bring the data back are just logs.
            (Survival::Lost, _) => InspectionResult::weaker(DISK, detail, NO_PERSISTENCE),
            (_, Some(files)) => InspectionResult::wrong(DISK, detail).with_advice(format!(
                "The nodes write to {files}, where no disk fault reaches. To test that data, {fix}."
            )),
            (Survival::Kept, None) => InspectionResult::wrong(DISK, detail).with_advice(format!(
                "The data survived a restart, so it is somewhere that no disk fault reaches. To \
                 test it, {fix}."
            )),
            (_, None) => InspectionResult::weaker(DISK, detail, NO_PERSISTENCE).with_advice(format!(
                "If the system keeps its data only in memory, set `{NO_PERSISTENCE}`. Otherwise \
                 {fix}."
            )),
        }
    }

    /// Returns the result for disks that were used, as `detail` says.
    fn used_disk_result(&self, detail: String, erased: Survival) -> InspectionResult {
        let fix = self.fix();
        match (self.files(), erased) {
            (None, _) | (_, Survival::Lost) => InspectionResult::passed(DISK, detail),
            (Some(files), Survival::Kept) => {
                let detail = "the nodes still had their data after their faulty disks were erased";
                InspectionResult::wrong(DISK, detail).with_advice(format!(
                    "They also write to {files}, where no disk fault reaches. To test that data, \
                     {fix}."
                ))
            }
            (Some(files), _) => InspectionResult::doubtful(DISK, detail).with_advice(format!(
                "No disk fault reaches {files}, which also changed with the writes. If the data is \
                 there, a run does not test its durability: {fix}."
            )),
        }
    }

    /// Names the largest files outside `{data}`, if there are any.
    fn files(&self) -> Option<String> {
        let named = self.outside.iter().take(FILES_MAX).cloned();
        let named = named.reduce(|all, file| format!("{all}, {file}"))?;
        Some(match self.outside.len().saturating_sub(FILES_MAX) {
            0 => named,
            more => format!("{named} and {more} more"),
        })
    }

    fn fix(&self) -> &'static str {
        if self.has_images {
            "list its directory in `volumes`"
        } else if self.has_literal_commands {
            "make the nodes write below the project's directory, and flush what they write"
        } else {
            "pass `{data}` in the command, or set `workdir = \"{data}\"` for relative paths"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::result::Grade::{Doubtful, NotTested, Passed, Weaker, Wrong};
    use super::*;
    use Survival::{Kept, Lost, Unknown};
    use ordeal_nemesis::Node;

    /// Returns three nodes, of which the first `used` wrote to their disks.
    fn storage(used: u16, outside: &[&str]) -> Storage {
        let (used, unused) = Node::first(3).partition(|node| node.0 <= used);
        Storage {
            persists_nothing: false,
            permits_loss: false,
            has_images: false,
            has_literal_commands: false,
            disk_use: Some(DiskUse {
                used,
                unused,
                unknown: Vec::new(),
            }),
            outside: outside.iter().map(ToString::to_string).collect(),
        }
    }

    #[test]
    fn restart_tells_misplaced_data_from_a_system_without_persistence() {
        let weaker = Weaker {
            setting: NO_PERSISTENCE,
        };
        for (used, outside, survival, expected) in [
            (3, &[][..], Kept, [Passed, Passed]),
            (1, &[], Kept, [Passed, Passed]),
            (3, &[], Lost, [weaker, Passed]),
            (0, &[], Kept, [Passed, Wrong]),
            (0, &["{home}/wal"], Kept, [Passed, Wrong]),
            (0, &["{home}/wal"], Unknown, [Passed, Wrong]),
            (0, &["{home}/debug.log"], Lost, [weaker, weaker]),
            (0, &[], Unknown, [Passed, weaker]),
        ] {
            let storage = storage(used, outside);
            let results = [
                storage.restart_result(survival),
                storage.disk_result(survival, Unknown),
            ];
            assert_eq!(
                results.map(|result| result.grade),
                expected,
                "{used} {survival:?}"
            );
        }
    }

    #[test]
    fn erased_disks_tell_data_from_a_log() {
        let storage = storage(3, &["{home}/wal"]);
        assert!(storage.is_in_doubt(Kept));

        let grades = [Lost, Kept, Unknown].map(|erased| storage.disk_result(Kept, erased).grade);
        assert_eq!(grades, [Passed, Wrong, Doubtful]);
    }

    #[test]
    fn declared_loss_is_accepted() {
        let mut volatile = storage(0, &[]);
        volatile.persists_nothing = true;
        assert_eq!(volatile.disk_result(Lost, Unknown).grade, NotTested);

        let mut lossy = storage(3, &[]);
        lossy.permits_loss = true;
        assert_eq!(lossy.restart_result(Lost).grade, Passed);
    }
}
