//! Tests power losses and disk faults, on disks that honor fsync and on disks that do not.

use crate::script::{LIGHT, assert_contains, assert_error, assert_exit, script};
use crate::{Array, Finish, Results, ordeal, prerequisite, transcript, words};
use std::fs;

tests! {
    acknowledged_writes_survive_power_losses,
    lying_fsync_loses_acknowledged_writes,
    missing_fsync_names_its_files_and_recurs_on_ext4: Cluster(7),
    power_loss_reboots_the_node_and_a_kill_does_not: Cluster(3),
    seccomp_supports_disk_faults_but_not_power_loss: Slow("takes 20 s"),
}

fn acknowledged_writes_survive_power_losses() {
    let results = Results::new();
    let flags = "--nemesis power-loss --workload set --time 8s --seed 7";
    assert_exit(&results.simulate(&words(flags)), 0);
    results.assert_validity("durability", "valid");
    assert!(results.has_proof("power-lost"));
    // The timeline has a color for power losses.
    assert_contains(&results.read("report.html"), &["tint power-loss"]);
}

fn lying_fsync_loses_acknowledged_writes() {
    let results = Results::new();
    let flags = "--nemesis lying-fsync --workload set --unsurvivable --time 15s --seed 1";
    assert_exit(&results.simulate(&words(flags)), 1);
    results.assert_validity("durability", "invalid");
    let finding = &results.verdict()["durability"]["findings"][0];
    assert!(finding["counts"]["lost"].as_u64() > Some(0), "{finding:#}");
    assert!(finding["anomalies"][0]["events"][0].is_u64(), "{finding:#}");
    assert!(results.latest("nodes/n1/data").exists());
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
    assert_eq!(lost.items().len(), 3, "{lost}");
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

/// Logs the boot id. After a reboot, also logs the shared memory, and leaves some behind.
const BOOT_LOGGER: &str = r#"#!/bin/sh
id=$(cat /proc/sys/kernel/random/boot_id)
if [ "$id" = MACHINE ]; then
    echo "boot $id"
else
    echo "boot $id $(ls /dev/shm | grep -c left) $(tail -n +2 /proc/sysvipc/shm | wc -l)"
    touch /dev/shm/left && ipcmk --shmem 4096
fi
exec ORDEAL "$@"
"#;

fn power_loss_reboots_the_node_and_a_kill_does_not() {
    prerequisite::fuse();
    let results = Results::new();
    let machine = crate::read("/proc/sys/kernel/random/boot_id");
    let logger = BOOT_LOGGER.replace("MACHINE", machine.trim());
    let node = results.program(
        "node",
        &logger.replace("ORDEAL", env!("CARGO_BIN_EXE_ordeal")),
    );
    let step = |fault| format!("inject = '{fault} n1'\nheal = 'all'\nwait = 'ok 2'\n");
    let steps = ["power-loss", "kill", "power-loss"].map(step).concat();
    let plan = results.plan(&script("nodes = 1\nworkload = 'set'\nrate = 30", &steps));
    let output = results.run(&[&plan, "--node-binary", &node]);
    let log = results.read("nodes/n1/log.txt");
    let boots = log.lines().filter_map(|line| line.strip_prefix("boot "));
    let boots = Vec::from_iter(boots.map(words));
    assert!(boots.len() >= 4, "{}", transcript(&output));
    let (second, third) = (boots[1][0], boots[3][0]);
    assert_eq!(boots[0], [machine.trim()]);
    assert_eq!(
        boots[1..4],
        [[second, "0", "0"], [second, "1", "1"], [third, "0", "0"]]
    );
    assert_ne!(second, third);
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

    let output = results.run(&["--nemesis", "power-loss", "--disk", "seccomp"]);
    assert_error(&output, 64, &["power-loss", "--disk fuse"]);
}
