//! The connections to one node: for operations, for its status and for admin commands.

use super::{BoxFuture, Reply, Request, http};
#[allow(deprecated, reason = "part of the deprecated API")]
use super::{Completion, Op};
use crate::compat;
use ordeal_nemesis::backend::{AdminCommand, NodeStatus};
use std::error::Error;
use std::net::IpAddr;
use std::time::{SystemTime, UNIX_EPOCH};

/// The connection of one logical process to one node. Implement [`Client::invoke_request`].
pub trait Client: Send {
    /// Performs an operation on a register or the set once, without retrying.
    #[deprecated(note = "use `invoke_request`")]
    #[allow(deprecated, reason = "part of the deprecated API")]
    fn invoke<'a>(&'a mut self, _op: &'a Op) -> BoxFuture<'a, Completion> {
        let reason = "this client does not implement `invoke`; call or implement `invoke_request`";
        Box::pin(async move { Completion::fail("UNSERVED", reason) })
    }

    /// Sends a request of any workload to the node and classifies the response.
    ///
    /// Must not retry: the system could apply the request twice, while the history shows it once.
    // Not named `request`: this method would shadow an inherent `&self` method of that name inside
    // an existing implementation of `invoke`.
    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Reply> {
        compat::invoke_request(self, request)
    }

    /// Receives the context of the next request. Clients that do not need it keep the default.
    fn set_context(&mut self, _context: RequestContext) {}

    /// Returns the IP address of the node that answered the most recent request, if the client
    /// knows it. That may be another node than its own, for example if a driver routes requests to
    /// the primary. Unless it is known for every ok reply, reports name only the node that a
    /// request was sent to.
    fn answered_by(&self) -> Option<IpAddr> {
        None
    }

    /// Returns the shard that the most recent response named.
    #[doc(hidden)]
    fn answering_shard(&self) -> Option<&str> {
        None
    }
}

/// The facts about a request that are not part of the operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestContext {
    /// The number of the logical process, as in the history.
    pub process: u64,
    /// Whether the request, if it is a transaction, is on lists instead of registers.
    pub is_on_lists: bool,
    /// Whether the request belongs to a workload of the user's own. Its name then implies nothing,
    /// and its argument and its result must be passed on unchanged.
    pub is_custom: bool,
    /// Whether the request is one of the run's final reads.
    pub(crate) is_final: bool,
    /// Whether a built-in client must send the request to its own node, even if another one leads.
    pub(crate) is_pinned: bool,
}

/// A client that polls the status of one node.
pub trait Probe: Send {
    /// Returns the status that the node reports, or `None` if it does not respond.
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>>;

    /// Promotes the node to leader, for systems that rely on external failover. Returns the new
    /// epoch, or the reason for the failure. Targets that elect their own leaders keep the default.
    fn promote(&mut self) -> BoxFuture<'_, Result<u64, String>> {
        Box::pin(async {
            Err("this target elects its own leaders and does not support promotion".to_owned())
        })
    }
}

/// A client that sends admin commands to one node.
pub trait AdminClient: Send {
    /// Sends an admin command once, without retrying.
    fn order<'a>(
        &'a mut self,
        command: &'a AdminCommand,
    ) -> BoxFuture<'a, Result<(), AdminFailure>>;

    /// Returns the node's view of the membership and of its log, or the reason why it is
    /// unavailable.
    fn standing(&mut self) -> BoxFuture<'_, Result<NodeStatus, String>>;
}

/// The reason why an admin command is not known to have been accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminFailure {
    /// The node rejected the command, and nothing changed.
    Refused(String),
    /// The outcome is unknown: there was no response, or an inconclusive one.
    Unclear(String),
}

/// The status that a node reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The node's role in the target's own terms, such as `leader` or `follower`.
    pub role: String,
    /// Whether the node believes that it is the leader.
    pub leads: bool,
    /// The node's term or epoch, or 0 if the system has none.
    pub term: u64,
    /// The node's process ID, if reported. It distinguishes incarnations across restarts.
    pub pid: Option<u32>,
    /// The seeded defects that the node reports as enabled.
    pub defects: Vec<String>,
    /// The milliseconds since the node last received a message from its primary. `None` if the node
    /// is the primary, or if the system elects its own leaders.
    pub silent_ms: Option<u64>,
    /// The index of the last entry in the node's log.
    pub last: u64,
    /// The highest log index that the node has applied, if reported.
    pub applied: Option<u64>,
    /// The offset of the node's wall clock from the host's, if the node reports its time.
    pub ahead: Option<ClockOffset>,
    /// The number of snapshots that the node has installed from its peers since it started, if
    /// reported.
    pub installed: Option<u64>,
}

/// An estimate of how far a node's wall clock is ahead of the host's, based on the time that the
/// node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    /// The offset in nanoseconds, relative to the midpoint between request and response.
    pub ns: i64,
    /// The maximum error of `ns` in nanoseconds: half the round-trip time.
    pub within_ns: u64,
}

impl ClockOffset {
    /// Estimates the offset of a clock that read `reported_ns` (since the Unix epoch) at some
    /// moment between `sent` and `received`.
    pub(super) fn estimate(
        reported_ns: u64,
        sent: SystemTime,
        received: SystemTime,
    ) -> Option<ClockOffset> {
        let nanos = |time: SystemTime| {
            let since = time.duration_since(UNIX_EPOCH).ok()?;
            i64::try_from(since.as_nanos()).ok()
        };
        let reported_ns = i64::try_from(reported_ns).ok().filter(|ns| *ns > 0)?;
        let sent = nanos(sent)?;
        let received = nanos(received)?;
        // The round trip is negative if the host's own clock was set back in the meantime.
        let round_trip = u64::try_from(received - sent).ok()?;
        Some(ClockOffset {
            ns: reported_ns - sent - (received - sent) / 2,
            within_ns: round_trip.div_ceil(2),
        })
    }
}

/// A failure to create or use a client. It ends the run without a verdict.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct ClientError(Box<dyn Error + Send + Sync>);

impl ClientError {
    /// Creates an error from a message or from another error.
    pub fn new(cause: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        ClientError(cause.into())
    }
}

impl From<reqwest::Error> for ClientError {
    fn from(error: reqwest::Error) -> Self {
        ClientError::new(format!(
            "cannot create an HTTP client: {}",
            http::root_cause(&error)
        ))
    }
}

impl From<std::io::Error> for ClientError {
    fn from(error: std::io::Error) -> Self {
        ClientError::new(error)
    }
}
