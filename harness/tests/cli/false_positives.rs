//! Tests that a correct cluster passes plans that could easily cause a false positive.

use crate::{Results, transcript};
use std::fs;
use std::os::unix::fs::PermissionsExt;

tests! {
    failed_fsync_then_power_loss_is_survived: Cluster(5),
    bare_majority_survives_a_failed_fsync: Cluster(5),
    overlapping_power_loss_and_disk_fault_are_confirmed: Cluster(5),
    bridge_is_confirmed_for_any_leader_position: Cluster(5),
    lease_reads_stay_linearizable_during_forced_campaign: Cluster(5),
    faults_reach_a_node_behind_a_wrapper_script: Cluster(5),
}

/// Runs `plan` on the bundled node without defects, and asserts that the verdict is valid.
fn assert_valid(plan: &str, flags: &[&str]) {
    let results = Results::new();
    let file = results.path().join("plan.toml");
    fs::write(&file, plan).unwrap();
    let flags = [&[file.to_str().unwrap()], flags].concat();
    let output = results.run(&flags);
    assert_eq!(output.status.code(), Some(0), "{}", transcript(&output));
}

/// Linux marks a page as clean after its writeback fails, so the node can read data from the page
/// cache that is not on its disk.
const LOST_PAGES: &str = "nodes = 3\ntime = '9s'\nseed = 1\n\
    [[fault]]\nid = 1\nat_ms = 500\nfor_ms = 1500\nfault = 'disk n1: fsync-error'\n\
    [[fault]]\nid = 2\nat_ms = 5000\nfor_ms = 1000\nfault = 'power-loss n1: torn'\n";

fn failed_fsync_then_power_loss_is_survived() {
    assert_valid(LOST_PAGES, &[]);
}

/// The faulty node is part of a majority of two. If it acknowledged an entry from its page cache
/// and then lost power, only the isolated leader would have that entry.
const SILENT_LOSS: &str = "nodes = 3\nconcurrency = 4\nrate = 4\nop_timeout = '3s'\nseed = 2\n\
    node_flags = ['--profile=etcd-default']\n\
    [scenario]\nname = 'lost-pages'\nsummary = 'an fsync fails on one node of a bare majority'\n\
    [[scenario.step]]\nwait = 'ok 4'\n\
    [[scenario.step]]\nlet = 'lead'\nis = '$leader'\n\
    [[scenario.step]]\nlet = 'faulty'\nis = '$follower'\n\
    [[scenario.step]]\ninject = 'halves $lead $faulty | $rest'\nas = 'pair'\n\
    [[scenario.step]]\nwait = 'ok 6'\n\
    [[scenario.step]]\ninject = 'disk $faulty: fsync-error'\nas = 'failing'\n\
    [[scenario.step]]\nheal = 'failing'\n\
    [[scenario.step]]\ninject = 'power-loss $faulty'\nas = 'dark'\n\
    [[scenario.step]]\ninject = 'isolate $lead'\nas = 'gone'\n\
    [[scenario.step]]\nheal = 'pair'\n\
    [[scenario.step]]\nheal = 'dark'\n\
    [[scenario.step]]\nwait = '4s'\n\
    [[scenario.step]]\nheal = 'all'\n";

fn bare_majority_survives_a_failed_fsync() {
    assert_valid(SILENT_LOSS, &[]);
}

/// A disk fault targets a node that may be down because of a concurrent power loss.
const BOTH_AT_ONCE: &str = "nodes = 5\nworkload = 'set'\ntime = '11s'\nseed = 4\n\
    [[fault]]\nid = 1\nat_ms = 700\nfor_ms = 2500\nfault = 'isolate leader'\n\
    [[fault]]\nid = 2\nat_ms = 4000\nfor_ms = 3500\nfault = 'power-loss leader'\n\
    [[fault]]\nid = 3\nat_ms = 5500\nfor_ms = 3000\nfault = 'disk n3: slow-fsync 5ms'\n";

fn overlapping_power_loss_and_disk_fault_are_confirmed() {
    assert_valid(BOTH_AT_ONCE, &[]);
}

/// Two overlapping bridge partitions. The leader may be the bridge node of the second.
const BRIDGES: &str = "nodes = 5\ntime = '6s'\nseed = 5\n\
    [[fault]]\nid = 1\nat_ms = 700\nfor_ms = 2200\nfault = 'bridge n2 n4 | n1 | n3 n5'\n\
    [[fault]]\nid = 2\nat_ms = 2000\nfor_ms = 2500\nfault = 'bridge n1 n5 | n3 | n2 n4'\n";

fn bridge_is_confirmed_for_any_leader_position() {
    assert_valid(BRIDGES, &[]);
}

/// An admin command makes a follower campaign while the leader's lease still depends on that
/// follower.
const FORCED_CAMPAIGN: &str = "nodes = 3\nrate = 500\nconcurrency = 30\nseed = 6\n\
    node_flags = ['--read-mode=lease', '--profile=etcd-default']\n\
    [scenario]\nname = 'ordered-campaign'\nsummary = 'a lease outlives a forced campaign'\n\
    [[scenario.step]]\nwait = 'ok 50'\n\
    [[scenario.step]]\nlet = 'lead'\nis = '$leader'\n\
    [[scenario.step]]\nlet = 'rival'\nis = '$follower'\n\
    [[scenario.step]]\ninject = 'packets $rival -> $lead: delay 300ms'\nas = 'slow'\n\
    [[scenario.step]]\ninject = 'bridge $lead | $rival | $rest'\nas = 'bridge'\n\
    [[scenario.step]]\nwait = '2s'\n\
    [[scenario.step]]\nadmin = 'campaign $rival'\n\
    [[scenario.step]]\nwait = '2s'\n\
    [[scenario.step]]\nheal = 'all'\n";

fn lease_reads_stay_linearizable_during_forced_campaign() {
    assert_valid(FORCED_CAMPAIGN, &[]);
}

/// A wrapper script that runs the node as its child instead of replacing itself.
const WRAPPED: &str = "#!/bin/sh\nORDEAL \"$@\" &\nwait $!\n";
const KILLED: &str = "nodes = 3\ntime = '5s'\nseed = 7\n\
    [[fault]]\nid = 1\nat_ms = 300\nfor_ms = 1000\nfault = 'kill n2'\n\
    [[fault]]\nid = 2\nat_ms = 3000\nfor_ms = 800\nfault = 'pause n1'\n";

fn faults_reach_a_node_behind_a_wrapper_script() {
    let directory = tempfile::tempdir().unwrap();
    let node = directory.path().join("node");
    let script = WRAPPED.replace("ORDEAL", env!("CARGO_BIN_EXE_ordeal"));
    fs::write(&node, script).unwrap();
    fs::set_permissions(&node, fs::Permissions::from_mode(0o755)).unwrap();
    assert_valid(KILLED, &["--node-binary", node.to_str().unwrap()]);
}
