//! String templates with placeholders, such as `--name=n{id}`. A literal brace is doubled.

/// Replaces each placeholder in `text` with `value(name)`. `text` must have passed [`check`].
pub(crate) fn fill(text: &str, value: impl Fn(&str) -> String) -> String {
    try_fill(text, |name| Ok(value(name)))
        .expect("templates are validated when the description is read")
}

/// Replaces each placeholder in `text`, which need not be a valid template, with `value(name)`.
///
/// # Errors
/// If a brace is not part of a placeholder, or if `value` fails.
pub(super) fn try_fill(
    text: &str,
    value: impl Fn(&str) -> Result<String, String>,
) -> Result<String, String> {
    let mut filled = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(['{', '}']) {
        let (before, from_brace) = rest.split_at(at);
        filled.push_str(before);

        if let Some(after) = from_brace
            .strip_prefix("{{")
            .or_else(|| from_brace.strip_prefix("}}"))
        {
            filled.push_str(&from_brace[..1]);
            rest = after;
            continue;
        }

        let named = from_brace
            .strip_prefix('{')
            .and_then(|inner| inner.split_once('}'));
        let Some((name, after)) = named.filter(|(name, _)| is_name(name)) else {
            let at: String = from_brace.chars().take(20).collect();
            return Err(format!(
                "invalid placeholder at {at:?}; write {{{{ or }}}} for a literal brace"
            ));
        };
        filled.push_str(&value(name)?);
        rest = after;
    }
    filled.push_str(rest);
    Ok(filled)
}

/// Checks that `text` is a valid template that uses only the `known` placeholders.
///
/// # Errors
/// If it is not. For an unknown placeholder, the message suggests the closest known one.
pub(crate) fn check(text: &str, known: &[&str]) -> Result<(), String> {
    let value = |name: &str| {
        if known.contains(&name) {
            return Ok(String::new());
        }

        let similarity = |known: &&str| strsim::normalized_damerau_levenshtein(name, known);
        let mut known = known.to_vec();
        known.sort_unstable();
        let best = known
            .iter()
            .max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
        let best = best.filter(|known| similarity(known) > 0.5);
        let hint = best.map_or_else(String::new, |best| format!(" (did you mean {{{best}}}?)"));

        let known = known.join(", ");
        Err(format!(
            "unknown placeholder {{{name}}}{hint}; expected one of: {known}"
        ))
    };
    try_fill(text, value).map(drop)
}

/// Returns the names that `text` mentions as `{dir}/NAME`.
pub(crate) fn files_in(text: &str) -> impl Iterator<Item = &str> {
    let is_end = |c: char| c.is_whitespace() || ",;:'\"`()<>|&".contains(c);
    let parts = text.split("{dir}/").skip(1);
    parts.map(move |part| part.split(is_end).next().unwrap_or_default())
}

/// Returns true if `word` consists of ASCII letters, digits and `_`, and does not start with a
/// digit.
pub(super) fn is_name(word: &str) -> bool {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
    word.chars().all(is_part) && word.starts_with(|first: char| !first.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(text: &str) -> String {
        try_fill(text, |_| Ok("3".to_owned())).unwrap_or_else(|error| error)
    }

    #[test]
    fn placeholders_expand_and_doubled_braces_are_literal() {
        assert_eq!(filled("--name=n{id}"), "--name=n3");
        assert_eq!(filled("{{\"id\": {id}}}"), "{\"id\": 3}");
        assert_eq!(filled("plain"), "plain");
    }

    #[test]
    fn invalid_placeholders_are_rejected() {
        let known = ["peers", "id"];
        assert_eq!(check("{peers}", &known), Ok(()));
        let errors = ["{ id }", "a } b", "{id", "{peer}", "{zone}"]
            .map(|text| format!("{text} => {}", check(text, &known).unwrap_err()));
        insta::assert_snapshot!(errors.join("\n"));
    }
}
