//! Texts with places to fill: `--name=n{id}`. A brace of the text itself is doubled.

/// The text with every place filled. It must have passed [`check`].
pub(super) fn fill(text: &str, value: impl Fn(&str) -> String) -> String {
    try_fill(text, |name| Ok(value(name))).expect("it was checked when it was read")
}

/// The same of any text.
///
/// # Errors
/// If a brace stands alone, or `value` has none for a name.
pub(super) fn try_fill(
    text: &str,
    value: impl Fn(&str) -> Result<String, String>,
) -> Result<String, String> {
    let mut filled = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(['{', '}']) {
        let (before, from) = rest.split_at(at);
        filled.push_str(before);
        if let Some(after) = from.strip_prefix("{{").or_else(|| from.strip_prefix("}}")) {
            filled.push_str(&from[..1]);
            rest = after;
            continue;
        }
        let named = from.strip_prefix('{').and_then(|from| from.split_once('}'));
        let Some((name, after)) = named.filter(|(name, _)| is_name(name)) else {
            let at: String = from.chars().take(20).collect();
            return Err(format!(
                "the brace at {at:?} names nothing: write {{{{ or }}}} for a brace of the text \
                 itself"
            ));
        };
        filled.push_str(&value(name)?);
        rest = after;
    }
    filled.push_str(rest);
    Ok(filled)
}

/// Whether the text can be filled by somebody who knows these names.
///
/// # Errors
/// If not; the message has the name that may be meant, and all there are.
pub(super) fn check(text: &str, known: &[&str]) -> Result<(), String> {
    let value = |name: &str| {
        if known.contains(&name) {
            return Ok(String::new());
        }
        let close = |known: &&str| strsim::normalized_damerau_levenshtein(name, known);
        let mut known = known.to_vec();
        known.sort_unstable();
        let best = known.iter().max_by(|a, b| close(a).total_cmp(&close(b)));
        let best = best.filter(|known| close(known) > 0.5);
        let hint = best.map_or_else(String::new, |best| format!(" (did you mean {{{best}}}?)"));
        let known = known.join(", ");
        Err(format!(
            "there is nothing called {{{name}}}{hint}; there are: {known}"
        ))
    };
    try_fill(text, value).map(drop)
}

/// Letters, digits and `_`, not a digit first.
pub(super) fn is_name(word: &str) -> bool {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    word.chars().all(is_part) && word.starts_with(|first: char| !first.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(text: &str) -> String {
        try_fill(text, |_| Ok("3".to_owned())).unwrap_or_else(|error| error)
    }

    #[test]
    fn places_are_filled_and_doubled_braces_are_braces() {
        assert_eq!(filled("--name=n{id}"), "--name=n3");
        assert_eq!(filled("{{\"id\": {id}}}"), "{\"id\": 3}");
        assert_eq!(filled("plain"), "plain");
    }

    #[test]
    fn what_names_nothing_is_told() {
        let words = "the brace at \"{ id }\" names nothing: write {{ or }} for a brace of the text \
                     itself";
        assert_eq!(filled("{ id }"), words);
        assert!(filled("a } b").starts_with("the brace at \"} b\""));
        assert!(filled("{id").starts_with("the brace at \"{id\""));
        let known = ["peers", "id"];
        assert_eq!(
            check("{peer}", &known).unwrap_err(),
            "there is nothing called {peer} (did you mean {peers}?); there are: id, peers"
        );
        assert_eq!(check("{peers}", &known), Ok(()));
    }
}
