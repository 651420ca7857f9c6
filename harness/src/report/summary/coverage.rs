//! The status lines for coverage findings.

use super::StatusLine;
use crate::facts::ShortTime;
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
    let (label, text) = match (finding.check.as_str(), finding.validity) {
        ("faults", _) => ("faults", faults_text(finding)),
        (EVENTS, _) => ("events", finding.details.to_string()),
        (CRASH_POINTS, _) => ("points", finding.details.to_string()),
        (TEST_COMMANDS, _) => ("commands", finding.details.to_string()),
        (CLOSING, _) => (CLOSING, finding.details.to_string()),
        (MESSAGES, _) => (MESSAGES, finding.details.to_string()),
        (STABILITY, _) => (STABILITY, finding.details.to_string()),
        (EPISODES, _) => (EPISODES, finding.details.to_string()),
        // Earlier releases stored this finding.
        ("rate", _) => ("rate", finding.details.to_string()),
        (_, Validity::Valid) => return None,
        _ => ("coverage", finding.details.to_string()),
    };
    let validity = finding.validity;
    Some(StatusLine {
        label,
        validity,
        text,
    })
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
    let classes = finding.statistics.iter();
    let mut classes: Vec<(&str, ClassCounts)> = classes
        .filter_map(|(class, counts)| {
            Some((class.as_str(), ClassCounts::deserialize(counts).ok()?))
        })
        .collect();
    let sum = |count: fn(&ClassCounts) -> u32| -> u64 {
        classes
            .iter()
            .map(|(_, counts)| u64::from(count(counts)))
            .sum()
    };
    let (confirmed, planned) = (sum(|class| class.confirmed), sum(|class| class.planned));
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
