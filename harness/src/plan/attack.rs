//! For each defect what brings it to light: a workload, a nemesis and switches, or a script.

use super::library::scenario;
use super::{Draft, PlanError};
use ordeal_nemesis::planner::Nemesis;
use ordeal_workloads::WorkloadName;
use std::path::Path;

/// What finds a defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attack {
    /// Faults that are drawn, with flags for every node where a defect hides behind a default.
    Drawn(WorkloadName, Nemesis, &'static [&'static str]),
    /// A scenario, where faults that are drawn hardly ever come together as they must.
    Scripted(&'static str),
}

/// What finds a defect of the bundled node; `None` for one without a recipe.
///
/// - `read_leader_local`: a leader that is cut off goes on answering its clients, while the others
///   elect another one and write. With the check of its quorum it would soon step down.
/// - `ack_on_append`: a leader that is cut off goes on acknowledging what nobody else has; so, too.
/// - `no_log_check_in_vote`: a node that was cut off comes back with a short log and a high term,
///   and is elected. With a pre-vote its term would not rise, and with the leader's lease nobody
///   would listen to it.
/// - The others need elections, cuts and crashes in one order: each scenario tells which, and why.
fn attack(defect: &str) -> Option<Attack> {
    use Attack::{Drawn, Scripted};
    Some(match defect {
        "read_leader_local" => Drawn(WorkloadName::REGISTER, Nemesis::IsolateLeader, STUBBORN),
        "ack_on_append" => Drawn(WorkloadName::SET, Nemesis::IsolateLeader, STUBBORN),
        "no_log_check_in_vote" => Drawn(WorkloadName::SET, Nemesis::Isolate, RESTLESS),
        "commit_prior_term" => Scripted("s08-figure-8"),
        "confchange_no_noop" => Scripted("s13-two-majorities"),
        "conf_campaign_unapplied" => Scripted("old-majority"),
        "no_stale_term_nudge" => Scripted("deadlock"),
        "page_cache_trusted" => Scripted("failed-fsync"),
        _ => return None,
    })
}

/// A leader that is cut off leads on.
const STUBBORN: &[&str] = &["--check-quorum=off"];

/// Whoever comes back from a cut has a high term, and is listened to.
const RESTLESS: &[&str] = &["--pre-vote=off", "--check-quorum=off"];

/// The draft, with what finds the first of these defects in its holes. Faults that it has or names
/// stay its own, and then a script has nothing to add.
///
/// # Errors
/// If there are other nodes than the script was written for.
pub(super) fn attacked(mut draft: Draft, defects: &[String]) -> Result<Draft, PlanError> {
    let Some(defect) = defects.first() else {
        return Ok(draft);
    };
    if draft.mix.is_some() && draft.workload.is_none() {
        draft.workload = Some(WorkloadName::MIXED.to_string());
    }
    let has_faults = draft.nemesis.is_some() || draft.fault.is_some() || draft.scenario.is_some();
    match attack(defect) {
        Some(Attack::Drawn(workload, nemesis, flags)) => Ok(draft.or(Draft {
            workload: Some(workload.to_string()),
            nemesis: (!has_faults).then(|| nemesis.to_string()),
            node_flags: Some(flags.iter().map(|&flag| flag.to_owned()).collect()),
            ..Draft::default()
        })),
        Some(Attack::Scripted(name)) if !has_faults => {
            let script = scenario(Path::new(name))?;
            match (draft.nodes, script.nodes) {
                (Some(nodes), Some(needed)) if nodes != needed => Err(PlanError::Invalid(format!(
                    "what finds {defect} is a script for certain nodes: scenario {name} has \
                     {needed} nodes, not {nodes}; leave out --nodes, or choose a --nemesis"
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
    use target_node::defect::Defect;

    #[test]
    fn every_defect_has_a_recipe_that_switches_it_on() {
        for defect in Defect::ALL.iter().map(|defect| defect.name()) {
            let draft = attacked(Draft::default(), &[defect.to_owned()]).unwrap();
            let has_faults = draft.nemesis.is_some() || draft.scenario.is_some();
            assert!(has_faults, "{defect} has none");
            let switched = draft.defects.unwrap_or_else(|| vec![defect.to_owned()]);
            assert_eq!(switched, [defect], "its scenario is about another one");
        }
    }

    #[test]
    fn a_script_gives_way_to_faults_that_are_asked_for_and_not_to_other_nodes() {
        let defect = ["commit_prior_term".to_owned()];
        let own = Draft {
            nemesis: Some("kill".into()),
            ..Draft::default()
        };
        assert_eq!(attacked(own.clone(), &defect).unwrap(), own);
        let more = Draft {
            nodes: Some(5),
            ..Draft::default()
        };
        let error = attacked(more, &defect).unwrap_err().to_string();
        assert!(error.contains("s08-figure-8 has 3 nodes, not 5"), "{error}");
    }
}
