//! The timeouts and intervals of a `target.toml`.
//!
//! Users write `[timeouts]`, `status_interval` and `settle_time`. Stored plans and older files have
//! these values in one table, `[times]`. Deserialization merges both forms into [`Timing`].

use crate::config::alias::Alias;
use crate::config::span::Span;
use crate::target::Times;
use serde::de::Error;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The default election timeout. Many servers wait several seconds before they start an election,
/// and may need two rounds.
const ELECTION: Duration = Duration::from_secs(10);

/// The default and the maximum of `timeouts.command`.
const COMMAND: Duration = Duration::from_secs(30);
const COMMAND_MAX: Duration = Duration::from_secs(24 * 3600);

/// The `[timeouts]` table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Timeouts {
    /// The time from starting the nodes to the first acknowledged write. The default is 20 s.
    startup: Option<Span>,
    /// The time from restarting a node to its first response. The default is 10 s.
    restart: Option<Span>,
    /// The time within which the cluster replaces its leader. The default is 10 s.
    election: Option<Span>,
    /// The timeout of one status poll. The default is 250 ms.
    status: Option<Span>,
    /// The time from a stop signal until the node is killed. The default is 10 s.
    stop: Option<Span>,
    /// The timeout of a lifecycle command, admin command or custom fault. The default is 30 s.
    command: Option<Span>,
}

/// The timeouts and intervals that a description sets, with the key names of the `[times]` table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Timing {
    #[serde(rename = "start")]
    startup: Option<Span>,
    #[serde(rename = "serve")]
    restart: Option<Span>,
    #[serde(rename = "look")]
    status: Option<Span>,
    #[serde(rename = "every")]
    status_interval: Option<Span>,
    #[serde(rename = "elect")]
    election: Option<Span>,
    #[serde(rename = "settle")]
    settle_time: Option<Span>,
    stop: Option<Span>,
    command: Option<Span>,
}

impl Timing {
    /// Adds the values of the keys `timeouts`, `status_interval` and `settle_time`.
    ///
    /// # Errors
    /// If `[times]` sets one of the same values.
    pub(super) fn merge<E: Error>(
        &mut self,
        timeouts: Timeouts,
        status_interval: Option<Span>,
        settle_time: Option<Span>,
    ) -> Result<(), E> {
        #[rustfmt::skip]
        let values = [
            ("times.start", "timeouts.startup", timeouts.startup, &mut self.startup),
            ("times.serve", "timeouts.restart", timeouts.restart, &mut self.restart),
            ("times.elect", "timeouts.election", timeouts.election, &mut self.election),
            ("times.look", "timeouts.status", timeouts.status, &mut self.status),
            ("times.every", "status_interval", status_interval, &mut self.status_interval),
            ("times.settle", "settle_time", settle_time, &mut self.settle_time),
            ("times.stop", "timeouts.stop", timeouts.stop, &mut self.stop),
            ("times.command", "timeouts.command", timeouts.command, &mut self.command),
        ];
        for (old_key, new_key, value, merged) in values {
            if value.is_some() && merged.is_some() {
                return Err(Alias::new(old_key, new_key).conflict());
            }
            *merged = merged.or(value);
        }
        Ok(())
    }

    pub(super) fn command_timeout(self) -> Duration {
        self.command.map_or(COMMAND, |span| span.0.min(COMMAND_MAX))
    }

    /// Returns the target's timeouts and intervals, with defaults for those that are not set.
    pub(super) fn times(self) -> Times {
        let default = Times::default();
        let duration_or = |value: Option<Span>, default| value.map_or(default, |span| span.0);
        Times {
            start: duration_or(self.startup, default.start),
            serve: duration_or(self.restart, default.serve),
            look: duration_or(self.status, default.look),
            every: duration_or(self.status_interval, default.every).max(Duration::from_millis(1)),
            elect: duration_or(self.election, ELECTION),
            settle: duration_or(self.settle_time, default.settle),
            stop: duration_or(self.stop, default.stop),
        }
    }
}
