//! The throughput and latency plots below the timeline.

use super::figure::{float, length, millis, nice};
use super::row::row;
use crate::time::latencies::Latencies;
use maud::{Markup, html};
use ordeal_checker::render::grouped;
use ordeal_workloads::pairing::{Operation, OperationStatus};
use serde_json::{Value, json};
use std::fmt::Write as _;

/// The approximate number of time steps in a plot.
const STEPS: f64 = 120.0;
/// The height of a plot in SVG units, which are therefore also percentages.
pub(super) const HEIGHT: f64 = 100.0;
/// The height of a plot's row, in pixels.
const ROW_HEIGHT: usize = 110;

/// Completion counts and latencies over time, in steps of equal length.
#[derive(Debug)]
pub(super) struct Series {
    /// The length of a step, in milliseconds.
    step: f64,
    /// The number of `ok`, `fail` and `info` completions in each step.
    counts: Vec<[u64; 3]>,
    /// The latencies of the `ok` operations in each step.
    histograms: Vec<Latencies>,
    /// The highest latency of any operation, in nanoseconds.
    slowest: u64,
}

impl Series {
    /// Creates an empty series for a run of `span` milliseconds.
    pub(super) fn new(span: f64) -> Self {
        // A step has a round length, and lasts at least 50 ms.
        let step = nice((span / STEPS).max(50.0));
        let steps = step_index(span, step) + 1;
        Series {
            step,
            counts: vec![[0; 3]; steps],
            histograms: vec![Latencies::default(); steps],
            slowest: 0,
        }
    }

    pub(super) fn add(&mut self, operation: &Operation) {
        self.slowest = self.slowest.max(operation.latency().unwrap_or(0));
        // Exclude the burst of recovery probes and final reads, which would dwarf the workload.
        if matches!(operation.phase(), Some("recovery" | "final")) {
            return;
        }
        let Some(completed) = operation.completed() else {
            return;
        };
        let index = step_index(millis(completed), self.step).min(self.counts.len() - 1);
        self.counts[index][operation.status() as usize] += 1;
        if let (OperationStatus::Ok, Some(latency)) = (operation.status(), operation.latency()) {
            self.histograms[index].add(latency);
        }
    }

    /// Returns the median and 99th percentile `ok` latency of each step, in nanoseconds.
    fn latencies(&self) -> impl Iterator<Item = Option<[u64; 2]>> {
        let histograms = self.histograms.iter();
        histograms.map(|histograms| Some([histograms.percentile(50)?, histograms.percentile(99)?]))
    }

    fn per_second(&self, count: u64) -> f64 {
        float(count) * 1000.0 / self.step
    }

    /// Returns the series as JSON, for the page's tooltips.
    pub(super) fn to_json(&self) -> Value {
        let latencies = self
            .latencies()
            .map(|step| step.map(|both| both.map(length)));
        json!({
            "step": self.step,
            "counts": self.counts,
            "latencies": latencies.collect::<Vec<_>>(),
        })
    }
}

/// Returns the index of the time step that contains `at`. Both arguments are in milliseconds.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "small, positive"
)]
fn step_index(at: f64, step: f64) -> usize {
    (at / step) as usize
}

/// Renders both plots as timeline rows.
pub(super) fn plot_rows(series: &Series, span: f64) -> Markup {
    html! { (throughput(series, span)) (latency(series, span)) }
}

/// Renders a plot with a `legend`, and with SVG `shapes` in a coordinate system of `span`
/// milliseconds by [`HEIGHT`]. Each of `levels` is a label of the vertical axis, with its distance
/// from the top.
pub(super) fn plot(
    span: f64,
    legend: &Markup,
    levels: &[(f64, String)],
    shapes: &Markup,
) -> Markup {
    let track = html! {
        div.title { (legend) }
        @for (height, label) in levels {
            div.level style={ "top:" (format!("{height:.1}")) "%" } { (label) }
        }
        svg viewBox={ "0 0 " (span) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" {
            (shapes)
        }
    };
    row("plot", "", ROW_HEIGHT, &track)
}

/// Plots completions per second as stacked bars: `ok` at the bottom, then `fail`, then `info`.
fn throughput(series: &Series, span: f64) -> Markup {
    let totals = series.counts.iter().map(|counts| counts.iter().sum());
    let peak = series.per_second(totals.max().unwrap_or(0)).max(1.0);
    let grid_step = nice(peak / 3.0);
    let axis_max = (peak / grid_step).ceil() * grid_step;
    let paths = stacked_bars(series, axis_max, span);

    // The factor of 1.001 keeps the top label in spite of rounding errors.
    let levels = std::iter::successors(Some(grid_step), |rate| Some(rate + grid_step));
    let levels = levels.take_while(|rate| *rate <= axis_max * 1.001);
    let levels: Vec<_> = levels
        .map(|rate| (HEIGHT * (1.0 - rate / axis_max), rate.to_string()))
        .collect();
    let legend = html! { "throughput (operations/s), excluding recovery probes and final reads" };
    let shapes = html! {
        @for (status, path) in OperationStatus::ALL.iter().zip(paths) {
            @if !path.is_empty() { path class={ "bars " (status.as_str()) } d=(path) {} }
        }
    };
    plot(span, &legend, &levels, &shapes)
}

/// Returns an SVG path for the bars of each outcome: `ok`, `fail` and `info`. `axis_max` is the
/// rate at the top of the plot, in operations per second.
fn stacked_bars(series: &Series, axis_max: f64, span: f64) -> [String; 3] {
    let mut paths = [const { String::new() }; 3];
    for (index, counts) in series.counts.iter().enumerate() {
        // SVG measures from the top, so the bars start at `HEIGHT` and grow toward 0.
        let mut base = HEIGHT;
        for (path, count) in paths.iter_mut().zip(counts) {
            let height = series.per_second(*count) / axis_max * HEIGHT;
            if *count > 0 {
                let left = float(index as u64) * series.step;
                let width = series.step.min(span - left);
                let _ = write!(
                    path,
                    "M{left} {base:.2}h{width:.2}v{:.2}h-{width:.2}z",
                    -height
                );
            }
            base -= height;
        }
    }
    paths
}

/// The bottom of the logarithmic latency scale, in nanoseconds.
const LATENCY_MIN: u64 = 100_000;

/// Plots the median and 99th percentile latency of the `ok` operations. The page's script adds a
/// dot for each operation.
fn latency(series: &Series, span: f64) -> Markup {
    let decades = decades_above(series.slowest).ceil().max(1.0);
    let height = |nanos: u64| HEIGHT * (1.0 - decades_above(nanos) / decades);
    // Label each power of ten, up to the top of the plot, whose height is 0.
    let levels = (0..).map_while(|power| LATENCY_MIN.checked_mul(10_u64.pow(power)));
    let levels: Vec<(f64, String)> = levels
        .map(|level| (height(level), latency_label(level)))
        .take_while(|(height, _)| *height > -1.0)
        .collect();
    let legend = html! {
        span #latencies data-decades=(decades) { "latency" } " of ok operations: "
        i.key.p50 {} " median " i.key.p99 {} " 99th percentile"
    };
    let shapes = html! {
        path.line.p99 d=(step_line(series, |[_, p99]| height(p99), span)) {}
        path.line.p50 d=(step_line(series, |[p50, _]| height(p50), span)) {}
    };
    plot(span, &legend, &levels, &shapes)
}

/// Returns how many powers of ten `nanos` is above the bottom of the scale.
fn decades_above(nanos: u64) -> f64 {
    (float(nanos.max(LATENCY_MIN)) / float(LATENCY_MIN)).log10()
}

/// Returns the SVG path of a step line, with breaks at steps that have no `ok` operation.
fn step_line(series: &Series, height: impl Fn([u64; 2]) -> f64, span: f64) -> String {
    let mut path = String::new();
    // In an SVG path, `M` moves without drawing, and `L` draws a line.
    let mut pen = 'M';
    for (index, step) in series.latencies().enumerate() {
        let left = float(index as u64) * series.step;
        let right = (left + series.step).min(span);
        if let Some(both) = step {
            let _ = write!(path, "{pen}{left} {:.2}H{right:.2}", height(both));
        }
        pen = if step.is_some() { 'L' } else { 'M' };
    }
    path
}

/// Formats a latency scale label: `0.1 ms`, `10 ms`, `1 s`.
fn latency_label(nanos: u64) -> String {
    match nanos {
        0..1_000_000 => format!("0.{} ms", nanos / 100_000),
        1_000_000..1_000_000_000 => format!("{} ms", nanos / 1_000_000),
        _ => format!("{} s", grouped(nanos / 1_000_000_000)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::{Sample, completion, invocation};
    use ordeal_checker::history::EventKind;

    #[test]
    fn every_completion_is_counted_once() {
        let sample = Sample::large(5_000);
        let counts = sample.clients().series.counts;
        let total =
            |status: OperationStatus| counts.iter().map(|step| step[status as usize]).sum::<u64>();
        let kinds = &sample.verdict.operations;
        let totals = OperationStatus::ALL.map(total);
        assert_eq!(totals, [kinds.ok, kinds.fail, kinds.info]);
    }

    #[test]
    fn step_without_ok_has_no_latency() {
        let mut sample = Sample::small();
        sample.history = vec![
            invocation(0, 1, "read", 0),
            completion(1, 1, EventKind::Ok, 2_000_000),
            invocation(2, 1, "read", 150_000_000),
            completion(3, 1, EventKind::Info, 199_000_000),
        ];
        let clients = sample.clients();
        let mut latencies = clients.series.latencies();
        assert_eq!(latencies.next(), Some(Some([2_000_000, 2_000_000])));
        assert!(latencies.all(|step| step.is_none()));
    }

    #[test]
    fn scale_labels_are_round_numbers() {
        assert_eq!(
            [100_000, 10_000_000, 1_000_000_000].map(latency_label),
            ["0.1 ms", "10 ms", "1 s"]
        );
    }
}
