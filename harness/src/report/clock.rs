//! Plots the offset of each node's wall clock from the host's clock.
//!
//! Offsets range from milliseconds to days, and may be negative. The vertical scale is therefore
//! linear near zero and logarithmic beyond, and its unit is a *decade*: a factor of ten.

use super::figure::millis;
use super::plot::{HEIGHT, plot};
use crate::evidence::ClockReading;
use maud::{Markup, html};
use ordeal_checker::render::grouped;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The offset at which the scale changes from linear to logarithmic, in nanoseconds.
const LINEAR_NS: f64 = 10_000_000.0;
/// The longest gap between readings that a line bridges, in milliseconds.
const GAP_MS: f64 = 1000.0;
/// The number of distinct line colors.
const COLORS: usize = 5;

/// Renders the plot as a timeline row, or nothing if there are no readings.
pub(super) fn clock_row(readings: &[ClockReading], span: f64) -> Markup {
    let mut nodes: BTreeMap<&str, Vec<&ClockReading>> = BTreeMap::new();
    for reading in readings {
        nodes.entry(&reading.node).or_default().push(reading);
    }
    if nodes.is_empty() {
        return html! {};
    }

    let (low, high) = scale_range(readings);
    // SVG measures heights from the top.
    let height = |ns: i64| HEIGHT * (high - decades(ns)) / (high - low);
    // Label the steps that are within the plot. The tolerance of 0.1 keeps those at its edges.
    let levels: Vec<(f64, String)> = (1..=STEPS)
        .flat_map(|step| [step_ns(step), -step_ns(step)])
        .chain([0])
        .map(|ns| (height(ns), offset_label(ns)))
        .filter(|(at, _)| (-0.1..=HEIGHT + 0.1).contains(at))
        .collect();

    let has_reported = readings.iter().any(|reading| reading.reported_ns.is_some());
    let legend = html! {
        "wall-clock offset from the host: injected"
        @if has_reported { " (thick) and reported by the node (thin)" }
        @for (index, node) in nodes.keys().enumerate() {
            " " i class={ "key clock-" (index % COLORS) } {} " " (node)
        }
    };
    let shapes = html! {
        @for (index, readings) in nodes.values().enumerate() {
            path class={ "line set clock-" (index % COLORS) }
                d=(line(readings, |reading| reading.set_ns, height)) {}
            path class={ "line told clock-" (index % COLORS) }
                d=(line(readings, |reading| reading.reported_ns, height)) {}
        }
    };
    plot(span, &legend, &levels, &shapes)
}

/// Returns the bottom and the top of the scale, in whole decades. The range includes zero and all
/// `readings`, and spans at least one decade.
fn scale_range(readings: &[ClockReading]) -> (f64, f64) {
    let offsets = readings
        .iter()
        .flat_map(|reading| [reading.set_ns, reading.reported_ns]);
    let mut low = 0.0_f64;
    let mut high = 0.0_f64;
    for position in offsets.flatten().map(decades) {
        low = low.min(position);
        high = high.max(position);
    }
    let bottom = low.floor();
    (bottom, high.ceil().max(bottom + 1.0))
}

/// The number of labeled scale steps on each side of zero.
const STEPS: u32 = 9;

/// Returns the offset in nanoseconds at `step`. This is the inverse of [`decades`].
fn step_ns(step: u32) -> i64 {
    10_000_000 * (10_i64.pow(step) - 1)
}

/// Returns the signed position of offset `ns` on the scale: 1 at 90 ms, 2 at 990 ms, and so on.
#[expect(clippy::cast_precision_loss, reason = "only used for plotting")]
fn decades(ns: i64) -> f64 {
    let ns = ns as f64;
    (1.0 + ns.abs() / LINEAR_NS).log10().copysign(ns)
}

/// Formats a scale label: `+1 s`, `0`, `-100 ms`.
fn offset_label(ns: i64) -> String {
    // The steps are at 90 ms, 990 ms and so on, so adding 10 ms gives round labels.
    let ms = (ns.unsigned_abs() + 10_000_000) / 1_000_000;
    let sign = if ns < 0 { "-" } else { "+" };
    match ms {
        _ if ns == 0 => "0".to_owned(),
        0..1000 => format!("{sign}{ms} ms"),
        _ => format!("{sign}{} s", grouped(ms / 1000)),
    }
}

/// Returns the SVG path through `readings`, with breaks at gaps longer than [`GAP_MS`].
fn line(
    readings: &[&ClockReading],
    offset_of: impl Fn(&ClockReading) -> Option<i64>,
    height: impl Fn(i64) -> f64,
) -> String {
    let mut path = String::new();
    let mut last = f64::NEG_INFINITY;
    for reading in readings {
        let Some(ns) = offset_of(reading) else {
            continue;
        };
        let at = millis(reading.time);
        // In an SVG path, `M` moves without drawing, and `L` draws a line.
        let pen = if at - last > GAP_MS { 'M' } else { 'L' };
        let _ = write!(path, "{pen}{at} {:.2}", height(ns));
        last = at;
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::html;
    use crate::report::sample::{Sample, assert_well_formed};
    use ordeal_checker::history::Time;

    fn reading(ms: u64, node: &str, set_ns: i64) -> ClockReading {
        ClockReading {
            time: Time(ms * 1_000_000),
            node: node.to_owned(),
            pid: Some(7),
            set_ns: Some(set_ns),
            reported_ns: None,
        }
    }

    #[test]
    fn scale_covers_positive_and_negative_offsets() {
        assert!(decades(0).abs() < 1e-9);
        for (ns, steps) in [
            (90_000_000, 1.0),
            (-990_000_000, -2.0),
            (9_990_000_000, 3.0),
        ] {
            assert!((decades(ns) - steps).abs() < 1e-9, "{ns}");
        }
        let labels = [0, 90_000_000, -990_000_000, 9_999_990_000_000].map(offset_label);
        assert_eq!(labels, ["0", "+100 ms", "-1 s", "+10,000 s"]);
    }

    #[test]
    fn line_breaks_at_gaps() {
        let readings = [0, 50, 100, 2000].map(|ms| reading(ms, "n1", 0));
        let readings: Vec<_> = readings.iter().collect();
        let path = line(&readings, |reading| reading.set_ns, |_| 1.0);
        assert_eq!(path, "M0 1.00L50 1.00L100 1.00M2000 1.00");
    }

    #[test]
    fn plot_appears_only_with_readings() {
        let mut sample = Sample::small();
        assert!(!sample.render(html).contains("class=\"line set"));
        sample.clocks = vec![
            reading(10, "n1", 3_600_000_000_000),
            reading(20, "<n2>", -5),
        ];
        let page = sample.render(html);
        assert_well_formed(&page);
        assert!(page.contains("class=\"line set") && page.contains("+10,000 s"));
        assert!(!page.contains("NaN") && !page.contains("<n2>"));
    }
}
