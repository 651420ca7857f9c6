//! Waits, assertions and schedules. The plain tests use them too.

use std::time::{Duration, Instant};

use ordeal_nemesis::{PlannedFault, Schedule};

/// The limit of every wait for something that must happen. It only ends a hang.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The planned duration of a fault that lasts until the test ends it.
pub(crate) const OPEN_ENDED_MS: u64 = 60_000;

/// Asserts that a value matches a pattern, and evaluates to the expression after `=>`, if any.
macro_rules! matched {
    ($value:expr, $pattern:pat $(if $guard:expr)? $(=> $result:expr)?) => {
        match $value {
            $pattern $(if $guard)? => { $($result)? }
            other => panic!("expected {}, got {other:?}", stringify!($pattern)),
        }
    };
}
pub(crate) use matched;

/// Polls `condition` until it holds. Panics with `description` after [`TIMEOUT`].
#[track_caller]
pub(crate) fn eventually(description: &str, mut condition: impl FnMut() -> bool) {
    eventually_some(description, || condition().then_some(()));
}

/// Calls `attempt` until it returns a value. Panics with `description` after [`TIMEOUT`].
#[track_caller]
pub(crate) fn eventually_some<T>(description: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        let waited = began.elapsed();
        assert!(waited < TIMEOUT, "timed out waiting until {description}");
        let [least, most] = [1, 20].map(Duration::from_millis);
        std::thread::sleep((waited / 8).clamp(least, most));
    }
}

/// Parses a fault that is written as `AT+FOR FAULT`, with times in milliseconds. If `FOR` is `*`,
/// the fault lasts longer than any wait.
pub(crate) fn planned(id: u32, text: &str) -> PlannedFault {
    let (times, fault) = text.split_once(' ').unwrap();
    let times = times.replace('*', &OPEN_ENDED_MS.to_string());
    let (at_ms, for_ms) = times.split_once('+').unwrap();
    PlannedFault {
        id,
        at_ms: at_ms.parse().unwrap(),
        for_ms: for_ms.parse().unwrap(),
        fault: fault.parse().unwrap(),
    }
}

/// Parses `faults` like [`planned`], and numbers them from 1.
pub(crate) fn schedule(faults: &[&str]) -> Schedule {
    let faults = (1..).zip(faults).map(|(id, text)| planned(id, text));
    let faults = faults.collect();
    Schedule { faults }
}
