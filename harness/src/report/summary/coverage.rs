//! The status lines for coverage findings.

use super::StatusLine;
use crate::finding::facts::ShortTime;
use crate::maelstrom::{MESSAGES, STABILITY};
use crate::verdict::EPISODES;
use crate::verdict::{CLOSING, CRASH_POINTS, EVENTS, TEST_COMMANDS};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::render::{counted, grouped};
use serde::Deserialize;
use std::cmp::Reverse;

/// Returns the line for a coverage finding. The faults and the episodes are always shown,
/// and other findings only if they are not valid.
pub(super) fn coverage_line(finding: &Finding) -> Option<StatusLine> {
    let label = match (finding.check.as_str(), finding.validity) {
        ("faults", _) => "faults",
        (EVENTS, _) => "events",
        (TEST_COMMANDS, _) => "commands",
        (CLOSING, _) => CLOSING,
        (MESSAGES, _) => MESSAGES,
        (STABILITY, _) => STABILITY,
        (EPISODES, _) => EPISODES,
        // Earlier releases stored this finding.
        ("rate", _) => "rate",
        (_, Validity::Valid) => return None,
        _ => "coverage",
    };
    Some(StatusLine {
        label,
        validity: finding.validity,
        text: match label {
            "faults" => faults_text(finding),
            _ => finding.details.to_string(),
        },
    })
}

/// Returns the labeled counts of crash points, if `finding` has them. They have no result, because
/// no run can know how many points it should have tested.
pub(super) fn crash_points_note(finding: &Finding) -> Option<(&'static str, String)> {
    (finding.check == CRASH_POINTS).then(|| ("points", finding.details.to_string()))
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
    let parse = |(class, counts)| {
        Some((
            String::as_str(class),
            ClassCounts::deserialize(counts).ok()?,
        ))
    };
    let mut classes = Vec::from_iter(finding.statistics.iter().filter_map(parse));
    let confirmed: u64 = classes.iter().map(|it| u64::from(it.1.confirmed)).sum();
    let planned: u64 = classes.iter().map(|it| u64::from(it.1.planned)).sum();
    let total = format!("{} of {} confirmed", grouped(confirmed), grouped(planned));
    if finding.validity != Validity::Valid {
        return format!("{total}: {}", finding.details);
    }
    if planned == 0 {
        return "none planned".to_owned();
    }
    classes.retain(|(_, counts)| counts.confirmed > 0);
    classes.sort_by_key(|(_, counts)| Reverse(counts.confirmed));
    let each = classes.iter().map(|(class, counts)| match *class {
        "kill" | "pause" | "stop" | "partition" | "power-loss" | "crash-loop" => {
            counted(counts.confirmed, &class.replace('-', " "))
        }
        "packet" => counted(counts.confirmed, "packet fault"),
        _ => format!("{} {class}", grouped(counts.confirmed)),
    });
    let text = format!("{total}: {}", each.collect::<Vec<_>>().join(", "));
    match ShortTime::deserialize(&finding.details["short_time"]) {
        Ok(short_time) => format!("{text}; {short_time}"),
        Err(_) => text,
    }
}
