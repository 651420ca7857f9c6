//! The places in which a cluster can run.

mod external;
mod local;
mod provided;
mod sandbox;
mod unprivileged;

pub(crate) use external::ExternalSite;
pub(crate) use provided::ProvidedSite;
pub use provided::{DeploymentRequest, Provider};
pub(crate) use sandbox::SandboxSite;
pub(crate) use unprivileged::UnprivilegedSite;
