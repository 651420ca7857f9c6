//! The workloads under test, and the seeds to test them with.

use crate::run::{Run, WORKERS};
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Event;
use ordeal_workloads::catalogue::Misbehavior;
use ordeal_workloads::check::{DEFAULT_BUDGET, HistoryCheck};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Axis, Mix, WorkloadName};
use serde_json::json;
use std::ops::Range;

/// Returns the seeds to test: 11 by default, 10,000 with `ORDEAL_SEEDS=all`, or an explicit range.
pub(crate) fn seeds() -> Range<u64> {
    let is_thorough = std::env::var("ORDEAL_SEEDS").is_ok_and(|seeds| seeds == "all");
    explicit_seeds().unwrap_or(0..if is_thorough { 10_000 } else { 11 })
}

pub(crate) fn explicit_seeds() -> Option<Range<u64>> {
    let range = std::env::var("ORDEAL_SEEDS")
        .ok()
        .filter(|seeds| seeds != "all")?;
    let (from, to) = range
        .split_once("..")
        .expect("ORDEAL_SEEDS must be `all` or FROM..TO");
    Some(from.parse().unwrap()..to.parse().unwrap())
}

/// The search itself is tested on one seed in this many.
pub(crate) const SEARCH_TEST_STEP: usize = 10;

/// A workload under test, with its label for failure messages.
pub(crate) struct Subject {
    pub(crate) label: String,
    pub(crate) name: WorkloadName,
    pub(crate) workload: Box<dyn Workload>,
}

/// Returns every workload, and a mix of as many workloads as can be combined.
pub(crate) fn subjects() -> impl Iterator<Item = Subject> {
    let all = WorkloadName::all().map(|name| Subject {
        label: name.to_string(),
        name,
        workload: name.build(WORKERS),
    });
    all.chain([Subject {
        label: "mixed of all".into(),
        name: WorkloadName::MIXED,
        workload: mix_of_all(WorkloadName::REGISTER).build(WORKERS),
    }])
}

/// Returns a mix of `first` and as many other workloads as can be combined with it.
pub(crate) fn mix_of_all(first: WorkloadName) -> Mix {
    let mut mix = json!({"shares": {first.as_str(): 1}, "keys": 2});
    for name in WorkloadName::all() {
        let mut more = mix.clone();
        more["shares"][name.as_str()] = json!(1);
        if serde_json::from_value::<Mix>(more.clone()).is_ok() {
            mix = more;
        }
    }
    // The largest component is undecided, instead of excused, if it gets too few requests.
    mix["shares"][first.as_str()] = json!(2);
    serde_json::from_value(mix).unwrap()
}

impl Subject {
    pub(crate) fn run(&self, seed: u64, misbehavior: Option<Misbehavior>) -> Run<'_> {
        Run::new((self.name, &*self.workload), seed, misbehavior)
    }

    pub(crate) fn check(&self, events: &[Event]) -> Vec<(Axis, Validity, String)> {
        let checks = self.workload.checks();
        checks
            .iter()
            .map(|check| run_check(check, events))
            .collect()
    }

    pub(crate) fn is_flagged(&self, events: &[Event], on: Axis) -> bool {
        let checks = self.workload.checks().into_iter();
        let mut checks = checks.filter(|check| check.axis() == on);
        checks.any(|check| run_check(&check, events).1 == Validity::Invalid)
    }
}

pub(crate) fn run_check(check: &HistoryCheck, events: &[Event]) -> (Axis, Validity, String) {
    let results = check.run(events, &DEFAULT_BUDGET);
    let finding = results
        .expect("the workload accepts its own history")
        .finding;
    (check.axis(), finding.validity, finding.details.to_string())
}
