//! Lengths of time in steps, such as `500ms`, `1.5s` or `2 elections`.

use std::{fmt, time::Duration};

use super::error::StepError;
use crate::text::{duration_in, spaced};

/// The longest duration that a step may specify.
const MAX: Duration = Duration::from_secs(3600);
/// The election time with which faults are checked before a run.
pub(super) const EXAMPLE_ELECTION: Duration = Duration::from_secs(1);
/// The rule for a time in elections, as error messages state it.
pub(super) const ELECTIONS: &str =
    "a number of elections is from 0.1 to 255.9, with at most one decimal";

/// A length of real time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepTime {
    /// A fixed time.
    Fixed(Duration),
    /// This many tenths of the time that an election usually takes.
    Elections(u16),
}

impl StepTime {
    /// Returns the length on a system whose elections take `election`.
    pub(crate) fn length(self, election: Duration) -> Duration {
        match self {
            Self::Fixed(time) => time,
            Self::Elections(tenths) => election * tenths.into() / 10,
        }
    }

    /// Returns the length if it is the same on every system.
    pub(crate) fn fixed(self) -> Option<Duration> {
        match self {
            Self::Fixed(time) => Some(time),
            Self::Elections(_) => None,
        }
    }

    /// Parses `text`, which is the value of a step's `key`.
    pub(super) fn parse(key: &'static str, text: &str) -> Result<Self, StepError> {
        match text.rsplit_once(' ') {
            Some((number, unit)) if is_election_unit(unit) => elections(number).ok_or_else(|| {
                StepError::Condition(format!("invalid duration `{text}`: {ELECTIONS}"))
            }),
            _ => parse_duration(text)
                .map(Self::Fixed)
                .ok_or_else(|| StepError::Time {
                    key,
                    text: text.to_owned(),
                }),
        }
    }
}

impl fmt::Display for StepTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(time) => match time.as_millis() {
                ms if ms % 60_000 == 0 => write!(f, "{}m", ms / 60_000),
                ms if ms % 1000 == 0 => write!(f, "{}s", ms / 1000),
                ms => write!(f, "{ms}ms"),
            },
            Self::Elections(tenths) => write!(f, "{}.{} elections", tenths / 10, tenths % 10),
        }
    }
}

/// Parses a duration of whole milliseconds, up to an hour.
pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    let time = Duration::from_millis(duration_in(text, Duration::from_millis(1))?);
    (!time.is_zero() && time <= MAX).then_some(time)
}

pub(super) fn is_election_unit(word: &str) -> bool {
    matches!(word, "election" | "elections")
}

/// Parses a number of elections, such as `1.5`.
fn elections(number: &str) -> Option<StepTime> {
    let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let whole: u8 = whole.parse().ok()?;
    let tenth: u8 = decimals.parse().ok()?;
    let tenths = u16::from(whole) * 10 + u16::from(tenth);
    (decimals.len() == 1 && tenths > 0).then_some(StepTime::Elections(tenths))
}

/// Returns the `notation` of a fault, with each time such as `0.3 elections` replaced by its
/// milliseconds on a system whose elections take `election`.
pub(super) fn with_fixed_times(notation: &str, election: Duration) -> String {
    // The text of a log trigger must stay as it is.
    let trigger_start = notation.find(" on log ").unwrap_or(notation.len());
    let (fault, log_trigger) = notation.split_at(trigger_start);

    let mut words = Vec::<String>::new();
    for word in fault.split(' ') {
        let unit = word.trim_end_matches(',');
        let punctuation = &word[unit.len()..];
        if is_election_unit(unit)
            && let Some(number) = words.last_mut()
            && let Some(time) = elections(number)
        {
            *number = format!("{}ms{punctuation}", time.length(election).as_millis());
        } else {
            words.push(word.to_owned());
        }
    }
    spaced(words) + log_trigger
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_printed_in_their_largest_exact_unit() {
        for (text, printed) in [
            ("1ms", "1ms"),
            ("1.5s", "1500ms"),
            ("2 s", "2s"),
            ("1m 30s", "90s"),
            ("1h", "60m"),
            ("1 election", "1.0 elections"),
            ("0.5 elections", "0.5 elections"),
        ] {
            assert_eq!(StepTime::parse("for", text).unwrap().to_string(), printed);
        }
    }

    #[test]
    fn malformed_and_extreme_times_are_rejected() {
        let texts = ",5,0s,-1s,61m,1500us,99999999999999999999s,0 elections,1.05 elections";
        for text in texts.split(',') {
            assert!(StepTime::parse("for", text).is_err(), "{text}");
        }
    }
}
