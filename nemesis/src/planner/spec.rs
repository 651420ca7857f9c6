//! What a schedule is drawn for, and why there may be none.

use std::{collections::BTreeSet, ops::RangeInclusive};

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::nemesis::Nemesis;
use crate::fault::FaultClass;

/// What to plan for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanSpec {
    /// The size of the cluster.
    pub nodes: u16,
    /// What kinds of faults.
    pub nemesis: Nemesis,
    /// The length of the main phase, in milliseconds. Everything heals before it ends.
    pub time_ms: u64,
    /// From one injection to the next, in milliseconds; default 1000 to 5000.
    pub interval_ms: RangeInclusive<u64>,
    /// How long a fault lasts, in milliseconds; default 1000 to 5000.
    pub duration_ms: RangeInclusive<u64>,
    /// Where every random choice comes from.
    pub seed: u64,
    /// Classes that cannot be injected here, or that the target does not offer: a nemesis that is a
    /// choice of many does without them. One that was asked for by its name does not.
    pub without: BTreeSet<FaultClass>,
}

/// Why there is no plan.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The cluster is too small for this nemesis to change anything, or larger than can be run.
    #[error("nemesis `{nemesis}` needs {least} to {most} nodes, not {nodes}")]
    Nodes {
        /// What was asked for.
        nemesis: Nemesis,
        /// The smallest cluster in which it changes something.
        least: u16,
        /// The largest cluster there is room for.
        most: u16,
        /// The size given.
        nodes: u16,
    },
    /// No fault fits into the time.
    #[error("nemesis `{nemesis}` needs at least {least_ms} ms, not {time_ms} ms")]
    Time {
        /// What was asked for.
        nemesis: Nemesis,
        /// The shortest main phase into which one fault fits.
        least_ms: u64,
        /// The time given.
        time_ms: u64,
    },
    /// A range of times is empty or starts at 0.
    #[error("{name} must be a range from at least 1 ms upwards, not {from} to {to}")]
    Range {
        /// `interval_ms` or `duration_ms`.
        name: &'static str,
        /// Its start.
        from: u64,
        /// Its end.
        to: u64,
    },
}

impl PlanSpec {
    /// The usual intervals and durations.
    pub fn new(nemesis: Nemesis, nodes: u16, time_ms: u64, seed: u64) -> Self {
        Self {
            nodes,
            nemesis,
            time_ms,
            interval_ms: 1000..=5000,
            duration_ms: 1000..=5000,
            seed,
            without: BTreeSet::new(),
        }
    }
}

/// Between the last heal and the end of the main phase: clients see the cluster whole again.
pub(super) const CALM_MS: u64 = 500;

/// The parts of a schedule that are drawn from a random stream of their own, so that the others do
/// not depend on them. The plan of a seed depends on these numbers.
#[derive(Clone, Copy)]
pub(super) enum Stream {
    Faults = 0,
    Expendable = 1,
    Orders = 2,
    Everyday = 3,
    Compositions = 4,
}

impl PlanSpec {
    pub(super) fn rng(&self, stream: Stream) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        rng.set_stream(stream as u64);
        rng
    }

    /// The shortest main phase into which one fault fits for sure: the longest time until the
    /// first, the shortest fault, and calm.
    pub(super) fn least_ms(&self) -> u64 {
        let (first, shortest) = (*self.interval_ms.start(), *self.duration_ms.start());
        first.saturating_add(shortest).saturating_add(CALM_MS)
    }
}

pub(super) fn check_range(
    name: &'static str,
    range: &RangeInclusive<u64>,
) -> Result<(), PlanError> {
    let (from, to) = (*range.start(), *range.end());
    if from == 0 || from > to {
        Err(PlanError::Range { name, from, to })
    } else {
        Ok(())
    }
}
