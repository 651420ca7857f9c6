//! What all workloads of a mix share: which objects a worker uses now, which none ever does, and
//! how large values are.
//!
//! A worker uses a handful of objects, and after a while the next handful, so that each has a
//! history that is short enough to be searched, and long enough to be interesting.

use crate::operation::Key;
use crate::seed;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;

/// How keys are used, by all workers alike.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Windows {
    /// How many workers there are.
    pub(crate) workers: u32,
    /// The first key of all.
    pub(crate) first: u64,
    /// How many keys are in use at a time.
    pub(crate) keys: u64,
    /// How many requests a worker makes before it goes on to the next keys.
    pub(crate) length: u64,
    /// How much more the first keys of a handful are used than the last; `None` for not at all in
    /// one handful, and more and more in the next two.
    pub(crate) skew: Option<u32>,
    /// Where numbers may be stored as long texts, so many letters these have at the most.
    pub(crate) longest: u32,
}

/// So long are texts that are stored in the place of numbers, where nobody says anything else.
pub(crate) const LONGEST: u32 = 100_000;

/// The register with which the harness looks whether a node serves; no worker comes that far.
pub(crate) const PROBED: Key = Key(1_000_000_000_000);

/// Keys from here on are used by no worker.
pub(crate) const FREE: u64 = 2_000_000_000_000;

/// So many handfuls differ in their skew.
const SKEWS: u64 = 3;

impl Windows {
    /// Two workers share a key, and five are in use at the least.
    pub(crate) fn for_workers(workers: u32) -> Self {
        Windows {
            workers,
            first: 0,
            keys: u64::from(workers / 2).max(5),
            length: 40,
            skew: None,
            longest: LONGEST,
        }
    }

    /// The same, from that key on.
    pub(crate) fn from(self, first: u64) -> Self {
        Windows { first, ..self }
    }

    /// Of a worker that has made no request yet, with its generator for the choice of that name.
    pub(crate) fn begin(self, seed: u64, name: &str, worker: u32) -> KeyWindow {
        KeyWindow {
            windows: self,
            done: 0,
            first: self.first,
            rng: seed::derive(seed, name, u64::from(worker)),
        }
    }
}

/// Where one worker is.
pub(crate) struct KeyWindow {
    windows: Windows,
    done: u64,
    /// The first key that its latest request may be about.
    pub(crate) first: u64,
    pub(crate) rng: ChaCha8Rng,
}

impl KeyWindow {
    /// Counts a request.
    pub(crate) fn advance(&mut self) -> &mut Self {
        self.first = self.windows.first + self.done / self.windows.length * self.windows.keys;
        self.done += 1;
        self
    }

    /// Goes on to the next keys with the next request.
    pub(crate) fn leave(&mut self) {
        self.done = self.done.next_multiple_of(self.windows.length);
    }

    /// One of the keys in use: the smallest of several draws, where some are hot.
    pub(crate) fn key(&mut self) -> Key {
        let Windows { keys, skew, .. } = self.windows;
        let handful = (self.first - self.windows.first) / keys;
        let skew = skew.map_or(handful % SKEWS, u64::from);
        let drawn = (0..=skew).map(|_| self.rng.random_range(0..keys)).min();
        Key(self.first + drawn.unwrap_or(0))
    }

    /// The same, or in one case of four a key that everybody left long ago.
    pub(crate) fn any_key(&mut self) -> Key {
        let left = self.windows.first..self.first;
        if self.rng.random_ratio(1, 4) && !left.is_empty() {
            Key(self.rng.random_range(left))
        } else {
            self.key()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_some_handfuls_one_key_is_hot() {
        let mut window = Windows::for_workers(10).begin(1, "keys", 0);
        let mut shares = || {
            (0..40).for_each(|_| _ = window.advance());
            let mut used = [0; 5];
            for _ in 0..1_000 {
                let key = window.key();
                used[usize::try_from(key.0 % 5).unwrap()] += 1;
            }
            used
        };
        let (even, hot, hotter) = (shares(), shares(), shares());
        assert!(
            even.iter().all(|count| (150..250).contains(count)),
            "{even:?}"
        );
        assert!(hot[0] > 300 && hotter[0] > 430, "{hot:?} {hotter:?}");
        assert!(hotter[4] > 0, "{hotter:?}");
    }
}
