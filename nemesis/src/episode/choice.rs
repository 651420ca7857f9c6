//! Expands the random choices in a line of a theme (the template of an episode): `{a|b}` is one of
//! the alternatives, and `{1..8}` is a number in that range.

use std::ops::RangeInclusive;

use rand::{RngExt, rngs::ChaCha8Rng};

/// The most combinations of alternatives in one line. Each is checked when its theme is loaded.
const VARIANTS_MAX: usize = 4096;

/// A part of a line.
enum Part<'a> {
    Text(&'a str),
    OneOf(Vec<&'a str>),
    Number(RangeInclusive<u32>),
}

/// Splits `line` into its fixed text and its choices.
fn parts(line: &str) -> Result<Vec<Part<'_>>, String> {
    let invalid = |why: &str| format!("invalid step `{line}`: {why}");
    let mut parts = Vec::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once('{') {
        let (choice, after) = after
            .split_once('}')
            .ok_or_else(|| invalid("a `{` has no `}`"))?;
        parts.push(Part::Text(before));
        parts.push(match choice.split_once("..") {
            None => Part::OneOf(choice.split('|').collect()),
            Some((low, high)) => match (low.parse(), high.parse()) {
                (Ok(low), Ok(high)) if low <= high => Part::Number(low..=high),
                _ => return Err(invalid("expected a range like {1..8}")),
            },
        });
        rest = after;
    }
    parts.push(Part::Text(rest));
    Ok(parts)
}

/// Returns `line` with each choice made at random.
pub(super) fn choose(line: &str, rng: &mut ChaCha8Rng) -> Result<String, String> {
    let mut chosen = String::new();
    for part in parts(line)? {
        match part {
            Part::Text(text) => chosen += text,
            Part::OneOf(options) => chosen += options[rng.random_range(0..options.len())],
            Part::Number(range) => chosen += &rng.random_range(range).to_string(),
        }
    }
    Ok(chosen)
}

/// Returns `line` with each combination of its alternatives, and of the ends of its ranges. For
/// example, `wait ok {0..8}` gives `wait ok 1` and `wait ok 8`.
///
/// These variants are used to validate a theme. Zero is left out unless it is the only option,
/// because it is no error: if a step rejects a zero, the line's choices are made again.
pub(super) fn variants(line: &str) -> Result<Vec<String>, String> {
    let mut variants = vec![String::new()];
    for part in parts(line)? {
        let options = match part {
            Part::Text(text) => vec![text.to_owned()],
            Part::OneOf(mut options) => {
                let is_zero = |option: &&str| matches!(*option, "0" | "0ms" | "0s" | "0m");
                if !options.iter().all(is_zero) {
                    options.retain(|option| !is_zero(option));
                }
                options.into_iter().map(str::to_owned).collect()
            }
            Part::Number(range) => {
                let (low, high) = range.into_inner();
                vec![low.max(1).min(high).to_string(), high.to_string()]
            }
        };

        if variants.len() * options.len() > VARIANTS_MAX {
            return Err(format!(
                "invalid step `{line}`: a line may have {VARIANTS_MAX} combinations of choices; \
                 split it with `any`"
            ));
        }

        let mut longer = Vec::new();
        for start in &variants {
            longer.extend(options.iter().map(|option| format!("{start}{option}")));
        }
        variants = longer;
    }
    Ok(variants)
}

/// Returns true for a wait for no operations or no time, which a range from 0 can yield.
pub(super) fn is_empty_wait(text: &str) -> bool {
    matches!(text, "wait ok 0" | "wait 0ms")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn choices_reach_every_value() {
        let line = "a{1..2}{|: b} | c";
        let expected = ["a1 | c", "a1: b | c", "a2 | c", "a2: b | c"];
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let drawn = BTreeSet::from_iter((0..99).map(|_| choose(line, rng).unwrap()));
        assert_eq!(Vec::from_iter(drawn), expected);
        assert_eq!(variants(line).unwrap(), expected);
        assert_eq!(variants("{0s|1s} {0..3}").unwrap(), ["1s 1", "1s 3"]);
    }

    #[test]
    fn malformed_and_excessive_choices_are_rejected() {
        for line in [
            "wait {1..",
            "wait {2..1}ms",
            "wait {a..b}",
            &"{a|b}".repeat(13),
        ] {
            assert!(variants(line).unwrap_err().contains(line));
        }
    }
}
