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
            Self::Offset { ns } => write_signed(f, *ns),
            Self::Rate { millionths } => {
                let whole = millionths / 1_000_000;
                let part = millionths % 1_000_000;
                let part = format!("{part:06}");
                match part.trim_end_matches('0') {
                    "" => write!(f, "rate {whole}"),
                    part => write!(f, "rate {whole}.{part}"),
                }
            }
            Self::Strobe { ns, period_ns } => {
                f.write_str("strobe ")?;
                write_signed(f, *ns)?;
                write!(f, " every {}ms", period_ns / MS)
            }
        }
    }
}

/// Writes `ns` with its sign: in seconds if that is exact, and otherwise in milliseconds.
fn write_signed(f: &mut fmt::Formatter<'_>, ns: i64) -> fmt::Result {
    let ms = ns / MS;
    match ms % 1000 {
        0 => write!(f, "{:+}s", ms / 1000),
        _ => write!(f, "{ms:+}ms"),
    }
}

/// A skew in the form in which it is stored in a patched process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SkewParameters {
    /// The constant part of the deviation.
    pub(super) offset_ns: i64,
    /// The real time at which the skew was applied, since the Unix epoch.
    pub(super) base_ns: i64,
    /// The drift per real nanosecond since `base_ns`, in units of 2^-32 ns.
    pub(super) rate: i64,
    /// The length of the alternating skewed and correct phases since `base_ns`, or 0 if the clock
    /// is always skewed.
    pub(super) period_ns: i64,
}

impl SkewParameters {
    pub(super) fn of(skew: Skew, now_ns: i64) -> Self {
        let (offset_ns, rate, period_ns) = match skew {
            Skew::Offset { ns } => (ns, 0, 0),
            Skew::Rate { millionths } => {
                let gain = i64::from(millionths) - 1_000_000;
                (0, (gain << 32) / 1_000_000, 0)
            }
            Skew::Strobe { ns, period_ns } => (ns, 0, period_ns),
        };
        Self {
            offset_ns,
            base_ns: now_ns,
            rate,
            period_ns,
        }
    }

    /// Returns the clock's offset at real time `now_ns`, computed as the injected code does.
    pub(super) fn ahead_ns(&self, now_ns: i64) -> i64 {
        let elapsed_ns = now_ns.wrapping_sub(self.base_ns);
        let is_in_correct_phase = self.period_ns != 0
            && (elapsed_ns.cast_unsigned() / self.period_ns.cast_unsigned()) & 1 == 1;
        if is_in_correct_phase {
            return 0;
        }
        let drifted = (i128::from(elapsed_ns) * i128::from(self.rate)) >> 32;
        self.offset_ns
            .saturating_add(i64::try_from(drifted).unwrap_or(i64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_give_the_expected_offsets() {
        const S: i64 = 1_000_000_000;
        let offset = SkewParameters::of(Skew::Offset { ns: -11 }, 5 * S);
        assert_eq!((offset.ahead_ns(5 * S), offset.ahead_ns(9 * S)), (-11, -11));
        let rate = |millionths, base_ns| SkewParameters::of(Skew::Rate { millionths }, base_ns);
        let fast = rate(1_100_000, 5 * S);
        assert_eq!(fast.ahead_ns(5 * S), 0);
        let ahead = fast.ahead_ns(15 * S);
        assert!((ahead - S).abs() < 10, "{ahead}");
        assert_eq!(rate(500_000, 0).ahead_ns(10 * S), -5 * S);
        let strobe = Skew::Strobe {
            ns: 7,
            period_ns: 10,
        };
        let strobe = SkewParameters::of(strobe, 100);
        let seen = [100, 109, 110, 119, 120].map(|now| strobe.ahead_ns(now));
        assert_eq!(seen, [7, 7, 0, 0, 7]);
        assert_eq!(SkewParameters::default().ahead_ns(1_700_000_000 * S), 0);
    }
}
