//! Tests which failures a clock fault leaves undecided.

use super::*;

const UNTRANSLATED: &str =
    r#"{ "untranslated": [{ "node": "n2", "pid": 7, "interface": "timerfd" }] }"#;
const WAITER: &str = r#"{ "waiters": [["n2", 7]] }"#;

/// Adds a clock fault from 2 s to 6 s, during which n2 used its clock as `usage` says.
fn skew(run: &mut Run, offset: &str, usage: &str) {
    let mut clock = fault(2, &format!("clock n2: {offset}"), (2000, 6000));
    clock.clock_usage = serde_json::from_str(usage).unwrap();
    run.add_fault(clock);
}

fn crash(run: &mut Run, ms: u64, pid: u32, status: &str) {
    let death =
        json!({ "time": ms * MS, "node": "n2", "pid": pid, "status": status, "log_tail": [] });
    run.record().deaths.push(parse(death));
}

#[test]
fn crash_is_undecided_only_within_the_reach_of_a_doubt() {
    let undecided = "2 progress.unplanned_deaths? progress.clock_faults?";
    let violated = "3 progress.unplanned_deaths!";
    let abort = "signal: 6 (SIGABRT)";
    let segfault = "signal: 11 (SIGSEGV)";
    for (outcome, offset, usage, ms, pid, status) in [
        (undecided, "-30s", UNTRANSLATED, 3000, 7, segfault),
        (undecided, "-30s", UNTRANSLATED, 16_000, 7, abort),
        (violated, "-30s", UNTRANSLATED, 16_001, 7, abort),
        (violated, "-30s", UNTRANSLATED, 1999, 7, abort),
        (violated, "-30s", UNTRANSLATED, 3000, 8, abort),
        (violated, "-30s", WAITER, 7000, 7, abort),
        (violated, "+3600s", "{}", 7000, 7, abort),
        (violated, "+3600s", WAITER, 3000, 7, abort),
        (undecided, "+3600s", WAITER, 66_000, 7, abort),
        (violated, "+3600s", WAITER, 66_000, 7, segfault),
        (violated, "+3600s", WAITER, 127_000, 7, abort),
        (violated, "+30s", WAITER, 66_000, 7, abort),
    ] {
        expect(outcome, |run| {
            skew(run, offset, usage);
            crash(run, ms, pid, status);
        });
    }
    expect(
        "3 progress.unplanned_deaths! progress.clock_faults?",
        |run| {
            skew(run, "-30s", UNTRANSLATED);
            crash(run, 3000, 7, abort);
            crash(run, 3000, 8, abort);
        },
    );
}

#[test]
fn stall_is_undecided_only_after_an_untranslated_interface() {
    let stalled = |outcome, usage| {
        expect(outcome, |run| {
            skew(run, "+30s", usage);
            run.record().served = vec![None; 3];
        })
    };
    stalled("3 progress.recovery!", WAITER);
    let verdict = stalled("2 progress.recovery? progress.clock_faults?", UNTRANSLATED);
    let doubt = &verdict.progress.findings[1].details["doubts"][0];
    assert_eq!(doubt["interface"], "timerfd");
    expect("0", |run| skew(run, "+30s", UNTRANSLATED));
}

#[test]
fn probe_that_was_cut_short_is_no_stall() {
    expect("2 progress.recovery?", |run| {
        skew(run, "+30s", UNTRANSLATED);
        run.record().served = vec![None; 3];
        run.record().is_probe_cut_short = true;
    });
}

#[test]
fn message_of_an_abort_after_a_backward_step_is_undecided() {
    let logged = |run: &mut Run| {
        skew(run, "+3600s", WAITER);
        run.emit(
            7000,
            json!({ "type": "log_failure", "line": "Fatal", "is_sanitizer": false }),
        );
    };
    expect("1 assertions.assertions!", logged);
    let undecided = "2 progress.unplanned_deaths? progress.clock_faults? assertions.assertions?";
    expect(undecided, |run| {
        logged(run);
        crash(run, 7001, 7, "exit status: 14");
    });
}
