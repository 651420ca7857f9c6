//! Checks the time that a node reports against the *skew*, the clock error that a fault applied.
//!
//! ```text
//!  skew applied ▲ … request ├──── the node reads its clock at an unknown instant ────┤ response
//! ```
//!
//! A report contradicts the skew only if no instant between request and response could explain it.

use std::ops::RangeInclusive;

use super::Skew;

/// A node's reading of its own wall clock, from a status poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockReport {
    /// The time of the request, in nanoseconds on the harness's clock.
    pub asked_ns: u64,
    /// The time of the response, in nanoseconds on the harness's clock.
    pub answered_ns: u64,
    /// The node's clock offset in nanoseconds, relative to the midpoint between request and
    /// response.
    pub ahead_ns: i64,
    /// The uncertainty of `ahead_ns` in nanoseconds: half of the round-trip time.
    pub within_ns: u64,
}

/// A generous bound on the error from reading two kernel clocks one after the other.
const SLACK_NS: i128 = 100_000;

/// The relation of a reported time to the applied skew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeVerdict {
    /// The report matches the skew and differs from real time.
    Skewed,
    /// The report matches both the skew and real time.
    Ambiguous,
    /// The report does not match the skew.
    Contradictory,
}

/// A summary of one node's clock reports during a clock fault.
#[derive(Debug, Clone, Default)]
pub(crate) struct TimeReports {
    /// Whether the node has reported its time at all.
    pub(crate) has_reported: bool,
    /// The last reported offset that confirmed the skew, in nanoseconds.
    pub(crate) skewed_ns: Option<i64>,
    /// The last reported offset that contradicted the skew, in nanoseconds.
    pub(crate) contradictory_ns: Option<i64>,
}

impl TimeReports {
    /// Records `report`. `set_ns` has the times, on the harness's clock, just before and just after
    /// `skew` was applied.
    pub(crate) fn record(&mut self, report: &ClockReport, skew: Skew, set_ns: (u64, u64)) {
        self.has_reported = true;
        // The node may have read its clock before the skew was applied.
        if report.asked_ns <= set_ns.1 {
            return;
        }
        match classify(report, skew, set_ns) {
            TimeVerdict::Skewed => self.skewed_ns = Some(report.ahead_ns),
            TimeVerdict::Ambiguous => {}
            TimeVerdict::Contradictory => self.contradictory_ns = Some(report.ahead_ns),
        }
    }
}

/// Compares `report` with `skew`, which was applied at some time within `set_ns`.
fn classify(report: &ClockReport, skew: Skew, set_ns: (u64, u64)) -> TimeVerdict {
    let tolerance = i128::from(report.within_ns) + SLACK_NS;
    let ahead = i128::from(report.ahead_ns);
    let least_elapsed = i128::from(report.asked_ns.saturating_sub(set_ns.1));
    let most_elapsed = i128::from(report.answered_ns.saturating_sub(set_ns.0));
    let possible = expected(skew, least_elapsed, most_elapsed);
    let fits = |offsets: RangeInclusive<i128>| {
        (offsets.start() - tolerance..=offsets.end() + tolerance).contains(&ahead)
    };
    if !possible.into_iter().any(fits) {
        TimeVerdict::Contradictory
    } else if ahead.abs() > tolerance {
        TimeVerdict::Skewed
    } else {
        TimeVerdict::Ambiguous
    }
}

/// Returns the possible offsets of a clock to which `skew` was applied between `least` and `most`
/// nanoseconds ago.
fn expected(skew: Skew, least: i128, most: i128) -> Vec<RangeInclusive<i128>> {
    match skew {
        Skew::Offset { ns } => vec![i128::from(ns)..=i128::from(ns)],
        Skew::Rate { millionths } => {
            let ahead = |since: i128| since * (i128::from(millionths) - 1_000_000) / 1_000_000;
            let earliest = ahead(least);
            let latest = ahead(most);
            vec![earliest.min(latest)..=earliest.max(latest)]
        }
        Skew::Strobe { ns, period_ns } => {
            let phase = |since: i128| since.div_euclid(i128::from(period_ns));
            let first = phase(least - SLACK_NS);
            let last = phase(most + SLACK_NS);
            // Skewed and correct phases alternate, so two of them cover all possible offsets.
            let phases = first..=last.min(first + 1);
            let ahead = |phase: i128| if phase % 2 == 0 { i128::from(ns) } else { 0 };
            phases.map(|phase| ahead(phase)..=ahead(phase)).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: i64 = 1_000_000;
    const SET_NS: (u64, u64) = (5_000_000_000, 5_000_200_000);

    /// Classifies a report of `ahead_ms`, requested `after_ms` after the skew was applied and with
    /// a round-trip time of 2 ms.
    fn verdict_for(skew: &str, after_ms: u64, ahead_ms: i64) -> TimeVerdict {
        let fault: crate::fault::ActionSpec = format!("clock n1: {skew}").parse().unwrap();
        let crate::fault::ActionSpec::Clock(fault) = fault else {
            panic!("{fault}")
        };
        let asked_ns = SET_NS.1 + after_ms * 1_000_000;
        let report = ClockReport {
            asked_ns,
            answered_ns: asked_ns + 2_000_000,
            ahead_ns: ahead_ms * MS,
            within_ns: 1_000_000,
        };
        classify(&report, fault.skew, SET_NS)
    }

    #[test]
    fn classifies_reports_against_each_kind_of_skew() {
        use TimeVerdict::{Ambiguous, Contradictory, Skewed};
        for (skew, after_ms, ahead_ms, verdict) in [
            ("+900ms", 50, 900, Skewed),
            ("+900ms", 50, 0, Contradictory),
            ("+900ms", 50, 450, Contradictory),
            ("-11ms", 50, -11, Skewed),
            ("-11ms", 50, 0, Contradictory),
            ("-11ms", 50, 11, Contradictory),
            ("+1ms", 50, 1, Ambiguous),
            ("+3s", 50, 0, Contradictory),
            // The clock gains half a second per second.
            ("rate 1.5", 1, 0, Ambiguous),
            ("rate 1.5", 1000, 500, Skewed),
            ("rate 1.5", 1000, 0, Contradictory),
            ("rate 1.5", 1000, 1000, Contradictory),
            ("rate 0.5", 1000, -500, Skewed),
            ("rate 0.5", 1000, 0, Contradictory),
            // The clock is skewed for the first 100 ms of every 200 ms.
            ("strobe +200ms every 100ms", 50, 200, Skewed),
            ("strobe +200ms every 100ms", 50, 0, Contradictory),
            ("strobe +200ms every 100ms", 150, 0, Ambiguous),
            ("strobe +200ms every 100ms", 150, 200, Contradictory),
            ("strobe +200ms every 100ms", 250, 0, Contradictory),
            // Both offsets are possible at a phase change, or if phases are shorter than the round
            // trip.
            ("strobe +200ms every 100ms", 99, 0, Ambiguous),
            ("strobe +200ms every 100ms", 99, 200, Skewed),
            ("strobe +200ms every 100ms", 99, 100, Contradictory),
            ("strobe +200ms every 1ms", 50, 0, Ambiguous),
            ("strobe +200ms every 1ms", 50, 200, Skewed),
        ] {
            let actual = verdict_for(skew, after_ms, ahead_ms);
            assert_eq!(
                actual, verdict,
                "{skew}, after {after_ms} ms: {ahead_ms} ms"
            );
        }
    }

    #[test]
    fn ignores_reports_requested_before_the_skew() {
        let report = ClockReport {
            asked_ns: SET_NS.1,
            answered_ns: SET_NS.1 + 10,
            ahead_ns: 0,
            within_ns: 5,
        };
        let mut reports = TimeReports::default();
        reports.record(&report, Skew::Offset { ns: 9 * MS }, SET_NS);
        assert!(
            reports.has_reported
                && reports.skewed_ns.is_none()
                && reports.contradictory_ns.is_none()
        );
    }
}
