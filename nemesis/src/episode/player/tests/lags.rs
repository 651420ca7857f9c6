//! Tests of `lag`, on a cluster whose log keeps a chosen number of entries.

use std::fs;

use super::*;
use crate::{
    disk::inventory::Inventory,
    engine::{AimedProgress, Lag},
    step::Operations,
};

/// The way in which a target shows how far it has compacted its log.
#[derive(Clone, Copy, PartialEq)]
enum Shows {
    Indexes,
    Files,
    OnlyReceipts,
}

/// A cluster in which n3 has missed every write.
struct Log {
    fake: Fake,
    shows: Shows,
    /// The number of entries that the log keeps.
    kept: u64,
    written: u64,
    last_batch: usize,
}

impl DeadlineClock for Log {
    fn worked_since(&self, start_ns: u64) -> Duration {
        self.fake.worked_since(start_ns)
    }

    fn now_ns(&self) -> u64 {
        self.fake.now_ns()
    }
}

impl Cluster for Log {
    fn tick(&mut self) -> bool {
        self.fake.tick()
    }

    fn observe(&self, with_status: bool) -> Observation {
        self.fake.observe(with_status)
    }

    fn inject(&mut self, _: FaultRequest) {}

    fn heal(&mut self, _: &[u32]) {}

    fn fault(&self, id: u32) -> FaultStatus {
        self.fake.fault(id)
    }

    fn set_workload(&mut self, _: Workload) {}

    fn report(&mut self, _: StepEvent) {}

    fn aim(&mut self, operations: Operations, nodes: &[Node]) {
        assert!(!nodes.contains(&Node(3)));
        if let Operations::Writes(count) = operations {
            self.last_batch = count * nodes.len();
            self.written += self.last_batch as u64;
        }
    }

    fn aimed(&self) -> AimedProgress {
        AimedProgress {
            ok: self.last_batch,
            ..AimedProgress::default()
        }
    }

    fn log_index(&self, node: Node) -> Option<u64> {
        let index = if node == Node(3) { 1 } else { 1 + self.written };
        (self.shows == Shows::Indexes).then_some(index)
    }

    fn log_start(&self, _: Node) -> Option<u64> {
        (self.shows == Shows::Indexes).then_some(1 + self.written.saturating_sub(self.kept))
    }

    fn snapshots_received(&self, _: Node) -> Option<u64> {
        (self.shows != Shows::Files).then_some(self.written / self.kept)
    }

    /// Lists one log segment, which a new one replaces when it is full.
    fn files(&self, _: Node) -> Option<Inventory> {
        let directory = tempfile::tempdir().unwrap();
        let segment = format!("{}.wal", self.written / self.kept);
        let contents = "x".repeat((self.written % self.kept).try_into().unwrap());
        fs::write(directory.path().join(segment), contents).unwrap();
        (self.shows == Shows::Files).then(|| Inventory::of_directory(directory.path()).unwrap())
    }
}

/// Returns the lag of each of `rounds` rounds.
fn lags(shows: Shows, kept: u64, rounds: usize) -> Vec<Lag> {
    let mut cluster = Log {
        fake: Fake::default(),
        shows,
        kept,
        written: 0,
        last_batch: 0,
    };
    let records = RefCell::new(Vec::new());
    play(
        &mut Engine::new(&settings(), &mut cluster),
        &[episode(&vec![&["lag n3"][..]; rounds])],
        Passes::OnceWithin(Duration::MAX),
        None,
        Forecast::default(),
        &records,
    );
    let rounds = records.into_inner().remove(0).rounds.into_iter();
    rounds.map(|round| round.lag.unwrap()).collect()
}

#[test]
fn lag_lasts_until_the_log_is_compacted_past_the_node() {
    for shows in [Shows::Indexes, Shows::Files] {
        for kept in [100, 1024] {
            let lag = lags(shows, kept, 1)[0];
            assert!((kept..kept + 100).contains(&(lag.writes as u64)), "{lag:?}");
            assert!(lag.needed_snapshot == Some(true) && lag.has_caused_snapshot());
        }
    }
}

#[test]
fn threshold_out_of_reach_is_tried_only_once() {
    for shows in [Shows::Indexes, Shows::Files, Shows::OnlyReceipts] {
        let lags = lags(shows, 5000, 2);
        assert!(lags[0].writes >= 1600 && lags[1].writes == 0, "{lags:?}");
        assert!(!lags.iter().any(|lag| lag.has_caused_snapshot()));
    }
}

#[test]
fn long_lag_that_has_worked_is_repeated_while_the_run_can_afford_it() {
    let lags = lags(Shows::OnlyReceipts, 1000, 3);
    let worked = Vec::from_iter(lags.iter().map(|lag| lag.has_caused_snapshot()));
    assert_eq!(worked, [true, true, false]);
    assert_eq!(lags[2].writes, 0);
}
