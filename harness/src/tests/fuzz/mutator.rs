//! Generates fuzz inputs by replacing, moving, duplicating or splicing the tokens of samples.

use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;

/// Tokens that often break parsers.
const TRICKY_TOKENS: [&str; 40] = [
    "",
    " ",
    "\n",
    "\t",
    "\0",
    "\r\n",
    "\u{feff}",
    "\u{85}",
    "é",
    "±",
    "𝄞",
    "{",
    "}",
    "{{",
    "[",
    "]",
    "[[",
    "'",
    "\"",
    "\"\"\"",
    "\\",
    "\\u",
    "=",
    ":",
    ",",
    ".",
    "$",
    "-",
    "->",
    "|",
    "#",
    "0",
    "-1",
    "+1",
    "01",
    "1e999",
    "0.5",
    "65536",
    "18446744073709551615",
    "99999999999999999999",
];
/// The maximum number of consecutive tokens that one mutation inserts or deletes.
const RUN_MAX: usize = 30;
/// The maximum number of repetitions of one token: enough for deep nesting and long inputs, but no
/// more than a user might paste.
const REPEATED_MAX: usize = 5_000;

/// A generator of fuzz inputs. It holds the tokens of each sample.
pub(super) struct Mutator(Vec<Vec<String>>);

impl Mutator {
    pub(super) fn new(samples: impl IntoIterator<Item = String>) -> Self {
        let samples = samples.into_iter().map(|sample| tokens(&sample));
        Mutator(samples.filter(|sample| !sample.is_empty()).collect())
    }

    /// Returns a random sample with up to four mutations.
    pub(super) fn generate(&self, rng: &mut ChaCha8Rng) -> String {
        let sample = self.0.choose(rng).expect("there is at least one sample");
        let mut text: Vec<&str> = sample.iter().map(String::as_str).collect();
        for _ in 0..rng.random_range(0..5) {
            self.mutate(&mut text, rng);
        }
        text.concat()
    }

    fn mutate<'a>(&'a self, text: &mut Vec<&'a str>, rng: &mut ChaCha8Rng) {
        let other = self.0.choose(rng).expect("there is at least one sample");
        if text.is_empty() {
            return text.extend(other.iter().map(String::as_str));
        }
        let at = rng.random_range(0..text.len());
        let to = (at + rng.random_range(1..=RUN_MAX)).min(text.len());
        match rng.random_range(0..10) {
            0 | 1 => text[at] = other.choose(rng).expect("samples are not empty"),
            2 | 3 => text[at] = TRICKY_TOKENS.choose(rng).expect("the list is not empty"),
            4 => text.insert(
                at,
                TRICKY_TOKENS.choose(rng).expect("the list is not empty"),
            ),
            5 => drop(text.drain(at..to)),
            6 => {
                let from = rng.random_range(0..other.len());
                let run = other[from..].iter().take(to - at).map(String::as_str);
                drop(text.splice(at..at, run.collect::<Vec<_>>()));
            }
            7 => {
                let run = text[at..to].to_vec();
                drop(text.splice(at..at, run));
            }
            8 => {
                let ends = text[at].char_indices().map(|(end, _)| end);
                let end = ends.collect::<Vec<_>>().choose(rng).copied();
                text[at] = &text[at][..end.unwrap_or(0)];
                text.truncate(if rng.random_bool(0.5) {
                    at + 1
                } else {
                    text.len()
                });
            }
            _ if rng.random_bool(0.1) => {
                let count = rng.random_range(0..REPEATED_MAX);
                drop(text.splice(at..at, vec![text[at]; count]));
            }
            _ => text.swap(at, to - 1),
        }
    }
}

/// Splits `text` into tokens: identifiers, numbers, and single other characters.
fn tokens(text: &str) -> Vec<String> {
    let mut tokens: Vec<String> = Vec::new();
    let mut is_in_word = false;
    for c in text.chars() {
        let is_part = c.is_alphanumeric() || c == '_';
        match tokens.last_mut().filter(|_| is_part && is_in_word) {
            Some(token) => token.push(c),
            None => tokens.push(c.to_string()),
        }
        is_in_word = is_part;
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::seed::derive;

    #[test]
    fn mutations_are_deterministic_and_include_the_samples() {
        let mutator = Mutator::new(["kill n1".to_owned(), "pause n2 n3".to_owned()]);
        let generate = |seed| mutator.generate(&mut derive(seed, "a test", 0));
        let first: Vec<String> = (0..200).map(generate).collect();
        assert_eq!(first, (0..200).map(generate).collect::<Vec<_>>());
        assert!(first.contains(&"kill n1".to_owned()));
        assert!(first.contains(&"pause n2 n3".to_owned()));
        let changed = first
            .iter()
            .filter(|text| !["kill n1", "pause n2 n3"].contains(&text.as_str()));
        assert!(changed.count() > 100);
        assert_eq!(tokens("n1: 5%"), ["n1", ":", " ", "5", "%"]);
    }
}
