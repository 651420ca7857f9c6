//! Items for the `ordeal` crate. They are not part of the stable API.

use super::Nemesis;
pub use super::{
    declared::{
        CRASH_POINTS, built_in_summaries, declared_bursts, declared_names, is_sweep, named_bursts,
    },
    groups::{Burst, in_turn, sequence, within},
    pace::Spacing,
    random::generate,
};
pub use crate::compat::plan_list;
use crate::fault::FaultKind;

/// Returns the classes of the faults that `nemesis` can generate.
pub fn classes(nemesis: Nemesis) -> impl Iterator<Item = FaultKind> {
    nemesis
        .generators()
        .into_iter()
        .map(|generator| generator.class)
}
