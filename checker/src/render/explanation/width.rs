//! Fits text to the width of a terminal.

/// The maximum width of a line, in characters.
pub(super) const LINE_MAX: usize = 100;
/// The maximum number of characters to show of an operation or a state.
const VALUE_MAX: usize = 60;

/// Replaces the middle of `text` with an ellipsis if it is longer than [`VALUE_MAX`].
pub(in crate::render) fn abbreviate(text: &str) -> String {
    let count = text.chars().count();
    if count <= VALUE_MAX {
        return text.to_owned();
    }
    let end: String = text.chars().skip(count - VALUE_MAX / 2).collect();
    let start: String = text.chars().take(VALUE_MAX / 2).collect();
    format!("{start}…{end}")
}

/// Replaces the end of `text` with an ellipsis if it is longer than `width`.
pub(super) fn truncate(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    let start: String = text.chars().take(width.saturating_sub(1)).collect();
    format!("{start}…")
}

/// Joins `lines`, wrapping them at [`LINE_MAX`]. An indented line gets a hanging indent.
pub(super) fn wrap(lines: &[String]) -> String {
    let mut wrapped = String::new();
    for line in lines.iter().flat_map(|line| line.lines()) {
        let text = line.trim_start();
        let indent = line.len() - text.len();
        let hanging = if indent == 0 { 0 } else { indent + 3 };
        let mut column = indent;
        wrapped.push_str(&line[..indent]);
        for (index, word) in text.split(' ').enumerate() {
            let width = word.chars().count();
            if index > 0 && column + 1 + width > LINE_MAX {
                wrapped.push('\n');
                wrapped.push_str(&" ".repeat(hanging));
                column = hanging;
            } else if index > 0 {
                wrapped.push(' ');
                column += 1;
            }
            wrapped.push_str(word);
            column += width;
        }
        wrapped.push('\n');
    }
    wrapped
}
