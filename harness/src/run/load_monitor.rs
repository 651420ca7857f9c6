//! Do the harness and the nodes get to run? On a machine that is too busy both ask and answer late:
//! what was not done in time says nothing of the target then.
//!
//! Two witnesses: the harness's own timers, which are late when it was stopped, or had no time for
//! them; and the kernel's account of how long each thread was ready to run and waited for a
//! processor. Other programs that keep all of them busy show in the second one alone.

use crate::clock::RunClock;
use crate::evidence::{CpuTime, MachineLoad};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Between two looks at the clock.
const EVERY: Duration = Duration::from_millis(50);
/// After so many of them the kernel is asked.
const LOOKS_PER_ACCOUNT: u32 = 20;

/// Looks, over and over, until told to stop.
pub(super) struct LoadMonitor {
    stop: CancellationToken,
    looks: JoinHandle<MachineLoad>,
}

impl LoadMonitor {
    /// Begins to look; among the tasks that ask the cluster, since it is about these.
    pub(super) fn start(clock: RunClock) -> Self {
        let stop = CancellationToken::new();
        let looks = tokio::spawn(look(clock, stop.clone()));
        LoadMonitor { stop, looks }
    }

    /// What was seen all the while.
    ///
    /// # Errors
    /// If the task has panicked.
    pub(super) async fn stop(self) -> Result<MachineLoad, JoinError> {
        self.stop.cancel();
        self.looks.await
    }
}

async fn look(clock: RunClock, stop: CancellationToken) -> MachineLoad {
    let (mut load, mut threads) = (MachineLoad::default(), ThreadCpuTimes::default());
    let mut looks = 0;
    while !stop.is_cancelled() {
        let begun = clock.now();
        sleep(EVERY).await;
        let slept = Duration::from_nanos(clock.now().0.saturating_sub(begun.0));
        load.late(begun, slept.saturating_sub(EVERY));
        looks += 1;
        if looks % LOOKS_PER_ACCOUNT == 0 {
            let asked = spawn_blocking(move || {
                let account = threads.account(Path::new("/proc"));
                (threads, account)
            });
            // Only a panic ends it, and then there is nothing to tell.
            let Ok((known, account)) = asked.await else {
                break;
            };
            threads = known;
            load.account(clock.now(), account);
        }
    }
    load
}

/// What the kernel said last of each thread.
#[derive(Debug, Default)]
struct ThreadCpuTimes(BTreeMap<PathBuf, CpuTime>);

impl ThreadCpuTimes {
    /// What came to the account of all processes below `proc` since the last time. In a sandbox
    /// these are the run's own; a kernel that keeps no account has nothing to tell.
    fn account(&mut self, proc: &Path) -> CpuTime {
        let mut all = CpuTime::default();
        let mut known = BTreeMap::new();
        for process in entries(proc).filter(|path| is_number(path)) {
            for thread in entries(&process.join("task")) {
                let text = fs::read_to_string(thread.join("schedstat"));
                let Some(now) = text.ok().as_deref().and_then(parse) else {
                    continue;
                };
                let before = self.0.get(&thread).copied().unwrap_or_default();
                all.ran += now.ran.saturating_sub(before.ran);
                all.waited += now.waited.saturating_sub(before.waited);
                known.insert(thread, now);
            }
        }
        self.0 = known;
        all
    }
}

/// Processes and threads come and go: what cannot be read is gone.
fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    entries.filter_map(|entry| Some(entry.ok()?.path()))
}

fn is_number(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Two numbers of nanoseconds: on a processor, and waiting for one.
fn parse(schedstat: &str) -> Option<CpuTime> {
    let mut numbers = schedstat.split_whitespace().map(str::parse);
    let mut next = || Some(Duration::from_nanos(numbers.next()?.ok()?));
    let (ran, waited) = (next()?, next()?);
    Some(CpuTime { ran, waited })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::history::Time;

    #[test]
    fn each_thread_counts_from_where_it_was() {
        let proc = tempfile::tempdir().unwrap();
        let thread = |thread: &str, text: &str| {
            let folder = proc.path().join(thread);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("schedstat"), text).unwrap();
        };
        thread("7/task/7", "1000 50 3\n");
        thread("7/task/8", "1 1 1\n");
        thread("self/task/7", "9999 9999 9\n");
        let mut threads = ThreadCpuTimes::default();
        let nanos = |ran, waited| CpuTime {
            ran: Duration::from_nanos(ran),
            waited: Duration::from_nanos(waited),
        };
        assert_eq!(threads.account(proc.path()), nanos(1001, 51));
        thread("7/task/7", "1500 60 4\n");
        thread("9/task/9", "5 5 5\n");
        thread("9/task/10", "no numbers\n");
        assert_eq!(threads.account(proc.path()), nanos(505, 15));
        assert_eq!(threads.account(Path::new("/nowhere")), CpuTime::default());
    }

    #[tokio::test]
    async fn a_harness_that_does_not_get_to_run_knows_it() {
        let clock = RunClock::start();
        let load_monitor = LoadMonitor::start(clock);
        sleep(EVERY / 2).await;
        // Nobody else gets to run on this thread.
        std::thread::sleep(Duration::from_millis(400));
        sleep(EVERY).await;
        let load = load_monitor.stop().await.unwrap();
        let why = load.too_much(Time(0), clock.now()).unwrap();
        assert!(why.contains("did not get to run"), "{why}");
    }
}
