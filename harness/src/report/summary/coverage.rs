//! The status lines for coverage findings, which say whether a run has tested enough. For example,
//! a fault counts only if it is *confirmed*: there is evidence that it took effect.

use super::{Essential, Note, StatusLine, Topic};
use crate::finding::axis::Axis;
use crate::finding::check::Check;
use crate::finding::details;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::render::{counted, grouped};
use serde::Deserialize;
use std::cmp::Reverse;

/// The checks that have a line even if they are valid, with its label.
const ALWAYS_SHOWN: [(Check, &str); 10] = [
    (Check::Faults, "faults"),
    (Check::DiskUse, "disks"),
    (Check::Events, "events"),
    (Check::TestCommands, "commands"),
    (Check::Closing, "closing"),
    (Check::Messages, "messages"),
    (Check::Stability, "stability"),
    (Check::Episodes, "episodes"),
    (Check::ReportedGroups, "groups"),
    (Check::Rate, "rate"),
];

/// Returns the line for a coverage finding, if it needs one.
pub(super) fn coverage_line(finding: &Finding) -> Option<StatusLine> {
    let own_label = ALWAYS_SHOWN
        .iter()
        .find(|(check, _)| check.produced(finding));
    let label = match own_label {
        Some((_, label)) => *label,
        None if finding.validity == Validity::Valid => return None,
        None => Axis::Coverage.name(),
    };
    let text = if Check::Faults.produced(finding) {
        faults_text(finding)
    } else {
        finding.details.to_string()
    };
    let essential = if Check::Faults.produced(finding) {
        Essential::Always
    } else if Check::ReportedGroups.produced(finding) || Check::DiskUse.produced(finding) {
        Essential::InValidRuns
    } else {
        Essential::Never
    };
    Some(StatusLine {
        label,
        validity: finding.validity,
        text,
        essential,
        is_coverage: true,
    })
}

/// Returns the note that counts the tested crash points, if `finding` has them. It is a note and
/// not a status line, because no run can know how many points it should have tested.
pub(super) fn crash_points_note(finding: &Finding) -> Option<Note> {
    Check::CrashPoints
        .produced(finding)
        .then(|| Note::from(("points", finding.details.to_string())).about(Topic::CrashPoints))
}

/// The statistics of one fault class in the `faults` finding.
#[derive(Deserialize)]
struct ClassCounts {
    planned: u32,
    #[serde(rename = "proven")]
    confirmed: u32,
}

/// Formats the fault counts: `32 of 37 confirmed: 8 partitions, 7 power losses, 4 disk`.
fn faults_text(finding: &Finding) -> String {
    // The statistics map the name of each fault class to its counts.
    let parse = |(class, counts)| {
        Some((
            String::as_str(class),
            ClassCounts::deserialize(counts).ok()?,
        ))
    };
    let mut classes = Vec::from_iter(finding.statistics.iter().filter_map(parse));
    let confirmed: u64 = classes
        .iter()
        .map(|(_, counts)| u64::from(counts.confirmed))
        .sum();
    let planned: u64 = classes
        .iter()
        .map(|(_, counts)| u64::from(counts.planned))
        .sum();

    // A fault that the run never reached did not fail to be confirmed.
    let after_stop = details::faults_after_stop(finding);
    let due = planned.saturating_sub(after_stop);

    let total = format!("{} of {} confirmed", grouped(confirmed), grouped(due));
    match finding.validity {
        Validity::Invalid => return format!("{}; {total}", finding.details),
        Validity::Unknown if planned == 0 => return finding.details.to_string(),
        Validity::Unknown => return format!("{total}: {}", finding.details),
        Validity::Valid => {}
    }
    if planned == 0 {
        return "none planned".to_owned();
    }

    classes.retain(|(_, counts)| counts.confirmed > 0);
    classes.sort_by_key(|(_, counts)| Reverse(counts.confirmed));
    // Names that are countable nouns get a plural: `8 partitions`, but `4 disk`.
    let each = classes.iter().map(|(class, counts)| match *class {
        "kill" | "pause" | "stop" | "partition" | "power-loss" | "crash-loop" => {
            counted(counts.confirmed, &class.replace('-', " "))
        }
        "packet" => counted(counts.confirmed, "packet fault"),
        _ => format!("{} {class}", grouped(counts.confirmed)),
    });
    let mut text = format!("{total}: {}", each.collect::<Vec<_>>().join(", "));
    if after_stop > 0 {
        text += &format!("; the run stopped before {} more", grouped(after_stop));
    }
    match details::short_time(finding) {
        Some(short_time) => format!("{text}; {short_time}"),
        None => text,
    }
}
