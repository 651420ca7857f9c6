//! Wall-clock faults. Healing resets the clock to the correct time.
//!
//! | notation | effect |
//! |---|---|
//! | `clock n1 n2: +288s`, `clock leader: -11ms` | the clock jumps ahead or back by the offset |
//! | `clock all: rate 1.05`, `clock n1: rate 0.5` | the clock runs at this rate from now on |
//! | `clock n1: strobe +200ms every 10ms` | the offset is switched on and off every 10 ms |

mod backward_step;
pub(crate) mod generators;
pub(crate) mod injection;
pub(crate) mod probe;

use std::fmt;

use super::{
    notation::{NotationError, milliseconds},
    parameters::FaultParameters,
    target::{Targets, targets},
};
pub use crate::clock::Skew;
use crate::text::fixed_point;

/// A fault that skews the wall clocks of some nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClockFault {
    /// The nodes whose clocks are skewed.
    pub targets: Targets,
    /// The offset, rate or strobe to apply.
    pub skew: Skew,
}

const NS_PER_MS: i64 = 1_000_000;

/// The largest offset: ten years, enough to simulate a clock that has lost the date.
const OFFSET_MS_MAX: i64 = 315_360_000_000;
/// The accepted clock rates, 0.01 to 100, in millionths.
const RATE_RANGE: std::ops::RangeInclusive<u32> = 10_000..=100_000_000;
/// The longest time between two switches of a strobing clock.
const PERIOD_MS_MAX: i64 = 60_000;

impl fmt::Display for ClockFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "clock {}: {}", self.targets, self.skew)
    }
}

// The `_FORM` constants are usage examples for parse errors. The message adds the first and the
// last backtick.
const CLOCK_FORM: &str = "clock n1: +288s` or `clock leader: -11ms` or `clock all: rate 1.05` or \
                          `clock n1: strobe +200ms every 10ms";

const OFFSET_FORM: &str =
    "clock n1: +288s` (sign required, 1ms to 315360000s) or `clock leader: -11ms";
const RATE_FORM: &str =
    "clock all: rate 1.05` (0.01 to 100 except 1, at most six decimals) or `clock n1: rate 0.5";
const STROBE_FORM: &str = "clock n1: strobe +200ms every 10ms` (offset 1ms to 315360000s, \
                           period 1ms to 60000ms) or `clock all: strobe -5s every 40ms";

impl FaultParameters for ClockFault {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (nodes, argument) = text
            .split_once(':')
            .ok_or(NotationError::Form(CLOCK_FORM))?;
        let skew =
            parse_skew(argument.trim()).ok_or(NotationError::Form(usage_for(argument.trim())))?;
        let targets = targets(nodes.trim(), CLOCK_FORM)?;
        Ok(Self { targets, skew })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }

    fn hits_processes(&self) -> bool {
        false
    }
}

/// Returns the usage examples for the kind of skew that `argument` most resembles.
fn usage_for(argument: &str) -> &'static str {
    match argument.split_whitespace().next() {
        Some("rate") => RATE_FORM,
        Some("strobe") => STROBE_FORM,
        Some(word) if word.ends_with('s') => OFFSET_FORM,
        _ => CLOCK_FORM,
    }
}

fn parse_skew(text: &str) -> Option<Skew> {
    let text = text.trim();
    Some(match text.split_once(char::is_whitespace) {
        Some(("rate", rate)) => Skew::Rate {
            millionths: millionths(rate.trim())?,
        },
        Some(("strobe", rest)) => {
            let (offset, period) = rest.split_once("every")?;
            Skew::Strobe {
                ns: offset_ns(offset.trim())?,
                period_ns: milliseconds(period.trim(), 1..=PERIOD_MS_MAX)? * NS_PER_MS,
            }
        }
        _ => Skew::Offset {
            ns: offset_ns(text)?,
        },
    })
}

/// Parses a signed, nonzero offset such as `+288s` or `-1.5h` into nanoseconds.
fn offset_ns(text: &str) -> Option<i64> {
    let length = text.strip_prefix(['+', '-'])?;
    // `milliseconds` would accept a second sign, as in `-+5s`.
    if length.starts_with('+') {
        return None;
    }
    let ns = milliseconds(length, 1..=OFFSET_MS_MAX)? * NS_PER_MS;
    Some(if text.starts_with('-') { -ns } else { ns })
}

/// Parses a rate such as `1.05` into millionths. Rejects 1 and more than six decimals.
fn millionths(text: &str) -> Option<u32> {
    if text.ends_with('.') {
        return None;
    }
    let rate = fixed_point(text, 6)?;
    (rate != 1_000_000 && RATE_RANGE.contains(&rate)).then_some(rate)
}
