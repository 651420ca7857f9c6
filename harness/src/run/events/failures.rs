//! Holds each failure that was matched in a log until the rest of its report has arrived.
//!
//! A failure is a line that matches one of the target's patterns for errors, such as `panic`. That
//! line is often the same for every bug. Its *report* consists of the lines around it, such as a
//! message and a stack trace, which show what failed and where.

use crate::finding::facts::{NodeEvent, NodeEventKind};
use crate::time::clock::nanos;
use ordeal_checker::history::Time;
use ordeal_nemesis::process::internal::{LoggedFailure, failure_at};
use std::collections::VecDeque;
use std::time::Duration;

/// The time for which a failure waits for the lines that follow it.
const WAIT: Duration = Duration::from_millis(500);
/// The time for which a failure waits if its report lacks a closing line. A sanitizer takes seconds
/// to look up its symbols.
const UNFINISHED_WAIT: Duration = Duration::from_secs(10);

/// The numbers of lines before and after a failure that can be part of its report.
const LINES_BEFORE: usize = 100;
const LINES_AFTER: usize = 200;
/// The number of bytes that are kept of each of those lines.
const LINE_BYTES_MAX: usize = 2000;

/// The failures of one node that are not published yet, and the lines around them.
#[derive(Default)]
pub(super) struct HeldFailures {
    /// The last lines of the log.
    lines: VecDeque<String>,
    /// The number of earlier lines, which have been dropped from `lines`.
    dropped: usize,
    /// Each failure with the index of its line in the log, oldest first.
    held: VecDeque<(usize, NodeEvent)>,
}

impl HeldFailures {
    /// Adds the next `line` of the log. Returns the oldest failure if its report is now full.
    pub(super) fn push_line(&mut self, line: &str) -> Option<NodeEvent> {
        if self.lines.len() > LINES_BEFORE + LINES_AFTER {
            self.lines.pop_front();
            self.dropped += 1;
        }
        // Keep the longest prefix that fits the limit and does not split a character.
        let end = (0..=LINE_BYTES_MAX).rfind(|end| line.is_char_boundary(*end));
        self.lines.push_back(line[..end.unwrap_or(0)].to_owned());

        let (index, _) = self.held.front()?;
        if self.last_index() - index < LINES_AFTER {
            return None;
        }
        self.release()
    }

    /// Holds a `failure` that was matched in the last line.
    pub(super) fn hold(&mut self, failure: NodeEvent) {
        self.held.push_back((self.last_index(), failure));
    }

    /// Returns the oldest failure if it has waited long enough by `now`.
    pub(super) fn release_due(&mut self, now: Time) -> Option<NodeEvent> {
        let (index, failure) = self.held.front()?;
        let has_waited = |wait| now.0.saturating_sub(failure.time.0) >= nanos(wait);
        let is_finished = || {
            self.report(*index)
                .is_none_or(|report| !report.is_unfinished)
        };
        let is_due = has_waited(UNFINISHED_WAIT) || (has_waited(WAIT) && is_finished());
        if is_due { self.release() } else { None }
    }

    /// Returns the oldest failure, with as much of its report as has arrived.
    pub(super) fn release(&mut self) -> Option<NodeEvent> {
        let (index, mut failure) = self.held.pop_front()?;
        if let NodeEventKind::LogFailure { line, report, .. } = &mut failure.kind {
            let message = self.report(index).map(|report| report.message);

            // A report that only repeats the matched line adds nothing.
            *report = message.filter(|message| message != line);
        }
        Some(failure)
    }

    fn last_index(&self) -> usize {
        self.dropped + self.lines.len() - 1
    }

    /// Returns the report around the failure in the line `index` of the log.
    fn report(&self, index: usize) -> Option<LoggedFailure> {
        let position = index - self.dropped;
        let first = position.saturating_sub(LINES_BEFORE);
        let around = Vec::from_iter(self.lines.range(first..).map(String::as_str));
        failure_at(&around.join("\n"), position - first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::signature::Signature;
    use crate::tests::parse;
    use serde_json::json;

    /// Adds `line`, and holds it as a failure at time zero.
    fn hold(failures: &mut HeldFailures, line: &str) {
        assert_eq!(failures.push_line(line), None);
        failures.hold(parse(json!({
            "time": 0, "node": "n1", "type": "log_failure", "line": line, "is_sanitizer": false,
        })));
    }

    fn message(failure: Option<NodeEvent>) -> String {
        let signature = Signature::of_event(&failure.unwrap());
        signature.unwrap().message.unwrap()
    }

    #[test]
    fn failure_waits_for_the_end_of_its_report() {
        let mut failures = HeldFailures::default();
        hold(
            &mut failures,
            "==7==ERROR: AddressSanitizer: heap-use-after-free on 0x60",
        );
        assert_eq!(failures.release_due(Time(nanos(WAIT))), None);

        failures.push_line("    #0 0x55f9 in free_entry store.c:3");
        failures.push_line("SUMMARY: AddressSanitizer: heap-use-after-free");
        assert_eq!(failures.release_due(Time(0)), None);
        assert_eq!(
            message(failures.release_due(Time(nanos(WAIT)))),
            "AddressSanitizer: heap-use-after-free [in free_entry]"
        );
    }

    #[test]
    fn report_that_never_ends_is_published_anyway() {
        let mut failures = HeldFailures::default();
        hold(&mut failures, "WARNING: DATA RACE");
        let failure = failures.release_due(Time(nanos(UNFINISHED_WAIT)));
        assert_eq!(message(failure), "race detector: data race");
    }

    #[test]
    fn busy_log_releases_a_failure_with_its_earlier_lines() {
        let mut failures = HeldFailures::default();
        for line in ["serving"; 999]
            .into_iter()
            .chain(["  File \"kv.py\", line 4, in apply"])
        {
            failures.push_line(line);
        }
        hold(&mut failures, "KeyError: 9");
        let failure = (0..LINES_AFTER).find_map(|_| failures.push_line("serving"));
        assert_eq!(message(failure), "KeyError: # [in kv.apply]");
        assert_eq!(failures.lines.len(), LINES_BEFORE + 1 + LINES_AFTER);
    }
}
