//! Derives plans with fewer or other faults from a plan, to replay or shrink a run.
//!
//! Many variants edit the plan's episodes. An episode is a list of rounds, and each round is a few
//! steps that attempt one dangerous situation.

use super::Plan;
use super::backends::DiskSetting;
use super::error::PlanError;
use super::fault_support::{check_disk, describe_unsupported_disk_faults};
use super::faults::{Episodes, Faults};
use super::phases::{ClosingSteps, EPISODES_TIME_LIMIT};
use crate::config::span::Span;
use ordeal_nemesis::internal::{Episode, EpisodeRecord, FaultPlan, Round, ScheduledFault};
use ordeal_nemesis::planner::Nemesis;
use std::collections::BTreeMap;

/// The plans that differ from an original in their faults. Each method returns a new plan.
#[derive(Clone, Copy)]
pub(crate) struct Variants<'a> {
    original: &'a Plan,
}

/// A plan that was moved to another disk backend.
pub(crate) struct MovedPlan {
    pub(crate) plan: Plan,
    /// A description of the faults that the backend cannot inject, if the original has any.
    pub(crate) omitted_faults: Option<String>,
}

impl<'a> Variants<'a> {
    pub(crate) fn of(original: &'a Plan) -> Self {
        Variants { original }
    }

    /// Returns the plan whose clients run for `time` without any fault.
    pub(crate) fn without_faults(self, time: Span) -> Plan {
        let mut plan = self.original.clone();
        plan.faults = Faults::Schedule(FaultPlan::default());
        plan.injection.nemesis = Nemesis::None.into();
        plan.phases.crash_first_start = false;
        plan.phases.closing = ClosingSteps::default();
        plan.phases.time = time;
        plan
    }

    /// Returns the plan with only the fault `planned`.
    pub(crate) fn with_only_fault(self, planned: ScheduledFault) -> Plan {
        let mut plan = self.original.clone();
        plan.faults = Faults::Schedule(FaultPlan {
            faults: vec![planned],
        });
        plan.injection.timing.await_elections = true;
        plan.injection.timing.await_recovery = false;
        plan
    }

    /// Returns the plan with only the episodes that have these `numbers`, counted from 1.
    pub(crate) fn with_only_episodes(self, numbers: &[usize]) -> Option<Plan> {
        let episodes = self.original.faults.episodes();
        let episode = |number: &usize| episodes.get(number.checked_sub(1)?).cloned();
        let list: Vec<_> = numbers.iter().map(episode).collect::<Option<_>>()?;
        if list.is_empty() {
            return None;
        }
        self.with_episodes_once(list).ok()
    }

    /// Returns the plan that plays `list`, which is a part of its episodes, exactly once.
    ///
    /// # Errors
    /// If a step is invalid, or if a correct cluster might not survive the faults.
    pub(crate) fn with_episodes_once(self, list: Vec<Episode>) -> Result<Plan, PlanError> {
        let faults = &self.original.faults;
        let first_theme = |list: &[Episode]| list.first().map(|episode| episode.theme.clone());
        let has_first = first_theme(&list) == first_theme(faults.episodes());

        let mut plan = self.with_episode_keys(Episodes {
            fills_time: Some(false),
            must_fail_over: None,
            omitted_themes: BTreeMap::new(),
            list,
            ..faults.episode_keys()
        })?;
        // `--crash-first-start` adds the first episode, so the setting stays only with that one.
        plan.phases.crash_first_start &= has_first;
        plan.phases.time = plan.phases.time.max(EPISODES_TIME_LIMIT);
        Ok(plan)
    }

    /// Returns the plan with `list` in place of its episodes. A plan of another kind is unchanged.
    ///
    /// # Errors
    /// If a step is invalid, or if a correct cluster might not survive the faults.
    pub(crate) fn with_episodes(self, list: Vec<Episode>) -> Result<Plan, PlanError> {
        let Faults::Episodes(episodes) = &self.original.faults else {
            return Ok(self.original.clone());
        };
        self.with_episode_keys(Episodes {
            list,
            must_fail_over: None,
            ..episodes.clone()
        })
    }

    /// Returns the plan with the rounds that `keep` accepts, given each round's index in the whole
    /// plan and the round.
    ///
    /// # Errors
    /// If a remaining round depends on a removed one.
    pub(crate) fn with_rounds(
        self,
        mut keep: impl FnMut(usize, &Round) -> bool,
    ) -> Result<Plan, PlanError> {
        let mut list = self.original.faults.episodes().to_vec();
        let mut index = 0;
        for episode in &mut list {
            episode.rounds.retain(|round| {
                let is_kept = keep(index, round);
                index += 1;
                is_kept
            });
        }
        list.retain(|episode| !episode.rounds.is_empty());
        self.with_episodes(list)
    }

    /// Returns a plan that replays the steps that were generated during the run.
    ///
    /// Some rounds get their steps only while they are `played`, and some episodes add rounds as
    /// they go. In the result, those rounds list their steps and no episode grows. Returns `None`
    /// if the result would equal the original.
    pub(crate) fn with_generated_steps(self, played: &[EpisodeRecord]) -> Option<Plan> {
        let faults = &self.original.faults;
        let mut list = faults.episodes().to_vec();
        for record in played {
            let episode = list.get_mut(record.number.checked_sub(1)?)?;
            episode.list_generated_steps(&record.rounds);
        }
        list.iter_mut().for_each(Episode::end_extension);
        if list == faults.episodes() {
            return None;
        }

        let listed = Episodes {
            list,
            ..faults.episode_keys()
        };
        self.with_episode_keys(listed).ok()
    }

    /// Returns the plan on `disk`, without the faults that this backend cannot inject.
    ///
    /// # Errors
    /// If a scenario has such a fault, because its later steps may depend on it.
    pub(crate) fn on_disk(self, disk: DiskSetting) -> Result<MovedPlan, PlanError> {
        let mut plan = self.original.clone();
        plan.backends.disk = disk;
        let omitted_faults = describe_unsupported_disk_faults(&plan);

        plan.faults
            .retain_scheduled(|planned| !disk.lacks(&planned.fault));
        let model = plan.cluster.model();
        let is_supported = |round: &Round| !round.faults(&model).any(|fault| disk.lacks(&fault));
        let plan = Variants::of(&plan).with_rounds(|_, round| is_supported(round))?;

        check_disk(&plan)?;
        Ok(MovedPlan {
            plan,
            omitted_faults,
        })
    }

    fn with_episode_keys(self, episodes: Episodes) -> Result<Plan, PlanError> {
        let original = self.original;
        let episodes =
            episodes.checked(&original.cluster.model(), original.injection.unsurvivable)?;
        Ok(Plan {
            faults: Faults::Episodes(episodes),
            ..original.clone()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::plan;

    #[test]
    fn each_episode_makes_a_plan_of_its_own() {
        let whole = plan("").unwrap();
        for (number, episode) in (1..).zip(whole.faults.episodes()) {
            let one = Variants::of(&whole).with_only_episodes(&[number]).unwrap();
            assert_eq!(one.faults.episodes(), std::slice::from_ref(episode));
            assert_eq!(plan(&one.to_toml()).unwrap().faults, one.faults);
        }
    }

    #[test]
    fn unsupported_faults_are_omitted_unless_requested() {
        assert!(plan("disk = 'xfs'\nnemesis = 'wipe'").is_err());
        let generated = plan("disk = 'xfs'\nnemesis = 'flip-flop'\ntime = '10m'").unwrap();
        assert!(generated.to_toml().contains("disk = \"xfs\""));

        let xfs = generated.backends.disk;
        let moved = Variants::of(&plan("").unwrap()).on_disk(xfs).unwrap();
        let faults = moved.plan.possible_faults().into_owned().faults;
        assert!(moved.omitted_faults.is_some());
        assert!(!faults.iter().any(|planned| xfs.lacks(&planned.fault)));

        let listed = "fault = [{ id = 1, at_ms = 1, for_ms = 9, fault = 'damage n1: wipe' }, \
                      { id = 2, at_ms = 9000, for_ms = 9, fault = 'kill n2' }]";
        let moved = Variants::of(&plan(listed).unwrap()).on_disk(xfs).unwrap();
        assert_eq!(moved.plan.faults.scheduled().len(), 1);
        let omitted = moved.omitted_faults;
        insta::assert_snapshot!(omitted.unwrap());
    }
}
