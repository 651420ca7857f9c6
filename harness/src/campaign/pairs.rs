//! The pairs of a theme and a setting of the target that a campaign has covered.
//!
//! A *theme* is a dangerous situation, and a *round* is one attempt at it. A theme is covered with
//! a setting if a run with that setting had a round that counted toward the run's coverage.

use super::matrix::CaseEntry;
use super::outcome::CaseOutcome;
use std::collections::{BTreeMap, BTreeSet};

/// The themes that were tested with one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SettingCoverage {
    pub(crate) target: String,
    /// The setting: a node flag, its absence, or a cluster size.
    pub(crate) setting: String,
    /// The themes of which a round counted in a run with this setting.
    pub(crate) covered: BTreeSet<String>,
    /// The themes that were planned with this setting, but not covered.
    pub(crate) missing: BTreeSet<String>,
}

/// The themes of the runs that have one setting.
#[derive(Default)]
struct Themes {
    planned: BTreeSet<String>,
    /// Those of which a round counted.
    covered: BTreeSet<String>,
}

/// Returns the coverage of each setting that the targets of `cases` vary.
pub(super) fn coverage(cases: &[CaseEntry], runs: &[CaseOutcome]) -> Vec<SettingCoverage> {
    let counted_by_run = BTreeMap::from_iter(runs.iter().map(|run| (run.run(), &run.themes)));
    let mut by_target = BTreeMap::<&str, BTreeSet<String>>::new();
    let mut by_setting = BTreeMap::<(&str, &str), Themes>::new();
    for case in cases {
        let of_target = by_target.entry(&case.target).or_default();
        of_target.extend(case.themes.iter().cloned());

        for (setting, is_chosen) in &case.settings {
            // A setting is listed even if no run has it.
            let themes = by_setting.entry((&case.target, setting)).or_default();
            if !is_chosen {
                continue;
            }
            themes.planned.extend(case.themes.iter().cloned());
            if let Some(counted) = counted_by_run.get(&case.run()) {
                themes.covered.extend(counted.iter().cloned());
            }
        }
    }

    let mut coverages = Vec::new();
    for ((target, setting), Themes { planned, covered }) in by_setting {
        // If no run had the setting, every theme of the target is missing.
        let possible = if planned.is_empty() {
            &by_target[target]
        } else {
            &planned
        };
        coverages.push(SettingCoverage {
            target: target.to_owned(),
            setting: setting.to_owned(),
            missing: possible - &covered,
            covered,
        });
    }
    coverages
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::{Campaign, sample};
    use crate::target::Targets;

    #[test]
    fn pair_is_covered_by_a_counted_round_with_the_setting() {
        let (mut cases, mut runs) = sample();
        let names = |text: &str| BTreeSet::from_iter(text.split_whitespace().map(String::from));
        // The planned themes, the counted ones and the chosen settings of two runs.
        let each = [("a b", "a", "both first"), ("a b c", "b", "both")];
        for (index, (planned, counted, chosen)) in each.into_iter().enumerate() {
            let has = |name: &str| (name.to_owned(), chosen.contains(name));
            cases[index].settings = ["both", "first", "never"].map(has).into();
            cases[index].themes = names(planned);
            runs[index].themes = names(counted);
        }
        let actual = coverage(&cases[..2], &runs).into_iter();
        let actual = Vec::from_iter(actual.map(|row| (row.setting, row.covered, row.missing)));
        let expected = [
            ("both", "a b", "c"),
            ("first", "a", "b"),
            ("never", "", "a b c"),
        ];
        assert_eq!(
            actual,
            expected.map(|row| (row.0.into(), names(row.1), names(row.2)))
        );
    }

    #[test]
    fn cases_list_their_themes_and_one_size() {
        let campaign: Campaign = toml::from_str("seeds = 2").unwrap();
        for case in campaign.cases(&Targets::default()).unwrap() {
            let case = case.entry;
            let sizes = case
                .settings
                .iter()
                .filter(|setting| setting.0.ends_with(" nodes"));
            assert_eq!(sizes.filter(|size| *size.1).count(), 1, "{case:?}");
            assert!(case.themes.contains("random-faults"), "{case:?}");
        }
    }
}
