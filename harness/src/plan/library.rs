//! The built-in scenarios, and the lookup of a scenario by name or path.

use super::draft::Draft;
use super::embedded::embedded;
use super::error::PlanError;
use super::files;
use std::path::Path;

/// The name and source of each built-in scenario, in the order of `ordeal list`.
pub(crate) const SCENARIOS: &[(&str, &str)] = embedded![
    "scenarios":
    "s01-split-vote",
    "s02-leader-crash",
    "s03-old-leader-returns",
    "s04-isolated-node-rejoins",
    "disruptive-node",
    "s05-check-quorum",
    "deadlock",
    "s06-pre-vote-then-cut",
    "s07-pre-vote-stale-term",
    "s08-figure-8",
    "s09-divergent-logs",
    "s10-ack-then-crash",
    "s11-minority-leader",
    "stale-read",
    "s12-direct-switch",
    "s13-two-majorities",
    "old-majority",
    "s14-joint-consensus",
    "s15-leader-removes-itself",
    "s16-removed-node",
    "s17-snapshot-catch-up",
    "s18-transfer",
    "s19-wall-clock",
    "s20-power-loss-after-ack",
    "lying-disk",
    "failed-fsync",
    "s21-quorum-reads",
    "write-back",
    "s22-async-loss",
    "s23-semi-sync-loss",
    "s24-full-sync-outage",
    "s25-forwarded-write",
    "s26-session-retry",
];

/// Returns the built-in scenario `name`, or else reads `name` as the path of a scenario file.
///
/// # Errors
/// If the file is unreadable or invalid, or has no `[scenario]` table.
pub(crate) fn scenario(name: &Path) -> Result<Draft, PlanError> {
    let text_name = name.to_string_lossy();
    let known = SCENARIOS.iter().find(|(known, _)| *known == text_name);
    let draft = match known {
        Some((known, text)) => files::parse(text, Path::new(&format!("{known}.toml")))?,
        None => files::read(name)?,
    };
    if draft.scenario.is_none() {
        return Err(PlanError::Invalid(format!(
            "{text_name} has no [scenario] table; use `ordeal run` for a plan without one"
        )));
    }
    Ok(draft)
}

/// Returns the name of each built-in scenario, with its summary and expected exit code.
pub(crate) fn summaries() -> Vec<(&'static str, String)> {
    let summaries = SCENARIOS.iter().map(|(name, _)| {
        let table = scenario(Path::new(name))
            .ok()
            .and_then(|draft| draft.scenario);
        let table = table.expect("built-in scenarios are valid");
        (*name, format!("{} (exit {})", table.summary, table.exit()))
    });
    summaries.collect()
}

/// Returns true if `name` names a built-in scenario.
pub(crate) fn is_built_in(name: &Path) -> bool {
    SCENARIOS.iter().any(|(known, _)| name == Path::new(known))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::validate;
    use crate::target::Targets;
    use crate::tests::fuzz::fuzz;
    use ordeal_nemesis::scenario::{Script, Step};

    #[test]
    fn built_in_scenarios_validate_and_round_trip() {
        for (name, _) in SCENARIOS {
            let draft = scenario(Path::new(name)).unwrap();
            let plan = validate(draft, &Targets::default(), || 7).unwrap();
            assert_eq!(plan.nemesis_name(), *name);
            let stored = plan.to_toml();
            let reread = files::parse(&stored, Path::new("plan.toml")).unwrap();
            let reread = validate(reread, &Targets::default(), || 0).unwrap();
            assert_eq!(reread, plan, "{name}: {stored}");
        }
        assert_eq!(summaries().len(), SCENARIOS.len());
    }

    fn error_message(text: &str) -> String {
        let draft = files::parse(text, Path::new("my.toml"));
        let plan = draft.and_then(|draft| validate(draft, &Targets::default(), || 7));
        plan.unwrap_err().to_string()
    }

    #[test]
    fn invalid_scenarios_are_rejected_with_their_line() {
        let head = "[scenario]\nname = \"x\"\nsummary = \"y\"\n";
        let wait = "[[scenario.step]]\nwait = \"2s\"\n";
        let fault = "[[fault]]\nid = 1\nat_ms = 1\nfor_ms = 1\nfault = \"kill n1\"\n";
        let plans = [
            format!("{head}{wait}[[scenario.step]]\nheal = \"x\"\n"),
            format!("{head}[[scenario.step]]\nwait = \"sunshine\"\n"),
            format!("{head}[[scenario.step]]\nexpect = \"leader\"\nuntil = \"1s\"\n"),
            format!("{head}[[scenario.step]]\ninject = \"damage $majority: wipe\"\n"),
            head.to_owned(),
            format!("{head}exit = 4\n{wait}"),
            format!("time = \"1s\"\n{head}{wait}"),
            format!("nemesis = \"kill\"\n{head}{wait}"),
            format!("{head}{wait}{fault}"),
        ];
        let errors = plans.map(|text| format!("{text}=> {}\n", error_message(&text).trim_end()));
        insta::assert_snapshot!(errors.join("\n"));
    }

    /// Returns the TOML source of each step of each built-in scenario.
    fn steps() -> impl Iterator<Item = String> {
        let tables = SCENARIOS.iter();
        let steps = tables.flat_map(|(_, text)| text.split("[[scenario.step]]").skip(1));
        steps.map(str::to_owned)
    }

    #[test]
    fn steps_fuzzed() {
        fuzz("steps", steps(), |text| {
            let Ok(step) = toml::from_str::<Step>(text) else {
                return false;
            };
            assert!(!step.to_string().is_empty());
            let stored = toml::to_string(&step).unwrap();
            assert_eq!(toml::from_str::<Step>(&stored).unwrap(), step, "{stored}");
            let steps = vec![step; 2];
            let script = Script { steps };
            for count in [1, 2, 5, 50] {
                if let Err(error) = script.check(count) {
                    assert!([1, 2].contains(&error.step), "{error}");
                }
            }
            true
        });
    }
}
