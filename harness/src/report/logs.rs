//! Renders the merged logs of all nodes around an anomaly.
//!
//! Logs can be far larger than a page. Each node therefore contributes only the lines within some
//! *radius*, a distance in time, of the *moments* at which the anomaly's sequence has an entry.

use super::Report;
use super::figure::{at, length};
use super::story::{Entry, Source, merged};
use crate::output::printable;
use crate::store::{LogLine, NodeLogs, size};
use crate::timeline::{Interval, IntervalSet};
use maud::{Markup, html};
use ordeal_checker::history::Time;
use ordeal_checker::render::counted;
use ordeal_nemesis::Node;
use std::ops::Range;
use std::time::Duration;

/// The amount of log text that the first anomaly shows. The second shows half as much, the third a
/// third, and so on. Each amount is divided equally among the nodes.
const BYTES_MAX: usize = 400 << 10;
const LINES_MAX: usize = 3_000;
/// The number of characters that are shown of a line.
const LINE_CHARS_MAX: usize = 600;

/// The smallest distance from an anomaly within which lines are read, in nanoseconds.
const RADIUS_MIN: u64 = 5_000_000;

/// Returns the disjoint intervals that are within `radius` nanoseconds of `moments`.
fn near(moments: &[Time], radius: u64) -> Vec<Range<Time>> {
    let radius = Duration::from_nanos(radius);
    let periods = moments.iter().map(|it| Interval::at(*it).widened(radius));
    let merged = IntervalSet::from_iter(periods);
    Vec::from_iter(merged.iter().map(|period| period.start..period.last()))
}

/// The lines of one node around an anomaly.
struct Excerpt {
    lines: Vec<LogLine>,
    /// The distance in nanoseconds beyond which lines are missing, or `u64::MAX` if none are.
    radius: u64,
}

/// Returns the lines of `node` nearest to `moments`, within the limits divided by `divisor`.
fn nearest(logs: &NodeLogs, node: Node, moments: &[Time], divisor: usize) -> Excerpt {
    let radius = readable_radius(logs, node, moments);
    let lines = read_near(logs, node, moments, radius);
    keep_nearest(Excerpt { lines, radius }, moments, divisor)
}

/// Returns about the largest radius within which the log of `node` has at most [`BYTES_MAX`] bytes.
fn readable_radius(logs: &NodeLogs, node: Node, moments: &[Time]) -> u64 {
    let fits = |radius: &u64| {
        let intervals = near(moments, *radius);
        let sizes = intervals.iter().map(|interval| logs.bytes(node, interval));
        sizes.sum::<u64>() <= BYTES_MAX as u64
    };
    // Shrink the radius by a fifth at a time, until there is little enough to read.
    let radii = std::iter::successors(Some(u64::MAX), |radius| Some(radius / 5 * 4));
    let mut radii = radii.take_while(|radius| *radius > RADIUS_MIN);
    radii.find(fits).unwrap_or(RADIUS_MIN)
}

/// Reads the lines of `node` that are within `radius` of `moments`, and shortens long ones.
fn read_near(logs: &NodeLogs, node: Node, moments: &[Time], radius: u64) -> Vec<LogLine> {
    let mut lines = Vec::new();
    for interval in near(moments, radius) {
        // A burst of output can exceed the limit even within the smallest radius, so the callback
        // stops the reading once the room is used up.
        let mut room = BYTES_MAX;
        logs.read(node, &interval, |mut line| {
            line.text = printable::excerpt(&line.text, LINE_CHARS_MAX).into_owned();
            room = room.saturating_sub(line.text.len() + 1);
            lines.push(line);
            room > 0
        });
    }
    lines
}

/// Keeps the lines of `excerpt` that are nearest to `moments` and fit the limits divided by
/// `divisor`. If any are dropped, the radius shrinks to the distance of the first of those.
fn keep_nearest(mut excerpt: Excerpt, moments: &[Time], divisor: usize) -> Excerpt {
    let bytes_max = BYTES_MAX / divisor;
    let lines_max = (LINES_MAX / divisor).max(1);
    let distance = |line: &LogLine| {
        let distances = moments.iter().map(|moment| moment.0.abs_diff(line.time.0));
        distances.min().unwrap_or(0)
    };
    excerpt.lines.sort_by_key(distance);

    let mut bytes = 0;
    for (index, line) in excerpt.lines.iter().enumerate() {
        bytes += line.text.len();
        if index >= lines_max || bytes > bytes_max {
            excerpt.radius = distance(line);
            excerpt.lines.truncate(index);
            break;
        }
    }
    excerpt
}

/// Renders the logs around the `sequence` of the anomaly `number`, between the run's `events`.
pub(super) fn logs(
    report: &Report<'_>,
    number: usize,
    sequence: &[Entry],
    events: &[Entry],
) -> Markup {
    let run = &report.run;
    let bytes = |node| run.logs.bytes(node, &(Time(0)..Time(u64::MAX)));
    let nodes = Vec::from_iter(run.logs.nodes().filter(|node| bytes(*node) > 0));
    let total: u64 = nodes.iter().copied().map(bytes).sum();
    if sequence.is_empty() || total == 0 {
        return html! {};
    } else if !run.logs.has_times() {
        return html! { p.note {
            "This run did not record when its nodes printed each line. The ends of their logs are "
            a href="#nodes" { "below" } "."
        } };
    }

    let moments = Vec::from_iter(sequence.iter().map(|entry| entry.time));
    let mut lines = Vec::new();
    let mut trimmed = Vec::new();
    let mut widest_radius = 1;
    for node in &nodes {
        let excerpt = nearest(run.logs, *node, &moments, number * nodes.len());
        lines.extend(excerpt.lines);
        widest_radius = widest_radius.max(excerpt.radius);
        if excerpt.radius < u64::MAX {
            trimmed.push(format!(
                "{} to {}",
                run.names.of(*node),
                length(excerpt.radius)
            ));
        }
    }
    let count = counted(lines.len(), "line");
    let trimmed = trimmed.join(", ");

    // The run's events are shown only within the intervals that have lines.
    let intervals = near(&moments, widest_radius);
    let events = events
        .iter()
        .filter(|event| intervals.iter().any(|part| part.contains(&event.time)));
    let entries = merged(lines, run.names, events.cloned());
    let interval_of = |entry: &Entry| intervals.iter().position(|part| entry.time <= part.end);
    let chunks = entries.chunk_by(|a, b| interval_of(a) == interval_of(b));

    html! {
        details.logs open[number == 1] {
            summary { "Logs of all nodes (" (count) ")" }
            @if !trimmed.is_empty() {
                p.note {
                    "The logs have " (size(total)) ". They are trimmed around each step of the "
                    "sequence: " (trimmed) ". "
                    code { (run.program) " logs " (run.directory) } " prints all of them."
                }
            }
            form.filter hidden {
                label { "find " input type="search" name="text" size="16"; }
                @for node in nodes.iter().map(|node| run.names.of(*node)) {
                    label { input type="checkbox" name="node" value=(node) checked; " " (node) }
                }
                button type="button" data-step { "next step" }
                output {}
            }
            div.lines tabindex="0" {
                @for (index, entries) in chunks.enumerate() {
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
            span { (entry.text) }
        } "\n"
    }
}

#[cfg(test)]
mod tests {
    use crate::report::html;
    use crate::report::sample::Sample;

    #[test]
    fn noisy_node_does_not_displace_the_others() {
        let mark =
            |node, time: u64| format!(r#"{{"time":{time},"node":"{node}","bytes":9999999}}"#);
        let times = [
            mark("n1", 4_010_000_000),
            mark("n2", 9),
            mark("n3", 4_011_000_000),
        ];
        let (sample, _run) = Sample::violated().with_files(&[
            (
                "log-times.jsonl",
                format!("{{\"origin_ns\":0}}\n{}", times.join("\n")),
            ),
            ("nodes/n1/log.txt", "noise\n".repeat(200_000)),
            ("nodes/n2/log.txt", "quiet\n".to_owned()),
            ("nodes/n3/log.txt", "x".repeat(900_000) + "\nafter\n"),
        ]);
        let page = sample.render(html);
        let counts =
            ["noise<", "quiet<", "after<", "more bytes)<"].map(|text| page.matches(text).count());
        assert_eq!(counts, [1_000, 1, 1, 1]);
    }
}
