//! `ordeal replay` reproduces a violation, and `ordeal shrink` minimizes its plan.

use crate::builds::set_plan;
use crate::script::{assert_contains, assert_exit};
use crate::simulation::{EARLY_ACK, STALE_READS};
use crate::{Results, read, stderr, stdout};
use std::fs;

tests! {
    replay_keeps_the_violation_and_shrink_only_its_fault,
    replay_says_which_code_it_runs,
    changed_option_counts_as_another_build,
    confirmation_needs_enough_runs_of_the_fixed_build,
    bisection_gets_the_exit_codes_of_git,
    shrink_of_episodes_shows_progress_and_leaves_a_plan,
}

fn replay_keeps_the_violation_and_shrink_only_its_fault() {
    let results = Results::new();
    let plan = "nodes = 3\nworkload = 'set'\nconcurrency = 3\nrate = 20\ntime = '3s'\nfault = [
        { id = 1, at_ms = 100, for_ms = 100, fault = 'pause n2' },
        { id = 2, at_ms = 300, for_ms = 1500, fault = 'isolate leader' },
        { id = 3, at_ms = 2400, for_ms = 100, fault = 'kill n3' },
    ]";
    let run = results.simulate(&[&results.plan(plan), "--defect", EARLY_ACK]);
    assert_exit(&run, 1);
    let run = results.latest("").canonicalize().unwrap();
    let (replays, _) = results.rerun("replay", &run, 1);
    assert!(replays.join("1/runs/latest/report.html").is_file());
    let plan = read(results.rerun("shrink", &run, 0).0.join("plan.toml"));
    assert_eq!(plan.matches("[[fault]]").count(), 1, "{plan}");
    assert!(plan.contains(EARLY_ACK), "{plan}");
}

/// Returns a directory with the target `./kv`, and a run that found its lost writes.
fn with_lost_writes() -> Results {
    let results = Results::new();
    results.build_kv(&[EARLY_ACK]);
    results.write("plan.toml", set_plan());
    results.simulated("run plan.toml --target ./kv", 1);
    results
}

fn replay_says_which_code_it_runs() {
    let results = with_lost_writes();
    let replay = |flags: &str, code| {
        results.simulated(&format!("replay results --jobs 1 --times 1 {flags}"), code)
    };
    let unchanged = replay("", 1);
    assert_contains(&stdout(&unchanged), &["the build is the same"]);
    assert!(
        !stderr(&unchanged).contains("[system]"),
        "the commands are known"
    );
    results.build_kv(&[]);
    assert_contains(&stdout(&replay("", 1)), &["kv has changed", "--target"]);
    let fixed = stdout(&replay("--target ./kv", 0));
    assert_contains(
        &fixed,
        &["the build differs", "does not show a fix", "2 of 2"],
    );
}

fn changed_option_counts_as_another_build() {
    let results = Results::new();
    results.build_kv(&[EARLY_ACK]);
    let target = read(results.at("kv/target.toml")) + "[options.sync]\nvalues = ['off', 'on']\n";
    results.write("kv/target.toml", target);
    results.write("plan.toml", set_plan());
    results.simulated("run plan.toml --target ./kv --option sync=off", 1);
    let replay = |value: &str, code| {
        let line = format!("replay results --jobs 1 --times 1 --option sync={value}");
        stdout(&results.simulated(&line, code))
    };
    assert_contains(&replay("off", 1), &["the build is the same"]);
    assert_contains(&replay("on", 1), &["the build differs", "sync=on"]);
    replay("sometimes", 64);
}

fn confirmation_needs_enough_runs_of_the_fixed_build() {
    let results = with_lost_writes();
    let confirm = |flags: &str, code| {
        let line = format!("replay results --jobs 1 --target ./kv --confirm {flags}");
        stdout(&results.simulated(&line, code))
    };
    // Another bug neither is nor hides the one that is sought.
    results.build_kv(&[STALE_READS]);
    assert_contains(&confirm("--budget 0s", 2), &["UNDECIDED", "--budget"]);
    results.simulated("accept results --reason unfixed", 0);
    assert_contains(
        &confirm("", 0),
        &[
            "FIXED: lost write did not recur in 4 runs",
            "5 of 5",
            "remove its entry",
        ],
    );
    results.build_kv(&[STALE_READS, EARLY_ACK]);
    assert_contains(&confirm("", 1), &["NOT FIXED"]);
}

fn bisection_gets_the_exit_codes_of_git() {
    let results = with_lost_writes();
    let bisect = |flags: &str, code| {
        results.simulated(
            &format!("replay --jobs 1 --target ./kv --bisect {flags}"),
            code,
        );
    };
    results.build_kv(&[STALE_READS, EARLY_ACK]);
    bisect("results", 1);
    results.build_kv(&[]);
    bisect("results", 0);
    bisect("results --budget 0s", 125);
    fs::remove_file(results.at("kv/server")).unwrap();
    bisect("results", 125);
    bisect("absent", 192);
    bisect("results --times 3", 192);
}

fn shrink_of_episodes_shows_progress_and_leaves_a_plan() {
    let results = Results::new();
    let round = "{ steps = ['inject pause n2 for 100ms', 'let $old = $leader', \
                 'inject isolate $old', 'wait 1s', 'wait leader is not $old', 'heal all'] }";
    let plan = format!(
        "nodes = 3\nworkload = 'set'\nconcurrency = 1\nrate = 20\nreaders = 0\n\
         long_timeout_clients = 2\n[[episode]]\ntheme = 'a'\nround = [{round}]"
    );
    assert_exit(
        &results.simulate(&[&results.plan(&plan), "--defect", EARLY_ACK]),
        1,
    );
    let run = results.latest("").canonicalize().unwrap();
    let shrunk = results.at("shrinks").join(run.file_name().unwrap());
    results.simulated("shrink runs/latest --results . --budget 0s", 2);
    assert_contains(&read(shrunk.join("plan.toml")), &["inject pause n2"]);
    let (_, output) = results.rerun("shrink", &run, 0);
    assert_contains(
        &stderr(&output),
        &["repeated", "1 with the finding", "more to try, in about"],
    );
    let plan = read(shrunk.join("plan.toml"));
    assert!(
        plan.contains("inject isolate") && !plan.contains("inject pause"),
        "{plan}"
    );
}
