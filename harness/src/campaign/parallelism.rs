//! Adapts the number of concurrent runs to the machine's load.
//!
//! Each run reports its *load ratio*: the time that it and its nodes waited for a CPU, as a
//! fraction of the amount at which a verdict becomes unreliable. Concurrency rises by one while the
//! ratio is low, falls by one as it approaches 1, and is halved if it reaches 1.

/// The load ratio below which the number of concurrent runs rises by one.
const SCALE_UP_BELOW: f64 = 0.35;
/// The load ratio from which the number of concurrent runs falls.
const SCALE_DOWN_FROM: f64 = 0.7;

/// The number of concurrent runs, and its bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parallelism {
    /// The current number.
    pub(crate) jobs: u16,
    /// The lower bound.
    least: u16,
    /// The upper bound.
    pub(crate) most: u16,
}

impl Parallelism {
    /// Returns a fixed number of `jobs`, or an adaptive one. That starts at 1, because the machine
    /// may have other work.
    pub(crate) fn new(jobs: Option<u16>) -> Self {
        // Nodes mostly wait for I/O, so there can be more runs than cores.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let most = u16::try_from(cores.saturating_mul(2)).unwrap_or(u16::MAX);
        let (least, most) = jobs.map_or((1, most), |jobs| (jobs, jobs));
        Parallelism {
            jobs: least,
            least,
            most,
        }
    }

    /// Returns this concurrency, starting from `jobs` if its bounds allow.
    #[must_use]
    pub(crate) fn starting_at(self, jobs: u16) -> Self {
        let jobs = jobs.clamp(self.least, self.most);
        Parallelism { jobs, ..self }
    }

    /// Returns the concurrency after a run that reported `load_ratio`.
    #[must_use]
    pub(crate) fn after(self, load_ratio: f64) -> Self {
        let jobs = self.jobs;
        let jobs = match load_ratio {
            load_ratio if load_ratio < SCALE_UP_BELOW => jobs.saturating_add(1),
            load_ratio if load_ratio < SCALE_DOWN_FROM => jobs,
            load_ratio if load_ratio < 1.0 => jobs - 1,
            _ => jobs / 2,
        };
        let jobs = jobs.clamp(self.least, self.most);
        Parallelism { jobs, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrency_follows_the_reported_strain() {
        let jobs = |strains: &[f64]| {
            let first = Parallelism {
                jobs: 1,
                least: 1,
                most: 8,
            };
            strains.iter().copied().fold(first, Parallelism::after).jobs
        };
        assert_eq!(jobs(&[]), 1);
        assert_eq!(jobs(&[0.1, 0.1, 0.2]), 4);
        assert_eq!(jobs(&[0.1; 20]), 8);
        assert_eq!(jobs(&[0.1, 0.1, 0.5, 0.6]), 3);
        assert_eq!(jobs(&[0.1, 0.1, 0.9]), 2);
        assert_eq!(jobs(&[0.1, 0.1, 0.1, 3.0]), 2);
        assert_eq!(jobs(&[9.0, 9.0]), 1);
        assert_eq!(Parallelism::new(Some(5)).after(9.0).jobs, 5);
    }
}
