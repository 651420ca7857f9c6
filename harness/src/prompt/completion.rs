//! Tab completion: finds the words that can continue a line at the prompt.

use super::request::first_words;
use ordeal_nemesis::internal::Vocabulary;
use std::collections::BTreeSet;

/// The names that depend on the cluster, or on earlier lines.
#[derive(Debug, Default)]
pub(crate) struct Names {
    /// The nodes, and the `$name` placeholders that roles and `let` steps define for them.
    pub(crate) nodes: BTreeSet<String>,
    /// The faults that the target declares.
    pub(crate) custom_faults: BTreeSet<String>,
    /// The names that faults were given with `as`.
    pub(crate) injected: BTreeSet<String>,
    /// The themes, which are the predefined fault scripts that `play` runs.
    pub(crate) themes: BTreeSet<String>,
}

impl Names {
    /// Returns the offset of the last word of `line`, and its completions in alphabetical order.
    pub(super) fn complete(&self, line: &str) -> (usize, Vec<String>) {
        let start = line.rfind(' ').map_or(0, |space| space + 1);
        let (earlier, partial) = line.split_at(start);
        let mut words = self.words_after(&Vec::from_iter(earlier.split_whitespace()));
        words.retain(|word| word.starts_with(partial));
        (start, words.into_iter().collect())
    }

    /// Returns all words that may follow the `earlier` words of a line.
    fn words_after(&self, earlier: &[&str]) -> BTreeSet<String> {
        let vocabulary = Vocabulary::of_steps();
        let no_names = BTreeSet::new();
        let mut nodes = self.nodes.clone();
        nodes.extend(
            vocabulary
                .placeholders
                .iter()
                .map(|name| format!("${name}")),
        );

        let (keywords, names) = match earlier {
            [] => (first_words(), &no_names),
            ["inject" | "admin"] => (vocabulary.faults, &self.custom_faults),
            ["wait" | "expect"] => (vocabulary.conditions, &no_names),
            ["wait" | "expect", "leader"] => (vec!["is", "within"], &no_names),
            ["wait" | "expect", "leader", "is"] => (vec!["not"], &nodes),
            ["wait" | "expect", "no"] => (vec!["leader", "ok"], &no_names),
            ["wait" | "expect", "term"] => (vec!["same"], &no_names),
            ["heal"] => (vec!["all"], &self.injected),
            ["await"] => (Vec::new(), &self.injected),
            ["hold" | "resume"] => (vec!["the workload"], &no_names),
            ["play"] => (Vec::new(), &self.themes),
            ["exec" | "shell"] => (vec!["client"], &nodes),
            ["exec", _] => (vec!["--"], &no_names),
            ["exec" | "shell" | "play" | "heal" | "await", ..] => (Vec::new(), &no_names),
            _ => (Vec::new(), &nodes),
        };
        let keywords = keywords.into_iter().map(str::to_owned);
        keywords.chain(names.iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completions_depend_on_the_earlier_words() {
        let names = Names {
            nodes: ["n1", "n2", "$old"].map(str::to_owned).into(),
            injected: ["cut".to_owned()].into(),
            ..Names::default()
        };
        for (line, expected) in [
            ("inj", "inject"),
            ("inject iso", "isolate"),
            ("inject kill n", "n1 n2"),
            ("wait leader is not $o", "$old $one"),
            ("heal ", "all cut"),
            ("exec n1 -- n", ""),
            ("é é", ""),
        ] {
            assert_eq!(names.complete(line).1.join(" "), expected, "{line}");
        }
    }
}
