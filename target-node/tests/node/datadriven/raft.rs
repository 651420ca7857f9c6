//! The data-driven test adapter for Raft.

use std::collections::BTreeSet;
use std::error::Error;

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use target_node::defect::SeededDefect;
use target_node::raft::{
    ConfChange, Config, Effect, Event, HardState, Jitter, Members, Message, Moment, NodeId, Opaque,
    Output, Raft, ReadMode,
};

use super::command_args::CommandArgs;
use super::cores::{Core, CoreOutput, format_entries};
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
            election_ticks: u32::try_from(args.number("election", 10)).unwrap(),
            append_bytes_max: usize::try_from(args.number("append-bytes", 1 << 20)).unwrap(),
            chunk_bytes_max: usize::try_from(args.number("chunk-bytes", 4)).unwrap(),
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
        config.conf_change = match args.options.get("conf-change").copied() {
            None | Some("joint") => ConfChange::Joint,
            Some("single") => ConfChange::Single,
            Some("direct-unsafe") => ConfChange::DirectUnsafe,
            Some(other) => panic!("unknown conf-change {other:?}"),
        };
        config.conf_effective = match args.options.get("conf-effective").copied() {
            None | Some("append") => Effect::Append,
            Some("apply") => Effect::Apply,
            Some(other) => panic!("unknown conf-effective {other:?}"),
        };
        let defect = args.options.get("defect");
        config.defects = defect
            .map(|name| name.parse::<SeededDefect>().unwrap())
            .into_iter()
            .collect();
        config.jitter = match args.options.get("jitter").copied() {
            None | Some("etcd") => Jitter::Etcd,
            Some("sofa") => Jitter::Sofa,
            Some("none") => Jitter::None,
            Some(other) => panic!("unknown jitter {other:?}"),
        };
    }

    fn make(settings: &Config, _: &BTreeSet<NodeId>, id: NodeId, boot: Boot) -> Self {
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
            "compact" => {
                let state = args.options.get("state").copied().unwrap_or("");
                raft.compact(Opaque::from(state.as_bytes()));
            }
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
        let breach = self.core.breach();
        let output = match breach {
            Some(_) => Output::default(),
            None => self.core.take_output(),
        };
        let mut output = CoreOutput::of_log(output, self.core.snapshot(), describe);
        output
            .after
            .extend(breach.map(|breach| format!("stops: {breach}")));
        vec![output]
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

fn describe(event: &Event) -> String {
    match event {
        Event::Campaigned { term, last } => format!("campaigns in term {term}, log ends at {last}"),
        Event::PreCampaigned { campaign, last } => {
            format!("starts a pre-vote for term {campaign}, log ends at {last}")
        }
        Event::LostQuorum { term } => format!("loses its quorum in term {term}"),
        Event::TransferBegan { term, to } => format!("starts a transfer to n{to} in term {term}"),
        Event::TransferFailed { term, to } => {
            format!("aborts the transfer to n{to} in term {term}")
        }
        Event::Voted { term, candidate } => format!("votes for n{candidate} in term {term}"),
        Event::BecameLeader { term, .. } => format!("becomes leader in term {term}"),
        Event::BecameFollower { term } => format!("steps down in term {term}"),
        Event::Follows { term, leader } => format!("follows n{leader} in term {term}"),
        Event::Configured { index, members } => {
            format!("switches to configuration {members} at index {index}")
        }
        Event::Compacted { last } => format!("takes a snapshot at {last}"),
        Event::Installed { last } => format!("installs the snapshot at {last}"),
        Event::WentAlone { term, last } => {
            format!("falls back to async in epoch {term}, log ends at {last}")
        }
        Event::Accompanied { term } => format!("returns to semisync in epoch {term}"),
        Event::Truncated { from, last } => format!("truncates {from} to {last}"),
    }
}
