//! Tracks the shards of a target: the parts of its data that have their own replicas and leader.
//!
//! ```text
//!   statuses ───▶ Layout   who holds and leads each shard   ─▶ `$leader`, quorums
//!   responses ──▶ Routes   which shard holds each object    ─▶ the workers' keys, `wait ok`
//! ```
//!
//! The shard *in focus* stands in for the whole cluster, so steps and faults need no notion of
//! shards. A target without shards never has a focus.

mod layout;
mod routes;

pub(super) use routes::Completion;

use crate::target::parts::Replica;
use layout::Layout;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Shard;
use ordeal_workloads::Request;
use parking_lot::Mutex;
use routes::Routes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The shards of a run, which observers, workers and steps share.
#[derive(Debug, Default)]
pub(crate) struct Shards(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    layout: Layout,
    routes: Routes,
    /// The name of the shard on which faults and steps act.
    focus: Option<String>,
    interest: Interest,
    /// The number of operations on the shard in focus that each node has served.
    successes: BTreeMap<Node, u64>,
}

/// The shards to which workers should send most of their requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Interest {
    #[default]
    All,
    Focus,
    /// Those that have answered no write since this time.
    UnservedSince(Time),
}

impl State {
    /// Returns the shard in focus if steps wait only for its responses. They do not if it gets no
    /// writes, because such a wait would never end.
    fn awaited(&self) -> Option<&str> {
        let focus = self.focus.as_deref()?;
        (self.interest == Interest::Focus && self.routes.is_in_use(focus)).then_some(focus)
    }
}

impl Shards {
    /// Creates the state of a run in which a shard is unused if no write has gone to it for
    /// `unused_after`.
    pub(super) fn new(unused_after: Duration) -> Self {
        Shards(Mutex::new(State {
            routes: Routes::new(unused_after),
            ..State::default()
        }))
    }

    /// Records the shards that `node` reports holding. `replicas` is `None` if it does not respond.
    pub(super) fn note_status(&self, node: Node, replicas: Option<&BTreeMap<String, Replica>>) {
        let mut state = self.0.lock();
        state.layout.update(node, replicas);
        if state.focus.is_none() {
            state.focus = state.layout.names().pop_first();
        }
    }

    /// Records a completed operation. Returns false if it does not count for waiting steps, because
    /// it did not go to the shard that they wait for.
    pub(super) fn note_operation(&self, completion: &Completion<'_>) -> bool {
        let mut state = self.0.lock();
        if state.focus.is_none() {
            return true;
        }

        let shard = state.routes.note(completion);
        let counts = state
            .awaited()
            .is_none_or(|awaited| Some(awaited) == shard.as_deref());
        if counts && completion.is_ok {
            *state.successes.entry(completion.node).or_default() += 1;
        }
        counts
    }

    /// Moves the focus to the shard whose `turn` it is, preferably among those that hold objects
    /// (keys) of the workload. `turn` is an index that wraps around. Returns the shard's name.
    pub(super) fn take_turn(&self, turn: u64) -> Option<String> {
        let mut state = self.0.lock();
        let mut names = state.layout.names();
        let with_objects = &names & &state.routes.reached();
        if !with_objects.is_empty() {
            names = with_objects;
        }

        let index = usize::try_from(turn.checked_rem(names.len() as u64)?).ok()?;
        let name = names.into_iter().nth(index)?;
        state.focus = Some(name.clone());
        Some(name)
    }

    pub(super) fn focus(&self) -> Option<String> {
        self.0.lock().focus.clone()
    }

    /// Returns the state of the shard in focus.
    pub(super) fn focused(&self) -> Option<Shard> {
        let state = self.0.lock();
        Some(state.layout.shard(state.focus.as_deref()?))
    }

    /// Returns the shards that statuses or responses have named.
    pub(super) fn names(&self) -> BTreeSet<String> {
        let state = self.0.lock();
        &state.layout.names() | &state.routes.names()
    }

    pub(super) fn are_named_in_responses(&self) -> bool {
        !self.0.lock().routes.names().is_empty()
    }

    /// Returns true if a node that responds claims to lead `shard`.
    pub(super) fn has_leader(&self, shard: &str) -> bool {
        self.0.lock().layout.has_leader(shard)
    }

    /// Returns the members of `shard`.
    pub(super) fn members(&self, shard: &str) -> Vec<Node> {
        self.0.lock().layout.shard(shard).members
    }

    /// Returns the shard that last held the object of `request`.
    pub(super) fn home(&self, request: &Request) -> Option<String> {
        self.0.lock().routes.home(request).map(str::to_owned)
    }

    /// Sets the shards to which the workers should send most of their requests from `now` on.
    pub(super) fn set_interest(&self, interest: Interest, now: Time) {
        let mut state = self.0.lock();
        if std::mem::replace(&mut state.interest, interest) != interest {
            state.routes.restart_search(now);
        }
    }

    /// Returns true if `request` is known to go to another shard than those that steps wait for.
    pub(super) fn is_elsewhere(&self, request: &Request) -> bool {
        let state = self.0.lock();
        let Some(home) = state.routes.home(request) else {
            return false;
        };
        match state.interest {
            Interest::All | Interest::Focus => state.awaited().is_some_and(|it| it != home),
            Interest::UnservedSince(time) => {
                let unserved = state.routes.unserved_since(time);
                !unserved.is_empty() && unserved.iter().all(|it| it != home)
            }
        }
    }

    /// Returns the shards in use that have answered no write that was sent after `time`.
    pub(super) fn unserved_since(&self, time: Time) -> Vec<String> {
        self.0.lock().routes.unserved_since(time)
    }

    /// Returns the shards that are unserved since `time`, or whose latest write has failed. A shard
    /// can answer a write after a heal, and then fail for good.
    pub(super) fn unproven_since(&self, time: Time) -> Vec<String> {
        self.0.lock().routes.unproven_since(time)
    }

    /// Returns the keys of each shard, as the latest responses showed them.
    pub(super) fn keys(&self) -> BTreeMap<String, Vec<u64>> {
        self.0.lock().routes.keys()
    }

    /// Returns the number of operations that `node` has served for the shard in focus, if there is
    /// one.
    pub(super) fn successes_at(&self, node: Node) -> Option<u64> {
        let state = self.0.lock();
        state.focus.as_ref()?;
        Some(state.successes.get(&node).copied().unwrap_or(0))
    }
}

#[cfg(test)]
mod tests;
