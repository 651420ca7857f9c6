//! Aggregates the outcomes of a campaign, and compares its findings with those of an earlier one.
//! The result does not depend on where or when the runs took place.
//!
//! A *finding* is a distinct violation. Its *signature* identifies it across runs, and its
//! *symptom* is the part of that which says what went wrong: the kind and the message. A finding is
//! *known* if the user has accepted it. The *baseline* is the earlier campaign.

use super::matrix::CaseEntry;
use super::outcome::CaseOutcome;
use super::pairs::{self, SettingCoverage};
use crate::finding::axis::Axis;
use crate::finding::known::KnownEntry;
use crate::finding::signature::Signature;
use crate::verdict::{DistinctFinding, Exit};
use ordeal_checker::finding::Validity;
use ordeal_checker::protocol::Situation;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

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
    /// The exit status of a run that has only this problem.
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

impl Combination {
    /// Returns the combination of `case`, without results.
    fn of(case: &CaseEntry) -> Self {
        Combination {
            target: case.target.clone(),
            workload: case.workload.clone(),
            nemesis: case.nemesis.clone(),
            exits: Vec::new(),
        }
    }

    fn includes(&self, case: &CaseEntry) -> bool {
        self.target == case.target && self.workload == case.workload && self.nemesis == case.nemesis
    }
}

/// The relation of a finding to an earlier campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trend {
    New,
    Recurring,
}

impl fmt::Display for Trend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Trend::New => "new",
            Trend::Recurring => "recurring",
        })
    }
}

/// The significance of a finding's absence from a later campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    /// Every run that had the finding was repeated, with a definite result.
    NoLongerSeen,
    NotRetested,
}

impl Absence {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Absence::NoLongerSeen => "no longer seen",
            Absence::NotRetested => "not retested",
        }
    }
}

/// The uses in a campaign of one excuse, which is a rule that says why a failure does not count.
#[derive(Default)]
pub(crate) struct ExcuseCount {
    pub(crate) failures: u64,
    /// The number of runs that have those failures.
    pub(crate) runs: usize,
}

impl Summary {
    /// Summarizes the `outcomes` that belong to `cases`, ignoring any others.
    pub(crate) fn of(cases: &[CaseEntry], outcomes: &[CaseOutcome]) -> Self {
        // A run can have several outcomes, if it was repeated or is in several merged journals.
        let mut done: BTreeMap<_, &CaseOutcome> = BTreeMap::new();
        for outcome in outcomes {
            let known = done.entry(outcome.run()).or_insert(outcome);
            *known = known.or(outcome);
        }

        let mut rows = Vec::<Combination>::new();
        let mut runs = Vec::new();
        let mut groups = Vec::new();
        for case in cases {
            let index = rows
                .iter()
                .position(|row| row.includes(case))
                .unwrap_or(rows.len());
            if index == rows.len() {
                rows.push(Combination::of(case));
            }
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
    pub(crate) fn excuses(&self) -> BTreeMap<&str, ExcuseCount> {
        let mut counts = BTreeMap::<_, ExcuseCount>::new();
        for (excuse, failures) in self.runs.iter().flat_map(|run| &run.excuses) {
            let count = counts.entry(excuse.as_str()).or_default();
            count.failures = count.failures.saturating_add(*failures);
            count.runs += 1;
        }
        counts
    }

    /// Returns the dangerous situations that the runs' protocol events could have shown, but that
    /// no run reached.
    pub(crate) fn unreached_situations(&self) -> Vec<Situation> {
        let is_unreached = |situation: &Situation| {
            let runs = self.runs.iter();
            let counts = runs.filter_map(|run| run.situations.get(situation.name()));
            // A run lists a situation only if its events could show it.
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

    /// Returns true if a run of `target` had a finding with exactly this `signature`.
    pub(crate) fn has_signature(&self, target: &str, signature: &Signature) -> bool {
        let mut own = self.findings().filter(|group| group.target == target);
        own.any(|group| group.signatures.contains_key(signature))
    }

    /// Returns the findings of `baseline` that this campaign lacks, and their significance.
    pub(crate) fn absences<'a>(&self, baseline: &'a Summary) -> Vec<(&'a Group, Absence)> {
        // The hash of a plan changes with the files of its target, so only the names are compared.
        let runs = self.runs.iter();
        let decided = runs.filter(|run| run.ended().validity() != Validity::Unknown);
        let decided = BTreeSet::from_iter(decided.map(|run| &run.case));
        let absence = |old: &'a Group| {
            if old.runs.iter().all(|run| decided.contains(&run.case)) {
                (old, Absence::NoLongerSeen)
            } else {
                (old, Absence::NotRetested)
            }
        };

        let is_absent =
            |old: &&Group| !self.findings().any(|new| new.is(&old.target, &old.symptom));
        baseline.findings().filter(is_absent).map(absence).collect()
    }
}

impl Group {
    /// Returns true for a violation, and false for the reason why runs have no definite result.
    pub(crate) fn is_finding(&self) -> bool {
        matches!(self.exit, Exit::Known | Exit::Violated | Exit::NoProgress)
    }

    /// Returns true if this is the finding with `symptom` in `target`.
    pub(crate) fn is(&self, target: &str, symptom: &Signature) -> bool {
        self.target == target && (self.symptom.repeats(symptom) || symptom.repeats(&self.symptom))
    }

    /// Returns whether `baseline` had this finding.
    ///
    /// If a known entry covered the symptom then and none does now, it may be another bug. It then
    /// counts as recurring only if a whole signature is the same.
    pub(crate) fn trend(&self, baseline: &Summary) -> Trend {
        let is_same_bug = |old: &Group| {
            let mut signatures = self.signatures.keys();
            let is_no_longer_known = self.known.is_none() && old.known.is_some();
            !is_no_longer_known
                || signatures.any(|signature| old.signatures.contains_key(signature))
        };
        let mut alike = baseline
            .findings()
            .filter(|old| old.is(&self.target, &self.symptom));
        if alike.any(is_same_bug) {
            Trend::Recurring
        } else {
            Trend::New
        }
    }
}

/// One problem of a run, which puts it into a group.
struct Problem {
    signature: Signature,
    /// The exit status of a run that has only this problem.
    exit: Exit,
    known: Option<KnownEntry>,
}

impl Problem {
    /// Returns the findings of `run`, and the reason for its status if they do not explain it.
    fn all_of(run: &CaseOutcome) -> Vec<Self> {
        let mut problems = Vec::from_iter(run.findings.iter().map(Problem::of_finding));
        let status = run.ended();
        let is_unexplained = problems.is_empty() || status == Exit::Undecided;
        if is_unexplained && let Some(ground) = &run.ground {
            problems.push(Problem {
                signature: ground.signature(status),
                exit: status,
                known: None,
            });
        }
        problems
    }

    fn of_finding(finding: &DistinctFinding) -> Self {
        let exit = match (&finding.known, finding.axis) {
            (Some(_), _) => Exit::Known,
            (None, Axis::Progress) => Exit::NoProgress,
            (None, _) => Exit::Violated,
        };
        Problem {
            signature: finding.signature.clone(),
            exit,
            known: finding.known.clone(),
        }
    }
}

/// Adds `run` to the group of each of its problems.
fn add_to_groups(groups: &mut Vec<Group>, target: &str, run: &CaseOutcome) {
    for Problem {
        signature,
        exit,
        known,
    } in Problem::all_of(run)
    {
        let symptom = signature.symptom();
        let is_same = |group: &Group| {
            group.target == target
                && group.symptom == symptom
                && group.exit == exit
                && group.known == known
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
        // Several findings of one run can belong to the same group, which lists the run once.
        if group.runs.last() != Some(run) {
            group.runs.push(run.clone());
        }
    }
}

/// Sorts the runs of each group by length, and the groups by severity and then by their shortest
/// run.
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

    #[test]
    fn findings_are_new_or_recurring() {
        let (cases, outcomes) = sample();
        // Run 2 has a stale read, and run 3 also a lost write.
        let [before, after] = [3, 4].map(|runs| Summary::of(&cases, &outcomes[..runs]));
        let trends = after
            .findings()
            .map(|group| format!("{} {}", group.trend(&before), group.symptom));
        let mut trends = Vec::from_iter(trends);
        trends.sort();
        assert_eq!(trends, ["new lost write", "recurring stale read"]);
        assert!(after.absences(&before).is_empty());
    }

    #[test]
    fn finding_is_no_longer_seen_only_if_its_run_was_repeated() {
        let (cases, outcomes) = sample();
        let baseline = Summary::of(&cases, &outcomes);
        // Only run 3 has a lost write.
        let absence = |exit_of_repetition: Option<u8>| {
            let mut repeated = outcomes[..3].to_vec();
            repeated.extend(exit_of_repetition.map(|exit| CaseOutcome {
                exit,
                findings: Vec::new(),
                ..outcomes[3].clone()
            }));
            let absences = Summary::of(&cases, &repeated).absences(&baseline);
            let labels = absences.iter();
            Vec::from_iter(labels.map(|(old, why)| format!("{}: {}", why.label(), old.symptom)))
        };

        assert_eq!(absence(Some(0)), ["no longer seen: lost write"]);
        for exit in [None, Some(2), Some(70)] {
            assert_eq!(absence(exit), ["not retested: lost write"], "{exit:?}");
        }
    }
}
