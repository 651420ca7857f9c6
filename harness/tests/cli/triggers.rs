//! Faults at packets, log lines and status changes, and the steps before the final reads.

use crate::crash_points::{plan, run_patched};
use crate::{Results, finding, ordeal, transcript};
use serde_json::Value;
use std::collections::BTreeSet;

tests! {
    power_loss_after_a_reply_drops_what_was_not_synced: Cluster(5),
    log_line_fires_a_fault_only_if_it_matches: Cluster(5),
    status_change_selects_the_node: Cluster(5),
    shrinking_keeps_the_trigger: Slow("takes about twenty runs"),
    damage_stays_within_its_region: Cluster(5),
    final_restart_shows_that_nothing_was_stored: Cluster(5),
    run_ends_when_its_cluster_is_dead: Cluster(5),
    schedules_chase_leaders_hold_connections_and_rotate: Cluster(5),
    scenario_repeats_steps_and_isolates_each_new_leader: Cluster(5),
    scenario_whose_trigger_never_fires_is_undecided: Cluster(5),
    damage_stays_within_the_named_files: Cluster(5),
}

/// The line of the starter's server that makes a write durable.
const FSYNC: &str = "os.fsync(file.fileno())";

/// Returns the evidence of each confirmed fault of the latest run.
fn evidence(results: &Results) -> Vec<Value> {
    let record = results.json("course.json");
    let effects = record["faults"].as_array().unwrap().iter();
    let effects = effects.map(|fault| &fault["effect"]);
    let confirmed = effects.filter(|effect| effect["status"] == "installed");
    confirmed.map(|effect| effect["detail"].clone()).collect()
}

/// Runs the plan `text` on the bundled node. The run must find no violation.
fn run_bundled(results: &Results, text: &str) -> String {
    let path = results.path().join("plan.toml");
    let settings = "workload = 'register'\nconcurrency = 5\nwarm_up = '200ms'\nseed = 1";
    std::fs::write(&path, format!("{settings}\n{text}")).unwrap();
    let output = results.run(&[path.to_str().unwrap()]);
    let printed = transcript(&output);
    assert!(matches!(output.status.code(), Some(0 | 2)), "{printed}");
    printed
}

fn power_loss_after_a_reply_drops_what_was_not_synced() {
    let results = Results::new();
    let late = "threading.Timer(0.02, os.fsync, [file.fileno()]).start()";
    let fault = plan("power-loss n1 after reply with unsynced log");
    let printed = transcript(&run_patched(&results, (FSYNC, late), &fault));
    let proof = &evidence(&results)[0];
    assert_eq!(proof["cause"]["kind"], "sent", "{printed}");
    let lost = results.json("course.json")["lost_files"].to_string();
    assert!(lost.contains("\"log\""), "{printed}");
}

fn log_line_fires_a_fault_only_if_it_matches() {
    let print = format!("{FSYNC}; print('wrote entry', len(log), flush=True)");
    for (trigger, fires) in [
        ("log wrote entry * #2", true),
        ("event wrote", true),
        ("log wrote nothing", false),
    ] {
        let results = Results::new();
        let fault = plan(&format!("kill that on {trigger}")).replace("500", "2000");
        let printed = transcript(&run_patched(&results, (FSYNC, &print), &fault));
        let causes = evidence(&results).into_iter();
        let causes = Vec::from_iter(causes.map(|proof| proof["cause"]["kind"].clone()));
        assert_eq!(causes == ["event"], fires, "{printed}");
        assert_eq!(printed.contains("did not happen"), !fires, "{printed}");
    }
}

fn status_change_selects_the_node() {
    let results = Results::new();
    let text = "nodes = 3\ntime = '4s'\nfault = [
        { id = 1, at_ms = 100, for_ms = 2500, fault = 'isolate that on role leader' },
        { id = 2, at_ms = 400, for_ms = 1500, fault = 'kill leader' },
    ]";
    let printed = run_bundled(&results, text);
    let proofs = evidence(&results);
    assert_eq!(proofs.len(), 2, "{printed}");
    assert_eq!(proofs[0]["cause"]["kind"], "event", "{printed}");
}

fn shrinking_keeps_the_trigger() {
    let results = Results::new();
    let forget = format!("{FSYNC}; file.truncate(0); print('wrote entry', flush=True)");
    let text = "time = '3s'\nfault = [
        { id = 1, at_ms = 100, for_ms = 200, fault = 'pause n1' },
        { id = 2, at_ms = 500, for_ms = 1000, fault = 'kill that on event wrote #3' },
    ]";
    let output = run_patched(&results, (FSYNC, &forget), text);
    assert_eq!(output.status.code(), Some(1), "{}", transcript(&output));
    let run = results.latest("").canonicalize().unwrap();
    let mut shrink = ordeal(&["shrink", "--yes", "--times", "1", "--results"]);
    let output = shrink.arg(results.path()).arg(&run).output().unwrap();
    assert!(output.status.success(), "{}", transcript(&output));
    let directory = results
        .path()
        .join("shrinks")
        .join(run.file_name().unwrap());
    let shrunk = std::fs::read_to_string(directory.join("plan.toml")).unwrap();
    assert!(shrunk.contains("on event wrote #3"), "{shrunk}");
    assert!(!shrunk.contains("pause n1"), "{shrunk}");
}

fn damage_stays_within_its_region() {
    let results = Results::new();
    let inspect = r#"
pad = os.path.join(data, "pad")
if not os.path.exists(pad):
    with open(pad, "wb") as new:
        new.write(b"a" * 9000)
content = open(pad, "rb").read()
print("thirds", {at // 3000 for at, byte in enumerate(content) if byte != 97}, flush=True)
is_primary ="#;
    let fault = plan("damage n1: bit-flip 20 in pad tail") + "\nunsurvivable = true";
    let printed = transcript(&run_patched(&results, ("\nis_primary =", inspect), &fault));
    let log = std::fs::read_to_string(results.latest("nodes/n1/log.txt")).expect(&printed);
    assert!(log.contains("thirds {2}"), "{log}{printed}");
}

fn final_restart_shows_that_nothing_was_stored() {
    let forget = ("if os.path.exists(path):", "if False:");
    for (restarts, durability) in [(false, "valid"), (true, "invalid")] {
        let results = Results::new();
        let text = format!("time = '1s'\nnemesis = 'none'\nfinal_restart = {restarts}");
        let printed = transcript(&run_patched(&results, forget, &text));
        assert_eq!(
            results.verdict()["durability"]["validity"],
            durability,
            "{printed}"
        );
    }
}

fn run_ends_when_its_cluster_is_dead() {
    let results = Results::new();
    let crash = format!("{FSYNC}; len(log) < 10 or os._exit(9)");
    let output = run_patched(&results, (FSYNC, &crash), "time = '1h'\nnemesis = 'none'");
    assert_eq!(output.status.code(), Some(3), "{}", transcript(&output));
    assert_eq!(results.json("course.json")["has_died_out"], true);
}

fn schedules_chase_leaders_hold_connections_and_rotate() {
    let results = Results::new();
    let text = "nodes = 3\ntime = '8s'\nrotate_leaders = true\nawait_recovery = true\nfault = [
        { id = 1, at_ms = 100, for_ms = 1500, fault = 'chase 3: delay 5ms' },
        { id = 2, at_ms = 1700, for_ms = 500, fault = 'hold leader' },
        { id = 3, at_ms = 2300, for_ms = 800, fault = 'isolate ahead after reply' },
    ]";
    let printed = run_bundled(&results, text);
    let kinds = Vec::from_iter(evidence(&results).into_iter().map(|it| it["kind"].clone()));
    assert_eq!(kinds, ["cut", "held", "aimed"], "{printed}");
    let lines = results.json_lines("faults.jsonl").into_iter();
    let rounds = lines.filter(|line| line["fault"] == 1 && line["what"] == "injecting");
    assert_eq!(rounds.count(), 3, "{printed}");
    let verdict = results.verdict();
    let leaders = finding(&verdict, "closing")["details"]["leaders"].as_array();
    assert!(leaders.unwrap().len() > 1, "{printed}");
}

fn scenario_repeats_steps_and_isolates_each_new_leader() {
    let results = Results::new();
    let text = "nodes = 3\n[scenario]\nname = 'x'\nsummary = 'y'\n[[scenario.step]]\nrepeat = 2
        steps = [
            { let = 'old', is = '$leader' },
            { inject = 'isolate that on new-leader', as = 'cut' },
            { inject = 'pause $old' },
            { wait = 'leader is not $old' },
            { wait = '300ms' },
            { heal = 'cut' },
            { heal = 'all' },
            { wait = 'ok 10' },
        ]";
    let printed = run_bundled(&results, text);
    let mut proofs = evidence(&results);
    proofs.retain(|proof| proof["cause"]["kind"] == "event");
    assert_eq!(proofs.len(), 2, "{printed}");
}

fn scenario_whose_trigger_never_fires_is_undecided() {
    let results = Results::new();
    let text = "nodes = 1\n[scenario]\nname = 'x'\nsummary = 'y'\nstep = [
        { inject = 'kill n1', for = '10ms' },
        { inject = 'kill that on log no such line' },
        { wait = 'ok 30' },
    ]";
    run_bundled(&results, text);
    assert_eq!(
        finding(&results.verdict(), "triggers")["validity"],
        "unknown"
    );
}

fn damage_stays_within_the_named_files() {
    let results = Results::new();
    let fault = "damage n2: bit-flip 8 in wal/* head";
    let printed = run_bundled(&results, &format!("nodes = 3\n{}", plan(fault)));
    let proof = &evidence(&results)[0];
    let files = proof["effect"]["nodes"][0]["damaged"]["files"]
        .as_array()
        .unwrap();
    let directories = files
        .iter()
        .map(|file| file.as_str().unwrap().split('/').next());
    assert_eq!(
        BTreeSet::from_iter(directories),
        [Some("wal")].into(),
        "{printed}"
    );
}
