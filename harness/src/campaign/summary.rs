//! Aggregates the outcomes of a campaign. The result does not depend on where or when the runs took
//! place.

use super::matrix::CaseEntry;
use super::outcome::CaseOutcome;
use super::pairs::{self, SettingCoverage};
use crate::finding::axis::Axis;
use crate::finding::known::KnownEntry;
use crate::finding::signature::Signature;
use crate::verdict::{DistinctFinding, Exit};
use ordeal_checker::protocol::Situation;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The results of a campaign.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Summary {
    /// The total number of runs in the campaign.
    pub(crate) planned: usize,
    /// The number of runs that merged shards neither finished nor skipped because of their budget.
    pub(crate) missing: usize,
    /// The findings, and the reasons why runs were undecided. The most severe group is first.
    pub(crate) groups: Vec<Group>,
    /// The results per combination, in campaign order.
    pub(crate) rows: Vec<Combination>,
    /// The themes that were tested with each setting that seeds vary.
    pub(crate) settings: Vec<SettingCoverage>,
    /// Every finished run, in campaign order.
    pub(crate) runs: Vec<CaseOutcome>,
}

/// The runs of one target that have the same symptom. A run belongs to one group per finding.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Group {
    pub(crate) target: String,
    /// The part of the signatures that they share; see [`Signature::symptom`].
    pub(crate) symptom: Signature,
    /// The status that this alone gives a run.
    pub(crate) exit: Exit,
    /// The entry that covers the finding, if it is known.
    pub(crate) known: Option<KnownEntry>,
    /// The number of runs with each signature.
    pub(crate) signatures: BTreeMap<Signature, usize>,
    /// The runs, shortest first.
    pub(crate) runs: Vec<CaseOutcome>,
}

/// The results for one target, workload and nemesis.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Combination {
    /// The name of the target.
    pub(crate) target: String,
    /// The name of the workload.
    pub(crate) workload: String,
    /// The name of the nemesis.
    pub(crate) nemesis: String,
    /// The exit status of each finished run.
    pub(crate) exits: Vec<Exit>,
}

impl Summary {
    /// Summarizes the `outcomes` that belong to `cases`, ignoring any others.
    pub(crate) fn of(cases: &[CaseEntry], outcomes: &[CaseOutcome]) -> Self {
        let mut done: BTreeMap<_, &CaseOutcome> = BTreeMap::new();
        for outcome in outcomes {
            let known = done.entry(outcome.run()).or_insert(outcome);
            *known = known.or(outcome);
        }
        let mut rows = Vec::<Combination>::new();
        let mut runs = Vec::new();
        let mut groups = Vec::new();
        for case in cases {
            let row = Combination {
                target: case.target.clone(),
                workload: case.workload.clone(),
                nemesis: case.nemesis.clone(),
                exits: Vec::new(),
            };
            let is_same = |known: &Combination| {
                (&known.target, &known.workload, &known.nemesis)
                    == (&row.target, &row.workload, &row.nemesis)
            };
            let index = rows.iter().position(is_same).unwrap_or_else(|| {
                rows.push(row);
                rows.len() - 1
            });
            if let Some(outcome) = done.get(&case.run()) {
                rows[index].exits.push(outcome.ended());
                add_to_groups(&mut groups, &case.target, outcome);
                runs.push((*outcome).clone());
            }
        }
        Summary {
            planned: cases.len(),
            missing: 0,
            groups: sorted(groups),
            settings: pairs::coverage(cases, &runs),
            rows,
            runs,
        }
    }

    /// Returns the groups that are violations, known or not.
    pub(crate) fn findings(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().filter(|group| group.is_finding())
    }

    /// Returns those of `cases` that have no outcome.
    pub(crate) fn unfinished<'a>(&self, cases: &'a [CaseEntry]) -> Vec<&'a CaseEntry> {
        let finished: BTreeSet<_> = self.runs.iter().map(CaseOutcome::run).collect();
        let cases = cases.iter();
        cases
            .filter(|case| !finished.contains(&case.run()))
            .collect()
    }

    /// Returns the number of runs that reached each log event and coverage assertion.
    pub(crate) fn events(&self) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for (name, is_reached) in self.runs.iter().flat_map(|run| &run.events) {
            *counts.entry(name.as_str()).or_default() += usize::from(*is_reached);
        }
        counts
    }

    /// Returns, for each excuse that was applied, the numbers of its failures and of their runs.
    pub(crate) fn excuses(&self) -> BTreeMap<&str, (u64, usize)> {
        let mut counts = BTreeMap::<_, (u64, usize)>::new();
        for (excuse, count) in self.runs.iter().flat_map(|run| &run.excuses) {
            let (failures, runs) = counts.entry(excuse.as_str()).or_default();
            *failures = failures.saturating_add(*count);
            *runs += 1;
        }
        counts
    }

    /// Returns the dangerous situations that the runs' protocol events could have shown, but that
    /// no run reached.
    pub(crate) fn unreached_situations(&self) -> Vec<Situation> {
        let is_unreached = |situation: &Situation| {
            let runs = self.runs.iter();
            let counts = runs.filter_map(|run| run.situations.get(situation.name()));
            counts.max() == Some(&0)
        };
        Situation::ALL
            .iter()
            .copied()
            .filter(is_unreached)
            .collect()
    }

    /// Returns the exit status of each finished run.
    pub(crate) fn exits(&self) -> Vec<Exit> {
        self.runs.iter().map(CaseOutcome::ended).collect()
    }

    /// Returns the most severe exit status of all runs.
    pub(crate) fn exit(&self) -> Exit {
        // A campaign without finished runs, or with missing ones, must not pass.
        let has_no_results = self.runs.is_empty() && self.planned > 0;
        let at_best = if self.missing > 0 || has_no_results {
            Exit::Undecided
        } else {
            Exit::Valid
        };
        self.exits().into_iter().fold(at_best, Exit::worse)
    }
}

impl Group {
    /// Returns true for a violation, and false for the reason why runs have no definite result.
    pub(crate) fn is_finding(&self) -> bool {
        matches!(self.exit, Exit::Known | Exit::Violated | Exit::NoProgress)
    }
}

/// Adds `run` to the group of each of its findings, and to that of its ground if the findings do
/// not explain its status.
fn add_to_groups(groups: &mut Vec<Group>, target: &str, run: &CaseOutcome) {
    let of_finding = |finding: &DistinctFinding| {
        let exit = match (&finding.known, finding.axis) {
            (Some(_), _) => Exit::Known,
            (None, Axis::Progress) => Exit::NoProgress,
            (None, _) => Exit::Violated,
        };
        (finding.signature.clone(), exit, finding.known.clone())
    };
    let status = run.ended();
    let needs_ground = run.findings.is_empty() || status == Exit::Undecided;
    let ground = run.ground.iter().filter(|_| needs_ground);
    let ground = ground.map(|ground| (ground.signature(status), status, None));
    for (signature, exit, known) in run.findings.iter().map(of_finding).chain(ground) {
        let symptom = signature.symptom();
        let is_same = |group: &Group| {
            (&*group.target, &group.symptom) == (target, &symptom)
                && (group.exit, &group.known) == (exit, &known)
        };
        let index = groups.iter().position(is_same).unwrap_or(groups.len());
        if index == groups.len() {
            groups.push(Group {
                target: target.to_owned(),
                symptom,
                exit,
                known,
                signatures: BTreeMap::new(),
                runs: Vec::new(),
            });
        }
        let group = &mut groups[index];
        *group.signatures.entry(signature).or_default() += 1;
        if group.runs.last() != Some(run) {
            group.runs.push(run.clone());
        }
    }
}

fn sorted(mut groups: Vec<Group>) -> Vec<Group> {
    for group in &mut groups {
        group.runs.sort_by_key(CaseOutcome::length);
    }
    groups.sort_by_key(|group| (Reverse(group.exit.severity()), group.runs[0].length()));
    groups
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::campaign::Campaign;
    use crate::target::Targets;
    use crate::tests::parse;
    use serde_json::json;

    /// Returns six cases and the outcomes of five of them.
    pub(crate) fn sample() -> (Vec<CaseEntry>, Vec<CaseOutcome>) {
        // A fault duration keeps the cases independent of the built-in themes.
        let campaign = "seeds = 3\nworkloads = ['register', 'set']\nrun.fault_duration = '1s'";
        let campaign: Campaign = toml::from_str(campaign).unwrap();
        let cases = campaign.cases(&Targets::default()).unwrap();
        let mut cases: Vec<CaseEntry> = cases.into_iter().map(|case| case.entry).collect();
        for (case, chosen) in cases.iter_mut().zip(["--a", "--b"]) {
            case.settings = ["--a", "--b", "--c"]
                .map(|name| (name.into(), name == chosen))
                .into();
            case.themes.insert("blackout".into());
        }
        cases[1].themes.insert("leader-churn".into());
        let finding = |axis: &str, kind: &str, workload: &str| {
            let finding = json!({
                "axis": axis, "kind": kind, "workload": workload, "cause": "partition", "count": 1,
            });
            parse::<DistinctFinding>(finding)
        };
        let stale_read = |workload| finding("consistency", "stale read", workload);
        let lost_write = finding("durability", "lost write", "set");
        let ends = [
            (0, vec![], 30),
            (2, vec![], 30),
            (1, vec![stale_read("register")], 20),
            (1, vec![stale_read("set"), lost_write], 9),
            (1, vec![stale_read("register")], 7),
        ];
        let outcome = |(case, (exit, findings, took_ms)): (&CaseEntry, (u8, _, u64))| CaseOutcome {
            case: case.case.clone(),
            plan: case.plan.clone(),
            exit,
            summary: "a sample finding".into(),
            findings,
            ground: (exit == 2).then(|| parse(json!({ "axis": "coverage", "kind": "faults" }))),
            operations: 100,
            took_ms,
            excuses: BTreeMap::from_iter((exit != 1).then(|| ("disk_fault".into(), 2))),
            themes: ["blackout".into()].into(),
            share: None,
            unprivileged: exit == 0,
            kept: (exit > 0).then(|| format!("cases/{}/runs/latest", case.case).into()),
            ..CaseOutcome::default()
        };
        let outcomes = cases.iter().zip(ends).map(outcome).collect();
        (cases, outcomes)
    }

    #[test]
    fn every_finding_of_a_run_joins_its_group() {
        let (cases, outcomes) = sample();
        let summary = Summary::of(&cases, &outcomes);
        assert_eq!((summary.planned, summary.runs.len()), (6, 5));
        assert_eq!(summary.exit(), Exit::Violated);
        let actual = summary.groups.iter().map(|group| {
            let took = group.runs.iter().map(|run| run.took_ms);
            (group.symptom.to_string(), took.collect::<Vec<_>>())
        });

        let expected = [
            ("stale read".to_owned(), vec![7, 9, 20]),
            ("lost write".to_owned(), vec![9]),
            ("faults".to_owned(), vec![30]),
        ];
        assert_eq!(Vec::from_iter(actual), expected);
        let rows = summary
            .rows
            .iter()
            .map(|row| (row.workload.as_str(), row.exits.len()));
        assert_eq!(rows.collect::<Vec<_>>(), [("register", 3), ("set", 2)]);
    }

    #[test]
    fn summary_ignores_order_and_foreign_outcomes() {
        let (cases, mut outcomes) = sample();
        let summary = Summary::of(&cases, &outcomes);
        outcomes.reverse();
        outcomes.push(CaseOutcome {
            plan: "another".into(),
            exit: 3,
            ..outcomes[0].clone()
        });
        assert_eq!(Summary::of(&cases, &outcomes), summary);
    }

    #[test]
    fn worse_verdict_wins_between_duplicate_outcomes() {
        let (cases, outcomes) = sample();
        let ended = |exits: &[u8]| {
            let outcomes = exits.iter().map(|exit| CaseOutcome {
                exit: *exit,
                ..outcomes[0].clone()
            });
            Summary::of(&cases, &outcomes.collect::<Vec<_>>()).runs[0].exit
        };
        for (one, other, counts) in [(0, 1, 1), (3, 1, 1), (0, 2, 2), (64, 0, 0), (2, 70, 2)] {
            assert_eq!(ended(&[one, other]), counts, "{one} and {other}");
            assert_eq!(ended(&[other, one]), counts, "{other} and {one}");
        }
        assert_eq!(
            ended(&[64, 70]),
            70,
            "without a verdict, the later one wins"
        );
    }
}
