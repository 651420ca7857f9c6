//! Clock faults on nodes that report either the skewed time or the correct one.

use std::sync::atomic::AtomicU64;

use ordeal_nemesis::{
    Skew,
    backend::ClockReport,
    clock::{ClockError, Clocks, Reading},
};

use super::*;

/// A fake clock backend and observer. Reading a clock always returns the configured skew.
#[derive(Default)]
pub(crate) struct FakeClocks {
    /// The time, which advances by 3 ms whenever it is read.
    time_ns: AtomicU64,
    /// The active skew and the time at which it was set on the first node.
    skew: Mutex<Option<(u64, Skew)>>,
    /// The nodes that report the correct time despite the skew.
    unskewed: &'static [Node],
    /// The nodes that report their time at all.
    reporting: &'static [Node],
    /// The name of a call that fails.
    failing: &'static str,
}

const MS: u64 = 1_000_000;
const N1: Node = Node(1);
const N2: Node = Node(2);

impl FakeClocks {
    pub(crate) fn failing(failing: &'static str) -> Self {
        Self {
            failing,
            ..Self::default()
        }
    }

    /// Makes `change` to the skew unless `call` fails, and reads the clock.
    fn call(
        &self,
        call: &str,
        node: Node,
        change: impl FnOnce(&mut Option<(u64, Skew)>),
    ) -> Result<Option<Reading>, ClockError> {
        if self.failing == call {
            return Err(ClockError::Memory {
                node,
                pid: 7,
                verb: "changed",
                source: std::io::Error::other(BROKEN),
            });
        }
        change(&mut self.skew.lock().unwrap());
        let ahead_ns = self.ahead_ns(self.now_ns());
        Ok(Some(Reading { pid: 7, ahead_ns }))
    }

    fn now_ns(&self) -> u64 {
        self.time_ns.fetch_add(3 * MS, Relaxed)
    }

    fn ahead_ns(&self, at_ns: u64) -> i64 {
        let since = |since_ns: u64| i64::try_from(at_ns.saturating_sub(since_ns)).unwrap();
        match *self.skew.lock().unwrap() {
            None => 0,
            Some((_, Skew::Offset { ns })) => ns,
            Some((since_ns, Skew::Rate { millionths })) => {
                since(since_ns) * (i64::from(millionths) - 1_000_000) / 1_000_000
            }
            Some((since_ns, Skew::Strobe { ns, period_ns })) => {
                ns * i64::from(since(since_ns) / period_ns % 2 == 0)
            }
        }
    }

    /// Runs `fault` for 40 ms. Returns its record and whether it was reported as confirmed.
    fn run(
        fault: &str,
        reporting: &'static [Node],
        unskewed: &'static [Node],
    ) -> (FaultRecord, bool) {
        let clocks = Arc::new(FakeClocks {
            unskewed,
            reporting,
            ..Self::default()
        });
        let backends = FaultBackends {
            clocks: Some(clocks.clone()),
            ..FaultBackends::default()
        };
        let fault = format!("0+40 {fault}");
        let fixture = Fixture::default();
        let mut records =
            fixture.with_injector(NODES, &backends, &[&fault], |injector, schedule| {
                let injector = Injector {
                    observer: &*clocks,
                    clock: &|| clocks.now_ns(),
                    patience: Timeouts::default(),
                    ..*injector
                };
                injector.run(schedule)
            });
        let was_confirmed = fixture.has_reached(1, FaultPhase::Installed);
        (records.remove(0), was_confirmed)
    }
}

impl Clocks for FakeClocks {
    fn set(&self, node: Node, skew: Option<Skew>) -> Result<Option<Reading>, ClockError> {
        self.call(skew.map_or("reset", |_| "set"), node, |active| {
            *active = skew.map(|skew| active.unwrap_or((self.now_ns(), skew)));
        })
    }

    fn read(&self, node: Node) -> Result<Option<Reading>, ClockError> {
        self.call("read", node, |_| {})
    }

    fn wrong(&self) -> Vec<Node> {
        Vec::from_iter(self.skew.lock().unwrap().map(|_| N1))
    }
}

impl Observer for FakeClocks {
    fn leader(&self) -> Option<Node> {
        None
    }

    fn clock_told(&self, node: Node) -> Option<ClockReport> {
        let asked_ns = self.now_ns();
        let ahead_ns = if self.unskewed.contains(&node) {
            0
        } else {
            self.ahead_ns(asked_ns)
        };
        let answered_ns = self.now_ns();
        self.reporting.contains(&node).then_some(ClockReport {
            asked_ns,
            answered_ns,
            ahead_ns,
            within_ns: MS,
        })
    }

    fn serving(&self, _: Node, _: u32) -> bool {
        true
    }
}

#[test]
fn skew_contradicted_by_node_is_indeterminate() {
    let mut lines = Vec::new();
    for fault in [
        "clock n1: +3s",
        "clock n1: +900ms",
        "clock n1: -11ms",
        "clock n1: rate 1.5",
        "clock n1: rate 0.5",
        "clock n1: strobe +200ms every 40ms",
        "clock n1: strobe +200ms every 500ms",
    ] {
        let (record, was_confirmed) = FakeClocks::run(fault, &[N1], &[]);
        assert!(was_confirmed, "{fault}");
        let nodes = matched!(proof(&record), Proof::Clocks { nodes } => nodes);
        assert_ne!(nodes[0].told_ns.unwrap(), 0, "{fault}");

        let (record, was_confirmed) = FakeClocks::run(fault, &[N1], &[N1]);
        assert_eq!(record.effect.status(), "indeterminate", "{fault}");
        lines.push(format!("{fault} => {}", without_measurements(why(&record))));
        assert!(record.healed && !was_confirmed, "{fault}: {record:?}");
    }
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn one_contradicting_node_makes_skew_indeterminate() {
    let (record, _) = FakeClocks::run("clock n1 n2: rate 1.5", &[N1, N2], &[N2]);
    assert!(why(&record).contains("n2"), "{record:?}");
    insta::assert_snapshot!(without_measurements(why(&record)));
}

#[test]
fn read_back_confirms_skew_without_node_reports() {
    let (record, was_confirmed) = FakeClocks::run("clock n1 n2: +900ms", &[], &[]);
    assert!(record.effect.is_installed() && was_confirmed, "{record:?}");
    // This offset is within the uncertainty of the node's report.
    let (record, was_confirmed) = FakeClocks::run("clock n1: +1ms", &[N1], &[N1]);
    assert!(matches!(record.effect, Effect::Indeterminate(_)));
    insta::assert_snapshot!(without_measurements(why(&record)));
    assert!(!was_confirmed);
}
