//! A day in UTC.

use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

/// A valid date in the form `2027-03-01`. The order of the texts is that of the days.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(extend("pattern" = r"^\d{4}-\d{2}-\d{2}$")))]
pub(crate) struct Date(String);

impl Date {
    pub(crate) fn today() -> Self {
        let now = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
        Date(now.split('T').next().unwrap_or_default().to_owned())
    }
}

impl FromStr for Date {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // `humantime` parses only timestamps, so validate the date as its midnight.
        match humantime::parse_rfc3339(&format!("{text}T00:00:00Z")) {
            Ok(_) if !text.contains('T') => Ok(Date(text.to_owned())),
            _ => Err(format!(
                "invalid date {text:?}: expected a year, a month and a day, such as 2027-03-01"
            )),
        }
    }
}

/// Accepts a string, and a date of TOML.
impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = match toml::Value::deserialize(from)? {
            toml::Value::String(text) => text,
            toml::Value::Datetime(date) => date.to_string(),
            other => other.to_string(),
        };
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_real_days_in_one_form_are_dates() {
        assert_eq!(Date::today().to_string().parse(), Ok(Date::today()));
        for text in ["2027-02-30", "01/03/2027", "2027-3-1", "soon", ""] {
            assert!(text.parse::<Date>().is_err(), "{text}");
        }
    }
}
