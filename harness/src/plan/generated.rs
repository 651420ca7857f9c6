//! The rounds whose steps are generated during a run.

use super::themes::built_in_themes;
use super::{Draft, Plan};
use ordeal_nemesis::internal::EpisodeRecord;

/// The built-in theme that has generated rounds.
const THEME: &str = "terms";
/// The number of its rounds that take about as long as all other themes.
const ROUNDS_IN_A_SEARCH: usize = 48;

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
        own.extend(built_in.map(|theme| theme.with_rounds(ROUNDS_IN_A_SEARCH)));
        self.theme = Some(own);
    }
}

impl Plan {
    /// Returns the plan in which each generated round lists the steps that it took, or `None`
    /// if no such round was `played`.
    pub(crate) fn with_generated_steps(&self, played: &[EpisodeRecord]) -> Option<Plan> {
        let mut episodes = self.faults.episodes().to_vec();
        for record in played {
            episodes
                .get_mut(record.number.checked_sub(1)?)?
                .list_generated_steps(&record.rounds);
        }
        if episodes == self.faults.episodes() {
            return None;
        }
        self.with_episodes(episodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Campaign;
    use crate::target::Targets;
    use crate::tests::plan;

    #[test]
    fn search_has_many_generated_rounds_unless_its_faults_are_chosen() {
        let generated = |text: &str| {
            let campaign: Campaign = toml::from_str(text).unwrap();
            let plan = campaign.cases(&Targets::default()).unwrap().remove(0).plan;
            let rounds = plan
                .faults
                .episodes()
                .iter()
                .flat_map(|episode| &episode.rounds);
            rounds.filter(|round| round.terms.is_some()).count()
        };
        assert_eq!(generated("seeds = 1"), 4);
        assert_eq!(generated("budget = '9m'"), ROUNDS_IN_A_SEARCH);
        assert_eq!(generated("budget = '9m'\nnemeses = ['blackout']"), 0);
    }

    #[test]
    fn search_keeps_the_order_of_the_themes() {
        let themes = |text: &str| {
            let campaign: Campaign = toml::from_str(text).unwrap();
            let plan = campaign.cases(&Targets::default()).unwrap().remove(0).plan;
            Vec::from_iter(plan.faults.episodes().iter().map(|it| it.theme.clone()))
        };
        assert_eq!(themes("budget = '9m'"), themes("seeds = 1"));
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
