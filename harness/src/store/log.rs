//! The end of a node's log, as much as a person reads: the log may be of any length, and its lines,
//! too.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

/// As much of a log's end is read.
const BYTES_MAX: u64 = 64 << 10;
/// As much of a line is shown.
const LINE_MAX: usize = 1000;

/// The last lines of a log; none where it cannot be read.
pub(crate) fn last_lines(path: &Path, lines_max: usize) -> String {
    let read = || -> io::Result<(Vec<u8>, bool)> {
        let mut file = File::open(path)?;
        let from = file.metadata()?.len().saturating_sub(BYTES_MAX);
        file.seek(SeekFrom::Start(from))?;
        let mut bytes = Vec::new();
        file.take(BYTES_MAX).read_to_end(&mut bytes)?;
        Ok((bytes, from > 0))
    };
    let (bytes, is_cut) = read().unwrap_or_default();
    excerpt(&bytes, is_cut, lines_max)
}

/// The last of these lines, the long ones cut; `is_cut` where something stood before them.
fn excerpt(bytes: &[u8], is_cut: bool, lines_max: usize) -> String {
    // A cut may go through a letter.
    let rest_of_letter = bytes
        .iter()
        .take(3)
        .take_while(|byte| **byte & 0xc0 == 0x80);
    let from = if is_cut { rest_of_letter.count() } else { 0 };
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

/// Of a line whose beginning was not read.
fn end_of(line: &str) -> String {
    let from = line.char_indices().rev().nth(LINE_MAX - 1);
    format!("…{}", &line[from.map_or(0, |(at, _)| at)..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_log_is_read_from_its_end_whatever_its_length() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log.txt");
        assert_eq!(last_lines(&path, 3), "");
        fs::write(&path, "one\ntwo\n\nfour\n").unwrap();
        assert_eq!(last_lines(&path, 3), "two\n\nfour");
        let mut file = File::options().append(true).open(&path).unwrap();
        // A hole of a terabyte: whoever reads it does not come back.
        file.set_len(1 << 40).unwrap();
        io::Write::write_all(&mut file, b"\nlast words\n").unwrap();
        assert!(last_lines(&path, 1) == "last words");
    }

    #[test]
    fn a_long_line_is_cut_with_a_mark() {
        let long = "ü".repeat(LINE_MAX + 5);
        let told = excerpt(format!("a\n{long}\nb").as_bytes(), false, 9);
        let expected = format!("a\n{}… (5 more characters)\nb", "ü".repeat(LINE_MAX));
        assert_eq!(told, expected);
        // The end of a line that began long before.
        let told = excerpt(&long.as_bytes()[1..], true, 9);
        assert_eq!(told, format!("…{}", "ü".repeat(LINE_MAX)));
        assert_eq!(excerpt(b"rt\nend", true, 1), "end");
    }
}
