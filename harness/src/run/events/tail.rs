//! Reads the lines that another process appends to a file.

use serde::de::IgnoredAny;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::SystemTime;

/// The number of bytes of a line that are kept.
pub(super) const LINE_BYTES_MAX: usize = 1 << 20;
/// The number of bytes that are compared to notice that a file was written again from its start.
const COMPARED_BYTES: usize = 4096;

/// The beginning of a line whose end has not been written yet.
#[derive(Debug, Default)]
pub(super) struct Lines(Vec<u8>);

impl Lines {
    /// Passes each line that `bytes` complete to `visit`.
    pub(super) fn push(&mut self, bytes: &[u8], mut visit: impl FnMut(&str)) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let complete = piece.strip_suffix(b"\n");
            if self.0.len() < LINE_BYTES_MAX {
                self.0.extend(complete.unwrap_or(piece));
            }
            if complete.is_some() {
                self.0.pop_if(|last| *last == b'\r');
                visit(&self.take());
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes and returns the unfinished line.
    pub(super) fn take(&mut self) -> String {
        String::from_utf8_lossy(&std::mem::take(&mut self.0)).into_owned()
    }

    /// Removes and returns the unfinished line if it is a complete JSON object.
    pub(super) fn take_json(&mut self) -> Option<String> {
        let is_json = || serde_json::from_slice::<IgnoredAny>(&self.0).is_ok();
        (self.0.trim_ascii_end().ends_with(b"}") && is_json()).then(|| self.take())
    }
}

/// A position in a growing file.
#[derive(Debug, Default)]
pub(super) struct Tail {
    offset: u64,
    /// Up to [`COMPARED_BYTES`] bytes before `offset`, as they were read.
    last: Vec<u8>,
    /// The file's modification time at the last read.
    modified: Option<SystemTime>,
    /// The unfinished last line.
    pub(super) lines: Lines,
}

impl Tail {
    /// Passes each line that was completed since the last call to `visit`. Starts over if the file
    /// was truncated or rewritten. A path that is not a regular file has no lines.
    pub(super) fn read(&mut self, path: &Path, mut visit: impl FnMut(&str)) -> io::Result<()> {
        let Some(metadata) = path.symlink_metadata().ok().filter(Metadata::is_file) else {
            return Ok(());
        };
        let modified = metadata.modified().ok();
        if (metadata.len(), modified) == (self.offset, self.modified) {
            return Ok(());
        }

        // If the bytes before the offset have changed, the file was written again from its start.
        let file = File::open(path)?;
        let mut buffer = vec![0; 64 << 10];
        let before = &mut buffer[..self.last.len()];
        let read = file.read_exact_at(before, self.offset - self.last.len() as u64);
        let was_rewritten = read.is_err() || *before != self.last;
        if was_rewritten {
            *self = Tail::default();
        }

        while self.offset < metadata.len()
            && let count @ 1.. = file.read_at(&mut buffer, self.offset)?
        {
            self.offset += count as u64;
            self.lines.push(&buffer[..count], &mut visit);
            self.last.extend(&buffer[..count]);
            self.last = self.last[self.last.len().saturating_sub(COMPARED_BYTES)..].to_vec();
        }
        self.modified = modified;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_lines_wait_and_rewriting_starts_over() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut tail = Tail::default();
        let mut lines = Vec::new();
        for contents in ["one\ntw", "one\ntwo\nth", "new\n", "longer\n"] {
            std::fs::write(&file, contents).unwrap();
            tail.read(file.path(), |line| lines.push(line.to_owned()))
                .unwrap();
        }
        assert_eq!(lines, ["one", "two", "new", "longer"]);
    }
}
