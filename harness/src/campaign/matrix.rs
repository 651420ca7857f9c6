//! A campaign: seeds × targets × workloads × nemeses × defects, each a plan of its own.

use crate::failure::Failure;
use crate::names;
use crate::plan::{self, Draft, Plan, PlanError};
use crate::printable;
use crate::span::Span;
use crate::target::Targets;
use ordeal_workloads::seed;
use rand::Rng;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// A campaign, as a file has it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Campaign {
    /// How many seeds there are for each combination.
    pub(crate) seeds: u64,
    /// The first of them.
    #[serde(default = "one")]
    pub(crate) first_seed: u64,
    /// What is put on trial: names, or descriptions. Empty for what `run` or the plan says, as are
    /// all that follow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) targets: Vec<String>,
    /// What clients do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) workloads: Vec<String>,
    /// What is done to the targets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) nemeses: Vec<String>,
    /// Defects, one a run; `none` for a run without.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) defects: Vec<String>,
    /// How long runs are begun.
    pub(crate) budget: Option<Span>,
    /// How many at once; found out if absent.
    pub(crate) jobs: Option<u16>,
    /// Whether the first violation ends it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) stop_at_first: bool,
    /// A plan for all runs.
    pub(crate) plan: Option<PathBuf>,
    /// What else a plan may say, over that plan.
    #[serde(default)]
    pub(crate) run: Draft,
}

const fn one() -> u64 {
    1
}

/// The path as it is called from anywhere.
pub(crate) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// No defect, in the place of one.
const NONE: &str = "none";
/// A campaign is a short file.
const BYTES_MAX: u64 = 1 << 20;
/// More runs than anybody waits for.
const CASES_MAX: u64 = 1_000_000;

/// One run of a campaign.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Case {
    /// What it is called, and what it is about.
    pub(crate) entry: CaseEntry,
    /// What is done.
    pub(crate) plan: Plan,
    /// Whether its faults were drawn, and not given: a machine that cannot do all of them draws
    /// again.
    pub(crate) is_drawn: bool,
}

/// A run, as the list of a campaign's runs has it: all that is told of one that nobody has done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CaseEntry {
    /// What tells it from all others: `raft-register-mixed-17`.
    pub(crate) case: String,
    /// Its plan, in a few signs: another plan is another run.
    pub(crate) plan: String,
    /// What is put on trial.
    pub(crate) target: String,
    /// What clients do.
    pub(crate) workload: String,
    /// What is done to it.
    pub(crate) nemesis: String,
}

impl CaseEntry {
    /// What tells it from all others, those of other campaigns too.
    pub(crate) fn run(&self) -> (&str, &str) {
        (&self.case, &self.plan)
    }

    /// The folder of that run, from the campaign's on. A campaign that was changed has others, and
    /// takes nothing away from what was found before.
    pub(crate) fn place(&self) -> PathBuf {
        Path::new("cases").join(format!("{}-{}", self.case, self.plan))
    }
}

/// What tells one case from the next: a place in each row, where there is one.
type CaseChoice<'a> = [Option<&'a String>; 4];

impl Campaign {
    /// Reads a campaign's file; paths in it count from where it is.
    ///
    /// # Errors
    /// If it cannot be read, or is none.
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let shown = printable::path(path);
        let unread =
            |error: io::Error| Failure::usage(format!("cannot read the campaign {shown}: {error}"));
        let length = fs::metadata(path).map_err(unread)?.len();
        if length > BYTES_MAX {
            return Err(unread(io::ErrorKind::FileTooLarge.into()));
        }
        let text = fs::read_to_string(path).map_err(unread)?;
        let malformed = |error| Failure::usage(format!("{shown} is no campaign: {error}"));
        let mut campaign: Campaign = toml::from_str(&text).map_err(malformed)?;
        let folder = path.parent().unwrap_or(Path::new(""));
        campaign.plan = campaign.plan.map(|plan| absolute(&folder.join(plan)));
        let targets = campaign.targets.iter_mut().chain(&mut campaign.run.target);
        let workloads = campaign.workloads.iter_mut();
        let workloads = workloads.chain(&mut campaign.run.workload);
        for name in targets.chain(workloads).filter(|name| names::is_path(name)) {
            let path = absolute(&folder.join(&*name));
            *name = path.to_string_lossy().into_owned();
        }
        Ok(campaign)
    }

    /// The file's text.
    pub(crate) fn to_toml(&self) -> String {
        toml::to_string(self).expect("a campaign is made of TOML's own types")
    }

    /// Every run, in an order in which the first ones have some of everything.
    ///
    /// # Errors
    /// The first plan that cannot be.
    pub(crate) fn cases(&self, targets: &Targets) -> Result<Vec<Case>, Failure> {
        self.check()?;
        let file = self.plan.as_deref().map(plan::read).transpose();
        let wrong = |name: &str, error| Failure::usage(format!("run {name}: {error}"));
        let file = file
            .map_err(|error| wrong("file", error))?
            .unwrap_or_default();
        let mut cases = Vec::new();
        for seed in self.first_seed..self.first_seed.saturating_add(self.seeds) {
            for choice in self.choices() {
                let name = name_of(&choice, seed);
                let flags = self.flags(&choice, seed);
                let made =
                    flags.and_then(|flags| plan::over(flags, file.clone(), targets, || seed));
                let (plan, is_drawn) = made.map_err(|error| wrong(&name, error))?;
                cases.push(Case::new(plan, is_drawn, &choice));
            }
        }
        once(cases)
    }

    fn check(&self) -> Result<(), Failure> {
        let run = &self.run;
        let rows = self.rows();
        let twice = |key: &str, other: &str| {
            Failure::usage(format!(
                "`run.{key}` and `{other}` both say what every run has; leave one of them out"
            ))
        };
        if self.jobs == Some(0) {
            return Err(Failure::usage(
                "with `jobs = 0` no run would begin; say 1 or more",
            ));
        }
        if run.seed.is_some() {
            return Err(twice("seed", "first_seed"));
        }
        let keys = [
            (run.target.is_some(), "target", "targets"),
            (run.workload.is_some(), "workload", "workloads"),
            (run.nemesis.is_some(), "nemesis", "nemeses"),
            (run.defects.is_some(), "defects", "defects"),
        ];
        for ((is_set, key, other), row) in keys.into_iter().zip(rows) {
            if is_set && !row.is_empty() {
                return Err(twice(key, other));
            }
        }
        let sizes = rows.map(|row| row.len().max(1) as u64);
        let count = sizes.into_iter().fold(self.seeds, u64::saturating_mul);
        if (1..=CASES_MAX).contains(&count) {
            Ok(())
        } else {
            Err(Failure::usage(format!(
                "a campaign has 1 to {CASES_MAX} runs, and this one {count}; change `seeds`"
            )))
        }
    }

    fn rows(&self) -> [&Vec<String>; 4] {
        [&self.targets, &self.workloads, &self.nemeses, &self.defects]
    }

    fn choices(&self) -> Vec<CaseChoice<'_>> {
        let mut choices: Vec<CaseChoice<'_>> = vec![[None; 4]];
        let rows = self.rows().into_iter().enumerate();
        for (place, row) in rows.filter(|(_, row)| !row.is_empty()) {
            let mut with = Vec::new();
            for choice in choices {
                with.extend(row.iter().map(|name| {
                    let mut choice = choice;
                    choice[place] = Some(name);
                    choice
                }));
            }
            choices = with;
        }
        choices
    }

    /// What this run says over the plan of all.
    fn flags(&self, choice: &CaseChoice<'_>, seed: u64) -> Result<Draft, PlanError> {
        let mut draft = self.run.clone();
        let [target, workload, nemesis, defect] = choice.map(Option::<&String>::cloned);
        draft.seed = Some(seed);
        draft.target = target.or(draft.target);
        draft.workload = workload.or(draft.workload);
        draft.nemesis = nemesis.or(draft.nemesis);
        draft.read_files()?;
        if let Some(defect) = defect.filter(|defect| defect != NONE) {
            draft.defects = Some(vec![defect]);
        }
        Ok(draft)
    }
}

/// Each run once, where something was said twice.
fn once(cases: Vec<Case>) -> Result<Vec<Case>, Failure> {
    let (mut plans, mut different) = (BTreeMap::new(), Vec::new());
    for case in cases {
        let (name, plan, target) = (&case.entry.case, &case.entry.plan, &case.entry.target);
        match plans.insert(name.clone(), plan.clone()) {
            None => different.push(case),
            Some(known) if known == *plan => {}
            Some(_) => {
                return Err(Failure::usage(format!(
                    "two different runs are called {name}: two of `targets` are {target} both; \
                     give one of them another `name` in its target.toml"
                )));
            }
        }
    }
    Ok(different)
}

fn name_of(choice: &CaseChoice<'_>, seed: u64) -> String {
    let names = choice.iter().flatten().map(|name| format!("{name} "));
    format!("{}seed {seed}", names.collect::<String>())
}

impl Case {
    fn new(plan: Plan, is_drawn: bool, choice: &CaseChoice<'_>) -> Self {
        // Mixes are told apart by their files.
        let mix = choice[1].filter(|name| names::is_path(name));
        let mix = mix.and_then(|path| Path::new(path).file_stem());
        let mix = mix.map(|stem| stem.to_string_lossy().into_owned());
        let [target, workload, nemesis] = [
            plan.target.clone(),
            mix.unwrap_or_else(|| plan.workload.to_string()),
            plan.nemesis_name(),
        ];
        let mut words = vec![target.clone(), workload.clone(), nemesis.clone()];
        // A row with one defect in it has runs without any, too.
        words.extend(choice[3].cloned());
        words.push(plan.seed.to_string());
        let text = plan.to_toml();
        Case {
            entry: CaseEntry {
                case: words.join("-"),
                plan: format!("{:016x}", seed::derive(0, &text, 0).next_u64()),
                target,
                workload,
                nemesis,
            },
            plan,
            is_drawn,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::system::ready_made_files;

    fn cases(text: &str) -> Result<Vec<String>, String> {
        let campaign: Campaign = toml::from_str(text).map_err(|error| error.to_string())?;
        let cases = campaign.cases(&Targets::default());
        let names = cases.map(|cases| cases.into_iter().map(|case| case.entry.case).collect());
        names.map_err(|error| error.to_string())
    }

    #[test]
    fn a_campaign_is_all_combinations_seed_by_seed() {
        let text = "seeds = 2\nworkloads = [\"register\", \"set\"]\nnemeses = [\"kill\", \"none\"]";
        let expected = [
            "raft-register-kill-1",
            "raft-register-none-1",
            "raft-set-kill-1",
            "raft-set-none-1",
            "raft-register-kill-2",
            "raft-register-none-2",
            "raft-set-kill-2",
            "raft-set-none-2",
        ];
        assert_eq!(cases(text).unwrap(), expected);
        assert_eq!(
            cases("seeds = 1\nfirst_seed = 9").unwrap(),
            ["raft-mixed-mixed-9"]
        );
    }

    #[test]
    fn each_run_is_the_one_that_its_seed_alone_would_be() {
        let campaign: Campaign = toml::from_str("seeds = 3\n[run]\ntime = \"9s\"").unwrap();
        let targets = Targets::default();
        let cases = campaign.cases(&targets).unwrap();
        let alone = Draft {
            time: Some(Span::from_secs(9)),
            ..Draft::default()
        };
        let alone = alone.validate(&targets, || 3).unwrap();
        assert_eq!(cases[2].plan, alone);
        assert_ne!(cases[0].entry.plan, cases[1].entry.plan);
        let again: Campaign = toml::from_str(&campaign.to_toml()).unwrap();
        assert_eq!(again, campaign);
    }

    #[test]
    fn only_faults_that_nobody_gave_may_be_drawn_again() {
        let is_drawn = |text: &str| {
            let campaign: Campaign = toml::from_str(text).unwrap();
            campaign.cases(&Targets::default()).unwrap()[0].is_drawn
        };
        assert!(is_drawn("seeds = 1"));
        let fault = "id = 1\nat_ms = 10\nfor_ms = 500\nfault = \"kill n1\"";
        assert!(!is_drawn(&format!("seeds = 1\n[[run.fault]]\n{fault}")));
    }

    #[test]
    fn a_changed_campaign_leaves_alone_what_was_found_before() {
        let place = |text: &str| {
            let campaign: Campaign = toml::from_str(text).unwrap();
            let cases = campaign.cases(&Targets::default()).unwrap();
            (cases[0].entry.case.clone(), cases[0].entry.place())
        };
        let (case, first) = place("seeds = 1");
        let (same, second) = place("seeds = 1\n[run]\ntime = \"9s\"");
        assert_eq!(case, same);
        assert_ne!(first, second);
        assert_eq!(place("seeds = 2").1, first);
    }

    #[test]
    fn two_targets_of_one_name_are_not_taken_for_one() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in ready_made_files("etcd") {
            let text = text.replace("summary = \"", "summary = \"my own ");
            fs::write(folder.path().join(name), text).unwrap();
        }
        let path = folder.path().display();
        let own = format!("\"{path}\"");
        assert_eq!(
            cases(&format!("seeds = 1\ntargets = [{own}, {own}]")).unwrap(),
            ["etcd-mixed-mixed-1"]
        );
        let why = cases(&format!("seeds = 1\ntargets = [\"etcd\", {own}]")).unwrap_err();
        assert!(why.contains("two of `targets` are etcd both"), "{why}");
    }

    #[test]
    fn what_cannot_be_is_refused_before_anything_starts() {
        for (text, words) in [
            ("seeds = 0", "1 to 1000000 runs"),
            (
                "seeds = 9000000000000000000\nworkloads = [\"set\", \"register\"]",
                "1 to",
            ),
            ("seeds = 1\njobs = 0", "no run would begin"),
            ("seeds = 1\nseed = 1", "unknown field `seed`"),
            (
                "seeds = 1\nnemeses = [\"bad luck\"]",
                "run bad luck seed 1: there is no nemesis",
            ),
            ("seeds = 1\n[run]\nseed = 4", "`run.seed` and `first_seed`"),
            (
                "seeds = 1\n[run]\ntime = \"1ms\"",
                "time = 1ms is out of bounds",
            ),
        ] {
            let why = cases(text).unwrap_err();
            assert!(why.contains(words), "{text}: {why}");
        }
    }
}
