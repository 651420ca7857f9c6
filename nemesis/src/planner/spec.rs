//! The planner's input and its errors.

use std::{collections::BTreeSet, ops::RangeInclusive};

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::nemesis::Nemesis;
use crate::fault::{FaultClass, FaultKind};

/// The parameters from which a fault schedule is generated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanSpec {
    /// The number of nodes in the cluster.
    pub nodes: u16,
    /// The nemesis, which selects the kinds of faults.
    pub nemesis: Nemesis,
    /// The length of the main phase, in milliseconds. All faults heal before it ends.
    pub time_ms: u64,
    /// The range of intervals between injections, in milliseconds. The default is 1000 to 5000.
    pub interval_ms: RangeInclusive<u64>,
    /// The range of fault durations, in milliseconds. The default is 1000 to 5000.
    pub duration_ms: RangeInclusive<u64>,
    /// The seed for all random choices.
    pub seed: u64,
    /// The fault classes that the machine or the target does not support. `mixed`, `swarm` and
    /// `flip-flop` omit them. Other nemeses ignore this field.
    pub without: BTreeSet<FaultClass>,
}

/// The reason that no schedule can be generated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The cluster is too small for the nemesis to have an effect, or exceeds the size limit.
    #[error("nemesis `{nemesis}` needs {least} to {most} nodes, not {nodes}")]
    Nodes {
        /// The requested nemesis.
        nemesis: Nemesis,
        /// The smallest supported cluster size.
        least: u16,
        /// The largest supported cluster size.
        most: u16,
        /// The requested cluster size.
        nodes: u16,
    },
    /// The main phase is too short for a single fault.
    #[error("nemesis `{nemesis}` needs a run of at least {least_ms} ms, got {time_ms} ms")]
    Time {
        /// The requested nemesis.
        nemesis: Nemesis,
        /// The shortest main phase that fits one fault, in milliseconds.
        least_ms: u64,
        /// The requested length of the main phase, in milliseconds.
        time_ms: u64,
    },
    /// A range of times is empty or starts at 0.
    #[error("{name} must be a nonempty range that starts at 1 ms or more, got {from} to {to}")]
    Range {
        /// The name of the field: `interval_ms` or `duration_ms`.
        name: &'static str,
        /// The start of the range, in milliseconds.
        from: u64,
        /// The end of the range, in milliseconds.
        to: u64,
    },
}

impl PlanSpec {
    /// Creates a spec with the default intervals and durations and no excluded classes.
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

/// The fault-free time at the end of the main phase, in which clients see a healthy cluster.
pub(super) const FINAL_IDLE_MS: u64 = 500;

/// The independent random streams for the parts of a schedule. Changing these numbers changes the
/// plan that a seed generates.
#[derive(Clone, Copy)]
pub(super) enum Stream {
    /// The kinds, parameters and times of generated faults.
    Faults = 0,
    /// The nodes whose disks may be destroyed.
    Expendable = 1,
    /// The durations of, and intervals between, the faults that a target declares.
    Declared = 6,
}

impl PlanSpec {
    /// Returns true if `without` has `class`.
    pub(crate) fn excludes(&self, class: FaultKind) -> bool {
        self.without
            .iter()
            .any(|excluded| class == (*excluded).into())
    }

    pub(super) fn rng(&self, stream: Stream) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        rng.set_stream(stream as u64);
        rng
    }

    /// Returns the shortest main phase that is certain to fit one fault: the latest start of the
    /// first fault, the shortest duration, and the final fault-free interval.
    pub(super) fn least_ms(&self, first_ms: u64) -> u64 {
        let shortest = *self.duration_ms.start();
        first_ms
            .saturating_add(shortest)
            .saturating_add(FINAL_IDLE_MS)
    }
}

/// Checks that `range`, the field `name` of a spec, is nonempty and starts above 0.
pub(super) fn check_range(
    name: &'static str,
    range: &RangeInclusive<u64>,
) -> Result<(), PlanError> {
    let from = *range.start();
    let to = *range.end();
    if from == 0 || from > to {
        Err(PlanError::Range { name, from, to })
    } else {
        Ok(())
    }
}
