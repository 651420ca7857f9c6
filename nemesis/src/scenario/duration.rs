//! Durations in scenario steps, such as `500ms`, `2s` or `1m`.

use std::time::Duration;

pub(crate) use crate::sync::millis;

/// The longest duration that a step may specify.
const MAX: Duration = Duration::from_secs(3600);

/// Parses a duration. Returns `None` if it is malformed, zero or longer than an hour.
pub(crate) fn parse(text: &str) -> Option<Duration> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().ok()?;
    let millis = match unit.trim() {
        "ms" => 1,
        "s" => 1000,
        "m" => 60_000,
        _ => return None,
    };
    let time = Duration::from_millis(number.checked_mul(millis)?);
    (!time.is_zero() && time <= MAX).then_some(time)
}

/// Formats a duration in the largest exact unit that [`parse`] accepts.
pub(crate) fn print(time: Duration) -> String {
    match time.as_millis() {
        ms if ms % 60_000 == 0 => format!("{}m", ms / 60_000),
        ms if ms % 1000 == 0 => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_text_round_trips() {
        for text in ["1ms", "1500ms", "2s", "1m"] {
            assert_eq!(print(parse(text).unwrap()), text);
        }
        for text in [
            "",
            "5",
            "0s",
            "-1s",
            "2h",
            "61m",
            "1.5s",
            "99999999999999999999s",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
