//! The former names of renamed types and modules.
//!
//! Enums and tuple structs are re-exported, because a type alias supports neither `use Old::*` nor
//! `Old(value)`. The compiler does not warn about a deprecated re-export.

/// Deprecated: renamed to [`DiskBackendPreference`](crate::disk::DiskBackendPreference).
pub use crate::disk::DiskBackendPreference as DiskWanted;
/// Deprecated: renamed to [`DiskFaultId`](crate::disk::DiskFaultId).
pub use crate::disk::DiskFaultId as AilmentId;
/// Deprecated: renamed to [`DiskFaultKind`](crate::disk::DiskFaultKind).
pub use crate::disk::DiskFaultKind as Ailment;
/// Deprecated: renamed to [`CommandTarget`](crate::fault::CommandTarget).
pub use crate::fault::CommandTarget as Addressee;
/// Deprecated: renamed to [`CommandTarget`](crate::fault::CommandTarget).
pub use crate::fault::CommandTarget as Asked;
/// Deprecated: renamed to [`Follower`](crate::fault::Follower).
pub use crate::fault::Follower as Whom;
/// Deprecated: renamed to [`FaultPhase`](crate::injector::FaultPhase).
pub use crate::injector::FaultPhase as Step;
/// Deprecated: renamed to [`BackendPreference`](crate::network::BackendPreference).
pub use crate::network::BackendPreference as Wanted;
/// Deprecated: renamed to [`PacketFaultId`](crate::network::PacketFaultId).
pub use crate::network::PacketFaultId as ShapingId;
/// Deprecated: renamed to [`PartitionId`](crate::network::PartitionId).
pub use crate::network::PartitionId as CutId;
/// Deprecated: renamed to [`Action`](crate::scenario::Action).
pub use crate::scenario::Action as Act;
/// Deprecated: renamed to [`StepStatus`](crate::scenario::StepStatus).
pub use crate::scenario::StepStatus as StepWhat;

/// The former name of [`Timeouts`](crate::injector::Timeouts).
#[deprecated(note = "renamed to `Timeouts`")]
pub type Patience = crate::injector::Timeouts;

/// The former name of [`PacketSeed`](crate::network::PacketSeed).
#[deprecated(note = "renamed to `PacketSeed`")]
pub type FateSeed = crate::network::PacketSeed;

/// The former name of [`SpawnOptions`](crate::process::SpawnOptions).
#[deprecated(note = "renamed to `SpawnOptions`")]
pub type Fittings = crate::process::SpawnOptions;

/// The former name of [`UnexpectedExit`](crate::process::UnexpectedExit).
#[deprecated(note = "renamed to `UnexpectedExit`")]
pub type Death = crate::process::UnexpectedExit;

/// The former name of [`PacketCounts`](crate::proof::PacketCounts).
#[deprecated(note = "renamed to `PacketCounts`")]
pub type Fates = crate::proof::PacketCounts;

/// The former name of [`SkewedClock`](crate::proof::SkewedClock).
#[deprecated(note = "renamed to `SkewedClock`")]
pub type ClockSeen = crate::proof::SkewedClock;

/// The former name of [`DiskHits`](crate::proof::DiskHits).
#[deprecated(note = "renamed to `DiskHits`")]
pub type DiskMet = crate::proof::DiskHits;

/// The former name of [`LogIndexes`](crate::proof::LogIndexes).
#[deprecated(note = "renamed to `LogIndexes`")]
pub type LogKept = crate::proof::LogIndexes;

/// The former name of [`NodeObservation`](crate::scenario::NodeObservation).
#[deprecated(note = "renamed to `NodeObservation`")]
pub type Seen = crate::scenario::NodeObservation;

/// The former name of [`Observation`](crate::scenario::Observation).
#[deprecated(note = "renamed to `Observation`")]
pub type Sight = crate::scenario::Observation;

/// The former name of [`Interpreter`](crate::scenario::Interpreter).
#[deprecated(note = "renamed to `Interpreter`")]
pub type Play<'a> = crate::scenario::Interpreter<'a>;

/// The former name of [`StepPair`](crate::scenario::StepPair).
#[deprecated(note = "renamed to `StepPair`")]
pub type Close = crate::scenario::StepPair;

/// The former name of [`backend`](crate::backend).
#[deprecated(note = "renamed to `backend`")]
pub mod lever {
    /// Deprecated: renamed to [`AdminCommand`](crate::backend::AdminCommand).
    pub use crate::backend::AdminCommand as Order;
    /// Deprecated: renamed to [`AdminCommandKind`](crate::backend::AdminCommandKind).
    pub use crate::backend::AdminCommandKind as OrderKind;
    /// Deprecated: renamed to [`AdminError`](crate::backend::AdminError).
    pub use crate::backend::AdminError as OrderError;
    pub use crate::backend::{Admin, ClockReport, Observer};

    /// The former name of [`ClockReport`].
    #[deprecated(note = "renamed to `ClockReport`")]
    pub type ClockTold = ClockReport;

    /// The former name of [`FaultBackends`](crate::backend::FaultBackends).
    #[deprecated(note = "renamed to `FaultBackends`")]
    pub type Levers = crate::backend::FaultBackends;

    /// The former name of [`NodeStatus`](crate::backend::NodeStatus).
    #[deprecated(note = "renamed to `NodeStatus`")]
    pub type Standing = crate::backend::NodeStatus;

    /// The former name of [`ParseAdminCommandError`](crate::backend::ParseAdminCommandError).
    #[deprecated(note = "renamed to `ParseAdminCommandError`")]
    pub type OrderTextError = crate::backend::ParseAdminCommandError;
}
