//! Built-in clients, which perform the `register` workload from request templates.
//!
//! ```text
//!   [client.http] ─▶ Requests ─▶ Api ─▶ Service ─┬▶ BuiltInClient   operations, for the history
//!   [learned]     ─┘                             ├▶ BuiltInProbe    status and leadership
//!                                                └▶ learn           writes [learned]
//! ```
//!
//! Every protocol turns a response into a status and a body, so one notation describes the
//! responses of all. `docs/reference/built-in-clients.md` documents it.

mod client;
mod learned;
mod learning;
mod matcher;
mod operation;
mod probe;
mod response;
mod routing;
mod schema;
mod service;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod validation;
mod wire;

pub(crate) use client::{BuiltInClient, NO_TEMPLATE, UNMATCHED};
pub(crate) use learned::Learned;
pub(crate) use learning::{Laboratory, LearningError, client_ports, learn};
pub(crate) use probe::BuiltInProbe;
pub(crate) use schema::embed_sources;
pub(crate) use service::{Service, Settings};
pub(crate) use table::{Requests, Transport};
pub(crate) use validation::check;
pub(crate) use wire::Api;
