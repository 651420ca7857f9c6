//! Unused disks, local reads, and the hints on what a violation depends on.

use super::*;
use crate::finding::facts::{DiskUse, Hint, Suggestion, WeakerPromise};
use ordeal_checker::history::EventError;
use ordeal_nemesis::internal::FaultKind;

const RULE: &str = "client.http.write.fail";

impl Run {
    /// Makes the workload's checks run, on a target that has a `target.toml`.
    fn check_for_real(&mut self) {
        self.own = None;
        self.record().target_file = Some("/kv/target.toml".into());
    }

    fn declare(&mut self, guarantees: &str) {
        self.evidence.plan.checks.guarantees = toml::from_str(guarantees).unwrap();
    }

    fn use_disks(&mut self, used: &[u16]) {
        let (used, unused) = Node::first(3).partition(|node| used.contains(&node.0));
        self.record().disk_use = Some(DiskUse {
            used,
            unused,
            unknown: Vec::new(),
        });
    }

    /// Returns the completion of the operation that began at `ms`.
    fn completion(&mut self, ms: u64) -> &mut Event {
        let mut events = self.events.iter_mut();
        events.find(|it| it.time.0 == (ms + 1) * MS).unwrap()
    }

    fn fail_with(&mut self, ms: u64, code: &str) {
        let completion = self.completion(ms);
        completion.kind = EventKind::Fail;
        completion.error = Some(EventError {
            code: code.into(),
            message: format!("503 at {ms}"),
        });
    }
}

/// Returns the hints of a run that has a violation after `change`.
#[track_caller]
fn hints(change: impl FnOnce(&mut Run)) -> Vec<Hint> {
    let mut run = Run::clean();
    run.check_for_real();
    change(&mut run);
    let verdict = run.verdict();
    assert_eq!(verdict.exit().code(), 1);
    verdict.hints
}

fn suggestion(promise: WeakerPromise) -> Suggestion {
    Suggestion {
        promise,
        has_guarantees: false,
    }
}

#[test]
fn power_loss_on_an_unused_disk_counts_as_a_kill() {
    for (used, guarantees, expected, counted_as) in [
        (None, "", "0", "power-loss"),
        (Some(&[2][..]), "", "0", "power-loss"),
        (Some(&[1]), "", "0 coverage.disk_use", "kill"),
        (Some(&[]), "", "2 coverage.disk_use?", "kill"),
        (
            Some(&[]),
            "persistence = 'none'",
            "0 coverage.disk_use",
            "kill",
        ),
    ] {
        let verdict = expect(expected, |run| {
            run.record().faults = vec![fault(1, "power-loss n2", (2000, 6000))];
            run.declare(guarantees);
            if let Some(used) = used {
                run.use_disks(used);
            }
        });
        let counts = &verdict.coverage.finding(Check::Faults).unwrap().statistics;
        assert_eq!(Vec::from_iter(counts.keys()), [counted_as]);
        let untested = verdict.not_exercised.unwrap().fault_classes;
        assert_eq!(
            untested.contains(&FaultKind::PowerLoss),
            counted_as == "kill"
        );
    }
}

#[test]
fn unused_disks_matter_only_to_faults_on_disks() {
    expect("0", |run| run.use_disks(&[]));

    let verdict = expect("2 coverage.disk_use?", |run| {
        run.use_disks(&[]);
        run.add_fault(fault(2, "disk n2: slow-fsync 1s", (7000, 7100)));
    });
    let untested = verdict.not_exercised.unwrap().fault_classes;
    assert!(untested.contains(&FaultKind::Disk));
}

#[test]
fn violation_during_an_injection_may_have_needed_the_fault() {
    let found = hints(|run| {
        run.completion(550).value = json!(100);
        run.record().faults[0].began_ns = Some(549 * MS);
    });
    assert_eq!(found, []);
}

#[test]
fn local_reads_are_suggested_only_if_they_explain_everything() {
    let stale_read = |run: &mut Run| run.completion(550).value = json!(100);
    let no_fault = |suggestion| [Hint::NeededNoFault { suggestion }];
    let local_reads = suggestion(WeakerPromise::LocalReads);
    assert_eq!(hints(stale_read), no_fault(Some(local_reads)));

    // One node lags in the final reads, which did not wait for it.
    let with_lag = hints(|run| {
        stale_read(run);
        run.perform(11_050, "read", 9800, Some("final"));
    });
    assert_eq!(with_lag, no_fault(Some(local_reads)));

    // A later read of an unwritten value, and a lost write.
    for (ms, value) in [(8050, 7), (11_000, 9800)] {
        let actual = hints(|run| {
            stale_read(run);
            run.completion(ms).value = json!(value);
        });
        assert_eq!(actual, no_fault(None), "{ms}");
    }

    let of_built_in_system = hints(|run| {
        stale_read(run);
        run.record().target_file = None;
    });
    assert_eq!(of_built_in_system, no_fault(None));
    assert_eq!(hints(|run| run.completion(3050).value = json!(100)), []);
}

#[test]
fn local_reads_excuse_stale_reads_but_no_other_violation() {
    for (ms, value, code) in [
        (3050, json!(100), 0),
        (6050, Value::Null, 0),
        (3050, json!(7), 1),
        (11_000, json!(9800), 1),
    ] {
        let mut run = Run::clean();
        run.check_for_real();
        run.declare("reads = 'local'");
        run.completion(ms).value = value;
        assert_eq!(run.verdict().exit().code(), code, "{ms}");
    }
}

#[test]
fn no_persistence_is_suggested_only_for_forgetting_after_a_restart() {
    let after = |fault_text: &str, used: &[u16], value: Value| {
        hints(|run| {
            run.record().faults = vec![fault(1, fault_text, (2000, 6000))];
            run.use_disks(used);
            run.completion(6050).value = value;
        })
    };
    let nothing_stored = |suggestion| [Hint::NothingStored { suggestion }];
    let no_persistence = suggestion(WeakerPromise::NoPersistence);

    assert_eq!(
        after("kill n2", &[], Value::Null),
        nothing_stored(Some(no_persistence))
    );
    assert_eq!(after("kill n2", &[], json!(7)), nothing_stored(None));
    assert_eq!(after("kill n2", &[1], Value::Null), []);
    assert_eq!(after("isolate n2", &[], Value::Null), []);
}

#[test]
fn violation_that_needs_a_declared_failure_names_its_rule() {
    let found = hints(|run| {
        // Nobody reads the values of the first two, so their failures are harmless.
        for (ms, code) in [(2500, RULE), (2700, "client.http.fail")] {
            run.fail_with(ms, code);
            run.fail_with(ms + 50, code);
        }
        run.fail_with(3000, RULE);
    });
    let [Hint::DependsOnRule(dependence)] = &found[..] else {
        panic!("{found:?}");
    };
    assert_eq!(dependence.rules, [RULE]);
    assert!(dependence.explains_all);
    assert_eq!(dependence.operation.argument, 3000);
    assert_eq!(dependence.response, "503 at 3000");
    insta::assert_snapshot!(format!("{dependence}\n{}", dependence.describe_example()));
}

#[test]
fn rules_are_named_together_if_the_violation_needs_both() {
    let found = hints(|run| {
        run.fail_with(3000, RULE);
        run.fail_with(4000, "client.http.fail");
    });
    let [Hint::DependsOnRule(dependence)] = &found[..] else {
        panic!("{found:?}");
    };
    assert_eq!(dependence.rules, ["client.http.fail", RULE]);
}

#[test]
fn rule_is_not_blamed_for_other_violations() {
    assert_eq!(hints(|run| run.fail_with(3000, "REFUSED")), []);

    let with_stale_read = hints(|run| {
        run.fail_with(3000, RULE);
        run.completion(5050).value = json!(100);
    });
    assert_eq!(with_stale_read, []);
}

#[test]
fn fault_that_an_early_stop_cut_off_is_no_anomaly() {
    for (is_interrupted, anomalies) in [(true, 0), (false, 1)] {
        let mut run = Run::clean();
        run.record().faults = vec![unconfirmed(1, "isolate n2")];
        if is_interrupted {
            run.interrupt();
        }
        let verdict = run.verdict();
        let faults = verdict.coverage.finding(Check::Faults).unwrap();
        assert_eq!(faults.anomalies.len(), anomalies);
    }
}
