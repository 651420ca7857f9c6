//! Finds stalls: periods without faults in which a node answered no request for as long as the
//! recovery bound, the time limit for serving again after a heal.
//!
//! Example: n3 hangs after the second of five episodes, and a kill in the fourth ends that. The
//! `recovery` check sees only the time after the last heal, and so would miss it.

use super::disturbances::disturbances;
use super::excuses::Circumstances;
use super::symptom::{Scope, Silence, Symptom};
use crate::timeline::operation::{self, Phase, phase};
use crate::timeline::{Interval, IntervalSet, Run};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_workloads::internal::is_declined;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::{Kind, Request};
use serde_json::Value;
use std::collections::BTreeMap;

/// The state of the search during one pass over a run's history.
pub(super) struct StallObserver<'a> {
    run: Run<'a>,
    disturbances: IntervalSet,
    /// The group that holds each key, if the target has groups.
    homes: BTreeMap<u64, &'a str>,
    /// The current run of unanswered requests of each node, in each scope in which it has ever
    /// answered.
    current: BTreeMap<(Node, Scope<'a>), Silence<'a>>,
    /// The silences that have lasted for the bound, by their node, scope and start.
    stalls: BTreeMap<(Node, Scope<'a>, Time), Silence<'a>>,
}

impl<'a> StallObserver<'a> {
    pub(super) fn new(run: Run<'a>) -> Self {
        let mut homes = BTreeMap::new();
        for (group, keys) in &run.timeline.keys_of_shards {
            homes.extend(keys.iter().map(|key| (*key, group.as_str())));
        }

        StallObserver {
            run,
            homes,
            disturbances: disturbances(run.timeline),
            current: BTreeMap::new(),
            stalls: BTreeMap::new(),
        }
    }

    /// Takes the next `operation`, in the order of completion.
    pub(super) fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let node = operation::node(invocation);
        let (Some(node), Some(completion)) = (node, &operation.completion) else {
            return;
        };

        let kinds = self.run.plan.clients.kinds();
        let is_write = kinds.kind(&invocation.f, &invocation.value) == Kind::Write;
        let is_answered = operation.success().is_some() || is_declined(completion);

        // Two kinds of failure are no evidence of a stall. A failed write may be the refusal of a
        // working node, which not every client marks as such. And the requests that the harness
        // sends to probe the final recovery are judged by the `recovery` check.
        let may_be_refusal =
            is_write && (kinds.is_custom() || Request::may_be_declined(&invocation.f));
        let is_probe = phase(invocation) == Phase::Probe;
        if !is_answered && (is_probe || may_be_refusal && operation.has_failed()) {
            return;
        }

        // Answered reads must not hide unanswered writes, nor a healthy group a dead one.
        let mut scopes = vec![Scope::Requests];
        if is_write {
            let key = invocation.key.as_ref().and_then(Value::as_u64);
            let group = key.and_then(|key| self.homes.get(&key).copied());
            scopes.push(Scope::Writes);
            scopes.extend(group.map(Scope::WritesTo));
        }

        // A client may turn to the leader, whose answer then shows that it is not silent either.
        let responder = operation::node(completion);
        for scope in scopes {
            let request = Silence {
                node,
                scope,
                during: operation::during(operation),
            };
            if is_answered {
                self.end_silence(request);
                let node = responder.unwrap_or(node);
                self.end_silence(Silence { node, ..request });
            } else {
                self.extend_silence(request);
            }
        }
    }

    /// Restarts the node's silence, with a length of zero, at the end of an `answered` request.
    fn end_silence(&mut self, answered: Silence<'a>) {
        let during = Interval::at(answered.during.last());
        let key = (answered.node, answered.scope);
        self.current.insert(key, Silence { during, ..answered });
    }

    /// Adds an `unanswered` request to the node's silence, and records a stall if the silence has
    /// become too long.
    fn extend_silence(&mut self, unanswered: Silence<'a>) {
        let plan = self.run.plan;
        let key = (unanswered.node, unanswered.scope);
        let Some(silence) = self.current.get_mut(&key) else {
            return;
        };
        let request = unanswered.during;
        if self.disturbances.overlaps(request) {
            return;
        }

        // The silence starts over after a disturbance, such as a fault, which may have caused it.
        // It also does after a long gap between requests, in which the node may have been able to
        // answer.
        let gap = Interval::new(silence.during.last(), request.start).length();
        let so_far = Interval::new(silence.during.start, request.last());
        if gap > plan.clients.op_timeout.0 || self.disturbances.overlaps(so_far) {
            silence.during.start = request.start;
        }
        silence.during.end = silence.during.end.max(request.end);

        if silence.during.length() >= plan.phases.recovery_bound.0 {
            let start = silence.during.start;
            self.stalls.insert((key.0, key.1, start), *silence);
        }
    }

    /// Returns the stalls in the order of time. If the run `has_missed_recovery`, the stalls that
    /// lasted beyond the last heal are omitted, because they are that same failure.
    pub(super) fn finish(self, has_missed_recovery: bool) -> Vec<Symptom<'a>> {
        let last_heal = self.run.timeline.phases.last_heal;
        let mut stalls = Vec::from_iter(self.stalls.values().copied());
        stalls.retain(|stall| !(has_missed_recovery && stall.during.last() > last_heal));

        // A stall implies those of the narrower scopes, so only the widest is reported. One with an
        // excuse must not replace a longer one without.
        let circumstances = Circumstances::after_run(self.run);
        let is_certain =
            |stall: &Silence<'a>| !circumstances.has_excuse_for(Symptom::Stall(*stall));
        let is_part_of = |part: &Silence<'a>, whole: &Silence<'a>| {
            whole.scope.is_wider_than(part.scope)
                && part.node == whole.node
                && part.during.overlaps(whole.during)
                && (is_certain(whole) || !is_certain(part))
        };
        stalls.retain(|part| !self.stalls.values().any(|whole| is_part_of(part, whole)));

        stalls.sort_by_key(|stall| stall.during.start);
        Vec::from_iter(stalls.into_iter().map(Symptom::Stall))
    }
}
