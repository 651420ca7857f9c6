//! Determines from the history when each node served requests again after the last heal.

use crate::clock::nanos;
use crate::custom::OperationKinds;
use crate::facts::Promptness;
use crate::plan::Plan;
use ordeal_checker::history::Time;
use ordeal_workloads::internal::is_declined;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::{Kind, Request};
use std::collections::BTreeMap;
use std::time::Duration;

use super::{NodeRecovery, Recovery};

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
        let kinds = plan.kinds();
        ProbedKind {
            f: request.f,
            kind: kinds.kind(request.f, &request.value),
            grace: if kinds.is_full_read(request) {
                plan.full_read_timeout.0.max(IN_FLIGHT_GRACE)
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
    fn record(&mut self, from: Time, served: Option<Time>, until: Time, grace: Duration) {
        let first = self.first.get_or_insert(from);
        *first = from.min(*first);
        if let Some(at) = served {
            let first = self.served.get_or_insert(at);
            *first = at.min(*first);
        }
        let prompt = |at: Time| at <= until || at.0.saturating_sub(from.0) < nanos(grace);
        match served {
            _ if from > until => {}
            Some(at) if prompt(at) => self.in_time = true,
            _ => self.unserved = true,
        }
    }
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
    service_times: BTreeMap<String, [ServiceTimes; 2]>,
    /// Whether the client marked any failure as declined. If it never does, its failures may be
    /// refusals of a working node, so they do not make a node late.
    marks_declined: bool,
}

impl<'a> RecoveryTracker<'a> {
    /// Creates a tracker for a run whose last heal was at `healed`.
    pub(crate) fn after(healed: Time, kinds: [ProbedKind<'a>; 2], bound: Duration) -> Self {
        RecoveryTracker {
            healed,
            kinds,
            operations: OperationKinds::default(),
            bound,
            service_times: BTreeMap::new(),
            marks_declined: false,
        }
    }

    /// Sets the meaning of operation names, if it is not that of the built-in workloads.
    pub(crate) fn with_operations(self, operations: OperationKinds) -> Self {
        RecoveryTracker { operations, ..self }
    }

    fn until(&self) -> Time {
        Time(self.healed.0.saturating_add(nanos(self.bound)))
    }

    /// Records `operation`. Operations may arrive in any order.
    pub(crate) fn record(&mut self, operation: &Operation) {
        let (invoked, until) = (&operation.invocation, self.until());
        let (f, invoked_kind) = (
            invoked.f.as_str(),
            self.operations.kind(&invoked.f, &invoked.value),
        );
        let declined = operation.completion.as_ref().is_some_and(is_declined);
        let may_be_declined = if self.operations.is_custom() {
            declined
        } else {
            Request::may_be_declined(f) && operation.has_failed()
        };
        self.marks_declined |= declined;
        let Some(node) = invoked.node.as_ref() else {
            return;
        };
        if invoked.time < self.healed {
            return;
        }
        let served = operation.success().map(|event| event.time);
        let times = self.service_times.entry(node.clone()).or_default();
        for (kind, times) in self.kinds.iter().zip(times) {
            if kind.f != f || kind.kind != invoked_kind {
                continue;
            }
            if !may_be_declined {
                times.record(invoked.time, served, until, kind.grace);
            } else if invoked.time <= until {
                times.declined |= declined;
                times.unmarked_failure |= !declined;
            }
        }
    }

    /// Returns true if `node` has served both kinds in the operations recorded so far.
    pub(crate) fn has_served(&self, node: &str) -> bool {
        let times = self.service_times.get(node);
        times.is_some_and(|times| times.iter().all(|kind| kind.served.is_some()))
    }

    /// Returns the recovery of all nodes. `probed` holds the time at which each served the final
    /// probe.
    pub(crate) fn finish(self, probed: &[Option<Time>]) -> Recovery {
        let nodes = (1..).zip(probed).map(|(number, probed)| {
            let times = self.service_times.get(&format!("n{number}")).copied();
            let times = times.unwrap_or_default().map(|mut times| {
                times.unserved |= times.unmarked_failure && self.marks_declined;
                times.unserved &= !times.declined;
                times
            });
            node_recovery(self.healed, *probed, times, self.until())
        });
        Recovery {
            nodes: nodes.collect(),
            bound: self.bound,
            ..Recovery::default()
        }
    }
}

fn node_recovery(
    healed: Time,
    probed: Option<Time>,
    times: [ServiceTimes; 2],
    until: Time,
) -> NodeRecovery {
    let after = |at: Time| Duration::from_nanos(at.0.saturating_sub(healed.0));
    let [write, read] = times;
    let both = write
        .served
        .zip(read.served)
        .map(|(write, read)| write.max(read));
    let promptness = match (probed, both) {
        (None, Some(_)) => Promptness::Relapsed,
        (None, None) => Promptness::Never,
        // `at` can even precede the time of the last heal, which includes TCP's backoff.
        (Some(at), _) if at <= until => Promptness::InTime,
        _ if times.iter().all(|kind| kind.in_time) => Promptness::InTime,
        _ if times.iter().any(|kind| kind.unserved && !kind.in_time) => Promptness::Late,
        _ => Promptness::Untested,
    };
    NodeRecovery {
        requested_after: write.first.into_iter().chain(read.first).min().map(after),
        served_after: both.into_iter().chain(probed).min().map(after),
        promptness,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::history::{Event, EventError, EventKind, Process};
    use ordeal_workloads::pairing::Pairing;
    use serde_json::json;

    const BOUND: Duration = Duration::from_nanos(1000);
    const GRACE_NS: u64 = 1_000_000_000;
    const KINDS: [ProbedKind<'_>; 2] = [
        probed_kind("write", Kind::Write, IN_FLIGHT_GRACE),
        probed_kind("read", Kind::Read, IN_FLIGHT_GRACE),
    ];

    const fn probed_kind(f: &str, kind: Kind, grace: Duration) -> ProbedKind<'_> {
        ProbedKind { f, kind, grace }
    }

    /// Returns the invocation and the completion of a request to n1.
    fn request(process: u64, f: &str, from: u64, to: u64, ok: bool) -> [Event; 2] {
        let event = |kind, time| Event {
            index: 0,
            process: Process(process),
            kind,
            f: f.into(),
            key: None,
            value: json!(null),
            time: Time(time),
            node: Some("n1".into()),
            term: None,
            log_index: None,
            error: None,
            phase: None,
        };
        let end = if ok { EventKind::Ok } else { EventKind::Info };
        [event(EventKind::Invoke, from), event(end, to)]
    }

    /// Returns the recovery of n1 after a heal at time 100.
    fn recovery_of_n1(probed: Option<u64>, events: &[[Event; 2]]) -> NodeRecovery {
        let mut events = events.concat();
        events.sort_by_key(|event| event.time);
        recovery(&[probed.map(Time)], &events, KINDS).nodes[0]
    }

    /// Returns the recovery of all nodes after a heal at time 100.
    fn recovery(probed: &[Option<Time>], events: &[Event], kinds: [ProbedKind<'_>; 2]) -> Recovery {
        let mut tracker = RecoveryTracker::after(Time(100), kinds, BOUND);
        let mut pairing = Pairing::default();
        for event in events {
            let completed = pairing.observe(event.clone());
            completed
                .iter()
                .for_each(|operation| tracker.record(operation));
        }
        pairing
            .into_pending()
            .for_each(|operation| tracker.record(&operation));
        tracker.finish(probed)
    }

    #[test]
    fn worker_operations_establish_recovery() {
        let before_the_heal = request(1, "read", 90, 101, true);
        let write = request(2, "write", 105, 107, true);
        let other = request(3, "cas", 105, 108, true);
        let read = request(2, "read", 110, 130, true);
        let all = [before_the_heal, write.clone(), other, read];
        let n1 = recovery_of_n1(Some(5000), &all);
        assert_eq!(n1.promptness, Promptness::InTime);
        assert_eq!(n1.requested_after, Some(Duration::from_nanos(5)));
        assert_eq!(n1.served_after, Some(Duration::from_nanos(30)));
        // A write alone is not enough, and no read was sent within the bound.
        let n1 = recovery_of_n1(Some(5000), &[write, request(9, "read", 4900, 5000, true)]);
        assert_eq!(n1.promptness, Promptness::Untested);
        assert_eq!(n1.served_after, Some(Duration::from_nanos(4900)));
    }

    #[test]
    fn node_is_late_only_after_an_unserved_request() {
        let probe = || {
            [
                request(8, "write", 2000, 2001, true),
                request(9, "read", 2002, 2003, true),
            ]
        };
        let [write, read] = probe();
        assert_eq!(
            recovery_of_n1(Some(2003), &probe()).promptness,
            Promptness::Untested
        );
        let failed = request(1, "read", 300, 310, false);
        let late = recovery_of_n1(Some(2003), &[failed.clone(), write.clone(), read.clone()]);
        assert_eq!(late.promptness, Promptness::Late);
        assert_eq!(late.served_after, Some(Duration::from_nanos(1903)));
        // The read is sent within the bound, but completes after it and takes a full second.
        let slow = request(1, "read", 300, 300 + GRACE_NS, true);
        let n1 = recovery_of_n1(Some(GRACE_NS + 900), &[slow, write.clone(), read.clone()]);
        assert_eq!(n1.promptness, Promptness::Late);
        // A read of the entire data set is allowed more time.
        let slow = request(1, "read", 300, 300 + GRACE_NS, true);
        let events = [request(1, "write", 200, 290, true), slow].concat();
        let kinds = [
            KINDS[0],
            probed_kind("read", Kind::Read, 2 * IN_FLIGHT_GRACE),
        ];
        let probed = [Some(Time(GRACE_NS + 900))];
        let actual = recovery(&probed, &events, kinds);
        assert_eq!(actual.nodes[0].promptness, Promptness::InTime);
        // The read never completes.
        let [lost, _] = request(1, "read", 300, 0, false);
        let events: Vec<Event> = [vec![lost], probe().concat()].concat();
        let actual = recovery(&[Some(Time(2003))], &events, KINDS);
        assert_eq!(actual.nodes[0].promptness, Promptness::Late);
        // A request that is in flight when the bound expires still counts.
        let last = [
            request(1, "write", 1090, 1095, true),
            request(1, "read", 1096, 1110, true),
        ];
        assert_eq!(
            recovery_of_n1(Some(2003), &last).promptness,
            Promptness::InTime
        );
    }

    #[test]
    fn only_a_declined_failure_excuses_a_node() {
        let failed = |process, at, code: &str| {
            let [invocation, mut completion] = request(process, "acquire", at, at + 1, false);
            completion.kind = EventKind::Fail;
            completion.error = Some(EventError {
                code: code.into(),
                message: String::new(),
            });
            [invocation, completion]
        };
        let kinds = [
            probed_kind("acquire", Kind::Write, IN_FLIGHT_GRACE),
            KINDS[1],
        ];
        let promptness = |events: &[[Event; 2]]| {
            recovery(&[Some(Time(2003))], &events.concat(), kinds).nodes[0].promptness
        };
        let (before_the_heal, refused) = (failed(1, 10, "DECLINED"), failed(2, 300, "FAIL"));
        assert_eq!(
            promptness(&[before_the_heal, refused.clone()]),
            Promptness::Late
        );
        let held = failed(3, 400, "DECLINED");
        assert_eq!(promptness(&[refused.clone(), held]), Promptness::Untested);
        // This client never marks a failure, so the lock may have been held.
        assert_eq!(promptness(&[refused]), Promptness::Untested);
    }

    #[test]
    fn node_that_fails_the_probe_has_not_recovered() {
        let worked = [
            request(1, "write", 105, 107, true),
            request(1, "read", 110, 130, true),
        ];
        assert_eq!(
            recovery_of_n1(None, &worked).promptness,
            Promptness::Relapsed
        );
        let never = [
            request(1, "write", 105, 107, true),
            request(1, "read", 110, 130, false),
        ];
        assert_eq!(recovery_of_n1(None, &never).promptness, Promptness::Never);
        assert_eq!(recovery_of_n1(None, &never).served_after, None);
    }

    #[test]
    fn probe_success_during_tcp_backoff_counts() {
        let early = [
            request(1, "write", 50, 60, true),
            request(1, "read", 61, 70, true),
        ];
        let n1 = recovery_of_n1(Some(70), &early);
        assert_eq!(n1.promptness, Promptness::InTime);
        assert_eq!(n1.served_after, Some(Duration::ZERO));
    }
}
