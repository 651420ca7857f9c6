//! The textbook counterexample that shows that overlapping quorums are not linearizable, run on
//! real cores. Three replicas hold x = 1, and a write of 2 reaches only one of them. A read that
//! includes that replica returns 2. A later read from the other two replicas returns 1.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::{HistoryBuilder, Outcome, Process, Reason, Time};
use ordeal_checker::model::{Keyed, RegisterOp, RegisterRet};
use target_node::quorum::{Answer, Body, Config, Message, Quorum, Repair};
use target_node::raft::{NodeId, Opaque, Recovered};

use super::world::ClientHistory;

const KEY: &str = "x";

struct ThreeReplicas {
    nodes: BTreeMap<NodeId, Quorum>,
    /// Whether the network drops all store requests.
    loses_stores: bool,
    history: HistoryBuilder<Keyed<u8, RegisterOp>, RegisterRet>,
    now: u64,
}

impl ThreeReplicas {
    fn new(repair: Repair) -> Self {
        let members: BTreeSet<NodeId> = (1..=3).collect();
        let node = |id| {
            let config = Config {
                repair,
                ..Config::new(id, members.clone())
            };
            (
                id,
                Quorum::new(config, &Recovered::default()).expect("the configuration is valid"),
            )
        };
        Self {
            nodes: (1..=3).map(node).collect(),
            loses_stores: false,
            history: HistoryBuilder::new(),
            now: 0,
        }
    }

    fn time(&mut self) -> Time {
        self.now += 1;
        Time(self.now)
    }

    /// Exchanges messages between the nodes in `up` until none are in flight, and returns the
    /// result of the pending operation, if any. A write stores `value`. Syncs complete immediately.
    fn answer(&mut self, up: &[NodeId], value: Option<i64>) -> Option<Answer> {
        let mut answer = None;
        let mut in_flight: Vec<Message> = Vec::new();
        loop {
            for id in up {
                let node = self.nodes.get_mut(id).expect("the node exists");
                let output = node.take_output();
                if let Some(batch) = output.batch {
                    node.persisted(batch.id);
                }
                in_flight.extend(output.send_now);
                in_flight.extend(output.send_durable);
                for decision in output.decisions {
                    let text = value.expect("a write has a value").to_string();
                    let change = Some(Some(Opaque::from(text.as_bytes())));
                    node.decide(decision.operation, change);
                    in_flight.extend(node.take_output().send_now);
                }
                answer = output
                    .answers
                    .into_iter()
                    .next()
                    .map(|(_, found)| found)
                    .or(answer);
            }
            if in_flight.is_empty() {
                return answer;
            }
            for message in std::mem::take(&mut in_flight) {
                let is_lost = self.loses_stores && matches!(message.body, Body::Store { .. });
                if up.contains(&message.to) && !is_lost {
                    let to = self.nodes.get_mut(&message.to).expect("the node exists");
                    to.step(message);
                }
            }
        }
    }

    fn write(&mut self, process: u64, at: NodeId, up: &[NodeId], value: i64) {
        let (process, started) = (Process(process), self.time());
        let op = Keyed::new(0, RegisterOp::Write(value));
        self.history
            .invoke(process, started, op)
            .expect("the process is idle");
        self.nodes.get_mut(&at).expect("the node exists").write(KEY);
        let answer = self.answer(up, Some(value));
        let outcome = match answer {
            Some(Answer::Written(_)) => Outcome::Ok(RegisterRet::Written),
            _ => Outcome::Info(Reason("too few replicas stored it".to_owned())),
        };
        let ended = self.time();
        self.history
            .complete(process, ended, outcome)
            .expect("the operation is pending");
    }

    fn read(&mut self, process: u64, at: NodeId, up: &[NodeId]) -> Option<i64> {
        let (process, started) = (Process(process), self.time());
        let op = Keyed::new(0, RegisterOp::Read);
        self.history
            .invoke(process, started, op)
            .expect("the process is idle");
        self.nodes.get_mut(&at).expect("the node exists").read(KEY);
        let Some(Answer::Read(Some(register))) = self.answer(up, None) else {
            panic!("a read must succeed with two of three replicas up");
        };
        let value = register.value.expect("x was never deleted");
        let value = std::str::from_utf8(value.as_bytes()).expect("values are ASCII numbers");
        let value = value.parse().ok();
        let ended = self.time();
        let outcome = Outcome::Ok(RegisterRet::Value(value));
        self.history
            .complete(process, ended, outcome)
            .expect("the operation is pending");
        value
    }
}

/// Runs the counterexample and returns the values of the three reads and the complete history.
pub(crate) fn run(repair: Repair) -> ([Option<i64>; 3], ClientHistory) {
    let mut replicas = ThreeReplicas::new(repair);
    replicas.write(1, 1, &[1, 2, 3], 1);
    replicas.loses_stores = true;
    replicas.write(2, 1, &[1, 2, 3], 2);
    replicas.loses_stores = false;
    let first = replicas.read(3, 2, &[1, 2]);
    let second = replicas.read(4, 3, &[2, 3]);
    let third = replicas.read(5, 2, &[1, 2]);
    ([first, second, third], replicas.history.finish())
}
