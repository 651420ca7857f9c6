//! The fault backends of a cluster that ordeal does not start. They run the target's commands.
//!
//! ```text
//!   nemesis ─▶ processes, network ─▶ leases ─▶ undo.jsonl, then inject ─▶ renew … ─▶ heal
//!                                                  └─▶ ordeal heal
//! ```
//!
//! The faults act on other machines, so they would outlast a run that is killed. Each is therefore
//! logged before it is injected, for `ordeal heal`, and is a lease: it ends by itself unless the
//! run keeps renewing it.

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
