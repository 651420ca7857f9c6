//! Values that are text in every format, with one spelling: what they print is what is stored, and
//! is read back by their `FromStr`. And the words and numbers that such texts are made of.

use std::{fmt, str::FromStr};

/// What each of these displays, with `between` between any two.
pub(crate) fn joined(items: impl IntoIterator<Item: fmt::Display>, between: &str) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(between)
}

/// These names with a space between any two.
pub(crate) fn spaced(names: impl IntoIterator<Item: fmt::Display>) -> String {
    joined(names, " ")
}

/// A number of digits alone: `parse` would take `+5` too, which is not printed as it was read.
pub(crate) fn unsigned<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok().filter(|_| !text.starts_with(['+', '-']))
}

/// `1.05` in units of its last allowed decimal: 10500, where there may be four.
pub(crate) fn fixed_point(text: &str, decimals: usize) -> Option<u32> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_well_formed = !whole.is_empty() && fraction.len() <= decimals;
    unsigned(&format!("{whole}{fraction:0<decimals$}")).filter(|_| is_well_formed)
}

/// Declares an enum whose variants each have a word: with `ALL`, `name` and `Display`.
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
            /// Every one, in order.
            pub const ALL: [$type; [$($name),+].len()] = [$(Self::$variant),+];

            /// The word by which it is written.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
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

/// For `#[serde(into = "String", try_from = "String")]`: each value as what it displays.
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
