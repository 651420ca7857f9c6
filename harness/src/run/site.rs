//! The places in which a cluster can run.

mod external;
mod local;
mod provided;

pub(crate) use external::ExternalSite;
pub(crate) use local::{Isolation, LocalSite};
pub(crate) use provided::ProvidedSite;
pub use provided::{DeploymentRequest, Provider};
