//! Removes the codes with which programs color their output.

use std::borrow::Cow;

const CONTROL_SEQUENCE: &str = "\u{1b}[";

/// Returns `text` without the control sequences of terminals. It keeps all line breaks.
pub fn without_colors(text: &str) -> Cow<'_, str> {
    let Some((start, rest)) = text.split_once(CONTROL_SEQUENCE) else {
        return Cow::Borrowed(text);
    };

    let mut plain = start.to_owned();
    for part in rest.split(CONTROL_SEQUENCE) {
        // A sequence such as `ESC[0;31m` has parameter characters, and then one final character.
        // These are their ranges in ECMA-48.
        let command = part.trim_start_matches(|c| matches!(c, '0'..='?'));
        let after = command.strip_prefix(|c| matches!(c, '@'..='~'));
        plain.push_str(after.unwrap_or(command));
    }
    Cow::Owned(plain)
}
