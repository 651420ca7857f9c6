//! `add-once`: the same write twice, in a session of its own, with what clients do in between.

use super::requests::ok;
use super::{RaftClient, SET};
use crate::target::{Completion, Reply};
use serde_json::Value;
use target_node::protocol::{
    AddRequest, AppendRequest, AppendResponse, OpenSessionRequest, SessionRequest, SessionResponse,
    SessionTurn,
};

/// The key of the other writes of a session, which nobody reads.
const UNREAD: &str = "session/other";
/// Sessions end while a run lasts, and live across a change of leaders.
const TTL_MS: u64 = 3000;

/// What else happens in the session.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interleaving {
    Nothing,
    /// The next write overtakes both copies.
    NextFirst,
    /// It comes between them.
    NextBetween,
    /// It also says that the first is answered: the second copy is a straggler.
    Acknowledged,
    KeptAlive,
    Closed,
}

impl Interleaving {
    /// Chosen by the element, so that a seed asks for the same again.
    fn of(element: &Value) -> Self {
        // A prime: elements are counted in steps.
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
    /// However the first copy ended, the second is the same write.
    pub(super) async fn add_once(&self, element: &Value) -> Result<Reply, Completion> {
        let open = OpenSessionRequest {
            ttl_ms: Some(TTL_MS),
        };
        let opened: Result<SessionResponse, Completion> = self.post("session/open", &open).await;
        // Without a session nothing was added.
        let id = opened
            .map_err(|completion| completion.harmless_if(true))?
            .session;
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
        let first: Result<AppendResponse, Completion> = self.post("kv/append", &add(false)).await;
        if first.is_ok() {
            self.interleave(id, between).await;
        }
        let again: Result<AppendResponse, Completion> = self.post("kv/append", &add(true)).await;
        let answer = match (first, again) {
            (Ok(answer), _) | (_, Ok(answer)) => answer,
            // Who does not know of the first one knows nothing by a second one that was refused.
            (Err(first), Err(_)) if first.outcome.is_info() => return Err(first),
            (_, Err(again)) => return Err(again),
        };
        Ok(ok(Value::Null, &answer.meta))
    }

    async fn interleave(&self, id: u64, what: Interleaving) {
        let session = SessionRequest { session: id };
        let acked_below = 1 + u64::from(what == Interleaving::Acknowledged);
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
        // The element is to be there once, whatever becomes of this.
        let _: Result<Value, Completion> = match what {
            Interleaving::Nothing => return,
            Interleaving::KeptAlive => self.post("session/keepalive", &session).await,
            Interleaving::Closed => self.post("session/close", &session).await,
            _ => self.post("kv/add", &next).await,
        };
    }
}
