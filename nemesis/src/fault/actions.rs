//! The table of the faults that were added after [`Fault`] and [`FaultClass`] were released. To add
//! a fault, add a row.

use std::{collections::BTreeSet, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use super::{
    Fault, FaultClass, FaultTextError,
    chase::Chase,
    declared::{CustomFault, VersionChange},
    hold::Hold,
    injection::{FaultResult, Injection, widen},
    notation::NotationError,
    parameters::FaultParameters,
    parse_notation,
};
use crate::{node::Node, proof::FaultEffect, text::named_enum};

/// Declares the released classes, the added ones with their descriptions, and then each added
/// fault: its class, its variant and parameter type, a description, its keywords, and the
/// [`Injection`] method.
macro_rules! actions {
    (
        $($basic:ident $basic_name:literal)*;
        $($added:ident $name:literal $class_about:literal)*;
        $($class:ident $variant:ident($parameters:ty) $about:literal
            $($word:literal)+ => $inject:ident;)*
    ) => {
        /// Any fault, without its scope.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum FaultAction {
            /// A released fault.
            Basic(Fault),
            $(#[doc = $about] $variant($parameters),)*
        }

        named_enum! {
            /// The class of any fault. It extends the released [`FaultClass`].
            #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
            #[derive(Serialize, Deserialize)]
            pub enum FaultKind {
                $(#[doc = $basic_name] #[serde(rename = $basic_name)] $basic = $basic_name,)*
                $(#[doc = $class_about] #[serde(rename = $name)] $added = $name,)*
            }
        }

        impl From<FaultClass> for FaultKind {
            fn from(class: FaultClass) -> Self {
                match class { $(FaultClass::$basic => Self::$basic,)* }
            }
        }

        impl FaultAction {
            /// The keywords of the added faults.
            const WORDS: &[&str] = &[$($($word,)+)*];

            pub(super) fn class(&self) -> FaultKind {
                match self {
                    Self::Basic(fault) => fault.class().into(),
                    $(Self::$variant(_) => FaultKind::$class,)*
                }
            }

            pub(super) fn parameters(&self) -> &dyn FaultParameters {
                match self {
                    Self::Basic(fault) => fault.parameters(),
                    $(Self::$variant(parameters) => parameters,)*
                }
            }

            fn parse(keyword: &str, rest: &str) -> Result<Self, NotationError> {
                match keyword {
                    $($($word)|+ => FaultParameters::read(keyword, rest).map(Self::$variant),)*
                    _ => Fault::parse(keyword, rest).map(Self::Basic),
                }
            }
        }

        impl Injection<'_> {
            /// Injects the planned fault on `nodes`, keeps it for its duration, and heals it.
            pub(crate) fn inject(&mut self, nodes: &BTreeSet<Node>) -> FaultResult<FaultEffect> {
                match &self.planned.fault.action {
                    FaultAction::Basic(fault) => self.inject_basic(nodes, fault),
                    $(FaultAction::$variant(fault) => self.$inject(nodes, fault).map(widen),)*
                }
            }
        }
    };
}

// `cargo fmt` does not format this table.
actions! {
    Kill "kill" Pause "pause" Stop "stop" CrashLoop "crash-loop" StartKill "kill-starting"
    SlowCpu "slow-cpu" Memory "memory" Partition "partition" Packet "packet"
    PowerLoss "power-loss" Disk "disk" Damage "damage" Clock "clock" Membership "membership"
    Admin "admin";

    Upgrade "upgrade" "Nodes change their version." Custom "custom" "The target's own faults.";
    Upgrade Version(VersionChange) "Restarts nodes with their role's other command."
        "upgrade" "downgrade" => change_version;
    Custom Custom(CustomFault) "Runs the target's own commands." "custom" => custom;
    Packet Hold(Hold) "Delivers TCP connections late." "hold" => hold_connections;
    Partition Chase(Chase) "Isolates each new leader as soon as it appears." "chase" => chase;
}

impl FaultAction {
    /// Returns true if `word` starts the notation of a fault.
    pub(super) fn is_keyword(word: &str) -> bool {
        Self::WORDS.contains(&word) || Fault::WORDS.contains(&word)
    }
}

impl FaultKind {
    /// Returns the released class, if this is one.
    pub fn basic(self) -> Option<FaultClass> {
        FaultClass::ALL
            .into_iter()
            .find(|class| self == (*class).into())
    }

    /// See [`FaultClass::uses_admin_commands`].
    pub fn uses_admin_commands(self) -> bool {
        matches!(self, Self::Membership | Self::Admin)
    }
}

impl fmt::Display for FaultAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Basic(fault) => fault.fmt(f),
            added => added.parameters().fmt(f),
        }
    }
}

impl FromStr for FaultAction {
    type Err = FaultTextError;

    fn from_str(text: &str) -> Result<Self, FaultTextError> {
        parse_notation(text, Self::parse)
    }
}
