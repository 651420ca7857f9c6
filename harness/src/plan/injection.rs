//! The section of a plan with the rules by which faults are selected and timed.

use super::nemeses::Nemeses;
use crate::config::span::Span;
use ordeal_nemesis::FaultClass;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The rules by which faults are selected and timed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InjectionSettings {
    /// The nemeses, which determine the kinds of faults in a generated schedule.
    pub(crate) nemesis: Nemeses,
    /// The durations of the faults and the gaps between them.
    pub(crate) timing: FaultTiming,
    /// Whether faults may destroy more data than a cluster of this size can tolerate.
    pub(crate) unsurvivable: bool,
    /// The fault classes that were excluded when the schedule was generated, each with the reason.
    pub(crate) excluded_faults: ExcludedFaults,
    /// Whether the release that generated the schedule added admin commands between its faults.
    pub(crate) admin_commands: bool,
}

/// The fault classes that were excluded from a generated schedule, each with the reason.
pub(crate) type ExcludedFaults = BTreeMap<FaultClass, String>;

/// The plan keys that determine when faults start and end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FaultTiming {
    /// The duration of each generated fault, if the user set it.
    pub(crate) fault_duration: Option<SpanRange>,
    /// The time from one generated fault's heal to the next fault, if the user set it.
    pub(crate) fault_interval: Option<SpanRange>,
    /// Whether a fault that takes out the leader lasts until there is a new one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) await_elections: bool,
    /// Whether a fault after a fault-free interval waits until the cluster has recovered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) await_recovery: bool,
}

impl FaultTiming {
    /// Returns true if the user set the duration or the interval of generated faults.
    pub(super) fn is_custom(&self) -> bool {
        self.fault_duration.is_some() || self.fault_interval.is_some()
    }
}

/// A duration such as `5s`, or an inclusive range such as `2s..8s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpanRange {
    min: Span,
    max: Span,
}

/// The error for an invalid [`SpanRange`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid duration {0:?}: expected at least 1ms with a unit, such as 5s, or an ascending range \
     such as 2s..8s"
)]
pub(crate) struct ParseRangeError(String);

impl SpanRange {
    pub(super) fn as_millis(self) -> RangeInclusive<u64> {
        self.min.as_millis()..=self.max.as_millis()
    }
}

impl FromStr for SpanRange {
    type Err = ParseRangeError;

    fn from_str(text: &str) -> Result<Self, ParseRangeError> {
        let (min, max) = text.split_once("..").unwrap_or((text, text));
        match [min, max].map(|end| end.trim().parse::<Span>()) {
            [Ok(min), Ok(max)] if min.as_millis() > 0 && min <= max => Ok(SpanRange { min, max }),
            _ => Err(ParseRangeError(text.to_owned())),
        }
    }
}

impl fmt::Display for SpanRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max {
            write!(f, "{}", self.min)
        } else {
            write!(f, "{}..{}", self.min, self.max)
        }
    }
}

crate::config::notation::stored_as_text!(SpanRange);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{PlanError, validate_with_flags};
    use crate::target::Targets;
    use crate::tests::{draft, plan};

    const LISTED: &str = "fault = [{ id = 1, at_ms = 0, for_ms = 900, fault = 'kill leader' }]";

    #[test]
    fn custom_duration_and_interval_apply_to_every_fault() {
        for nemesis in ["mixed", "swarm", "isolate-leader", "kill,partition"] {
            let timing = "time = '2m'; fault_duration = '6s..8s'; fault_interval = '10s'";
            let plan = plan(&format!("nemesis = '{nemesis}'; {timing}")).unwrap();
            let faults = plan.faults.scheduled();
            assert!(faults.len() >= 6, "{faults:?}");
            assert!(
                faults
                    .iter()
                    .all(|fault| (6000..=8000).contains(&fault.for_ms))
            );
            let mut gaps = faults.windows(2).map(|two| two[1].at_ms - two[0].heal_ms());
            assert!(gaps.all(|gap| gap == 10_000), "{faults:?}");
        }
    }

    #[test]
    fn invalid_timing_is_rejected() {
        for text in ["0s", "5", "3s..2s", "1s..", "1s..2s..3s"] {
            assert!(text.parse::<SpanRange>().is_err(), "{text}");
        }
        for key in ["fault_duration", "fault_interval"] {
            let flags = draft(&format!("{key} = '2s'"));
            let result = validate_with_flags(flags, draft(LISTED), &Targets::default(), || 7);
            assert!(matches!(result, Err(PlanError::FlagConflict { .. })));
        }
        let too_long = plan("fault_duration = '1m'");
        assert!(matches!(too_long, Err(PlanError::Planner(_))));
        assert!(plan("nemesis = 'flip-flop'; fault_interval = '2s'").is_err());
    }
}
