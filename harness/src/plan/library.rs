//! The scenarios that the binary brings along, and those in files.

use super::{Draft, PlanError, draft};
use std::path::Path;

/// Each name with the text of its file.
macro_rules! scenarios {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../scenarios/", $name, ".toml"))),)*]
    };
}

/// Name and text of each scenario, in the order in which they are listed.
pub(crate) const SCENARIOS: &[(&str, &str)] = scenarios![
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

/// The scenario of that name, or in that file.
///
/// # Errors
/// If there is neither, or it is no scenario.
pub(crate) fn scenario(name: &Path) -> Result<Draft, PlanError> {
    let word = name.to_string_lossy();
    let known = SCENARIOS.iter().find(|(known, _)| *known == word);
    let draft = match known {
        Some((known, text)) => draft::parse(text, Path::new(&format!("{known}.toml")))?,
        None => draft::read(name)?,
    };
    if draft.scenario.is_none() {
        return Err(PlanError::Invalid(format!(
            "{word} has no [scenario] in it; `ordeal run` runs plans"
        )));
    }
    Ok(draft)
}

/// What each scenario shows, and how it ends.
pub(crate) fn summaries() -> Vec<(&'static str, String)> {
    let told = SCENARIOS.iter().map(|(name, _)| {
        let head = scenario(Path::new(name))
            .ok()
            .and_then(|draft| draft.scenario);
        let head = head.expect("a test reads every scenario that is brought along");
        (*name, format!("{} (exit {})", head.summary, head.exit))
    });
    told.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::fuzz;
    use crate::target::Targets;
    use ordeal_nemesis::scenario::{Script, Step};

    #[test]
    fn every_scenario_that_is_brought_along_can_be_planned_and_is_stored_whole() {
        for (name, _) in SCENARIOS {
            let draft = scenario(Path::new(name)).unwrap();
            let plan = draft.validate(&Targets::default(), || 7).unwrap();
            assert_eq!(plan.scenario.as_ref().unwrap().name, *name);
            let stored = plan.to_toml();
            let again = draft::parse(&stored, Path::new("plan.toml")).unwrap();
            let again = again.validate(&Targets::default(), || 0).unwrap();
            assert_eq!(again, plan, "{name}: {stored}");
        }
        assert_eq!(summaries().len(), SCENARIOS.len());
    }

    fn refusal(text: &str) -> String {
        let draft = draft::parse(text, Path::new("my.toml"));
        let plan = draft.and_then(|draft| draft.validate(&Targets::default(), || 7));
        plan.unwrap_err().to_string()
    }

    #[test]
    fn a_wrong_scenario_is_refused_with_line_key_and_reason() {
        let head = "[scenario]\nname = \"x\"\nsummary = \"y\"\n";
        for (steps, words) in [
            (
                "[[scenario.step]]\nwait = \"1s\"\n[[scenario.step]]\nheal = \"x\"\n",
                &[
                    "my.toml, line 6",
                    "step 2, `heal`",
                    "no fault was injected as `x`",
                ][..],
            ),
            (
                "[[scenario.step]]\nwait = \"sunshine\"\n",
                &["line 5", "wait = \"sunshine\"", "is no condition"],
            ),
            (
                "[[scenario.step]]\nexpect = \"leader\"\nuntil = \"1s\"\n",
                &["line 6", "until", "unknown field"],
            ),
            (
                "[[scenario.step]]\ninject = \"damage $majority: wipe\"\n",
                &["may destroy 3 of 5 disks"],
            ),
            ("", &["a scenario has at least one step"]),
        ] {
            let told = refusal(&format!("{head}{steps}"));
            for word in words {
                assert!(told.contains(word), "{word:?} is not in {told}");
            }
        }
        let both = "nemesis = \"kill\"\n[scenario]\nname = \"x\"\nsummary = \"y\"\n\
                    [[scenario.step]]\nwait = \"1s\"\n";
        assert!(refusal(both).contains("nemesis"));
    }

    /// The steps of every scenario that is brought along, as they stand in a file.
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
                if let Err(wrong) = script.check(count) {
                    assert!([1, 2].contains(&wrong.step), "{wrong}");
                }
            }
            true
        });
    }
}
