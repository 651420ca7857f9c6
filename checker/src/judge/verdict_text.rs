//! What is told of a file, in the file's own terms: clients by their names, and values as it has
//! them.

use super::CheckResult;
use super::values::Values;
use crate::finding::Details;
use crate::history::Process;

/// What stands before the number of a client that is told as part of an operation or a state.
const BEFORE: [&str; 2] = ["by ", "client "];

/// Edits every text of a result that has no typed fields yet.
fn edit(judged: &mut CheckResult, edit: impl Fn(String) -> String) {
    let anomalies = judged.finding.anomalies.iter_mut();
    let all = anomalies.map(|one| &mut one.details);
    for details in all.chain([&mut judged.finding.details]) {
        if details.fields().is_null() {
            *details = Details::opaque(edit(details.to_string()));
        }
    }
    judged.explanation = judged.explanation.take().map(edit);
}

pub(super) fn restore_values(judged: &mut CheckResult, values: &Values) {
    edit(judged, |text| values.restored_text(text));
}

pub(super) fn name_clients(judged: &mut CheckResult, names: &[String]) {
    edit(judged, |text| {
        let lines = text.split_inclusive('\n');
        lines.map(|line| named(line, names)).collect()
    });
}

/// A line with the names of clients.
pub(super) fn named(line: &str, names: &[String]) -> String {
    // Of a drawing every column stands where it stood.
    let is_lane = line.contains('├');
    let (mut told, mut left) = (String::with_capacity(line.len()), line);
    while let Some(at) = left.find(|sign: char| sign.is_ascii_digit()) {
        let (before, after) = left.split_at(at);
        let end = after.find(|sign: char| !sign.is_ascii_digit());
        let (digits, rest) = after.split_at(end.unwrap_or(after.len()));
        // That may stand at the end of the line before.
        let is_part = before.trim().is_empty() || BEFORE.iter().any(|one| before.ends_with(one));
        let whole = before.strip_suffix('p').or(is_part.then_some(before));
        let rank = digits.parse().ok().and_then(rank_of);
        match (whole, rank.and_then(|rank| names.get(rank))) {
            (Some(whole), Some(name)) => {
                let name: String = name.escape_debug().collect();
                let width = before.len() - whole.len() + digits.len();
                told.push_str(whole);
                told.push_str(&if is_lane { fitted(&name, width) } else { name });
            }
            _ => told.push_str(&left[..at + digits.len()]),
        }
        left = rest;
    }
    told + left
}

/// Which of those with a name has that number.
pub(super) fn rank_of(number: u64) -> Option<usize> {
    usize::try_from(number.checked_sub(Process::NAMED)?).ok()
}

/// As wide as the number was that stood for it.
fn fitted(name: &str, width: usize) -> String {
    match name.chars().count() {
        count if count <= width => format!("{name:<width$}"),
        _ => name.chars().take(width - 1).chain(['…']).collect(),
    }
}
