//! Reads excerpts from the end of a log. Both the log and its lines may be arbitrarily long.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

/// The maximum number of bytes that are read from the end of a log.
const BYTES_MAX: u64 = 64 << 10;
/// The maximum number of characters that are shown of one line.
const LINE_MAX: usize = 1000;

/// Reads the last `bytes_max` bytes of `file`. Also returns true if it has more.
pub(crate) fn tail(mut file: File, bytes_max: u64) -> io::Result<(Vec<u8>, bool)> {
    let from = file.metadata()?.len().saturating_sub(bytes_max);
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(from))?;
    file.take(bytes_max).read_to_end(&mut bytes)?;
    Ok((bytes, from > 0))
}

/// Returns the last `lines_max` lines of the log at `path`, or an empty string if it cannot be
/// read.
pub(super) fn last_lines(path: &Path, lines_max: usize) -> String {
    let read = File::open(path).and_then(|file| tail(file, BYTES_MAX));
    let (bytes, is_cut) = read.unwrap_or_default();
    excerpt(&bytes, is_cut, lines_max)
}

/// Returns the last `lines_max` lines of `bytes`, truncating long ones. `is_cut` is true if `bytes`
/// does not start at the beginning of the log.
fn excerpt(bytes: &[u8], is_cut: bool, lines_max: usize) -> String {
    // The cut may fall inside a UTF-8 sequence, which has up to three continuation bytes.
    let is_continuation = |byte: &&u8| is_cut && **byte & 0xc0 == 0x80;
    let from = bytes.iter().take(3).take_while(is_continuation).count();
    let text = String::from_utf8_lossy(&bytes[from..]);

    let lines: Vec<&str> = text.lines().collect();
    let first = lines.len().saturating_sub(lines_max);
    let shown = lines.iter().enumerate().skip(first);
    let shown = shown.map(|(number, line)| {
        if is_cut && number == 0 {
            end_of(line)
        } else {
            beginning_of(line)
        }
    });
    shown.collect::<Vec<_>>().join("\n")
}

fn beginning_of(line: &str) -> String {
    match line.char_indices().nth(LINE_MAX) {
        None => line.to_owned(),
        Some((at, _)) => {
            let more = line[at..].chars().count();
            format!("{}… ({more} more characters)", &line[..at])
        }
    }
}

/// Returns the end of a line whose beginning was not read.
fn end_of(line: &str) -> String {
    let from = line.char_indices().rev().nth(LINE_MAX - 1);
    format!("…{}", &line[from.map_or(0, |(at, _)| at)..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn reads_only_the_end_of_a_huge_log() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log.txt");
        assert_eq!(last_lines(&path, 3), "");
        fs::write(&path, "one\ntwo\n\nfour\n").unwrap();
        assert_eq!(last_lines(&path, 3), "two\n\nfour");
        let mut file = File::options().append(true).open(&path).unwrap();
        // Reading this 1 TiB hole would take too long for the test to finish.
        file.set_len(1 << 40).unwrap();
        io::Write::write_all(&mut file, b"\nlast line\n").unwrap();
        assert!(last_lines(&path, 1) == "last line");
    }

    #[test]
    fn long_lines_are_truncated_with_a_marker() {
        let long = "ü".repeat(LINE_MAX + 5);
        let text = excerpt(format!("a\n{long}\nb").as_bytes(), false, 9);
        insta::assert_snapshot!(text.replace(&"ü".repeat(LINE_MAX), "[LINE_MAX characters]"));
        // The excerpt starts in the middle of a line and of a character.
        let text = excerpt(&long.as_bytes()[1..], true, 9);
        assert_eq!(text, format!("…{}", "ü".repeat(LINE_MAX)));
        assert_eq!(excerpt(b"rt\nend", true, 1), "end");
    }
}
