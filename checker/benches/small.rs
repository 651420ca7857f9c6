//! Benchmarks small files, from opening the file to the verdict and its explanation.
//!
//! `cargo bench -p ordeal-checker --bench small -- FILE…` checks each file 20 times in one process.
//! It prints the median time, slowest file first, and the fastest time, which shows the noise from
//! other work on the machine. A file passes if its median is at most 1 ms. The exit code is 1 if
//! any file misses that.

#![allow(missing_docs)]

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use ordeal_checker::check::{CheckError, CheckOptions, check_file};

const REPEATS: usize = 20;
const MEDIAN_MAX: Duration = Duration::from_millis(1);

fn main() -> ExitCode {
    let files = std::env::args().skip(1).filter(|arg| arg != "--bench");
    let mut medians = Vec::new();
    for file in files {
        match times(Path::new(&file)) {
            Ok(times) => medians.push((times[REPEATS / 2], times[0], file)),
            Err(error) => {
                eprintln!("{error}");
                return ExitCode::FAILURE;
            }
        }
    }
    medians.sort();
    println!("      median    fastest");
    for (median, fastest, file) in medians.iter().rev() {
        let status = if *median > MEDIAN_MAX { "MISS" } else { "PASS" };
        let [median, fastest] = [median, fastest].map(|time| time.as_secs_f64() * 1e3);
        println!("{status} {median:>7.3} {fastest:>7.3} ms  {file}");
    }
    let slow = medians.iter().filter(|(median, ..)| *median > MEDIAN_MAX);
    let slow = slow.count();
    println!("{} files, {slow} above {MEDIAN_MAX:?}", medians.len());
    ExitCode::from(u8::from(slow > 0))
}

/// Returns the durations of [`REPEATS`] checks of the file, in ascending order.
fn times(path: &Path) -> Result<Vec<Duration>, CheckError> {
    let mut times = Vec::new();
    for _ in 0..REPEATS {
        let started = Instant::now();
        std::hint::black_box(check_file(path, &CheckOptions::default())?);
        times.push(started.elapsed());
    }
    times.sort();
    Ok(times)
}
