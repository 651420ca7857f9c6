//! Packet effects and their notation, such as `delay 50ms ±10ms, loss 20%, rate 1mbit`.
//!
//! A percentage is the probability that the effect hits a packet.
//!
//! | term | effect on a packet |
//! |---|---|
//! | `delay 50ms`, `delay 50ms ±10ms` | delayed by a time chosen uniformly from the range |
//! | `loss 20%` | dropped |
//! | `duplicate 20%` | followed by a copy, which is delayed independently |
//! | `reorder 20%` | held for an extra 10 ms, so that later packets overtake it |
//! | `corrupt 20%` | one bit is flipped, so the receiver drops it for its checksum |
//! | `corrupt-deliver 20%` | one payload bit is flipped, and the checksum is recomputed |
//! | `reset 20%` | its TCP connection is reset at both ends |
//! | `refuse 20%` | a new TCP connection is refused; open connections are not affected |
//! | `rate 1mbit` | limited to this many bits per second, with a queue of half a second |

use std::{collections::BTreeMap, fmt, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};

use crate::text::{duration_in, fixed_point, joined, named_enum, stored_as_text, unsigned};

named_enum! {
    /// A kind of packet effect. The variants are in the order in which the notation prints them.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum PacketEffect {
        /// The packet is delayed.
        Delay = "delay",
        /// The packet is dropped.
        Loss = "loss",
        /// The packet is delivered twice.
        Duplicate = "duplicate",
        /// The packet arrives after one that was sent later.
        Reorder = "reorder",
        /// The packet is corrupted, and the receiver drops it because its checksum fails.
        Corrupt = "corrupt",
        /// The packet's payload is corrupted, but its checksum is valid.
        CorruptDeliver = "corrupt-deliver",
        /// The packet's TCP connection is reset.
        Reset = "reset",
        /// The packet's attempt to open a TCP connection is refused.
        Refuse = "refuse",
        /// The packet is queued on a link with limited bandwidth.
        Rate = "rate",
    }
}

/// The effects of one packet fault, named after traffic shaping. They apply to every packet on the
/// affected links. There is always at least one effect, because a value can only be constructed
/// through [`FromStr`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Shaping {
    delay: Option<Delay>,
    /// The probability of each effect other than delay and rate.
    shares: BTreeMap<PacketEffect, Share>,
    rate: Option<Rate>,
}

/// A delay that is uniformly distributed from `by_us - jitter_us` to `by_us + jitter_us`
/// microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Delay {
    by_us: u32,
    /// The maximum deviation from `by_us`. It is at most `by_us`, so no delay is negative.
    jitter_us: u32,
}

/// A nonzero probability in parts per million.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Share(u32);

/// A nonzero bandwidth in bits per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Rate(u64);

/// A probability of 100%, in parts per million.
pub(crate) const PPM_MAX: u32 = 1_000_000;
/// The longest delay, 60 s. A longer one is effectively a partition.
const DELAY_US_MAX: u32 = 60_000_000;

impl Shaping {
    /// Returns the configured effects, in the order of [`PacketEffect::ALL`].
    pub fn effects(&self) -> impl Iterator<Item = PacketEffect> + '_ {
        PacketEffect::ALL.into_iter().filter(|effect| match effect {
            PacketEffect::Delay => self.delay.is_some(),
            PacketEffect::Rate => self.rate.is_some(),
            share => self.shares.contains_key(share),
        })
    }

    /// Returns the probability of `effect` in parts per million, or 0 if it is not configured.
    pub(crate) fn share(&self, effect: PacketEffect) -> u32 {
        self.shares.get(&effect).map_or(0, |share| share.0)
    }

    /// Returns the minimum delay and the width of the jitter range above it, if a delay is
    /// configured.
    pub(crate) fn delay(&self) -> Option<(Duration, Duration)> {
        let Delay { by_us, jitter_us } = self.delay?;
        let us = |us: u32| Duration::from_micros(us.into());
        Some((us(by_us - jitter_us), us(jitter_us) * 2))
    }

    /// Returns the bandwidth limit in bits per second, if there is one.
    pub(crate) fn rate(&self) -> Option<u64> {
        self.rate.map(|rate| rate.0)
    }

    /// Returns the transmission time of a packet of `bytes` bytes, if there is a bandwidth limit.
    pub(crate) fn transmission_time(&self, bytes: usize) -> Option<Duration> {
        let Rate(bits_per_second) = self.rate?;
        let bits = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_mul(8);
        let nanos = bits.saturating_mul(1_000_000_000) / bits_per_second;
        Some(Duration::from_nanos(nanos))
    }
}

/// An error from parsing a list of packet effects.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ShapingTextError {
    /// A term starts with an unknown effect name.
    #[error(
        "unknown packet effect `{0}`; expected one of {list}",
        list = joined(PacketEffect::ALL, ", ")
    )]
    Effect(String),
    /// A delay or rate is malformed or out of range. The field holds usage examples.
    #[error("expected a form like `{0}`")]
    Form(&'static str),
    /// The probability of this effect is malformed or out of range.
    #[error("expected a form like `{0} 20%` (0.0001% to 100%) or `{0} 0.5%`")]
    Share(PacketEffect),
    /// This effect is listed twice.
    #[error("{0} is listed twice")]
    Twice(PacketEffect),
}

impl fmt::Display for Shaping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let term = |effect| match (effect, self.delay, self.rate) {
            (PacketEffect::Delay, Some(delay), _) => format!("{effect} {delay}"),
            (PacketEffect::Rate, _, Some(rate)) => format!("{effect} {rate}"),
            _ => format!("{effect} {}", Share(self.share(effect))),
        };
        f.write_str(&joined(self.effects().map(term), ", "))
    }
}

impl FromStr for Shaping {
    type Err = ShapingTextError;

    fn from_str(text: &str) -> Result<Self, ShapingTextError> {
        let mut shaping = Self {
            delay: None,
            shares: BTreeMap::new(),
            rate: None,
        };
        for term in text.split(',') {
            let term = term.trim();
            let (word, value) = term.split_once(char::is_whitespace).unwrap_or((term, ""));
            let effect = PacketEffect::from_name(word)
                .ok_or_else(|| ShapingTextError::Effect(word.to_owned()))?;
            if shaping.effects().any(|given| given == effect) {
                return Err(ShapingTextError::Twice(effect));
            }
            let value = value.trim();
            match effect {
                PacketEffect::Delay => shaping.delay = Some(value.parse()?),
                PacketEffect::Rate => shaping.rate = Some(value.parse()?),
                share => {
                    let probability = Share::parse(value).ok_or(ShapingTextError::Share(share))?;
                    shaping.shares.insert(share, probability);
                }
            }
        }
        Ok(shaping)
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.jitter_us {
            0 => f.write_str(&format_micros(self.by_us)),
            jitter_us => write!(
                f,
                "{} ±{}",
                format_micros(self.by_us),
                format_micros(jitter_us)
            ),
        }
    }
}

impl FromStr for Delay {
    type Err = ShapingTextError;

    fn from_str(text: &str) -> Result<Self, ShapingTextError> {
        let error = || {
            ShapingTextError::Form(
                "delay 50ms` (1us to 60s) or `delay 50ms ±10ms` (jitter at most the delay) or \
                 `delay 100us",
            )
        };
        // `+-` is the ASCII spelling of `±`.
        let with_jitter = text.split_once('±').or_else(|| text.split_once("+-"));
        let (delay, jitter) = with_jitter.unwrap_or((text, "0us"));
        let by_us = parse_micros(delay).ok_or_else(error)?;
        let jitter_us = parse_micros(jitter).ok_or_else(error)?;
        let in_bounds = jitter_us <= by_us && by_us <= DELAY_US_MAX;
        if by_us == 0 || !in_bounds {
            return Err(error());
        }
        Ok(Self { by_us, jitter_us })
    }
}

fn format_micros(us: u32) -> String {
    if us.is_multiple_of(1000) {
        format!("{}ms", us / 1000)
    } else {
        format!("{us}us")
    }
}

/// Parses a duration such as `10us`, `50ms` or `2s` into microseconds.
fn parse_micros(text: &str) -> Option<u32> {
    duration_in(text.trim(), Duration::from_micros(1))
}

/// Parses an integer followed by one of `units`, and multiplies it by that unit's factor.
fn quantity(text: &str, units: [(&str, u64); 3]) -> Option<u64> {
    let split = |(unit, factor)| Some((text.strip_suffix(unit)?, factor));
    let (digits, factor) = units.into_iter().find_map(split)?;
    factor.checked_mul(unsigned(digits)?)
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // One percent is 10,000 parts per million.
        let percent = self.0 / 10_000;
        let rest = self.0 % 10_000;
        let decimals = format!("{rest:04}");
        match decimals.trim_end_matches('0') {
            "" => write!(f, "{percent}%"),
            decimals => write!(f, "{percent}.{decimals}%"),
        }
    }
}

impl Share {
    /// Parses a percentage with at most four decimals, such as `20%` or `0.5%`.
    fn parse(text: &str) -> Option<Self> {
        let share = fixed_point(text.strip_suffix('%')?, 4)?;
        (1..=PPM_MAX).contains(&share).then_some(Self(share))
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            bits if bits.is_multiple_of(1_000_000) => write!(f, "{}mbit", bits / 1_000_000),
            bits if bits.is_multiple_of(1000) => write!(f, "{}kbit", bits / 1000),
            bits => write!(f, "{bits}bit"),
        }
    }
}

impl FromStr for Rate {
    type Err = ShapingTextError;

    fn from_str(text: &str) -> Result<Self, ShapingTextError> {
        let units = [("mbit", 1_000_000), ("kbit", 1000), ("bit", 1)];
        let rate = quantity(text, units).filter(|rate| *rate > 0);
        rate.map(Self).ok_or(ShapingTextError::Form(
            "rate 1mbit` (1bit or more) or `rate 500kbit",
        ))
    }
}

stored_as_text!(Shaping);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shaping_text_round_trips() {
        for text in [
            "delay 50ms",
            "delay 1500us ±250us",
            "delay 50ms ±10ms, loss 20%, duplicate 0.5%, reorder 12.25%, corrupt 1%, \
             corrupt-deliver 0.0001%, reset 100%, refuse 5%, rate 1mbit",
            "rate 500kbit",
            "rate 999bit",
        ] {
            assert_eq!(text.parse::<Shaping>().unwrap().to_string(), text);
        }
        let typed: Shaping = " rate 1000kbit ,delay 2s +-10ms ".parse().unwrap();
        assert_eq!(typed.to_string(), "delay 2000ms ±10ms, rate 1mbit");
    }

    #[test]
    fn rejects_invalid_terms() {
        let lines = [
            "",
            "lag 5ms",
            "delay",
            "delay 0ms",
            "delay 5",
            "delay 5ms ±6ms",
            "delay 61s",
            "delay 5ms ±1ms 3",
            "delay 99999999s",
            "loss 0%",
            "duplicate 101%",
            "loss 20",
            "loss +2%",
            "loss 0.00001%",
            "rate 0mbit",
            "rate 99999999999999999999mbit",
            "loss 1%, loss 2%",
        ]
        .map(|text| format!("{text:?} => {}", text.parse::<Shaping>().unwrap_err()));
        insta::assert_snapshot!(lines.join("\n"));
    }
}
