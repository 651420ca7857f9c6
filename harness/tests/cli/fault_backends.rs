//! Tests runs on each network backend, and runs whose backends are unavailable or fail.

use crate::disk_space::{KEEP_DATA, assert_data_is_sparse_and_readable};
use crate::evidence::assert_reproducible;
use crate::leaks::Machine;
use crate::script::{DEADLINE, LIGHT, assert_contains, assert_exit, assert_valid, script, timed};
use crate::simulation::{Behavior, simulated};
use crate::{Finish, Results, finding, prerequisite, stderr, stdout, transcript, unshared, words};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Output, Stdio};

tests! {
    iptables_partitions_and_drops_packets_for_a_theme: Cluster(8),
    partition_that_iptables_cannot_heal_leaks_nothing: Cluster(7),
    switch_faults_are_confirmed_and_leave_all_evidence: Cluster(12),
    plan_needing_an_unavailable_backend_is_rejected,
    mixed_nemesis_excludes_unavailable_classes: Slow("a whole default run"),
    failed_injection_is_indeterminate,
    failed_heal_makes_recovery_unknown,
    same_seed_generates_the_same_plan,
    concurrent_runs_do_not_interfere: Cluster(4),
    long_partition_raises_the_tcp_backoff_bound: Cluster(1),
}

/// Ignores the test if its plan was rejected because the backend `network` is unavailable.
fn require_backend(network: &str, output: &Output) {
    if output.status.code() == Some(64) && stderr(output).contains(network) {
        prerequisite::missing(network, &stderr(output));
    }
}

/// Returns the settings of a small cluster on the backend `network`.
fn settings(network: &str) -> String {
    format!("{LIGHT}\nnodes = 3\nworkload = 'set'\nnetwork = '{network}'")
}

/// Runs the plan `text` with `flags`. It must use `network`, pass `check`, and confirm faults with
/// the `kinds` of proof.
fn run_on(
    network: &str,
    text: &str,
    flags: &[&str],
    check: &str,
    kinds: &str,
) -> (Results, Output) {
    let (results, before) = (Results::new(), Machine::snapshot());
    let output = results.command(&[&results.plan(text)]).args(flags).finish();
    require_backend(network, &output);
    results.assert_passed(&output, check);
    let used = format!("network_used = \"{network}");
    assert_contains(&results.read("plan.toml"), &[&used]);
    before.assert_clean(results.path(), &BTreeSet::new(), DEADLINE);
    let proofs = results.proofs().into_iter().map(|it| it["kind"].clone());
    assert_eq!(Vec::from_iter(proofs), words(kinds));
    (results, output)
}

/// A theme that prefers a trigger, which only the switch has.
const CUT: &str = "nemesis = 'cut'\n[[theme]]\nname = 'cut'\nsummary = 'a test'\nrounds = 1
    steps = [
        'let $old = $leader',
        { first = ['inject isolate $old after reply', 'inject isolate $old'] },
        'wait leader is not $old', 'heal all', 'wait serves $all',
        'inject packets $old: loss 100%', 'wait ok 10', 'heal all', 'wait serves $all',
    ]";

fn iptables_partitions_and_drops_packets_for_a_theme() {
    let place = Results::new();
    let plan = place.plan(&format!("{}\n{CUT}", settings("iptables")));
    let plan = stdout(&place.run(&[&plan, "--dry-run"]));
    // A named theme is repeated, and one episode is enough.
    let first = Vec::from_iter(plan.split("[[episode]]").take(2)).join("[[episode]]");
    run_on("iptables", &first, &[], "episodes", "cut shaped");
}

/// A wrapper of `iptables-restore` that fails once a fault of the run is confirmed.
const FAILING_RESTORE: &str = r#"#!/bin/sh
! grep -qs '"installed"' RESULTS/runs/latest/faults.jsonl || exit 1
exec PROGRAM "$@"
"#;

fn partition_that_iptables_cannot_heal_leaks_nothing() {
    let program = prerequisite::program("iptables-restore");
    let (results, before) = (Results::new(), Machine::snapshot());
    let directory = results.path().to_str().unwrap();
    let text = FAILING_RESTORE.replace("RESULTS", directory);
    let text = text.replace("PROGRAM", program.to_str().unwrap());
    results.program("iptables-restore", &text);
    let settings = "nodes = 3\nworkload = 'set'\nrate = 60\nconcurrency = 3\nnetwork = 'iptables'\n\
                    warm_up = '0s'\nrecovery_bound = '2s'";
    let steps = "let = 'old', is = '$leader'\ninject = 'isolate $old'\n\
                 wait = 'leader is not $old'\nwait = 'ok 20'";
    let mut run = results.command(&[&results.plan(&script(settings, steps))]);
    let output = run
        .env("PATH", format!("{directory}:{}", prerequisite::path()))
        .finish();
    require_backend("iptables", &output);
    let (verdict, printed) = (results.verdict(), transcript(&output));
    assert_exit(&output, 2);
    let anomaly = &finding(&verdict, "faults")["anomalies"][0];
    assert_eq!(anomaly["kind"], "fault_not_healed", "{printed}");
    before.assert_clean(results.path(), &BTreeSet::new(), DEADLINE);
}

fn switch_faults_are_confirmed_and_leave_all_evidence() {
    let steps = "
        wait = 'ok 5'
        let = 'old', is = '$leader'
        inject = 'isolate $old'
        wait = 'leader is not $old'
        heal = 'all'
        wait = 'serves $all'
        inject = 'packets $old: loss 100%'
        wait = 'ok 10'
        heal = 'all'
        wait = 'serves $all'
        inject = 'hold leader', for = '500ms'
        wait = '500ms'
        heal = 'all'
        wait = 'serves $all'
        inject = 'isolate ahead after reply'
        wait = 'ok 10'
        heal = 'all'
        wait = 'serves $all'
        inject = 'kill $follower'
        wait = 'ok 60'
        heal = 'all'
        wait = 'converged'";
    let plan = script(&settings("switch"), steps);
    let kinds = "cut shaped held aimed killed";
    let (results, output) = run_on("switch", &plan, &KEEP_DATA, "scenario", kinds);
    assert_data_is_sparse_and_readable(&results);
    assert_reproducible(&results, &output);
}

/// A script that replaces `/dev` with one that has neither `fuse` nor `net/tun`.
const WITHOUT_DEVICES: &str = "
    mount --make-rprivate / && mount -t tmpfs -o mode=0755 none \"$EMPTY\" &&
    cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom \"$EMPTY\" &&
    mount --move \"$EMPTY\" /dev";

fn without_devices(results: &Results, flags: &[&str]) -> Output {
    let (empty, mut command) = (Results::new(), unshared("--mount", WITHOUT_DEVICES));
    command.args(["run", "--results"]).arg(results.path());
    command.args(flags).env("EMPTY", empty.path()).finish()
}

fn plan_needing_an_unavailable_backend_is_rejected() {
    prerequisite::namespaces();
    prerequisite::root();
    let results = Results::new();
    for (flags, class) in [
        (&["--nemesis", "power-loss"][..], "power-loss"),
        (&["--nemesis", "wipe"], "damage"),
        (&["--nemesis", "mixed", "--disk", "fuse"], "power-loss"),
    ] {
        let output = without_devices(&results, flags);
        assert_exit(&output, 64);
        assert_contains(&transcript(&output), &[class, "/dev/fuse"]);
        results.assert_no_run();
    }
}

fn mixed_nemesis_excludes_unavailable_classes() {
    prerequisite::root();
    let results = Results::new();
    let output = without_devices(&results, &["--seed", "1"]);
    assert_exit(&output, 0);
    assert_contains(&stderr(&output), &["power-loss"]);
    let plan = results.read("plan.toml");
    assert!(plan.contains("[left_out]\npower-loss = "), "{plan}");
    assert!(!plan.contains("inject power-loss"), "{plan}");
    assert!(plan.contains("disk_used = \"seccomp: "), "{plan}");
}

const SEVEN_SECONDS: &str = "nodes = 3\ntime = '7s'\nrate = 40\n";

fn failed_injection_is_indeterminate() {
    let faults = [(500, 1000, "kill n3"), (3500, 1500, "isolate n2")];
    let behavior = Behavior {
        cannot_cut: true,
        ..Behavior::default()
    };
    let (results, output) = simulated(behavior, &timed(SEVEN_SECONDS, &faults), 2);
    let (verdict, printed) = (results.verdict(), transcript(&output));
    assert_valid(&verdict, &["consistency", "durability", "progress"]);
    results.assert_validity("coverage", "invalid");
    let faults = finding(&verdict, "faults");
    assert_eq!(faults["details"]["missing"], json!(["partition"]));
    assert_eq!(faults["anomalies"][0]["kind"], "fault_indeterminate");
    assert_eq!(faults["anomalies"][0]["faults"], json!([2]));
    assert!(stdout(&output).contains("isolate n2"), "{printed}");
    let events = results.read("faults.jsonl");
    assert_contains(&events, &["\"what\":\"indeterminate\""]);
}

fn failed_heal_makes_recovery_unknown() {
    let settings = format!("{SEVEN_SECONDS}recovery_bound = '2s'");
    let faults = [(500, 2000, "isolate n2"), (3500, 1000, "kill n2")];
    let behavior = Behavior {
        cannot_heal: true,
        ..Behavior::default()
    };
    let (results, output) = simulated(behavior, &timed(&settings, &faults), 2);
    let (verdict, printed) = (results.verdict(), transcript(&output));
    // The other two nodes stayed available and served the final reads.
    assert_valid(&verdict, &["consistency", "durability"]);
    assert_eq!(verdict["progress"]["validity"], "unknown", "{printed}");
    assert_eq!(verdict["coverage"]["validity"], "invalid", "{printed}");
    for check in ["recovery", "faults", "final_reads"] {
        let unhealed = &finding(&verdict, check)["details"]["unhealed"];
        let faults = json!([{ "id": 1, "fault": "isolate n2" }]);
        assert_eq!(unhealed["faults"], faults, "{check}: {printed}");
        assert_eq!(unhealed["active"]["partitions"], 1, "{check}: {printed}");
    }
    let faults = finding(&verdict, "faults");
    assert_eq!(faults["anomalies"][0]["kind"], "fault_not_healed");
    let summary = faults["summary"].as_str().unwrap();
    let page = results.read("report.html");
    assert!(page.contains(summary), "{page}");
    // The heal is attempted twice: on schedule, and again at the end of the main phase.
    let events = results.json_lines("faults.jsonl");
    let is_failed_heal = |event: &&Value| event["fault"] == 1 && event["what"] == "indeterminate";
    let failed_heals = events.iter().filter(is_failed_heal).count();
    assert_eq!(failed_heals, 2, "{events:#?}");
    let history = results.read("history.jsonl");
    assert!(!history.contains("\"phase\":\"recovery\""));
}

fn same_seed_generates_the_same_plan() {
    let plan = |nemesis: &str, seed: &str| {
        let results = Results::new();
        let flags = ["--dry-run", "--nemesis", nemesis, "--seed", seed];
        let output = results.run(&flags);
        assert_exit(&output, 0);
        // A nemesis that chooses among fault classes comes with a note.
        let is_combined = ["mixed", "swarm", "flip-flop"].contains(&nemesis);
        assert_eq!(stderr(&output).contains(nemesis), is_combined, "{nemesis}");
        output.stdout
    };
    for nemesis in words("mixed swarm flip-flop packet damage membership") {
        let first = plan(nemesis, "42");
        assert_eq!(first, plan(nemesis, "42"), "{nemesis}");
        assert_ne!(first, plan(nemesis, "43"), "{nemesis}");
        let text = String::from_utf8(first).unwrap();
        assert_eq!(text.contains("[[fault]]"), nemesis != "mixed", "{text}");
        assert_eq!(text.contains("[[episode]]"), nemesis == "mixed", "{text}");
    }
}

/// Each run's startup probes and resources must be private to it.
fn concurrent_runs_do_not_interfere() {
    prerequisite::fuse();
    let mut faults = vec!["memory n1: 0mb", "power-loss n1"];
    faults.extend(cfg!(target_arch = "x86_64").then_some("clock n1: +5s"));
    let start = |fault: &&str| {
        let results = Results::new();
        let steps = format!("inject = '{fault}'\nheal = 'all'\nwait = 'ok 30'");
        let settings = format!("{LIGHT}\nnodes = 1\nworkload = 'register'");
        let mut run = results.command(&[&results.plan(&script(&settings, &steps))]);
        let run = run.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        (results, run.unwrap())
    };
    for (fault, (results, run)) in faults.iter().zip(Vec::from_iter(faults.iter().map(start))) {
        let output = run.wait_with_output().unwrap();
        // Whether a node reaches a memory limit depends on how far it gets in the time.
        if fault.starts_with("memory") {
            results.assert_no_violation(&output);
        } else {
            results.assert_survived(&output);
        }
    }
}

/// With a retransmission every second, TCP drops a connection after 254 s.
fn long_partition_raises_the_tcp_backoff_bound() {
    let setting = "/proc/sys/net/ipv4/tcp_rto_max_ms";
    if !Path::new(setting).exists() {
        prerequisite::missing("linux-6.15", "this kernel cannot bound TCP's backoff");
    }
    let results = Results::new();
    let script = format!("#!/bin/sh\necho \"waits $(cat {setting}) ms\"\n");
    let node = results.program("node", &script);
    for (for_ms, waits) in [(200_000, "waits 1000 ms"), (600_000, "waits 3000 ms")] {
        let faults = [(1000, for_ms, "isolate n2")];
        let plan = results.plan(&timed("nodes = 3\ntime = '11m'", &faults));
        let output = results.run(&[&plan, "--node-binary", &node]);
        assert_contains(&stderr(&output), &[waits]);
    }
}
