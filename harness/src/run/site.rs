//! The places in which a cluster can run.

mod external;
mod provided;
mod sandbox;

pub(crate) use external::ExternalSite;
pub(crate) use provided::ProvidedSite;
pub use provided::{DeploymentRequest, Provider};
pub(crate) use sandbox::SandboxSite;
