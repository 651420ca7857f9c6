//! Raft on a stage.

use std::collections::BTreeSet;
use std::error::Error;

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use target_node::defect::SeededDefect;
use target_node::raft::{
    ConfChange, Config, Effect, Event, HardState, Jitter, Members, Message, Moment, NodeId, Opaque,
    Output, Raft, ReadMode, Term,
};

use super::command_args::CommandArgs;
use super::cores::{Core, CoreOutput, list};
use super::inputs::{Boot, inputs};

/// A core, and who voted at first.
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

    /// Switches for the nodes that start from now on; off where they are not named.
    fn set(config: &mut Config, args: &CommandArgs<'_>) {
        let is_on = |name| args.options.get(name) == Some(&"on");
        (config.pre_vote, config.check_quorum) = (is_on("pre-vote"), is_on("check-quorum"));
        config.leases = is_on("leases");
        config.conf_change = match args.options.get("conf-change").copied() {
            None | Some("joint") => ConfChange::Joint,
            Some("single") => ConfChange::Single,
            Some("direct-unsafe") => ConfChange::DirectUnsafe,
            Some(other) => panic!("no change is made in the way {other:?}"),
        };
        config.conf_effective = match args.options.get("conf-effective").copied() {
            None | Some("append") => Effect::Append,
            Some("apply") => Effect::Apply,
            Some(other) => panic!("nothing takes effect on {other:?}"),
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
            Some(other) => panic!("no jitter is called {other:?}"),
        };
    }

    fn make(settings: &Config, _: &BTreeSet<NodeId>, id: NodeId, boot: Boot) -> Self {
        let mut config = Config {
            id,
            first_read: boot.life * 100,
            ..settings.clone()
        };
        if !config.voters.contains(&id) {
            // It waits to be taken in.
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
                    Some(other) => panic!("no read is made in the way {other:?}"),
                })?;
            }
            _ => panic!("no command is called {name:?}"),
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
            .extend(breach.map(|why| format!("stops: {why}")));
        vec![output]
    }

    fn hard_state(HardState { term, vote }: HardState) -> String {
        format!(" term={term}{}", named("vote", vote))
    }

    fn status(&self) -> String {
        let (raft, initial) = (&self.core, &self.initial);
        let snapshot = raft.snapshot();
        let snapshot = snapshot.map(|snapshot| format!(" snapshot={}", snapshot.last));
        // Told only where it says something: every story begins with one configuration for all.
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
            named("vote", raft.vote()) + &named("leader", raft.leader()),
            snapshot.unwrap_or_default(),
            raft.commit(),
            raft.durable(),
            list(raft.entries(1, u64::MAX)),
        )
    }
}

fn named(name: &str, id: Option<NodeId>) -> String {
    id.map(|id| format!(" {name}={id}")).unwrap_or_default()
}

fn describe(event: &Event) -> String {
    let in_term = |what: &str, term: Term| format!("{what} term {term}");
    match event {
        Event::Campaigned { term, last } => {
            in_term("campaigns in", *term) + &format!(", log ends at {last}")
        }
        Event::PreCampaigned { campaign, last } => {
            in_term("asks for", *campaign) + &format!(", log ends at {last}")
        }
        Event::LostQuorum { term } => in_term("has not heard a majority in", *term),
        Event::TransferBegan { term, to } => in_term("hands over", *term) + &format!(" to n{to}"),
        Event::TransferFailed { term, to } => {
            in_term("leads", *term) + &format!(" on: n{to} did not take over")
        }
        Event::Voted { term, candidate } => in_term(&format!("votes for n{candidate} in"), *term),
        Event::BecameLeader { term, .. } => in_term("leads", *term),
        Event::BecameFollower { term } => in_term("steps down in", *term),
        Event::Follows { term, leader } => in_term(&format!("follows n{leader} in"), *term),
        Event::Configured { index, members } => {
            format!("its configuration is {members} from {index}")
        }
        Event::Compacted { last } => format!("takes a snapshot at {last}"),
        Event::Installed { last } => format!("takes the snapshot at {last} for its log"),
        Event::WentAlone { term, last } => {
            format!("goes on alone in epoch {term}, log ends at {last}")
        }
        Event::Accompanied { term } => format!("waits for backups again in epoch {term}"),
        Event::Truncated { from, last } => format!("drops {from} to {last}"),
    }
}
