//! The simulated cluster of a data-driven test: nodes, in-flight messages and disks, for any core.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use target_node::raft::{Entry, HardState, LogId, NodeId, Payload, Recovered};

use super::command_args::{CommandArgs, MessageFilter};
use super::cores::{Core, CoreOutput, format_batch, is_major};
use crate::inputs::Host;

pub(crate) struct Cluster<C: Core> {
    settings: C::Settings,
    /// The filters for messages that are dropped when they are sent.
    muted: Vec<MessageFilter>,
    ids: BTreeSet<NodeId>,
    nodes: BTreeMap<NodeId, Host<C>>,
    in_flight: Vec<C::Message>,
    isolated: BTreeSet<NodeId>,
    transcript: String,
    /// Whether a `quiet` command is running, which suppresses all output except for major events.
    is_quiet: bool,
}

impl<C: Core> Cluster<C> {
    /// Creates the cluster that the options of a `cluster` command describe.
    pub(crate) fn new(options: &str) -> Self {
        let args = CommandArgs::new(options.split_whitespace());
        let mut cluster = Self {
            settings: C::parse_settings(&args),
            muted: Vec::new(),
            ids: (1..=args.number("nodes", 3)).collect(),
            nodes: BTreeMap::new(),
            in_flight: Vec::new(),
            isolated: BTreeSet::new(),
            transcript: String::new(),
            is_quiet: false,
        };
        for id in cluster.ids.clone() {
            cluster.nodes.insert(id, Host::new(Recovered::default()));
            cluster.start(id);
        }
        cluster
    }

    /// Executes one command and returns its output.
    pub(crate) fn execute(&mut self, line: &str) -> String {
        let mut args = line.split_whitespace();
        let name = args.next().unwrap();
        let args = CommandArgs::new(args);
        match name {
            "cluster" => *self = Self::new(line),
            "tick" => {
                for _ in 0..args.number("times", 1) {
                    self.tick(args.node());
                }
            }
            "node" => self.restart_with_state(&args),
            "set" => C::set(&mut self.settings, &args),
            "pause" => self.advance_clock(args.node(), args.number("ticks", 1)),
            "quiet" => self.quiet(&args),
            "mute" => self.muted.push(MessageFilter::of(&args)),
            "unmute" => self.muted.retain(|filter| filter.from != Some(args.node())),
            "persist" => self.persist(args.node()),
            "deliver" => self.deliver(&MessageFilter::of(&args)),
            "drop" => {
                self.take(&MessageFilter::of(&args));
            }
            "settle" => self.settle(),
            "isolate" => {
                self.isolated.insert(args.node());
            }
            "heal" => {
                self.isolated.remove(&args.node());
            }
            "crash" => self.nodes.get_mut(&args.node()).unwrap().crash(0),
            "restart" => self.start(args.node()),
            "flight" => {
                for message in self.in_flight.clone() {
                    self.print(&message.to_string());
                }
            }
            "status" => self.show_status(),
            other => {
                let mut rejection = None;
                self.input(args.node(), |core| {
                    rejection = core.input(other, &args).err();
                });
                if let Some(rejection) = rejection {
                    self.print(&format!("n{}: rejects: {rejection}", args.node()));
                }
            }
        }
        std::mem::take(&mut self.transcript)
    }

    fn print(&mut self, line: &str) {
        if !self.is_quiet {
            writeln!(self.transcript, "{line}").unwrap();
        }
    }

    fn start(&mut self, id: NodeId) {
        let host = self.nodes.get_mut(&id).unwrap();
        host.start(|boot| C::make(&self.settings, id, boot));
        self.input(id, |_| {});
    }

    fn restart_with_state(&mut self, args: &CommandArgs<'_>) {
        let terms = args.options.get("log").copied().unwrap_or("");
        let terms = terms.split(',').filter(|term| !term.is_empty());
        let entries = terms.zip(1..).map(|(term, index)| Entry {
            id: LogId::new(term.parse().unwrap(), index),
            payload: Payload::Noop,
        });
        let vote = args.options.get("vote").map(|vote| vote.parse().unwrap());
        let hard_state = HardState {
            term: args.number("term", 0),
            vote,
        };
        let disk = Recovered {
            hard_state,
            entries: entries.collect(),
            ..Recovered::default()
        };
        self.nodes.insert(args.node(), Host::new(disk));
        self.start(args.node());
    }

    /// Ticks all nodes, and settles the cluster after each tick. Prints only leadership and
    /// membership events.
    fn quiet(&mut self, args: &CommandArgs<'_>) {
        self.is_quiet = true;
        for _ in 0..args.number("ticks", 1) {
            for id in self.ids.clone() {
                self.tick(id);
            }
            self.settle();
        }
        self.is_quiet = false;
    }

    fn tick(&mut self, id: NodeId) {
        self.advance_clock(id, 1);
        self.input(id, C::tick);
    }

    /// Advances the node's clock by `ticks` without ticking its core, as during a process pause.
    fn advance_clock(&mut self, id: NodeId, ticks: u64) {
        let host = self.nodes.get_mut(&id).unwrap();
        host.now += 1000 * ticks;
        let now = host.now;
        self.input(id, |core| core.observe(now));
    }

    fn input(&mut self, id: NodeId, execute: impl FnOnce(&mut C)) {
        let Some(core) = &mut self.nodes.get_mut(&id).unwrap().core else {
            return;
        };
        execute(core);
        for output in core.take() {
            self.handle_output(id, output);
        }
    }

    /// Executes and prints a core's output, as a driver would.
    fn handle_output(&mut self, id: NodeId, (output, after): CoreOutput<C::Message>) {
        for event in output.events {
            if is_major(&event) || !self.is_quiet {
                writeln!(self.transcript, "n{id}: {}", C::describe(&event)).unwrap();
            }
        }
        if let Some(batch) = output.batch {
            self.print(&format!("n{id}: persists {}", format_batch::<C>(&batch)));
            self.nodes.get_mut(&id).unwrap().pending.push_back(batch);
        }
        for message in output.send_now {
            self.send(message);
        }
        for message in output.send_durable {
            if output.barrier <= self.nodes[&id].durable {
                self.send(message);
            } else {
                self.print(&format!(
                    "  until #{} is durable: {message}",
                    output.barrier
                ));
                let held = &mut self.nodes.get_mut(&id).unwrap().held;
                held.push_back((output.barrier, message));
            }
        }
        for line in after {
            self.print(&format!("n{id}: {line}"));
        }
    }

    fn send(&mut self, message: C::Message) {
        let (from, to) = C::endpoints(&message);
        let is_muted = self
            .muted
            .iter()
            .any(|filter| filter.matches::<C>(&message));
        if is_muted || self.isolated.contains(&from) || self.isolated.contains(&to) {
            return self.print(&format!("  lost: {message}"));
        }
        self.print(&format!("  {message}"));
        self.in_flight.push(message);
    }

    fn persist(&mut self, id: NodeId) {
        let host = self.nodes.get_mut(&id).unwrap();
        let Some(last) = host.pending.back().map(|batch| batch.id) else {
            return;
        };
        for message in host.sync(last) {
            self.send(message);
        }
        self.input(id, |core| core.persisted(last));
    }

    /// Removes and returns the in-flight messages that match `filter`.
    fn take(&mut self, filter: &MessageFilter) -> Vec<C::Message> {
        let in_flight = std::mem::take(&mut self.in_flight).into_iter();
        let (selected, rest) = in_flight.partition(|message| filter.matches::<C>(message));
        self.in_flight = rest;
        selected
    }

    fn deliver(&mut self, filter: &MessageFilter) {
        for message in self.take(filter) {
            let (from, to) = C::endpoints(&message);
            if !self.isolated.contains(&from) && !self.isolated.contains(&to) {
                self.input(to, |core| core.step(message));
            }
        }
    }

    fn settle(&mut self) {
        while !self.in_flight.is_empty() || self.nodes.values().any(|node| !node.pending.is_empty())
        {
            for id in self.ids.clone() {
                self.persist(id);
            }
            self.deliver(&MessageFilter::default());
        }
    }

    fn show_status(&mut self) {
        for id in self.ids.clone() {
            let core = self.nodes[&id].core.as_ref();
            let status = core.map_or_else(|| "down".to_owned(), C::status);
            self.print(&format!("n{id}: {status}"));
        }
    }
}
