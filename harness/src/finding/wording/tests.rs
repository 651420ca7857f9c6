//! Pins the wording and the JSON form of every finding and anomaly of the harness's own checks.

use crate::finding::facts::*;
use ordeal_checker::history::{EventError, Time};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{FaultEffect, FaultKind};
use ordeal_workloads::Kind;
use serde::Serialize;
use std::fmt::{Display, Write as _};

const TIME: Time = Time(6_021_000_000);
const STALLED: Overload = Overload::TimerDelay {
    late_ms: 1200,
    period_ms: 3000,
};

/// The text of a snapshot: the JSON and the message of each case.
#[derive(Default)]
struct Cases(String);

impl Cases {
    fn add(&mut self, facts: &(impl Serialize + Display)) {
        let json = serde_json::to_string(facts).unwrap();
        writeln!(self.0, "{json}\n=> {facts}\n").unwrap();
    }
}

fn faults(count: u32) -> Vec<FaultRef> {
    let fault = |id| FaultRef {
        id,
        fault: format!("isolate n{id}"),
    };
    (1..=count).map(fault).collect()
}

fn unhealed(count: u32) -> Unhealed {
    let active = ActiveFaults {
        partitions: 1,
        down: vec![Node(2), Node(3)],
        ..ActiveFaults::default()
    };
    let faults = faults(count);
    Unhealed { faults, active }
}

fn failed_step() -> FailedStep {
    FailedStep {
        step: 3,
        text: "expect leader".into(),
        observed: "there is no leader".into(),
        time: TIME,
    }
}

#[test]
fn fault_findings() {
    let mut cases = Cases::default();
    let count = |planned, confirmed| ClassCount { planned, confirmed };
    let classes = [
        (FaultKind::Kill, count(2, 2)),
        (FaultKind::Partition, count(3, 1)),
    ];
    let missing = || vec![FaultKind::Pause, FaultKind::Disk];
    let not_healed = |count| FaultOutcome::NotHealed {
        unhealed: unhealed(count),
    };
    for outcome in [
        FaultOutcome::NonePlanned,
        FaultOutcome::NoneStarted,
        FaultOutcome::Confirmed,
        FaultOutcome::Unconfirmed { missing: missing() },
        FaultOutcome::Interrupted { missing: missing() },
        not_healed(0),
        not_healed(5),
    ] {
        let classes = classes.into();
        cases.add(&FaultCoverage {
            classes,
            outcome,
            short_time: None,
            after_stop: None,
        });
    }
    for (effect, healed) in [
        (FaultEffect::Skipped("there is no leader".into()), true),
        (FaultEffect::NoEffect("no packet was dropped".into()), true),
        (FaultEffect::Indeterminate("iptables failed".into()), false),
    ] {
        cases.add(&UnconfirmedFault {
            fault: faults(1).remove(0),
            effect,
            healed,
        });
    }
    cases.add(&FinalReads {
        answered: 4,
        unanswered: 2,
        unhealed: unhealed(1),
    });
    let losses = vec![CacheLoss {
        node: Node(2),
        fsync_fault: 1,
        power_loss_fault: 2,
    }];
    cases.add(&FailedFsyncs { losses });
    insta::assert_snapshot!(cases.0);
}

#[test]
fn operation_findings() {
    let mut cases = Cases::default();
    let starved = |workload, invoked, period| ServiceOutcome::Starved {
        shortfalls: vec![Shortfall {
            kind: Kind::Write,
            workload,
            invoked,
            ok: 0,
        }],
        period,
    };
    let too_few = ServiceOutcome::TooFewSuccesses {
        required: 60,
        duration_s: 30,
    };
    let during = Period::DuringFaults { faults: faults(2) };
    let after = Period::AfterOutage { faults: faults(1) };
    for (ok, ok_during_faults, ok_after_outage, outcome) in [
        (5651, Some(2970), None, ServiceOutcome::Sufficient),
        (7, None, None, too_few),
        (90, None, None, starved(None, 0, Period::MainPhase)),
        (90, Some(40), None, starved(Some("lock"), 60, during)),
        (90, None, Some(40), starved(None, 60, after)),
    ] {
        cases.add(&Service {
            ok,
            ok_during_faults,
            ok_after_outage,
            outcome,
        });
    }
    cases.add(&ClusterActivity {
        elections: 2,
        two_leaders: 1,
        two_leaders_ms: 1000,
        reads_at_old_leader: 25,
        traced: [("snapshots", 4), ("log_turns", 0), ("member_changes", 1)].into(),
    });
    insta::assert_snapshot!(cases.0);
}

#[test]
fn episode_findings() {
    let mut cases = Cases::default();
    let omitted = [("late-messages".into(), "it needs `--network switch`".into())];
    for (required, rounds, counted) in [(true, 3, 2), (true, 3, 0), (false, 0, 0), (false, 3, 0)] {
        let episode = EpisodeCount {
            theme: "blackout".into(),
            required,
            rounds,
            counted,
        };
        cases.add(&EpisodeCoverage {
            ended_in_outage: false,
            steered_elections: None,
            episodes: vec![episode],
            omitted_themes: omitted[..counted.min(1)].iter().cloned().collect(),
        });
    }
    for (count, is_promised) in [(1, true), (0, false)] {
        let first = EpisodeOutage {
            theme: "leader-churn".into(),
            group: (!is_promised).then(|| "b".into()),
            time: TIME,
            duration_ms: 15_000,
            last_answer: is_promised.then_some(Time(TIME.0 / 2)),
            faults: faults(count),
            overload: None,
        };
        cases.add(&Outages {
            count: 2,
            first,
            is_promised,
        });
    }
    insta::assert_snapshot!(cases.0);
}

#[test]
fn scenario_findings() {
    let mut cases = Cases::default();
    let first = failed_step();
    for (completed, outcome) in [
        (5, ScenarioOutcome::Completed),
        (2, ScenarioOutcome::Incomplete),
        (2, ScenarioOutcome::Interrupted),
        (2, ScenarioOutcome::StepMissed { first }),
    ] {
        cases.add(&ScenarioProgress {
            steps: 5,
            completed,
            outcome,
        });
    }
    for (failed, overload) in [(0, None), (1, Some(STALLED)), (2, None)] {
        cases.add(&Expectations {
            expected: 3,
            failed,
            first: (failed > 0).then(failed_step),
            overload,
        });
    }
    insta::assert_snapshot!(cases.0);
}

#[test]
fn timing_and_membership_findings() {
    let mut cases = Cases::default();
    let count = ClassCount {
        planned: 9,
        confirmed: 2,
    };
    cases.add(&FaultCoverage {
        classes: [(FaultKind::Kill, count)].into(),
        outcome: FaultOutcome::Confirmed,
        short_time: Some(ShortTime {
            unstarted: 7,
            suggested_s: 120,
        }),
        after_stop: None,
    });
    for remedy in [
        FailoverRemedy::FaultDuration,
        FailoverRemedy::Time { suggested_s: 60 },
        FailoverRemedy::ElectionTimeout { timeout_ms: 4000 },
    ] {
        cases.add(&NoFailover {
            faults: 2,
            longest_ms: 4500,
            remedy,
        });
    }
    let voters = vec![Node(1), Node(2)];
    for members in [MemberDoubt::Changed { voters }, MemberDoubt::Unreadable] {
        let failed = vec![Node(3)];
        cases.add(&RecoverySummary {
            nodes: 3,
            bound_ms: 15_000,
            outcome: RecoveryOutcome::MembersInDoubt { failed, members },
            untested: Vec::new(),
            tcp_backoff_ms: None,
            overload: None,
        });
    }
    insta::assert_snapshot!(cases.0);
}

#[test]
fn recovery_findings() {
    let mut cases = Cases::default();
    let summary = |outcome| RecoverySummary {
        nodes: 5,
        bound_ms: 15_000,
        outcome,
        untested: Vec::new(),
        tcp_backoff_ms: None,
        overload: None,
    };
    let failed = || vec![Node(2), Node(4)];
    cases.add(&summary(RecoveryOutcome::Recovered { within_ms: 57 }));
    cases.add(&RecoverySummary {
        untested: vec![Node(5)],
        tcp_backoff_ms: Some(700),
        ..summary(RecoveryOutcome::Recovered { within_ms: 20_100 })
    });
    cases.add(&RecoverySummary {
        overload: Some(STALLED),
        ..summary(RecoveryOutcome::NotRecovered { failed: failed() })
    });
    cases.add(&RecoverySummary {
        overload: Some(Overload::CpuWait {
            ran_ms: 2000,
            waited_ms: 7250,
        }),
        ..summary(RecoveryOutcome::NotRecovered { failed: failed() })
    });
    cases.add(&summary(RecoveryOutcome::ProcessExited {
        failed: failed(),
    }));
    let unhealed = unhealed(1);
    cases.add(&summary(RecoveryOutcome::Skipped { unhealed }));
    insta::assert_snapshot!(cases.0);
}

fn lagging_node() -> NodeDiagnosis {
    let error = EventError {
        code: "NO_LEADER".into(),
        message: "there is no leader".into(),
    };
    let lag = ReplicationLag {
        entries: 50,
        node: "n1".into(),
        applied: 90,
        last: 90,
    };
    NodeDiagnosis {
        last_failure: Some(FailedOperation {
            f: "write".into(),
            key: Some(30.into()),
            time: TIME,
            error: Some(error),
        }),
        status: Some(NodeReport {
            role: Some("candidate".into()),
            term: Some(7),
            applied: Some(40),
            last: Some(42),
            behind: Some(lag),
        }),
        output: Some(NodeOutput::Tail {
            lines: vec!["one".into(), "two".into()],
        }),
    }
}

#[test]
fn node_anomalies() {
    let mut cases = Cases::default();
    for (promptness, served_after_ms, diagnosis) in [
        (Promptness::Late, Some(20_000), NodeDiagnosis::default()),
        (Promptness::Relapsed, Some(20), NodeDiagnosis::default()),
        (Promptness::Never, None, lagging_node()),
        (Promptness::Exited, None, NodeDiagnosis::default()),
    ] {
        cases.add(&NoRecovery {
            node: Node(2),
            promptness,
            bound_ms: 15_000,
            served_after_ms,
            diagnosis,
        });
    }
    let nodes = vec![Node(2), Node(3)];
    cases.add(&Crashes { nodes });
    let message = "panic: the log is corrupt".into();
    let line = "cannot open 1.wal".into();
    for output in [
        NodeOutput::Panic { message },
        NodeOutput::Line { line },
        NodeOutput::Empty,
    ] {
        cases.add(&NodeCrash {
            node: Node(2),
            time: TIME,
            status: "exit status: 2".into(),
            output,
        });
    }
    insta::assert_snapshot!(cases.0);
}

#[test]
fn trace_findings() {
    use crate::checks::invariants::summarize;
    use ordeal_checker::protocol::{Checker, quote};

    let mut cases = Cases::default();
    let mut add = |lines: &[&str], gap| {
        let mut checker = Checker::new();
        let source = checker.add_source("n2");
        let text = lines.join("\n");
        checker.push(source, text.as_bytes()).unwrap();

        let mut report = checker.finish().unwrap();
        quote(&mut report.violations, "n2", text.as_bytes()).unwrap();
        let (summary, violations) = summarize(report, 1, gap, |_| None);
        cases.add(&summary);
        violations.iter().for_each(|violation| cases.add(violation));
    };

    let start = r#"{"event":"start","member":"b","term":4}"#;
    let vote = r#"{"event":"vote","member":"b","term":4,"to":"a"}"#;
    let ack = r#"{"event":"ack","member":"b","term":3,"index":0}"#;
    let leaders = ["a", "b"].map(|it| format!(r#"{{"event":"leader","member":"{it}","term":4}}"#));
    add(&[ack, vote, &start.replace('}', r#","vote":"a"}"#)], None);
    add(&[vote, start, &leaders[0], &leaders[1]], None);

    let silent = vec!["n1".to_owned(), "n3".to_owned()];
    add(&[], Some(TraceGap::Missing { silent }));
    insta::assert_snapshot!(cases.0);
}
