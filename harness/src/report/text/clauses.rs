//! Shortens a text by whole clauses, so that what remains is still a complete phrase.

/// The number of words from which the text before a colon can stand alone. Fewer are a label, such
/// as `3 final reads`.
const PHRASE_WORDS_MIN: usize = 4;

/// Returns the beginnings of `text` that end with a clause, longest first, and without `text`
/// itself. Brackets and quotations are never split.
pub(super) fn beginnings(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let (mut depth, mut is_quoted, mut clause_start) = (0_usize, false, 0);
    for (index, character) in text.char_indices() {
        match character {
            '"' | '`' => is_quoted = !is_quoted,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            ';' | '.' | ':' if depth == 0 && !is_quoted && text[index + 1..].starts_with(' ') => {
                let words = text[clause_start..index].split_whitespace().count();
                match character {
                    '.' => found.push(&text[..=index]),
                    // After the first clause, the one before is the better end.
                    ':' if words < PHRASE_WORDS_MIN || !found.is_empty() => {}
                    _ => found.push(&text[..index]),
                }
                clause_start = index + 1;
            }
            _ => {}
        }
    }
    found.reverse();
    found
}

#[cfg(test)]
mod tests {
    use super::beginnings;

    #[test]
    fn text_is_split_only_between_complete_clauses() {
        let text = r#"set: lost (a; b) at 1.5 s; 3 of 4 confirmed: "x; y". Done"#;
        let expected = [
            r#"set: lost (a; b) at 1.5 s; 3 of 4 confirmed: "x; y"."#,
            "set: lost (a; b) at 1.5 s",
        ];
        assert_eq!(beginnings(text), expected);
        assert_eq!(
            beginnings("3 of 4 confirmed: 3 kills"),
            ["3 of 4 confirmed"]
        );
    }
}
