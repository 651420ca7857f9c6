//! Reads the kernel's wall clocks, and reads and writes time values in another process's memory.

use std::{fs::File, io, os::unix::fs::FileExt};

use nix::time::{ClockId, clock_gettime};

pub(super) const SECOND_NS: i64 = 1_000_000_000;

/// The clocks that a step of the wall clock moves.
pub(super) const WALL_CLOCKS: [i32; 4] = [
    libc::CLOCK_REALTIME,
    libc::CLOCK_REALTIME_COARSE,
    libc::CLOCK_REALTIME_ALARM,
    libc::CLOCK_TAI,
];

/// Returns the real time of `clock` in nanoseconds, unless this machine lacks that clock.
pub(super) fn real_ns(clock: i32) -> Option<i64> {
    let time = clock_gettime(ClockId::from_raw(clock)).ok()?;
    Some(time.tv_sec() * SECOND_NS + time.tv_nsec())
}

/// Returns the `struct timespec` at `address` in nanoseconds, unless the kernel would reject it.
pub(super) fn read_ns(memory: &File, address: u64) -> Option<i64> {
    let mut words = [[0; 8]; 2];
    memory
        .read_exact_at(words.as_flattened_mut(), address)
        .ok()?;
    let [seconds, fraction] = words.map(i64::from_ne_bytes);
    let is_valid = seconds >= 0 && (0..SECOND_NS).contains(&fraction);
    is_valid.then(|| seconds.saturating_mul(SECOND_NS).saturating_add(fraction))
}

/// Writes a structure of 64-bit `words` to `address`.
pub(super) fn write_words(memory: &File, address: u64, words: &[i64]) -> io::Result<()> {
    let bytes = Vec::from_iter(words.iter().flat_map(|word| word.to_ne_bytes()));
    memory.write_all_at(&bytes, address)
}
