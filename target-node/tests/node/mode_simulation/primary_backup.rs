//! Adapts the primary-backup core to the simulator and checks its invariants.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::model::RegisterOp;
use target_node::primary_backup::{Acknowledge, Body, Config, Message, PrimaryBackup};
use target_node::raft::{
    Entry, Event, Index, LogId, NodeId, Opaque, Output, Payload, Role, Snapshot, Term,
};

use super::world::{Answer, Node, NodeOutput, Op};
use crate::inputs::{Boot, inputs};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting {
    pub(crate) acknowledge: Acknowledge,
    /// The number of applied entries between snapshots.
    pub(crate) snapshot_entries: Index,
}

type State = BTreeMap<u8, i64>;

fn state_of(snapshot: Option<&Snapshot>) -> State {
    let state = snapshot.map(|snapshot| postcard::from_bytes(snapshot.state.as_bytes()));
    state.map_or_else(State::new, |state| state.expect("the snapshot is valid"))
}

pub(crate) struct Host {
    pub(crate) core: PrimaryBackup,
    setting: Setting,
    state: State,
    /// The entry ID and request ID of each pending write, by log index.
    writes: BTreeMap<Index, (LogId, u64)>,
    /// The request ID and key of each pending read, by read ID.
    reads: BTreeMap<u64, (u64, u8)>,
    refused: Vec<u64>,
}

/// The cluster-wide observations of one run, used to check invariants.
#[derive(Default)]
pub(crate) struct Log {
    /// The predecessor and payload of every entry that was sent, for checking Log Matching.
    entries: BTreeMap<LogId, (LogId, Payload)>,
    primaries: BTreeMap<Term, NodeId>,
    pub(crate) acknowledged: BTreeSet<LogId>,
    /// The acknowledged entries that may be lost: those that a node lacked when it was promoted,
    /// and those acknowledged in an epoch that had already been superseded.
    pub(crate) unprotected: BTreeSet<LogId>,
    newest_epoch: Term,
    pub(crate) went_alone: u64,
    pub(crate) rebuilt: u64,
    pub(crate) installed: u64,
}

impl Host {
    /// Returns true if the log contains `id` or has been compacted past it.
    pub(crate) fn holds(&self, id: LogId) -> bool {
        let entries = self.core.entries(id.index, id.index);
        id.index <= self.core.base().index || entries.first().is_some_and(|entry| entry.id == id)
    }

    fn apply(&mut self, entry: &Entry) {
        if let Payload::Command(command) = &entry.payload {
            let (key, value) =
                postcard::from_bytes(command.as_bytes()).expect("the command is valid");
            self.state.insert(key, value);
        }
    }

    fn handle_output(&mut self, output: Output<Message>, log: &mut Log) -> NodeOutput<Message> {
        let mut answers: Vec<_> = std::mem::take(&mut self.refused)
            .into_iter()
            .map(|request| (request, Answer::Failed))
            .collect();
        log.check_messages(&output.send_now);
        for event in &output.events {
            log.record_event(event, self.core.id());
        }
        if output.rebuild {
            log.rebuilt += 1;
            self.state = state_of(self.core.snapshot());
        }
        for entry in &output.committed {
            self.apply(entry);
            match self.writes.remove(&entry.id.index) {
                Some((id, request)) if id == entry.id => {
                    log.acknowledge(id);
                    answers.push((request, Answer::Written));
                }
                Some((_, request)) => answers.push((request, Answer::Indeterminate)),
                None => {}
            }
        }
        for read in &output.reads {
            let (request, key) = self.reads.remove(&read.name).expect("the read is pending");
            answers.push((request, Answer::Read(self.state.get(&key).copied())));
        }
        let due = self.core.applied() >= self.core.snapshot_index() + self.setting.snapshot_entries;
        if due || self.core.wants_snapshot() {
            let state = postcard::to_stdvec(&self.state).expect("the state is serializable");
            self.core.compact(Opaque::from(state));
        }
        (output, answers)
    }
}

impl Log {
    /// Asserts that entries with the same ID have the same payload and predecessor. Only sent
    /// entries count, because a primary may reuse the ID of an unsent entry that it lost in a
    /// crash.
    fn check_messages(&mut self, messages: &[Message]) {
        for message in messages {
            let Body::Append { prev, entries, .. } = &message.body else {
                continue;
            };
            let mut before = *prev;
            for entry in entries {
                let known = (before, entry.payload.clone());
                let first = self
                    .entries
                    .entry(entry.id)
                    .or_insert_with(|| known.clone());
                assert_eq!(
                    *first, known,
                    "two different entries have the ID {}",
                    entry.id
                );
                before = entry.id;
            }
        }
    }

    fn record_event(&mut self, event: &Event, node: NodeId) {
        match event {
            Event::BecameLeader { term, .. } => {
                let first = *self.primaries.entry(*term).or_insert(node);
                assert_eq!(first, node, "epoch {term} has two primaries");
            }
            Event::WentAlone { .. } => self.went_alone += 1,
            Event::Installed { .. } => self.installed += 1,
            _ => {}
        }
    }

    fn acknowledge(&mut self, id: LogId) {
        self.acknowledged.insert(id);
        if id.term < self.newest_epoch {
            self.unprotected.insert(id);
        }
    }
}

inputs!(Message, Host, core);

impl Node for Host {
    type Setting = Setting;
    type Log = Log;

    fn start(setting: &Setting, members: &BTreeSet<NodeId>, own: NodeId, boot: Boot) -> Self {
        let config = Config {
            heartbeat_ticks: 2,
            chunk_bytes_max: 3,
            trailing_entries: 2,
            append_bytes_max: 80,
            first_read: boot.life << 32,
            ..Config::new(own, members.clone(), setting.acknowledge)
        };
        Self {
            state: state_of(boot.disk.snapshot.as_ref()),
            core: PrimaryBackup::new(config, boot.disk).expect("the configuration is valid"),
            setting: *setting,
            writes: BTreeMap::new(),
            reads: BTreeMap::new(),
            refused: Vec::new(),
        }
    }

    fn invoke(&mut self, request: u64, op: &Op) {
        match op.op {
            RegisterOp::Write(value) => {
                let command =
                    postcard::to_stdvec(&(op.key, value)).expect("the command is serializable");
                match self.core.propose(Opaque::from(command)) {
                    Ok(id) => {
                        self.writes.insert(id.index, (id, request));
                    }
                    Err(_) => self.refused.push(request),
                }
            }
            _ => match self.core.read() {
                Ok(read) => {
                    self.reads.insert(read, (request, op.key));
                }
                Err(_) => self.refused.push(request),
            },
        }
    }

    fn promote(&mut self, log: &mut Log) {
        // Assume that the operator knows of all earlier promotions and picks a higher epoch.
        let id = self.core.id();
        let next = (log.newest_epoch.max(self.core.term()) + 1..)
            .find(|&epoch| (epoch - 1) % 3 + 1 == id)
            .expect("the node owns every third epoch");
        self.core
            .promote(Some(next))
            .expect("the epoch is new and owned by the node");
        log.newest_epoch = next;
        let missing = log.acknowledged.iter().filter(|&&id| !self.holds(id));
        log.unprotected.extend(missing.copied().collect::<Vec<_>>());
    }

    fn take_output(&mut self, log: &mut Log) -> Vec<NodeOutput<Message>> {
        let output = self.core.take_output();
        let first = self.handle_output(output, log);
        // Handling the first output may have taken a snapshot, which produces more output.
        let output = self.core.take_output();
        vec![first, self.handle_output(output, log)]
    }
}

/// Returns the acknowledged entries that are missing from the log of the latest primary.
pub(crate) fn lost<'a>(nodes: impl Iterator<Item = &'a Host>, log: &Log) -> BTreeSet<LogId> {
    let primaries = nodes.filter(|host| host.core.role() == Role::Leader);
    let last = primaries.max_by_key(|host| host.core.term());
    let last = last.expect("a healed cluster has a primary");
    let lost = log.acknowledged.iter().filter(|&&id| !last.holds(id));
    lost.copied().collect()
}
