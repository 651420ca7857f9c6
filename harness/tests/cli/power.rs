//! Tests power losses and disk faults, on disks that honor fsync and on disks that do not.

use crate::script::{LIGHT, assert_error, assert_exit, script};
use crate::{Finish, Results, ordeal, prerequisite, transcript, words};
use std::fs;

tests! {
    acknowledged_writes_survive_power_losses,
    lying_fsync_loses_acknowledged_writes,
    missing_fsync_names_its_files_and_recurs_on_ext4: Cluster(7),
    unsurvivable_faults_require_a_flag,
    seccomp_supports_disk_faults_but_not_power_loss: Slow("takes 20 s"),
}

fn acknowledged_writes_survive_power_losses() {
    let results = Results::new();
    let nemesis = ["--nemesis", "power-loss", "--workload", "set"];
    let output = results.simulate(&[&nemesis[..], &["--time", "8s", "--seed", "7"]].concat());
    let printed = transcript(&output);
    assert_exit(&output, 0);
    let verdict = results.verdict();
    assert_eq!(verdict["durability"]["validity"], "valid", "{printed}");
    assert!(results.has_proof("power-lost"), "{printed}");
    let page = results.read("report.html");
    assert!(
        page.contains("tint power-loss"),
        "the timeline must have a color for power losses"
    );
}

fn lying_fsync_loses_acknowledged_writes() {
    let results = Results::new();
    let nemesis = ["--nemesis", "lying-fsync", "--workload", "set"];
    let flags = ["--unsurvivable", "--time", "15s", "--seed", "1"];
    let output = results.simulate(&[&nemesis[..], &flags].concat());
    let printed = transcript(&output);
    assert_exit(&output, 1);
    let verdict = results.verdict();
    assert_eq!(verdict["durability"]["validity"], "invalid", "{printed}");
    let durability = &verdict["durability"]["findings"][0];
    assert!(durability["counts"]["lost"].as_u64() > Some(0), "{printed}");
    let lost_write = &durability["anomalies"][0];
    assert!(lost_write["events"][0].is_u64(), "{lost_write:#}");
    assert!(
        results.latest("nodes/n1/data").exists(),
        "the node data must be kept"
    );
}

fn missing_fsync_names_its_files_and_recurs_on_ext4() {
    let results = Results::new();
    prerequisite::fuse();
    let settings = "nodes = 3\nworkload = 'set'\ndefects = ['fsync_never']\n\
                    node_flags = ['--trace=/dev/null']";
    let steps = "wait = 'ok 10'\nwait = 'caught-up $all'\ninject = 'power-loss all'\nheal = 'all'";
    let output = results.run(&[&results.plan(&script(&format!("{LIGHT}\n{settings}"), steps))]);
    assert_exit(&output, 1);
    let lost = &results.verdict()["lost_files"];
    assert_eq!(lost.as_array().unwrap().len(), 3, "{lost}");
    let file = lost[0]["files"][0].as_str().unwrap();
    assert!(transcript(&output).contains(file), "{file}");

    let real = results.run(&["--disk", "ext4", "--dry-run", "--nemesis", "wipe"]);
    assert_exit(&real, 64);
    let has_mkfs = ["/usr/sbin", "/sbin"].map(|dir| fs::exists(format!("{dir}/mkfs.ext4")));
    if fs::File::open("/dev/loop-control").is_err() || !has_mkfs.into_iter().flatten().any(|it| it)
    {
        prerequisite::missing("ext4", "loop devices need root, and mkfs.ext4");
    }
    let mut replay = ordeal(&["replay", "--disk", "ext4", "--times", "1", "--results"]);
    replay.arg(results.path()).arg(results.latest("")).exits(1);
}

fn unsurvivable_faults_require_a_flag() {
    let results = Results::new();
    let output = results.run(&["--nemesis", "lying-fsync", "--seed", "1"]);
    assert_error(&output, 64, &["--unsurvivable"]);
}

fn seccomp_supports_disk_faults_but_not_power_loss() {
    let results = Results::new();
    let flags = "--nemesis disk --disk seccomp --workload set --time 15s --seed 3";
    let output = results.run(&words(flags));
    let printed = transcript(&output);
    results.assert_passed(&output, "faults");
    let plan = results.read("plan.toml");
    assert!(plan.contains("disk_used = \"seccomp"), "{plan}");
    assert!(results.has_proof("disk-met"), "{printed}");
    let verdict = results.verdict();
    assert_eq!(verdict["durability"]["validity"], "valid", "{printed}");

    let output = results.run(&["--nemesis", "power-loss", "--disk", "seccomp"]);
    assert_error(&output, 64, &["power-loss", "--disk fuse"]);
}
