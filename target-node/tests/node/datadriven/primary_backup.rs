//! The data-driven test adapter for primary-backup replication.

use std::collections::BTreeSet;
use std::error::Error;

use target_node::primary_backup::{Acknowledge, Config, Message, PrimaryBackup};
use target_node::raft::{Event, NodeId, Opaque, Role};

use super::command_args::CommandArgs;
use super::cores::{Core, CoreOutput, format_entries};
use crate::inputs::{Boot, inputs};

#[derive(Clone, Copy)]
pub(crate) struct Settings {
    acknowledge: Acknowledge,
    trailing: u64,
    chunk_bytes: usize,
}

inputs!(Message, PrimaryBackup);

impl Core for PrimaryBackup {
    type Settings = Settings;

    fn parse_settings(args: &CommandArgs<'_>) -> Settings {
        let patience_ticks = u32::try_from(args.number("timeout", 5)).unwrap();
        Settings {
            acknowledge: match args.options["mode"] {
                "sync" => Acknowledge::All,
                "semisync" => Acknowledge::One { patience_ticks },
                "async" => Acknowledge::Own,
                other => panic!("unknown mode {other:?}; expected sync, semisync or async"),
            },
            trailing: args.number("trailing", 0),
            chunk_bytes: usize::try_from(args.number("chunk-bytes", 4)).unwrap(),
        }
    }

    fn make(settings: &Settings, ids: &BTreeSet<NodeId>, own: NodeId, boot: Boot) -> Self {
        let config = Config {
            heartbeat_ticks: 3,
            trailing_entries: settings.trailing,
            chunk_bytes_max: settings.chunk_bytes,
            first_read: boot.life * 100,
            ..Config::new(own, ids.clone(), settings.acknowledge)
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
            "compact" => {
                let state = args.options.get("state").copied().unwrap_or("");
                self.compact(Opaque::from(state.as_bytes()));
            }
            "read" => _ = self.read()?,
            _ => panic!("unknown command {name:?}"),
        }
        Ok(())
    }

    fn take(&mut self) -> Vec<CoreOutput<Message>> {
        let output = self.take_output();
        vec![CoreOutput::of_log(output, self.snapshot(), describe)]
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

fn describe(event: &Event) -> String {
    match event {
        Event::BecameLeader { term, last } => {
            format!("becomes primary in epoch {term}, log ends at {last}")
        }
        Event::BecameFollower { term } => format!("steps down in epoch {term}"),
        Event::Follows { term, leader } => format!("follows n{leader} in epoch {term}"),
        Event::Compacted { last } => format!("takes a snapshot at {last}"),
        Event::Installed { last } => format!("installs the snapshot at {last}"),
        Event::Truncated { from, last } => format!("truncates {from} to {last}"),
        Event::WentAlone { last, .. } => format!("falls back to async, log ends at {last}"),
        Event::Accompanied { .. } => "returns to semisync".to_owned(),
        other => panic!("unexpected event from a primary-backup core: {other:?}"),
    }
}
