//! The built-in themes, and the validation of the user's own. A theme describes a dangerous
//! situation, such as repeated changes of the leader, that a run repeats for several rounds.

use super::embedded::embedded;
use super::error::PlanError;
use crate::config::names;
use ordeal_nemesis::internal::{ClusterModel, Theme};

/// The name and source of each built-in theme. Those that find most in a short time come first.
pub(crate) const THEMES: &[(&str, &str)] = embedded![
    "themes":
    "leader-churn",
    "deposed-leader",
    "partial-writes",
    "refused-writes",
    "stale-replicas",
    "blackout",
    "interrupted-moves",
    "busy-leader",
    "lagging-node",
    "random-faults",
    "bare-majority",
    "interrupted-writes",
    "contested-election",
    "growing-delay",
    "late-messages",
    "returning-leader",
    "skewed-clocks",
    "own-operations",
    "changing-members",
    "stale-logs",
    "stale-messages",
    "unfinished-changes",
    "held-steps",
    // A campaign with a time budget extends this theme so much that a time limit would cut off the
    // themes after it. Only `damaged-log`, which must come last, follows it.
    "terms",
    "damaged-log",
];

/// The themes that run only by their name, because `busy-leader` covers them.
pub(crate) const OPTIONAL_THEMES: [&str; 2] = ["late-messages", "skewed-clocks"];

/// Returns the built-in themes, in the order of [`THEMES`].
pub(crate) fn built_in_themes() -> Vec<Theme> {
    let parse = |(_, text): &(&str, &str)| toml::from_str(text).expect("built-in themes are valid");
    THEMES.iter().map(parse).collect()
}

/// Returns the user's `own` themes, and then the built-in ones.
///
/// A theme with the name of a built-in one replaces it at the same position, because its steps may
/// rely on the election times that the earlier themes have measured.
pub(super) fn with_built_in_themes(own: &[Theme]) -> Vec<Theme> {
    let mut built_in = built_in_themes();
    built_in.retain(|theme| own.iter().all(|other| other.name != theme.name));
    let mut all = [own, &built_in].concat();
    // A new theme has no position, and `None` sorts before all positions.
    all.sort_by_key(|theme| THEMES.iter().position(|(name, _)| *name == theme.name));
    all
}

/// Checks a theme that the user wrote.
pub(super) fn check(theme: &Theme, model: &ClusterModel) -> Result<(), PlanError> {
    let check = || {
        if names::nemeses().any(|name| name == theme.name) {
            return Err("a nemesis has this name; choose another".to_owned());
        }
        for name in theme.workloads() {
            names::workload(name).map_err(|error| error.to_string())?;
        }
        theme.check(model)
    };
    check().map_err(|why| PlanError::Invalid(format!("theme {}: {why}", theme.name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::internal::Topology;
    use std::path::Path;

    fn check(theme: &Theme) -> Result<(), PlanError> {
        super::check(theme, &ClusterModel::new(Topology::uniform(3)))
    }

    #[test]
    fn built_in_themes_are_valid_and_named_after_their_files() {
        for ((name, _), theme) in THEMES.iter().zip(built_in_themes()) {
            assert_eq!(theme.name, *name);
            check(&theme).unwrap();
        }
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("themes");
        assert_eq!(files.read_dir().unwrap().count(), THEMES.len());
    }

    #[test]
    fn repeated_lines_appear_that_often_in_a_round() {
        let plan = crate::tests::plan("nemesis = 'growing-delay'; nodes = 3").unwrap();
        let round = &plan.faults.episodes()[0].rounds[0];
        assert_eq!(round.fault_count(), 1 + 10 + 1);
    }

    #[test]
    fn invalid_line_is_found_in_any_alternative() {
        let theme = |line: &str| {
            let steps = format!("['inject kill n1', {{ first = ['wait 1s', '{line}'] }}]");
            toml::from_str(&format!(
                "name = 'a'\nsummary = 'a'\nrounds = 1\nsteps = {steps}"
            ))
        };
        check(&theme("inject pause $leader").unwrap()).unwrap();
        for line in ["inject puase $leader", "inject disk n1: slow", "wait soon"] {
            let error = check(&theme(line).unwrap()).unwrap_err().to_string();
            assert!(error.contains(line), "{error}");
        }
        for (line, word) in [
            ("inject {kill|pause|stop|paws} $leader", "`paws`"),
            ("inject kill $leader for {1s|2s|3}", "`3`"),
            ("inject random node for good", "`good`"),
            ("inject kill ${leader|laeder}", "`laeder`"),
            ("inject kill $leader of nowhere", "`nowhere`"),
            ("admin {transfer|kill} n2", "`inject`"),
            ("wait ok {1..4000000000}", "1000000"),
        ] {
            let error = check(&theme(line).unwrap()).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }

    #[test]
    fn error_points_at_the_invalid_item() {
        for item in ["{ repeat = 0, steps = [] }", "{ anny = [] }", "7"] {
            let text = format!("steps = ['heal all', [{item}]]");
            let error = toml::from_str::<Theme>(&text).unwrap_err();
            assert_eq!(error.span().map(|span| span.start), text.find(item));
        }
    }

    #[test]
    fn error_abridges_a_huge_step() {
        for part in ["x", "x "] {
            let fault = part.repeat(10_000);
            let text = format!("name = 'a'\nsummary = 'a'\nrounds = 1\nsteps = ['inject {fault}']");
            let error = check(&toml::from_str(&text).unwrap()).unwrap_err();
            assert!(error.to_string().len() < 2100);
        }
    }
}
