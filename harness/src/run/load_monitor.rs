//! Measures whether the harness and the nodes get enough CPU time. On an overloaded machine both
//! requests and responses are late, so a missed deadline shows nothing about the target.
//!
//! There are two measurements. The harness's own timers fire late if it is stopped or too busy. The
//! kernel's scheduler statistics show how long each thread waited for a CPU. Load from other
//! programs appears only in the second.

use super::deadline_clock::LoadAwareClock;
use crate::evidence::{CpuTime, MachineLoad};
use crate::time::clock::RunClock;
use ordeal_nemesis::internal::DeadlineClock as _;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The period of the timer whose delay is measured.
const TICK: Duration = Duration::from_millis(50);
/// The time between two samples of the scheduler statistics.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// A function that returns the CPU times that were accumulated since its previous call.
pub(crate) type CpuMeter = Box<dyn FnMut() -> CpuTime + Send>;

/// Returns a meter of the processes whose id `is_measured` accepts.
pub(super) fn meter_of(is_measured: impl Fn(i32) -> bool + Send + 'static) -> CpuMeter {
    let mut times = ThreadCpuTimes::default();
    Box::new(move || times.sample(Path::new("/proc"), &is_measured))
}

/// Returns a meter of this process alone.
pub(super) fn meter_of_this_process() -> CpuMeter {
    meter_of(|pid| pid.unsigned_abs() == std::process::id())
}

/// A background task that measures the load until it is stopped.
pub(super) struct LoadMonitor {
    stop: CancellationToken,
    task: JoinHandle<()>,
    /// The clock that follows the measurements.
    pub(super) clock: LoadAwareClock,
}

impl LoadMonitor {
    /// Starts measuring. The task shares a runtime with the workers, so it sees the same delays.
    pub(super) fn start(clock: RunClock, meter: CpuMeter) -> Self {
        let stop = CancellationToken::new();
        let clock = LoadAwareClock::new(clock);
        let task = tokio::spawn(measure(clock.clone(), meter, stop.clone()));
        LoadMonitor { stop, task, clock }
    }

    /// Stops the task and returns its measurements.
    ///
    /// # Errors
    /// If the task panicked.
    pub(super) async fn stop(self) -> Result<MachineLoad, JoinError> {
        self.stop.cancel();
        self.task.await?;
        Ok(std::mem::take(&mut self.clock.load.lock()))
    }
}

async fn measure(clock: LoadAwareClock, meter: CpuMeter, stop: CancellationToken) {
    tokio::select! {
        biased;
        () = measure_timer(&clock, &stop) => {}
        () = measure_cpu(&clock, meter) => {}
    }
    clock.run_freely();
}

/// Records how late a timer fires, until `stop` is requested.
async fn measure_timer(clock: &LoadAwareClock, stop: &CancellationToken) {
    while !stop.is_cancelled() {
        let start = clock.real.now();
        clock.run_for(TICK);
        sleep(TICK).await;
        let delay = clock.elapsed_since(start.0).saturating_sub(TICK);
        clock.load.lock().record_delay(start, delay);
    }
}

/// Records the samples of `meter`. Returns only if that panics.
async fn measure_cpu(clock: &LoadAwareClock, mut meter: CpuMeter) {
    loop {
        sleep(SAMPLE_INTERVAL).await;
        let sampling = spawn_blocking(move || {
            let sample = meter();
            (meter, sample)
        });
        let Ok((returned, sample)) = sampling.await else {
            return;
        };
        meter = returned;
        clock.load.lock().record_cpu_time(clock.real.now(), sample);
    }
}

/// The CPU times of each thread at the previous sample.
#[derive(Debug, Default)]
struct ThreadCpuTimes {
    known: BTreeMap<PathBuf, CpuTime>,
}

impl ThreadCpuTimes {
    /// Returns the CPU times that the processes under `proc` accumulated since the previous call.
    /// Returns zero if the kernel keeps no scheduler statistics.
    fn sample(&mut self, proc: &Path, is_measured: &dyn Fn(i32) -> bool) -> CpuTime {
        let mut all = CpuTime::default();
        let mut known = BTreeMap::new();
        for process in entries(proc).filter(|path| pid_of(path).is_some_and(is_measured)) {
            for thread in entries(&process.join("task")) {
                let text = fs::read_to_string(thread.join("schedstat"));
                let Some(now) = text.ok().as_deref().and_then(parse) else {
                    continue;
                };
                let before = self.known.get(&thread).copied().unwrap_or_default();
                all.ran += now.ran.saturating_sub(before.ran);
                all.waited += now.waited.saturating_sub(before.waited);
                known.insert(thread, now);
            }
        }
        self.known = known;
        all
    }
}

/// Lists `directory`. Errors are ignored, because processes and threads can exit at any time.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.filter_map(|entry| Some(entry.ok()?.path()))
}

fn pid_of(path: &Path) -> Option<i32> {
    path.file_name()?.to_str()?.parse().ok()
}

/// Parses the first two fields of a `schedstat` file: run time and wait time, in nanoseconds.
fn parse(schedstat: &str) -> Option<CpuTime> {
    let mut numbers = schedstat.split_whitespace().map(str::parse);
    let mut next = || Some(Duration::from_nanos(numbers.next()?.ok()?));
    let ran = next()?;
    let waited = next()?;
    Some(CpuTime { ran, waited })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finding::facts::Overload;
    use nix::sys::wait::{Id, WaitPidFlag, waitid};
    use nix::unistd::Pid;
    use ordeal_checker::history::Time;

    #[test]
    fn samples_cover_the_time_since_the_previous_one() {
        let proc = tempfile::tempdir().unwrap();
        let thread = |thread: &str, text: &str| {
            let directory = proc.path().join(thread);
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("schedstat"), text).unwrap();
        };
        thread("7/task/7", "1000 50 3\n");
        thread("7/task/8", "1 1 1\n");
        thread("self/task/7", "9999 9999 9\n");
        let mut threads = ThreadCpuTimes::default();
        let nanos = |ran, waited| CpuTime {
            ran: Duration::from_nanos(ran),
            waited: Duration::from_nanos(waited),
        };
        assert_eq!(threads.sample(proc.path(), &|_| true), nanos(1001, 51));
        thread("7/task/7", "1500 60 4\n");
        thread("9/task/9", "5 5 5\n");
        thread("9/task/10", "no numbers\n");
        assert_eq!(threads.sample(proc.path(), &|_| true), nanos(505, 15));
        assert_eq!(
            threads.sample(Path::new("/nowhere"), &|_| true),
            CpuTime::default()
        );
    }

    #[test]
    fn meter_reads_only_the_selected_processes() {
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let pid = Pid::from_raw(child.id().try_into().unwrap());
        // The statistics remain until the process is reaped.
        waitid(Id::Pid(pid), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT).unwrap();
        let selected = meter_of(move |other| other == pid.as_raw())();
        let unselected = meter_of(|_| false)();
        child.wait().unwrap();
        let has_statistics = Path::new("/proc/self/schedstat").exists();
        assert_eq!(selected != CpuTime::default(), has_statistics);
        assert_eq!(unselected, CpuTime::default());
    }

    #[tokio::test]
    async fn blocked_runtime_is_detected_as_overload() {
        let clock = RunClock::start();
        let load_monitor = LoadMonitor::start(clock, Box::new(CpuTime::default));
        sleep(TICK / 2).await;
        // Block the runtime's only thread.
        std::thread::sleep(Duration::from_millis(400));
        sleep(TICK).await;
        let load = load_monitor.stop().await.unwrap();
        let overload = load.overload(Time(0), clock.now());
        assert!(
            matches!(overload, Some(Overload::TimerDelay { .. })),
            "{overload:?}"
        );
    }
}
