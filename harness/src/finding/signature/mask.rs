//! Removes the parts of a message that differ between runs.

use ordeal_nemesis::process::internal::{split_function, with_function, without_colors};

/// The number of characters of a message that identify a finding.
const MESSAGE_CHARS_MAX: usize = 200;
/// The names of months and days in the timestamps of logs.
const DATE_WORDS: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon",
    "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
];
/// The form of a UUID, in which `x` is a hexadecimal digit.
const UUID: &str = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";

/// Returns the start of the [`masked`] `message`, and the function that it names.
pub(crate) fn identifying_part(message: &str) -> String {
    let (statement, function) = split_function(message);
    let function = function.map(without_closure_numbers);
    with_function(&start(&masked(&statement)), function.as_deref())
}

/// Replaces the numbers that compilers give to closures, which change with unrelated edits:
/// `apply.func2.1` or `lambda$apply$0`. The digits in a name such as `applyV2` stay.
fn without_closure_numbers(function: &str) -> String {
    const CLOSURE_PREFIXES: [&str; 4] = ["", "func", "gowrap", "deferwrap"];

    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let mask = |part: &str| {
        let name = part.trim_end_matches(is_separator);
        let prefix = name.trim_end_matches(|c: char| c.is_ascii_digit());
        if prefix != name && CLOSURE_PREFIXES.contains(&prefix) {
            format!("{prefix}#{}", &part[name.len()..])
        } else {
            part.to_owned()
        }
    };
    function.split_inclusive(is_separator).map(mask).collect()
}

/// Like [`identifying_part`], by the rules of version 0.1.1.
pub(crate) fn former_identifying_part(message: &str) -> String {
    start(&without_numbers(message))
}

/// Returns the first [`MESSAGE_CHARS_MAX`] characters of `message`.
fn start(message: &str) -> String {
    let start = String::from_iter(message.chars().take(MESSAGE_CHARS_MAX));
    start.trim_end().to_owned()
}

/// Removes color codes and the run directory in paths, and replaces each number, UUID, identifier
/// with a digit, and date. A list of these becomes a single `#`.
///
/// For example, `Jan 5 12:00:01 lost peer n3` becomes `# lost peer #`.
pub(crate) fn masked(message: &str) -> String {
    without_numbers(&without_uuids(&without_colors(message)))
}

/// Replaces each UUID by a number, because some of its groups may have no digit.
fn without_uuids(message: &str) -> String {
    let fits = |(form, c): (char, char)| match form {
        'x' => c.is_ascii_hexdigit(),
        _ => c == form,
    };
    let is_uuid = |text: &str| UUID.chars().zip(text.chars()).all(fits);

    let mut replaced = String::new();
    let mut rest = message;
    while let Some(first) = rest.chars().next() {
        let (c, length) = match rest.get(..UUID.len()) {
            Some(text) if is_uuid(text) => ('0', UUID.len()),
            _ => (first, first.len_utf8()),
        };
        replaced.push(c);
        rest = &rest[length..];
    }
    replaced
}

/// Replaces each word with a digit, and each name of a month or a day, by `#`. Also shortens the
/// paths inside a run directory.
fn without_numbers(message: &str) -> String {
    let words = message.split_whitespace();
    // The part of a path before `/nodes/` is the run directory, which differs in every run.
    let words = words.map(|word| word.rsplit_once("/nodes/").map_or(word, |(_, file)| file));
    let text = Vec::from_iter(words).join(" ");

    let mut masked = String::new();
    let mut rest = text.as_str();
    while let Some(first) = rest.chars().next() {
        // A token is a run of letters and digits, or a single other character.
        let length = rest.find(|c: char| !c.is_alphanumeric());
        let (token, after) = rest.split_at(length.unwrap_or(rest.len()).max(first.len_utf8()));
        rest = after;

        let has_digit = token.contains(|c: char| c.is_ascii_digit());
        if has_digit || token == "#" || DATE_WORDS.contains(&token) {
            // Merge this `#` with the previous one if only separators lie between, as in a time.
            let before_gap = masked.trim_end_matches([' ', ',', '.', ':', '-', '+', '/']);
            if before_gap.ends_with('#') {
                masked.truncate(before_gap.len());
            } else {
                masked.push('#');
            }
        } else {
            masked.push_str(token);
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masking_removes_what_differs_between_runs() {
        for (one, other) in [
            ("index 12, length 7", "index 3, length 100"),
            ("peer 8e9e05c52164694d at 0x7fa0", "peer a1b2 at 0x55dd"),
            (
                "segment 7c1e52a9-03d4-4f6b-8a21-5be0c9d47f13 is missing",
                "segment 2f90b6d1-bdfe-47e8-abcd-a41c7e5b2068 is missing",
            ),
            ("\u{1b}[1;31mfatal\u{1b}[m: full", "fatal: full"),
            ("voters [1, 2, 3] differ", "voters [4] differ"),
            (
                "7:M 31 Dec 2026 12:00:01.5 full",
                "9:M 1 Jan 2027 3:04:05.6 full",
            ),
            (
                "/a/nodes/n2/data/7.wal is bad",
                "/b/c/nodes/n1/data/12.wal is bad",
            ),
        ] {
            assert_eq!(masked(one), masked(other));
            assert_eq!(masked(&masked(one)), masked(one));
        }
        assert_ne!(masked("n1 is down"), masked("n1 is gone"));
        assert_eq!(masked("größe 3 → é"), "größe # → é");
    }

    #[test]
    fn function_survives_masking_and_a_long_message() {
        let part = identifying_part(&format!("{} [in sha256.Sum.func12]", "long ".repeat(99)));
        assert!(part.ends_with("long [in sha256.Sum.func#]"), "{part}");
        assert_eq!(identifying_part(&part), part);
    }

    #[test]
    fn only_the_numbers_of_closures_are_masked_in_a_function() {
        for (function, expected) in [
            ("main.applyV2", "main.applyV2"),
            ("kv::v2::apply_3", "kv::v2::apply_3"),
            ("main.apply.func2.1", "main.apply.func#.#"),
            ("kv.Log$3.lambda$sync$0", "kv.Log$#.lambda$sync$#"),
        ] {
            assert_eq!(without_closure_numbers(function), expected);
        }
    }
}
