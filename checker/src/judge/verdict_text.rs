//! What is told of a file, in the file's own terms: clients by their names, and values as it has
//! them.

use super::Judged;
use super::values::Values;
use crate::history::Process;

/// What stands before the number of a client that is told as part of an operation or a state.
const BEFORE: [&str; 2] = ["by ", "client "];

/// Every text of a verdict.
fn texts(judged: &mut Judged) -> impl Iterator<Item = &mut String> {
    let Judged {
        finding,
        explanation,
        ..
    } = judged;
    let messages = finding.anomalies.iter_mut().map(|one| &mut one.message);
    messages.chain(explanation)
}

/// Values that are no integers as the file has them.
pub(super) fn restore_values(judged: &mut Judged, values: &Values) {
    let summary = std::mem::take(&mut judged.finding.summary);
    judged.finding.summary = values.restored_text(summary);
    for text in texts(judged) {
        *text = values.restored_text(std::mem::take(text));
    }
}

/// Clients that have names by those.
pub(super) fn name_clients(judged: &mut Judged, names: &[String]) {
    if names.is_empty() {
        return;
    }
    for text in texts(judged) {
        let lines = text.split_inclusive('\n').map(|line| named(line, names));
        *text = lines.collect();
    }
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
