//! Tests the details of the findings on faults, failovers, service and activity.

use super::*;
use crate::tests::{SECOND, error, event};
use ordeal_checker::history::Process;
use ordeal_nemesis::internal::FaultKind;
use ordeal_nemesis::planner::Nemesis;
use ordeal_workloads::Request;

/// Returns the coverage finding `check` of a clean run after `change`.
fn finding(check: &str, change: impl FnOnce(&mut Run)) -> Option<Finding> {
    let mut run = Run::clean();
    change(&mut run);
    let mut findings = run.verdict().coverage.findings.into_iter();
    findings.find(|finding| finding.check == check)
}

/// Returns the finding on `faults`, in a plan whose nemesis is `mixed`.
fn of_faults(faults: &[FaultReport]) -> Finding {
    let change = |run: &mut Run| {
        run.evidence.plan.injection.nemesis = Nemesis::Mixed.into();
        run.record().faults = faults.to_vec();
    };
    finding("faults", change).unwrap()
}

#[test]
fn unconfirmed_and_unhealed_faults_are_named() {
    let mut kill = record("kill n1", (1, 9));
    let finding = of_faults(&[unconfirmed(2, "isolate n1"), kill.clone()]);
    assert_eq!(finding.validity, Validity::Invalid);
    assert_eq!(finding.details["missing"], json!(["partition"]));
    assert_eq!(finding.anomalies[0].kind, "fault_without_effect");
    let both = [kill.clone(), record("isolate n1", (1, 9))];
    assert_eq!(of_faults(&both).validity, Validity::Valid);

    kill.healed = false;
    let finding = of_faults(&[kill]);
    assert_eq!(finding.validity, Validity::Invalid);
    let faults = json!([{ "id": 1, "fault": "kill n1" }]);
    assert_eq!(finding.details["unhealed"]["faults"], faults);
    assert_eq!(finding.anomalies[0].kind, "fault_not_healed");
    assert_eq!(finding.anomalies[0].faults, [1]);
}

#[test]
fn optional_class_needs_another_confirmed_fault() {
    let both = [unconfirmed(2, "campaign n2"), record("kill n1", (1, 9))];
    let finding = of_faults(&both);
    assert_eq!(finding.validity, Validity::Valid);
    let count = |confirmed: u8| json!({ "planned": 1, "confirmed": confirmed });
    let classes = json!({ "kill": count(1), "admin": count(0) });
    assert_eq!(finding.details["classes"], classes);
    assert_eq!(finding.anomalies.len(), 1);
    assert_eq!(of_faults(&both[..1]).validity, Validity::Invalid);
}

#[test]
fn unreached_class_is_excused_unless_named() {
    let mut late = unconfirmed(2, "pause n2");
    late.planned.at_ms = 4000;
    late.window_ns = None;
    for (outcome, nemesis, kills) in [
        (Validity::Valid, Nemesis::Mixed, 1),
        (Validity::Invalid, Nemesis::Mixed, 0),
        (Validity::Invalid, Nemesis::Pause, 1),
    ] {
        let found = finding("faults", |run| {
            run.record().faults.truncate(kills);
            run.add_fault(late.clone());
            run.record().unstarted = vec![2];
            run.evidence.plan.injection.nemesis = nemesis.into();
        });
        let found = found.unwrap();
        let short = json!({ "unstarted": 1, "suggested_s": 30 });
        assert_eq!(found.validity, outcome, "{nemesis}");
        assert_eq!(found.details["short_time"], short);
    }
}

#[test]
fn fault_after_an_early_stop_is_not_a_failed_one() {
    // The run stops at 10 s. The fault that was due at 4 s found no leader.
    let skipped = |id, at_ms| {
        let mut fault = unconfirmed(id, "kill leader");
        fault.effect = FaultEffect::Skipped("a reason".into());
        fault.planned.at_ms = at_ms;
        fault.window_ns = None;
        fault
    };
    let found = finding("faults", |run| {
        run.interrupt();
        run.add_fault(skipped(2, 4_000));
        run.add_fault(skipped(3, 12_000));
        // This one was due at 9 s, but the schedule had fallen behind.
        run.add_fault(skipped(4, 9_000));
        run.record().unstarted = vec![4];
    });

    let found = found.unwrap();
    assert_eq!(crate::finding::details::faults_after_stop(&found), 2);
    let blamed = Vec::from_iter(found.anomalies.iter().map(|anomaly| anomaly.faults[0]));
    assert_eq!(blamed, [2]);
}

#[test]
fn leader_faults_must_change_the_leader() {
    for (fault, seconds, awaits, nodes, remedy) in [
        ("pause leader", 2, false, 3, Some("fault_duration")),
        ("pause n1", 2, false, 3, None),
        ("restart leader", 2, false, 3, None),
        ("kill leader", 2, true, 3, Some("time")),
        ("kill leader", 4, true, 3, Some("election_timeout")),
        ("kill leader", 60, true, 3, None),
        ("kill leader", 2, true, 2, None),
    ] {
        let mut evidence = evidence();
        evidence.cluster = vec![leader("n1", 0), leader("n2", 60_000)];
        evidence.record.faults = vec![record(fault, (SECOND, (1 + seconds) * SECOND))];
        (
            evidence.plan.injection.timing.await_elections,
            evidence.plan.cluster.nodes,
        ) = (awaits, nodes);
        let found = crate::checks::coverage::failover(timeline::Run {
            plan: &evidence.plan,
            timeline: &Timeline::of(&evidence),
        });
        assert_eq!(
            json!(found.map(|finding| finding.details["type"].clone())),
            json!(remedy)
        );
    }
}

/// Returns the error code for a request, given its sequence number, or `None` if it succeeds.
type Fails = fn(&Request, u32) -> Option<&'static str>;

/// Asserts the coverage of a 20 s run of `mixed` at `rate` requests per second, during which one
/// node is isolated for 10 s. Returns the finding on its operations.
fn check_mixed(rate: u32, fails: Fails, expected: Validity) -> Finding {
    let mut run = Run::of(evidence());
    run.workload = WorkloadName::MIXED.build(4);
    run.evidence.plan.clients.rate = rate;
    let at = &mut run.record().phases;
    at.main = Time(0);
    at.stopped = Time(20 * SECOND);
    at.healed = Time(20 * SECOND);
    run.record().faults = vec![record("isolate n2", (5 * SECOND, 15 * SECOND))];
    let mut streams = [0, 1, 2, 3].map(|worker| run.workload.generator(1, worker));
    for number in 0..20 * rate {
        let request = streams[number as usize % 4].next_request();
        let start = u64::from(number) * SECOND / u64::from(rate);
        let event = |kind, time, code: Option<&str>| Event {
            process: Process(u64::from(number) % 4),
            key: request.key.map(|key| json!(key)),
            value: request.value.clone(),
            error: code.map(|code| error(code, "")),
            ..event(kind, request.f, time)
        };
        let code = fails(&request, number);
        let end = code.map_or(EventKind::Ok, |_| EventKind::Fail);
        run.events.push(event(EventKind::Invoke, start, None));
        run.events.push(event(end, start + 1, code));
    }
    let mut axis = run.verdict().coverage;
    assert_eq!(axis.validity, expected, "{}", axis.summary);
    axis.findings.remove(1)
}

#[test]
fn starved_workload_in_a_mix_is_detected() {
    check_mixed(100, |_, _| None, Validity::Valid);
    let no_lock: Fails = |request, _| (request.f == "acquire").then_some("NO_LEADER");
    // A client program reports a refused connection as a plain failure.
    let refused: Fails = |request, _| (request.f == "acquire").then_some("FAIL");
    let no_append: Fails =
        |request, _| (request.f == "txn" && !request.is_read()).then_some("NOT_CONNECTED");
    for (name, fails) in [("lock", no_lock), ("lock", refused), ("append", no_append)] {
        let details = check_mixed(100, fails, Validity::Unknown).details;
        let shortfall = &details["shortfalls"][0];
        assert_eq!(shortfall["workload"], name);
        assert_eq!(shortfall["kind"], "write");
        assert_eq!(shortfall["ok"], 0);
        assert_eq!(details["period"]["type"], "during_faults");
        assert_eq!(details["period"]["faults"][0]["id"], 1);
        check_mixed(8, fails, Validity::Valid);
    }
}

#[test]
fn rejection_of_a_held_lock_counts_as_service() {
    // The bundled node reports `HELD`, and client programs report `DECLINED`. Some requests go
    // to partitioned nodes.
    let held: Fails = |request, number| match (request.f, number % 3) {
        ("acquire", 0) => Some("NOT_CONNECTED"),
        ("acquire", _) => Some("HELD"),
        _ => None,
    };
    let declined: Fails = |request, _| (request.f == "acquire").then_some("DECLINED");
    check_mixed(100, held, Validity::Valid);
    check_mixed(100, declined, Validity::Valid);
}

/// Returns the activity of a 10 s run with these status changes, each `MS NODE ROLE TERM`, and with
/// these invocations, each `MS NODE F`.
fn activity(statuses: &str, invoked: &str) -> Option<Finding> {
    let rows = |text: &str| {
        let words = |row: &str| Vec::from_iter(row.split(' ').map(str::to_owned));
        Vec::from_iter(text.split_terminator("; ").map(words))
    };
    finding("activity", |run| {
        run.record().phases.recovered = Time(10 * SECOND);
        let status = |fields: &Vec<String>| {
            observation(
                fields[0].parse().unwrap(),
                &fields[1],
                &fields[2],
                fields[3].parse().ok(),
            )
        };
        run.evidence.cluster = rows(statuses).iter().map(status).collect();
        run.events.clear();
        for (row, kind) in rows(invoked)
            .iter()
            .flat_map(|operation| [(operation, "invoke"), (operation, "ok")])
        {
            let time = row[0].parse::<u64>().unwrap() * MS;
            let mut event = event(parse(json!(kind)), &row[2], time);
            event.node = Some(row[1].clone());
            run.events.push(event);
        }
    })
}

#[test]
fn activity_counts_elections_overlaps_and_reads_at_the_older_leader() {
    let deposed = "0 n1 leader 1; 1000 n2 leader 2; 2000 n1 follower 2";
    let around = "999 n1 read; 1000 n1 read; 1500 n1 write; 1500 n2 read; 2000 n1 read";
    // A leader that resumes overlaps without a new election.
    let resumed = "0 n1 leader 1; 500 n1 silent 0; 1000 n2 leader 2; 3000 n1 leader 1; \
                   9000 n3 leader 3";
    // Without terms, every handover is an election.
    let termless = "0 n1 leader 0; 1000 n2 leader 0; 1040 n1 follower 0; 2000 n2 silent 0; \
                    3000 n1 leader 0";
    for (statuses, invoked, [elections, overlaps, ms, reads]) in [
        (deposed, around, [2, 1, 1000, 1]),
        (resumed, "2000 n1 read; 9500 n1 read", [3, 2, 8000, 1]),
        (termless, "1020 n1 read", [3, 0, 0, 0]),
    ] {
        let found = activity(statuses, invoked).unwrap();
        let expected = json!({
            "elections": elections, "two_leaders": overlaps, "two_leaders_ms": ms,
            "reads_at_old_leader": reads,
        });
        assert_eq!(found.validity, Validity::Valid);
        assert_eq!(found.details.fields(), &expected);
        assert_eq!(json!(found.statistics), expected);
    }
    assert_eq!(activity("0 n1 up 0", ""), None);
}

#[test]
fn activity_includes_counts_from_the_trace() {
    let mut trace = Finding::new("trace", Validity::Valid, &"");
    trace.statistics = parse(json!({ "snapshots": 4, "log_turns": 0, "member_changes": 1 }));
    let found = finding("activity", |run| run.record().trace = Some(trace)).unwrap();
    assert_eq!(found.details["snapshots"], 4);
    assert_eq!(found.details["member_changes"], 1);
    assert_eq!(found.statistics["log_turns"], 0);
    assert!(!found.statistics.contains_key("snapshots_installed"));
}

#[test]
fn unconfirmed_classes_and_idle_workloads_are_listed() {
    let mut run = Run::clean();
    run.record().declared_workloads = parse(json!(["register", "lock"]));
    let mut supported = FaultKind::ALL.to_vec();
    supported.retain(|kind| !matches!(kind, FaultKind::Custom | FaultKind::Upgrade));
    let missing = run.verdict().not_exercised.unwrap();
    assert_eq!(missing.workloads, ["lock"]);
    assert_eq!(missing.fault_classes.len(), supported.len() - 1);
    assert!(!missing.fault_classes.contains(&FaultKind::Kill));
    run.record().faults[0] = unconfirmed(1, "kill n2");
    let missing = run.verdict().not_exercised.unwrap();
    assert_eq!(missing.fault_classes, supported);
}

#[test]
fn standby_that_answered_no_client_is_listed() {
    let standbys = |failover: bool| {
        let mut run = Run::clean();
        let text = format!(
            "workload = 'register'; nemesis = 'none'; nodes = 3; [system]; name = 'kv'; \
             workloads = ['register']; port = 1; command = ['kv']; client.command = ['c']; \
             failover = {failover}"
        );
        run.evidence.plan = plan(&text).unwrap();

        // The client of n3 turns to n1.
        for event in &mut run.events {
            if event.kind == EventKind::Ok && event.node.as_deref() == Some("n3") {
                event.node = Some("n1".into());
            }
        }
        run.verdict().not_exercised.unwrap().standbys
    };

    assert_eq!(standbys(false), ["n3"]);
    assert!(standbys(true).is_empty());
}

#[test]
fn stop_before_the_first_round_is_not_a_plan_without_faults() {
    let validity = |nemesis: &str| {
        let text = format!("workload = 'register'; nemesis = '{nemesis}'; nodes = 3");
        let found = finding("faults", |run| {
            run.evidence.plan = plan(&text).unwrap();
            run.record().faults.clear();
            run.interrupt();
        });
        found.unwrap().validity
    };

    assert_eq!(validity("mixed"), Validity::Unknown);
    assert_eq!(validity("none"), Validity::Valid);
}
