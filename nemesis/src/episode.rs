//! Episodes: each repeats one situation for several rounds, at the pace of the cluster.
//!
//! ```text
//!  Theme ──packer──▶ Episode ──player──▶ EpisodeRecord
//!  (choices)         (rounds of steps)   (what each round did)
//! ```
//!
//! A round consists of scenario steps. A plan stores its rounds, so it does not depend on the
//! themes or the packer of a later version.

mod check;
mod deck;
mod demand;
mod pace;
mod packer;
mod player;
mod record;
mod step;
mod theme;
mod writer;

pub use self::{
    check::{possible_faults, unsurvivable},
    demand::Demand,
    packer::{Budget, Packed, estimate, pack},
    player::{Cluster, FaultStatus, Limits, Now, play},
    record::{EpisodeRecord, Halt, Outage, RoundRecord},
    step::{Episode, Round, RoundStep, Traffic},
    theme::Theme,
    writer::Subject,
};
