//! The *sites*, which are the places in which a cluster can run: this machine (`local`), hosts on
//! which it already runs (`external`), or nodes that the caller supplies (`provided`).

mod external;
mod local;
mod provided;

pub(crate) use external::ExternalSite;
pub(crate) use local::{Isolation, LocalSite};
pub(crate) use provided::ProvidedSite;
pub use provided::{DeploymentRequest, Provider};
