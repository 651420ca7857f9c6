//! Tests which failed operations count as those that no fault explains.

use super::{MS, Observation, Run, json, leader};
use crate::finding::facts::Baseline;
use std::ops::Range;

/// Returns the unexplained failures of a sharded run in which every second write goes to another
/// key, and fails during `outage_ms`.
fn unexplained_failures(outage_ms: Range<u64>) -> Option<u64> {
    let mut run = Run::clean();
    run.evidence.shards = vec![Observation {
        group: Some("a".into()),
        ..leader("n1", 0)
    }];
    let is_other_key = |ms: u64| ms % 200 < 50;
    for event in &mut run.events {
        if is_other_key(event.time.0 / MS) {
            event.key = Some(json!(2));
        }
    }
    run.fail(|_, ms| is_other_key(ms) && outage_ms.contains(&ms));

    let coverage = json!(run.verdict().coverage.findings);
    let mut findings = coverage.as_array()?.iter();
    findings.find_map(|finding| finding["statistics"][Baseline::STATISTIC]["failed"].as_u64())
}

#[test]
fn fault_explains_failures_until_their_own_shard_has_served_again() {
    assert_eq!(unexplained_failures(2000..10_000), Some(0));
    assert_eq!(unexplained_failures(9000..10_000), Some(5));
}

#[test]
fn advice_names_only_settings_that_can_help() {
    for (timed_out, longest_timeout_ms, is_rate_lowest, expected) in [
        (9, 1000, false, [true, true]),
        (9, 1000, true, [true, false]),
        (9, 10_000, false, [false, true]),
        (9, 10_000, true, [false, false]),
        (0, 0, true, [false, false]),
    ] {
        let baseline = Baseline {
            operations: 16,
            failed: 9,
            timed_out,
            longest_timeout_ms,
            is_rate_lowest,
        };
        let advice = baseline.advice();
        let named = ["--op-timeout", "--rate"].map(|flag| advice.contains(flag));
        assert_eq!(named, expected, "{advice}");
    }
}
