//! Determines from the history when each node served requests again after the last heal.
//!
//! The *bound* is the time limit for a recovery, and the *deadline* is the time at which it
//! expires. The *probe* is a write and a read that the harness sends to each node at the end of the
//! run. A request is *declined* if a working node refuses it, such as a transfer without funds.

use super::{NodeRecovery, Recovery};
use crate::custom::OperationKinds;
use crate::finding::facts::Promptness;
use crate::plan::Plan;
use crate::timeline::{Interval, later, operation};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_workloads::internal::is_declined;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::{Kind, Request};
use std::collections::BTreeMap;
use std::time::Duration;

/// The latency allowed for a request that is sent within the bound but completes after it.
const IN_FLIGHT_GRACE: Duration = Duration::from_secs(1);

/// A kind of operation that a node must serve to count as recovered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProbedKind<'a> {
    /// The name of the operation.
    f: &'a str,
    /// Whether the operation reads or writes. The name does not determine this for transactions.
    kind: Kind,
    /// The latency allowed for a request that is sent within the bound.
    grace: Duration,
}

impl<'a> ProbedKind<'a> {
    /// Describes a request of the probe. A read of the entire data set may take as long as its
    /// timeout.
    pub(crate) fn of(request: &'a Request, plan: &Plan) -> Self {
        let kinds = plan.clients.kinds();
        ProbedKind {
            f: request.f,
            kind: kinds.kind(request.f, &request.value),
            grace: if kinds.is_full_read(request) {
                plan.clients.full_read_timeout.0.max(IN_FLIGHT_GRACE)
            } else {
                IN_FLIGHT_GRACE
            },
        }
    }
}

/// The requests of one kind that one node received after the last heal.
#[derive(Clone, Copy, Debug, Default)]
struct ServiceTimes {
    /// The time of the first invocation.
    first: Option<Time>,
    /// The time of the first successful completion.
    served: Option<Time>,
    /// Whether a request that was sent within the bound succeeded in time.
    in_time: bool,
    /// Whether a request that was sent within the bound did not succeed in time.
    unserved: bool,
    /// Whether the node declined a request within the bound, which shows that it was working.
    declined: bool,
    /// Whether a request that a working node may decline was sent within the bound, and failed
    /// without being marked as declined.
    unmarked_failure: bool,
}

impl ServiceTimes {
    /// Records one request. `served` is the time of its success, if it succeeded. It is in time if
    /// that was by the `deadline`, or if it took less than `grace`.
    fn record(&mut self, invoked: Time, served: Option<Time>, deadline: Time, grace: Duration) {
        self.first = earliest(self.first, Some(invoked));
        self.served = earliest(self.served, served);

        let is_prompt = |at: Time| at <= deadline || at < later(invoked, grace);
        match served {
            // A request that was sent after the deadline does not show whether the node was in
            // time.
            _ if invoked > deadline => {}
            Some(at) if is_prompt(at) => self.in_time = true,
            _ => self.unserved = true,
        }
    }
}

/// Returns the earlier of two times, or the only one.
fn earliest(one: Option<Time>, other: Option<Time>) -> Option<Time> {
    one.into_iter().chain(other).min()
}

/// Tracks the recovery of each node, using both the workers' operations and the final probe.
///
/// A node has recovered once it has served a write and a read of the kinds that the probe uses, in
/// either order, both invoked after the last heal. It is late only if it received one of these
/// kinds within the bound and did not serve that kind in time. A node that received no such request
/// passes, provided that it serves the probe.
pub(crate) struct RecoveryTracker<'a> {
    healed: Time,
    kinds: [ProbedKind<'a>; 2],
    operations: OperationKinds,
    bound: Duration,
    /// For each node, one entry per element of `kinds`.
    service_times: BTreeMap<Node, [ServiceTimes; 2]>,
    /// Whether the client marked any failure as declined. If it never does, its failures may be
    /// rejections by a working node, so they do not make a node late.
    marks_declined: bool,
}

impl<'a> RecoveryTracker<'a> {
    /// Creates a tracker for a run whose last heal was at `healed`.
    pub(crate) fn after(
        healed: Time,
        kinds: [ProbedKind<'a>; 2],
        operations: OperationKinds,
        bound: Duration,
    ) -> Self {
        RecoveryTracker {
            healed,
            kinds,
            operations,
            bound,
            service_times: BTreeMap::new(),
            marks_declined: false,
        }
    }

    fn deadline(&self) -> Time {
        later(self.healed, self.bound)
    }

    /// Records `operation`. Operations may arrive in any order.
    pub(crate) fn record(&mut self, operation: &Operation) {
        let invoked = &operation.invocation;
        let deadline = self.deadline();
        let f = invoked.f.as_str();
        let invoked_kind = self.operations.kind(&invoked.f, &invoked.value);
        let declined = operation.completion.as_ref().is_some_and(is_declined);
        // A built-in workload knows which operations a working node may refuse. For a custom
        // workload, only the client's mark on the completion tells.
        let may_be_declined = if self.operations.is_custom() {
            declined
        } else {
            Request::may_be_declined(f) && operation.has_failed()
        };
        self.marks_declined |= declined;

        let Some(node) = operation::node(invoked) else {
            return;
        };
        if invoked.time < self.healed {
            return;
        }

        let served = operation.success().map(|event| event.time);
        let times = self.service_times.entry(node).or_default();
        for (kind, times) in self.kinds.iter().zip(times) {
            if kind.f != f || kind.kind != invoked_kind {
                continue;
            }
            if !may_be_declined {
                times.record(invoked.time, served, deadline, kind.grace);
            } else if invoked.time <= deadline {
                times.declined |= declined;
                times.unmarked_failure |= !declined;
            }
        }
    }

    /// Returns true if `node` has served both kinds in the operations recorded so far.
    pub(crate) fn has_served(&self, node: Node) -> bool {
        let times = self.service_times.get(&node);
        times.is_some_and(|times| times.iter().all(|kind| kind.served.is_some()))
    }

    /// Returns the recovery of all nodes. `probed` holds the time at which each served the final
    /// probe.
    pub(crate) fn finish(self, probed: &BTreeMap<Node, Option<Time>>) -> Recovery {
        let nodes = probed.iter().map(|(node, probed)| {
            let recorded = self.service_times.get(node).copied();
            let times = recorded.unwrap_or_default().map(|mut times| {
                // If the client marks declined requests, a failure without that mark is real.
                times.unserved |= times.unmarked_failure && self.marks_declined;
                // A node that declined a request within the bound was working, so it is not late.
                times.unserved &= !times.declined;
                times
            });
            node_recovery(self.healed, *probed, times, self.deadline())
        });
        Recovery {
            nodes: nodes.collect(),
            bound: self.bound,
            ..Recovery::default()
        }
    }
}

/// Judges one node. `probed` is the time at which it served the probe, if it did, and `times`
/// describes its writes and its reads.
fn node_recovery(
    healed: Time,
    probed: Option<Time>,
    times: [ServiceTimes; 2],
    deadline: Time,
) -> NodeRecovery {
    let since_heal = |at: Time| Interval::new(healed, at).length();
    let [write, read] = times;
    let served_both = write
        .served
        .zip(read.served)
        .map(|(write, read)| write.max(read));

    let promptness = match (probed, served_both) {
        (None, Some(_)) => Promptness::Relapsed,
        (None, None) => Promptness::Never,
        // The node served the probe itself by the deadline. `at` can even precede `healed`, because
        // the last heal is dated to the end of TCP's retransmission backoff.
        (Some(at), _) if at <= deadline => Promptness::InTime,
        _ if times.iter().all(|kind| kind.in_time) => Promptness::InTime,
        _ if times.iter().any(|kind| kind.unserved && !kind.in_time) => Promptness::Late,
        // The node served the probe, and no request within the bound shows that it was late.
        _ => Promptness::Untested,
    };
    NodeRecovery {
        requested_after: earliest(write.first, read.first).map(since_heal),
        served_after: earliest(served_both, probed).map(since_heal),
        promptness,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{SECOND, error, event};
    use Promptness::{InTime, Late, Never, Relapsed, Untested};
    use ordeal_checker::history::EventKind;

    /// Returns the recovery of n1 after a heal at time 100, with a bound of 1000. Each request is
    /// `F FROM TO END`, where the end is `ok`, `info`, `lost` or the code of a failure. The probe
    /// has the operations `write` and `read`, and the read has `graces` times the usual grace.
    fn recovery(probed: Option<u64>, requests: &str, write: &str, graces: u32) -> NodeRecovery {
        let kinds = [(write, Kind::Write, 1), ("read", Kind::Read, graces)];
        let kinds = kinds.map(|(f, kind, count)| (f, kind, count * IN_FLIGHT_GRACE));
        let kinds = kinds.map(|(f, kind, grace)| ProbedKind { f, kind, grace });
        let operations = OperationKinds::default();
        let bound = Duration::from_nanos(1000);
        let mut tracker = RecoveryTracker::after(Time(100), kinds, operations, bound);
        for request in requests.split("; ") {
            let words = Vec::from_iter(request.split(' '));
            let event = |kind, at: usize| event(kind, words[0], words[at].parse().unwrap());
            let invocation = event(EventKind::Invoke, 1);
            let mut completion = event(EventKind::Ok, 2);
            match words[3] {
                "ok" | "lost" => {}
                "info" => completion.kind = EventKind::Info,
                code => {
                    completion.kind = EventKind::Fail;
                    completion.error = Some(error(code, ""));
                }
            }
            let completion = (words[3] != "lost").then_some(completion);
            tracker.record(&Operation {
                invocation,
                completion,
            });
        }
        tracker.finish(&[(Node(1), probed.map(Time))].into()).nodes[0]
    }

    #[test]
    fn operations_and_the_probe_determine_the_recovery() {
        let n1 = |probed, requests: &str| recovery(probed, requests, "write", 1);
        let check = |probed, requests: &str, promptness, served_after: Option<u64>| {
            let n1 = n1(probed, requests);
            let expected = (promptness, served_after.map(Duration::from_nanos));
            assert_eq!((n1.promptness, n1.served_after), expected, "{requests}");
        };
        let worked = "read 90 101 ok; write 105 107 ok; cas 105 108 ok; read 110 130 ok";
        check(Some(5000), worked, InTime, Some(30));
        assert_eq!(
            n1(Some(5000), worked).requested_after.unwrap().as_nanos(),
            5
        );
        check(None, worked, Relapsed, Some(30));
        check(None, "write 105 107 ok; read 110 130 info", Never, None);
        // A write alone is not enough, and no read was sent within the bound.
        let no_read = "write 105 107 ok; read 4900 5000 ok";
        check(Some(5000), no_read, Untested, Some(4900));
        // The probe succeeds during TCP's backoff.
        check(Some(70), "write 50 60 ok; read 61 70 ok", InTime, Some(0));
        // A request that is in flight when the bound expires still counts.
        let last = "write 1090 1095 ok; read 1096 1110 ok";
        check(Some(2003), last, InTime, Some(1010));

        // A node is late only after an unserved request.
        let probe = "write 2000 2001 ok; read 2002 2003 ok";
        check(Some(2003), probe, Untested, Some(1903));
        for end in ["info", "lost"] {
            let requests = format!("read 300 310 {end}; {probe}");
            check(Some(2003), &requests, Late, Some(1903));
        }
        // A read within the bound may not take a full second, unless it reads all data.
        let slow = format!("write 200 290 ok; read 300 {} ok", 300 + SECOND);
        let promptness = |graces| recovery(Some(SECOND + 900), &slow, "write", graces).promptness;
        assert_eq!([1, 2].map(promptness), [Late, InTime]);
    }

    #[test]
    fn only_a_declined_failure_excuses_a_node() {
        for (requests, expected) in [
            ("acquire 10 11 DECLINED; acquire 300 301 FAIL", Late),
            ("acquire 300 301 FAIL; acquire 400 401 DECLINED", Untested),
            // This client never marks a failure, so the lock may have been held.
            ("acquire 300 301 FAIL", Untested),
        ] {
            let n1 = recovery(Some(2003), requests, "acquire", 1);
            assert_eq!(n1.promptness, expected, "{requests}");
        }
    }
}
