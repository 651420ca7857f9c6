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

/// Defines deprecated type aliases. Each row is `Old => module::New;`.
macro_rules! renamed_types {
    ($($old:ident $(<$lifetime:lifetime>)? => $module:ident::$new:ident;)+) => {$(
        #[doc = concat!(
            "The former name of [`crate::", stringify!($module), "::", stringify!($new), "`]."
        )]
        #[deprecated = concat!("renamed to `", stringify!($new), "`")]
        pub type $old $(<$lifetime>)? = crate::$module::$new $(<$lifetime>)?;
    )+};
}

renamed_types! {
    Patience => injector::Timeouts;
    FateSeed => network::PacketSeed;
    Fittings => process::SpawnOptions;
    Death => process::UnexpectedExit;
    Fates => proof::PacketCounts;
    ClockSeen => proof::SkewedClock;
    DiskMet => proof::DiskHits;
    LogKept => proof::LogIndexes;
    Seen => scenario::NodeObservation;
    Sight => scenario::Observation;
    Play<'a> => scenario::Interpreter;
    Close => scenario::StepPair;
}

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

    renamed_types! {
        ClockTold => backend::ClockReport;
        Levers => backend::FaultBackends;
        Standing => backend::NodeStatus;
        OrderTextError => backend::ParseAdminCommandError;
    }
}
