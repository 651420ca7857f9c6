//! Items for the `ordeal` crate. They are not part of the stable API.

use super::Nemesis;
pub use super::{
    background::with_background_faults,
    commands::with_admin_commands,
    compound::{plan_with_compound_faults, with_bit_rot},
    declared::{CRASH_POINTS, declared_names, default_episodes, is_sweep, named_episodes},
    exposure::exposures,
    groups::{Episode, in_turn, sequence, within},
    opening::with_opening,
    pace::Spacing,
    random::generate,
};
pub use crate::compat::plan_list;
use crate::fault::FaultKind;

/// Returns the classes of the faults that `nemesis` can generate.
pub fn classes(nemesis: Nemesis) -> impl Iterator<Item = FaultKind> {
    nemesis.generators().into_iter().map(|one| one.class)
}
