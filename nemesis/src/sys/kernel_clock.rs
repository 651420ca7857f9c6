//! Reads the state of the kernel's clock, as adjtimex(2) reports it.

use std::io;

/// The number of 64-bit words in a `struct timex`.
const WORDS: usize = 26;
// The indexes of its fields.
const STATUS: usize = 5;
const SECONDS: usize = 9;
const FRACTION: usize = 10;

const SECOND_NS: i64 = 1_000_000_000;

/// A `struct timex`, and the result of the call that filled it.
pub(crate) struct KernelClock {
    words: [i64; WORDS],
    /// The state of the clock, such as `TIME_OK`.
    pub(crate) state: i64,
}

impl KernelClock {
    pub(crate) fn read() -> io::Result<Self> {
        const { assert!(size_of::<libc::timex>() == 8 * WORDS) };
        let mut words = [0_i64; WORDS];
        // SAFETY: the array has the size and alignment of a `struct timex`. Its modes are 0, so the
        // call changes nothing but the array.
        let state = unsafe { libc::syscall(libc::SYS_adjtimex, words.as_mut_ptr()) };
        if state < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { words, state })
    }

    /// Moves the reported time forward by `ns`.
    pub(crate) fn shift(&mut self, ns: i64) {
        let has_nanoseconds = self.words[STATUS] & i64::from(libc::STA_NANO) != 0;
        let unit_ns = if has_nanoseconds { 1 } else { 1000 };
        let time_ns = self.words[SECONDS] * SECOND_NS + self.words[FRACTION] * unit_ns + ns;
        self.words[SECONDS] = time_ns.div_euclid(SECOND_NS);
        self.words[FRACTION] = time_ns.rem_euclid(SECOND_NS) / unit_ns;
    }

    pub(crate) fn words(&self) -> &[i64] {
        &self.words
    }
}
