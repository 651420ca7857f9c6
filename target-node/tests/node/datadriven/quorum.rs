//! The data-driven test adapter for leaderless quorum replication.

use std::collections::BTreeMap;
use std::error::Error;

use target_node::quorum::{Answer, Config, Message, Output, Quorum, Register, Repair};
use target_node::raft::{NodeId, Opaque};

use super::command_args::CommandArgs;
use super::cores::{Core, CoreOutput};
use crate::inputs::{Boot, drain, inputs};

/// A quorum core, with the value that each of its writes will store, by operation ID.
pub(crate) struct Node {
    core: Quorum,
    writes: BTreeMap<u64, Option<Opaque>>,
}

inputs!(Message, Node, core);

impl Core for Node {
    type Settings = Config;

    fn parse_settings(args: &CommandArgs<'_>) -> Config {
        let nodes = args.number("nodes", 3);
        Config {
            replicas: args.number("n", nodes),
            writes: args.number("w", nodes / 2 + 1),
            reads: args.number("r", nodes / 2 + 1),
            repair: args.choice("repair").unwrap_or(Repair::None),
            resend_ticks: 3,
            patience_ticks: 9,
            snapshot_entries: args.number("snapshot", 1000),
            ..Config::new(1, (1..).take(nodes).collect())
        }
    }

    fn make(settings: &Config, own: NodeId, boot: Boot) -> Self {
        let config = Config {
            id: own,
            life: boot.life * 100,
            ..settings.clone()
        };
        Self {
            core: Quorum::new(config, &boot.disk).unwrap(),
            writes: BTreeMap::new(),
        }
    }

    fn input(&mut self, name: &str, args: &CommandArgs<'_>) -> Result<(), Box<dyn Error>> {
        let key = args.positional[1];
        match name {
            "write" | "unset" => {
                let value = args.positional.get(2).map(|it| Opaque::from(it.as_bytes()));
                self.writes.insert(self.core.write(key), value);
            }
            "read" => _ = self.core.read(key),
            _ => panic!("unknown command {name:?}"),
        }
        Ok(())
    }

    fn take(&mut self) -> Vec<CoreOutput<Message>> {
        let outputs = drain(&mut self.core, |operation| self.writes[&operation].clone());
        let lines = |rest: Output| {
            let answers = rest
                .answers
                .iter()
                .map(|(op, answer)| describe(*op, answer));
            let decisions = rest.decisions.iter().map(|it| {
                let current = format_register(it.current.as_ref());
                format!("op={}: {} holds {current}", it.operation, it.key)
            });
            answers.chain(decisions).collect()
        };
        Vec::from_iter(outputs.into_iter().map(|(io, rest)| (io, lines(rest))))
    }

    fn status(&self) -> String {
        let held = ["x", "y"].map(|key| {
            let register = self.core.register(key);
            register
                .map(|register| format!(" {key}={register}"))
                .unwrap_or_default()
        });
        let (last, snapshot) = (self.core.last(), self.core.snapshot_index());
        format!("log={last} snapshot={snapshot}{}", held.concat())
    }
}

fn format_register(register: Option<&Register>) -> String {
    register.map_or_else(|| "nothing".to_owned(), Register::to_string)
}

fn describe(operation: u64, answer: &Answer) -> String {
    match answer {
        Answer::Read(register) => format!(
            "op={operation}: read {}",
            format_register(register.as_ref())
        ),
        Answer::Written(stamp) => format!("op={operation}: written at {stamp}"),
        Answer::GivenUp(stage) => format!("op={operation}: timed out in {stage:?}"),
    }
}
