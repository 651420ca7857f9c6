//! Parses times in an unknown unit or notation, so that those of one field can be compared.

use serde_json::Value;

use super::field_name::has_word;

const BILLION: i128 = 1_000_000_000;
const MONTHS: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec";
/// Words in the name of the whole seconds of a time that has two parts.
const SECOND_WORDS: &str = "s sec secs second seconds";

/// A number, or a time of day with an optional date.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Timestamp {
    /// The parts before the seconds, most significant first. A number has none.
    calendar: Vec<u64>,
    /// The number or the seconds, in billionths. An `f64` would round nanoseconds since 1970.
    billionths: i128,
}

fn billionths(decimal: &str) -> Option<i128> {
    let (whole, fraction) = decimal.split_once(['.', ',']).unwrap_or((decimal, ""));
    let parsed = format!("{whole}{fraction:0<9.9}").parse().ok();
    parsed.filter(|_| !whole.is_empty())
}

/// Returns the seconds and their fraction, from `[5, 20]` or `{"secs": 5, "nanos": 20}`.
fn seconds_and_fraction(value: &Value) -> Option<(u64, u64)> {
    let (seconds, fraction) = match value {
        Value::Array(parts) if parts.len() == 2 => (&parts[0], &parts[1]),
        Value::Object(parts) if parts.len() == 2 => {
            let (name, seconds) = parts
                .iter()
                .find(|(name, _)| has_word(name, SECOND_WORDS))?;
            let (_, fraction) = parts.iter().find(|(other, _)| *other != name)?;
            (seconds, fraction)
        }
        _ => return None,
    };
    seconds.as_u64().zip(fraction.as_u64())
}

impl Timestamp {
    pub(super) fn of(value: &Value) -> Option<Self> {
        let billionths = match value {
            Value::String(text) if text.contains(':') => return Self::of_day(text),
            // The basic format of ISO 8601 is a number with these two letters.
            Value::String(text) => billionths(&text.replace(['T', 'Z'], ""))?,
            // A fraction in a coarser unit than nanoseconds gives the same order.
            Value::Array(_) | Value::Object(_) => {
                let (seconds, fraction) = seconds_and_fraction(value)?;
                i128::from(seconds) * BILLION + i128::from(fraction)
            }
            _ if value.is_f64() => billionths(&format!("{:.9}", value.as_f64()?))?,
            _ => value.as_number()?.as_i128()? * BILLION,
        };
        Some(Timestamp {
            calendar: Vec::new(),
            billionths,
        })
    }

    /// Parses a text such as `9:59:59`, `Jan 5 10:00:10` or `2026-01-05T10:00:10.5Z`.
    fn of_day(text: &str) -> Option<Self> {
        let (date_and_hour, rest) = text.split_once(':')?;
        let (minute, rest) = rest.split_once(':')?;
        let seconds = rest.split(|c| !matches!(c, '0'..='9' | '.' | ',')).next()?;
        let numbers = date_and_hour.split(|c: char| !c.is_ascii_digit());
        let numbers = numbers.filter_map(|digits| digits.parse::<u64>().ok());
        let is_year = |number: &u64| *number > 31;
        let (mut calendar, others): (Vec<u64>, Vec<u64>) = numbers.partition(is_year);
        let month = MONTHS.split(' ').position(|name| text.contains(name));
        calendar.extend(month.map(|index| index as u64));
        calendar.extend(others);
        calendar.push(minute.parse().ok()?);
        Some(Timestamp {
            calendar,
            billionths: billionths(seconds)?,
        })
    }

    /// Returns true for a time of day, and for a number that is large enough to be a Unix time.
    pub(super) fn is_absolute(&self) -> bool {
        !self.calendar.is_empty() || self.billionths >= BILLION * BILLION
    }

    pub(super) fn is_number(&self, number: u64) -> bool {
        self.calendar.is_empty() && self.billionths == i128::from(number) * BILLION
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn times_are_ordered_in_every_notation() {
        for pair in [
            json!(["9", "10"]),
            json!([-1.5, -1]),
            json!([[1, 900], [2, 5]]),
            json!([{ "secs": 1, "nanos": 900 }, { "secs": 2, "nanos": 5 }]),
            json!([{ "tv_sec": 1, "tv_usec": 5 }, { "tv_sec": 1, "tv_usec": 900 }]),
            json!([1_790_000_000_000_000_001_u64, "1790000000000000002"]),
            json!(["9:59:59", "10:00:00"]),
            json!(["10:00:07Z", "10:00:07.5Z"]),
            json!(["10:00:07.25", "10:00:07.5"]),
            json!(["Jan 31 10:00:10", "Feb 1 09:00:00"]),
            json!(["2025-12-31T23:59:59+01:00", "2026-01-01T00:00:00+01:00"]),
        ] {
            let time = |index: usize| Timestamp::of(&pair[index]).unwrap();
            assert!(time(0) < time(1), "{pair}");
        }
    }

    #[test]
    fn addresses_and_names_are_not_times() {
        for text in ["10.0.0.2", "10.0.0.2:80", "n1", ""] {
            assert_eq!(Timestamp::of(&json!(text)), None, "{text}");
        }
    }
}
