//! Durations written with units: `30s`, `1m 30s`, `250ms`.

use crate::config::notation::stored_as_text;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// A duration with its unit, such as `500ms` or `2m`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(with = "String", extend("pattern" = r"^\s*(0|\d.*[a-zA-Z])\s*$")))]
pub(crate) struct Span(pub Duration);

impl Span {
    /// Creates a duration of `ms` milliseconds.
    pub(crate) const fn from_millis(ms: u64) -> Self {
        Span(Duration::from_millis(ms))
    }

    /// Creates a duration of `s` seconds.
    pub(crate) const fn from_secs(s: u64) -> Self {
        Span(Duration::from_secs(s))
    }

    /// Returns the duration in milliseconds, rounded down and saturating at `u64::MAX`.
    pub(crate) fn as_millis(self) -> u64 {
        u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&humantime::format_duration(self.0).to_string())
    }
}

/// The error for an invalid duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid duration {0:?}: expected a number with a unit, such as 30s, 500ms or 2m")]
pub(crate) struct ParseSpanError(String);

impl FromStr for Span {
    type Err = ParseSpanError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        humantime::parse_duration(text)
            .map(Span)
            .map_err(|_| ParseSpanError(text.to_owned()))
    }
}

stored_as_text!(Span);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn span_round_trips() {
        for text in ["30s", "1m 30s", "250ms"] {
            assert_eq!(text.parse::<Span>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for text in ["-5s", "30", "", "9999999999999999999h", "soon"] {
            assert!(text.parse::<Span>().is_err(), "{text:?} was accepted");
        }
    }
}
