//! Records when the nodes' output arrives.
//!
//! Nodes write to their logs directly, so that no stall of the harness can block them or lose their
//! last lines. This thread only watches the lengths of the files.

use super::error::RunError;
use super::setting::RunSetting;
use crate::clock::monotonic;
use crate::plan::Plan;
use crate::store::{LOG_TIMES_FILE, LogMark};
use ordeal_nemesis::Node;
use std::fs::{self, File};
use std::io::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The interval between two looks at the logs, which is the resolution of the recorded times.
const INTERVAL: Duration = Duration::from_millis(5);

/// The recording thread, and a sender whose drop stops it after a last look.
pub(super) struct LogTimes(Option<(Sender<()>, JoinHandle<()>)>);

impl LogTimes {
    /// Starts recording, if the nodes are processes of this run.
    pub(super) fn start(plan: &Plan, setting: &RunSetting) -> Result<Option<Self>, RunError> {
        if !setting.site.has_local_nodes() {
            return Ok(None);
        }
        let (directory, clock) = (setting.directory.clone(), setting.clock);
        let path = directory.file(LOG_TIMES_FILE);
        let mut file = File::create(&path).map_err(directory.error_context("create", &path))?;
        let nodes = Node::first(plan.processes());
        let mut logs = Vec::from_iter(nodes.map(|node| (node, directory.node_log(node), 0)));
        let origin_ns = monotonic().saturating_sub(clock.now().0);
        let mut marks = vec![LogMark::Origin { origin_ns }];
        let (stop, stopped) = mpsc::channel();
        let watch = move || loop {
            let is_last = stopped.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout);
            for (node, log, known) in &mut logs {
                let bytes = fs::metadata(log).map_or(*known, |it| it.len());
                if std::mem::replace(known, bytes) != bytes {
                    let (time, node) = (clock.now(), *node);
                    marks.push(LogMark::Length { time, node, bytes });
                }
            }
            let lines = marks
                .drain(..)
                .map(|it| serde_json::json!(it).to_string() + "\n");
            if let Err(error) = file.write_all(lines.collect::<String>().as_bytes()) {
                let error = directory.error_context("write", &path)(error);
                return directory.alarm().raise(error);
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
