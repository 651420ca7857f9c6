//! Lists the crash points that a run saw and tested.
//!
//! A crash point is the moment just before or after a certain disk operation of a node, such as
//! the rename of a snapshot. It counts as tested if a fault was triggered there.

use crate::finding::check::Check;
use crate::finding::facts::{CrashPointCoverage, TestedPoint};
use crate::timeline::Timeline;
use ordeal_checker::finding::{Finding, Validity};

/// Returns the finding, if the run watched crash points. It is always valid, because no run can
/// know which points it has not seen.
pub(in crate::checks) fn finding(timeline: &Timeline) -> Option<Finding> {
    let points = timeline.disks.crash_points.iter().map(|(point, passes)| {
        let faults = timeline.faults.iter().filter(|it| it.has_reached(point));
        TestedPoint {
            point: point.to_string(),
            passes: *passes,
            faults: faults.map(|fault| fault.id).collect(),
        }
    });
    let facts = CrashPointCoverage {
        points: points.collect(),
    };
    (!facts.points.is_empty()).then(|| Check::CrashPoints.finding(Validity::Valid, &facts))
}
