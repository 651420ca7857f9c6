//! Did the cluster come back? After the last heal every node must take a write and a read.
//!
//! ```text
//!   last heal          bound is over      main phase ends
//!   ──┼──────────────────────┼──────────────────────┼──────────────────
//!      workers ask: ok                                probe: ok      in time
//!      workers ask: refused … … … … … … … ok          probe: ok      late
//!      nobody asks (clients are held, a node without any)   ok      unasked: told, not blamed
//!      workers ask: ok                                probe: refused gone
//! ```

mod diagnosis;
mod returns;

pub(crate) use diagnosis::Diagnosis;
pub(crate) use returns::{ProbedKind, RecoveryJudge};

use crate::clock::millis;
use crate::verdict::{RECOVERY, new_anomaly, new_finding};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::FaultRecord;
use ordeal_nemesis::{Effect, Proof};
use serde_json::json;
use std::time::Duration;

/// Who serves in this part of the bound is not slowed down by its machine.
const SOON_PER_BOUND: u32 = 5;

/// Whether each node served again, and when.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recovery {
    /// In the order of the nodes.
    pub(crate) nodes: Vec<NodeRecovery>,
    /// The bound.
    pub(crate) bound: Duration,
    /// The longest that TCP's own back-off outlasted a cut, where it was measured.
    pub(crate) backoff_ms: Option<u64>,
    /// Why nobody was asked, if so: what is still in force.
    pub(crate) not_asked: Option<String>,
    /// Lines that are told with a complaint about a node, in the order of the nodes.
    pub(crate) diagnoses: Vec<Vec<String>>,
}

/// How one node came back; all times from the last heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeRecovery {
    /// When it was first asked for what the probe asks for.
    pub(crate) asked_after: Option<Duration>,
    /// When it had served both a write and a read.
    pub(crate) served_after: Option<Duration>,
    /// What that is worth.
    pub(crate) promptness: Promptness,
}

/// Whether a node kept the bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Promptness {
    /// It served within the bound.
    InTime,
    /// It served as soon as it was asked, and nobody had asked before the bound was over.
    Unasked,
    /// It was asked within the bound, and served only later.
    Late,
    /// It had served, and did not any more when it was asked at the end.
    Gone,
    /// It never served.
    Never,
    /// It did not serve, and was not asked for as long as the bound: its process had ended.
    Ended,
}

impl Promptness {
    /// Whether it serves no more.
    fn is_out(self) -> bool {
        matches!(
            self,
            Promptness::Gone | Promptness::Never | Promptness::Ended
        )
    }
}

/// How long TCP's own back-off outlasted a cut, where the kernel does not bound it.
pub(crate) fn backoff_ms(record: &FaultRecord) -> Option<u64> {
    match &record.effect {
        Effect::Installed(Proof::Cut(dropped) | Proof::AskedAlone { dropped, .. }) => {
            dropped.resumed_after_ms
        }
        _ => None,
    }
}

impl Recovery {
    /// Until the last node served; `None` if one never did, does not any more, or nobody was asked.
    pub(crate) fn all_after(&self) -> Option<Duration> {
        if self.not_asked.is_some() {
            return None;
        }
        let served = |node: &NodeRecovery| node.served_after.filter(|_| !node.promptness.is_out());
        let mut nodes = self.nodes.iter();
        nodes.try_fold(Duration::ZERO, |all, node| Some(all.max(served(node)?)))
    }

    /// Whether no busy machine excuses it that a node does not serve: another one served soon, and
    /// a write takes a majority, so that much of the cluster got to run. Who came back late may
    /// have had more to do, as a program that was started again.
    pub(crate) fn is_worse_than_late(&self) -> bool {
        self.nodes.iter().any(|node| node.promptness.is_out()) && self.was_soon_for_some()
    }

    /// Takes note that nodes were asked for this long after the last heal: who did not serve until
    /// then was given up before the bound only because its process had ended.
    pub(crate) fn asked_for(mut self, time: Duration) -> Self {
        if time < self.bound {
            let out = self
                .nodes
                .iter_mut()
                .filter(|node| node.promptness.is_out());
            out.for_each(|node| node.promptness = Promptness::Ended);
        }
        self
    }

    fn was_soon_for_some(&self) -> bool {
        let is_soon = |after: Duration| after * SOON_PER_BOUND <= self.bound;
        let in_time = |node: &&NodeRecovery| node.promptness == Promptness::InTime;
        let mut nodes = self.nodes.iter().filter(in_time);
        nodes.any(|node| node.served_after.is_some_and(is_soon))
    }

    /// The finding on the progress axis.
    pub(crate) fn finding(&self) -> Finding {
        let bound = self.bound;
        let anomalies: Vec<Anomaly> = (1_usize..)
            .zip(&self.nodes)
            .filter_map(|(place, node)| {
                let mut lines = vec![format!("n{place} {}", node.complaint(bound)?)];
                lines.extend(self.diagnoses.get(place - 1).into_iter().flatten().cloned());
                Some(new_anomaly("no_recovery", lines.join("\n")))
            })
            .collect();
        let (validity, summary) = self.summary(anomalies.len());
        let millis = |of: fn(&NodeRecovery) -> Option<Duration>| {
            let after = self.nodes.iter().map(of);
            json!(
                after
                    .map(|after| after.map(|after| after.as_millis()))
                    .collect::<Vec<_>>()
            )
        };
        let statistics = [
            ("bound_ms", json!(bound.as_millis())),
            ("asked_after_ms", millis(|node| node.asked_after)),
            ("served_after_ms", millis(|node| node.served_after)),
        ];
        let mut finding = new_finding(RECOVERY, validity, summary, statistics);
        finding.anomalies = anomalies;
        finding
    }

    /// In one sentence, given about how many nodes there are complaints.
    fn summary(&self, complaints: usize) -> (Validity, String) {
        let (bound, nodes) = (self.bound, self.nodes.len());
        let (validity, mut summary) = match (&self.not_asked, self.all_after()) {
            (Some(why), _) => (Validity::Unknown, format!("not asked, because {why}")),
            (None, Some(after)) if complaints == 0 => {
                let ms = after.as_millis();
                let summary = format!("all {nodes} nodes served within {ms} ms of healing");
                (Validity::Valid, summary)
            }
            _ => {
                let ended = |node: &NodeRecovery| node.promptness == Promptness::Ended;
                let how = if self.nodes.iter().any(ended) {
                    "again: a process that has ended is not waited for".to_owned()
                } else {
                    format!("within {bound:?}")
                };
                (
                    Validity::Invalid,
                    format!("{complaints} of {nodes} nodes did not serve {how}"),
                )
            }
        };
        let unasked: Vec<String> = (1..)
            .zip(&self.nodes)
            .filter(|(_, node)| node.promptness == Promptness::Unasked)
            .map(|(place, _)| format!("n{place}"))
            .collect();
        if !unasked.is_empty() {
            let unasked = unasked.join(", ");
            summary += &format!("; nobody asked {unasked} for both within {bound:?}");
        }
        if let Some(ms) = self.backoff_ms {
            summary += &format!(
                "; TCP's own back-off lasted up to {ms} ms after a heal, which does not count"
            );
        }
        (validity, summary)
    }
}

impl NodeRecovery {
    /// What is wrong with it, if anything is.
    fn complaint(&self, bound: Duration) -> Option<String> {
        let after = Duration::from_millis(self.served_after.map_or(0, millis));
        match self.promptness {
            Promptness::InTime | Promptness::Unasked => None,
            Promptness::Late => Some(format!(
                "served a write and a read only {after:?} after the last heal, though it was asked \
                 within {bound:?}"
            )),
            Promptness::Gone => Some(format!(
                "served a write and a read {after:?} after the last heal, but none when it was \
                 asked for {bound:?} at the end"
            )),
            Promptness::Never => Some(format!(
                "did not serve a write and a read within {bound:?} after the last heal"
            )),
            Promptness::Ended => Some(
                "did not serve a write and a read after the last heal: its process had ended"
                    .to_owned(),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_node_that_does_not_come_back_is_lost_progress() {
        let node = |ms, promptness| NodeRecovery {
            asked_after: Some(Duration::ZERO),
            served_after: Some(Duration::from_millis(ms)),
            promptness,
        };
        let bound = Duration::from_secs(15);
        let prompt = node(9, Promptness::InTime);
        let told = |last: NodeRecovery| {
            let recovery = Recovery {
                nodes: vec![prompt, last],
                bound,
                backoff_ms: Some(700),
                ..Recovery::default()
            };
            recovery.finding()
        };
        let finding = told(node(3, Promptness::InTime));
        assert_eq!(finding.validity, Validity::Valid);
        assert_eq!(
            finding.details.to_string(),
            "all 2 nodes served within 9 ms of healing; TCP's own back-off lasted up to 700 ms \
             after a heal, which does not count"
        );
        for (node, complaint) in [
            (
                node(20_000, Promptness::Late),
                "n2 served a write and a read only 20s after",
            ),
            (
                node(20, Promptness::Gone),
                "n2 served a write and a read 20ms after",
            ),
            (
                node(0, Promptness::Never),
                "n2 did not serve a write and a read within 15s",
            ),
        ] {
            let finding = told(node);
            assert_eq!(finding.validity, Validity::Invalid);
            let said = &finding.anomalies[0].details.to_string();
            assert!(said.starts_with(complaint), "{said}");
            assert!(
                finding
                    .details
                    .to_string()
                    .starts_with("1 of 2 nodes did not serve within 15s")
            );
        }
        let soon = |first: NodeRecovery| Recovery {
            nodes: vec![first, node(0, Promptness::Never)],
            bound,
            ..Recovery::default()
        };
        assert!(soon(node(3000, Promptness::InTime)).is_worse_than_late());
        assert!(!soon(node(3001, Promptness::InTime)).is_worse_than_late());
        assert!(!soon(node(9, Promptness::Gone)).is_worse_than_late());
        let finding = told(node(20_000, Promptness::Unasked));
        assert_eq!(finding.validity, Validity::Valid);
        assert!(
            finding
                .details
                .to_string()
                .contains("20000 ms of healing; nobody asked n2 for both within 15s"),
            "{}",
            finding.details.to_string()
        );
    }

    #[test]
    fn who_comes_back_late_may_have_had_more_to_do() {
        let node = |ms, promptness| NodeRecovery {
            asked_after: Some(Duration::from_millis(100)),
            served_after: Some(Duration::from_millis(ms)),
            promptness,
        };
        // Two JVMs that were started again on a busy machine, and one that went on running.
        let late = Recovery {
            nodes: vec![
                node(33_191, Promptness::Late),
                node(1753, Promptness::InTime),
                node(29_315, Promptness::Late),
            ],
            bound: Duration::from_secs(15),
            ..Recovery::default()
        };
        assert_eq!(late.finding().validity, Validity::Invalid);
        assert!(late.was_soon_for_some() && !late.is_worse_than_late());
    }

    #[test]
    fn where_a_fault_is_still_in_force_nobody_was_asked_and_nothing_is_known() {
        let unasked = Recovery {
            bound: Duration::from_secs(15),
            not_asked: Some("fault 1 (isolate n2) could not be healed".into()),
            ..Recovery::default()
        };
        let finding = unasked.finding();
        assert_eq!(finding.validity, Validity::Unknown);
        assert_eq!(
            finding.details.to_string(),
            "not asked, because fault 1 (isolate n2) could not be healed"
        );
        assert_eq!(unasked.all_after(), None);
    }

    #[test]
    fn who_was_given_up_before_the_bound_had_ended() {
        let node = |promptness| NodeRecovery {
            asked_after: Some(Duration::ZERO),
            served_after: Some(Duration::from_millis(9)),
            promptness,
        };
        let bound = Duration::from_secs(15);
        let recovery = Recovery {
            nodes: vec![node(Promptness::InTime), node(Promptness::Never)],
            bound,
            ..Recovery::default()
        };
        let waited_for = recovery.clone().asked_for(bound);
        assert_eq!(waited_for.nodes, recovery.nodes);
        let given_up = recovery.asked_for(bound / 2).finding();
        assert_eq!(given_up.validity, Validity::Invalid);
        assert!(
            given_up
                .details
                .to_string()
                .starts_with("1 of 2 nodes did not serve again: a process")
        );
        assert!(
            given_up.anomalies[0]
                .details
                .to_string()
                .ends_with("its process had ended")
        );
    }
}
