//! The inputs from which one round of steered elections is generated. A plan stores these, because
//! the round's steps are chosen only during the run.

use serde::{Deserialize, Serialize};

use crate::{
    step::Step,
    topology::{Availability, Topology},
};

/// Everything from which the generator derives one round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TermSettings {
    pub(crate) seed: u32,
    /// The optional moves that the target and the machine support.
    #[serde(default)]
    pub(crate) moves: Vec<Move>,
    /// Whether the episode may add further rounds at run time, after the last one in its plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) extends: bool,
}

/// A fault or command that the generator uses only if the target and the machine support it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Move {
    Kill,
    Stop,
    PowerLoss,
    SlowFsync,
    Partition,
    /// Proposals that remove several members in one change.
    Propose,
    /// Proposals to remove one member.
    Remove,
    /// The removal of more than one member in a round.
    RemoveSeveral,
    Transfer,
}

impl Move {
    pub(crate) const ALL: [Self; 9] = [
        Self::Kill,
        Self::Stop,
        Self::PowerLoss,
        Self::SlowFsync,
        Self::Partition,
        Self::Propose,
        Self::Remove,
        Self::RemoveSeveral,
        Self::Transfer,
    ];

    /// Returns a step that needs the same support as the move.
    pub(crate) fn example(self) -> &'static str {
        match self {
            Self::Kill => "inject kill $one",
            Self::Stop => "inject stop $one",
            Self::PowerLoss => "inject power-loss $one",
            Self::SlowFsync => "inject disk $one: slow-fsync 400ms",
            Self::Partition => "inject isolate $one",
            Self::Propose => "inject propose $leader: change $majority",
            Self::Remove | Self::RemoveSeveral => "inject propose $leader: remove $follower",
            Self::Transfer => "inject transfer $follower",
        }
    }
}

impl TermSettings {
    /// A step that needs the same support as every generated round.
    pub(crate) const ESSENTIAL: &str = "elect $follower";

    /// Fails with the reason if the generator's assumptions do not hold for `topology`.
    pub(crate) fn check_topology(topology: &Topology) -> Result<(), String> {
        let reason = match &topology.roles[..] {
            [role] if !role.reports_leader => "the target does not report its leader",
            [role] if role.availability != Availability::Majority => {
                "the target does not serve with a majority"
            }
            [role] if role.count < 3 => "rival majorities need three nodes",
            [role] if topology.replicas(None).len() < role.count.into() => {
                "each group has only some of the nodes"
            }
            [_] => return Ok(()),
            _ => "the cluster has several roles",
        };
        Err(reason.to_owned())
    }

    /// Returns the settings of the round that extends the episode after this one, if any may.
    pub(crate) fn successor(&self) -> Option<Self> {
        self.extends.then(|| Self {
            seed: self.seed.wrapping_add(1),
            ..self.clone()
        })
    }

    /// Returns steps that represent the round when a plan is checked.
    pub(crate) fn example_steps(&self) -> Vec<Step> {
        let optional = self.moves.iter().copied().map(Move::example);
        let lines = optional.chain([Self::ESSENTIAL, "heal all"]);
        lines
            .map(|line| line.parse().expect("the examples are valid"))
            .collect()
    }
}
