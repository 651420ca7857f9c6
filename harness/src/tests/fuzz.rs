//! A mutation fuzzer for parsers. No input may cause a panic, a hang or unbounded memory use.
//!
//! Each parser has a test named `…_fuzzed`, which tries the same few hundred inputs every time. To
//! try new inputs for five minutes in each test, run:
//!
//! ```text
//! ORDEAL_FUZZ_SECONDS=300 cargo test --release -p ordeal --lib fuzzed -- --nocapture
//! ```

mod mutator;
mod notation;

use mutator::Mutator;
use nix::sys::resource::{UsageWho, getrusage};
use nix::time::{ClockId, clock_gettime};
use std::fs;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

/// The number of inputs, unless `ORDEAL_FUZZ_TEXTS` or `ORDEAL_FUZZ_SECONDS` is set.
const DEFAULT_INPUTS: u64 = 500;
/// The CPU time limit for one input in a timed search. The fixed inputs only must not hang.
const CPU_TIME_MAX: Duration = Duration::from_secs(5);
/// The wall-clock time after which one input counts as a hang, even on a busy machine.
const HANG_TIMEOUT: Duration = Duration::from_secs(300);
/// The limit on the peak memory of the test process. All its tests together stay far below it.
const MEMORY_MAX_KB: i64 = 1 << 20;

/// Calls `read` with mutations of `samples`. `read` returns true if it accepts the input, and
/// panics if the result is wrong. `name` labels the output and seeds the mutations.
pub(crate) fn fuzz(
    name: &'static str,
    samples: impl IntoIterator<Item = String>,
    mut read: impl FnMut(&str) -> bool + Send + 'static,
) {
    let mutator = Mutator::new(samples);
    let duration = std::env::var("ORDEAL_FUZZ_SECONDS").ok();
    let duration = duration.map(|seconds| Duration::from_secs(seconds.parse().unwrap()));
    let fresh = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let seed = duration.map_or(0, |_| fresh);
    let started = Instant::now();
    let inputs_max =
        std::env::var("ORDEAL_FUZZ_TEXTS").map_or(DEFAULT_INPUTS, |all| all.parse().unwrap());
    let is_finished = move |tried| match duration {
        None => tried == inputs_max,
        Some(time) => started.elapsed() > time,
    };
    // Each input is sent to this thread before it is tried, so that a panic or hang can report it.
    let (sender, receiver) = sync_channel::<String>(0);
    let reader = thread::spawn(move || {
        let (mut tried, mut accepted) = (0, 0);
        let mut slowest = Duration::ZERO;
        while !is_finished(tried) {
            let text = mutator.generate(&mut ordeal_workloads::seed::derive(seed, name, tried));
            sender.send(text.clone()).unwrap();
            let before = cpu_time();
            accepted += u64::from(read(&text));
            let work = cpu_time() - before;
            let is_fast = duration.is_none() || work < CPU_TIME_MAX;
            assert!(is_fast, "the input took {work:?} of CPU time");
            slowest = slowest.max(work);
            let peak = getrusage(UsageWho::RUSAGE_SELF).unwrap().max_rss();
            assert!(peak < MEMORY_MAX_KB, "peak memory is {peak} KB");
            tried += 1;
        }
        (tried, accepted, slowest)
    });
    let mut last = String::new();
    loop {
        match receiver.recv_timeout(HANG_TIMEOUT) {
            Ok(text) => last = text,
            Err(RecvTimeoutError::Timeout) => panic!("{name}: hung on input {last:?}"),
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    let Ok((tried, accepted, slowest)) = reader.join() else {
        panic!("{name}: panicked (see above) on input {last:?}");
    };
    let took = started.elapsed();
    eprintln!("{name}: {tried} inputs in {took:.1?}, {accepted} accepted, slowest {slowest:.1?}");
    // If nearly all inputs are rejected, or nearly all accepted, little of the parser is exercised.
    let share = (tried / 50)..=(tried - tried / 50);
    assert!(
        share.contains(&accepted),
        "{name}: {accepted} of {tried} accepted"
    );
}

/// Returns the CPU time that this thread has used.
fn cpu_time() -> Duration {
    let clock = ClockId::CLOCK_THREAD_CPUTIME_ID;
    clock_gettime(clock).unwrap().into()
}

/// Returns the contents of the file `name` from each finding in `results/findings` that has it.
pub(crate) fn finding_files(name: &str) -> Vec<String> {
    let findings = Path::new(env!("CARGO_MANIFEST_DIR")).join("../results/findings");
    let runs = fs::read_dir(findings)
        .unwrap()
        .map(|run| run.unwrap().path());
    let mut files: Vec<_> = runs.map(|run| run.join(name)).collect();
    files.retain(|file| file.exists());
    files.sort();
    files
        .iter()
        .map(|file| fs::read_to_string(file).unwrap())
        .collect()
}
