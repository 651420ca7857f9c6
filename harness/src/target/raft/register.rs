//! Registers of the bundled node. Some numbers are long texts there, which are compared when they
//! are read.

use super::super::system::integer;
use super::{RaftClient, get};
use crate::target::Completion;
use ordeal_workloads::text::number_in;
use ordeal_workloads::{Key, Ret};
use serde_json::Value;
use target_node::protocol::{CasRequest, CasResponse, GetResponse, PutRequest, PutResponse};

/// So much of a value that nobody wrote is shown.
const SHOWN_MAX: usize = 80;

pub(super) fn name(key: Key) -> String {
    format!("register/{}", key.0)
}

/// The number that was written as this, or as a text that is all there.
pub(super) fn number(held: &Value) -> Option<i64> {
    held.as_i64().or_else(|| number_in(held.as_str()?))
}

impl RaftClient {
    /// What nobody can have written is no failure: it is what the node said, and stands as a number
    /// that nobody writes.
    pub(super) async fn look(&self, key: Key) -> Completion {
        let mut foreign = String::new();
        let seen = |answer: GetResponse| {
            let value = answer.value.map(|held| {
                number(&held).unwrap_or_else(|| {
                    let (stands, shown) = (integer(&held), held.to_string());
                    let shown: String = shown.chars().take(SHOWN_MAX).collect();
                    foreign = format!("{shown} stands as {stands}");
                    stands
                })
            });
            Some((Ret::Value(value), answer.meta))
        };
        let completion = self.done("get", &get(name(key)), seen).await;
        if foreign.is_empty() {
            completion
        } else {
            Completion {
                code: foreign,
                ..completion
            }
        }
    }

    /// Sets it to a number, or to the text that stands for one.
    pub(super) async fn write(&self, key: Key, value: Value) -> Completion {
        let request = PutRequest {
            key: name(key),
            value,
            ..PutRequest::default()
        };
        let done = |answer: PutResponse| Some((Ret::Written, answer.meta));
        self.done("put", &request, done).await
    }

    /// Sets it if it holds what is expected.
    pub(super) async fn swap(&self, key: Key, expect: &Value, new: Value) -> Completion {
        let request = CasRequest {
            key: name(key),
            expect: Some(expect.clone()).filter(|expect| !expect.is_null()),
            value: new,
            ..CasRequest::default()
        };
        let done = |answer: CasResponse| Some((Ret::Swapped(answer.succeeded), answer.meta));
        self.done("cas", &request, done).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::{Raft, Target as _};
    use axum::routing::post;
    use axum::{Json, Router};
    use ordeal_workloads::{Op, Request, text};
    use serde_json::json;
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    /// A node with one register; where it listens.
    async fn node(held: Arc<Mutex<Value>>) -> std::net::SocketAddr {
        let meta = json!({"node": 1, "term": 1, "index": 1});
        let answer = move |Json(asked): Json<Value>| {
            let mut held = held.lock().unwrap();
            let current = held.clone();
            // Who expects something compares and sets, who has a value sets, others read.
            let is_expected = asked.get("expect").is_none_or(|expect| *expect == current);
            if let Some(new) = asked.get("value").filter(|_| is_expected) {
                *held = new.clone();
            }
            let answer = json!({
                "found": true, "value": current, "create_index": 1, "mod_index": 1, "version": 1,
                "succeeded": is_expected, "current": current, "meta": meta,
            });
            async move { Json(answer) }
        };
        let routes = ["get", "put", "cas"].into_iter();
        let routes = routes.fold(Router::new(), |routes, name| {
            routes.route(&format!("/v1/kv/{name}"), post(answer.clone()))
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, routes).await });
        address
    }

    #[tokio::test]
    async fn a_long_text_is_the_number_that_it_stands_for_where_it_is_whole() {
        let held = Arc::new(Mutex::new(json!(1)));
        let address = node(held.clone()).await;
        let mut client = Raft.client(address, Duration::from_secs(30)).unwrap();
        let key = Key(3);
        let longest = 20_000;
        let is_long = |number: &i64| text::of(*number, longest).is_some();
        let number = (17..).find(is_long).unwrap();
        let ask = |f, value: Value| Request {
            longest,
            ..Request::of(f, key, value)
        };
        client.invoke_request(&ask("write", json!(number))).await;
        let whole = held.lock().unwrap().clone();
        assert_eq!(whole, json!(text::of(number, longest)));
        let read = Op::Read { key };
        let seen = client.invoke(&read).await;
        assert_eq!(seen.outcome.ok(), Some(&Ret::Value(Some(number))));

        let cut = whole.as_str().unwrap().split_at(20).0.to_owned();
        *held.lock().unwrap() = json!(cut);
        let seen = client.invoke(&read).await;
        let value = seen.outcome.ok().cloned();
        assert!(matches!(value, Some(Ret::Value(Some(..0)))), "{value:?}");
        assert!(seen.code.contains("stands as -"), "{}", seen.code);

        *held.lock().unwrap() = whole;
        for (expect, swapped) in [(16, false), (number, true), (number, false)] {
            let done = client
                .invoke_request(&ask("cas", json!([expect, 18])))
                .await;
            assert_eq!(done.outcome.ok(), Some(&json!(swapped)));
        }
        assert_eq!(*held.lock().unwrap(), json!(18));
    }
}
