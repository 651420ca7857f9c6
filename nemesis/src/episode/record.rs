//! What happened in each episode. A run stores these records with its evidence.

use serde::{Deserialize, Serialize};

/// One execution of an episode. Times are in nanoseconds on the harness's clock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpisodeRecord {
    /// The episode's position in the plan, from 1.
    pub number: usize,
    /// The name of its theme.
    pub theme: String,
    /// The time of its first step.
    pub start_ns: u64,
    /// The time at which the cluster had recovered from it.
    pub end_ns: u64,
    /// The rounds that began.
    pub rounds: Vec<RoundRecord>,
    /// The outage that ended the episode, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// The reason why no further episode followed, if this one could not finish.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub halt: Option<Halt>,
}

/// One round of an episode.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundRecord {
    /// The time of its first fault.
    pub start_ns: u64,
    /// The time at which its last step ended.
    pub end_ns: u64,
    /// The ids of the faults that it injected.
    pub faults: Vec<u32>,
}

/// A period in which no write was answered, although the remaining nodes should have served.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The time at which the wait began.
    pub start_ns: u64,
    /// The time at which the bound had passed.
    pub end_ns: u64,
    /// The ids of the faults that were held.
    pub faults: Vec<u32>,
}

/// The reason why the episodes ended early.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Halt {
    /// The run was stopped, or its time was up.
    Stopped,
    /// Likewise, when the cluster had owed service for an election timeout, but not for the bound.
    Silent,
    /// A fault could not be healed.
    Unhealed,
    /// A node crashed, or did not serve again within the bound.
    Unrecovered,
}
