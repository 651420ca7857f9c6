//! Records the messages that a node sends and receives, for the diagrams of the report.

use crate::store::{JOURNAL_FILE, MessageRecord};
use crate::time::clock::monotonic;
use ordeal_checker::history::Time;
use serde::Deserialize;
use serde_json::Value;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

/// The number of bytes that are kept of a message.
const TEXT_BYTES_MAX: usize = 240;

/// The journal in the current directory. It does not affect the verdict, so errors are ignored.
pub(super) struct Journal(Option<File>);

/// The fields of a message that a record needs.
#[derive(Deserialize)]
struct Message {
    src: String,
    dest: String,
    body: Body,
}

#[derive(Deserialize)]
struct Body {
    #[serde(default, rename = "type")]
    kind: Value,
}

impl Journal {
    /// Opens the journal, and keeps the records of the node's earlier processes.
    pub(super) fn open() -> Self {
        if let Some(directory) = Path::new(JOURNAL_FILE).parent() {
            drop(fs::create_dir_all(directory));
        }
        let file = File::options().append(true).create(true).open(JOURNAL_FILE);
        Journal(file.ok())
    }

    pub(super) fn record_sent(&self, line: &[u8]) {
        self.record(line, true);
    }

    pub(super) fn record_received(&self, line: &[u8]) {
        self.record(line, false);
    }

    /// Records that the node has `sent` or received the message `line`.
    fn record(&self, line: &[u8], sent: bool) {
        let Some(mut file) = self.0.as_ref() else {
            return;
        };
        let Ok(Message { src, dest, body }) = serde_json::from_slice(line) else {
            return;
        };
        let record = MessageRecord {
            time: Time(monotonic()),
            sent,
            src,
            dest,
            kind: body.kind.as_str().unwrap_or("message").to_owned(),
            text: String::from_utf8_lossy(&line[..line.len().min(TEXT_BYTES_MAX)]).into_owned(),
        };
        drop(file.write_all(format!("{}\n", serde_json::json!(record)).as_bytes()));
    }
}
