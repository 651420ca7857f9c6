//! Applies command-line flags on top of a plan file.
//!
//! A flag normally overrides the file's setting. If the file lists its own faults, episodes or
//! scenario steps, however, those are never replaced, and a flag that conflicts with them is an
//! error.

use super::Plan;
use super::draft::Draft;
use super::error::PlanError;
use super::faults::FaultSource;
use super::injection::SpanRange;
use super::validation::validate;
use crate::target::Targets;
use ordeal_checker::render::counted;
use ordeal_nemesis::planner::Nemesis;

/// The result of validating a plan file with flags.
#[derive(Debug)]
pub(crate) struct Validated {
    pub(crate) plan: Plan,
    /// Whether the faults were just generated, and so may be generated again.
    pub(crate) is_generated: bool,
}

/// Validates the plan `file` with `flags` overriding its settings.
///
/// # Errors
/// The first invalid setting. If a flag conflicts with the file's faults, the error names the flag.
pub(crate) fn validate_with_flags(
    mut flags: Draft,
    mut file: Draft,
    targets: &Targets,
    fresh_seed: impl FnOnce() -> u64,
) -> Result<Validated, PlanError> {
    // A file may store that its episodes are played once, with `time` as a mere limit. `--time`
    // overrides that, and makes them repeat until the time is up, which is what `fills_time` means.
    let has_episode_settings = file.episode.is_some() || file.fills_time.is_some();
    if flags.time.is_some() && has_episode_settings {
        flags.fills_time = Some(true);
    }
    if flags.node_binary.is_some() || flags.node_flags.is_some() {
        // The file records under which faults its nodes promise to keep serving. Another binary or
        // other node flags may not keep that promise, so the run must not check it.
        file.availability = None;
    }

    let Some(file_faults) = FileFaults::of(&file) else {
        return validate_without_file_faults(flags, file, targets, fresh_seed);
    };

    file_faults.check_nemesis(&flags, &file)?;
    file_faults.check_timing(&flags, &file)?;
    match validate(flags.clone().or(file.clone()), targets, fresh_seed) {
        Ok(plan) => Ok(Validated {
            plan,
            is_generated: false,
        }),
        // This time is outside the range of every plan, so the file's faults are not the cause.
        Err(error @ PlanError::OutOfRange { key: "time", .. }) => Err(error),
        Err(error) => {
            let conflict = file_faults.find_conflicting_flag(&flags, file, targets);
            Err(conflict.unwrap_or(error))
        }
    }
}

/// Validates a `file` that lists no faults, so that none of the `flags` can conflict with it.
fn validate_without_file_faults(
    flags: Draft,
    mut file: Draft,
    targets: &Targets,
    fresh_seed: impl FnOnce() -> u64,
) -> Result<Validated, PlanError> {
    if flags.nemesis.is_some() {
        // An empty list, such as `fault = []`, requests a run without faults. `--nemesis` overrides
        // that request, so the list is removed and faults are generated.
        file.fault = None;
        file.episode = None;
    }
    let draft = flags.or(file);
    let needs_faults = !draft.lists_faults();
    let plan = validate(draft, targets, fresh_seed)?;

    // For `--defect`, validation may supply a built-in scenario that exposes the defect. Its steps
    // are fixed, so they do not count as generated.
    let is_generated = needs_faults && plan.faults.source() == FaultSource::Nemesis;
    Ok(Validated { plan, is_generated })
}

/// The explicit faults of a plan file, with which a flag may conflict.
struct FileFaults {
    /// The reason why a flag cannot select other faults.
    reason: String,
    /// The change to the file that would resolve a conflict.
    remedy: &'static str,
    /// Whether `--nemesis none` is accepted. It is for a scenario, whose steps need no nemesis.
    allows_no_nemesis: bool,
}

impl FileFaults {
    /// Describes the faults that `file` lists, or returns `None` if it lists none.
    fn of(file: &Draft) -> Option<Self> {
        if file.scenario.is_some() {
            return Some(FileFaults {
                reason: "it has a scenario".to_owned(),
                remedy: "change the plan's steps",
                allows_no_nemesis: true,
            });
        }

        let faults = file.fault.as_ref().map_or(0, Vec::len);
        let episodes = file.episode.as_ref().map_or(0, Vec::len);
        let (listed, remedy) = match (faults, episodes) {
            (0, 0) => return None,
            (0, _) => (
                counted(episodes, "episode"),
                "remove the plan's [[episode]] tables to generate new ones",
            ),
            _ => (
                counted(faults, "fault"),
                "remove the plan's [[fault]] tables to generate new faults",
            ),
        };
        Some(FileFaults {
            reason: format!("it already lists {listed}"),
            remedy,
            allows_no_nemesis: false,
        })
    }

    fn conflict(&self, flag: String, reason: String) -> PlanError {
        PlanError::FlagConflict {
            flag,
            reason,
            remedy: self.remedy,
        }
    }

    /// Rejects a duration or interval other than the one with which the faults were generated.
    fn check_timing(&self, flags: &Draft, file: &Draft) -> Result<(), PlanError> {
        let check = |flag: &str, requested: Option<SpanRange>, stored| match requested {
            Some(range) if requested != stored => {
                Err(self.conflict(format!("{flag} {range}"), self.reason.clone()))
            }
            _ => Ok(()),
        };
        check(
            "--fault-duration",
            flags.fault_duration,
            file.fault_duration,
        )?;
        check(
            "--fault-interval",
            flags.fault_interval,
            file.fault_interval,
        )
    }

    /// Rejects a `--nemesis` that requests other faults than those in the file.
    fn check_nemesis(&self, flags: &Draft, file: &Draft) -> Result<(), PlanError> {
        let none = Nemesis::None.name();
        match &flags.nemesis {
            None => Ok(()),
            Some(requested) if self.allows_no_nemesis && requested == none => Ok(()),
            // Repeating the file's own nemesis changes nothing. The exception is `none`: a file may
            // list faults under that name, but the flag requests a run without any.
            Some(requested) if file.nemesis.as_ref() == Some(requested) && requested != none => {
                Ok(())
            }
            Some(requested) => {
                Err(self.conflict(format!("--nemesis {requested}"), self.reason.clone()))
            }
        }
    }

    /// Finds out whether `--nodes` or `--time` conflicts with the file's faults, and returns an
    /// error that names the flag. A flag conflicts if the plan is valid without both flags, but
    /// invalid with that one.
    fn find_conflicting_flag(
        &self,
        flags: &Draft,
        file: Draft,
        targets: &Targets,
    ) -> Option<PlanError> {
        let without_both = Draft {
            nodes: None,
            time: None,
            ..flags.clone()
        };
        let without_both = without_both.or(file);
        let any_seed = || 0;
        // If the plan is invalid even without the two flags, neither is to blame.
        validate(without_both.clone(), targets, any_seed).ok()?;

        let conflict = |flag: String, draft: Draft| {
            let reason = validate(draft, targets, any_seed).err()?;
            Some(self.conflict(flag, reason.to_string()))
        };
        if let Some(nodes) = flags.nodes {
            let with_nodes = Draft {
                nodes: Some(nodes),
                ..without_both.clone()
            };
            if let Some(error) = conflict(format!("--nodes {nodes}"), with_nodes) {
                return Some(error);
            }
        }

        let time = flags.time?;
        let with_time = Draft {
            time: Some(time),
            ..without_both
        };
        conflict(format!("--time {time}"), with_time)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::plan::files::parse;
    use std::path::Path;

    /// Validates the plan `file` under `flags`, which are given as TOML.
    pub(in crate::plan) fn apply(flags: &str, file: &str) -> Result<Plan, PlanError> {
        let [flags, file] = [flags, file].map(|text| parse(text, Path::new("plan.toml")).unwrap());
        Ok(validate_with_flags(flags, file, &Targets::default(), || 7)?.plan)
    }

    const WITH_FAULT: &str = "nodes = 5\ntime = '12s'\nnemesis = 'mixed'\nseed = 1\n\
                              [[fault]]\nid = 1\nat_ms = 7000\nfor_ms = 2000\nfault = 'kill n4'\n";

    /// Asserts that the expected flag of each case conflicts with `file`. Returns the messages.
    fn conflicts(file: &str, cases: [(&str, &str); 3]) -> String {
        let messages = cases.map(|(flags, expected)| {
            let error = apply(flags, file).unwrap_err();
            let is_expected =
                matches!(&error, PlanError::FlagConflict { flag, .. } if flag == expected);
            assert!(is_expected, "{flags}: {error}");
            error.to_string()
        });
        messages.join("\n")
    }

    #[test]
    fn flags_never_change_the_faults_of_a_file() {
        let schedule = apply("", WITH_FAULT).unwrap().faults;
        assert_eq!(schedule.scheduled().len(), 1);
        for flags in "time = '20s'; seed = 2; nodes = 7; nemesis = 'mixed'; rate = 50".split("; ") {
            let kept = apply(flags, WITH_FAULT).unwrap().faults;
            assert_eq!(kept, schedule, "{flags}");
        }
        assert_eq!(apply("seed = 2", WITH_FAULT).unwrap().seed, 2);
        let cases = [
            ("nemesis = 'kill'", "--nemesis kill"),
            ("nodes = 3", "--nodes 3"),
            ("time = '8s'\nseed = 3", "--time 8s"),
        ];
        insta::assert_snapshot!(conflicts(WITH_FAULT, cases));
        // An error that the file has without any flags is not attributed to a flag.
        let error = apply("time = '20s'", &WITH_FAULT.replace("n4", "n9")).unwrap_err();
        assert!(matches!(error, PlanError::Schedule(_)), "{error}");
    }

    #[test]
    fn faults_are_generated_if_the_file_has_none() {
        let has_faults = |flags, file| !apply(flags, file).unwrap().classes().is_empty();
        assert!(has_faults("nemesis = 'kill'", "seed = 1"));
        assert!(has_faults("nemesis = 'kill'", "seed = 1\nfault = []"));
        assert!(has_faults("time = '20s'", "seed = 1"));
        assert!(!has_faults("time = '20s'", "seed = 1\nfault = []"));
    }

    #[test]
    fn flags_never_change_the_steps_of_a_scenario() {
        let file = "nodes = 3\n[scenario]\nname = 'x'\nsummary = 'x'\n\
                    [[scenario.step]]\ninject = 'kill n3'\n[[scenario.step]]\nwait = '5s'\n";
        assert!(apply("time = '20s'\nnemesis = 'none'", file).is_ok());
        let cases = [
            ("nemesis = 'kill'", "--nemesis kill"),
            ("nodes = 2", "--nodes 2"),
            ("time = '2s'", "--time 2s"),
        ];
        insta::assert_snapshot!(conflicts(file, cases));
    }
}
