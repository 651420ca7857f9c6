//! The data-driven test adapter for primary-backup replication.

use std::error::Error;

use target_node::primary_backup::{Acknowledge, Config, Message, PrimaryBackup};
use target_node::raft::{Event, NodeId, Opaque, Role};

use super::command_args::CommandArgs;
use super::cores::{Core, CoreOutput, describe, format_entries, of_log};
use crate::inputs::{Boot, inputs};

inputs!(Message, PrimaryBackup);

impl Core for PrimaryBackup {
    type Settings = Config;

    fn parse_settings(args: &CommandArgs<'_>) -> Config {
        let patience_ticks = args.number("timeout", 5);
        let acknowledge = match args.options["mode"] {
            "sync" => Acknowledge::All,
            "semisync" => Acknowledge::One { patience_ticks },
            "async" => Acknowledge::Own,
            other => panic!("unknown mode {other:?}; expected sync, semisync or async"),
        };
        Config {
            heartbeat_ticks: 3,
            trailing_entries: args.number("trailing", 0),
            chunk_bytes_max: args.number("chunk-bytes", 4),
            ..Config::new(1, (1..=args.number("nodes", 3)).collect(), acknowledge)
        }
    }

    fn make(settings: &Config, id: NodeId, boot: Boot) -> Self {
        let config = Config {
            id,
            first_read: boot.life * 100,
            ..settings.clone()
        };
        PrimaryBackup::new(config, boot.disk).unwrap()
    }

    fn input(&mut self, name: &str, args: &CommandArgs<'_>) -> Result<(), Box<dyn Error>> {
        match name {
            "propose" => _ = self.propose(Opaque::from(args.positional[1].as_bytes()))?,
            "promote" => {
                let epoch = args.options.get("epoch");
                self.promote(epoch.map(|epoch| epoch.parse().unwrap()))?;
            }
            "compact" => self.compact(args.state()),
            "read" => _ = self.read()?,
            _ => panic!("unknown command {name:?}"),
        }
        Ok(())
    }

    fn take(&mut self) -> Vec<CoreOutput<Message>> {
        vec![of_log(self.take_output(), self.snapshot())]
    }

    fn describe(event: &Event) -> String {
        match event {
            Event::BecameLeader { term, last } => {
                format!("becomes primary in epoch {term}, log ends at {last}")
            }
            other => describe(other).replace(" in term ", " in epoch "),
        }
    }

    fn status(&self) -> String {
        let role = match self.role() {
            Role::Leader => "primary",
            _ => "backup",
        };
        let alone = if self.is_alone() { " alone" } else { "" };
        let wants = if self.wants_snapshot() {
            " wants-snapshot"
        } else {
            ""
        };
        let snapshot = self
            .snapshot()
            .map(|snapshot| format!(" snapshot={}", snapshot.last));
        format!(
            "{role}{alone}{wants} epoch={}/n{}{} commit={} durable={} log={}",
            self.term(),
            self.leader().unwrap(),
            snapshot.unwrap_or_default(),
            self.commit(),
            self.durable(),
            format_entries(self.entries(1, u64::MAX)),
        )
    }
}
