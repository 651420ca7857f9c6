//! Tests the files of the machine that a run replaces within its namespaces.

use crate::script::{LIGHT, assert_contains, script};
use crate::{Finish, Results, prerequisite, unshared};
use std::fs;
use tempfile::TempDir;

tests! {
    host_name_is_mapped_over_a_deleted_hosts_file: Cluster(2),
    shared_memory_ends_with_a_run_that_is_stored_there: Cluster(2),
}

/// Writes a short plan whose only node first runs the shell command `probe`. Returns its path.
fn plan_with(results: &Results, probe: &str) -> String {
    let ordeal = env!("CARGO_BIN_EXE_ordeal");
    let node = results.program(
        "node",
        &format!("#!/bin/sh\n{probe}\nexec {ordeal} \"$@\"\n"),
    );
    let settings =
        format!("nodes = 1\nseed = 1\nworkload = 'set'\nnode_binary = '{node}'\n{LIGHT}");
    results.plan(&script(&settings, "wait = 'ok 60'"))
}

fn host_name_is_mapped_over_a_deleted_hosts_file() {
    prerequisite::root();
    let results = Results::new();
    let plan = plan_with(&results, "cat /etc/hosts");
    let hosts = results.write("hosts", "192.0.2.1 box\n");
    let setup = format!("hostname box && mount --bind {hosts} /etc/hosts && rm {hosts}");
    let mut run = unshared("--uts --mount", &setup);
    run.args(["run", &plan, "--results"]).arg(results.path());
    run.exits(0);
    assert_contains(
        &results.read("nodes/n1/log.txt"),
        &["127.0.1.1 box\n192.0.2.1 box"],
    );
}

fn shared_memory_ends_with_a_run_that_is_stored_there() {
    // The node's program is elsewhere, because `/dev/shm` may be mounted with `noexec`.
    let inputs = Results::new();
    let results = Results(TempDir::new_in("/dev/shm").unwrap());
    let temporary = TempDir::new_in("/dev/shm").unwrap();
    let left = format!("{}-left", results.path().display());
    let probe = format!("case $PWD in */n1) touch {left} && touch $TMPDIR/kept; esac");
    let mut run = results.command(&[&plan_with(&inputs, &probe)]);
    run.env("TMPDIR", temporary.path()).exits(0);
    assert!(fs::remove_file(&left).is_err(), "{left} outlived the run");
    assert!(temporary.path().join("kept").exists());
    assert!(results.latest("verdict.json").exists());
}
