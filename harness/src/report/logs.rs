//! Renders the merged logs of all nodes around an anomaly.

use super::figure::{at, length};
use super::story::{Entry, Source, merged};
use super::{Report, RunView};
use crate::printable;
use crate::store::{LogLine, size};
use maud::{Markup, html};
use ordeal_checker::history::Time;
use ordeal_checker::render::counted;
use std::ops::Range;

/// The limits for the first anomaly. The n-th gets an n-th of each.
const BYTES_MAX: u64 = 400 << 10;
const LINES_MAX: usize = 3_000;
/// The number of characters that are shown of a line.
const LINE_CHARS_MAX: usize = 600;

/// Returns the disjoint intervals that are within `radius` nanoseconds of the sorted `moments`.
fn near(moments: &[Time], radius: u64) -> Vec<Range<Time>> {
    let mut intervals: Vec<Range<Time>> = Vec::new();
    for Time(moment) in moments {
        let (start, end) = (moment.saturating_sub(radius), moment.saturating_add(radius));
        match intervals.last_mut().filter(|last| last.end.0 >= start) {
            Some(last) => last.end = Time(end),
            None => intervals.push(Time(start)..Time(end)),
        }
    }
    intervals
}

/// Returns the lines nearest to `moments` within the limits for the anomaly `number`, and the
/// distance in nanoseconds beyond which lines are missing, if any are.
fn nearest(run: &RunView<'_>, moments: &[Time], number: usize) -> (Vec<LogLine>, Option<u64>) {
    let (bytes_max, lines_max) = (BYTES_MAX / number as u64, LINES_MAX / number);
    let bytes = |radius| {
        let intervals = near(moments, radius);
        intervals.iter().map(|it| run.logs.bytes(it)).sum::<u64>()
    };
    let radii = std::iter::successors(Some(u64::MAX), |radius| Some(radius / 5 * 4));
    let mut radii = radii.take_while(|radius| *radius > 5_000_000);
    let radius = radii.find(|radius| bytes(*radius) <= bytes_max);
    // A burst can exceed the limit at the resolution of the recorded times.
    let (radius, share) = match radius {
        Some(radius) => (radius, bytes_max),
        None => (
            5_000_000,
            bytes_max / (moments.len() * run.nodes.len()).max(1) as u64,
        ),
    };
    let intervals = near(moments, radius);
    let mut lines = Vec::from_iter(intervals.iter().flat_map(|it| run.logs.lines(it, share)));
    let distance = |line: &LogLine| {
        let distances = moments.iter().map(|moment| moment.0.abs_diff(line.time.0));
        distances.min().unwrap_or(0)
    };
    let mut trimmed = (radius < u64::MAX).then_some(radius);
    if lines.len() > lines_max {
        lines.sort_by_key(distance);
        trimmed = Some(distance(&lines[lines_max]));
        lines.truncate(lines_max);
    }
    (lines, trimmed)
}

/// Renders the logs around the `sequence` of the anomaly `number`, between the run's `events`.
pub(super) fn logs(
    report: &Report<'_>,
    number: usize,
    sequence: &[Entry],
    events: &[Entry],
) -> Markup {
    let run = &report.run;
    let total = run.logs.bytes(&(Time(0)..Time(u64::MAX)));
    if sequence.is_empty() || total == 0 {
        return html! {};
    } else if !run.logs.has_times() {
        return html! { p.note {
            "This run did not record when its nodes printed each line. The ends of their logs are "
            a href="#nodes" { "below" } "."
        } };
    }
    let moments = Vec::from_iter(sequence.iter().map(|entry| entry.time));
    let (lines, trimmed) = nearest(run, &moments, number);
    let count = counted(lines.len(), "line");
    let shown = near(&moments, trimmed.unwrap_or(u64::MAX).max(1));
    let events = events
        .iter()
        .filter(|it| shown.iter().any(|part| part.contains(&it.time)));
    let entries = merged(lines, run.names, events.cloned());
    let part = |entry: &Entry| shown.iter().position(|part| entry.time <= part.end);
    html! {
        details.logs open[number == 1] {
            summary { "Logs of all nodes (" (count) ")" }
            @if let Some(radius) = trimmed {
                p.note {
                    "The logs have " (size(total)) ". They are trimmed to " (length(radius))
                    " around each step of the sequence. "
                    code { (run.program) " logs " (run.directory) } " prints all of them."
                }
            }
            form.filter hidden {
                label { "find " input type="search" name="text" size="16"; }
                @for node in run.logs.nodes().map(|node| run.names.of(node)) {
                    label { input type="checkbox" name="node" value=(node) checked; " " (node) }
                }
                button type="button" data-step { "next step" }
                output {}
            }
            div.lines tabindex="0" {
                @for (index, entries) in entries.chunk_by(|a, b| part(a) == part(b)).enumerate() {
                    @if index > 0 { div.gap { "lines omitted" } }
                    @for entry in entries { (line(entry, sequence.contains(entry))) }
                }
            }
        }
    }
}

fn line(entry: &Entry, is_step: bool) -> Markup {
    let label = match &entry.source {
        Source::Node(node) => node,
        Source::Fault => "fault",
        Source::Status => "status",
        Source::Anomaly => "anomaly",
    };
    let class = match entry.node() {
        _ if is_step => Some("event step"),
        None => Some("event"),
        Some(_) => None,
    };
    html! {
        div class=[class] {
            time { (at(entry.time)) } " " b { (label) } " "
            span { (printable::excerpt(&entry.text, LINE_CHARS_MAX)) }
        } "\n"
    }
}
