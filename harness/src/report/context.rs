//! The state of the cluster at the time of an anomaly: its leader, the active faults, and whether
//! the node involved had just been elected or restarted.

use super::cause::{RECENT_NS, windows};
use super::fault::TimeInterval;
use super::figure::at;
use super::{FaultView, RunView};
use crate::evidence::Observation;
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::Operation;
use std::collections::BTreeMap;

/// The time by which a status poll may trail a node's first response, in nanoseconds.
const POLL_LAG_NS: u64 = 300_000_000;
/// The number of active faults that are listed.
const FAULTS_MAX: usize = 3;

/// The state of the cluster during one operation, or at one instant.
#[derive(Debug)]
pub(super) struct Context<'a> {
    time: Time,
    /// The last status of each node that then claimed to be the leader, or `None` if the target
    /// never reported a leader.
    leaders: Option<Vec<&'a Observation>>,
    faults: Vec<&'a FaultView>,
    node: Option<&'a str>,
    /// The time at which `node` was first seen as the leader, if that was recent.
    elected: Option<Time>,
    /// The time by which `node` had been restarted, if that was recent.
    restarted: Option<Time>,
}

impl<'a> Context<'a> {
    /// Returns the state of the cluster while `operation` was in flight.
    pub(super) fn of(run: &RunView<'a>, operation: &'a Operation) -> Self {
        let from = operation.invoked();
        let during = (from, operation.completed().unwrap_or(from));
        Context::during(run, operation.node(), during)
    }

    /// Returns the faults that were active between `from` and `to`, and the state at `to`.
    pub(super) fn during(
        run: &RunView<'a>,
        node: Option<&'a str>,
        (from, to): TimeInterval,
    ) -> Self {
        let recent = from.0.saturating_sub(RECENT_NS)..=to.0.saturating_add(POLL_LAG_NS);
        let known = run.observations.iter().filter(|seen| seen.time <= to);
        let latest: BTreeMap<_, _> = known.map(|seen| (&seen.node, seen)).collect();
        let leaders = latest.into_values().filter(|seen| is_leader(seen));
        let active = windows(run).filter(|(_, (start, end))| *start <= to && *end >= from);
        let restarts = windows(run).filter(|(fault, (start, _))| {
            *start <= to && fault.restarted.iter().any(|one| Some(one.as_str()) == node)
        });
        let restarts = restarts.filter_map(|(fault, _)| fault.healed);
        let elections = elections(run.observations, node).into_iter();
        Context {
            time: to,
            leaders: run
                .observations
                .iter()
                .any(is_leader)
                .then(|| leaders.collect()),
            faults: active.map(|(fault, _)| fault).collect(),
            node,
            elected: elections.filter(|time| recent.contains(&time.0)).max(),
            restarted: restarts.filter(|time| recent.contains(&time.0)).max(),
        }
    }

    /// Words the state: `At 5.304 s: leader n2 (term 2); active faults: pause n1; n2 had just been
    /// elected (seen at 5.100 s).`
    pub(super) fn sentence(&self) -> String {
        let leader = |seen: &&Observation| match seen.term.filter(|term| *term > 0) {
            Some(term) => format!("{} (term {term})", seen.node),
            None => seen.node.clone(),
        };
        let leaders = match self.leaders.as_deref() {
            None => "leader not reported".to_owned(),
            Some([]) => "no leader seen".to_owned(),
            Some([only]) => format!("leader {}", leader(only)),
            Some(all) => format!(
                "leaders {}",
                Vec::from_iter(all.iter().map(leader)).join(" and ")
            ),
        };
        let labels = self
            .faults
            .iter()
            .take(FAULTS_MAX)
            .map(|fault| fault.label());
        let labels = labels.collect::<Vec<_>>().join(", ");
        let faults = match self.faults.len() {
            0 => "no active fault".to_owned(),
            1..=FAULTS_MAX => format!("active faults: {labels}"),
            count => format!("active faults: {labels} and {} more", count - FAULTS_MAX),
        };
        let node = self
            .node
            .map_or(String::new(), |node| format!("; {node} {}", self.changes()));
        format!("At {}: {leaders}; {faults}{node}.", at(self.time))
    }

    fn changes(&self) -> String {
        let restarted = self
            .restarted
            .map(|time| format!("restarted (by {})", at(time)));
        let elected = self
            .elected
            .map(|time| format!("elected (by {})", at(time)));
        match Vec::from_iter(restarted.into_iter().chain(elected)).join(" and ") {
            changes if !changes.is_empty() => format!("had just been {changes}"),
            _ if self.leaders.is_none() => "had not just been restarted".to_owned(),
            _ => "had not just been elected or restarted".to_owned(),
        }
    }
}

fn is_leader(seen: &Observation) -> bool {
    seen.role == "leader"
}

/// Returns the times at which `node` was first seen as the leader of a term. A leader that only
/// missed some polls was not elected again.
fn elections(observations: &[Observation], node: Option<&str>) -> Vec<Time> {
    let own = observations
        .iter()
        .filter(|seen| Some(seen.node.as_str()) == node);
    let mut statuses: Vec<&Observation> = own.filter(|seen| seen.role != "silent").collect();
    statuses.dedup_by_key(|seen| (is_leader(seen), seen.term));
    statuses.retain(|seen| is_leader(seen));
    statuses.iter().map(|seen| seen.time).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;

    const MS: u64 = 1_000_000;

    #[test]
    fn context_has_leader_faults_and_recent_changes() {
        // n1 is down from 1.2 s to 2 s, n2 leads from 1.44 s, and n3 is isolated from 2.8 s.
        Sample::small().render(|report| {
            let state =
                |node, ms| Context::during(&report.run, Some(node), (Time(ms * MS), Time(ms * MS)));
            let leaders = |ms| {
                let leaders = state("n1", ms).leaders.unwrap();
                Vec::from_iter(leaders.iter().map(|seen| seen.node.as_str()))
            };
            assert_eq!(
                [1_000, 1_300, 3_000].map(leaders),
                [vec!["n1"], vec![], vec!["n2"]]
            );
            assert_eq!(state("n2", 3_000).faults, [&report.run.faults[1]]);
            let changes = |node, ms| (state(node, ms).elected, state(node, ms).restarted);
            assert_eq!(changes("n2", 1_400), (Some(Time(1_440 * MS)), None));
            assert_eq!(changes("n1", 4_000), (None, Some(Time(2_000 * MS))));
            assert_eq!(changes("n1", 6_000), (None, None));
            assert_eq!(changes("n3", 3_000), (None, None));
        });
    }

    #[test]
    fn anomaly_of_any_kind_has_a_context() {
        for kind in ["nonlinearizable", "G1c", "wrong_sum", "incompatible-order"] {
            let mut sample = Sample::violated();
            sample.verdict.consistency.findings[0].anomalies[0].kind = kind.into();
            let lines = sample.render(|report| report.anomalies[0].text.context.len());
            assert_eq!(lines, 1, "{kind}");
        }
    }
}
