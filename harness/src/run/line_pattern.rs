//! A regular expression that rejects most lines by a substring search, which is much faster.

use regex_lite::Regex;

/// The characters that do not stand for themselves.
const SPECIAL: &str = r"\.+*?()[]{}^$";

/// A compiled pattern for log lines.
#[derive(Debug)]
pub(super) struct LinePattern {
    regex: Regex,
    /// Every match contains at least one of these strings. An empty one rules out no line.
    literals: Vec<String>,
}

impl LinePattern {
    /// Compiles `pattern`, which must be valid.
    pub(super) fn new(pattern: &str) -> Self {
        let literals = if pattern.contains("(?") {
            // A flag such as `(?i)` changes what a literal matches, so every line needs the regex.
            vec![String::new()]
        } else {
            // Take the prefix of each alternative. Splitting at a nested or escaped `|` is
            // harmless: it adds a needless literal, which only lets more lines reach the regex.
            pattern.split('|').map(literal_prefix).collect()
        };
        let regex = Regex::new(pattern).expect("the patterns were validated");
        LinePattern { regex, literals }
    }

    pub(super) fn is_match(&self, line: &str) -> bool {
        let mut literals = self.literals.iter();
        literals.any(|literal| line.contains(literal.as_str())) && self.regex.is_match(line)
    }
}

/// Returns a text with which every match of `alternative` begins.
fn literal_prefix(alternative: &str) -> String {
    let text = alternative.trim_start_matches('^');
    let is_literal = |character: &char| !SPECIAL.contains(*character);
    let mut prefix: String = text.chars().take_while(is_literal).collect();

    // A quantifier applies to the last character, which may therefore be absent or repeated.
    if text[prefix.len()..].starts_with(['?', '*', '+', '{']) {
        prefix.pop();
    }
    prefix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_never_change_the_result() {
        let patterns = r"ab ^ab|c ab?c ab{0}c a(b|x)?c a\|b [a|b]c x(?i)y|c é*c ab| a.c$";
        for pattern in patterns.split(' ') {
            let filtered = LinePattern::new(pattern);
            for line in ["", "ab", "ac", "abc", "xab", "a|b", "c", "C"] {
                let expected = filtered.regex.is_match(line);
                assert_eq!(filtered.is_match(line), expected, "{pattern} in {line}");
            }
        }
    }
}
