//! `--limit` bounds a whole run, and gives a verdict on what fitted into it.

use crate::script::assert_exit;
use crate::simulation::Behavior;
use crate::{Results, stdout};
use std::time::Duration;

tests! {
    limit_cuts_the_episodes_short_and_keeps_the_verdict,
    limit_that_cuts_recovery_short_is_no_violation,
}

/// Returns the time of the last operation of the latest run.
fn last_operation(results: &Results) -> Duration {
    let history = results.json_lines("history.jsonl");
    Duration::from_nanos(history.last().unwrap()["time"].as_u64().unwrap())
}

fn limit_cuts_the_episodes_short_and_keeps_the_verdict() {
    let results = Results::new();
    let output = results.simulate(&["--limit", "10s", "--rate", "40", "--concurrency", "5"]);
    assert_exit(&output, 0);
    assert_eq!(results.verdict()["limit"], "10s", "{}", stdout(&output));
    assert!(results.main_ms() > 3000 && last_operation(&results) <= Duration::from_secs(9));
    assert_exit(&results.run(&["--limit", "1s"]), 64);
}

fn limit_that_cuts_recovery_short_is_no_violation() {
    let results = Results::new();
    let run = |limit| {
        let behavior = Behavior {
            stall: Duration::from_secs(3)..Duration::from_secs(99),
            ..Behavior::default()
        };
        let flags = ["--nemesis", "none", "--time", "3s", "--limit", limit];
        results.simulate_with(behavior, &flags)
    };
    assert_exit(&run("10s"), 2);
    assert_eq!(results.finding("recovery")["validity"], "unknown");
    assert!(last_operation(&results) <= Duration::from_secs(10));
    assert_exit(&run("10m"), 3);
}
