//! Tests runs whose fault backends are unavailable, or fail during the run.

use crate::leaks::{Identity, Machine, processes_of};
use crate::{Results, finding, prerequisite, stderr, stdout, transcript};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

tests! {
    plan_needing_an_unavailable_backend_is_rejected,
    mixed_nemesis_excludes_unavailable_classes: Slow("takes 15 s"),
    failed_injection_is_indeterminate: Cluster(5),
    failed_heal_makes_recovery_unknown: Cluster(5),
    same_seed_generates_the_same_plan,
    same_seed_injects_the_same_schedule: Slow("takes 20 s"),
    concurrent_runs_do_not_interfere: Cluster(5),
    long_partition_raises_the_tcp_backoff_bound: Cluster(5),
}

/// A script that runs its arguments with a `/dev` that has neither `fuse` nor `net/tun`.
const WITHOUT_DEVICES: &str = "
    mount --make-rprivate / && mount -t tmpfs -o mode=0755 none \"$1\" &&
    cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom \"$1\" &&
    mount --move \"$1\" /dev && shift && exec \"$@\"";

fn without_devices(results: &Results, flags: &[&str]) -> Output {
    let empty = TempDir::with_prefix("ordeal-dev-").unwrap();
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", WITHOUT_DEVICES, "sh"]);
    command.arg(empty.path()).arg(env!("CARGO_BIN_EXE_ordeal"));
    command.args(["run", "--results"]).arg(results.path());
    command.args(flags).env("NO_COLOR", "1").output().unwrap()
}

fn plan_needing_an_unavailable_backend_is_rejected() {
    prerequisite::root();
    let results = Results::new();
    for (flags, class) in [
        (&["--nemesis", "power-loss"][..], "power-loss"),
        (&["--nemesis", "wipe"], "damage"),
        (&["--nemesis", "mixed", "--disk", "fuse"], "power-loss"),
    ] {
        let output = without_devices(&results, flags);
        let printed = transcript(&output);
        assert_eq!(output.status.code(), Some(64), "{printed}");
        assert!(printed.contains(class), "{printed}");
        assert!(printed.contains("/dev/fuse"), "{printed}");
        assert!(
            !results.path().join("runs").exists(),
            "no run must be started"
        );
    }
}

fn mixed_nemesis_excludes_unavailable_classes() {
    prerequisite::root();
    let results = Results::new();
    let output = without_devices(&results, &["--time", "12s", "--seed", "3"]);
    let printed = transcript(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    assert!(stderr(&output).contains("power-loss"), "{printed}");
    let plan = fs::read_to_string(results.latest("plan.toml")).unwrap();
    assert!(plan.contains("[left_out]\npower-loss = "), "{plan}");
    assert!(!plan.contains("\"power-loss"), "{plan}");
    assert!(plan.contains("disk_used = \"seccomp: "), "{plan}");
}

/// Returns a directory of links to the installed `iptables` and `tc` programs. Deleting it makes
/// them fail for a run that found them there.
fn tools() -> TempDir {
    let directory = TempDir::with_prefix("ordeal-tools-").unwrap();
    for name in ["iptables-restore", "iptables-save", "tc"] {
        let paths = ["/usr/local/sbin", "/usr/sbin", "/sbin", "/usr/bin"].map(Path::new);
        let mut found = paths.iter().map(|path| path.join(name));
        if let Some(program) = found.find(|path| path.is_file()) {
            symlink(program, directory.path().join(name)).unwrap();
        }
    }
    directory
}

/// Returns the current contents of `faults.jsonl`.
fn events(results: &Results) -> String {
    fs::read_to_string(results.latest("faults.jsonl")).unwrap_or_default()
}

/// Runs `faults` with the iptables backend, and removes its programs once `marker` appears in
/// `faults.jsonl`. Returns the output and the run's processes at that time, or `None` if iptables
/// is unavailable.
fn losing_iptables_at(
    results: &Results,
    faults: &str,
    marker: &str,
) -> (Output, BTreeSet<Identity>) {
    let tools = tools();
    let plan: PathBuf = results.path().join("plan.toml");
    let head = "seed = 1\nnodes = 3\ntime = \"7s\"\nnetwork = \"iptables\"\n";
    fs::write(&plan, format!("{head}{faults}")).unwrap();
    let path = format!(
        "{}:{}",
        tools.path().display(),
        std::env::var("PATH").unwrap()
    );
    let mut command = results.command(&[plan.to_str().unwrap()]);
    command.env("PATH", path);
    let run = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut run = run.spawn().unwrap();
    let started = Instant::now();
    while !events(results).contains(marker) {
        assert!(started.elapsed() < Duration::from_secs(60), "no {marker}");
        if run.try_wait().unwrap().is_some() {
            let output = run.wait_with_output().unwrap();
            let printed = transcript(&output);
            // A plan that needs an unavailable backend is rejected, and the error names the
            // backend.
            assert!(
                output.status.code() == Some(64) && printed.contains("iptables"),
                "{printed}"
            );
            prerequisite::missing("iptables", printed.trim());
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    tools.close().unwrap();
    let processes = processes_of(results.path());
    (run.wait_with_output().unwrap(), processes)
}

fn failed_injection_is_indeterminate() {
    let results = Results::new();
    let faults = "
        [[fault]]\nid = 1\nat_ms = 500\nfor_ms = 1000\nfault = \"kill n3\"
        [[fault]]\nid = 2\nat_ms = 3500\nfor_ms = 1500\nfault = \"isolate n2\"";
    let (output, _) = losing_iptables_at(&results, faults, "\"installed\"");
    let printed = transcript(&output);
    assert_eq!(output.status.code(), Some(2), "{printed}");
    let verdict = results.verdict();
    for axis in ["consistency", "durability", "progress"] {
        assert_eq!(verdict[axis]["validity"], "valid", "{printed}");
    }
    let coverage = &verdict["coverage"];
    assert_eq!(coverage["validity"], "invalid", "{printed}");
    let faults = finding(&verdict, "faults");
    assert_eq!(
        faults["details"]["missing"],
        json!(["partition"]),
        "{printed}"
    );
    assert_eq!(faults["anomalies"][0]["kind"], "fault_indeterminate");
    assert_eq!(faults["anomalies"][0]["faults"], json!([2]));
    assert!(stdout(&output).contains("isolate n2"), "{printed}");
    assert!(events(&results).contains("\"what\":\"indeterminate\""));
}

fn failed_heal_makes_recovery_unknown() {
    let results = Results::new();
    let faults = "
        recovery_bound = \"2s\"
        [[fault]]\nid = 1\nat_ms = 500\nfor_ms = 2000\nfault = \"isolate n2\"
        [[fault]]\nid = 2\nat_ms = 3500\nfor_ms = 1000\nfault = \"kill n2\"";
    let before = Machine::snapshot();
    let (output, processes) = losing_iptables_at(&results, faults, "\"installed\"");
    let printed = transcript(&output);
    assert_eq!(output.status.code(), Some(2), "{printed}");
    let verdict = results.verdict();
    // The other two nodes stayed available and served the final reads.
    for axis in ["consistency", "durability"] {
        assert_eq!(verdict[axis]["validity"], "valid", "{printed}");
    }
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
    let page = fs::read_to_string(results.latest("report.html")).unwrap();
    assert!(page.contains(summary), "{page}");
    // The heal is attempted twice: on schedule, and again at the end of the main phase.
    let events = results.json_lines("faults.jsonl");
    let is_failed_heal = |event: &&Value| event["fault"] == 1 && event["what"] == "indeterminate";
    assert_eq!(
        events.iter().filter(is_failed_heal).count(),
        2,
        "{events:#?}"
    );
    let history = fs::read_to_string(results.latest("history.jsonl")).unwrap();
    assert!(
        !history.contains("\"phase\":\"recovery\""),
        "recovery must not be probed"
    );
    before.assert_clean(results.path(), &processes, Duration::from_secs(1));
}

fn same_seed_generates_the_same_plan() {
    let plan = |nemesis: &str, seed: &str| {
        let results = Results::new();
        let flags = ["--dry-run", "--nemesis", nemesis, "--seed", seed];
        let output = results.run(&flags);
        assert_eq!(output.status.code(), Some(0), "{}", transcript(&output));
        // A nemesis that chooses among fault classes comes with a note.
        let is_combined = ["mixed", "swarm", "flip-flop"].contains(&nemesis);
        assert_eq!(stderr(&output).contains(nemesis), is_combined, "{nemesis}");
        output.stdout
    };
    for nemesis in [
        "mixed",
        "swarm",
        "flip-flop",
        "packet",
        "damage",
        "membership",
    ] {
        let first = plan(nemesis, "42");
        assert_eq!(first, plan(nemesis, "42"), "{nemesis}");
        assert_ne!(first, plan(nemesis, "43"), "{nemesis}");
        let text = String::from_utf8(first).unwrap();
        assert!(
            text.contains("[[fault]]"),
            "the plan has no schedule: {text}"
        );
    }
}

fn same_seed_injects_the_same_schedule() {
    let stored = || {
        let results = Results::new();
        let output = results.run(&["--nodes", "3", "--time", "6s", "--seed", "11"]);
        assert!(output.status.code() < Some(3), "{}", transcript(&output));
        let plan = fs::read(results.latest("plan.toml")).unwrap();
        let mut started: Vec<String> = events(&results)
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap())
            .filter(|event| event["what"] == "injecting")
            .map(|event| format!("{} {}", event["fault"], event["class"]))
            .collect();
        started.sort();
        (plan, started)
    };
    assert_eq!(stored(), stored());
}

/// Each run's startup probes and resources must be private to it.
fn concurrent_runs_do_not_interfere() {
    let runs = ["clock", "memory", "power-loss"].map(|nemesis| {
        let results = Results::new();
        let flags = ["--nodes", "3", "--time", "6s", "--seed", "1"];
        let mut run = results.command(&[&["--nemesis", nemesis], &flags[..]].concat());
        let run = run.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        (nemesis, results, run.unwrap())
    });
    for (nemesis, results, run) in runs {
        let output = run.wait_with_output().unwrap();
        let printed = format!("{nemesis}: {}", transcript(&output));
        // Three clusters may overload the machine, which leaves a run undecided.
        assert!(matches!(output.status.code(), Some(0 | 2)), "{printed}");
        let verdict = results.verdict();
        assert_eq!(
            finding(&verdict, "faults")["validity"],
            "valid",
            "{printed}"
        );
    }
}

/// With a retransmission every second, TCP drops a connection after 254 s.
fn long_partition_raises_the_tcp_backoff_bound() {
    let setting = "/proc/sys/net/ipv4/tcp_rto_max_ms";
    if !Path::new(setting).exists() {
        prerequisite::missing("linux-6.15", "this kernel cannot bound TCP's backoff");
    }
    let results = Results::new();
    let (plan, node) = (
        results.path().join("plan.toml"),
        results.path().join("node"),
    );
    let script = format!("#!/bin/sh\necho \"waits $(cat {setting}) ms\"\n");
    fs::write(&node, script).unwrap();
    fs::set_permissions(&node, fs::Permissions::from_mode(0o755)).unwrap();
    for (for_ms, waits) in [(200_000, "waits 1000 ms"), (600_000, "waits 3000 ms")] {
        let fault = format!("id = 1\nat_ms = 1000\nfor_ms = {for_ms}\nfault = 'isolate n2'\n");
        fs::write(
            &plan,
            format!("nodes = 3\ntime = '11m'\n[[fault]]\n{fault}"),
        )
        .unwrap();
        let flags = [&plan, Path::new("--node-binary"), &node].map(|flag| flag.to_str().unwrap());
        let output = results.run(&flags);
        assert!(stderr(&output).contains(waits), "{}", transcript(&output));
    }
}
