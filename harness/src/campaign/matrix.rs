//! Expands a campaign into one plan for each seed × target × workload × nemesis × defect.

use crate::config::names;
use crate::config::span::Span;
use crate::config::toml_file;
use crate::config::unreadable::with_fix;
use crate::failure::Failure;
use crate::output::printable;
use crate::plan::{self, Draft, Plan, PlanError};
use crate::target::Targets;
use ordeal_workloads::seed;
use rand::Rng;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The contents of a campaign file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Campaign {
    /// The number of seeds for each combination. Without it, the campaign takes new seeds until its
    /// budget ends.
    pub(crate) seeds: Option<u64>,
    /// The first seed.
    #[serde(default = "one")]
    pub(crate) first_seed: u64,
    /// Target names or paths. If this or one of the next three lists is empty, `run` or `plan`
    /// supplies the value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) targets: Vec<String>,
    /// Workload names, or paths of workload files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) workloads: Vec<String>,
    /// Names of nemeses or themes, or paths of theme files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) nemeses: Vec<String>,
    /// Seeded defects, one per run. `none` selects a run without a defect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) defects: Vec<String>,
    /// The time after which no more runs are started.
    pub(crate) budget: Option<Span>,
    /// The number of concurrent runs. If absent, it adapts to the machine's load.
    pub(crate) jobs: Option<u16>,
    /// Whether to stop at the first violation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) stop_at_first: bool,
    /// A plan file on which all runs are based.
    pub(crate) plan: Option<PathBuf>,
    /// The file of known findings, instead of the one next to each `target.toml`.
    pub(crate) known: Option<PathBuf>,
    /// A directory of plans that run before the seeds.
    pub(crate) regressions: Option<PathBuf>,
    /// Plan settings that override `plan`.
    #[serde(default)]
    pub(crate) run: Draft,
}

const fn one() -> u64 {
    1
}

/// Returns `path` as an absolute path, or unchanged if that fails.
pub(crate) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// The entry of `defects` that selects no defect.
const NONE: &str = "none";
/// The maximum size of a campaign file.
const BYTES_MAX: u64 = 1 << 20;
/// The maximum number of runs in a campaign.
const CASES_MAX: u64 = 1_000_000;

/// One run of a campaign.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Case {
    /// The run's identity.
    pub(crate) entry: CaseEntry,
    /// The run's plan.
    pub(crate) plan: Plan,
    /// Whether the schedule was generated rather than given. If so, a machine that lacks some of
    /// its faults generates it again without them.
    pub(crate) is_generated: bool,
    /// Whether the plan comes from the directory of regressions.
    pub(crate) is_regression: bool,
}

/// The identity of a run, as listed in `cases.jsonl`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CaseEntry {
    /// The run's name, unique within the campaign: `raft-register-mixed-17`.
    pub(crate) case: String,
    /// A hash of the plan. A changed plan is a different run.
    pub(crate) plan: String,
    /// The name of the target.
    pub(crate) target: String,
    /// The name of the workload.
    pub(crate) workload: String,
    /// The name of the nemesis.
    pub(crate) nemesis: String,
    /// The themes of the run's episodes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) themes: BTreeSet<String>,
    /// For a run with episodes: each setting that seeds vary, and whether the run has it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) settings: BTreeMap<String, bool>,
}

impl CaseEntry {
    /// Returns the key that identifies this run, even across campaigns.
    pub(crate) fn run(&self) -> (&str, &str) {
        (&self.case, &self.plan)
    }

    /// Returns the run's directory, relative to the campaign's. It includes the plan's hash, so
    /// editing a campaign never overwrites earlier results.
    pub(crate) fn directory(&self) -> PathBuf {
        Path::new("cases").join(format!("{}-{}", self.case, self.plan))
    }
}

/// One combination of target, workload, nemesis and defect. An empty list gives `None`.
type CaseChoice<'a> = [Option<&'a String>; 4];

impl Campaign {
    /// Reads a campaign file, and resolves its paths relative to the file's directory.
    ///
    /// # Errors
    /// If the file cannot be read or parsed.
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let shown = printable::path(path);
        let unread = |error: io::Error| {
            let error = with_fix(path, &error);
            Failure::usage(format!("cannot read the campaign {shown}: {error}"))
        };
        let length = fs::metadata(path).map_err(unread)?.len();
        if length > BYTES_MAX {
            return Err(unread(io::ErrorKind::FileTooLarge.into()));
        }
        let text = fs::read_to_string(path).map_err(unread)?;
        if plan::is_blank(&text) {
            let message = "the campaign is empty; add a key such as `seeds`";
            return Err(Failure::in_file(path, message));
        }
        let malformed = |error| Failure::usage(format!("invalid campaign file {shown}: {error}"));
        let mut campaign: Campaign = toml_file::parse(&text).map_err(malformed)?;
        let directory = path.parent().unwrap_or(Path::new(""));
        let paths = [
            &mut campaign.plan,
            &mut campaign.known,
            &mut campaign.regressions,
        ];
        for path in paths.into_iter().flatten() {
            *path = absolute(&directory.join(&*path));
        }
        let targets = campaign.targets.iter_mut().chain(&mut campaign.run.target);
        let workloads = campaign.workloads.iter_mut();
        let workloads = workloads.chain(&mut campaign.run.workload);
        let nemeses = campaign.nemeses.iter_mut().chain(&mut campaign.run.nemesis);
        for name in targets
            .chain(workloads)
            .chain(nemeses)
            .filter(|name| names::is_path(name))
        {
            let path = absolute(&directory.join(&*name));
            *name = path.to_string_lossy().into_owned();
        }
        Ok(campaign)
    }

    /// Serializes the campaign as a campaign file.
    pub(crate) fn to_toml(&self) -> String {
        toml::to_string(self).expect("a campaign can be represented as TOML")
    }

    /// Returns the runs of all seeds, in their order, so that a partial campaign covers every
    /// combination. Without `seeds`, returns only those of the first seed.
    ///
    /// # Errors
    /// If the campaign or one of its plans is invalid.
    pub(crate) fn cases(&self, targets: &Targets) -> Result<Vec<Case>, Failure> {
        self.check()?;
        let end = self.first_seed.saturating_add(self.seeds.unwrap_or(1));
        self.cases_of(self.first_seed..end, targets)
    }

    /// Returns the runs with these `seeds`.
    ///
    /// # Errors
    /// If one of their plans is invalid.
    pub(crate) fn cases_of(
        &self,
        seeds: Range<u64>,
        targets: &Targets,
    ) -> Result<Vec<Case>, Failure> {
        let file = self.plan.as_deref().map(plan::read).transpose();
        let invalid_run = |name: &str, error| Failure::usage(format!("run {name}: {error}"));
        let file = file
            .map_err(|error| invalid_run("file", error))?
            .unwrap_or_default();
        let mut cases = Vec::new();
        for seed in seeds {
            for choice in self.choices() {
                let name = name_of(&choice, seed);
                let flags = self.flags(&choice, seed);
                let planned = flags.and_then(|mut flags| {
                    if self.seeds.is_none() {
                        flags.favor_generated_rounds(&file);
                    }
                    plan::over(flags, file.clone(), targets, || seed)
                });
                let (plan, is_generated) = planned.map_err(|error| invalid_run(&name, error))?;
                cases.push(Case::new(plan, is_generated, &choice, targets));
            }
        }
        deduplicate(cases)
    }

    fn check(&self) -> Result<(), Failure> {
        let run = &self.run;
        let dimensions = self.dimensions();
        let conflict = |key: &str, list_key: &str| {
            Failure::usage(format!(
                "`run.{key}` conflicts with `{list_key}`; remove one of them"
            ))
        };
        if self.jobs == Some(0) {
            return Err(Failure::usage("`jobs` must be at least 1, got 0"));
        }
        if self.seeds.is_none() && self.budget.is_none() {
            let why =
                "the campaign has no end; add `seeds = N`, or a `budget` to take new seeds for";
            return Err(Failure::usage(why));
        }
        if run.seed.is_some() {
            return Err(conflict("seed", "first_seed"));
        }
        let keys = [
            (run.target.is_some(), "target", "targets"),
            (run.workload.is_some(), "workload", "workloads"),
            (run.nemesis.is_some(), "nemesis", "nemeses"),
            (run.defects.is_some(), "defects", "defects"),
        ];
        for ((is_set, key, list_key), values) in keys.into_iter().zip(dimensions) {
            if is_set && !values.is_empty() {
                return Err(conflict(key, list_key));
            }
        }
        let sizes = dimensions.map(|values| values.len().max(1) as u64);
        let count = sizes
            .into_iter()
            .fold(self.seeds.unwrap_or(1), u64::saturating_mul);
        if (1..=CASES_MAX).contains(&count) {
            Ok(())
        } else {
            Err(Failure::usage(format!(
                "a campaign must have 1 to {CASES_MAX} runs, got {count}; change `seeds`"
            )))
        }
    }

    /// Returns the lists whose values are combined, in the order of a [`CaseChoice`].
    fn dimensions(&self) -> [&Vec<String>; 4] {
        [&self.targets, &self.workloads, &self.nemeses, &self.defects]
    }

    /// Returns the Cartesian product of the dimensions.
    fn choices(&self) -> Vec<CaseChoice<'_>> {
        let mut choices: Vec<CaseChoice<'_>> = vec![[None; 4]];
        let dimensions = self.dimensions().into_iter().enumerate();
        for (position, values) in dimensions.filter(|(_, values)| !values.is_empty()) {
            let mut extended = Vec::new();
            for choice in choices {
                extended.extend(values.iter().map(|name| {
                    let mut choice = choice;
                    choice[position] = Some(name);
                    choice
                }));
            }
            choices = extended;
        }
        choices
    }

    /// Returns the settings of one run, which override the campaign's `plan`.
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

/// Removes duplicate runs. Fails if two different runs have the same name.
fn deduplicate(cases: Vec<Case>) -> Result<Vec<Case>, Failure> {
    let mut plans = BTreeMap::new();
    let mut distinct = Vec::new();
    for case in cases {
        let name = &case.entry.case;
        let plan = &case.entry.plan;
        let target = &case.entry.target;
        match plans.insert(name.clone(), plan.clone()) {
            None => distinct.push(case),
            Some(known) if known == *plan => {}
            Some(_) => {
                return Err(Failure::usage(format!(
                    "two different runs are named {name}, because two entries of `targets` are \
                     both named {target}; change `name` in one target.toml"
                )));
            }
        }
    }
    Ok(distinct)
}

fn name_of(choice: &CaseChoice<'_>, seed: u64) -> String {
    let names = choice.iter().flatten().map(|name| format!("{name} "));
    format!("{}seed {seed}", names.collect::<String>())
}

impl Case {
    /// Returns attempt `number` of the regression test `name`.
    pub(super) fn regression(name: &str, number: u32, plan: Plan, targets: &Targets) -> Self {
        let is_generated = false;
        let mut case = Case::new(plan, is_generated, &[None; 4], targets);
        case.is_regression = true;
        case.entry.case = format!("regression-{name}-{number}");
        case.entry.nemesis = format!("regression {name}");
        (case.entry.themes, case.entry.settings) = Default::default();
        case
    }

    fn new(plan: Plan, is_generated: bool, choice: &CaseChoice<'_>, targets: &Targets) -> Self {
        let [_, chosen_workload, _, chosen_defect] = *choice;
        // A mix is named after its file.
        let is_built_in = plan.capabilities().has_built_in_operations;
        let mix = chosen_workload.filter(|name| names::is_path(name) && is_built_in);
        let mix = mix.and_then(|path| Path::new(path).file_stem());
        let mix = mix.map(|stem| stem.to_string_lossy().into_owned());
        let target = plan.cluster.target.clone();
        let workload = mix.unwrap_or_else(|| plan.workload_name().to_owned());
        let nemesis = plan.nemesis_name();
        let mut parts = vec![target.clone(), workload.clone(), nemesis.clone()];
        // Include `none` too, to distinguish the runs with and without a defect.
        parts.extend(chosen_defect.cloned());
        parts.push(plan.seed.to_string());
        let text = plan.identity();
        let episodes = plan.faults.episodes();
        let settings = episodes
            .first()
            .map(|_| plan.settings(&*plan.resolve_target(targets).target));
        Case {
            entry: CaseEntry {
                case: parts.join("-"),
                plan: format!("{:016x}", seed::derive(0, &text, 0).next_u64()),
                target,
                workload,
                nemesis,
                themes: episodes
                    .iter()
                    .map(|episode| episode.theme.clone())
                    .collect(),
                settings: settings.unwrap_or_default(),
            },
            plan,
            is_generated,
            is_regression: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::system::built_in_files;
    use crate::tests::plan;

    fn expand(text: &str) -> Result<Vec<Case>, String> {
        let campaign: Campaign = toml::from_str(text).map_err(|error| error.to_string())?;
        let cases = campaign.cases(&Targets::default());
        cases.map_err(|error| error.to_string())
    }

    fn cases(text: &str) -> Result<Vec<String>, String> {
        Ok(expand(text)?
            .into_iter()
            .map(|case| case.entry.case)
            .collect())
    }

    #[test]
    fn expands_all_combinations_seed_by_seed() {
        let text = "seeds = 2\nworkloads = [\"register\", \"set\"]\nnemeses = [\"kill\", \"none\"]";
        let each = ["register-kill", "register-none", "set-kill", "set-none"];
        let expected = [1, 2].map(|seed| each.map(|name| format!("raft-{name}-{seed}")));
        assert_eq!(cases(text).unwrap(), expected.concat());
        let names = cases("seeds = 1\nfirst_seed = 9").unwrap();
        assert_eq!(names, ["raft-mixed-mixed-9"]);
    }

    #[test]
    fn case_equals_single_run_with_its_seed() {
        let campaign: Campaign = toml::from_str("seeds = 3\n[run]\ntime = \"9s\"").unwrap();
        let cases = campaign.cases(&Targets::default()).unwrap();
        assert_eq!(cases[2].plan, plan("seed = 3; time = '9s'").unwrap());
        assert_ne!(cases[0].entry.plan, cases[1].entry.plan);
        let again: Campaign = toml::from_str(&campaign.to_toml()).unwrap();
        assert_eq!(again, campaign);
    }

    #[test]
    fn explicit_faults_are_never_regenerated() {
        let is_generated = |text: &str| expand(text).unwrap()[0].is_generated;
        assert!(is_generated("seeds = 1"));
        let fault = "id = 1\nat_ms = 10\nfor_ms = 500\nfault = \"kill n1\"";
        assert!(!is_generated(&format!("seeds = 1\n[[run.fault]]\n{fault}")));
    }

    #[test]
    fn changed_plan_gets_a_new_directory() {
        let entry = |text| expand(text).unwrap().remove(0).entry;
        let [first, changed] = ["seeds = 1", "seeds = 1\n[run]\ntime = '9s'"].map(entry);
        assert_eq!(first.case, changed.case);
        assert_ne!(first.directory(), changed.directory());
        assert_eq!(entry("seeds = 2").directory(), first.directory());
    }

    #[test]
    fn different_targets_cannot_share_a_name() {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in built_in_files("etcd") {
            let text = text.replace("summary = \"", "summary = \"my own ");
            fs::write(directory.path().join(name), text).unwrap();
        }
        let path = directory.path().display();
        let own = format!("\"{path}\"");
        assert_eq!(
            cases(&format!("seeds = 1\ntargets = [{own}, {own}]")).unwrap(),
            ["etcd-mixed-mixed-1"]
        );
        let why = cases(&format!("seeds = 1\ntargets = [\"etcd\", {own}]")).unwrap_err();
        insta::assert_snapshot!(why);
    }

    #[test]
    fn invalid_campaigns_are_rejected() {
        let invalid = [
            "seeds = 0",
            "seeds = 9000000000000000000\nworkloads = [\"set\", \"register\"]",
            "seeds = 1\njobs = 0",
            "seeds = 1\nseed = 1",
            "seeds = 1\nnemeses = [\"bad luck\"]",
            "seeds = 1\n[run]\nseed = 4",
            "seeds = 1\n[run]\ntime = \"1ms\"",
        ];
        let errors = invalid.map(|text| format!("{text:?} => {}", cases(text).unwrap_err()));
        insta::assert_snapshot!(errors.join("\n"));
    }
}
