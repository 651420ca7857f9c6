//! Fatal driver errors.

use thiserror::Error;

use crate::machine::StateError;
use crate::raft::{Breach, Index, LogId};
use crate::storage::StorageError;

/// An error that stops the driver. The node must exit, because its stored state cannot be trusted.
#[derive(Debug, Error)]
pub(crate) enum DriverError {
    /// A storage operation failed.
    #[error("log storage failed: {0}")]
    Storage(#[from] StorageError),
    /// The log writer thread exited.
    #[error("the log writer thread exited unexpectedly")]
    WriterGone,
    /// This node's log is missing entries that it acknowledged to the leader.
    #[error(
        "this node acknowledged entries up to index {commit}, but its log ends at {last}: the \
         data directory was wiped, truncated or restored from an older copy; remove the node \
         from the cluster and add it back as a new node"
    )]
    Forgot {
        /// The index up to which this node acknowledged entries.
        commit: Index,
        /// The last index in its log.
        last: Index,
    },
    /// A safety invariant was violated because some node lost acknowledged data.
    #[error(
        "{0}: a node in the cluster lost acknowledged data through a disk fault or a changed \
         data directory; this node's log is unmodified and may be the only copy of those \
         entries, so keep its data directory and find the faulty node"
    )]
    Breach(Breach),
    /// A snapshot could not be decoded.
    #[error(
        "cannot load the snapshot at {last}: {source}; run the version that wrote it, or remove \
         the node from the cluster"
    )]
    State {
        /// The last entry that the snapshot covers.
        last: LogId,
        /// The decoding error.
        source: StateError,
    },
}
