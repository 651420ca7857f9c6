//! One input, with the core before and after it: what every rule looks at.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::{Lapse, LapseKind};
use crate::raft::{
    BatchId, Body, Event, Index, LogId, Message, Moment, NodeId, Output, Raft, Role, Term,
};

/// What the core was given.
#[derive(Clone, Copy, Debug)]
pub(in crate::raft) enum Input<'a> {
    Tick,
    Message(&'a Message),
    Persisted(BatchId),
    /// The end of a turn: the output is complete, and about to be taken.
    Flush,
    /// All proposals, reads and orders since the last other input.
    Calls,
}

/// The core before an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Prior {
    pub(super) role: Role,
    pub(super) term: Term,
    pub(super) vote: Option<NodeId>,
    pub(super) leader: Option<NodeId>,
    pub(super) last: LogId,
    pub(super) commit: Index,
    pub(super) applied: Index,
    pub(super) members_index: Index,
    pub(super) is_transferring: bool,
    pub(super) queued: [usize; 3],
}

impl Prior {
    pub(super) fn of(raft: &Raft) -> Self {
        Self {
            role: raft.role(),
            term: raft.term(),
            vote: raft.vote(),
            leader: raft.leader(),
            last: raft.last(),
            commit: raft.commit(),
            applied: raft.applied(),
            members_index: raft.members_index(),
            is_transferring: raft.transferring_to().is_some(),
            queued: Self::queued(&raft.output),
        }
    }

    /// How many messages, promises and events wait in an output.
    pub(super) fn queued(output: &Output) -> [usize; 3] {
        [
            output.send_now.len(),
            output.send_durable.len(),
            output.events.len(),
        ]
    }
}

/// One input, and what came of it.
pub(super) struct Transition<'a> {
    pub(super) prior: Prior,
    pub(super) input: Input<'a>,
    /// The core afterwards.
    pub(super) raft: &'a Raft,
    pub(super) events: &'a [Event],
    pub(super) tick: u64,
    pub(super) now: Moment,
    sent: [&'a [Message]; 2],
    lapses: RefCell<Vec<Lapse>>,
}

impl<'a> Transition<'a> {
    pub(super) fn new(
        raft: &'a Raft,
        input: Input<'a>,
        prior: Prior,
        tick: u64,
        now: Moment,
    ) -> Self {
        let (output, [messages, mut promises, events]) = (&raft.output, prior.queued);
        let events = output.events.get(events..).unwrap_or_default();
        // A cut takes acknowledgements back that have not left yet; its own one is the last.
        if events
            .iter()
            .any(|event| matches!(event, Event::Truncated { .. }))
        {
            promises = output.send_durable.len().saturating_sub(1);
        }
        let sent = [
            output.send_now.get(messages..),
            output.send_durable.get(promises..),
        ];
        Self {
            prior,
            input,
            raft,
            events,
            tick,
            now,
            sent: sent.map(Option::unwrap_or_default),
            lapses: RefCell::default(),
        }
    }

    /// A rule: it is a lapse of this kind unless that holds.
    pub(super) fn require(&self, holds: bool, kind: LapseKind, peer: NodeId, index: Index) {
        if !holds {
            let term = self.raft.term();
            self.lapses.borrow_mut().push(Lapse {
                kind,
                peer,
                term,
                index,
            });
        }
    }

    pub(super) fn into_lapses(self) -> Vec<Lapse> {
        self.lapses.into_inner()
    }

    /// What the core said because of the input.
    pub(super) fn sent(&self) -> impl Iterator<Item = &'a Message> {
        self.sent.into_iter().flatten()
    }

    /// The first thing that it said to a node.
    pub(super) fn answer(&self, to: NodeId) -> Option<&'a Body> {
        self.sent()
            .find(|message| message.to == to)
            .map(|message| &message.body)
    }

    /// The input, where it is a message of the term that the core is in afterwards.
    pub(super) fn received(&self) -> Option<(NodeId, &'a Body)> {
        match self.input {
            Input::Message(message) if message.term == self.raft.term() => {
                Some((message.from, &message.body))
            }
            _ => None,
        }
    }

    /// The output, at the end of a turn.
    pub(super) fn output(&self) -> Option<&'a Output> {
        matches!(self.input, Input::Flush).then_some(&self.raft.output)
    }

    pub(super) fn is_tick(&self) -> bool {
        matches!(self.input, Input::Tick)
    }

    pub(super) fn leads(&self) -> bool {
        self.raft.role() == Role::Leader
    }

    /// The shortest election timeout, in ticks.
    pub(super) fn timeout(&self) -> u64 {
        u64::from(self.raft.config.election_ticks)
    }

    /// The highest value that a majority has reached, of both halves of a joint configuration.
    pub(super) fn by_quorum<T: Ord + Copy + Default>(&self, own: T, of: impl Fn(NodeId) -> T) -> T {
        let by_majority = |half: &BTreeSet<NodeId>| {
            let value = |&voter: &NodeId| {
                if voter == self.raft.id() {
                    own
                } else {
                    of(voter)
                }
            };
            let values = || half.iter().map(value);
            let is_reached =
                |one: &T| values().filter(|other| other >= one).count() > half.len() / 2;
            values().filter(is_reached).max()
        };
        let members = self.raft.members();
        let halves = [&members.voters, &members.outgoing].into_iter();
        halves.filter_map(by_majority).min().unwrap_or_default()
    }
}
