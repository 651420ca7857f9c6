//! Shows the progress of several clusters as that of one run.
//!
//! Each cluster appends its [`Update`]s to a file. The display reads those files, numbers the
//! episodes across all clusters, and estimates the time until the slowest one is done.

use crate::output::console::{self, print_error_line};
use crate::output::printable;
use crate::run::{SILENCE_MAX, Update, episode_line, event_line, status_bar, timestamped};
use crate::store::{RunDirectory, clusters};
use crate::time::clock::RunClock;
use indicatif::ProgressBar;
use parking_lot::Mutex;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// The interval between two reads of the clusters' files.
const READ_INTERVAL: Duration = Duration::from_millis(100);

/// The progress of all clusters.
pub(super) struct Display(Mutex<State>);

struct State {
    directory: RunDirectory,
    clock: RunClock,
    bar: ProgressBar,
    clusters: Vec<ClusterProgress>,
    has_header: bool,
    /// The number of episodes of all clusters.
    episodes: usize,
    /// The number of those that have ended.
    finished: usize,
    /// The time of the last line.
    shown_at: Duration,
}

/// What one cluster has reported.
struct ClusterProgress {
    place: PathBuf,
    /// Its file of updates, once that exists.
    file: Option<BufReader<File>>,
    /// The beginning of a line that is still being written.
    partial_line: String,
    /// The length of its log when it started. Those notes are the same in every cluster.
    notes_length: usize,
    activity: Option<String>,
    /// The time at which it expects to be done.
    end: Option<Duration>,
}

impl Display {
    pub(super) fn new(directory: &RunDirectory, count: u16, clock: RunClock) -> Self {
        let clusters = (1..=count).map(|number| ClusterProgress {
            place: directory.file(&clusters::relative(number)),
            file: None,
            partial_line: String::new(),
            notes_length: 0,
            activity: None,
            end: None,
        });
        Display(Mutex::new(State {
            directory: directory.clone(),
            clock,
            bar: status_bar(),
            clusters: clusters.collect(),
            has_header: false,
            episodes: 0,
            finished: 0,
            shown_at: clock.elapsed(),
        }))
    }

    /// Calls `work`, and shows the clusters' progress meanwhile.
    pub(super) fn while_running<T>(&self, work: impl FnOnce() -> T) -> T {
        let (working, finished) = channel::<()>();
        let result = std::thread::scope(|scope| {
            scope.spawn(move || {
                while finished.recv_timeout(READ_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    self.0.lock().refresh();
                }
            });
            let _working = working;
            work()
        });

        let mut state = self.0.lock();
        state.refresh();
        state.bar.finish_and_clear();
        result
    }

    /// Returns the number of bytes of the log of the cluster `number` that need not be shown again.
    pub(super) fn notes_shown(&self, number: u16) -> usize {
        self.0.lock().clusters[usize::from(number) - 1].notes_length
    }
}

impl State {
    fn refresh(&mut self) {
        for index in 0..self.clusters.len() {
            while let Some(update) = self.clusters[index].next_update() {
                self.apply(index, update);
            }
        }

        let activities = (1..).zip(&self.clusters).filter_map(|(number, cluster)| {
            Some(format!("cluster {number}: {}", cluster.activity.as_ref()?))
        });
        let activities = Vec::from_iter(activities);
        if console::is_terminal() {
            let status = event_line("status", activities.join(" │ "));
            let status = timestamped(self.clock.elapsed(), status);
            self.bar.set_message(printable::line(&status).to_string());
        } else if self.clock.elapsed() >= self.shown_at + SILENCE_MAX {
            let first = activities.first().map(String::as_str);
            self.print(&event_line("waiting", first.unwrap_or("the clusters")));
        }
    }

    fn apply(&mut self, index: usize, update: Update) {
        let number = index + 1;
        match update {
            Update::Started { header, episodes } => {
                self.episodes = episodes;
                self.bar.set_length(episodes as u64);
                self.show_header(index, &header);
            }
            Update::Line(line) => self.print(&format!("{line} (cluster {number})")),
            Update::Waiting(activity) => self.clusters[index].activity = Some(activity),
            Update::Ended => {
                self.clusters[index].activity = None;
                self.clusters[index].end = Some(self.clock.elapsed());
            }
            Update::Episode {
                summary,
                seconds_left,
            } => {
                let left = Duration::from_secs(seconds_left.unwrap_or(0));
                self.clusters[index].end = Some(self.clock.elapsed() + left);
                self.finished += 1;
                self.bar.inc(1);

                // With `--time`, the episodes repeat, and their numbers begin again.
                let count = self.episodes.max(1);
                let position = (self.finished - 1) % count + 1;
                let summary = format!("{summary} (cluster {number})");
                let line = episode_line(position, count, &summary, self.seconds_left());
                self.print(&line);
            }
        }
    }

    /// Prints the notes of the first cluster that has started, and then the `header` of the run.
    fn show_header(&mut self, index: usize, header: &str) {
        let cluster = &mut self.clusters[index];
        let notes = fs::read_to_string(cluster.place.join(clusters::LOG)).unwrap_or_default();
        cluster.notes_length = notes.len();
        if std::mem::replace(&mut self.has_header, true) {
            return;
        }

        let name = self.directory.name();
        let results = printable::path(self.directory.path());
        let (count, episodes) = (self.clusters.len(), self.episodes);
        self.bar.suspend(|| {
            print_error_line(format_args!(
                "{notes}ordeal {name}\n{header}  clusters  {count}, which play the rounds as \
                 {episodes} episodes\n  results   {results}\n"
            ));
        });
        self.shown_at = self.clock.elapsed();
    }

    /// Returns the time until the last cluster is done, once all have measured their pace.
    fn seconds_left(&self) -> Option<u64> {
        let ends: Option<Vec<_>> = self.clusters.iter().map(|cluster| cluster.end).collect();
        let left = ends?
            .into_iter()
            .max()?
            .saturating_sub(self.clock.elapsed());
        Some(left.as_secs()).filter(|seconds| *seconds > 0)
    }

    fn print(&mut self, line: &str) {
        self.shown_at = self.clock.elapsed();
        let line = timestamped(self.shown_at, line);
        self.bar.suspend(|| print_error_line(line));
    }
}

impl ClusterProgress {
    /// Returns the next complete update, if there is one.
    fn next_update(&mut self) -> Option<Update> {
        if self.file.is_none() {
            let file = File::open(self.place.join(clusters::PROGRESS)).ok()?;
            self.file = Some(BufReader::new(file));
        }

        self.file.as_mut()?.read_line(&mut self.partial_line).ok()?;
        if !self.partial_line.ends_with('\n') {
            return None;
        }
        serde_json::from_str(&std::mem::take(&mut self.partial_line)).ok()
    }
}
