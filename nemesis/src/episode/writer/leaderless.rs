//! Steps for targets whose status does not tell which node leads.

use crate::step::{Condition, Step};

/// Adapts `step` to a group that does not report its leader.
pub(super) fn without_leader_reports(step: Step) -> Result<Step, String> {
    use Condition::{Leader, LeaderIs, LeaderIsNot, Leads, NoLeader};
    match step {
        // An acknowledged write is the sign of a new leader.
        Step::Wait {
            until: Leader | LeaderIs(_) | LeaderIsNot(_),
            limit,
        } => {
            let until = "ok 1".parse().expect("the condition is valid");
            Ok(Step::Wait { until, limit })
        }
        Step::Expect {
            that: Leader | LeaderIs(_) | LeaderIsNot(_) | Leads(_) | NoLeader,
            ..
        } => Err(format!("`{step}` needs a target that reports its leader")),
        _ => Ok(step),
    }
}
