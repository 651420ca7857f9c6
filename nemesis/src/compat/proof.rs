//! The outcomes of faults and their evidence, as they were released in the stable API, and their
//! conversions to and from the current types, [`FaultEffect`] and [`Confirmation`].

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    node::Node,
    proof::{
        Confirmation, CrashLooped, DamagedNode, DiskHits, Dropped, FaultEffect, Killed, LogIndexes,
        Members, Paused, PowerLost, Shaped, SkewedClock, Slowed, StartKilled, Starved, Stopped,
        confirmation::with_measurements,
    },
};

/// The outcome of a fault. Only [`Effect::Installed`] counts toward coverage.
#[must_use = "an unconfirmed fault must not be counted as injected"]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "status", content = "detail", rename_all = "kebab-case")]
pub enum Effect {
    /// The fault took effect, as the evidence confirms.
    Installed(Proof),
    /// The fault was not attempted, because it had no target or no backend, or the run ended first.
    Skipped(String),
    /// The fault was injected and healed, but affected nothing.
    NoEffect(String),
    /// The fault may or may not have taken effect, because a backend failed or evidence is missing.
    Indeterminate(String),
}

impl Effect {
    /// Returns true if the fault is confirmed to have taken effect.
    pub fn is_installed(&self) -> bool {
        matches!(self, Self::Installed(_))
    }

    /// Returns the name of the outcome: `installed`, `skipped`, `no effect` or `indeterminate`.
    pub fn status(&self) -> &'static str {
        match self {
            Self::Installed(_) => "installed",
            Self::Skipped(_) => "skipped",
            Self::NoEffect(_) => "no effect",
            Self::Indeterminate(_) => "indeterminate",
        }
    }
}

// The macro supplies all variants, which `Proof` shares with `Confirmation`.
with_measurements! {
    /// Evidence that a fault took effect.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(tag = "kind", rename_all = "kebab-case")]
    pub enum Proof {}
}

impl Proof {
    /// Returns the nodes that this fault stopped and that came back as a new process. A node
    /// appears once per restart.
    pub fn restarted(&self) -> Vec<Node> {
        Confirmation::from(self.clone()).restarted()
    }
}

/// Converts between [`Proof`] and [`Confirmation`], given each variant with its fields.
macro_rules! conversions {
    ($($variant:ident $fields:tt)*) => {
        impl From<Proof> for Confirmation {
            fn from(proof: Proof) -> Self {
                match proof { $(Proof::$variant $fields => Self::$variant $fields,)* }
            }
        }

        impl Confirmation {
            pub(super) fn released(self) -> Option<Proof> {
                match self {
                    $(Self::$variant $fields => Some(Proof::$variant $fields),)*
                    _ => None,
                }
            }
        }
    };
}

conversions! {
    Killed { processes } Paused { processes } Stopped { processes } CrashLooped { nodes }
    StartKilled { processes } Slowed { processes } Starved { processes } Cut(it) Shaped(it)
    PowerLost { nodes } DiskMet { nodes } Damaged { nodes } Clocks { nodes } Logs { nodes }
    Members { before, during, after } AskedAlone { node, order, dropped, after }
    Led { before, after }
}

impl From<Effect> for FaultEffect {
    fn from(effect: Effect) -> Self {
        match effect {
            Effect::Installed(proof) => Self::Installed(proof.into()),
            Effect::Skipped(reason) => Self::Skipped(reason),
            Effect::NoEffect(reason) => Self::NoEffect(reason),
            Effect::Indeterminate(reason) => Self::Indeterminate(reason),
        }
    }
}

impl FaultEffect {
    /// Converts the outcome to its released form. A confirmed fault becomes indeterminate if
    /// [`Proof`] has no variant for its evidence.
    pub(super) fn released(self) -> Effect {
        match self {
            Self::Installed(proof) => {
                let fallback = Effect::Indeterminate(proof.to_string());
                proof.released().map_or(fallback, Effect::Installed)
            }
            Self::Skipped(reason) => Effect::Skipped(reason),
            Self::NoEffect(reason) => Effect::NoEffect(reason),
            Self::Indeterminate(reason) => Effect::Indeterminate(reason),
        }
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultEffect::from(self.clone()).fmt(f)
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Confirmation::from(self.clone()).fmt(f)
    }
}
