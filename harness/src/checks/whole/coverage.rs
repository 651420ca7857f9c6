//! Combines the coverage of the clusters of one run. Together, they must test as much as one
//! cluster would have to, but none of them must do so alone.

use super::{Cluster, without_anomalies};
use crate::checks::coverage;
use crate::finding::check::Check;
use crate::finding::details;
use crate::finding::facts::{
    ClassCount, CutShort, EpisodeCount, EpisodeCoverage, FaultCoverage, FaultOutcome,
    ReachedEvents, Share, ShareUnit, SteeredElections, Tested, Unreached,
};
use crate::verdict::{AxisVerdict, NotExercised};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::internal::FaultKind;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the coverage of `all` clusters, among which `own` is the deciding one.
pub(super) fn combine(own: &Cluster, all: &[&Cluster]) -> AxisVerdict {
    let episodes = episodes(all);
    let mut findings = Vec::new();
    for &check in Check::ALL {
        let Some(worst) = worst_finding(check, own, all) else {
            continue;
        };
        findings.extend(match check {
            Check::Faults => Some(faults(worst, all)),
            Check::Episodes => Some(episodes_finding(&episodes)),
            Check::CutShort => cut_short(&episodes, all),
            Check::Events => Some(events(all)),
            Check::Failover => (!all.iter().any(|it| has_failed_over(it))).then_some(worst),
            _ => Some(worst),
        });
    }
    coverage::merge(findings)
}

/// Returns the worst finding of `check`, preferably that of the deciding cluster `own`.
fn worst_finding(check: Check, own: &Cluster, all: &[&Cluster]) -> Option<Finding> {
    let findings = all.iter().filter_map(|cluster| {
        let finding = cluster.verdict.coverage.finding(check)?;
        Some((finding, cluster.number == own.number))
    });
    let (worst, is_own) = findings.max_by_key(|(finding, is_own)| (finding.validity, *is_own))?;
    Some(if is_own {
        worst.clone()
    } else {
        without_anomalies(worst)
    })
}

/// Returns the facts of `check` in each cluster that has them.
fn facts_of<T: DeserializeOwned>(check: Check, all: &[&Cluster]) -> Vec<T> {
    let findings = all
        .iter()
        .filter_map(|cluster| cluster.verdict.coverage.finding(check));
    findings.filter_map(|it| it.details.get()).collect()
}

fn has_failed_over(cluster: &Cluster) -> bool {
    cluster.plan.faults.requires_data_failover()
        && cluster.verdict.coverage.finding(Check::Failover).is_none()
}

/// Adds up the faults of each class. One confirmed fault suffices, but none may be left unhealed.
fn faults(worst: Finding, all: &[&Cluster]) -> Finding {
    #[derive(Deserialize)]
    struct Fields {
        classes: BTreeMap<FaultKind, ClassCount>,
    }

    let mut classes = BTreeMap::<FaultKind, ClassCount>::new();
    let of_clusters = facts_of::<Fields>(Check::Faults, all).into_iter();
    for (class, count) in of_clusters.flat_map(|fields| fields.classes) {
        let total = classes.entry(class).or_default();
        total.planned += count.planned;
        total.confirmed += count.confirmed;
    }

    let mut findings = all
        .iter()
        .filter_map(|cluster| cluster.verdict.coverage.finding(Check::Faults));
    if let Some(unhealed) = findings.find(|finding| details::is_unhealed(finding)) {
        let is_worst = unhealed.details == worst.details;
        return if is_worst {
            worst
        } else {
            without_anomalies(unhealed)
        };
    }
    if classes.values().all(|count| count.confirmed == 0) {
        return worst;
    }

    let facts = FaultCoverage {
        classes,
        outcome: FaultOutcome::Confirmed,
        short_time: None,
        after_stop: None,
    };
    let mut finding = coverage::faults_finding(Validity::Valid, &facts);
    finding.anomalies = worst.anomalies;
    finding
}

/// Lists the episodes of all clusters. The pieces of a theme count as one episode.
fn episodes(all: &[&Cluster]) -> EpisodeCoverage {
    let mut whole = EpisodeCoverage {
        episodes: Vec::new(),
        ended_in_outage: false,
        omitted_themes: BTreeMap::new(),
        steered_elections: None,
    };
    for part in facts_of::<EpisodeCoverage>(Check::Episodes, all) {
        whole.ended_in_outage |= part.ended_in_outage;
        whole.omitted_themes.extend(part.omitted_themes);
        whole.steered_elections = (whole.steered_elections.into_iter())
            .chain(part.steered_elections)
            .reduce(|all, more| SteeredElections {
                won: all.won + more.won,
                refused: all.refused + more.refused,
                lost: all.lost + more.lost,
            });

        for piece in part.episodes {
            let mut earlier = whole.episodes.iter_mut();
            match earlier.find(|episode| episode.theme == piece.theme) {
                Some(episode) => {
                    episode.required |= piece.required;
                    episode.rounds += piece.rounds;
                    episode.counted += piece.counted;
                }
                None => whole.episodes.push(piece),
            }
        }
    }
    whole
}

fn episodes_finding(episodes: &EpisodeCoverage) -> Finding {
    let is_enough = episodes.missing().next().is_none() && episodes.counted() > 0;
    let validity = valid_if(is_enough && !episodes.ended_in_outage);
    Check::Episodes.finding(validity, episodes)
}

/// Measures the share of the whole plan that was tested, and applies the minimums to that.
fn cut_short(episodes: &EpisodeCoverage, all: &[&Cluster]) -> Option<Finding> {
    let first = *facts_of::<CutShort>(Check::CutShort, all).first()?;
    let rounds = episodes.counted() as u64;

    let is_tested = |episode: &&EpisodeCount| episode.counted > 0;
    let tested = episodes.episodes.iter().filter(is_tested).count();
    let share = if tested < episodes.episodes.len() {
        Share {
            tested: tested as u64,
            planned: episodes.episodes.len() as u64,
            unit: ShareUnit::Episodes,
        }
    } else {
        let planned = all.iter().map(|it| it.plan.faults.rounds() as u64);
        Share {
            tested: rounds,
            planned: planned.sum::<u64>().max(rounds),
            unit: ShareUnit::Rounds,
        }
    };

    #[derive(Deserialize)]
    struct Served {
        ok: u64,
    }
    let served = facts_of::<Served>(Check::Operations, all);
    let facts = CutShort {
        by: first.by,
        share,
        rounds: Tested {
            count: rounds,
            ..first.rounds
        },
        operations: first.operations.map(|tested| Tested {
            count: served.iter().map(|served| served.ok).sum(),
            ..tested
        }),
    };
    let is_enough = facts.rounds.is_enough() && facts.operations.is_none_or(Tested::is_enough);
    Some(Check::CutShort.finding(valid_if(is_enough), &facts))
}

fn events(all: &[&Cluster]) -> Finding {
    let mut whole = ReachedEvents::default();
    let parts = facts_of::<ReachedEvents>(Check::Events, all).into_iter();
    for (name, count) in parts.flat_map(|part| part.counts) {
        *whole.counts.entry(name).or_default() += count;
    }
    Check::Events.finding(Validity::Valid, &whole)
}

fn valid_if(is_enough: bool) -> Validity {
    if is_enough {
        Validity::Valid
    } else {
        Validity::Unknown
    }
}

/// Returns what no cluster has exercised.
pub(super) fn not_exercised(all: &[&Cluster]) -> Option<NotExercised> {
    let parts = all.iter().filter_map(|it| it.verdict.not_exercised.clone());
    parts.reduce(|mut whole, part| {
        let classes = BTreeSet::from_iter(part.fault_classes);
        whole.fault_classes.retain(|class| classes.contains(class));
        whole.workloads.retain(|it| part.workloads.contains(it));
        whole.standbys.retain(|it| part.standbys.contains(it));

        // The cluster with the longest lag knows best why it caused no snapshot.
        let in_both = whole.situations.iter().filter_map(|own| {
            let other = part.situations.iter().find(|other| other.is_like(*own))?;
            let writes = |situation: &Unreached| situation.lag().map(|lag| lag.writes);
            [*own, *other].into_iter().max_by_key(writes)
        });
        whole.situations = in_both.collect();
        whole
    })
}
