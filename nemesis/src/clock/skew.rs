//! The kinds of clock skew and their notation: `+288s`, `rate 1.05`, `strobe +200ms every 10ms`.

use std::fmt;

/// A deviation of a wall clock from real time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Skew {
    /// A constant offset.
    Offset {
        /// The offset in nanoseconds. It is positive if the clock is ahead.
        ns: i64,
    },
    /// A clock that runs fast or slow from the time at which the skew is applied.
    Rate {
        /// The clock's speed in millionths of real time; 1,000,000 means no drift.
        millionths: u32,
    },
    /// An offset that is switched on and off periodically.
    Strobe {
        /// The offset during the skewed phase, in nanoseconds.
        ns: i64,
        /// The length of each phase, in nanoseconds.
        period_ns: i64,
    },
}

const MS: i64 = 1_000_000;

impl fmt::Display for Skew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Offset { ns } => signed(f, *ns),
            Self::Rate { millionths } => {
                let (whole, part) = (millionths / 1_000_000, millionths % 1_000_000);
                let part = format!("{part:06}");
                match part.trim_end_matches('0') {
                    "" => write!(f, "rate {whole}"),
                    part => write!(f, "rate {whole}.{part}"),
                }
            }
            Self::Strobe { ns, period_ns } => {
                f.write_str("strobe ")?;
                signed(f, *ns)?;
                write!(f, " every {}ms", period_ns / MS)
            }
        }
    }
}

/// Writes `ns` with its sign: in seconds if that is exact, and otherwise in milliseconds.
fn signed(f: &mut fmt::Formatter<'_>, ns: i64) -> fmt::Result {
    let ms = ns / MS;
    match ms % 1000 {
        0 => write!(f, "{:+}s", ms / 1000),
        _ => write!(f, "{ms:+}ms"),
    }
}
