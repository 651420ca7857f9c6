//! The fault backends of a cluster that ordeal does not start. They run the target's commands.
//!
//! ```text
//!   nemesis ─▶ processes, network ─▶ leases ─▶ undo.jsonl, then inject ─▶ renew … ─▶ heal
//!                                                  └─▶ ordeal heal
//! ```
//!
//! No sandbox cleans up after such a run. Instead, each fault is logged before it is injected, and
//! ends by itself unless it is renewed.

mod commands;
mod leases;
mod network;
mod processes;
mod reservation;
mod undo;

pub(crate) use commands::{Commands, concurrently};
pub(crate) use leases::{Leases, Warn};
pub(crate) use network::ExternalNetwork;
pub(crate) use processes::ExternalProcesses;
pub(crate) use reservation::Reservation;
pub(crate) use undo::UndoLog;
