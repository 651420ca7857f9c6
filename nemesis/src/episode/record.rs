//! The record of each episode, which a run stores with its evidence.

use serde::{Deserialize, Serialize};

use crate::engine::{Halt, Outage, RoundRecord};

/// One execution of an episode, which repeats the steps of a theme in several rounds. Times are in
/// nanoseconds on the harness's clock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpisodeRecord {
    /// The episode's position in the plan, from 1.
    pub number: usize,
    /// The name of its theme.
    pub theme: String,
    /// The name of the shard on which it acted.
    #[serde(default, rename = "group", skip_serializing_if = "Option::is_none")]
    pub shard: Option<String>,
    /// The time of its first step.
    pub start_ns: u64,
    /// The time at which the cluster had recovered from it.
    pub end_ns: u64,
    /// The rounds that began.
    pub rounds: Vec<RoundRecord>,
    /// The period without service that ended the episode, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// Whether the cluster recovered only after some nodes were restarted. Healing a clock fault
    /// had set their clocks back, which delays their timers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needed_clock_restart: bool,
    /// The shards that did not serve again within the recovery bound.
    #[serde(
        default,
        rename = "unserved_groups",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub unserved_shards: Vec<String>,
    /// The reason why no further episode followed, if this one could not finish.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub halt: Option<Halt>,
}
