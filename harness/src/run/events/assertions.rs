//! Turns the Antithesis SDK records of one node into events.
//!
//! A program that uses the SDK writes a JSON line, a *record*, when it declares an assertion, when
//! it evaluates one (a *hit*), and when its setup is complete. Records arrive in two ways: through
//! the [`SdkOutput`] that all processes of the node share, and in ordinary files next to it.

use super::sdk_output::SdkOutput;
use super::tail::{LINE_BYTES_MAX, Lines, Tail};
use crate::finding::facts::{Assertion, AssertionType, NodeEventKind};
use crate::target::system::SDK_OUTPUT;
use ordeal_nemesis::internal::Writer;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// The state of reading one node's records.
#[derive(Default)]
pub(super) struct AssertionReader {
    directory: PathBuf,
    output: Option<SdkOutput>,
    /// The unfinished line of each writer of `output`.
    unfinished: BTreeMap<Writer, Lines>,
    /// The read position in each ordinary file.
    files: BTreeMap<PathBuf, Tail>,
    records: Records,
}

/// The records that have been read.
#[derive(Default)]
struct Records {
    seen: BTreeSet<AssertionKey>,
    /// The events and the error messages that have not been returned yet.
    new: Vec<Result<NodeEventKind, String>>,
}

/// The fields in which an assertion must differ from all earlier ones to become an event.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AssertionKey {
    source: String,
    assert_type: AssertionType,
    message: String,
    hit: bool,
    condition: bool,
}

/// One line of an SDK's output. Lines of other kinds are ignored.
#[derive(Deserialize)]
#[serde(expecting = "a JSON object")]
struct SdkRecord {
    antithesis_assert: Option<Assertion>,
    #[serde(default)]
    antithesis_setup: serde_json::Value,
    /// The reason why `ordeal launch` cannot connect a program's assertions.
    ordeal_error: Option<String>,
}

impl AssertionReader {
    /// Creates a reader of the files in `directory`, which need not exist yet.
    pub(super) fn new(directory: PathBuf) -> Self {
        AssertionReader {
            directory,
            ..AssertionReader::default()
        }
    }

    /// Creates the directory with an [`SdkOutput`] in it.
    pub(super) fn mount_output(&mut self) -> io::Result<()> {
        std::fs::create_dir_all(&self.directory)?;
        self.output = Some(SdkOutput::mount(self.directory.join(SDK_OUTPUT))?);
        Ok(())
    }

    /// Returns the events of the new records, and a message for each that is unusable. A file that
    /// cannot be read is an error only if this call `is_last`.
    pub(super) fn read(&mut self, is_last: bool) -> Vec<Result<NodeEventKind, String>> {
        self.read_shared_output();
        self.read_files(is_last);
        std::mem::take(&mut self.records.new)
    }

    /// Reads the new writes to the [`SdkOutput`]. Threads may interleave their writes, so the
    /// lines of each are assembled separately.
    fn read_shared_output(&mut self) {
        let records = &mut self.records;
        if let Some(output) = &self.output {
            for (writer, bytes) in output.writes.try_iter() {
                let (_, thread) = writer;
                let source = format!("the output of thread {thread}");
                let lines = self.unfinished.entry(writer).or_default();
                lines.push(&bytes, |line| records.add(&source, line));
            }
        }

        // A complete record counts even if no newline has followed it.
        self.unfinished.retain(|(_, thread), lines| {
            if let Some(last) = lines.take_json() {
                records.add(&format!("the output of thread {thread}"), &last);
            }
            !lines.is_empty()
        });
    }

    /// Reads the new lines of the ordinary files. Reports an unreadable one if this call
    /// `is_last`.
    fn read_files(&mut self, is_last: bool) {
        let records = &mut self.records;
        for path in files(&self.directory) {
            let name = path.file_name().unwrap_or_default();
            let source = path.display().to_string();

            // A `.jsonl` file holds only records, and so does a file that is named after a pid,
            // which replaces the shared output if FUSE is unavailable. Any other file may mix
            // records with unrelated lines, which are skipped.
            let is_pid = name.as_encoded_bytes().iter().all(u8::is_ascii_digit);
            let has_only_records = is_pid || source.ends_with(".jsonl");
            let mut visit = |line: &str| {
                if has_only_records || (line.starts_with('{') && line.contains("\"antithesis_")) {
                    records.add(&source, line);
                }
            };

            let tail = self.files.entry(path.clone()).or_default();
            let result = tail.read(&path, &mut visit);
            if let Some(last) = tail.lines.take_json() {
                visit(&last);
            }
            if is_last && let Err(error) = result {
                records
                    .new
                    .push(Err(format!("cannot read {source}: {error}")));
            }
        }
    }
}

/// Lists the regular files under `directory`, except for the [`SdkOutput`].
fn files(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut pending = vec![directory.to_owned()];
    while let Some(directory) = pending.pop() {
        let entries = directory.read_dir().into_iter().flatten().flatten();
        for entry in entries.filter(|entry| entry.file_name() != SDK_OUTPUT) {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => pending.push(entry.path()),
                Ok(kind) if kind.is_file() => found.push(entry.path()),
                _ => {}
            }
        }
    }
    found
}

impl Records {
    /// Parses `line`, which was read from `source`, and adds its events or its error.
    fn add(&mut self, source: &str, line: &str) {
        // If a file is truncated while a process has it open, that process continues at its old
        // offset. The gap before its next record then reads as NUL bytes.
        let record = match line.trim_start_matches('\0').trim() {
            "" => return,
            _ if line.len() >= LINE_BYTES_MAX => Err("the record exceeds 1 MiB".to_owned()),
            record => serde_json::from_str::<SdkRecord>(record).map_err(|error| error.to_string()),
        };
        let record = match record {
            Ok(record) => record,
            Err(problem) => {
                self.new.push(Err(format!(
                    "malformed assertion in {source}: {problem}; the line is {:?}. Each line must \
                     be a complete Antithesis SDK record",
                    format!("{line:.500}")
                )));
                return;
            }
        };

        self.new.extend(record.ordeal_error.map(Err));
        if record.antithesis_setup["status"] == "complete" {
            self.new.push(Ok(NodeEventKind::SetupComplete));
        }

        if let Some(assertion) = record.antithesis_assert {
            // A record without `hit` only declares an assertion. Every process repeats those, so
            // their source is left out of the key.
            let source = if assertion.hit { source } else { "" }.to_owned();
            let key = AssertionKey {
                source,
                assert_type: assertion.assert_type,
                message: assertion.message.clone(),
                hit: assertion.hit,
                condition: assertion.condition,
            };
            let is_new = self.seen.insert(key);
            if is_new {
                self.new.push(Ok(NodeEventKind::Assertion(assertion)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn records_are_found_in_any_file_and_without_a_newline() {
        let directory = tempfile::tempdir().unwrap();
        let mut reader = AssertionReader::new(directory.path().to_owned());
        fs::create_dir(directory.path().join("deep")).unwrap();
        let record = r#"{"antithesis_setup":{"status":"complete"}}"#;
        for (name, text, expected) in [
            ("sdk.jsonl", record.to_owned(), &[true][..]),
            ("deep/sdk.json", format!("started\n{record}\n"), &[true]),
            ("killed.jsonl", record[..41].to_owned(), &[]),
            ("wrong.jsonl", "started\n".to_owned(), &[false]),
        ] {
            fs::write(directory.path().join(name), text).unwrap();
            let found = Vec::from_iter(reader.read(true).iter().map(Result::is_ok));
            assert_eq!(found, expected, "{name}");
        }
    }
}
