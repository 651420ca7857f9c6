//! Released APIs, kept as thin layers over the current ones. Current code does not use this module.
#![allow(deprecated, reason = "this module defines the deprecated items")]

pub(crate) mod aliases;
pub(crate) mod check;
pub(crate) mod intent;
pub(crate) mod load;
pub(crate) mod op;
pub(crate) mod workload;
