//! The nodes of a conversation, the messages between them, and their disks, whatever their core.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use target_node::raft::{
    Batch, BatchId, Entry, HardState, LogId, Moment, NodeId, Payload, Recovered,
};

use super::command_args::{CommandArgs, MessageFilter};
use super::cores::{Core, CoreOutput, shown};
use super::inputs::{Boot, write};

pub(crate) struct Stage<C: Core> {
    settings: Option<C::Settings>,
    /// What is lost as soon as a node says it.
    muted: Vec<MessageFilter>,
    ids: BTreeSet<NodeId>,
    nodes: BTreeMap<NodeId, Actor<C>>,
    flight: Vec<C::Message>,
    cut: BTreeSet<NodeId>,
    transcript: String,
}

struct Actor<C: Core> {
    core: Option<C>,
    disk: Recovered,
    pending: Vec<Batch>,
    held: Vec<(BatchId, C::Message)>,
    durable: BatchId,
    life: u64,
    /// What its clock says; a tick is 1000.
    now: Moment,
}

impl<C: Core> Default for Stage<C> {
    fn default() -> Self {
        Self {
            settings: None,
            muted: Vec::new(),
            ids: BTreeSet::new(),
            nodes: BTreeMap::new(),
            flight: Vec::new(),
            cut: BTreeSet::new(),
            transcript: String::new(),
        }
    }
}

impl<C: Core> Stage<C> {
    /// Does what a line says; returns what happened.
    pub(crate) fn act(&mut self, line: &str) -> String {
        let mut args = line.split_whitespace();
        let name = args.next().unwrap();
        let args = CommandArgs::new(args);
        match name {
            "cluster" => self.begin(&args),
            "tick" => {
                for _ in 0..args.number("times", 1) {
                    self.tick(args.node());
                }
            }
            "node" => self.give_past(&args),
            "set" => C::set(self.settings.as_mut().unwrap(), &args),
            "pass" => self.pass(args.node(), args.number("ticks", 1)),
            "quiet" => self.quiet(&args),
            "mute" => self.muted.push(MessageFilter::of(&args)),
            "unmute" => self.muted.retain(|filter| filter.from != Some(args.node())),
            "persist" => self.persist(args.node()),
            "deliver" => self.deliver(&MessageFilter::of(&args)),
            "drop" => {
                self.take(&MessageFilter::of(&args));
            }
            "settle" => self.settle(),
            "cut" => {
                self.cut.insert(args.node());
            }
            "heal" => {
                self.cut.remove(&args.node());
            }
            "crash" => self.crash(args.node()),
            "restart" => self.start(args.node()),
            "flight" => {
                for message in self.flight.clone() {
                    self.tell(&message.to_string());
                }
            }
            "status" => self.show_status(),
            other => {
                let mut refusal = None;
                self.input(args.node(), |core| {
                    refusal = core.input(other, &args).err();
                });
                if let Some(refusal) = refusal {
                    self.tell(&format!("n{}: refuses: {refusal}", args.node()));
                }
            }
        }
        std::mem::take(&mut self.transcript)
    }

    fn tell(&mut self, line: &str) {
        writeln!(self.transcript, "{line}").unwrap();
    }

    fn begin(&mut self, args: &CommandArgs<'_>) {
        self.settings = Some(C::parse_settings(args));
        self.muted.clear();
        self.ids = (1..=args.number("nodes", 3)).collect();
        self.flight.clear();
        self.cut.clear();
        self.nodes.clear();
        for id in self.ids.clone() {
            self.nodes
                .insert(id, Actor::new(Recovered::default(), 0, 0));
            self.start(id);
        }
    }

    fn start(&mut self, id: NodeId) {
        let actor = self.nodes.get_mut(&id).unwrap();
        actor.life += 1;
        let boot = Boot {
            disk: actor.disk.clone(),
            life: actor.life,
        };
        actor.core = Some(C::make(
            self.settings.as_ref().unwrap(),
            &self.ids,
            id,
            boot,
        ));
        self.input(id, |_| {});
    }

    fn give_past(&mut self, args: &CommandArgs<'_>) {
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
        self.nodes.insert(args.node(), Actor::new(disk, 0, 0));
        self.start(args.node());
    }

    /// Lets time pass for all nodes, delivering and persisting all that there is; tells only what
    /// is asked for: elections and steps down.
    fn quiet(&mut self, args: &CommandArgs<'_>) {
        for _ in 0..args.number("ticks", 1) {
            for id in self.ids.clone() {
                self.tick(id);
            }
            self.settle();
        }
        let told = std::mem::take(&mut self.transcript);
        let is_news = |line: &&str| {
            [
                "asks",
                "campaigns",
                "leads",
                "hands",
                "steps down",
                "has not heard",
                "configuration",
            ]
            .iter()
            .any(|word| line.starts_with('n') && line.contains(word))
        };
        for line in told.lines().filter(is_news) {
            self.tell(line);
        }
    }

    fn tick(&mut self, id: NodeId) {
        self.pass(id, 1);
        self.input(id, C::tick);
    }

    /// Time that only the node's clock notices, as while its process is paused.
    fn pass(&mut self, id: NodeId, ticks: u64) {
        let actor = self.nodes.get_mut(&id).unwrap();
        actor.now += 1000 * ticks;
        let now = actor.now;
        self.input(id, |core| core.observe(now));
    }

    fn crash(&mut self, id: NodeId) {
        let actor = self.nodes.get_mut(&id).unwrap();
        *actor = Actor::new(std::mem::take(&mut actor.disk), actor.life, actor.now);
    }

    fn input(&mut self, id: NodeId, act: impl FnOnce(&mut C)) {
        let Some(core) = &mut self.nodes.get_mut(&id).unwrap().core else {
            return;
        };
        act(core);
        for output in core.take() {
            self.carry_out(id, output);
        }
    }

    /// What a driver does with an output, and says about it.
    fn carry_out(&mut self, id: NodeId, output: CoreOutput<C::Message>) {
        for line in output.before {
            self.tell(&format!("n{id}: {line}"));
        }
        if let Some(batch) = output.batch {
            self.tell(&format!("n{id}: persists {}", shown::<C>(&batch)));
            self.nodes.get_mut(&id).unwrap().pending.push(batch);
        }
        for message in output.send_now {
            self.send(message);
        }
        for message in output.send_durable {
            if output.barrier <= self.nodes[&id].durable {
                self.send(message);
            } else {
                self.tell(&format!(
                    "  until #{} is durable: {message}",
                    output.barrier
                ));
                let held = &mut self.nodes.get_mut(&id).unwrap().held;
                held.push((output.barrier, message));
            }
        }
        for line in output.after {
            self.tell(&format!("n{id}: {line}"));
        }
    }

    fn send(&mut self, message: C::Message) {
        let (from, to) = C::endpoints(&message);
        let is_muted = self.muted.iter().any(|filter| filter.covers::<C>(&message));
        if is_muted || self.cut.contains(&from) || self.cut.contains(&to) {
            return self.tell(&format!("  lost: {message}"));
        }
        self.tell(&format!("  {message}"));
        self.flight.push(message);
    }

    fn persist(&mut self, id: NodeId) {
        let actor = self.nodes.get_mut(&id).unwrap();
        let Some(last) = actor.pending.last().map(|batch| batch.id) else {
            return;
        };
        for batch in std::mem::take(&mut actor.pending) {
            write(&mut actor.disk, batch);
        }
        actor.durable = last;
        let (free, held) = std::mem::take(&mut actor.held)
            .into_iter()
            .partition::<Vec<_>, _>(|&(barrier, _)| barrier <= last);
        actor.held = held;
        for (_, message) in free {
            self.send(message);
        }
        self.input(id, |core| core.persisted(last));
    }

    /// Takes the messages that a command names out of the flight.
    fn take(&mut self, filter: &MessageFilter) -> Vec<C::Message> {
        let flight = std::mem::take(&mut self.flight).into_iter();
        let (selected, rest) = flight.partition(|message| filter.covers::<C>(message));
        self.flight = rest;
        selected
    }

    fn deliver(&mut self, filter: &MessageFilter) {
        for message in self.take(filter) {
            let (from, to) = C::endpoints(&message);
            if !self.cut.contains(&from) && !self.cut.contains(&to) {
                self.input(to, |core| core.step(message));
            }
        }
    }

    fn settle(&mut self) {
        while !self.flight.is_empty() || self.nodes.values().any(|node| !node.pending.is_empty()) {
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
            self.tell(&format!("n{id}: {status}"));
        }
    }
}

impl<C: Core> Actor<C> {
    fn new(disk: Recovered, life: u64, now: Moment) -> Self {
        Self {
            core: None,
            disk,
            pending: Vec::new(),
            held: Vec::new(),
            durable: 0,
            life,
            now,
        }
    }
}
