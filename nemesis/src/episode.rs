//! Episodes: each repeats one dangerous situation several times, at the pace of the cluster.
//!
//! A *theme* describes the situation as steps with random choices. A *round* is one attempt at it,
//! with those choices made. The *packer* plans the episodes of a run, and the *player* runs them.
//!
//! ```text
//!  Theme ──packer──▶ Episode ──player──▶ EpisodeRecord
//!  (choices)         (rounds of steps)   (what each round did)
//! ```
//!
//! The engine executes the steps. A plan stores its rounds, so it does not depend on the
//! themes or the packer of a later version.

mod check;
mod choice;
mod deal;
mod forecast;
mod leaderless;
mod opening;
mod pace;
mod packer;
mod pairs;
mod player;
mod pool;
mod record;
mod rotation;
mod round;
mod subject;
mod theme;
mod theme_check;
mod work;
mod writer;

pub use self::{
    check::{PossibleFaults, possible_faults},
    deal::deal,
    forecast::Forecast,
    packer::{Budget, Packed, estimate, extension_factor, pack},
    player::{EpisodeListener, Passes, play},
    record::EpisodeRecord,
    rotation::seeds_of_cycle,
    round::{Episode, Round, Traffic},
    subject::Subject,
    theme::Theme,
};
