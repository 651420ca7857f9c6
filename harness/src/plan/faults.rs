//! The faults of a plan, in one of four forms.
//!
//! - A *schedule* lists faults with their times.
//! - *Episodes* repeat dangerous situations. Each situation is a *theme*, one attempt at it is a
//!   *round*, and an episode is several rounds of one theme.
//! - A *scenario* is a script of *steps*, such as "inject a fault" or "wait for a new leader".
//! - A *session* takes such steps from the user at a prompt.
//!
//! Most code does not match on [`Faults`]. It asks only who chooses the faults ([`FaultSource`])
//! and what decides when the next one starts ([`Pacing`]):
//!
//! | faults | source | pacing |
//! |---|---|---|
//! | schedule | nemesis | clock |
//! | episodes | nemesis | rounds |
//! | scenario | script | steps |
//! | session | prompt | steps |

mod episodes;
mod policy;
mod session;

pub(crate) use episodes::Episodes;
pub(crate) use policy::{FaultSource, Pacing};
pub(crate) use session::Session;

use super::scenario::Scenario;
use ordeal_nemesis::internal::{Demand, Episode, FaultPlan, ScheduledFault, Step};
use std::collections::BTreeMap;
use std::time::Duration;

/// The faults that a run injects.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Faults {
    /// Faults at fixed times, which are relative to the start of the main phase.
    Schedule(FaultPlan),
    /// A script that runs once.
    Scenario(Scenario),
    /// Rounds of steps, which advance at the pace of the system.
    Episodes(Episodes),
    /// Steps that arrive at a prompt.
    Session(Session),
}

impl Faults {
    pub(crate) fn source(&self) -> FaultSource {
        match self {
            Faults::Schedule(_) | Faults::Episodes(_) => FaultSource::Nemesis,
            Faults::Scenario(_) => FaultSource::Script,
            Faults::Session(_) => FaultSource::Prompt,
        }
    }

    pub(crate) fn pacing(&self) -> Pacing {
        match self {
            Faults::Schedule(_) => Pacing::Clock,
            Faults::Scenario(_) | Faults::Session(_) => Pacing::Steps,
            Faults::Episodes(_) => Pacing::Rounds,
        }
    }

    /// Returns true if faults continue until the plan's `time` is up, as in a schedule and in
    /// episodes that repeat. Otherwise the main phase ends with its last step, and `time` is only a
    /// limit.
    pub(crate) fn fills_time(&self) -> bool {
        self.pacing() == Pacing::Clock || self.as_episodes().is_some_and(Episodes::fills_time)
    }

    /// Returns true if the plan's fault classes (kill, pause, partition and so on) follow from what
    /// the target supports, and not from a list that the user gave.
    ///
    /// This holds for episodes, whose themes pick among alternative faults, and for a session,
    /// which must be ready for any fault that the user may enter. Such a plan prepares for more
    /// faults than may ever be injected.
    pub(crate) fn has_automatic_classes(&self) -> bool {
        self.pacing() == Pacing::Rounds || self.source() == FaultSource::Prompt
    }

    // Schedules.

    /// Returns the faults that have fixed times, in order of injection.
    pub(crate) fn scheduled(&self) -> &[ScheduledFault] {
        match self {
            Faults::Schedule(schedule) => &schedule.faults,
            _ => &[],
        }
    }

    /// Returns the faults that have fixed times, for editing.
    pub(crate) fn scheduled_mut(&mut self) -> &mut [ScheduledFault] {
        match self {
            Faults::Schedule(schedule) => &mut schedule.faults,
            _ => &mut [],
        }
    }

    /// Keeps the faults with fixed times that `keep` accepts. It may also change them.
    pub(crate) fn retain_scheduled(&mut self, keep: impl FnMut(&mut ScheduledFault) -> bool) {
        if let Faults::Schedule(schedule) = self {
            schedule.faults.retain_mut(keep);
        }
    }

    // Scenarios.

    fn as_scenario(&self) -> Option<&Scenario> {
        match self {
            Faults::Scenario(scenario) => Some(scenario),
            _ => None,
        }
    }

    /// Returns the steps of a scenario. The other forms of faults have none.
    pub(crate) fn steps(&self) -> &[Step] {
        self.as_scenario()
            .map_or(&[], |scenario| &scenario.script.steps)
    }

    /// Returns the sum of a scenario's waits for a fixed time, or zero for other forms of faults.
    /// Callers use it to estimate how long a fault may stay active, because a wait for a condition
    /// has no known length.
    pub(crate) fn timed_waits(&self) -> Duration {
        self.as_scenario()
            .map_or(Duration::ZERO, |scenario| scenario.script.shortest())
    }

    /// Returns the exit code that the author of a scenario expects.
    pub(crate) fn expected_exit(&self) -> Option<u8> {
        self.as_scenario()?.exit
    }

    // Episodes.

    fn as_episodes(&self) -> Option<&Episodes> {
        match self {
            Faults::Episodes(episodes) => Some(episodes),
            _ => None,
        }
    }

    /// Returns a copy of the episodes and their settings, which are keys of `plan.toml`. For other
    /// forms of faults, the list is empty and no key is set.
    pub(super) fn episode_keys(&self) -> Episodes {
        self.as_episodes().cloned().unwrap_or_default()
    }

    /// Returns the episodes, in order of execution.
    pub(crate) fn episodes(&self) -> &[Episode] {
        self.as_episodes().map_or(&[], |episodes| &episodes.list)
    }

    /// Returns the number of rounds in all episodes.
    pub(crate) fn rounds(&self) -> usize {
        self.episodes()
            .iter()
            .map(|episode| episode.rounds.len())
            .sum()
    }

    /// Returns the steps of the scenario or of all episodes. The run's step events identify a step
    /// by its position in this order.
    pub(crate) fn all_steps(&self) -> impl Iterator<Item = &Step> {
        let of_episodes = self.episodes().iter().flat_map(Episode::steps);
        self.steps().iter().chain(of_episodes)
    }

    /// Returns the themes that have no episode, each with the reason.
    pub(crate) fn omitted_themes(&self) -> BTreeMap<String, String> {
        let omitted = self.as_episodes().map(|episodes| &episodes.omitted_themes);
        omitted.cloned().unwrap_or_default()
    }

    /// Returns the kinds of partitions under which the target promises to keep serving, so that an
    /// outage is a violation. Only episodes check this promise.
    pub(crate) fn availability(&self) -> Option<Demand> {
        self.as_episodes()?.availability
    }

    /// Returns true if the run can pass only if the nodes that hold the data have changed their
    /// leader. Only a default run with all of its episodes has this requirement; a plan that was
    /// cut down to some of them does not.
    pub(crate) fn requires_data_failover(&self) -> bool {
        self.as_episodes()
            .is_some_and(|episodes| episodes.must_fail_over == Some(true))
    }
}
