//! Parses `--level`, which also accepts the names in Elle's `elle.consistency-model`.

use crate::args::NameParser;
use clap::builder::{PossibleValue, TypedValueParser};
use ordeal_checker::check::Level;
use std::ffi::OsStr;

/// Each level, Elle's other names for it, and Elle's names for the models that ordeal does not
/// check and for which this is the weakest level that implies them.
const ELLE_NAMES: [(&str, &str, &str); 8] = [
    ("read-uncommitted", "PL-1", ""),
    ("read-committed", "PL-2", ""),
    (
        "snapshot-isolation",
        "PL-SI",
        "causal-cerone consistent-view cursor-stability forward-consistent-view \
         monotonic-atomic-view monotonic-snapshot-read monotonic-view parallel-snapshot-isolation \
         prefix read-atomic ROLA PL-2+ PL-2L PL-CS PL-FCV PL-MSR",
    ),
    ("repeatable-read", "PL-2.99", ""),
    (
        "serializable",
        "conflict-serializable PL-3",
        "update-serializable view-serializable PL-3U",
    ),
    (
        "strong-session-serializable",
        "",
        "strong-session-read-committed strong-session-read-uncommitted \
         strong-session-snapshot-isolation strong-session-PL-1 strong-session-PL-2",
    ),
    (
        "strict-serializable",
        "strong-serializable PL-SS",
        "session-serializable strong-read-committed strong-read-uncommitted \
         strong-snapshot-isolation strong-PL-1 strong-PL-2 1SR",
    ),
    (
        "sequential",
        "",
        "causal monotonic-reads monotonic-writes read-your-writes writes-follow-reads PRAM",
    ),
];

/// The error for a consistency model that Elle has and ordeal does not.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "ordeal does not check Elle's {name}; use {stronger}, which is stronger: a history that \
     satisfies it also satisfies {name}, but one that violates it may not violate {name}"
)]
struct UncheckedLevel {
    name: String,
    stronger: &'static str,
}

/// Translates one of Elle's names, with or without its colon. Other names are returned unchanged.
fn translate(text: &str) -> Result<String, UncheckedLevel> {
    let name = text.strip_prefix(':').unwrap_or(text);
    let is_in = |names: &str| {
        let mut names = names.split_whitespace();
        names.any(|known| known.eq_ignore_ascii_case(name))
    };
    for (level, synonyms, weaker) in ELLE_NAMES {
        if is_in(synonyms) {
            return Ok(level.to_owned());
        }
        if is_in(weaker) {
            return Err(UncheckedLevel {
                name: name.to_owned(),
                stronger: level,
            });
        }
    }
    Ok(name.to_owned())
}

/// The parser of `--level`.
#[derive(Clone)]
pub(super) struct LevelParser;

const OWN_NAMES: NameParser<Level> = NameParser("level", Level::ALL);

impl TypedValueParser for LevelParser {
    type Value = Level;

    fn parse_ref(
        &self,
        command: &clap::Command,
        arg: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Level, clap::Error> {
        let name = translate.parse_ref(command, arg, value)?;
        OWN_NAMES.parse_ref(command, arg, OsStr::new(&name))
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        OWN_NAMES.possible_values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(name: &str) -> Option<String> {
        let level = LevelParser.parse_ref(&clap::Command::new("check"), None, OsStr::new(name));
        level.ok().map(|level| level.to_string())
    }

    #[test]
    fn synonyms_and_prefixes_select_a_level() {
        for (name, level) in [
            ("strong-serializable", "strict-serializable"),
            (":PL-2.99", "repeatable-read"),
            ("pl-si", "snapshot-isolation"),
            (":serializable", "serializable"),
            ("strong", "strong-session-serializable"),
        ] {
            assert_eq!(parse(name).as_deref(), Some(level));
        }
        for (level, ..) in ELLE_NAMES {
            assert_eq!(parse(level).as_deref(), Some(level));
        }
    }

    #[test]
    fn unchecked_model_is_rejected_with_a_stronger_level() {
        assert_eq!(parse("PL-2+"), None);
        let error = translate("strong-snapshot-isolation").unwrap_err();
        assert_eq!(error.stronger, "strict-serializable");
        insta::assert_snapshot!(error);
    }
}
