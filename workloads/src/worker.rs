//! Generates values that are unique across workers.

/// The maximum number of workers. Worker numbers must be less than this, or their values would
/// collide.
pub const WORKERS_MAX: u32 = PROBE_WORKER;

/// The worker number that the harness uses for its own probes.
pub(crate) const PROBE_WORKER: u32 = 999;

/// Returns value number `count` of `worker`. Values are unique and readable: the 17th value of
/// worker 3 is 17003.
pub(crate) fn unique(worker: u32, count: u64) -> i64 {
    let value = count * 1_000 + u64::from(worker);
    i64::try_from(value).expect("a worker performs fewer than 2^53 operations")
}

/// Returns a closure that yields the successive [`unique`] values of `worker`.
pub(crate) fn unique_values(worker: u32) -> impl FnMut() -> i64 {
    let mut count = 0;
    move || {
        count += 1;
        unique(worker, count)
    }
}
