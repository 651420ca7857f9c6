//! The data-driven test adapter for leaderless quorum replication.

use std::collections::BTreeSet;
use std::error::Error;

use target_node::quorum::{Answer, Config, Decision, Message, Quorum, Register, Repair};
use target_node::raft::{NodeId, Opaque};

use super::command_args::CommandArgs;
use super::cores::{Core, CoreOutput};
use crate::inputs::{Boot, inputs};

/// A quorum core, with the value that each of its writes will store, by operation ID.
pub(crate) struct Node {
    core: Quorum,
    writes: Vec<(u64, Option<Opaque>)>,
}

#[derive(Clone)]
pub(crate) struct Settings(Config);

inputs!(Message, Node, core);

impl Core for Node {
    type Settings = Settings;

    fn parse_settings(args: &CommandArgs<'_>) -> Settings {
        let nodes = args.number("nodes", 3);
        let number = |key, default| usize::try_from(args.number(key, default)).unwrap();
        Settings(Config {
            replicas: number("n", nodes),
            writes: number("w", nodes / 2 + 1),
            reads: number("r", nodes / 2 + 1),
            repair: match args.options.get("repair").copied() {
                None | Some("none") => Repair::None,
                Some("async") => Repair::Async,
                Some("abd") => Repair::Abd,
                Some(other) => panic!("unknown repair mode {other:?}; expected none, async or abd"),
            },
            resend_ticks: 3,
            patience_ticks: 9,
            snapshot_entries: args.number("snapshot", 1000),
            ..Config::new(1, (1..=nodes).collect())
        })
    }

    fn make(settings: &Settings, _: &BTreeSet<NodeId>, own: NodeId, boot: Boot) -> Self {
        let config = Config {
            id: own,
            life: boot.life * 100,
            ..settings.0.clone()
        };
        Self {
            core: Quorum::new(config, &boot.disk).unwrap(),
            writes: Vec::new(),
        }
    }

    fn input(&mut self, name: &str, args: &CommandArgs<'_>) -> Result<(), Box<dyn Error>> {
        let key = args.positional[1];
        match name {
            "write" => {
                let value = Opaque::from(args.positional[2].as_bytes());
                self.writes.push((self.core.write(key), Some(value)));
            }
            "unset" => self.writes.push((self.core.write(key), None)),
            "read" => {
                self.core.read(key);
            }
            _ => panic!("unknown command {name:?}"),
        }
        Ok(())
    }

    fn take(&mut self) -> Vec<CoreOutput<Message>> {
        let mut all = Vec::new();
        loop {
            let output = self.core.take_output();
            if output.is_empty() {
                return all;
            }
            let answers = output.answers.iter();
            let mut after: Vec<String> =
                answers.map(|(op, answer)| describe(*op, answer)).collect();
            for Decision {
                operation,
                key,
                current,
            } in output.decisions
            {
                after.push(format!(
                    "op={operation}: {key} holds {}",
                    format_register(current.as_ref())
                ));
                let (_, value) = self.writes.iter().find(|(op, _)| *op == operation).unwrap();
                self.core.decide(operation, Some(value.clone()));
            }
            all.push(CoreOutput {
                events: Vec::new(),
                batch: output.batch,
                send_now: output.send_now,
                send_durable: output.send_durable,
                barrier: output.barrier,
                after,
            });
        }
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
