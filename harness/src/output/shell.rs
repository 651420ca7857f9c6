//! Quotes the words of commands that a user will paste into a shell.

use super::printable;
use std::path::Path;

/// Quotes `path` like [`shell_quote`].
pub(crate) fn quoted_path(path: &Path) -> String {
    shell_quote(&path.to_string_lossy())
}

/// Quotes `word` as a single shell argument that is safe to print on a terminal.
pub(crate) fn shell_quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./=:,+@%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    if word.contains('\n') || !printable::is_printable(word) {
        // Only the `$'…'` form of quoting has escapes.
        let chars = word.chars().map(|c| match c {
            '\'' | '\\' => format!("\\{c}"),
            c if c.is_control() || !printable::is_printable(c.encode_utf8(&mut [0; 4])) => {
                format!("\\u{:04x}", u32::from(c))
            }
            c => c.to_string(),
        });
        return format!("$'{}'", chars.collect::<String>());
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoting_escapes_shell_and_control_characters() {
        assert_eq!(
            shell_quote("results/runs/x-1/plan.toml"),
            "results/runs/x-1/plan.toml"
        );
        assert_eq!(shell_quote("my results/ünï"), "'my results/ünï'");
        assert_eq!(shell_quote("it's"), r"'it'\''s'");
        assert_eq!(shell_quote("a\u{1b}'\n"), r"$'a\u001b\'\u000a'");
    }
}
