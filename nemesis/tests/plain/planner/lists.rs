//! Schedules for lists of nemeses.

use ordeal_nemesis::planner::{
    Nemesis, PlanSpec, atlas,
    internal::{Spacing, plan_list},
};

#[test]
fn every_pair_of_nemeses_has_a_survivable_schedule() {
    let mut all = Nemesis::ALL.to_vec();
    all.retain(|one| !one.is_combined() && ![Nemesis::None, Nemesis::LyingFsync].contains(one));
    for (index, &one) in all.iter().enumerate() {
        for (seed, &other) in (0..).zip(&all[..index]) {
            let spec = PlanSpec::new(one, 5, 30_000, seed);
            let schedule = plan_list(&spec, &[one, other], Spacing::Overlapping).unwrap();
            assert_eq!(schedule.validate(5, 30_000), Ok(()), "{one},{other}");
            assert_eq!(atlas::too_close(&schedule, 5), None, "{one},{other}");
            assert!(atlas::max_destroyed(&schedule, 5) <= 2, "{one},{other}");
        }
    }
}
