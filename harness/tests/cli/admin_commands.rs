//! Tests admin commands against the bundled node. The test verifies their effects independently of
//! the harness, in the nodes' own logs.

use crate::script::{LIGHT, assert_contains, assert_error, assert_exit, script};
use crate::{Array, Results, copy_files, edit, prerequisite, stdout};
use serde_json::Value;
use std::process::Output;

tests! {
    admin_commands_take_effect_on_the_nodes: Cluster(10),
    member_that_left_without_being_removed_is_restarted: Cluster(7) => assert_restarted(0),
    member_that_leaves_during_the_recovery_is_restarted: Cluster(14) => assert_restarted(10),
    member_that_left_with_an_error_is_restarted: Cluster(7),
    exit_of_a_restarted_member_is_a_crash: Cluster(7),
    removed_members_return_without_their_data: Cluster(7),
    panic_of_a_leaving_member_is_a_crash: Cluster(7),
    panic_of_a_joining_member_is_a_crash: Cluster(7),
    protocol_1_client_with_admin_commands_gets_a_protocol_error: Cluster(5),
    protocol_1_client_changes_members: Cluster(5),
}

const STEPS: &str = "
    wait = 'ok 30'
    admin = 'transfer $follower'
    admin = 'grow n4'
    heal = 'all'
    admin = 'shrink n2'
    heal = 'all'
    admin = 'replace n3 -> n4'
    heal = 'all'
    wait = 'caught-up $all'
    admin = 'snapshot n1'
    wait = 'ok 3'
    wait = 'caught-up $all'
    admin = 'compact all'
    heal = 'all'
    let = 'old', is = '$leader'
    inject = 'shrink n2 n3: isolated'
    wait = 'leader is not $old'
    heal = 'all'
    wait = 'serves $all'";

fn admin_commands_take_effect_on_the_nodes() {
    let results = Results::new();
    let settings = format!("{LIGHT}\nnodes = 3\nworkload = 'register'");
    results.assert_survived(&results.run(&[&results.plan(&script(&settings, STEPS))]));
    let log = |id| results.read(&format!("nodes/n{id}/log.txt"));
    let logs = [1, 2, 3].map(log);
    assert_membership_changes(&logs[0]);
    assert_leadership_transfer(&logs);
    assert_log_compaction(&logs, &results.proofs());
    assert_uncommitted_change_is_discarded(&logs);
}

/// Returns the word that follows each occurrence of `text` in `log`.
fn words_after<'a>(log: &'a str, text: &str) -> Vec<&'a str> {
    let rests = log.split(text).skip(1);
    let words = rests.filter_map(|rest| rest.split_whitespace().next());
    words.map(|word| word.trim_end_matches(',')).collect()
}

/// Returns the configurations of a node, such as `1,2,3`, `1,2,3~4` with a learner, or `1,3/1,2,3`
/// during a change.
fn configurations(log: &str) -> Vec<&str> {
    words_after(log, "switched to configuration ")
}

fn around_last_snapshot(log: &str) -> (&str, &str) {
    log.rsplit_once("took a snapshot").expect(log)
}

/// Asserts the sequence of voters that n1, which is always a member, saw before its last snapshot.
fn assert_membership_changes(log: &str) {
    let mut seen = configurations(around_last_snapshot(log).0);
    seen.retain(|voters| !voters.contains(['/', '~']));
    seen.dedup();
    assert_eq!(seen.first(), Some(&"1,2,3,4"), "{log}");
    // If the learner lags, a replacement and its healing promote it before they remove the other.
    seen.retain(|voters| *voters != "1,2,3,4");
    assert_eq!(seen, ["1,2,3", "1,3", "1,2,3", "1,2,4", "1,2,3"], "{log}");
}

/// Asserts that the recipient of a transfer became the leader in a later term.
fn assert_leadership_transfer(logs: &[String; 3]) {
    let terms = |log: &str, text: &str| {
        let terms = words_after(log, text).into_iter();
        Vec::from_iter(terms.map(|term| term.parse::<u64>().unwrap()))
    };
    let has_succeeded = |(id, log): (u16, &String)| {
        let offers = terms(
            &logs.concat(),
            &format!("transferring leadership to n{id} in term "),
        );
        let led = terms(log, "became leader in term ");
        offers
            .iter()
            .any(|offer| led.iter().any(|term| term > offer))
    };
    assert!((1..).zip(logs).any(has_succeeded), "{logs:#?}");
}

/// Asserts that n1 took a snapshot while keeping its log, and that all nodes then compacted their
/// logs.
fn assert_log_compaction(logs: &[String; 3], proofs: &[Value]) {
    let [snapshot, compaction] = [4, 5].map(|index| proofs[index]["nodes"].items());
    let assert_taken = |log: &str, extent: &Value| {
        let line = format!("took a snapshot at {}@", extent["snapshot"][1]);
        assert!(log.contains(&line), "{extent}\n{log}");
    };
    assert_taken(&logs[0], &snapshot[0]);
    assert_eq!(snapshot[0]["first"][1], 1, "{snapshot:?}");
    assert!(compaction.len() >= logs.len(), "{compaction:?}");
    for (log, extent) in logs.iter().zip(compaction) {
        assert_taken(log, extent);
        assert_eq!(
            extent["first"][1],
            extent["snapshot"][1].as_u64().unwrap() + 1
        );
    }
}

/// Asserts that the isolated leader appended a configuration that it could not commit, and
/// discarded it after the partition healed.
fn assert_uncommitted_change_is_discarded(logs: &[String; 3]) {
    let ends = logs.each_ref().map(|log| around_last_snapshot(log).1);
    let has_changed = |log: &&str| configurations(log).iter().any(|it| *it != "1,2,3");
    let changed = Vec::from_iter(ends.into_iter().filter(has_changed));
    let [leader] = changed[..] else {
        panic!("only the leader may know the change: {ends:#?}");
    };
    assert_eq!(configurations(leader).last(), Some(&"1,2,3"), "{leader}");
    assert!(leader.contains("stepped down in term"), "{leader}");
}

/// Asserts that a member keeps its data if it exits `seconds` after a removal that never commits.
fn assert_restarted(seconds: u32) {
    prerequisite::python();
    let results = Results::new();
    let target = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/leaving");
    let fault = "{ id = 1, at_ms = 500, for_ms = 1000, fault = 'propose n1: remove n3' }";
    let plan = results.plan(&format!(
        "{LIGHT}\nnodes = 3\ntime = '3s'\nfault = [{fault}]"
    ));
    let delay = format!("--option=exit_delay={seconds}");
    // The run is undecided, because its only fault is never confirmed.
    assert_exit(&results.run(&[&plan, "--target", target, &delay]), 2);
    results.assert_validity("progress", "valid");
    let log = results.read("nodes/n3/log.txt");
    assert_eq!(words_after(&log, "has_data="), ["False", "True"], "{log}");
}

fn removed_members_return_without_their_data() {
    prerequisite::python();
    let results = Results::new();
    let target = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/leaving");
    // The pause delays the first command of the heal.
    let steps = "['inject shrink n2 n3 as out', 'await out', 'inject pause n1', 'wait 2s', \
                 'heal all', 'wait ok 5']";
    let episode = format!("[[episode]]\ntheme = 'shrink'\nround = [{{ steps = {steps} }}]");
    let plan = results.plan(&format!("{LIGHT}\nnodes = 3\n{episode}"));

    let output = results.run(&[&plan, "--target", target, "--option=removals=committed"]);

    assert_exit(&output, 0);
    for node in ["n2", "n3"] {
        let log = results.read(&format!("nodes/{node}/log.txt"));
        assert_eq!(words_after(&log, "has_data="), ["False", "False"], "{log}");
    }
}

/// Runs `fault` on a copy of `tests/leaving` with `changes`.
fn run_on_changed_target(fault: &str, changes: &[(&str, &str)]) -> (Results, Output) {
    hold_on_changed_target(fault, 1, changes)
}

/// Like [`run_on_changed_target`], with a fault that lasts for these `seconds`.
fn hold_on_changed_target(
    fault: &str,
    seconds: u64,
    changes: &[(&str, &str)],
) -> (Results, Output) {
    prerequisite::python();
    let results = Results::new();
    let target = results.at("target");
    copy_files("tests/leaving", &target);
    for (old, new) in changes {
        edit(&target.join("target.toml"), old, new);
    }

    let (for_ms, time) = (1000 * seconds, seconds + 2);
    let fault = format!("{{ id = 1, at_ms = 500, for_ms = {for_ms}, fault = '{fault}' }}");
    let plan = results.plan(&format!(
        "{LIGHT}\nnodes = 3\ntime = '{time}s'\nfault = [{fault}]"
    ));
    let output = results.run(&[&plan, "--target", target.to_str().unwrap()]);
    (results, output)
}

fn member_that_left_with_an_error_is_restarted() {
    let fails_afterward = r#"command = ["sh", "-c", '"$@"; exit 1', "sh", "#;
    let changes = [("command = [", fails_afterward)];
    // After the heal, only the exit code 0 is excused, so even a slow node must exit before it.
    let (results, output) = hold_on_changed_target("propose n1: remove n3", 8, &changes);

    // The run is undecided, because its only fault is never confirmed.
    assert_exit(&output, 2);
    results.assert_validity("progress", "valid");
    let log = results.read("nodes/n3/log.txt");
    assert_eq!(words_after(&log, "has_data="), ["False", "True"], "{log}");
}

fn exit_of_a_restarted_member_is_a_crash() {
    // Only the first process is asked to leave. Each later one exits with 0 for no reason.
    let quits_if_restarted = r#"command = ["sh", "-c", 'test -e "$3/marker" || exec "$@"', "sh", "#;
    let changes = [("command = [", quits_if_restarted)];
    let (results, output) = run_on_changed_target("propose n1: remove n3", &changes);

    assert_exit(&output, 3);
    let finding = &results.verdict()["findings"][0];
    assert_eq!(finding["kind"], "crash", "{finding}");
    assert_contains(&stdout(&output), &["n3 exited unexpectedly"]);
}

/// Runs `fault` on a copy of `tests/leaving` with `changes`, and asserts that `node` has crashed.
fn assert_panics(fault: &str, changes: &[(&str, &str)], node: &str) {
    let (results, output) = run_on_changed_target(fault, changes);

    assert_exit(&output, 3);
    let finding = &results.verdict()["findings"][0];
    assert_eq!(finding["kind"], "crash", "{finding}");
    let crash = format!("{node} exited unexpectedly");
    assert_contains(&stdout(&output), &[&crash, "panic: unknown member"]);
}

/// The start of a command that runs the server, and panics when that has left.
const PANICS_AFTERWARD: &str =
    r#"command = ["sh", "-c", '"$@"; echo panic: unknown member; exit 2', "sh", "#;

fn panic_of_a_leaving_member_is_a_crash() {
    let changes = [("command = [", PANICS_AFTERWARD)];
    assert_panics("propose n1: remove n3", &changes, "n3");
}

fn panic_of_a_joining_member_is_a_crash() {
    let panics = r#"join = ["sh", "-c", "echo panic: unknown member; exit 2", "#;
    let changes = [("join = [", panics), ("add_member = \"client\"", "")];
    assert_panics("grow n4", &changes, "n4");
}

fn protocol_1_client_with_admin_commands_gets_a_protocol_error() {
    prerequisite::python();
    let results = Results::new();
    let target = results.at("target");
    copy_files("tests/leaving", &target);

    // The file then has only the old key names, but `[admin]` still selects protocol 2.
    for (new, old) in [
        ("protocol = 2", ""),
        ("reports_leader", "tells_leader"),
        ("unsupported", "without"),
        ("status_interval = \"100ms\"", "times.start = \"2s\""),
    ] {
        edit(&target.join("target.toml"), new, old);
    }
    edit(&target.join("client.py"), "\"status\"", "\"look\"");

    let output = results.run(&["--nodes=3", "--target", target.to_str().unwrap()]);

    assert_error(&output, 70, &["client protocol 2", "`client.protocol = 1`"]);
}

fn protocol_1_client_changes_members() {
    prerequisite::python();
    let results = Results::new();
    let target = results.at("target");
    copy_files("tests/leaving", &target);
    edit(&target.join("target.toml"), "protocol = 2", "protocol = 1");
    for file in ["client.py", "server.py"] {
        edit(&target.join(file), "\"status\"", "\"look\"");
    }

    let steps = "['inject shrink n3 as out', 'await out', 'heal all', 'wait ok 5']";
    let episode = format!("[[episode]]\ntheme = 'shrink'\nround = [{{ steps = {steps} }}]");
    let plan = results.plan(&format!("{LIGHT}\nnodes = 3\n{episode}"));
    let target = target.to_str().unwrap();
    let output = results.run(&[&plan, "--target", target, "--option=removals=committed"]);

    assert_exit(&output, 0);
    let log = results.read("nodes/n3/log.txt");
    assert_eq!(words_after(&log, "has_data="), ["False", "False"], "{log}");
}
