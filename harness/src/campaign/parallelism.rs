//! How many runs at once: as many as the machine carries without harm to their verdicts.
//!
//! Every run tells how long it and its nodes waited for a processor, as a share of what would be
//! too much to hold anything against them. There is one more at a time as long as that is little,
//! one less where it comes near, and half as many once it was too much.

/// Below this share there is room for one more.
const ROOM_BELOW: f64 = 0.35;
/// Above this one there is one too many.
const FULL_ABOVE: f64 = 0.7;

/// How many runs go on at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parallelism {
    /// How many now, …
    pub(super) jobs: u16,
    /// … never fewer than this, …
    least: u16,
    /// … and never more than this.
    pub(super) most: u16,
}

impl Parallelism {
    /// What was asked for, or what is found out: from one run on, since nobody knows what else this
    /// machine has to do.
    pub(crate) fn new(jobs: Option<u16>) -> Self {
        // Nodes mostly wait, for disks and for each other.
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let most = u16::try_from(processors.saturating_mul(2)).unwrap_or(u16::MAX);
        let (least, most) = jobs.map_or((1, most), |jobs| (jobs, jobs));
        Parallelism {
            jobs: least,
            least,
            most,
        }
    }

    /// The same after a run with that strain; 1 is too much.
    #[must_use]
    pub(crate) fn after(self, strain: f64) -> Self {
        let jobs = self.jobs;
        let jobs = match strain {
            strain if strain < ROOM_BELOW => jobs.saturating_add(1),
            strain if strain < FULL_ABOVE => jobs,
            strain if strain < 1.0 => jobs - 1,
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
    fn there_are_more_while_nobody_waits_and_fewer_before_it_does_harm() {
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
