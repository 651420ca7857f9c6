//! Text from elsewhere, made fit for a terminal, a log or a report: what nodes, files and plans say
//! passes through here before anybody sees it.
//!
//! A sign that would move the cursor, colour what follows or turn the reading direction is written
//! as its number, `\u001b`. Within strings that is the spelling of JSON and EDN too, so that
//! printed data still reads back as what it was.

use std::borrow::Cow;
use std::path::Path;

/// Whether the text is fit for a terminal as it is.
pub(crate) fn is_fit(text: &str) -> bool {
    !text.contains(is_obeyed)
}

/// The text with its lines, fit for a terminal.
pub(crate) fn block(text: &str) -> Cow<'_, str> {
    if is_fit(text) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 16);
    // The end of a line as Windows has it is one all the same.
    for (number, part) in text.split("\r\n").enumerate() {
        if number > 0 {
            out.push('\n');
        }
        for sign in part.chars() {
            if is_obeyed(sign) {
                out.push_str(&format!("\\u{:04x}", u32::from(sign)));
            } else {
                out.push(sign);
            }
        }
    }
    Cow::Owned(out)
}

/// The text on one line, fit for a terminal.
pub(crate) fn line(text: &str) -> Cow<'_, str> {
    if !text.contains(['\n', '\t', '\r']) {
        return block(text);
    }
    let flat = text.replace("\r\n", " ").replace(['\n', '\t', '\r'], " ");
    Cow::Owned(block(&flat).into_owned())
}

/// A path on one line: a name may hold whatever it likes.
pub(crate) fn path(path: &Path) -> String {
    line(&path.to_string_lossy()).into_owned()
}

/// Whether a terminal, or whoever lays text out, would do something at this sign other than show
/// it: C0 but for line feed and tab, DEL, C1, separators of lines, and all that sets a direction.
fn is_obeyed(sign: char) -> bool {
    match sign {
        '\n' | '\t' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{206f}' => {
            true
        }
        sign => sign.is_control(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_is_obeyed_comes_through_and_everything_else_does() {
        let obeyed = (0..0xffff_u32).filter_map(char::from_u32);
        let obeyed: String = obeyed.filter(|sign| is_obeyed(*sign)).collect();
        for sign in ['\0', '\u{7}', '\u{8}', '\r', '\u{1b}', '\u{7f}', '\u{9b}'] {
            assert!(obeyed.contains(sign), "{sign:?}");
        }
        assert!(obeyed.contains(['\u{202e}', '\u{2066}', '\u{2069}']));
        assert!(block(&obeyed).is_ascii());
        let kept = "größer 値 👩\u{200d}💻 نص\tk3 = 5\n\nend";
        assert!(matches!(block(kept), Cow::Borrowed(text) if text == kept));
    }

    #[test]
    fn a_block_keeps_its_lines_and_a_line_is_one() {
        let text = "a\u{1b}[2Jb\r\nc\rd\ne";
        assert_eq!(block(text), "a\\u001b[2Jb\nc\\u000dd\ne");
        assert_eq!(line(text), "a\\u001b[2Jb c d e");
        assert_eq!(path(Path::new("x\ny\u{7}")), "x y\\u0007");
    }

    #[test]
    fn printed_json_reads_back_as_what_it_was() {
        let words = "\u{9b}31m \u{202e}sdrawkcab\u{2069} \u{7f}";
        let json = serde_json::to_string(words).unwrap();
        assert_ne!(block(&json), json, "JSON itself lets them through");
        assert_eq!(
            serde_json::from_str::<String>(&block(&json)).unwrap(),
            words
        );
    }
}
