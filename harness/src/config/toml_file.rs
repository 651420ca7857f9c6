//! Parses the TOML files that people write, and explains the mistakes that the parser's message
//! does not reveal.

use crate::output::printable::abridged;
use serde::de::DeserializeOwned;

/// Characters that word processors and web pages substitute for ASCII, each with its name and the
/// character that it resembles.
const LOOKALIKES: [(char, &str, &str); 9] = [
    ('\u{a0}', "a no-break space", "a space"),
    ('\u{202f}', "a narrow no-break space", "a space"),
    ('\u{3000}', "an ideographic space", "a space"),
    ('\u{200b}', "a zero-width space", "nothing"),
    ('\u{feff}', "a byte order mark", "nothing"),
    ('\u{201c}', "a curly quote", "`\"`"),
    ('\u{201d}', "a curly quote", "`\"`"),
    ('\u{2018}', "a curly quote", "`'`"),
    ('\u{2019}', "a curly quote", "`'`"),
];

/// The Rust types that serde names in its errors, each with the values that it accepts. The limits
/// of the larger types are beyond those of TOML.
const NUMBER_TYPES: [(&str, &str); 8] = [
    ("u8", "a whole number from 0 to 255"),
    ("u16", "a whole number from 0 to 65535"),
    ("u32", "a whole number from 0 to 4294967295"),
    ("u64", "a whole number that is not negative"),
    ("usize", "a whole number that is not negative"),
    ("i32", "a whole number from -2147483648 to 2147483647"),
    ("i64", "a whole number"),
    ("f64", "a number"),
];

/// Deserializes `text`.
///
/// # Errors
/// If it is not a valid `T`. The message shows the line, within a bounded length.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|error| {
        let message = describe_number_type(abridged(&error));
        match advice(text, &error) {
            Some(advice) => format!("{}; {advice}\n", message.trim_end()),
            None => message,
        }
    })
}

/// Replaces a Rust type at the end of `message` with the values that it accepts.
fn describe_number_type(message: String) -> String {
    let described = NUMBER_TYPES.iter().find_map(|(name, values)| {
        let start = message.trim_end().strip_suffix(name)?;
        (start.ends_with("expected ")).then(|| format!("{start}{values}\n"))
    });
    described.unwrap_or(message)
}

/// Returns a hint about the line at which `error` occurred, if it has one of two common mistakes.
fn advice(text: &str, error: &toml::de::Error) -> Option<String> {
    let before = text.get(..error.span()?.start)?;
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    let line = text[line_start..]
        .trim_start_matches('\u{feff}')
        .lines()
        .next()?;

    // Suspect a lookalike only after a syntax error. In a file with valid syntax, such characters
    // can only be inside strings or comments, where they are harmless.
    if text.parse::<toml::Table>().is_err() {
        return lookalike_in(line);
    }

    // A common mistake is `[name]` for a list of tables.
    let table = line.trim().strip_prefix('[')?.split(']').next()?;
    let expects_list = error.message().ends_with("expected a sequence");
    (expects_list && !table.starts_with('[')).then(|| format!("write [[{table}]] for each entry"))
}

fn lookalike_in(line: &str) -> Option<String> {
    let mut lookalikes = LOOKALIKES.iter();
    let (character, name, meant) = lookalikes.find(|(character, ..)| line.contains(*character))?;
    let code = u32::from(*character);
    Some(format!(
        "the line has {name} (U+{code:04X}); replace it with {meant}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn error(text: &str) -> String {
        parse::<BTreeMap<String, Vec<toml::Table>>>(text).unwrap_err()
    }

    #[test]
    fn pasted_character_is_named_only_if_it_can_be_the_cause() {
        assert!(error("a = []\nb =\u{a0}[]").contains("U+00A0"));
        assert!(error("a = \u{201c}b\u{201d}").contains("U+201C"));
        assert!(!error("a = '\u{a0}'").contains("U+"));
        assert!(!error("\u{feff}a = b").contains("U+"));
    }

    #[test]
    fn table_in_place_of_a_list_gets_double_brackets() {
        assert!(error("[finding]\nkind = 'crash'").contains("[[finding]]"));
        assert!(!error("finding = { kind = 'crash' }").contains("[["));
    }

    #[test]
    fn number_is_described_by_its_values() {
        let error = parse::<BTreeMap<String, u16>>("port = 99999").unwrap_err();
        assert!(error.ends_with("`99999`, expected a whole number from 0 to 65535\n"));

        let error = parse::<BTreeMap<String, f64>>("rate = 'expected u16'").unwrap_err();
        assert!(error.ends_with("\"expected u16\", expected a number\n"));
    }

    #[test]
    fn long_line_is_abridged() {
        assert!(error(&format!("a = {}", "b".repeat(200_000))).len() < 10_000);
    }
}
