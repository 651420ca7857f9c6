//! Workers by their numbers: each writes values that nobody else does.

/// Workers are numbered below this, or they would share values.
pub const WORKERS_MAX: u32 = PROBER;

/// Stands for the harness itself, which looks whether a node serves.
pub(crate) const PROBER: u32 = 999;

/// A value that no other worker uses, and that a person can read: worker 3's 17th is 17003.
pub(crate) fn unique(worker: u32, count: u64) -> i64 {
    let value = count * 1_000 + u64::from(worker);
    i64::try_from(value).expect("no worker does 2^53 operations")
}

/// Gives the [`unique`] values of that worker, one after another.
pub(crate) fn unique_values(worker: u32) -> impl FnMut() -> i64 {
    let mut count = 0;
    move || {
        count += 1;
        unique(worker, count)
    }
}
