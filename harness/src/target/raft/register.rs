//! The register workload on the bundled node.
//!
//! Some integers are stored as large values: long strings that encode the integer, and whose
//! corruption is detected when they are read back. Each method returns `Err` with a `fail` or
//! `info` reply.

use super::{RaftClient, get, ok};
use crate::target::Reply;
use crate::target::system::ForeignValues;
use ordeal_workloads::Key;
use ordeal_workloads::large_value;
use serde_json::Value;
use target_node::protocol::{CasRequest, CasResponse, GetResponse, PutRequest, PutResponse};

/// Returns the key under which the node stores the register `key`.
pub(super) fn name(key: Key) -> String {
    format!("register/{}", key.0)
}

/// Returns the integer that `stored` represents: the integer itself, or that of an intact large
/// value. Anything else becomes a negative integer, which no client writes, and is noted in
/// `foreign`.
pub(super) fn decode(stored: Value, foreign: &mut ForeignValues) -> Value {
    let mut value = stored
        .as_str()
        .and_then(large_value::decode)
        .map_or(stored, Value::from);
    foreign.replace([&mut value]);
    value
}

impl RaftClient {
    /// Reads a register. If the node returns a value that no client can have written, the read is
    /// still ok: its result is a negative integer, which the checker then reports.
    pub(super) async fn read_register(&self, key: Key) -> Result<Reply, Reply> {
        let response: GetResponse = self.post("kv/get", &get(name(key))).await?;
        let Some(stored) = response.value else {
            return Ok(ok(Value::Null, &response.meta));
        };
        let mut foreign = ForeignValues::default();
        let value = decode(stored, &mut foreign);
        Ok(foreign.annotate(ok(value, &response.meta)))
    }

    /// Sets a register to an integer, or to the large value that represents one.
    pub(super) async fn write_register(&self, key: Key, value: Value) -> Result<Reply, Reply> {
        let request = PutRequest {
            key: name(key),
            value,
            ..PutRequest::default()
        };
        let response: PutResponse = self.post("kv/put", &request).await?;
        Ok(ok(Value::Null, &response.meta))
    }

    /// Sets a register to `new` if it holds `expect`. A null `expect` matches an absent key.
    pub(super) async fn cas(&self, key: Key, expect: &Value, new: Value) -> Result<Reply, Reply> {
        let request = CasRequest {
            key: name(key),
            expect: Some(expect.clone()).filter(|expect| !expect.is_null()),
            value: new,
            ..CasRequest::default()
        };
        let response: CasResponse = self.post("kv/cas", &request).await?;
        Ok(ok(response.succeeded, &response.meta))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::{Raft, Target as _};
    use axum::routing::post;
    use axum::{Json, Router};
    use ordeal_workloads::Request;
    use serde_json::json;
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    /// Starts a fake node whose only register is `stored`, and returns its address.
    async fn start_node(stored: Arc<Mutex<Value>>) -> std::net::SocketAddr {
        let meta = json!({"node": 1, "term": 1, "index": 1});
        let handle = move |Json(request): Json<Value>| {
            let mut stored = stored.lock().unwrap();
            let current = stored.clone();
            // A request with `expect` is a cas, one with only `value` a write, any other a read.
            let matches = request.get("expect").is_none_or(|old| *old == current);
            if matches && let Some(new) = request.get("value") {
                *stored = new.clone();
            }
            let response = json!({
                "found": true, "value": current, "create_index": 1, "mod_index": 1, "version": 1,
                "succeeded": matches, "current": current, "meta": meta,
            });
            async move { Json(response) }
        };
        let routes = ["get", "put", "cas"].into_iter();
        let routes = routes.fold(Router::new(), |routes, name| {
            routes.route(&format!("/v1/kv/{name}"), post(handle.clone()))
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, routes).await });
        address
    }

    #[tokio::test]
    async fn only_intact_large_values_read_back_as_their_integer() {
        let stored = Arc::new(Mutex::new(json!(1)));
        let address = start_node(stored.clone()).await;
        let client = Raft.connect(address, Duration::from_secs(30));
        let mut client = client.await.unwrap();
        let longest = 20_000;
        let is_large = |number: &i64| large_value::encode(*number, longest).is_some();
        let number = (17..).find(is_large).unwrap();
        let request = |f, value: Value| Request {
            longest,
            ..Request::of(f, Key(3), value)
        };
        let write = request("write", json!(number));
        client.invoke_request(&write).await;
        let intact = stored.lock().unwrap().clone();
        assert_eq!(intact, json!(large_value::encode(number, longest)));
        let read = request("read", Value::Null);
        let reply = client.invoke_request(&read).await;
        assert_eq!(reply.outcome.ok(), Some(&json!(number)));

        let truncated = &intact.as_str().unwrap()[..20];
        *stored.lock().unwrap() = json!(truncated);
        let reply = client.invoke_request(&read).await;
        let value = reply.outcome.ok().and_then(Value::as_i64);
        assert!(matches!(value, Some(..0)), "{value:?}");
        let error = reply.error().unwrap();
        assert_eq!(error.code, "FOREIGN_VALUE");
        assert!(error.message.contains(truncated), "{}", error.message);

        *stored.lock().unwrap() = intact;
        for (expect, swapped) in [(16, false), (number, true), (number, false)] {
            let cas = request("cas", json!([expect, 18]));
            let reply = client.invoke_request(&cas).await;
            assert_eq!(reply.outcome.ok(), Some(&json!(swapped)));
        }
        assert_eq!(*stored.lock().unwrap(), json!(18));
    }
}
