//! Expands a campaign into one plan for each seed × target × workload × nemesis × defect.
//!
//! Each such run is a *case*. A *nemesis* selects the faults, and a *theme* is a dangerous
//! situation that a run repeats in an *episode*. A `Draft` holds a plan's settings before they are
//! validated.

use crate::config::names;
use crate::config::span::Span;
use crate::config::toml_file;
use crate::config::unreadable::with_fix;
use crate::failure::Failure;
use crate::output::printable;
use crate::plan::{self, Draft, Plan, PlanError, PlanFile, Validated, read_named_files};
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
    /// A directory of plans that reproduced earlier bugs. They run before the seeds.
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
    /// For a run with episodes: each setting that seeds vary, such as a node flag or the cluster
    /// size, and whether this run has it.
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
#[derive(Clone, Copy, Default)]
struct CaseChoice<'a> {
    target: Option<&'a String>,
    workload: Option<&'a String>,
    nemesis: Option<&'a String>,
    defect: Option<&'a String>,
}

impl CaseChoice<'_> {
    /// Names the run with this choice and `seed`, for an error in its plan.
    fn describe(&self, seed: u64) -> String {
        let names = [self.target, self.workload, self.nemesis, self.defect];
        let names = names.into_iter().flatten().map(|name| format!("{name} "));
        format!("{}seed {seed}", names.collect::<String>())
    }
}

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
        campaign.resolve_paths(path.parent().unwrap_or(Path::new("")));
        Ok(campaign)
    }

    /// Makes the campaign's paths absolute. Relative ones start at `directory`.
    fn resolve_paths(&mut self, directory: &Path) {
        let paths = [&mut self.plan, &mut self.known, &mut self.regressions];
        for path in paths.into_iter().flatten() {
            *path = absolute(&directory.join(&*path));
        }

        let targets = self.targets.iter_mut().chain(&mut self.run.target);
        let workloads = self.workloads.iter_mut().chain(&mut self.run.workload);
        let nemeses = self.nemeses.iter_mut().chain(&mut self.run.nemesis);
        for name in targets.chain(workloads).chain(nemeses) {
            if names::is_path(name) {
                let path = absolute(&directory.join(&*name));
                *name = path.to_string_lossy().into_owned();
            }
        }
    }

    /// Serializes the campaign as a campaign file.
    pub(crate) fn to_toml(&self) -> String {
        toml::to_string(self).expect("a campaign can be represented as TOML")
    }

    /// Returns the runs of all seeds. They are ordered by seed, so that even a campaign that stops
    /// early covers every combination. Without `seeds`, returns only the runs of the first seed.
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
                let invalid = |error| invalid_run(&choice.describe(seed), error);
                let mut flags = self.flags(&choice, seed).map_err(invalid)?;
                // A search takes new seeds until its budget ends. It favors rounds whose steps are
                // generated at random, because repeating the fixed themes finds little more.
                let is_search = self.seeds.is_none();
                if is_search {
                    flags.favor_generated_rounds(&file);
                }

                let validated = plan::validate_with_flags(flags, file.clone(), targets, || seed);
                let Validated { plan, is_generated } = validated.map_err(invalid)?;
                cases.push(Case::new(plan, is_generated, &choice, targets));
            }
        }
        deduplicate(cases)
    }

    /// Rejects settings that conflict, and campaigns without an end or with too many runs.
    fn check(&self) -> Result<(), Failure> {
        if self.jobs == Some(0) {
            return Err(Failure::usage("`jobs` must be at least 1, got 0"));
        }
        if self.seeds.is_none() && self.budget.is_none() {
            let why =
                "the campaign has no end; add `seeds = N`, or a `budget` to take new seeds for";
            return Err(Failure::usage(why));
        }

        let run = &self.run;
        let conflict = |key: &str, list_key: &str| {
            Err(Failure::usage(format!(
                "`run.{key}` conflicts with `{list_key}`; remove one of them"
            )))
        };
        if run.seed.is_some() {
            return conflict("seed", "first_seed");
        }
        if run.target.is_some() && !self.targets.is_empty() {
            return conflict("target", "targets");
        }
        if run.workload.is_some() && !self.workloads.is_empty() {
            return conflict("workload", "workloads");
        }
        if run.nemesis.is_some() && !self.nemeses.is_empty() {
            return conflict("nemesis", "nemeses");
        }
        if run.defects.is_some() && !self.defects.is_empty() {
            return conflict("defects", "defects");
        }

        let lists = [&self.targets, &self.workloads, &self.nemeses, &self.defects];
        let sizes = lists.into_iter().map(|values| values.len().max(1) as u64);
        let count = sizes.fold(self.seeds.unwrap_or(1), u64::saturating_mul);
        if (1..=CASES_MAX).contains(&count) {
            Ok(())
        } else {
            Err(Failure::usage(format!(
                "a campaign must have 1 to {CASES_MAX} runs, got {count}; change `seeds`"
            )))
        }
    }

    /// Returns every combination of the campaign's lists.
    fn choices(&self) -> Vec<CaseChoice<'_>> {
        fn values(list: &[String]) -> Vec<Option<&String>> {
            match list {
                [] => vec![None],
                _ => list.iter().map(Some).collect(),
            }
        }

        let mut choices = Vec::new();
        for target in values(&self.targets) {
            for workload in values(&self.workloads) {
                for nemesis in values(&self.nemeses) {
                    for defect in values(&self.defects) {
                        choices.push(CaseChoice {
                            target,
                            workload,
                            nemesis,
                            defect,
                        });
                    }
                }
            }
        }
        choices
    }

    /// Returns the settings of one run, which override the campaign's `plan`.
    fn flags(&self, choice: &CaseChoice<'_>, seed: u64) -> Result<Draft, PlanError> {
        let mut draft = self.run.clone();
        draft.seed = Some(seed);
        draft.target = choice.target.cloned().or(draft.target);
        draft.workload = choice.workload.cloned().or(draft.workload);
        draft.nemesis = choice.nemesis.cloned().or(draft.nemesis);
        read_named_files(&mut draft)?;
        if let Some(defect) = choice.defect.filter(|defect| *defect != NONE) {
            draft.defects = Some(vec![defect.clone()]);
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

impl Case {
    /// Returns attempt `number` of the regression test `name`.
    pub(super) fn regression(name: &str, number: u32, plan: Plan, targets: &Targets) -> Self {
        let is_generated = false;
        let mut case = Case::new(plan, is_generated, &CaseChoice::default(), targets);
        case.is_regression = true;
        case.entry.case = format!("regression-{name}-{number}");
        case.entry.nemesis = format!("regression {name}");
        // A regression does not count toward the coverage of themes and settings.
        case.entry.themes.clear();
        case.entry.settings.clear();
        case
    }

    fn new(plan: Plan, is_generated: bool, choice: &CaseChoice<'_>, targets: &Targets) -> Self {
        // A mix of built-in workloads that comes from a file is named after that file.
        let is_built_in = plan.capabilities().has_built_in_operations;
        let mix = choice
            .workload
            .filter(|name| names::is_path(name) && is_built_in);
        let mix = mix.and_then(|path| Path::new(path).file_stem());
        let mix = mix.map(|stem| stem.to_string_lossy().into_owned());
        let target = plan.cluster.target.clone();
        let workload = mix.unwrap_or_else(|| plan.workload_name().to_owned());
        let nemesis = plan.nemesis_name();

        let mut parts = vec![target.clone(), workload.clone(), nemesis.clone()];
        // Include `none` too, to distinguish the runs with and without a defect.
        parts.extend(choice.defect.cloned());
        parts.push(plan.seed.to_string());

        // `seed::derive` serves here as a hash function that is the same on every machine.
        let identity = PlanFile::of(&plan).identity();
        let hash = seed::derive(0, &identity, 0).next_u64();
        let episodes = plan.faults.episodes();
        let settings = if episodes.is_empty() {
            BTreeMap::new()
        } else {
            plan.cluster
                .varied_settings(&*plan.resolve_target(targets).target)
        };

        Case {
            entry: CaseEntry {
                case: parts.join("-"),
                plan: format!("{hash:016x}"),
                target,
                workload,
                nemesis,
                themes: episodes
                    .iter()
                    .map(|episode| episode.theme.clone())
                    .collect(),
                settings,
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
