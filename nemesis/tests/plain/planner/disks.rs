//! Tests that generated schedules respect the limits on destroying disks.

use super::*;

#[test]
fn damage_hits_a_minority_and_is_isolated_in_time() {
    let mut damages = 0;
    for_many_specs(|spec, schedule| {
        if spec.nemesis == Nemesis::LyingFsync {
            return;
        }
        let destroyed = atlas::destroyed(schedule, spec.nodes);
        let most = atlas::max_expendable(spec.nodes);
        assert!(
            destroyed.len() <= most,
            "{spec:?}: {destroyed:?}\n{schedule}"
        );
        let close = atlas::too_close(schedule, spec.nodes);
        assert!(close.is_none(), "{spec:?}: {close:?}\n{schedule}");
        let is_damage = |planned: &&PlannedFault| matches!(planned.fault, Fault::Damage(_));
        if spec.nemesis == Nemesis::Swarm {
            damages += schedule.faults.iter().filter(is_damage).count();
        }
    });
    assert!(damages > 10, "too few swarm runs have damage: {damages}");
    // Over several seeds, every node and every kind of damage occurs.
    let (mut nodes, mut kinds) = (BTreeSet::new(), BTreeSet::new());
    for seed in 0..10 {
        let schedule = plan(&PlanSpec::new(Nemesis::Damage, 5, 60_000, seed)).unwrap();
        nodes.extend(atlas::destroyed(&schedule, 5));
        kinds.extend(schedule.faults.iter().map(|planned| match &planned.fault {
            Fault::Damage(fault) => fault.damage.name(),
            other => panic!("{other}"),
        }));
    }
    assert_eq!(nodes, Node::first(5).collect());
    assert_eq!(kinds, ["bit-flip", "restore", "truncate", "wipe"].into());
}

#[test]
fn fsync_errors_before_power_loss_hit_a_minority() {
    let mut destroyed = 0;
    for seed in 0..200 {
        let schedule = plan(&PlanSpec::new(Nemesis::Mixed, 5, 60_000, seed)).unwrap();
        let is_fsync_error =
            |planned: &&PlannedFault| planned.fault.to_string().ends_with("fsync-error");
        let failing = schedule.faults.iter().filter(is_fsync_error);
        let failing: BTreeSet<Node> = failing
            .flat_map(|planned| planned.fault.targets().unwrap().possible(5))
            .collect();
        assert!(failing.len() <= 2, "{schedule}");
        destroyed += atlas::destroyed(&schedule, 5).len();
    }
    // The combination must occur often enough to expose systems that trust their page cache.
    assert!(destroyed > 20, "{destroyed}");
}
