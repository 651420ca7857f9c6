//! The data-driven test adapter for Raft.

use std::error::Error;

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use target_node::defect::SeededDefect;
use target_node::raft::{
    Config, HardState, Members, Message, Moment, NodeId, Opaque, Output, Raft, ReadMode,
};

use super::command_args::CommandArgs;
use super::cores::{Core, CoreOutput, format_entries, of_log};
use crate::inputs::{Boot, inputs};

/// A Raft core and the cluster's initial configuration.
pub(crate) struct Node {
    core: Raft,
    initial: Members,
}

inputs!(Message, Node, core);

impl Core for Node {
    type Settings = Config;
    const PAYLOAD_SHOWN_MAX: usize = usize::MAX;

    fn parse_settings(args: &CommandArgs<'_>) -> Config {
        let voters = args.number("voters", args.number("nodes", 3));
        let mut config = Config {
            election_ticks: args.number("election", 10),
            append_bytes_max: args.number("append-bytes", 1 << 20),
            chunk_bytes_max: args.number("chunk-bytes", 4),
            trailing_entries: args.number("trailing", 0),
            ..Config::new(1, (1..=voters).collect())
        };
        Self::set(&mut config, args);
        config
    }

    /// Sets the options for nodes that start after this call. Omitted options are reset to off or
    /// to their defaults.
    fn set(config: &mut Config, args: &CommandArgs<'_>) {
        let is_on = |name| args.options.get(name) == Some(&"on");
        (config.pre_vote, config.check_quorum) = (is_on("pre-vote"), is_on("check-quorum"));
        config.leases = is_on("leases");
        config.conf_change = args.choice("conf-change").unwrap_or_default();
        config.conf_effective = args.choice("conf-effective").unwrap_or_default();
        let defect = args.options.get("defect");
        config.defects = defect
            .map(|name| name.parse::<SeededDefect>().unwrap())
            .into_iter()
            .collect();
        config.jitter = args.choice("jitter").unwrap_or_default();
    }

    fn make(settings: &Config, id: NodeId, boot: Boot) -> Self {
        let mut config = Config {
            id,
            first_read: boot.life * 100,
            ..settings.clone()
        };
        if !config.voters.contains(&id) {
            // The node starts as a non-member and waits to be added.
            config.voters.clear();
        }
        Self {
            core: Raft::new(config, boot.disk, ChaCha8Rng::seed_from_u64(id)).unwrap(),
            initial: Members::of(settings.voters.clone()),
        }
    }

    fn observe(&mut self, now: Moment) {
        self.core.observe(now);
    }

    fn input(&mut self, name: &str, args: &CommandArgs<'_>) -> Result<(), Box<dyn Error>> {
        let raft = &mut self.core;
        match name {
            "campaign" => raft.campaign(),
            "transfer" => raft.transfer(args.number("to", 0))?,
            "change" => _ = raft.change(&args.change())?,
            "propose" => _ = raft.propose(Opaque::from(args.positional[1].as_bytes()))?,
            "compact" => raft.compact(args.state()),
            "read" => {
                raft.read(match args.options.get("mode").copied() {
                    None | Some("index") => ReadMode::Index,
                    Some("lease") => ReadMode::Lease,
                    Some("log") => ReadMode::Log,
                    Some(other) => panic!("unknown read mode {other:?}"),
                })?;
            }
            _ => panic!("unknown command {name:?}"),
        }
        Ok(())
    }

    fn take(&mut self) -> Vec<CoreOutput<Message>> {
        vec![match self.core.breach() {
            Some(breach) => (Output::default(), vec![format!("stops: {breach}")]),
            None => of_log(self.core.take_output(), self.core.snapshot()),
        }]
    }

    fn hard_state(HardState { term, vote }: HardState) -> String {
        format!(" term={term}{}", optional_field("vote", vote))
    }

    fn status(&self) -> String {
        let (raft, initial) = (&self.core, &self.initial);
        let snapshot = raft.snapshot();
        let snapshot = snapshot.map(|snapshot| format!(" snapshot={}", snapshot.last));
        // Show the configuration only if it differs from the initial one.
        let members = if raft.members() == initial {
            String::new()
        } else {
            format!(" members={}", raft.members())
        };
        let outside = if raft.is_outside() { " outside" } else { "" };
        format!(
            "{:?} term={}{}{}{members}{outside} commit={} durable={} log={}",
            raft.role(),
            raft.term(),
            optional_field("vote", raft.vote()) + &optional_field("leader", raft.leader()),
            snapshot.unwrap_or_default(),
            raft.commit(),
            raft.durable(),
            format_entries(raft.entries(1, u64::MAX)),
        )
    }
}

fn optional_field(name: &str, id: Option<NodeId>) -> String {
    id.map(|id| format!(" {name}={id}")).unwrap_or_default()
}
