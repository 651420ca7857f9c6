//! Support for values that are serialized as text in every format: they are stored as their
//! `Display` output and read back with `FromStr`. Also has the shared formatting and number-parsing
//! functions.

use std::{fmt, str::FromStr, time::Duration};

/// Formats `items` and joins them with `separator`.
pub(crate) fn joined(items: impl IntoIterator<Item: fmt::Display>, separator: &str) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(separator)
}

/// Formats `names` and joins them with spaces.
pub(crate) fn spaced(names: impl IntoIterator<Item: fmt::Display>) -> String {
    joined(names, " ")
}

/// Formats `words` as `a, b or c`.
pub(crate) fn listed(words: &[&str]) -> String {
    match words {
        [only] => (*only).to_owned(),
        [all @ .., last] => format!("{} or {last}", all.join(", ")),
        [] => String::new(),
    }
}

/// Returns the word of `known` that `written` is most likely a misspelling of, if there is one.
pub(crate) fn similar_word<'a>(written: &str, known: &[&'a str]) -> Option<&'a str> {
    let distance = |word: &&str| strsim::osa_distance(written, word);
    let nearest = known.iter().copied().min_by_key(distance)?;
    // A word that needs half of its characters changed is a different word, not a misspelling.
    (2 * distance(&nearest) < nearest.len()).then_some(nearest)
}

/// Returns the advice for a word that is not `known`: a similar one, or else all of them.
pub(crate) fn expected_one_of(written: &str, known: &[&str]) -> String {
    match similar_word(written, known) {
        Some(word) => format!("did you mean `{word}`?"),
        None => format!("expected {}", listed(known)),
    }
}

/// Parses a duration such as `1.5s` as a whole number of `unit`s. The syntax is that of the command
/// line.
pub(crate) fn duration_in<T: TryFrom<u128>>(text: &str, unit: Duration) -> Option<T> {
    let ns = humantime::parse_duration(text).ok()?.as_nanos();
    if !ns.is_multiple_of(unit.as_nanos()) {
        return None;
    }
    T::try_from(ns / unit.as_nanos()).ok()
}

/// Formats `count` followed by `noun`, which gets a plural `s` unless `count` is 1.
pub(crate) fn counted(count: impl fmt::Display, noun: &str) -> String {
    let count = count.to_string();
    let plural = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// Parses a number without a sign. `str::parse` also accepts `+5`, which would not round-trip.
pub(crate) fn unsigned<T: FromStr>(text: &str) -> Option<T> {
    if text.starts_with(['+', '-']) {
        return None;
    }
    text.parse().ok()
}

/// Parses a decimal number with at most `decimals` decimals, scaled to an integer. With four
/// decimals, `1.05` becomes 10500.
pub(crate) fn fixed_point(text: &str, decimals: usize) -> Option<u32> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if whole.is_empty() || fraction.len() > decimals {
        return None;
    }
    unsigned(&format!("{whole}{fraction:0<decimals$}"))
}

/// Declares an enum whose variants have text names, and implements `ALL`, `name` and `Display`.
macro_rules! named_enum {
    (
        $(#[$attribute:meta])*
        pub enum $type:ident { $($(#[$of_variant:meta])* $variant:ident = $name:literal,)+ }
    ) => {
        $(#[$attribute])*
        pub enum $type {
            $($(#[$of_variant])* $variant,)+
        }

        impl $type {
            /// All variants, in declaration order.
            pub const ALL: [$type; [$($name),+].len()] = [$(Self::$variant),+];

            /// Returns the variant's name, as it is written in plans, flags and output.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
            }

            #[allow(dead_code, reason = "not every enum is parsed")]
            pub(crate) fn from_name(name: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|variant| variant.name() == name)
            }
        }

        impl ::std::fmt::Display for $type {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

pub(crate) use named_enum;

/// Implements the conversions that `#[serde(into = "String", try_from = "String")]` needs, using
/// `Display` and `FromStr`.
macro_rules! stored_as_text {
    ($($name:ty),+ $(,)?) => {$(
        impl From<$name> for String {
            fn from(value: $name) -> String {
                value.to_string()
            }
        }

        impl TryFrom<String> for $name {
            type Error = <$name as ::std::str::FromStr>::Err;

            fn try_from(text: String) -> Result<Self, Self::Error> {
                text.parse()
            }
        }
    )+};
}

pub(crate) use stored_as_text;

#[cfg(test)]
mod tests {
    use super::listed;

    #[test]
    fn single_word_is_listed_without_a_conjunction() {
        assert_eq!(listed(&["a"]), "a");
        assert_eq!(listed(&["a", "b", "c"]), "a, b or c");
    }
}
