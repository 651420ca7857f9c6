//! Episodes and their rounds, as a plan stores them.
//!
//! A *theme* describes a dangerous situation, a *round* is one attempt at it, and an *episode* is a
//! series of rounds. A round either lists its steps, or has settings from which they are generated
//! during the run. An episode *extends* if the run may add further generated rounds.
//!
//! A generated round leads the cluster through several *terms*, each of which is one election and
//! the leadership that follows it. Its settings are therefore called `terms`.

use serde::{Deserialize, Serialize};

use crate::{
    engine::RoundRecord,
    fault::{ClusterModel, FaultSpec},
    step::{Condition, Step, WaitLimit},
    terms::TermSettings,
};

/// The most rounds that extend an episode. This bounds the stored plan if they are all very short.
const ADDED_ROUNDS_MAX: usize = 200;

/// Several rounds of one theme, and the requests that clients send meanwhile.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Episode {
    /// The name of the theme.
    pub theme: String,
    /// Whether the run is undecided unless one of the rounds counts toward fault coverage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub required: bool,
    /// The components of a mixed workload that get most requests, if any do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<String>,
    /// The kind of operation that matters most.
    #[serde(default)]
    pub traffic: Traffic,
    /// The shard on which the rounds act, as an index into the sorted names of those that the nodes
    /// report. It wraps around.
    #[serde(default, rename = "group", skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The steps before the first round. Their faults last for the whole episode.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<Step>,
    /// The rounds. Names that `let` binds, and faults, carry over from one to the next.
    #[serde(rename = "round")]
    pub rounds: Vec<Round>,
}

/// The kind of operation that exposes the bugs of a theme.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Traffic {
    /// Writes that could be lost.
    #[default]
    Writes,
    /// Frequent reads, which could miss those writes.
    Reads,
}

/// One attempt at a theme's situation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Round {
    /// The steps, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Step>,
    /// The settings from which the run generates the steps, if the round lists none. Those steps
    /// lead the cluster through several election terms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<TermSettings>,
}

impl Episode {
    /// Replaces each generated round by the steps that it took when it was `played`, and adds
    /// the rounds that extended the episode.
    pub fn list_generated_steps(&mut self, played: &[RoundRecord]) {
        let count = self.rounds.len().max(played.len());
        self.rounds.resize_with(count, Round::default);
        for (round, record) in self.rounds.iter_mut().zip(played) {
            if !record.generated.is_empty() {
                *round = Round::of(record.generated.clone());
            }
        }
    }

    /// Returns true if the run may add generated rounds.
    pub fn extends(&self) -> bool {
        self.first_added().is_some()
    }

    /// Limits the episode to the rounds that it lists.
    pub fn end_extension(&mut self) {
        for terms in self.rounds.iter_mut().flat_map(|round| &mut round.terms) {
            terms.extends = false;
        }
    }

    /// Returns the settings of the first round after the listed ones, if the episode extends.
    fn first_added(&self) -> Option<TermSettings> {
        self.rounds.last()?.terms.as_ref()?.successor()
    }

    /// Returns the listed rounds, and then all that may extend the episode.
    pub(super) fn playable_rounds(&self) -> impl Iterator<Item = Round> {
        let added = std::iter::successors(self.first_added(), TermSettings::successor);
        let added = added.take(ADDED_ROUNDS_MAX).map(Round::generated);
        self.rounds.iter().cloned().chain(added)
    }

    /// Returns true if a step waits until the leader has been replaced.
    pub fn awaits_new_leader(&self) -> bool {
        self.steps()
            .any(|step| matches!(step.condition(), Some(Condition::LeaderIsNot(_))))
    }

    /// Returns the steps of the setup and of all rounds, in order.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        let of_rounds = self.rounds.iter().flat_map(|round| &round.steps);
        self.setup.iter().chain(of_rounds)
    }
}

impl Round {
    /// Creates a round of these `steps`.
    pub fn of(steps: Vec<Step>) -> Self {
        Self { steps, terms: None }
    }

    pub(super) fn generated(terms: TermSettings) -> Self {
        Self {
            steps: Vec::new(),
            terms: Some(terms),
        }
    }

    /// Returns the steps or, if the run generates them, examples of all that it may generate.
    pub(super) fn possible_steps(&self) -> Vec<Step> {
        match &self.terms {
            Some(terms) => terms.example_steps(),
            None => self.steps.clone(),
        }
    }

    /// Returns true if the round injects any fault.
    pub fn disturbs(&self) -> bool {
        let closes_links =
            |step: &Step| matches!(step, Step::Control(control) if control.disturbs());
        self.fault_count() > 0 || self.possible_steps().iter().any(closes_links)
    }

    /// Returns the number of faults and admin commands in the listed steps. Unlike
    /// [`Self::faults`], it ignores control steps, and is 0 if the steps are yet to be generated.
    pub fn fault_count(&self) -> usize {
        self.steps.iter().filter_map(Step::fault).count()
    }

    /// Returns examples of the faults and admin commands that the round may use, with invented
    /// nodes for their placeholders. They also cover generated steps, and control steps such as
    /// gates, so there may be more than [`Self::fault_count`].
    pub fn faults(&self, model: &ClusterModel) -> impl Iterator<Item = FaultSpec> {
        self.possible_steps()
            .into_iter()
            .filter_map(|step| step.example_fault(model).ok()?)
    }
}

/// Returns true if the last condition or fault in `steps` is a wait for a leader without a time
/// limit. Such a round does not wait for a write at its end, so that the next round can remove the
/// new leader before it has acknowledged one.
pub(super) fn ends_at_new_leader(steps: &[Step]) -> bool {
    use Condition::{Leader, LeaderIs, LeaderIsNot};
    let last = steps
        .iter()
        .rfind(|step| step.condition().is_some() || step.fault().is_some());
    matches!(
        last,
        Some(Step::Wait {
            until: Leader | LeaderIs(_) | LeaderIsNot(_),
            limit: WaitLimit::System
        })
    )
}
