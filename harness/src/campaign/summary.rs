//! Aggregates the outcomes of a campaign. The result does not depend on where or when the runs took
//! place.

use super::matrix::CaseEntry;
use super::outcome::{CaseOutcome, Signature};
use super::pairs::{self, SettingCoverage};
use crate::verdict::Exit;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The results of a campaign.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Summary {
    /// The total number of runs in the campaign.
    pub(crate) planned: usize,
    /// The number of runs that merged shards neither finished nor skipped because of their budget.
    pub(crate) missing: usize,
    /// The runs that are not valid, grouped by signature. The most severe group is first.
    pub(crate) groups: Vec<Group>,
    /// The results per combination, in campaign order.
    pub(crate) rows: Vec<Combination>,
    /// The themes that were tested with each setting that seeds vary.
    pub(crate) settings: Vec<SettingCoverage>,
    /// Every finished run, in campaign order.
    pub(crate) runs: Vec<CaseOutcome>,
}

/// Runs with the same signature and exit code.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Group {
    /// The shared signature.
    pub(crate) signature: Signature,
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
        let (mut rows, mut runs) = (Vec::<Combination>::new(), Vec::new());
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
                runs.push((*outcome).clone());
            }
        }
        Summary {
            planned: cases.len(),
            missing: 0,
            groups: groups(&runs),
            settings: pairs::coverage(cases, &runs),
            rows,
            runs,
        }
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

    /// Returns the exit status of each finished run.
    pub(crate) fn exits(&self) -> Vec<Exit> {
        self.runs.iter().map(CaseOutcome::ended).collect()
    }

    /// Returns the most severe exit status of all runs.
    pub(crate) fn exit(&self) -> Exit {
        // A campaign without finished runs, or with missing ones, must not pass.
        let none = if self.missing > 0 || self.runs.is_empty() && self.planned > 0 {
            Exit::Undecided
        } else {
            Exit::Valid
        };
        self.exits().into_iter().fold(none, Exit::worse)
    }
}

/// Groups runs by exit code and signature.
fn groups(runs: &[CaseOutcome]) -> Vec<Group> {
    let mut alike: BTreeMap<(u8, &Signature), Vec<CaseOutcome>> = BTreeMap::new();
    for run in runs {
        if let Some(signature) = &run.signature {
            let same = alike.entry((run.exit, signature)).or_default();
            same.push(run.clone());
        }
    }
    let mut groups = Vec::new();
    for ((_, signature), mut runs) in alike {
        runs.sort_by_key(CaseOutcome::length);
        let signature = signature.clone();
        groups.push(Group { signature, runs });
    }
    let severity = |group: &Group| group.runs[0].ended().severity();
    groups.sort_by_key(|group| (Reverse(severity(group)), group.runs[0].length()));
    groups
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::campaign::Campaign;
    use crate::target::Targets;

    /// Returns six cases and the outcomes of five of them.
    pub(crate) fn sample() -> (Vec<CaseEntry>, Vec<CaseOutcome>) {
        // A fault duration keeps the cases independent of the built-in themes.
        let campaign = "seeds = 3\nworkloads = ['register', 'set']\nrun.fault_duration = '1s'";
        let campaign: Campaign = toml::from_str(campaign).unwrap();
        let cases = campaign.cases(&Targets::default()).unwrap();
        let mut cases: Vec<CaseEntry> = cases.into_iter().map(|case| case.entry).collect();
        for (case, chosen) in cases.iter_mut().zip(["--a", "--b"]) {
            case.settings = ["--a", "--b", "--c"]
                .map(|it| (it.into(), it == chosen))
                .into();
            case.themes.insert("blackout".into());
        }
        cases[1].themes.insert("leader-churn".into());
        let signature = |axis: &str, kind: &str| {
            Some(Signature {
                axis: axis.into(),
                kind: kind.into(),
                cause: "partition".into(),
            })
        };
        let ends = [
            (0, None, 30),
            (2, signature("coverage", "faults"), 30),
            (1, signature("consistency", "nonlinearizable"), 20),
            (1, signature("durability", "lost_write"), 9),
            (1, signature("consistency", "nonlinearizable"), 7),
        ];
        let outcome =
            |(case, (exit, signature, took_ms)): (&CaseEntry, (u8, _, u64))| CaseOutcome {
                case: case.case.clone(),
                plan: case.plan.clone(),
                exit,
                summary: "a sample finding".into(),
                signature,
                operations: 100,
                took_ms,
                events: BTreeMap::new(),
                themes: ["blackout".into()].into(),
                unprivileged: exit == 0,
                kept: (exit > 0).then(|| format!("cases/{}/runs/latest", case.case).into()),
            };
        let outcomes = cases.iter().zip(ends).map(outcome).collect();
        (cases, outcomes)
    }

    #[test]
    fn groups_runs_by_signature_shortest_first() {
        let (cases, outcomes) = sample();
        let summary = Summary::of(&cases, &outcomes);
        assert_eq!((summary.planned, summary.runs.len()), (6, 5));
        assert_eq!(summary.exit(), Exit::Violated);
        let actual = summary.groups.iter().map(|group| {
            let took = group.runs.iter().map(|run| run.took_ms);
            (group.signature.kind.as_str(), took.collect::<Vec<_>>())
        });

        let expected = [
            ("nonlinearizable", vec![7, 20]),
            ("lost_write", vec![9]),
            ("faults", vec![30]),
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
