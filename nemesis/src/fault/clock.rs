//! Wall clocks that are wrong: `clock n1: +288s`, `clock leader: rate 1.05`.
//!
//! | text | what happens, and what heals it |
//! |---|---|
//! | `clock n1 n2: +288s`, `clock leader: -11ms` | so far ahead, or behind; right again |
//! | `clock all: rate 1.05`, `clock n1: rate 0.5` | so fast, from now on; right again |
//! | `clock n1: strobe +200ms every 10ms` | so long wrong, so long right, in turn; right again |

pub(crate) mod generators;
mod injection;
pub(crate) mod probe;

use std::fmt;

use super::{
    notation::{NotationError, number},
    parameters::FaultParameters,
    target::{Targets, targets},
};
pub use crate::clock::Skew;
use crate::text::fixed_point;

/// A clock that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClockFault {
    /// Whose.
    pub targets: Targets,
    /// How.
    pub skew: Skew,
}

const MS: i64 = 1_000_000;

/// Ten years: what a clock that forgot the year is off by.
const OFFSET_MS_MAX: i64 = 315_360_000_000;
/// A hundredth to a hundredfold, in millionths.
const RATE: std::ops::RangeInclusive<u32> = 10_000..=100_000_000;
const PERIOD_MS_MAX: i64 = 60_000;

impl fmt::Display for ClockFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "clock {}: {}", self.targets, self.skew)
    }
}

const CLOCK: &str = "clock n1: +288s` or `clock leader: -11ms` or `clock all: rate 1.05` or \
                     `clock n1: strobe +200ms every 10ms";

const OFFSET: &str = "clock n1: +288s` (with its sign, 1ms to 315360000s) or `clock leader: -11ms";
const RATES: &str = "clock all: rate 1.05` (0.01 to 100 and not 1, at most six decimals) or \
                     `clock n1: rate 0.5";
const STROBE: &str = "clock n1: strobe +200ms every 10ms` (by 1ms to 315360000s, every 1ms to \
                      60000ms) or `clock all: strobe -5s every 40ms";

impl FaultParameters for ClockFault {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (who, how) = text.split_once(':').ok_or(NotationError::Form(CLOCK))?;
        let skew = skew(how.trim()).ok_or(NotationError::Form(form_of(how.trim())))?;
        let targets = targets(who.trim(), CLOCK)?;
        Ok(Self { targets, skew })
    }

    fn targets(&self) -> Option<&Targets> {
        Some(&self.targets)
    }

    fn hits_processes(&self) -> bool {
        false
    }
}

/// How to write what this was meant to be.
fn form_of(how: &str) -> &'static str {
    match how.split_whitespace().next() {
        Some("rate") => RATES,
        Some("strobe") => STROBE,
        Some(word) if word.ends_with('s') => OFFSET,
        _ => CLOCK,
    }
}

fn skew(text: &str) -> Option<Skew> {
    let words: Vec<&str> = text.split_whitespace().collect();
    Some(match words.as_slice() {
        ["rate", rate] => Skew::Rate {
            millionths: millionths(rate)?,
        },
        ["strobe", offset, "every", period] => Skew::Strobe {
            ns: offset_ns(offset)?,
            period_ns: number(period, "ms", 1..=PERIOD_MS_MAX)? * MS,
        },
        [offset] => Skew::Offset {
            ns: offset_ns(offset)?,
        },
        _ => return None,
    })
}

/// `+288s`, `-11ms`: with a sign, and not nothing.
fn offset_ns(text: &str) -> Option<i64> {
    let (unit, unit_ms) = if text.ends_with("ms") {
        ("ms", 1)
    } else {
        ("s", 1000)
    };
    let most = OFFSET_MS_MAX / unit_ms;
    let ns = number(text, unit, -most..=most)? * unit_ms * MS;
    (ns != 0 && text.starts_with(['+', '-'])).then_some(ns)
}

/// `1.05`, `2`: at most six digits behind the point, and other than 1.
fn millionths(text: &str) -> Option<u32> {
    let rate = fixed_point(text, 6).filter(|_| !text.ends_with('.'))?;
    (rate != 1_000_000 && RATE.contains(&rate)).then_some(rate)
}
