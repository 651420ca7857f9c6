//! Recipes for exposing seeded defects: a workload, a nemesis and node flags, or a scenario.

use super::draft::Draft;
use super::error::PlanError;
use super::library::scenario;
use ordeal_nemesis::planner::Nemesis;
use ordeal_workloads::WorkloadName;
use std::path::Path;

/// A way to expose a seeded defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Recipe {
    /// Random faults, with node flags that disable any default that would mask the defect.
    Random(WorkloadName, Nemesis, &'static [&'static str]),
    /// A scenario, for a defect that needs a sequence of faults that random runs rarely produce.
    Scripted(&'static str),
}

/// Returns the recipe for a defect of the bundled node, if there is one.
///
/// - `read_leader_local`: an isolated leader keeps serving reads while the other nodes elect a new
///   leader and accept writes. With check-quorum it would soon step down.
/// - `ack_on_append`: an isolated leader keeps acknowledging writes that no other node has. This
///   also needs check-quorum off.
/// - `no_log_check_in_vote`: an isolated node returns with a short log and a high term, and is
///   elected. With pre-vote its term would not rise, and with the leader lease the other nodes
///   would ignore it.
/// - The other defects need elections, partitions and crashes in a particular order, which each
///   scenario explains.
fn recipe(defect: &str) -> Option<Recipe> {
    use Recipe::{Random, Scripted};
    Some(match defect {
        "read_leader_local" => Random(
            WorkloadName::REGISTER,
            Nemesis::IsolateLeader,
            NO_CHECK_QUORUM,
        ),
        "ack_on_append" => Random(WorkloadName::SET, Nemesis::IsolateLeader, NO_CHECK_QUORUM),
        "no_log_check_in_vote" => Random(
            WorkloadName::SET,
            Nemesis::Isolate,
            NO_PRE_VOTE_OR_CHECK_QUORUM,
        ),
        "commit_prior_term" => Scripted("s08-figure-8"),
        "confchange_no_noop" => Scripted("s13-two-majorities"),
        "conf_campaign_unapplied" => Scripted("old-majority"),
        "no_stale_term_nudge" => Scripted("deadlock"),
        "page_cache_trusted" => Scripted("failed-fsync"),
        _ => return None,
    })
}

/// Node flags under which an isolated leader does not step down.
const NO_CHECK_QUORUM: &[&str] = &["--check-quorum=off"];

/// Node flags under which a node returns from a partition with a high term, and is not ignored.
const NO_PRE_VOTE_OR_CHECK_QUORUM: &[&str] = &["--pre-vote=off", "--check-quorum=off"];

/// Fills the unset fields of `draft` from the recipe for the first of `defects`. If the draft
/// already has faults, a nemesis or a scenario, it keeps them, and a scenario recipe is not
/// applied.
///
/// # Errors
/// If the draft sets a cluster size other than the one that the recipe's scenario needs.
pub(super) fn apply(mut draft: Draft, defects: &[String]) -> Result<Draft, PlanError> {
    let Some(defect) = defects.first() else {
        return Ok(draft);
    };

    // Naming the workload keeps the recipe's own from replacing a [mix] or [custom] table.
    if draft.mix.is_some() && draft.workload.is_none() {
        draft.workload = Some(WorkloadName::MIXED.to_string());
    }
    if draft.custom.is_some() && draft.workload.is_none() {
        draft.workload = Some(WorkloadName::CUSTOM.to_string());
    }

    let has_faults = draft.nemesis.is_some() || draft.lists_faults();
    match recipe(defect) {
        Some(Recipe::Random(workload, nemesis, flags)) => Ok(draft.or(Draft {
            workload: Some(workload.to_string()),
            nemesis: (!has_faults).then(|| nemesis.to_string()),
            node_flags: Some(flags.iter().map(|&flag| flag.to_owned()).collect()),
            ..Draft::default()
        })),
        Some(Recipe::Scripted(name)) if !has_faults => {
            let script = scenario(Path::new(name))?;
            match (draft.nodes, script.nodes) {
                (Some(nodes), Some(needed)) if nodes != needed => Err(PlanError::Invalid(format!(
                    "defect {defect} is exposed by scenario {name}, which needs {needed} nodes, \
                     got {nodes}; remove --nodes, or choose a --nemesis"
                ))),
                _ => Ok(draft.or(script)),
            }
        }
        _ => Ok(draft),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::draft;
    use target_node::defect::Defect;

    #[test]
    fn every_defect_has_a_recipe_that_enables_it() {
        for defect in Defect::ALL.iter().map(|defect| defect.name()) {
            let draft = apply(Draft::default(), &[defect.to_owned()]).unwrap();
            let has_faults = draft.nemesis.is_some() || draft.scenario.is_some();
            assert!(has_faults, "{defect} has no recipe");
            let enabled = draft.defects.unwrap_or_else(|| vec![defect.to_owned()]);
            assert_eq!(enabled, [defect], "the scenario enables a different defect");
        }
    }

    #[test]
    fn scenario_recipe_yields_to_nemesis_but_not_nodes() {
        let defect = ["commit_prior_term".to_owned()];
        let with_nemesis = draft("nemesis = 'kill'");
        assert_eq!(apply(with_nemesis.clone(), &defect).unwrap(), with_nemesis);

        insta::assert_snapshot!(apply(draft("nodes = 5"), &defect).unwrap_err());
    }
}
