//! The value of `--jobs`: how many clusters or runs a machine works on at the same time.

use std::fmt;
use std::str::FromStr;

const JOBS_MAX: u16 = 1000;

/// A number of concurrent clusters or runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Jobs {
    /// As many as the machine carries.
    Auto,
    Fixed(u16),
}

impl Jobs {
    /// Returns the number, unless it depends on the machine.
    pub(crate) fn fixed(self) -> Option<u16> {
        match self {
            Jobs::Auto => None,
            Jobs::Fixed(count) => Some(count),
        }
    }
}

impl FromStr for Jobs {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(count @ 1..=JOBS_MAX) => Ok(Jobs::Fixed(count)),
            _ if text == "auto" => Ok(Jobs::Auto),
            _ => Err(format!("expected `auto` or a number from 1 to {JOBS_MAX}")),
        }
    }
}

impl fmt::Display for Jobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Jobs::Auto => f.write_str("auto"),
            Jobs::Fixed(count) => count.fmt(f),
        }
    }
}
