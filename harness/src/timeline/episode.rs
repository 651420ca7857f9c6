//! The episodes and rounds that a run played. An *episode* repeats one fault situation, its
//! *theme*, in several *rounds*.

use super::interval::Interval;
use crate::finding::facts::EpisodeRef;
use ordeal_nemesis::internal::{ElectionResult, EpisodeRecord, Halt, Lag, RoundRecord};

/// One execution of a planned episode. A run with `--time` may play an episode several times.
#[derive(Clone, Debug)]
pub(crate) struct PlayedEpisode {
    /// Its position in the plan, from 1.
    pub(crate) number: usize,
    pub(crate) theme: String,
    /// The shard on which it acted.
    pub(crate) shard: Option<String>,
    /// The period from its first step until the cluster had recovered from it.
    pub(crate) during: Interval,
    /// The rounds that began.
    pub(crate) rounds: Vec<PlayedRound>,
    /// The outage that ended it, if one did.
    pub(crate) outage: Option<Outage>,
    /// Whether the cluster recovered only after ordeal had restarted the nodes whose clocks a heal
    /// had stepped back.
    pub(crate) needed_clock_restart: bool,
    /// The reason why no further episode followed, if this one could not finish.
    pub(crate) halt: Option<Halt>,
}

/// One attempt at an episode's situation.
#[derive(Clone, Debug)]
pub(crate) struct PlayedRound {
    /// The period from its first fault to the end of its last step.
    pub(crate) during: Interval,
    /// The ids of the faults that it injected.
    pub(crate) faults: Vec<u32>,
    /// Whether it missed a step that verifies that the situation was reached.
    pub(crate) is_incomplete: bool,
    /// The results of its `elect` steps.
    pub(crate) elections: Vec<ElectionResult>,
    /// The result of its last `lag` step.
    pub(crate) lag: Option<Lag>,
}

/// A long time without an answered write, under faults that left enough nodes to serve.
#[derive(Clone, Debug)]
pub(crate) struct Outage {
    pub(crate) during: Interval,
    /// The ids of the faults that were active.
    pub(crate) faults: Vec<u32>,
}

impl PlayedEpisode {
    pub(crate) fn of(stored: &EpisodeRecord) -> Self {
        PlayedEpisode {
            number: stored.number,
            theme: stored.theme.clone(),
            shard: stored.shard.clone(),
            during: Interval::from_nanos(stored.start_ns, stored.end_ns),
            rounds: stored.rounds.iter().map(PlayedRound::of).collect(),
            outage: stored.outage.as_ref().map(|outage| Outage {
                during: Interval::from_nanos(outage.start_ns, outage.end_ns),
                faults: outage.faults.clone(),
            }),
            needed_clock_restart: stored.needed_clock_restart,
            halt: stored.halt,
        }
    }

    /// Returns true if the run ended during the episode, without a failure of the episode itself.
    pub(crate) fn was_stopped(&self) -> bool {
        matches!(self.halt, Some(Halt::Stopped | Halt::Silent))
    }

    /// Returns the form in which a verdict refers to it.
    pub(crate) fn reference(&self) -> EpisodeRef {
        EpisodeRef {
            number: self.number,
            theme: self.theme.clone(),
        }
    }
}

impl PlayedRound {
    fn of(stored: &RoundRecord) -> Self {
        PlayedRound {
            during: Interval::from_nanos(stored.start_ns, stored.end_ns),
            faults: stored.faults.clone(),
            is_incomplete: stored.is_incomplete,
            elections: stored.elections.clone(),
            lag: stored.lag,
        }
    }
}
