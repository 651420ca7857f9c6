//! The `add-once` operation: sends one write twice in a new session, with other session activity
//! interleaved.
//!
//! A session lets the node recognize a repeated write by its sequence number, `seq`, so the write
//! must take effect only once. With `acked_below`, the client allows the node to forget the
//! responses to all earlier sequence numbers.

use super::{RaftClient, SET, ok};
use crate::target::Reply;
use serde_json::Value;
use target_node::protocol::{
    AddRequest, AppendRequest, AppendResponse, OpenSessionRequest, SessionRequest, SessionResponse,
    SessionTurn,
};

/// The key for a session's additional write. No client reads it.
const UNREAD: &str = "session/other";
/// The session timeout: short enough that sessions expire during a run, and long enough that they
/// survive a leader change.
const TTL_MS: u64 = 3000;

/// The other activity in the session, relative to the two copies of the write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interleaving {
    Nothing,
    /// The session's next write is sent before both copies.
    NextFirst,
    /// The next write is sent between the two copies.
    NextBetween,
    /// The next write is sent between the two copies and acknowledges the first, so the second copy
    /// looks like a delayed duplicate.
    Acknowledged,
    /// The session is kept alive between the two copies.
    KeptAlive,
    /// The session is closed between the two copies.
    Closed,
}

impl Interleaving {
    /// Derives the interleaving from `element`, so that the same seed produces the same requests.
    fn of(element: &Value) -> Self {
        // The elements of one worker are a fixed distance apart. The modulus is prime, so that each
        // worker still gets all interleavings, unless that distance is a multiple of 7.
        match element.as_u64().unwrap_or(0) % 7 {
            1 => Self::NextFirst,
            2 => Self::NextBetween,
            3 => Self::Acknowledged,
            4 => Self::KeptAlive,
            5 => Self::Closed,
            _ => Self::Nothing,
        }
    }
}

impl RaftClient {
    /// Adds `element` to the set by sending the same write twice, regardless of the first outcome.
    pub(super) async fn add_once(&self, element: &Value) -> Result<Reply, Reply> {
        let open = OpenSessionRequest {
            ttl_ms: Some(TTL_MS),
        };
        let opened: Result<SessionResponse, Reply> = self.post("session/open", &open).await;
        // If no session was opened, the element was not added.
        let id = opened.map_err(|reply| reply.harmless_if(true))?.session;
        let add = |retry| AppendRequest {
            key: SET.to_owned(),
            element: element.clone(),
            session: Some(SessionTurn {
                id,
                seq: 1,
                acked_below: 1,
                retry,
            }),
            ..AppendRequest::default()
        };
        let (before, between) = match Interleaving::of(element) {
            Interleaving::NextFirst => (Interleaving::NextFirst, Interleaving::Nothing),
            between => (Interleaving::Nothing, between),
        };
        self.interleave(id, before).await;
        let first: Result<AppendResponse, Reply> = self.post("kv/append", &add(false)).await;
        if first.is_ok() {
            self.interleave(id, between).await;
        }
        let second: Result<AppendResponse, Reply> = self.post("kv/append", &add(true)).await;
        let response = match (first, second) {
            (Ok(response), _) | (_, Ok(response)) => response,
            // If the first copy is indeterminate, a rejected second copy does not make it a
            // failure.
            (Err(first), Err(_)) if first.outcome.is_info() => return Err(first),
            (_, Err(second)) => return Err(second),
        };
        Ok(ok(Value::Null, &response.meta))
    }

    /// Sends the request that `interleaving` calls for in the session `id`.
    async fn interleave(&self, id: u64, interleaving: Interleaving) {
        let session = SessionRequest { session: id };
        let acknowledges_first = interleaving == Interleaving::Acknowledged;
        let acked_below = if acknowledges_first { 2 } else { 1 };
        let next = AddRequest {
            key: UNREAD.to_owned(),
            delta: 1,
            session: Some(SessionTurn {
                id,
                seq: 2,
                acked_below,
                retry: false,
            }),
        };
        // The outcome is irrelevant: the element must be in the set exactly once in any case.
        let _: Result<Value, Reply> = match interleaving {
            Interleaving::Nothing => return,
            Interleaving::KeptAlive => self.post("session/keepalive", &session).await,
            Interleaving::Closed => self.post("session/close", &session).await,
            _ => self.post("kv/add", &next).await,
        };
    }
}
