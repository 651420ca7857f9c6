//! Records when the nodes' output arrives.
//!
//! Nodes write to their logs directly, so that no stall of the harness can block them or lose their
//! last lines. This thread only watches the lengths of the files.

use super::error::RunError;
use super::setting::RunSetting;
use crate::plan::Plan;
use crate::store::{LOG_TIMES_FILE, LogMark};
use crate::time::clock::monotonic;
use ordeal_nemesis::Node;
use std::fs::File;
use std::io::{Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The interval between two checks of the logs, which is the resolution of the recorded times.
const INTERVAL: Duration = Duration::from_millis(5);

/// A node's log. It stays open once it exists, because resolving its path costs most of a check.
struct Log {
    node: Node,
    path: PathBuf,
    file: Option<File>,
    bytes: u64,
}

impl Log {
    fn new(node: Node, path: PathBuf) -> Self {
        Log {
            node,
            path,
            file: None,
            bytes: 0,
        }
    }

    /// Returns the length, if it has changed since the previous call.
    fn new_length(&mut self) -> Option<u64> {
        if self.file.is_none() {
            self.file = File::open(&self.path).ok();
        }
        let bytes = self.file.as_mut()?.seek(SeekFrom::End(0)).ok()?;
        let has_changed = bytes != self.bytes;
        self.bytes = bytes;
        has_changed.then_some(bytes)
    }
}

/// The recording thread, and a sender whose drop stops it after a last check.
pub(super) struct LogTimes(Option<(Sender<()>, JoinHandle<()>)>);

impl LogTimes {
    /// Starts recording, if the nodes are processes of this run.
    pub(super) fn start(plan: &Plan, setting: &RunSetting) -> Result<Option<Self>, RunError> {
        if !setting.site.has_local_nodes() {
            return Ok(None);
        }

        let directory = setting.directory.clone();
        let clock = setting.clock;
        let path = directory.file(LOG_TIMES_FILE);
        let mut file = File::create(&path).map_err(directory.error_context("create", &path))?;
        let nodes = Node::first(plan.processes());
        let mut logs = Vec::from_iter(nodes.map(|node| Log::new(node, directory.node_log(node))));

        // The first line of the file relates the run's clock to the machine's monotonic clock.
        let origin_ns = monotonic().saturating_sub(clock.now().0);
        let mut marks = vec![LogMark::Origin { origin_ns }];

        let (stop, stopped) = mpsc::channel();
        let watch = move || loop {
            let is_last = stopped.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout);
            for log in &mut logs {
                if let Some(bytes) = log.new_length() {
                    let time = clock.now();
                    let node = log.node;
                    marks.push(LogMark::Length { time, node, bytes });
                }
            }

            for mark in marks.drain(..) {
                let line = serde_json::json!(mark).to_string() + "\n";
                if let Err(error) = file.write_all(line.as_bytes()) {
                    let error = directory.error_context("write", &path)(error);
                    directory.alarm().raise(error);
                    return;
                }
            }
            if is_last {
                return;
            }
        };

        let name = "log times".to_owned();
        let thread = thread::Builder::new().name(name.clone()).spawn(watch);
        let thread = thread.map_err(|source| RunError::Thread { name, source })?;
        Ok(Some(LogTimes(Some((stop, thread)))))
    }
}

impl Drop for LogTimes {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            thread.join().expect("the recorder does not panic");
        }
    }
}
