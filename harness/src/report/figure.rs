//! Formats times, durations, lists and axis steps.

use ordeal_checker::history::Time;
use std::borrow::Borrow;

/// Converts `number` for plotting. The result is exact up to 2^53, or 104 days in nanoseconds.
pub(super) fn float(number: u64) -> f64 {
    number as f64
}

/// Converts `time` to milliseconds, rounded to 10 µs.
pub(super) fn millis(time: Time) -> f64 {
    (float(time.0) / 10_000.0).round() / 100.0
}

/// Formats `ms` milliseconds as a number of seconds: `12.345`.
pub(super) fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}

/// Formats a point in time: `12.345 s`.
pub(super) fn at(time: Time) -> String {
    seconds(time.0 / 1_000_000) + " s"
}

/// Formats a duration of `nanos` nanoseconds: `850 µs`, `4.2 ms`, `1.30 s`.
pub(super) fn length(nanos: u64) -> String {
    let ms = nanos / 1_000_000;
    let tenths = nanos / 100_000 % 10;
    match ms {
        0 => format!("{} µs", nanos / 1_000),
        1..100 if !nanos.is_multiple_of(1_000_000) => format!("{ms}.{tenths} ms"),
        1..1000 => format!("{ms} ms"),
        _ => format!("{}.{:02} s", ms / 1000, ms % 1000 / 10),
    }
}

/// Formats a duration of `ms` milliseconds like [`length`].
pub(super) fn length_ms(ms: u64) -> String {
    length(ms.saturating_mul(1_000_000))
}

/// Joins `items`: `n2, n3 and n4`.
pub(super) fn listed(items: &[impl Borrow<str>]) -> String {
    match items.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {}", others.join(", "), last.borrow()),
        _ => items.concat(),
    }
}

/// Rounds `least`, which must be positive, up to 1, 2 or 5 times a power of ten.
pub(super) fn nice(least: f64) -> f64 {
    let power = 10f64.powf(least.log10().floor());
    let steps = [1.0, 2.0, 5.0, 10.0];
    // The tolerance keeps a rounding error from pushing an exact match up to the next step.
    let step = steps
        .into_iter()
        .find(|step| step * power >= least * (1.0 - 1e-9));
    step.unwrap_or(10.0) * power
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_durations_use_suitable_units() {
        assert_eq!(at(Time(12_345_678_901)), "12.345 s");
        assert_eq!(length(850_999), "850 µs");
        assert_eq!(length(4_249_000), "4.2 ms");
        assert_eq!(length(6_000_000), "6 ms");
        assert_eq!(length(800_000_000), "800 ms");
        assert_eq!(length(1_309_000_000), "1.30 s");
    }

    #[test]
    fn axis_steps_are_one_two_or_five() {
        let steps = [0.7, 1.0, 1.1, 30.0, 501.0].map(|least| format!("{:.9}", nice(least)));
        assert_eq!(
            steps,
            [1.0, 1.0, 2.0, 50.0, 1000.0].map(|step| format!("{step:.9}"))
        );
    }
}
