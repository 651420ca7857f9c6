//! When each node served again, told from all that it was asked after the last heal.

use crate::clock::nanos;
use crate::plan::Plan;
use ordeal_checker::history::Time;
use ordeal_workloads::catalogue::kind_of;
use ordeal_workloads::pairing::Operation;
use ordeal_workloads::{Kind, Request};
use std::collections::BTreeMap;
use std::time::Duration;

use super::{NodeRecovery, Promptness, Recovery};

/// What is asked shortly before the bound is over may be answered shortly after it.
const UNDER_WAY: Duration = Duration::from_secs(1);

/// A kind of operation that a node has to serve to be back.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProbedKind<'a> {
    /// The name of the operation, …
    f: &'a str,
    /// … and what it does: a transaction may read or write.
    kind: Kind,
    /// How long it may take when it was asked in time.
    under_way: Duration,
}

impl<'a> ProbedKind<'a> {
    /// What the probe asks for: a read of all that was written may take as long as it is waited
    /// for.
    pub(crate) fn of(request: &'a Request, plan: &Plan) -> Self {
        ProbedKind {
            f: request.f,
            kind: request.kind(),
            under_way: if request.is_whole_read() {
                plan.whole_read_timeout.0.max(UNDER_WAY)
            } else {
                UNDER_WAY
            },
        }
    }
}

/// When a node was asked for one kind of operation after the last heal, and when it served.
#[derive(Clone, Copy, Debug, Default)]
struct ServiceTimes {
    /// When it was first asked.
    first: Option<Time>,
    /// When it first served.
    served: Option<Time>,
    /// Whether that was within the bound.
    in_time: bool,
    /// Whether it was asked within the bound and did not serve in time.
    unserved: bool,
}

impl ServiceTimes {
    fn record(&mut self, from: Time, served: Option<Time>, until: Time, under_way: Duration) {
        let first = self.first.get_or_insert(from);
        *first = from.min(*first);
        if let Some(at) = served {
            let first = self.served.get_or_insert(at);
            *first = at.min(*first);
        }
        let prompt = |at: Time| at <= until || at.0.saturating_sub(from.0) < nanos(under_way);
        match served {
            _ if from > until => {}
            Some(at) if prompt(at) => self.in_time = true,
            _ => self.unserved = true,
        }
    }
}

/// How each node came back, by whoever asked it: workers while the main phase lasts, and in the
/// end the probe.
///
/// A node has served when a write and a read that were asked after the last heal are answered: of
/// the kinds that the probe asks for, in either order. It is late only if it was asked for one of
/// them within the bound and did not serve that one in time; where nobody asked, nothing can be
/// said against it, as long as it serves the probe.
pub(crate) struct RecoveryJudge<'a> {
    healed: Time,
    kinds: [ProbedKind<'a>; 2],
    bound: Duration,
    /// By node, of each kind.
    service_times: BTreeMap<String, [ServiceTimes; 2]>,
}

impl<'a> RecoveryJudge<'a> {
    /// Nothing seen yet of what was asked after that heal.
    pub(crate) fn after(healed: Time, kinds: [ProbedKind<'a>; 2], bound: Duration) -> Self {
        RecoveryJudge {
            healed,
            kinds,
            bound,
            service_times: BTreeMap::new(),
        }
    }

    fn until(&self) -> Time {
        Time(self.healed.0.saturating_add(nanos(self.bound)))
    }

    /// Takes note of an operation, in whatever order they come.
    pub(crate) fn see(&mut self, operation: &Operation) {
        let (invoked, until) = (&operation.invocation, self.until());
        let (f, does) = (invoked.f.as_str(), kind_of(&invoked.f, &invoked.value));
        let is_declined = Request::may_be_declined(f) && operation.has_failed();
        let Some(node) = invoked.node.as_ref() else {
            return;
        };
        if invoked.time < self.healed || is_declined {
            return;
        }
        let served = operation.success().map(|event| event.time);
        let times = self.service_times.entry(node.clone()).or_default();
        for (kind, times) in self.kinds.iter().zip(times) {
            if kind.f == f && kind.kind == does {
                times.record(invoked.time, served, until, kind.under_way);
            }
        }
    }

    /// How the nodes came back, given when each served the probe.
    pub(crate) fn finish(self, probed: &[Option<Time>]) -> Recovery {
        let nodes = (1..).zip(probed).map(|(place, probed)| {
            let times = self.service_times.get(&format!("n{place}")).copied();
            node_recovery(
                self.healed,
                *probed,
                times.unwrap_or_default(),
                self.until(),
            )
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
        (None, Some(_)) => Promptness::Gone,
        (None, None) => Promptness::Never,
        // What was asked before TCP's own back-off was over may be served all the same.
        (Some(at), _) if at <= until => Promptness::InTime,
        _ if times.iter().all(|kind| kind.in_time) => Promptness::InTime,
        _ if times.iter().any(|kind| kind.unserved && !kind.in_time) => Promptness::Late,
        _ => Promptness::Unasked,
    };
    NodeRecovery {
        asked_after: write.first.into_iter().chain(read.first).min().map(after),
        served_after: both.into_iter().chain(probed).min().map(after),
        promptness,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_checker::history::{Event, EventKind, Process};
    use ordeal_workloads::pairing::Pairing;
    use serde_json::json;

    const BOUND: Duration = Duration::from_nanos(1000);
    const UNDER_WAY_NS: u64 = 1_000_000_000;
    const KINDS: [ProbedKind<'_>; 2] = [
        awaited("write", Kind::Write, UNDER_WAY),
        awaited("read", Kind::Read, UNDER_WAY),
    ];

    const fn awaited(f: &str, kind: Kind, under_way: Duration) -> ProbedKind<'_> {
        ProbedKind { f, kind, under_way }
    }

    /// What one process asks n1: from when to when, and whether it was served.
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

    /// How n1 came back from a heal at 100.
    fn back(probed: Option<u64>, events: &[[Event; 2]]) -> NodeRecovery {
        let mut events = events.concat();
        events.sort_by_key(|event| event.time);
        recovery(&[probed.map(Time)], &events, KINDS).nodes[0]
    }

    /// How all came back from a heal at 100.
    fn recovery(probed: &[Option<Time>], events: &[Event], kinds: [ProbedKind<'_>; 2]) -> Recovery {
        let mut judge = RecoveryJudge::after(Time(100), kinds, BOUND);
        let mut pairing = Pairing::default();
        for event in events {
            let over = pairing.see(event.clone());
            over.iter().for_each(|operation| judge.see(operation));
        }
        pairing
            .into_pending()
            .for_each(|operation| judge.see(&operation));
        judge.finish(probed)
    }

    #[test]
    fn what_workers_were_served_long_before_the_probe_is_recovery() {
        let before_the_heal = request(1, "read", 90, 101, true);
        let write = request(2, "write", 105, 107, true);
        let other = request(3, "cas", 105, 108, true);
        let read = request(2, "read", 110, 130, true);
        let all = [before_the_heal, write.clone(), other, read];
        let n1 = back(Some(5000), &all);
        assert_eq!(n1.promptness, Promptness::InTime);
        assert_eq!(n1.asked_after, Some(Duration::from_nanos(5)));
        assert_eq!(n1.served_after, Some(Duration::from_nanos(30)));
        // A write alone is half of it, and nobody has asked for a read.
        let n1 = back(Some(5000), &[write, request(9, "read", 4900, 5000, true)]);
        assert_eq!(n1.promptness, Promptness::Unasked);
        assert_eq!(n1.served_after, Some(Duration::from_nanos(4900)));
    }

    #[test]
    fn a_node_is_late_only_where_it_was_asked_in_vain() {
        let probe = || {
            [
                request(8, "write", 2000, 2001, true),
                request(9, "read", 2002, 2003, true),
            ]
        };
        let [write, read] = probe();
        assert_eq!(back(Some(2003), &probe()).promptness, Promptness::Unasked);
        let refused = request(1, "read", 300, 310, false);
        let late = back(Some(2003), &[refused.clone(), write.clone(), read.clone()]);
        assert_eq!(late.promptness, Promptness::Late);
        assert_eq!(late.served_after, Some(Duration::from_nanos(1903)));
        // Asked in time and answered after more than a second, with a bound that is over.
        let slow = request(1, "read", 300, 300 + UNDER_WAY_NS, true);
        let n1 = back(
            Some(UNDER_WAY_NS + 900),
            &[slow, write.clone(), read.clone()],
        );
        assert_eq!(n1.promptness, Promptness::Late);
        // Unless it is one that takes longer the more there is to read.
        let slow = request(1, "read", 300, 300 + UNDER_WAY_NS, true);
        let events = [request(1, "write", 200, 290, true), slow].concat();
        let kinds = [KINDS[0], awaited("read", Kind::Read, 2 * UNDER_WAY)];
        let probed = [Some(Time(UNDER_WAY_NS + 900))];
        let told = recovery(&probed, &events, kinds);
        assert_eq!(told.nodes[0].promptness, Promptness::InTime);
        // Nobody ever heard of it again.
        let [lost, _] = request(1, "read", 300, 0, false);
        let events: Vec<Event> = [vec![lost], probe().concat()].concat();
        let told = recovery(&[Some(Time(2003))], &events, KINDS);
        assert_eq!(told.nodes[0].promptness, Promptness::Late);
        // One that is under way when the bound is over is waited for.
        let last = [
            request(1, "write", 1090, 1095, true),
            request(1, "read", 1096, 1110, true),
        ];
        assert_eq!(back(Some(2003), &last).promptness, Promptness::InTime);
    }

    #[test]
    fn a_node_that_stopped_serving_again_is_not_back() {
        let worked = [
            request(1, "write", 105, 107, true),
            request(1, "read", 110, 130, true),
        ];
        assert_eq!(back(None, &worked).promptness, Promptness::Gone);
        let never = [
            request(1, "write", 105, 107, true),
            request(1, "read", 110, 130, false),
        ];
        assert_eq!(back(None, &never).promptness, Promptness::Never);
        assert_eq!(back(None, &never).served_after, None);
    }

    #[test]
    fn what_the_probe_got_before_tcp_had_backed_off_counts() {
        let early = [
            request(1, "write", 50, 60, true),
            request(1, "read", 61, 70, true),
        ];
        let n1 = back(Some(70), &early);
        assert_eq!(n1.promptness, Promptness::InTime);
        assert_eq!(n1.served_after, Some(Duration::ZERO));
    }
}
