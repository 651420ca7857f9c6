//! Tests when each check applies, and how the findings combine into an exit code.

use super::*;

#[test]
fn clean_run_passes_and_is_measured() {
    assert_eq!(outline(&Run::clean().verdict()), CLEAN);
    let verdict = expect("0", |run| run.own = None);
    let counts = json!({ "ok": 201, "fail": 0, "info": 0, "ok_during_faults": 80 });
    assert_eq!(json!(verdict.operations), counts);
    let timing = verdict.timing;
    assert_eq!((timing.main_ms, timing.recovery_ms), (10_000, Some(251)));
}

#[test]
fn workload_findings_decide_their_own_axis() {
    for (index, validity, outcome) in [
        (0, Validity::Invalid, "1 consistency.*!"),
        (0, Validity::Unknown, "2 consistency.*?"),
        (1, Validity::Invalid, "1 durability.*!"),
        (1, Validity::Unknown, "2 durability.*?"),
    ] {
        expect(outcome, |run| {
            run.own.as_mut().unwrap()[index].validity = validity;
        });
    }
}

#[test]
fn only_a_run_that_fails_lists_its_lost_files() {
    let lost = || parse(json!([{ "fault": 1, "node": "n2", "files": ["wal"] }]));
    let valid = expect("0", |run| run.record().lost_files = lost());
    assert_eq!(valid.lost_files, []);
    let stuck = expect("3 progress.recovery!", |run| {
        run.record().lost_files = lost();
        run.record().served[0] = None;
    });
    assert_eq!(stuck.lost_files.len(), 1);
}

#[test]
fn failed_fsyncs_explain_only_built_in_operations() {
    let lose = |run: &mut Run| {
        let mut fsync = fault(1, "disk n2: fsync-error", (2000, 3000));
        fsync.met_by = vec![(Node(2), 7)];
        run.record().faults = vec![fsync, fault(2, "power-loss n2", (4000, 6000))];
        // The write at 3.9 s is event 156, and is missing from the read at 4.05 s.
        run.events.drain(160..162);
        run.events[161].value = json!(3800);
        let anomalies = [("nonlinearizable", 162), ("lost_write", 156)];
        for (finding, (kind, event)) in run.own.iter_mut().flatten().zip(anomalies) {
            finding.validity = Validity::Invalid;
            finding.anomalies = vec![Anomaly::new(kind, &"").with_events([event])];
        }
    };
    let hinted = "1 consistency.*! consistency.failed_fsyncs! durability.*! \
                  durability.failed_fsyncs!";
    expect(hinted, lose);
    expect("1 consistency.*! durability.*!", |run| {
        lose(run);
        run.evidence.plan.clients.custom = Some(parse(json!({ "name": "own", "reads": ["read"] })));
    });
}

#[test]
fn loss_window_permits_only_nearby_rollbacks() {
    let stale = |outcome, window: &str, faults: Value, value: u64| {
        expect(outcome, |run| {
            run.own = None;
            // This is the result of the read at 2.25 s, shortly after the kill.
            run.events[91].value = json!(value);
            let guarantees = &mut run.evidence.plan.checks.guarantees;
            guarantees.loss_window = window.parse().ok();
            guarantees.loss_faults = parse(faults);
        })
    };
    let violated = "1 consistency.*! durability.loss_window";
    stale("1 consistency.*!", "none", json!([]), 1800);
    stale("0 durability.loss_window", "500ms", json!([]), 1800);
    stale("0 durability.loss_window", "500ms", json!(["kill"]), 1800);
    stale("1 consistency.*!", "500ms", json!(["pause"]), 1800);
    stale(violated, "100ms", json!([]), 1800);
    // No client wrote this value.
    stale(violated, "500ms", json!([]), 77);
    stale("2 durability.loss_window?", "10s", json!([]), 1800);
    stale("0", "10s", json!([]), 2200);
}

#[test]
fn loss_window_surrounds_a_change_of_leader() {
    expect("0 durability.loss_window", |run| {
        run.own = None;
        // This is the result of the read at 8.25 s.
        run.events[331].value = json!(7800);
        run.evidence.cluster.push(leader("n3", 8000));
        run.evidence.plan.checks.guarantees.loss_window = "500ms".parse().ok();
    });
}

#[test]
fn liveness_violation_fails_a_run_that_makes_progress() {
    let trace = || {
        let counts = json!({ "safety_violations": 0 });
        Some(Finding::new("trace", Validity::Invalid, &counts))
    };
    expect("1 trace.trace!", |run| run.record().trace = trace());
    expect("3 progress.recovery! trace.trace!", |run| {
        run.record().trace = trace();
        run.record().served[0] = None;
    });
}

#[test]
fn remaining_fault_leaves_recovery_and_final_reads_open() {
    let open = "2 durability.final_reads progress.recovery? coverage.faults!";
    let verdict = expect(open, Run::leave_unhealed);
    assert_eq!(verdict.timing.recovery_ms, None);
    assert_eq!(verdict.progress.findings[0].details["type"], "skipped");
    let unread = "2 durability.final_reads? progress.recovery? coverage.faults!";
    expect(unread, |run| {
        run.leave_unhealed();
        run.fail(|_, ms| ms >= 11_000);
    });
}

#[test]
fn scenario_checks_apply_only_to_a_scenario() {
    let ended = |outcome, status, change: fn(&mut Run)| {
        expect(outcome, |run| {
            run.expect(status);
            change(run);
        })
    };
    let known = "0 progress.expectations coverage.scenario";
    let open = "2 progress.expectations coverage.scenario?";
    let excused = "2 progress.expectations? coverage.scenario";
    ended(known, "met", |_| {});
    ended(known, "met", Run::overload);
    ended(open, "begun", |_| {});
    ended(excused, "failed", Run::overload);
    ended(
        "2 progress.expectations coverage.scenario!",
        "missed",
        |_| {},
    );
    ended(open, "missed", Run::interrupt);
    let failed = "3 progress.expectations! coverage.scenario";
    ended(failed, "failed", |run| {
        let scenario = "name = 's'\nsummary = 's'\nstep = [{ expect = 'no ok', for = '1s' }]";
        run.evidence.plan.faults = Faults::Scenario(toml::from_str(scenario).unwrap());
        run.overload();
    });
    let details = &ended(failed, "failed", |_| {}).progress.findings[1].details;
    assert_eq!(details["first"]["text"], "x");
    let untriggered = || unconfirmed(2, "kill n2 on new-leader");
    expect("0", |run| run.add_fault(untriggered()));
    let unknown = "2 progress.expectations coverage.scenario coverage.triggers?";
    for (outcome, fault) in [
        (unknown, untriggered()),
        (known, unconfirmed(2, "kill n2")),
        (known, fault(2, "kill n2 on new-leader", (7000, 7100))),
    ] {
        expect(outcome, |run| {
            run.expect("met");
            run.add_fault(fault);
        });
    }
}

#[test]
fn failover_is_required_only_where_it_can_be_seen() {
    let killed = |outcome, change: fn(&mut Run)| {
        expect(outcome, |run| {
            run.record().faults = vec![fault(1, "kill leader", (2000, 6000))];
            change(run);
        })
    };
    killed("2 coverage.failover?", |_| {});
    killed("0", |run| run.evidence.cluster.push(leader("n3", 9000)));
    killed("2 coverage.failover?", |run| {
        run.evidence.cluster.push(leader("n3", 9001));
    });
    killed("0 -coverage.activity", |run| run.evidence.cluster.clear());
    killed("0", Run::interrupt);
    killed("0 progress.expectations coverage.scenario", |run| {
        run.expect("met");
    });
    killed("0", |run| {
        run.evidence.plan.cluster.node_flags = vec!["--replication=async".into()];
    });
}

#[test]
fn recorded_results_are_reported() {
    for (validity, outcome) in [
        (Validity::Valid, "0 trace.trace"),
        (Validity::Unknown, "0 trace.trace?"),
        (Validity::Invalid, "1 trace.trace!"),
    ] {
        let trace = Finding::new("trace", validity, &"");
        expect(outcome, |run| run.record().trace = Some(trace));
    }
    expect("0 coverage.crash_points coverage.closing", |run| {
        let point = json!({ "operation": "fsync", "pattern": "wal", "is_after": true });
        run.record().crash_points = vec![(parse(point), 1)];
        run.record().closing = Some(parse(json!({ "leaders": [], "has_restarted": true })));
    });
}

#[test]
fn no_run_needs_its_rate_but_a_measured_one_needs_availability() {
    let measure = |run: &mut Run, workload: &str| {
        run.evidence.plan.clients.maelstrom = Some(parse(json!({
            "workload": workload, "latency": 0, "latency_dist": "constant", "topology": "grid",
            "availability": 1.0, "key_count": 1, "max_txn_length": 1, "max_writes_per_key": 1,
            "log_net_send": false, "log_net_recv": false, "ids_from_zero": false,
        })));
    };
    expect("0", |run| run.evidence.plan.clients.rate = 50);
    expect("0 progress.availability", |run| measure(run, "lin-kv"));
    expect("3 progress.availability!", |run| {
        measure(run, "lin-kv");
        run.fail(|_, ms| ms == 100);
    });
    let counted = "0 progress.availability coverage.messages coverage.stability";
    let verdict = expect(counted, |run| {
        measure(run, "g-set");
        run.messages = vec![MessageCounts::default()];
    });
    assert_eq!(
        verdict.coverage.summary,
        Run::clean().verdict().coverage.summary
    );
}

#[test]
fn test_commands_replace_the_checks_of_a_history() {
    let findings = |change: fn(&mut Run)| {
        let mut run = Run::clean();
        run.describe("image = 'image.tar'\ntest_commands = true");
        run.events = Vec::new();
        run.own = None;
        let driver = json!({
            "type": "test_command", "name": "t/a", "kind": "serial", "outcome": "succeeded",
        });
        run.emit(2000, driver);
        change(&mut run);
        let verdict = run.verdict();
        assert_eq!(verdict.timing.recovery_ms, None);
        outline(&verdict).join(" ")
    };
    let around = |progress: &str, faults: &str| {
        format!(
            "consistency.no_history durability.no_history progress.{progress} coverage.{faults} \
             coverage.test_commands assertions.assertions"
        )
    };
    assert_eq!(findings(|_| {}), around("recovery", "faults"));
    assert_eq!(
        findings(Run::leave_unhealed),
        around("recovery?", "faults!")
    );
    assert_eq!(findings(rules::stall), around("groups!", "faults"));
}

#[test]
fn denied_call_leaves_any_run_undecided() {
    let denials = json!([{ "node": "n2", "interface": "multicast" }]);
    let verdict = expect("2 progress.denied_calls?", |run| {
        run.record().denials = parse(denials.clone());
    });
    assert_eq!(verdict.progress.findings[1].details["denials"], denials);
    let undecided = "2 consistency.*? durability.*? progress.recovery? progress.denied_calls?";
    expect(undecided, |run| {
        run.record().denials = parse(denials.clone());
        run.record().served = vec![None; 3];
        run.own = Some([(); 2].map(|()| Finding::new("*", Validity::Invalid, &"")));
    });
}

#[test]
fn violations_are_undecided_only_if_starved_nodes_did_not_converge() {
    let violated = "1 consistency.*! durability.*!";
    let undecided = "2 consistency.*? durability.*? durability.starvation?";
    for (differing_reads, waits_per_run, expected) in
        [(1, 99, undecided), (0, 99, violated), (1, 5, violated)]
    {
        expect(expected, |run| {
            let lag = json!({ "certain": 0, "possible_lag": 1 });
            run.own = Some([(); 2].map(|()| Finding::new("*", Validity::Invalid, &lag)));
            let record = run.record();
            record.convergence =
                parse(json!({ "elapsed_ms": 150_000, "differing_reads": differing_reads }));
            let ran = Duration::from_secs(1);
            let waited = ran * waits_per_run;
            let cpu_time = crate::evidence::CpuTime { ran, waited };
            let during_wait = Time(record.phases.healed.0 + 100_000_000_000);
            record.machine_load.record_cpu_time(during_wait, cpu_time);
        });
    }
}

#[test]
fn only_evaluated_expectations_are_counted() {
    for (status, count) in [("met", 1), ("failed", 1), ("begun", 0), ("missed", 0)] {
        let mut run = Run::clean();
        run.expect(status);
        let verdict = run.verdict();
        assert_eq!(
            verdict.progress.findings[1].details["expected"], count,
            "{status}"
        );
    }
}
