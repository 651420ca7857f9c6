//! Reads the lines that another process appends to a file.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

/// The number of bytes of a line that are kept.
pub(super) const LINE_BYTES_MAX: u64 = 1 << 20;

/// A position in a growing file.
#[derive(Debug, Default)]
pub(super) struct Tail {
    offset: u64,
    /// The beginning of a line whose end has not been written yet.
    partial: Vec<u8>,
}

impl Tail {
    /// Passes each line that was completed since the last call to `visit`. Starts over if the file
    /// was truncated. A path that is not a regular file has no lines.
    pub(super) fn read(&mut self, path: &Path, mut visit: impl FnMut(&str)) -> io::Result<()> {
        let metadata = path
            .symlink_metadata()
            .ok()
            .filter(std::fs::Metadata::is_file);
        let length = metadata.map_or(0, |metadata| metadata.len());
        if length < self.offset {
            *self = Tail::default();
        }
        if length == self.offset {
            return Ok(());
        }
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(self.offset))?;
        let mut reader = BufReader::new(file.take(length - self.offset));
        let mut piece = Vec::new();
        while (&mut reader)
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut piece)?
            > 0
        {
            self.offset += piece.len() as u64;
            let is_complete = piece.pop_if(|last| *last == b'\n').is_some();
            if (self.partial.len() as u64) < LINE_BYTES_MAX {
                self.partial.append(&mut piece);
            }
            piece.clear();
            if is_complete {
                self.partial.pop_if(|last| *last == b'\r');
                visit(&String::from_utf8_lossy(&std::mem::take(&mut self.partial)));
            }
        }
        Ok(())
    }

    /// Returns the last line, if it has no end.
    pub(super) fn rest(&self) -> String {
        String::from_utf8_lossy(&self.partial).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_lines_wait_and_truncation_starts_over() {
        let (file, mut tail) = (tempfile::NamedTempFile::new().unwrap(), Tail::default());
        let mut lines = Vec::new();
        for contents in ["one\ntw", "one\ntwo\nth", "new\n"] {
            std::fs::write(&file, contents).unwrap();
            tail.read(file.path(), |line| lines.push(line.to_owned()))
                .unwrap();
        }
        assert_eq!(lines, ["one", "two", "new"]);
    }
}
