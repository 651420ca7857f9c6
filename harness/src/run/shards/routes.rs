//! Learns from the clients' responses which shard holds each object, and which shards serve writes.
//!
//! An object is a key, or a structure without one, such as a queue. Its *home* is the shard that a
//! response last named for it. A shard is *in use* while writes go to it, whether or not they
//! succeed. Only such a shard is expected to serve, because any other may have lost its objects to
//! a move or a merge.

use crate::time::clock::nanos;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_workloads::{Key, Request};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// An operation that has ended.
pub(in crate::run) struct Completion<'a> {
    pub(in crate::run) request: &'a Request,
    /// The shard that the response named.
    pub(in crate::run) shard: Option<&'a str>,
    pub(in crate::run) node: Node,
    pub(in crate::run) sent: Time,
    pub(in crate::run) ended: Time,
    pub(in crate::run) is_write: bool,
    pub(in crate::run) is_ok: bool,
}

/// What a request acts on: its first key, or else the only object that has its operation.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Object {
    Keyed(Key),
    Keyless(&'static str),
}

impl Object {
    fn of(request: &Request) -> Self {
        request
            .keys()
            .next()
            .map_or(Object::Keyless(request.f), Object::Keyed)
    }
}

/// The latest writes to one shard.
#[derive(Debug, Default)]
struct Service {
    /// The time since which no write has gone to the shard.
    unwritten_since: Time,
    /// The time at which the latest acknowledged write was sent.
    served: Time,
    /// The time at which the latest failed write was sent.
    refused: Time,
    /// Whether the shard had fallen out of use when [`Routes::restart_search`] gave it another
    /// chance. The next write to the shard clears this.
    was_missed: bool,
    /// Whether another shard has answered for one of its objects since its latest write. A move or
    /// a merge then explains why that write failed, and why no other has followed.
    has_handed_over: bool,
}

/// The home of each object, and the latest writes to each shard.
#[derive(Debug, Default)]
pub(super) struct Routes {
    homes: BTreeMap<Object, String>,
    services: BTreeMap<String, Service>,
    /// The nodes through which a write has failed without naming its shard, and none has succeeded
    /// since.
    failing_nodes: BTreeSet<Node>,
    /// The time at which the latest write to any shard ended.
    latest_write: Time,
    /// The time without a write after which a shard is no longer in use.
    unused_after: Duration,
}

impl Routes {
    pub(super) fn new(unused_after: Duration) -> Self {
        Routes {
            unused_after,
            ..Routes::default()
        }
    }

    /// Records `completion`, and returns its shard if that is known.
    pub(super) fn note(&mut self, completion: &Completion<'_>) -> Option<String> {
        if let Some(shard) = completion.shard {
            self.set_home(Object::of(completion.request), shard);
        }
        let shard = self.home(completion.request).map(str::to_owned);
        if !completion.is_write {
            return shard;
        }

        if completion.is_ok {
            self.failing_nodes.remove(&completion.node);
        } else if shard.is_none() {
            // Repeated failures through one node suggest that the node itself has failed, which
            // shows nothing about any shard.
            let is_first_failure = self.failing_nodes.insert(completion.node);
            if !is_first_failure {
                return None;
            }
        }

        self.latest_write = completion.ended;
        match &shard {
            Some(shard) => {
                let service = self.services.entry(shard.clone()).or_default();
                service.unwritten_since = completion.ended;
                service.was_missed = false;
                service.has_handed_over = false;
                if completion.is_ok {
                    service.served = service.served.max(completion.sent);
                } else {
                    service.refused = service.refused.max(completion.sent);
                }
            }
            // A shard that is down may be unable to name itself in a response. The failed write
            // could thus have gone to any shard, so none may count as unused yet.
            None if !completion.is_ok => self.restart_search(completion.ended),
            None => {}
        }
        shard
    }

    fn set_home(&mut self, object: Object, shard: &str) {
        let former = self.homes.insert(object, shard.to_owned());
        if let Some(former) = former
            && former != shard
            && let Some(service) = self.services.get_mut(&former)
        {
            service.has_handed_over = true;
        }
    }

    /// Counts every shard as in use again, until the workers have had time to reach it.
    pub(super) fn restart_search(&mut self, now: Time) {
        let reached = self.reached();
        for (name, service) in &mut self.services {
            service.was_missed = !reached.contains(name);
            service.unwritten_since = now;
        }
    }

    pub(super) fn home(&self, request: &Request) -> Option<&str> {
        self.homes.get(&Object::of(request)).map(String::as_str)
    }

    /// Returns the shards to which any write has gone.
    pub(super) fn names(&self) -> BTreeSet<String> {
        self.services.keys().cloned().collect()
    }

    /// Returns the shards that still hold objects of the workers, as far as is known.
    pub(super) fn reached(&self) -> BTreeSet<String> {
        let all = self.services.iter();
        let reached = all.filter(|(name, service)| !service.was_missed && self.is_in_use(name));
        reached.map(|(name, _)| name.clone()).collect()
    }

    /// Returns true if `shard` had a write recently. That is measured from the latest write to any
    /// shard, so that no shard falls out of use while all clients are idle.
    pub(super) fn is_in_use(&self, shard: &str) -> bool {
        self.services.get(shard).is_some_and(|service| {
            self.latest_write
                .0
                .saturating_sub(service.unwritten_since.0)
                < nanos(self.unused_after)
        })
    }

    /// Returns the shards in use that have acknowledged no write that was sent since `time`.
    pub(super) fn unserved_since(&self, time: Time) -> Vec<String> {
        self.names_where(|name, service| self.is_in_use(name) && service.served < time)
    }

    /// Returns the shards that are unserved since `time`, or whose latest write has failed, however
    /// long ago. Omits those that have handed their objects over.
    pub(super) fn unproven_since(&self, time: Time) -> Vec<String> {
        self.names_where(|name, service| {
            let is_unserved = self.is_in_use(name) && service.served < time;
            let has_failed_last = service.served < service.refused;
            (is_unserved || has_failed_last) && !service.has_handed_over
        })
    }

    fn names_where(&self, condition: impl Fn(&str, &Service) -> bool) -> Vec<String> {
        self.services
            .iter()
            .filter(|(name, service)| condition(name, service))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Returns the keys of each shard, by their last known home.
    pub(super) fn keys(&self) -> BTreeMap<String, Vec<u64>> {
        let mut keys = BTreeMap::<String, Vec<u64>>::new();
        for (object, shard) in &self.homes {
            if let Object::Keyed(key) = object {
                keys.entry(shard.clone()).or_default().push(key.0);
            }
        }
        keys
    }
}
