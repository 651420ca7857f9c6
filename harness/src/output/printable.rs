//! Escapes untrusted text from nodes, files and plans before it reaches a terminal, log or report.
//!
//! A character that could move the cursor, change colors or reverse the text direction is written
//! as an escape such as `\u001b`. JSON and EDN strings use the same syntax, so escaped data still
//! parses to its original value.

use std::borrow::Cow;
use std::fmt::Display;
use std::path::Path;

/// The numbers of characters that a message shows of one word, and of one line.
const WORD_CHARS_MAX: usize = 300;
const LINE_CHARS_MAX: usize = 2000;

/// Returns true if `text` can be printed without escaping.
pub(crate) fn is_printable(text: &str) -> bool {
    !text.contains(needs_escape)
}

/// Escapes the control characters in `text`, and keeps its line breaks and tabs.
pub(crate) fn block(text: &str) -> Cow<'_, str> {
    if is_printable(text) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 16);
    // Treat CRLF as a line break instead of escaping the CR.
    for (number, part) in text.split("\r\n").enumerate() {
        if number > 0 {
            out.push('\n');
        }
        for c in part.chars() {
            if needs_escape(c) {
                out.push_str(&format!("\\u{:04x}", u32::from(c)));
            } else {
                out.push(c);
            }
        }
    }
    Cow::Owned(out)
}

/// Escapes the control characters in `text`, and replaces line breaks and tabs with spaces.
pub(crate) fn line(text: &str) -> Cow<'_, str> {
    if !text.contains(['\n', '\t', '\r']) {
        return block(text);
    }
    let flat = text.replace("\r\n", " ").replace(['\n', '\t', '\r'], " ");
    Cow::Owned(block(&flat).into_owned())
}

/// Escapes `text` like [`block`], and also what a CI service would execute as a command if it
/// appeared in a job's log: `::` at the start of a line, and `##[` or `##vso[` anywhere.
pub(crate) fn log(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for line in block(text).split_inclusive('\n') {
        let is_command = line.trim_start().starts_with("::");
        let line = if is_command {
            line.replacen("::", "\\u003a:", 1)
        } else {
            line.to_owned()
        };
        // Escape the second `#` of each `##[` or `##word[`.
        for (at, c) in line.char_indices() {
            let has_bracket_after_letters = |rest: &str| {
                let rest = rest.trim_start_matches(|c: char| c.is_ascii_alphabetic());
                rest.starts_with('[')
            };
            if c == '#' && out.ends_with('#') && has_bracket_after_letters(&line[at + 1..]) {
                out.push_str("\\u0023");
            } else {
                out.push(c);
            }
        }
    }
    out
}

/// Returns `text`, or its start and its end if it has more than `limit` characters.
pub(crate) fn excerpt(text: &str, limit: usize) -> Cow<'_, str> {
    let starts = || text.char_indices().map(|(at, _)| at);
    match (starts().nth(limit / 2), starts().nth_back(limit / 2)) {
        (Some(head), Some(tail)) if head < tail => [&text[..head], &text[tail..]].join("…").into(),
        _ => text.into(),
    }
}

/// Shortens the words and lines of `message`, which may quote input of any length.
pub(crate) fn abridged(message: &impl Display) -> String {
    let shorten = |line: &str| {
        let words = line
            .split_inclusive(' ')
            .map(|word| excerpt(word, WORD_CHARS_MAX));
        excerpt(&String::from_iter(words), LINE_CHARS_MAX).into_owned()
    };
    message
        .to_string()
        .split_inclusive('\n')
        .map(shorten)
        .collect()
}

/// Formats `path` as one escaped line. A file name can contain control characters.
pub(crate) fn path(path: &Path) -> String {
    line(&path.to_string_lossy()).into_owned()
}

/// Returns true for characters that a terminal or browser interprets instead of displaying: C0
/// except line feed and tab, DEL, C1, line and paragraph separators, and bidirectional controls.
fn needs_escape(c: char) -> bool {
    match c {
        '\n' | '\t' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{206f}' => {
            true
        }
        c => c.is_control(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_are_escaped() {
        let controls = (0..0xffff_u32).filter_map(char::from_u32);
        let controls: String = controls.filter(|c| needs_escape(*c)).collect();
        for c in ['\0', '\u{7}', '\u{8}', '\r', '\u{1b}', '\u{7f}', '\u{9b}'] {
            assert!(controls.contains(c), "{c:?}");
        }
        assert!(controls.contains(['\u{202e}', '\u{2066}', '\u{2069}']));
        assert!(block(&controls).is_ascii());
        let kept = "größer 値 👩\u{200d}💻 نص\tk3 = 5\n\nend";
        assert!(matches!(block(kept), Cow::Borrowed(text) if text == kept));
    }

    #[test]
    fn block_keeps_line_breaks_and_line_flattens_them() {
        let text = "a\u{1b}[2Jb\r\nc\rd\ne";
        assert_eq!(block(text), "a\\u001b[2Jb\nc\\u000dd\ne");
        assert_eq!(line(text), "a\\u001b[2Jb c d e");
        assert_eq!(path(Path::new("x\ny\u{7}")), "x y\\u0007");
    }

    #[test]
    fn escaped_json_round_trips() {
        let text = "\u{9b}31m \u{202e}sdrawkcab\u{2069} \u{7f}";
        let json = serde_json::to_string(text).unwrap();
        assert_ne!(
            block(&json),
            json,
            "serde_json does not escape these characters"
        );
        assert_eq!(serde_json::from_str::<String>(&block(&json)).unwrap(), text);
    }

    #[test]
    fn ci_commands_are_escaped_in_logs() {
        let kept = "a::b [::1] ## c #[d]\n";
        assert_eq!(log(kept), kept);
        assert_eq!(log("::error::a\n \t::b"), "\\u003a:error::a\n \t\\u003a:b");
        let text = "n1: ###[error]a ##vso[task.complete]";
        assert_eq!(
            log(text),
            "n1: ##\\u0023[error]a #\\u0023vso[task.complete]"
        );
        let json = log(&serde_json::to_string(text).unwrap());
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
    }
}
