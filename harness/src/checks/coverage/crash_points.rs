//! Lists the crash points that a run saw and tested.
//!
//! A crash point is the moment just before or after a certain disk operation of a node. It counts
//! as tested if a fault was triggered there.

use crate::evidence::RunRecord;
use crate::finding::check::Check;
use crate::finding::facts::{CrashPointCoverage, TestedPoint};
use ordeal_checker::finding::{Finding, Validity};

/// Returns the finding, if the run watched crash points. It is always valid, because no run can
/// know which points it has not seen.
pub(in crate::checks) fn finding(record: &RunRecord) -> Option<Finding> {
    let points = record.crash_points.iter().map(|(point, passes)| {
        let faults = record
            .faults
            .iter()
            .filter(|report| report.effect.reached(point));
        TestedPoint {
            point: point.to_string(),
            passes: *passes,
            faults: faults.map(|report| report.planned.id).collect(),
        }
    });
    let facts = CrashPointCoverage {
        points: points.collect(),
    };
    (!facts.points.is_empty()).then(|| Check::CrashPoints.finding(Validity::Valid, &facts))
}
