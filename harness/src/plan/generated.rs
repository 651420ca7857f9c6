//! The rounds whose steps are generated during a run.

use super::faults::{Episodes, FaultSource as _};
use super::themes::built_in_themes;
use super::{Draft, Plan};
use ordeal_nemesis::internal::{Episode, EpisodeRecord, Theme};

/// The built-in theme that has generated rounds.
const THEME: &str = "terms";

impl Draft {
    /// Gives generated rounds about half of the run, unless these flags or the plan `file` choose
    /// the faults. The other themes find little more when a search repeats them.
    pub(crate) fn favor_generated_rounds(&mut self, file: &Draft) {
        let mut own = self
            .theme
            .clone()
            .or(file.theme.clone())
            .unwrap_or_default();
        let is_replaced = own.iter().any(|theme| theme.name == THEME);
        if is_replaced || !self.has_default_faults() || !file.has_default_faults() {
            return;
        }
        let built_in = built_in_themes()
            .into_iter()
            .find(|theme| theme.name == THEME);
        own.extend(built_in.map(Theme::extended));
        self.theme = Some(own);
    }
}

impl Plan {
    /// Returns the plan in which each generated round that was `played` lists its steps, and to
    /// which a replay adds no rounds. Returns `None` if that is this plan.
    pub(crate) fn with_generated_steps(&self, played: &[EpisodeRecord]) -> Option<Plan> {
        let mut episodes = self.faults.episodes().to_vec();
        for record in played {
            episodes
                .get_mut(record.number.checked_sub(1)?)?
                .list_generated_steps(&record.rounds);
        }
        episodes.iter_mut().for_each(Episode::end_extension);
        if episodes == self.faults.episodes() {
            return None;
        }

        let listed = Episodes {
            list: episodes,
            ..self.faults.keys().episodes
        };
        Some(Plan {
            faults: listed.checked(self).ok()?,
            ..self.clone()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Campaign;
    use crate::target::Targets;
    use crate::tests::plan;

    fn first_plan(campaign: &str) -> Plan {
        let campaign: Campaign = toml::from_str(campaign).unwrap();
        campaign.cases(&Targets::default()).unwrap().remove(0).plan
    }

    #[test]
    fn search_extends_a_default_run_unless_its_faults_are_chosen() {
        let extends = |plan: &Plan| plan.faults.episodes().iter().any(Episode::extends);
        let search = first_plan("budget = '9m'");
        assert!(extends(&search));
        assert!(!extends(&first_plan("budget = '9m'\nnemeses = ['terms']")));
        let stored = search.with_generated_steps(&[]).unwrap();
        assert!(stored.faults.policy().requires_data_failover);
        assert_eq!(
            stored.faults.episodes(),
            first_plan("seeds = 1").faults.episodes()
        );
    }

    #[test]
    fn search_with_a_set_time_leaves_room_for_its_extension() {
        let rounds = |kind: &str| {
            first_plan(&format!("{kind}\nrun.time = '1m'"))
                .faults
                .rounds()
        };
        assert!(rounds("budget = '9m'") < rounds("seeds = 1"));
    }

    #[test]
    fn generator_is_left_out_with_the_reason() {
        for (text, reason) in [
            ("network = 'iptables'", "--network switch"),
            ("sandbox = 'unprivileged'", "needs namespaces"),
            ("nodes = 2", "fewer than three nodes"),
        ] {
            let omitted = plan(text).unwrap().faults.omitted_themes();
            assert!(omitted[THEME].contains(reason), "{omitted:?}");
        }
    }
}
