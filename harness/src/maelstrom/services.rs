//! The four services that nodes can use. The weak stores return stale values, as the seed decides.
//!
//! - `lin-kv` is a linearizable key-value store.
//! - `seq-kv` is sequentially consistent. Each change creates a numbered state, and a sender may
//!   read any recent state that is not older than the last one that it saw.
//! - `lww-kv` has several replicas, among which the last write wins.
//! - `lin-tso` issues increasing timestamps.

use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::{Value, json};
use std::collections::BTreeMap;

// Two of Maelstrom's error codes.
pub(super) const KEY_DOES_NOT_EXIST: i64 = 20;
pub(super) const PRECONDITION_FAILED: i64 = 22;

/// The ids of the services.
pub(super) const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The number of recent states of `seq-kv` that are kept, and so can be read.
const STATES: u64 = 32;
/// The number of replicas of `lww-kv`.
const REPLICAS: usize = 5;

/// A value, and the number of the write that stored it.
type Versioned = (u64, Value);

/// Whether a store honors `create_if_not_exists` in a `cas` request.
#[derive(Clone, Copy, PartialEq)]
enum Cas {
    MayCreate,
    NeverCreates,
}

/// The state of all services. Keys are JSON text.
pub(super) struct Services {
    rng: ChaCha8Rng,
    /// The values of `lin-kv`.
    linearizable: BTreeMap<String, Value>,
    /// The values of each key of `seq-kv` in the states that are kept, oldest first.
    sequential: BTreeMap<String, Vec<Versioned>>,
    /// The number of the newest state of `seq-kv`.
    newest: u64,
    /// The number of the last state that each sender has seen.
    seen: BTreeMap<String, u64>,
    /// The value of each key of `lww-kv` on each replica.
    replicated: BTreeMap<String, [Option<Versioned>; REPLICAS]>,
    /// The number of timestamps that `lin-tso` has issued.
    timestamps: u64,
}

impl Services {
    pub(super) fn new(seed: u64) -> Self {
        Services {
            rng: ordeal_workloads::seed::derive(seed, "services", 0),
            linearizable: BTreeMap::new(),
            sequential: BTreeMap::new(),
            newest: 0,
            seen: BTreeMap::new(),
            replicated: BTreeMap::new(),
            timestamps: 0,
        }
    }

    /// Returns the reply of `service` to the request `body`, without `in_reply_to`. A request of an
    /// unknown type gets none.
    pub(super) fn handle(&mut self, service: &str, sender: &str, body: &Value) -> Option<Value> {
        let key = body["key"].to_string();
        match service {
            "lin-kv" => {
                let (reply, written) = apply(self.linearizable.get(&key), body, Cas::MayCreate)?;
                self.linearizable.extend(written.map(|value| (key, value)));
                Some(reply)
            }
            "seq-kv" => self.sequential(sender, key, body),
            "lww-kv" => self.replicated(key, body),
            _ => self.timestamp(body),
        }
    }

    /// Handles a request to `lin-tso`, whose timestamps count up from 0.
    fn timestamp(&mut self, body: &Value) -> Option<Value> {
        if body["type"] != "ts" {
            return None;
        }
        let timestamp = self.timestamps;
        self.timestamps += 1;
        Some(json!({"type": "ts_ok", "ts": timestamp}))
    }

    /// Handles a request to `seq-kv`.
    ///
    /// The request is first tried on a random state that is not older than the last one that the
    /// sender saw. If it changes nothing there, that possibly stale reply is returned. Otherwise it
    /// runs on the newest state, because only that one can be changed.
    fn sequential(&mut self, sender: &str, key: String, body: &Value) -> Option<Value> {
        let seen = self.seen.entry(sender.to_owned()).or_default();
        let oldest = self.newest.saturating_sub(STATES - 1);
        *seen = self.rng.random_range(oldest.max(*seen)..=self.newest);
        let versions = self.sequential.entry(key).or_default();

        let seen_version = versions.iter().rfind(|(state, _)| state <= seen);
        let seen_value = seen_version.map(|(_, value)| value);
        let (stale_reply, would_write) = apply(seen_value, body, Cas::MayCreate)?;
        if would_write.is_none() || would_write.as_ref() == seen_value {
            return Some(stale_reply);
        }

        let newest_value = versions.last().map(|(_, value)| value);
        let (reply, written) = apply(newest_value, body, Cas::MayCreate)?;
        if let Some(value) = written {
            self.newest += 1;
            // Of the versions up to the oldest state, only the last can still be read.
            let up_to_oldest = versions.partition_point(|(state, _)| *state <= oldest);
            versions.drain(..up_to_oldest.saturating_sub(1));
            versions.push((self.newest, value));
        }
        *seen = self.newest;
        Some(reply)
    }

    /// Handles a request to `lww-kv` on a random replica. That replica first takes over the key's
    /// value from another random one, if that value is newer.
    fn replicated(&mut self, key: String, body: &Value) -> Option<Value> {
        let replicas = self.replicated.entry(key).or_default();
        let [own, other] = [(); 2].map(|()| self.rng.random_range(0..REPLICAS));
        let version =
            |replica: &Option<Versioned>| replica.as_ref().map_or(0, |(version, _)| *version);
        if version(&replicas[other]) > version(&replicas[own]) {
            replicas[own] = replicas[other].clone();
        }
        let current = replicas[own].as_ref().map(|(_, value)| value);
        let (reply, written) = apply(current, body, Cas::NeverCreates)?;
        if let Some(value) = written {
            let last = replicas.iter().map(version).max().unwrap_or(0);
            replicas[own] = Some((last + 1, value));
        }
        Some(reply)
    }
}

/// Applies the request `body` to a key with the `current` value. Returns the reply and the value
/// that it writes, or `None` for an unknown type.
fn apply(current: Option<&Value>, body: &Value, cas: Cas) -> Option<(Value, Option<Value>)> {
    let error =
        |code: i64, text: String| (json!({"type": "error", "code": code, "text": text}), None);
    let write = |kind: &str, field: &str| (json!({"type": kind}), Some(body[field].clone()));
    Some(match (body["type"].as_str()?, current) {
        ("write", _) => write("write_ok", "value"),
        ("read", Some(value)) => (json!({"type": "read_ok", "value": value}), None),
        ("cas", Some(value)) if *value == body["from"] => write("cas_ok", "to"),
        ("cas", Some(value)) => error(
            PRECONDITION_FAILED,
            format!("the value is {value}, not {}", body["from"]),
        ),
        ("cas", None) if cas == Cas::MayCreate && body["create_if_not_exists"] == true => {
            write("cas_ok", "to")
        }
        ("read" | "cas", None) => error(KEY_DOES_NOT_EXIST, "the key is absent".to_owned()),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(services: &mut Services, service: &str, sender: &str, value: u64) {
        let body = json!({"type": "write", "key": [1], "value": value});
        let reply = services.handle(service, sender, &body).unwrap();
        assert_eq!(reply["type"], "write_ok");
    }

    /// Returns the value that `sender` reads, or 0 if the key is absent.
    fn read(services: &mut Services, service: &str, sender: &str) -> u64 {
        let reply = services.handle(service, sender, &json!({"type": "read", "key": [1]}));
        reply.unwrap()["value"].as_u64().unwrap_or(0)
    }

    #[test]
    fn stores_report_absent_keys_and_other_values() {
        for (service, expected) in [
            ("lin-kv", json!([20, null, 22, null])),
            ("seq-kv", json!([20, null, 22, null])),
            ("lww-kv", json!([20, 20, 20, 20])),
        ] {
            let mut services = Services::new(1);
            let codes = [(0, false), (0, true), (0, true), (1, false)].map(|(from, create)| {
                let body = json!({"type": "cas", "key": "k", "from": from, "to": 1,
                                  "create_if_not_exists": create});
                services.handle(service, "n1", &body).unwrap()["code"].take()
            });
            assert_eq!(json!(codes), expected, "{service}");
            assert_eq!(services.handle(service, "n1", &json!({"type": "ts"})), None);
        }
    }

    #[test]
    fn sequential_store_is_stale_but_never_goes_back() {
        let mut services = Services::new(1);
        let mut last = 0;
        let mut stale = 0;
        for value in 1..=500 {
            write(&mut services, "seq-kv", "n1", value);
            assert_eq!(read(&mut services, "seq-kv", "n1"), value);
            let seen = read(&mut services, "seq-kv", "n2");
            assert!(seen >= last);
            last = seen;
            if seen < value {
                stale += 1;
            }
            let newcomer = read(&mut services, "seq-kv", &format!("c{value}"));
            assert!(newcomer + STATES > value, "{newcomer} of {value}");
        }
        assert!(stale > 100, "{stale}");
        assert!(services.sequential["[1]"].len() <= 33);
    }

    #[test]
    fn replicas_are_stale_and_then_converge_on_the_last_write() {
        let mut services = Services::new(1);
        (1..=3).for_each(|value| write(&mut services, "lww-kv", "n1", value));
        let reads = Vec::from_iter((0..300).map(|_| read(&mut services, "lww-kv", "n1")));
        assert!(reads.iter().any(|value| *value != 3));
        assert!(reads[200..].iter().all(|value| *value == 3));
    }

    #[test]
    fn timestamps_count_from_zero() {
        let mut services = Services::new(1);
        let mut next = |body| services.handle("lin-tso", "n1", &body);
        assert_eq!(next(json!({"type": "read"})), None);
        assert_eq!(
            [0, 1].map(|_| next(json!({"type": "ts"})).unwrap()["ts"].take()),
            [0, 1]
        );
    }
}
