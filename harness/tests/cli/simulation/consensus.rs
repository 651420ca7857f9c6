//! The simulated cluster's protocol: Raft with pre-votes, in which each exchange is atomic.

use super::behavior::{EARLY_ACK, LOCAL_READS, STALE_READS};
use super::replica::Entry;
use super::world::{ELECTION_TIMEOUT, World};
use ordeal::target::Reply;
use ordeal_nemesis::{Endpoint, Node};
use ordeal_workloads::Request;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// The interval between heartbeats.
const HEARTBEAT: Duration = Duration::from_millis(25);

/// A node's reaction to a request.
pub(super) enum Response {
    /// The reply arrives after this time.
    After(Duration, Reply),
    /// The request has not reached a node that can process it, and has had no effect.
    Pending,
    /// The reply never arrives. The request may take effect.
    Lost,
}

impl World {
    /// Lets all heartbeats, elections and incidents up to the current time happen.
    pub(super) fn catch_up(&mut self) {
        let now = self.origin.elapsed();
        while self.next_beat <= now {
            self.now = self.next_beat;
            self.next_beat += HEARTBEAT;
            self.cause_incidents();
            for node in Vec::from_iter(self.replicas.keys().copied()) {
                self.update_membership(node);
                self.beat(node);
            }
        }
        self.now = now;
    }

    fn beat(&mut self, node: Node) {
        if !self.is_active(node) || self.leads(node) && self.replicate(node) {
            return;
        }
        let replica = &self.replicas[&node];
        let may_campaign = !self.behavior.needs_promotion || replica.term == 0;
        if self.now < replica.heard_at + replica.timeout {
        } else if self.leads(node) {
            if !self.has(STALE_READS) && !self.has(EARLY_ACK) {
                self.replica(node).leader = None;
            }
        } else if may_campaign {
            self.campaign(node, false);
        }
    }

    pub(super) fn leads(&self, node: Node) -> bool {
        self.replicas[&node].leader == Some(node)
    }

    /// Returns the members of the group of `node`. A spare has none.
    pub(super) fn group(&self, node: Node) -> Vec<Node> {
        let mut groups = self.request.groups.iter();
        groups
            .find(|group| group.contains(&node))
            .cloned()
            .unwrap_or_default()
    }

    /// Makes `node` the leader if a majority agrees, and returns true then. Unless `is_forced`, a
    /// node that has recently heard from a leader refuses.
    pub(super) fn campaign(&mut self, node: Node, is_forced: bool) -> bool {
        let (group, now) = (self.group(node), self.now);
        let position = self.replica(node).position();
        let mut voters = group.clone();
        voters.retain(|&peer| {
            let voter = &self.replicas[&peer];
            let is_led = voter.leader.is_some() && now < voter.heard_at + ELECTION_TIMEOUT;
            let agrees = voter.position() <= position && (is_forced || !is_led);
            peer == node || self.call(node, peer) && agrees
        });
        let candidate = self.replica(node);
        (candidate.leader, candidate.heard_at) = (None, now);
        if voters.len() * 2 <= group.len() {
            return false;
        }
        let terms = voters.iter().map(|voter| self.replicas[voter].term);
        let term = terms.max().unwrap() + 1;
        for voter in voters {
            let voter = self.replica(voter);
            (voter.term, voter.leader, voter.heard_at) = (term, Some(node), now);
        }
        self.print(node, &format!("leads in term {term}"));
        self.append(node, None);
        self.replicate(node);
        true
    }

    /// Appends an entry to the log of `leader`. Returns the result of [`World::sync`].
    fn append(&mut self, leader: Node, request: Option<Request>) -> Option<Duration> {
        let replica = self.replica(leader);
        let term = replica.term;
        replica.log.push(Arc::new(Entry { term, request }));
        self.sync(leader)
    }

    /// Copies the log of `leader` to its peers. Returns true if a majority has it.
    fn replicate(&mut self, leader: Node) -> bool {
        let (group, now) = (self.group(leader), self.now);
        let term = self.replica(leader).term;
        let mut holders = vec![leader];
        for &peer in group.iter().filter(|peer| **peer != leader) {
            if !self.is_active(leader) || !self.send(leader, peer) || !self.is_active(peer) {
                continue;
            }
            let (peer_term, is_heard) = (self.replica(peer).term, self.send(peer, leader));
            if peer_term > term {
                if is_heard {
                    let deposed = self.replica(leader);
                    (deposed.term, deposed.leader, deposed.heard_at) = (peer_term, None, now);
                    return false;
                }
                continue;
            }
            let log = std::mem::take(&mut self.replica(leader).log);
            let follower = self.replica(peer);
            (follower.term, follower.leader, follower.heard_at) = (term, Some(leader), now);
            let has_changed = follower.copy(&log);
            self.replica(leader).log = log;
            if (!has_changed || self.sync(peer).is_some()) && is_heard {
                holders.push(peer);
            }
        }
        if holders.len() * 2 <= group.len() || !self.is_active(leader) {
            return false;
        }
        self.replica(leader).heard_at = now;
        let lags = self.behavior.lags_from.is_some_and(|from| from <= now);
        if lags || self.has(LOCAL_READS) && now.subsec_millis() > 0 {
            holders.truncate(1);
        }
        for holder in holders {
            let holder = self.replica(holder);
            holder.committed = holder.log.len();
        }
        true
    }

    /// Delivers `request` to `node`, which forwards it to its leader.
    pub(super) fn serve(&mut self, node: Node, request: &Request) -> Response {
        let failure = |reason| Response::After(Duration::ZERO, Reply::fail("UNAVAILABLE", reason));
        if self.behavior.forgetful.contains(&self.now) {
            return Response::After(Duration::from_secs(3600), reply(None));
        }
        let is_stalled = self.behavior.stall.contains(&self.now)
            || self.behavior.needs_all_links && !self.cuts.is_empty();
        if is_stalled && self.behavior.guesses_empty_queue && request.takes_one() {
            return Response::After(Duration::ZERO, Reply::ok(Value::Null));
        }
        if is_stalled && self.behavior.guesses_mismatch && request.f == "cas" {
            return Response::After(Duration::ZERO, Reply::ok(false));
        }
        if self.behavior.declines_under_partitions && !self.cuts.is_empty() && !request.is_read() {
            return Response::After(Duration::ZERO, reply(None));
        }
        if !self.send(Endpoint::Clients, node) || is_stalled {
            return Response::Pending;
        }
        if self.pid(node).is_none() {
            return failure("connection refused");
        }
        if !self.is_active(node) {
            return Response::Pending;
        }
        let is_local = request.is_read() && self.has(LOCAL_READS);
        let followed = self.replica(node).leader;
        let response = match followed {
            _ if is_local => self.read(node, request),
            Some(leader) if leader != node && !self.call(node, leader) => Response::Pending,
            Some(leader) if self.leads(leader) => self.execute(leader, request),
            _ => failure("no leader"),
        };
        match response {
            Response::After(..) if !self.send(node, Endpoint::Clients) => Response::Lost,
            response => response,
        }
    }

    fn execute(&mut self, leader: Node, request: &Request) -> Response {
        if request.is_read() {
            let is_current = self.has(STALE_READS) || self.replicate(leader);
            return if is_current {
                self.read(leader, request)
            } else {
                Response::Pending
            };
        }
        let Some(time) = self.append(leader, Some(request.clone())) else {
            return Response::Lost;
        };
        let (model, index) = (
            self.request.workload.clone(),
            self.replica(leader).log.len(),
        );
        self.print(leader, &format!("wrote entry {index}"));
        if !self.replicate(leader) && !self.has(EARLY_ACK) {
            return Response::Lost;
        }
        Response::After(time, reply(self.replica(leader).apply(&*model, index)))
    }

    fn read(&mut self, node: Node, request: &Request) -> Response {
        let model = self.request.workload.clone();
        let mut result = self.replica(node).read(&*model, request);
        if (self.behavior.invents_values_from).is_some_and(|from| from <= self.now) {
            result = result.map(|value| value.as_i64().map_or(value, |_| Value::from(987_654_321)));
        }
        Response::After(Duration::ZERO, reply(result))
    }
}

fn reply(result: Option<Value>) -> Reply {
    result.map_or_else(|| Reply::declined("the state forbids it"), Reply::ok)
}
