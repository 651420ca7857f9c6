//! Tests that a correct cluster passes plans that could easily cause a false positive.

use crate::script::{LIGHT, script, timed};
use crate::simulation::{Behavior, simulated};
use crate::{Results, prerequisite};

tests! {
    bare_majority_survives_a_failed_fsync_and_power_losses: Cluster(12),
    lease_reads_stay_linearizable_during_forced_campaign: Cluster(8),
    overlapping_power_loss_and_disk_fault_are_confirmed,
    bridge_is_confirmed_for_any_leader_position,
}

/// Linux marks a page as clean after its writeback fails, so the node can read data from the page
/// cache that is not on its disk. It is part of a majority of two here. If it acknowledged an entry
/// from its page cache and then lost power, only the isolated leader would have that entry.
const LOST_PAGES: &str = "
    wait = 'ok 4'
    let = 'lead', is = '$leader'
    let = 'faulty', is = '$follower'
    inject = 'halves $lead $faulty | $rest', as = 'pair'
    wait = 'ok 6'
    inject = 'disk $faulty: fsync-error', as = 'failing'
    wait = 'down $faulty'
    heal = 'failing'
    inject = 'power-loss $faulty: torn', as = 'dark'
    inject = 'isolate $lead'
    heal = 'pair'
    heal = 'dark'
    wait = 'leader is not $lead'
    wait = 'ok 6'
    heal = 'all'
    wait = 'serves $all'
    inject = 'power-loss all'
    heal = 'all'
    wait = 'ok 6'";

fn bare_majority_survives_a_failed_fsync_and_power_losses() {
    prerequisite::fuse();
    let results = Results::new();
    let settings =
        format!("{LIGHT}\nnodes = 3\nworkload = 'set'\nnode_flags = ['--check-quorum=off']");
    results.assert_survived(&results.run(&[&results.plan(&script(&settings, LOST_PAGES))]));
    assert!(results.has_proof("power-lost") && results.has_proof("disk-met"));
}

/// An admin command makes a follower campaign while the leader's lease still depends on that
/// follower.
const FORCED_CAMPAIGN: &str = "
    wait = 'ok 30'
    let = 'lead', is = '$leader'
    let = 'rival', is = '$follower'
    inject = 'packets $rival -> $lead: delay 300ms'
    inject = 'bridge $lead | $rival | $rest'
    wait = '1s'
    wait = 'ok 20'
    admin = 'campaign $rival'
    wait = 'ok 100'
    heal = 'all'";

fn lease_reads_stay_linearizable_during_forced_campaign() {
    let results = Results::new();
    let settings = "nodes = 3\nrate = 300\nconcurrency = 30\nwarm_up = '0s'\nseed = 6\n\
                    recovery_bound = '60s'\nworkload = 'register'\n\
                    node_flags = ['--read-mode=lease', '--profile=etcd-default']";
    let output = results.run(&[&results.plan(&script(settings, FORCED_CAMPAIGN))]);
    results.assert_survived(&output);
}

/// A disk fault targets a node that may be down because of a concurrent power loss.
fn overlapping_power_loss_and_disk_fault_are_confirmed() {
    let settings = "nodes = 5\nworkload = 'set'\ntime = '11s'\nrate = 40\nseed = 4";
    let faults = [
        (700, 2500, "isolate leader"),
        (4000, 3500, "power-loss leader"),
        (5500, 3000, "disk n3: slow-fsync 5ms"),
    ];
    let (results, _) = simulated(Behavior::default(), &timed(settings, &faults), 0);
    assert_eq!(results.proofs().len(), 3);
}

/// The leader may be the bridge node of the second of two overlapping partitions.
fn bridge_is_confirmed_for_any_leader_position() {
    let faults = [
        (700, 2200, "bridge n2 n4 | n1 | n3 n5"),
        (2000, 2500, "bridge n1 n5 | n3 | n2 n4"),
    ];
    for seed in 1..=3 {
        let settings = format!("seed = {seed}\nnodes = 5\ntime = '6s'\nrate = 40");
        let (results, _) = simulated(Behavior::default(), &timed(&settings, &faults), 0);
        assert_eq!(results.proofs().len(), 2);
    }
}
