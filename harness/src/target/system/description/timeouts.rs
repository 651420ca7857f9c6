//! The timeouts and intervals of a `target.toml`.
//!
//! Users write `[timeouts]`, `status_interval` and `settle_time`. Stored plans and older files have
//! these values in one table, `[times]`. Deserialization merges both forms into [`Timing`].

use super::Description;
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

/// The `[timeouts]` table. The fields of [`Times`] document the values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Timeouts {
    startup: Option<Span>,
    restart: Option<Span>,
    election: Option<Span>,
    status: Option<Span>,
    stop: Option<Span>,
    command: Option<Span>,
}

/// The timeouts and intervals that a description sets, with the key names of the `[times]` table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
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

impl Description {
    /// Moves `timeouts`, `status_interval` and `settle_time` into `timing`. Returns true if the
    /// description has any of these three keys.
    ///
    /// # Errors
    /// If `[times]` sets one of the same values.
    pub(super) fn merge_timing<E: Error>(&mut self) -> Result<bool, E> {
        let timeouts = self.timeouts.take();
        let interval = self.status_interval.take();
        let settle = self.settle_time.take();
        let has_new_key = timeouts.is_some() || interval.is_some() || settle.is_some();
        let from = timeouts.unwrap_or_default();
        let to = &mut self.timing;
        #[rustfmt::skip]
        let values = [
            ("times.start", "timeouts.startup", from.startup, &mut to.startup),
            ("times.serve", "timeouts.restart", from.restart, &mut to.restart),
            ("times.elect", "timeouts.election", from.election, &mut to.election),
            ("times.look", "timeouts.status", from.status, &mut to.status),
            ("times.every", "status_interval", interval, &mut to.status_interval),
            ("times.settle", "settle_time", settle, &mut to.settle_time),
            ("times.stop", "timeouts.stop", from.stop, &mut to.stop),
            ("times.command", "timeouts.command", from.command, &mut to.command),
        ];
        for (old_key, new_key, value, merged) in values {
            if value.is_some() && merged.is_some() {
                return Err(Alias::new(old_key, new_key).conflict());
            }
            *merged = merged.or(value);
        }
        Ok(has_new_key)
    }

    /// Returns the timeout of a lifecycle command, an admin operation or a step of a custom fault.
    pub(crate) fn command_timeout(&self) -> Duration {
        self.timing
            .command
            .map_or(COMMAND, |span| span.0.min(COMMAND_MAX))
    }

    /// Returns the target's timeouts and intervals, with defaults for those that are not set.
    pub(crate) fn times(&self) -> Times {
        let declared = self.timing;
        let default = Times::default();
        let duration_or = |value: Option<Span>, default| value.map_or(default, |span| span.0);
        Times {
            start: duration_or(declared.startup, default.start),
            serve: duration_or(declared.restart, default.serve),
            look: duration_or(declared.status, default.look),
            every: duration_or(declared.status_interval, default.every)
                .max(Duration::from_millis(1)),
            elect: duration_or(declared.election, ELECTION),
            settle: duration_or(declared.settle_time, default.settle),
            stop: duration_or(declared.stop, default.stop),
        }
    }
}
