//! Adapts the quorum core to the simulator and checks that stamps are unique.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::model::RegisterOp;
use target_node::quorum::{
    Answer as QuorumAnswer, Body, Config, Message, Quorum, Register, Repair, Stage, Stamp,
};
use target_node::raft::{NodeId, Opaque};

use super::world::{Answer, Node, NodeOutput, Op};
use crate::inputs::{Boot, drain, inputs};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting {
    pub(crate) replicas: usize,
    pub(crate) writes: usize,
    pub(crate) reads: usize,
    pub(crate) repair: Repair,
}

pub(crate) struct Host {
    core: Quorum,
    /// The request ID and, for a write, the value to store, by the core's operation ID.
    requests: BTreeMap<u64, (u64, Option<i64>)>,
}

/// The value of every key and stamp that was sent in a store request.
#[derive(Default)]
pub(crate) struct Log(BTreeMap<(String, Stamp), Option<Opaque>>);

impl Log {
    fn check_messages(&mut self, messages: &[Message]) {
        for message in messages {
            if let Body::Store { key, register } = &message.body {
                let Register { stamp, value } = register.clone();
                let first = self
                    .0
                    .entry((key.clone(), stamp))
                    .or_insert_with(|| value.clone());
                assert_eq!(*first, value, "two values of {key} have the stamp {stamp}");
            }
        }
    }
}

fn answer(answer: QuorumAnswer) -> Answer {
    match answer {
        QuorumAnswer::Read(register) => {
            let value = register.and_then(|register| register.value);
            Answer::Read(value.map(|value| {
                let text = std::str::from_utf8(value.as_bytes()).expect("values are ASCII");
                text.parse().expect("values are numbers")
            }))
        }
        QuorumAnswer::Written(_) => Answer::Written,
        QuorumAnswer::GivenUp(Stage::Query) => Answer::Failed,
        QuorumAnswer::GivenUp(Stage::Store) => Answer::Indeterminate,
    }
}

inputs!(Message, Host, core);

impl Node for Host {
    type Setting = Setting;
    type Log = Log;

    fn start(setting: &Setting, members: &BTreeSet<NodeId>, own: NodeId, boot: Boot) -> Self {
        let config = Config {
            replicas: setting.replicas,
            writes: setting.writes,
            reads: setting.reads,
            repair: setting.repair,
            resend_ticks: 5,
            patience_ticks: 30,
            snapshot_entries: 5,
            life: boot.life << 32,
            ..Config::new(own, members.clone())
        };
        Self {
            core: Quorum::new(config, &boot.disk).expect("the configuration is valid"),
            requests: BTreeMap::new(),
        }
    }

    fn invoke(&mut self, request: u64, op: &Op) {
        let key = op.key.to_string();
        match op.op {
            RegisterOp::Write(value) => {
                self.requests
                    .insert(self.core.write(&key), (request, Some(value)));
            }
            _ => {
                self.requests.insert(self.core.read(&key), (request, None));
            }
        }
    }

    fn take_output(&mut self, log: &mut Log) -> Vec<NodeOutput<Message>> {
        let value = |operation| Some(self.requests[&operation].1?.to_string().into_bytes().into());
        let outputs = drain(&mut self.core, value).into_iter().map(|(io, rest)| {
            log.check_messages(&io.send_now);
            let answers = rest.answers.into_iter();
            let answers = answers.map(|(op, result)| (self.requests[&op].0, answer(result)));
            (io, answers.collect())
        });
        outputs.collect()
    }
}
