//! Tests of the admin commands that are added between faults.

use ordeal_nemesis::{
    FaultClass, PlannedFault,
    planner::{Nemesis, PlanSpec, plan, with_admin_commands},
};

#[test]
fn commands_fill_gaps_without_changing_faults() {
    let (mut with_commands, mut removals) = (0, 0);
    for seed in 0..200 {
        for nodes in [1, 3, 5] {
            let spec = PlanSpec::new(Nemesis::Mixed, nodes, 30_000, seed);
            let without = plan(&spec).unwrap();
            let with = with_admin_commands(without.clone(), &spec);
            with.validate(nodes, spec.time_ms - 500).unwrap();
            let (commands, mut faults): (Vec<PlannedFault>, Vec<PlannedFault>) =
                with.faults.into_iter().partition(|planned| {
                    matches!(
                        planned.fault.class(),
                        FaultClass::Admin | FaultClass::Membership
                    )
                });
            assert!(nodes > 1 || commands.is_empty());
            with_commands += usize::from(!commands.is_empty());
            for command in &commands {
                let overlaps = |fault: &&PlannedFault| {
                    fault.at_ms < command.heal_ms() && command.at_ms < fault.heal_ms()
                };
                let mut others = faults.iter().filter(overlaps);
                let is_plain_command = command.fault.class() == FaultClass::Admin;
                let is_allowed = |other: &PlannedFault| {
                    other.fault.class() == FaultClass::Disk
                        && (is_plain_command || !other.fault.hits_processes())
                };
                assert!(others.all(is_allowed));
                removals += usize::from(!is_plain_command);
            }
            for (id, fault) in (1..).zip(&mut faults) {
                fault.id = id;
            }
            assert_eq!(faults, without.faults);
        }
    }
    assert!(with_commands > 350, "{with_commands} of 400");
    assert!(
        removals > 80,
        "only {removals} removals in 200 five-node runs"
    );
}
